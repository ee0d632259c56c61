//! Reports this member's floor, newest snapshot and limiting hold, for `baton cluster status`.

use baton_messages::holds::{Holder, RetentionView};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::admin::answer::AdminService;
use crate::admin::protocol::{Kind, Refusal};

/// The route on the control API. Every role may use it.
pub(crate) const PATH: &str = "/retention";

/// The keeper's latest report.
pub type RetentionFeed = watch::Receiver<RetentionView>;

/// One member's report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The member's name.
    pub node: String,
    pub retention: RetentionView,
}

impl AdminService {
    pub(super) fn retention(&self) -> Result<Report, Refusal> {
        let feed = self.links.control.as_ref().and_then(|control| control.retention.as_ref());
        let feed = feed.ok_or_else(|| Refusal::new(Kind::Unavailable, "this node reports no holds"))?;
        let retention = feed.borrow().clone();
        Ok(Report { node: self.node.clone(), retention })
    }
}

/// Formats the lines `blocks`, `snapshot`, `import` and `missing` of the status.
#[must_use]
pub(crate) fn lines(view: &RetentionView) -> String {
    let floor = view.floor.map(|floor| format!(", floor {floor}")).unwrap_or_default();
    let limit = match view.limit.map(|hold| hold.holder) {
        None | Some(Holder::Retention) => "kept by the settings".to_owned(),
        Some(_) if view.held_blocks == 0 => "kept by the settings".to_owned(),
        Some(holder) => format!("{} more held by {}", view.held_blocks, holder.name()),
    };
    let snapshot = match (view.snapshot, view.snapshot_age_seconds) {
        (None, _) => "none".to_owned(),
        (Some(height), None) => format!("block {height}"),
        (Some(height), Some(age)) => format!("block {height}, {} h {} min old", age / 3600, age / 60 % 60),
    };
    let import = view.import.map(|import| format!("import   {import}\n")).unwrap_or_default();
    let missing = view.missing.as_ref().map(|missing| format!("missing  {missing}\n")).unwrap_or_default();
    format!("blocks   from {}{floor}, {limit}\nsnapshot {snapshot}\n{import}{missing}", view.first_block)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admin::plain;
    use crate::admin::protocol::{Answer, Command};

    #[test]
    fn the_reply_is_stable() {
        let retention = json!({
            "floor": 480,
            "first_block": 500,
            "limit": { "holder": "archive", "need": "blocks", "from": 500 },
            "held_blocks": 301,
            "pruning_stalled_seconds": 40,
            "snapshot": 950,
            "snapshot_age_seconds": 3_725,
            "snapshots_stalled_seconds": 0,
        });
        let golden = json!({ "Ok": { "node": "n1", "retention": retention } });
        let answer = plain::parse_reply(&Command::Retention, golden.to_string().as_bytes()).unwrap();
        assert_eq!(plain::reply(&answer), golden);
        let Answer::Retention(report) = answer else { panic!("{answer:?}") };
        assert_eq!(
            lines(&report.retention),
            "blocks   from 500, floor 480, 301 more held by archive\nsnapshot block 950, 1 h 2 min old\n"
        );
    }

    #[test]
    fn the_status_shows_a_running_import() {
        let import = json!({ "height": 950, "phase": "download", "done": 3, "chunks": 12, "seconds_left": 18, "steps": 3 });
        let view: RetentionView = serde_json::from_value(json!({ "import": import })).unwrap();
        assert_eq!(json!(view)["import"], import);
        let line = "import   downloading the snapshot of block 950: 3 of 12 chunks, about 18 s left\n";
        assert!(lines(&view).ends_with(line), "{}", lines(&view));
    }
}
