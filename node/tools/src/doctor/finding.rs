//! The result of a check, and the report that lists all results.

use std::fmt::{Display, Write};

use serde::Serialize;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Level {
    Ok,
    /// The check could not run.
    Skipped,
    /// The node can start, but needs attention.
    Warning,
    /// The node would not start, or could not do its job.
    Failure,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// The check's name, on which scripts may rely.
    pub(super) check: &'static str,
    pub(super) level: Level,
    pub(super) found: String,
    /// The operator's next step. Every warning and failure has one. At lower levels it is a recommendation.
    pub(super) remedy: Option<String>,
}

impl Finding {
    pub(super) fn ok(check: &'static str, found: impl Display) -> Self {
        Self { check, level: Level::Ok, found: found.to_string(), remedy: None }
    }

    pub(super) fn skipped(check: &'static str, reason: impl Display) -> Self {
        Self { level: Level::Skipped, ..Self::ok(check, reason) }
    }

    pub(super) fn warning(check: &'static str, found: impl Display, remedy: impl Display) -> Self {
        Self { level: Level::Warning, remedy: Some(remedy.to_string()), ..Self::ok(check, found) }
    }

    /// Creates a remark about a choice that works. It does not fail `--strict`.
    pub(super) fn note(check: &'static str, found: impl Display, remedy: impl Display) -> Self {
        Self { level: Level::Ok, ..Self::warning(check, found, remedy) }
    }

    pub(super) fn failure(check: &'static str, found: impl Display, remedy: impl Display) -> Self {
        Self { level: Level::Failure, ..Self::warning(check, found, remedy) }
    }
}

/// All findings of one run.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) passed: bool,
    failures: usize,
    warnings: usize,
    findings: Vec<Finding>,
}

impl Report {
    /// Creates a report that passes if all findings are below the level `fails_at`.
    pub(super) fn new(findings: Vec<Finding>, fails_at: Level) -> Self {
        let count = |level| findings.iter().filter(|finding| finding.level == level).count();
        let (failures, warnings) = (count(Level::Failure), count(Level::Warning));
        Self { passed: findings.iter().all(|finding| finding.level < fails_at), failures, warnings, findings }
    }

    pub(super) fn summary(&self) -> String {
        let counted =
            |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        format!("{}, {}", counted(self.failures, "failure"), counted(self.warnings, "warning"))
    }

    pub(super) fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("texts and numbers are valid JSON") + "\n"
    }

    pub(super) fn text(&self) -> String {
        let width = self.findings.iter().map(|finding| finding.check.len()).max().unwrap_or(0);
        // Errors may quote other programs, which must not add lines or control the terminal.
        let plain = |text: &str| text.replace(char::is_control, " ");
        let mut text = String::new();
        for Finding { check, level, found, remedy } in &self.findings {
            let mark = match level {
                Level::Ok if remedy.is_some() => "note",
                Level::Ok => "ok",
                Level::Skipped => "skip",
                Level::Warning => "warn",
                Level::Failure => "FAIL",
            };
            let _ = writeln!(text, "{mark:<4}  {check:<width$}  {}", plain(found));
            if let Some(remedy) = remedy {
                let _ = writeln!(text, "{:<4}  {:<width$}  -> {}", "", "", plain(remedy));
            }
        }
        text + &self.summary() + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_passes_a_strict_report() {
        let report = Report::new(vec![Finding::note("settings", "unset", "set it")], Level::Warning);
        assert!(report.passed && report.text().starts_with("note  settings  unset\n"), "{}", report.text());
    }

    #[test]
    fn a_warning_fails_only_a_strict_report() {
        let findings = vec![Finding::skipped("da", "none"), Finding::warning("peer", "a\nb", "start it")];
        assert!(!Report::new(findings.clone(), Level::Warning).passed);
        let report = Report::new(findings, Level::Failure);
        assert!(report.passed);
        assert_eq!(
            report.text(),
            "skip  da    none\nwarn  peer  a b\n            -> start it\n0 failures, 1 warning\n"
        );
    }
}
