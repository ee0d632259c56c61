//! Finds log lines by level, target and fields, so that tests do not depend on message texts.

use std::fs;
use std::path::Path;

/// Returns whether the log has a line with this level and target that contains all `parts`, such as
/// `height=7`.
#[must_use]
pub fn is_logged(log: &Path, level: &str, target: &str, parts: &[&str]) -> bool {
    let text = fs::read(log).unwrap_or_default();
    let found = |line: &str| is_of(line, level, target) && parts.iter().all(|part| line.contains(part));
    String::from_utf8_lossy(&text).lines().any(found)
}

/// Returns whether a line has this level and target. The line format is: time, level, spans, target.
fn is_of(line: &str, level: &str, target: &str) -> bool {
    let mut words = line.split_whitespace().skip(1);
    words.next() == Some(level) && words.any(|word| word.strip_suffix(':') == Some(target))
}

/// Returns the last line of a log. If the process exited with an error, this line gives the reason.
#[must_use]
pub fn last_line(log: &Path) -> String {
    let text = fs::read(log).unwrap_or_default();
    String::from_utf8_lossy(&text).lines().last().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_line_is_found_by_level_target_and_fields() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "2026-12-24T17:00:00Z  WARN block{height=7}: baton::a: any text id=3\nbaton: the end\n";
        fs::write(file.path(), text).unwrap();
        let is_found = |level, target, part| is_logged(file.path(), level, target, &[part]);
        assert!(is_found("WARN", "baton::a", "id=3") && is_found("WARN", "baton::a", "height=7"));
        assert!(!is_found("INFO", "baton::a", "id=3") && !is_found("WARN", "baton", "id=3"));
        assert!(!is_found("WARN", "baton::a", "id=4"));
        assert_eq!(last_line(file.path()), "baton: the end");
    }
}
