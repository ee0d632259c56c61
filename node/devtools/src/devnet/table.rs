//! Renders the devnet's live status table for a terminal.

use crate::devnet::probe::NodeView;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    /// The name of the process.
    pub name: String,
    /// The node's Raft role, or a status such as `starting` or `down`.
    pub role: String,
    /// The Raft term.
    pub term: Option<u64>,
    /// The height of the tip.
    pub height: Option<u64>,
    /// The height of the last executed block.
    pub executed: Option<u64>,
    /// Number of blocks behind the highest node.
    pub lag: Option<u64>,
    /// The height of the last block included on the DA layer.
    pub included: Option<u64>,
    /// Number of queued transactions.
    pub queue: Option<u64>,
    /// The pause in block production when this node last became leader, in milliseconds.
    pub failover: Option<u64>,
    pub pid: Option<u32>,
}

impl Row {
    /// Creates the row of a running node. `view` is `None` if the node did not reply.
    pub(crate) fn of_node(name: &str, pid: Option<u32>, view: Option<&NodeView>) -> Self {
        let Some(view) = view else { return Self::of_other(name, pid, NO_REPLY) };
        Self {
            name: name.to_owned(),
            role: view.role.clone(),
            term: view.term,
            height: view.height,
            executed: view.executed,
            included: view.included,
            queue: view.queue,
            pid,
            ..Self::default()
        }
    }

    /// Creates a row that shows only the name, the process id and a status word.
    pub(crate) fn of_other(name: &str, pid: Option<u32>, role: &str) -> Self {
        Self { name: name.to_owned(), role: role.to_owned(), pid, ..Self::default() }
    }
}

/// Sets each row's lag relative to the highest node.
pub(crate) fn compare(rows: &mut [Row]) {
    let highest = rows.iter().filter_map(|row| row.height).max();
    for row in rows {
        row.lag = row.height.and_then(|height| Some(highest? - height));
    }
}

const COLUMNS: usize = 10;

/// The text shown instead of a role while a node does not reply.
const NO_REPLY: &str = "no reply";

const HEADINGS: [&str; COLUMNS] =
    ["NAME", "ROLE", "TERM", "HEIGHT", "EXECUTED", "LAG", "INCLUDED", "QUEUE", "FAILOVER", "PID"];

/// Formats the table as one string per line.
pub(crate) fn lines(rows: &[Row]) -> Vec<String> {
    let cells: Vec<[String; COLUMNS]> = rows.iter().map(cells).collect();
    let width = |column: usize| {
        let content = cells.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        content.max(HEADINGS[column].len())
    };
    let widths: [usize; COLUMNS] = std::array::from_fn(width);
    let heading = line(&HEADINGS.map(str::to_owned), &widths);
    std::iter::once(heading).chain(cells.iter().map(|row| line(row, &widths))).collect()
}

/// Returns the terminal output that erases the previous table and prints `lines` in its place. `before` is
/// the number of lines in the previous table.
///
/// `\x1b[nF` moves the cursor up n lines, and `\x1b[J` clears the screen from the cursor down.
pub(crate) fn redraw(before: usize, lines: &[String]) -> String {
    let up = if before == 0 { String::new() } else { format!("\x1b[{before}F") };
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    format!("{up}\x1b[J{text}")
}

fn cells(row: &Row) -> [String; COLUMNS] {
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    [
        row.name.clone(),
        row.role.clone(),
        number(row.term),
        number(row.height),
        number(row.executed),
        number(row.lag),
        number(row.included),
        number(row.queue),
        row.failover.map_or_else(|| "-".to_owned(), |ms| format!("{ms} ms")),
        number(row.pid.map(u64::from)),
    ]
}

/// Formats one row, with text aligned left and numbers aligned right.
fn line(cells: &[String; COLUMNS], widths: &[usize; COLUMNS]) -> String {
    let pad = |(column, cell): (usize, &String)| {
        let width = widths[column];
        if column < 2 { format!("{cell:<width$}") } else { format!("{cell:>width$}") }
    };
    cells.iter().enumerate().map(pad).collect::<Vec<_>>().join("  ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_regardless_of_content() {
        let view = NodeView {
            role: "leader".to_owned(),
            term: Some(1),
            height: Some(123_456_789),
            ..NodeView::default()
        };
        let rows = [Row::of_node("da", Some(4), None), Row::of_node("node1", Some(5), Some(&view))];
        let lines = lines(&rows);
        assert_eq!(lines.len(), 3);
        assert!(lines.iter().all(|line| line.chars().count() == lines[0].chars().count()), "{lines:#?}");
        assert!(lines[2].contains("123456789"));
    }

    #[test]
    fn lag_is_measured_against_the_highest_node() {
        let at = |height| NodeView { height, ..NodeView::default() };
        let row = |height| Row::of_node("n", None, Some(&at(height)));
        let mut rows = [row(Some(9)), row(Some(7)), row(None)];
        compare(&mut rows);
        assert_eq!(rows.map(|row| row.lag), [Some(0), Some(2), None]);
    }

    #[test]
    fn a_node_that_does_not_answer_shows_no_old_numbers() {
        let row = Row::of_node("node1", Some(5), None);
        assert_eq!((row.role.as_str(), row.height, row.pid), (NO_REPLY, None, Some(5)));
    }

    #[test]
    fn the_first_draw_does_not_move_the_cursor_up() {
        assert_eq!(redraw(0, &["a".to_owned()]), "\x1b[Ja\n");
        assert_eq!(redraw(2, &["a".to_owned()]), "\x1b[2F\x1b[Ja\n");
    }
}
