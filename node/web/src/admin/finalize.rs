//! Finalizes an upgrade at an operator's request (ADR 113).

use baton_messages::cluster::Upgrade;
use baton_messages::command::{COMMAND_VERSION, Command};
use baton_messages::raft::Record;
use baton_messages::types::Grant;

use crate::admin::answer::{AdminService, ask};
use crate::admin::protocol::{Answer, Kind, Refusal};

impl AdminService {
    /// Activates this release's command version, unless that could stop a member. This node must be the leader.
    pub(super) async fn finalize(&self) -> Result<Answer, Refusal> {
        let control = self.control()?;
        if control.reader.is_finalized() {
            return Ok(Answer::Finalized);
        }
        let term = self.leadership().await?.term;
        let upgrade = self.node_status().await?.cluster.and_then(|view| view.upgrade);
        match upgrade {
            Some(upgrade) if upgrade.waits_for.is_empty() => {}
            Some(upgrade) => return Err(Refusal::new(Kind::Refused, awaited(&upgrade))),
            None if control.reader.is_finalized() => return Ok(Answer::Finalized),
            None => {
                return Err(Refusal::new(Kind::Unavailable, "the leader is starting: repeat the command"));
            }
        }
        let record = Record { grant: Grant { term }, command: Command::Activate(COMMAND_VERSION) };
        match ask("raft", &control.record, record, self.patience.change).await? {
            Ok(()) => Ok(Answer::Finalized),
            Err(error) => Err(Refusal::new(Kind::Unconfirmed, format!("{error}: repeat the command"))),
        }
    }
}

fn awaited(upgrade: &Upgrade) -> String {
    format!(
        "finalizing needs {} running with this release: upgrade, start or remove each",
        upgrade.waits_for.join(", ")
    )
}

/// Describes for how long an upgrade can be undone.
pub(super) fn describe(upgrade: &Upgrade) -> String {
    match upgrade.seconds_left {
        Some(seconds @ 1..) => format!(
            "can be undone for {} h {} min, or until `baton cluster finalize`",
            seconds / 3_600,
            seconds / 60 % 60
        ),
        _ if !upgrade.waits_for.is_empty() => {
            format!("is not finalized before this release runs on {}", upgrade.waits_for.join(", "))
        }
        Some(_) => "is being finalized".to_owned(),
        None => "can be undone; the status of a voter shows for how long".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_names_the_time_or_the_missing_members() {
        let text = |waits_for: &[&str], seconds_left| {
            describe(&Upgrade {
                waits_for: waits_for.iter().map(ToString::to_string).collect(),
                seconds_left,
            })
        };
        assert_eq!(
            text(&[], Some(86_399)),
            "can be undone for 23 h 59 min, or until `baton cluster finalize`"
        );
        assert_eq!(text(&["a", "b"], None), "is not finalized before this release runs on a, b");
        assert_eq!(text(&["a"], Some(0)), "is not finalized before this release runs on a");
    }
}
