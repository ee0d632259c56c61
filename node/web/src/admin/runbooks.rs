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
/// The section for a lost quorum.
pub(super) const LOST_MAJORITY: &str = "docs/operate/failures.md#a-majority-fails";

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
        Kind::WrongRoot => "docs/operate/wrong-root.md#a-member-is-outvoted",
        Kind::RootTie => "docs/operate/wrong-root.md#the-engines-are-tied",
        Kind::Unchecked => "docs/operate/wrong-root.md#the-roots-are-unchecked",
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
        Note::Outdated(_) => "docs/operate/upgrade.md#finalize-an-upgrade",
        Note::Idle { .. } => "docs/operate/failures.md#the-chain-makes-no-blocks",
        Note::Alone { .. } => "docs/operate/failures.md#a-node-is-not-ready",
        Note::NoQuorum(_) => LOST_MAJORITY,
        Note::TwoVoters => "docs/operate/failures.md#only-two-voters-are-left",
        Note::BareQuorum(_) => SILENT_MEMBER,
        Note::RecordTrouble(_) | Note::OneDisk => "docs/operate/two-machines.md#when-something-is-wrong",
        Note::SpareKey { .. } => "docs/operate/signers.md#a-slow-or-unavailable-signer",
        Note::History(_) => "docs/ethereum/history.md#backfill",
        Note::Difference(_) | Note::Settings => "docs/operate/failures.md#settings-differ",
        Note::Reason(_) | Note::Warning { .. } | Note::Amendment(_) => return None,
    })
}

/// Returns the first step of a section, as a sentence with its command.
pub(super) fn remedy(runbook: &str) -> Option<&'static str> {
    Some(match runbook.split_once('#')?.1 {
        "a-clock-is-wrong" => "Correct that machine's clock: `timedatectl set-ntp true`.",
        "a-disk-fills-up" => {
            "Add or free space, but delete nothing in the store. `baton doctor` there shows the need."
        }
        "a-disk-hangs-or-fails" => "Repair that disk or its mount, and test it with `baton doctor`.",
        "a-link-is-cut" => "Open that port in every firewall, and run `baton doctor` on both machines.",
        "a-majority-fails" => {
            "Start the missing voters with `systemctl start baton`, or repair their network."
        }
        "a-member-cannot-connect" => {
            "Run `baton doctor` on that machine, which checks its ports and certificates."
        }
        "a-member-is-outvoted" => "If this lasts, collect `baton bundle`, and replace that member.",
        "a-member-is-sick" => {
            "Run `baton doctor` on that machine, and repair what it names. A restart does not help."
        }
        "a-minority-of-followers-fails" => {
            "Start that node with `systemctl start baton`, and stop no other member."
        }
        "a-node-is-not-ready" => "Run `baton doctor` on this machine.",
        "a-removed-member-still-runs" => {
            "Run `baton status` on that node. If it was removed, run `baton stop` there."
        }
        "a-slow-or-unavailable-signer" => {
            "Run `baton doctor` on that machine, which tests its keys and its signer."
        }
        "backfill" => "Wait for the download. `baton status` shows its progress, or the missing source.",
        "da-fails" => "Repair the DA node or add funds. `baton doctor` on the leader tests both.",
        "deadlines" => {
            "Renew, refill or deploy it in time. `baton doctor` on that machine says what is needed."
        }
        "finalize-an-upgrade" => "Install this release there, and run `systemctl restart baton`.",
        "if-pruning-or-snapshots-stand-still" => {
            "Run `baton status` on that node, and repair what holds its blocks."
        }
        "maintenance-is-still-on" => "When the work is finished, run `baton cluster roster maintenance off`.",
        "move-the-chain" => "Finish the move on every host: `sh cluster/upgrade.sh cluster.yaml --move`.",
        "only-two-voters-are-left" => "Add a host to the plan, and run `sh cluster/replace.sh cluster.yaml`.",
        "resuming-a-paused-chain" => "Read the reason before you run `baton resume` again.",
        "settings-differ" => "Correct the plan, and run `sh cluster/upgrade.sh cluster.yaml`.",
        "symptoms-and-remedy" => {
            "Blocks are smaller until DA catches up. `baton doctor` on the leader tests the DA node."
        }
        "the-archive-fails" => "Repair the bucket or its credentials, and test them with `baton doctor`.",
        "the-chain-is-paused" => "If the reason no longer applies, run `baton resume`.",
        "the-chain-makes-no-blocks" => {
            "Run `baton status` on the leader, and repair the reason that it lists."
        }
        "the-engine-fails" => {
            "Restart an external engine. Otherwise delete nothing, and collect `baton bundle`."
        }
        "the-engines-are-tied" => {
            "Start any voter that is down. Otherwise find the right member, and run `baton cluster trust-root` there."
        }
        "the-guard-refuses" => "Delete nothing. Run `baton keys guard` there, and follow the manual.",
        "the-key-signed-two-blocks" => {
            "Stop every other program that has the key, and collect `baton bundle`."
        }
        "the-last-block-is-not-confirmed" => {
            "Make DA and the full nodes reachable. `baton doctor` there tests them."
        }
        "the-leader-makes-no-blocks" => {
            "Repair what the leader waits for. If it names nothing, collect `baton bundle`."
        }
        "the-roots-are-unchecked" => "Start or repair the other voters, which `baton cluster status` lists.",
        "when-something-is-wrong" => "Stop no member. `baton doctor` tests the vote record.",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_section_has_a_remedy_with_a_command() {
        let links = include_str!("runbooks.rs").split('"').filter(|text| text.starts_with("docs/"));
        // Only a bundle refers to the slow link.
        for link in links.filter(|link| link.contains('#') && *link != SLOW_LINK) {
            assert!(remedy(link).is_some_and(|remedy| remedy.contains('`')), "{link}");
        }
    }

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
