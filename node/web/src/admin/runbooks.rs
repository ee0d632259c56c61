//! The manual's section for each problem. `scripts/check-links.sh` checks that the sections exist.

use baton_messages::reason::Kind;

use crate::admin::show::Note;

/// The section for an outage of the DA layer.
pub const DA: &str = "docs/operate/failures.md#da-fails";
/// The section for a member that replies late.
pub const SLOW_LINK: &str = "docs/operate/failures.md#a-link-is-slow";
/// The section for a running member that others do not reach.
pub const NO_CONNECTION: &str = "docs/operate/failures.md#a-member-cannot-connect";
/// The section for a member that sends no reports.
pub(super) const SILENT_MEMBER: &str = "docs/operate/failures.md#a-minority-of-followers-fails";

/// Returns the section for a member's reason, or `None` if an operator has nothing to do or to look up.
pub(super) fn of_reason(kind: Kind) -> Option<&'static str> {
    Some(match kind {
        Kind::Disk => "docs/operate/failures.md#a-disk-fills-up",
        Kind::Storage => "docs/operate/failures.md#a-disk-hangs-or-fails",
        Kind::Engine | Kind::Execution => "docs/operate/failures.md#the-engine-fails",
        Kind::Guard | Kind::Signer => "docs/operate/failures.md#the-guard-refuses",
        Kind::Key => "docs/operate/signers.md#a-slow-or-unavailable-signer",
        Kind::Takeover => "docs/operate/recovery.md#the-last-block-is-not-confirmed",
        Kind::Rules | Kind::Settings => "docs/operate/failures.md#settings-differ",
        Kind::Vote => "docs/operate/failures.md#a-removed-member-still-runs",
        Kind::Connections | Kind::Majority => NO_CONNECTION,
        Kind::Inbound | Kind::Outbound | Kind::LeaderLink | Kind::Link => {
            "docs/operate/failures.md#a-link-is-cut"
        }
        Kind::Slow | Kind::Refused | Kind::Unproven | Kind::Da | Kind::DaNode | Kind::DaNetwork => {
            "docs/operate/failures.md#a-member-is-sick"
        }
        Kind::Progress | Kind::Stalled | Kind::HeldBack => {
            "docs/operate/failures.md#the-leader-makes-no-blocks"
        }
        Kind::DaRead => DA,
        Kind::DaMove => "docs/operate/celestia.md#move-the-chain",
        Kind::DaLimit => "docs/concepts/da-limit.md#symptoms-and-remedy",
        Kind::Archive => "docs/operate/failures.md#the-archive-fails",
        Kind::Retention => "docs/operate/snapshots.md#if-pruning-or-snapshots-stand-still",
        Kind::Deadline | Kind::Files => "docs/operate/monitor.md#deadlines",
        Kind::Clock => "docs/operate/failures.md#a-clock-is-wrong",
        Kind::Fork => "docs/operate/failures.md#the-key-signed-two-blocks",
        _ => return None,
    })
}

/// Returns the section for a note, or `None` if its subjects have different ones.
pub(super) fn of_note(note: &Note) -> Option<&'static str> {
    Some(match note {
        Note::Waits { .. } => NO_CONNECTION,
        Note::Paused(_) => "docs/operate/failures.md#the-chain-is-paused",
        Note::ResumeHeld(_) => "docs/operate/recovery.md#resuming-a-paused-chain",
        Note::Maintenance => "docs/operate/failures.md#maintenance-is-still-on",
        Note::Idle { .. } => "docs/operate/failures.md#the-chain-makes-no-blocks",
        Note::Alone { .. } => "docs/operate/failures.md#a-node-is-not-ready",
        Note::NoQuorum(_) => "docs/operate/failures.md#a-majority-fails",
        Note::TwoVoters => "docs/operate/failures.md#only-two-voters-are-left",
        Note::BareQuorum(_) => SILENT_MEMBER,
        Note::RecordTrouble(_) | Note::OneDisk => "docs/operate/two-machines.md#when-something-is-wrong",
        Note::SpareKey { .. } => "docs/operate/signers.md#a-slow-or-unavailable-signer",
        Note::History(_) => "docs/ethereum/history.md#backfill",
        Note::Difference(_) | Note::Settings => "docs/operate/failures.md#settings-differ",
        Note::Reason(_) | Note::Warning { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_leads_to_its_remedy() {
        let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operate/failures.md");
        let manual = std::fs::read_to_string(manual).unwrap();
        let (_, table) = manual.split_once("| the reason begins with |").unwrap();
        let (table, _) = table.split_once("\n\n").unwrap();
        for &kind in Kind::ALL {
            let name = format!("`{}`", kind.row().name);
            let row = table.lines().find(|row| row.contains(&name));
            let row = row.unwrap_or_else(|| panic!("the manual's table lacks {name}"));
            match of_reason(kind).and_then(|runbook| runbook.split_once('#')) {
                Some((_, section)) => assert!(row.contains(&format!("#{section})")), "{name}: {row}"),
                None => assert!(!row.contains("]("), "{name} needs a runbook"),
            }
        }
    }
}
