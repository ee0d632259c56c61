//! Collects one value per cell and round, and prints medians and ranges as Markdown.

use std::collections::BTreeMap;

use crate::numbers::quantile;

/// A table whose rows and columns appear in the order of their first use.
#[derive(Default)]
pub struct Table {
    rows: Vec<String>,
    columns: Vec<String>,
    cells: BTreeMap<(usize, usize), Vec<f64>>,
}

impl Table {
    pub fn add(&mut self, row: &str, column: &str, value: f64) {
        let cell = (index(&mut self.rows, row), index(&mut self.columns, column));
        self.cells.entry(cell).or_default().push(value);
    }

    /// Adds rows with the p50, p99 and maximum of `millis`, unless it is empty.
    pub fn add_quantiles(&mut self, row: &str, column: &str, millis: &[f64]) {
        if !millis.is_empty() {
            for (name, share) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
                self.add(&format!("{row}, {name}, ms"), column, quantile(millis.iter().copied(), share));
            }
        }
    }

    pub fn print(&self, title: &str) {
        if self.cells.is_empty() {
            return println!("{title}: skipped, no selected system applies\n");
        }
        println!("{title}:\n\n| | {} |", self.columns.join(" | "));
        println!("|{}", " --- |".repeat(self.columns.len() + 1));
        for (row, name) in self.rows.iter().enumerate() {
            let cell = |column| self.cells.get(&(row, column)).map_or_else(String::new, |cell| summary(cell));
            println!("| {name} | {} |", (0..self.columns.len()).map(cell).collect::<Vec<_>>().join(" | "));
        }
        println!();
    }
}

fn index(names: &mut Vec<String>, name: &str) -> usize {
    names.iter().position(|known| known == name).unwrap_or_else(|| {
        names.push(name.to_owned());
        names.len() - 1
    })
}

fn summary(values: &[f64]) -> String {
    let [least, median, most] = [0.0, 0.5, 1.0].map(|share| figure(quantile(values.iter().copied(), share)));
    if least == most { median } else { format!("{median} ({least} to {most})") }
}

fn figure(value: f64) -> String {
    let decimals =
        if value.fract() == 0.0 { 0 } else { usize::from(value < 100.0) + usize::from(value < 10.0) };
    format!("{value:.decimals$}")
}
