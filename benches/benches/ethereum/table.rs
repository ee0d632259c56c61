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
    /// Adds a value, and prints it to stderr at once, so that an interrupted run leaves its figures.
    pub fn add(&mut self, row: &str, column: &str, value: f64) {
        eprintln!("{column}: {row}: {}", figure(value));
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

    /// Adds a column for each pair of columns, with their ratios within each round.
    pub fn with_ratios(mut self, pairs: &[(&str, &str)]) -> Self {
        for (above, below) in pairs {
            for (row, name) in self.rows.clone().iter().enumerate() {
                for (dividend, divisor) in self.values(row, above).into_iter().zip(self.values(row, below)) {
                    if divisor > 0.0 {
                        self.add(name, &format!("{above} / {below}"), dividend / divisor);
                    }
                }
            }
        }
        self
    }

    fn values(&self, row: usize, column: &str) -> Vec<f64> {
        let column = self.columns.iter().position(|name| name == column);
        column.and_then(|column| self.cells.get(&(row, column))).cloned().unwrap_or_default()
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
    let decimals = if value.fract() == 0.0 {
        0
    } else {
        [100.0, 10.0, 0.1].into_iter().filter(|limit| value < *limit).count()
    };
    format!("{value:.decimals$}")
}
