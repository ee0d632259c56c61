//! Recommends named admission. Open admission is a valid choice, so the finding does not fail `--strict`.

use baton_messages::control::Options;
use baton_messages::roster::{Admission, Roster};
use baton_runtime::config::Config;
use baton_runtime::config::cluster::first_roster;
use baton_web::admin::client;
use baton_web::admin::protocol::{Answer, Command};

use super::finding::Finding;

const CHECK: &str = "roster";
const ADVICE: &str = "recommended: run `baton cluster roster admission named`, and admit each new member by name \
                      (docs/operate/roster.md)";

pub(super) async fn check(config: &Config) -> Option<Finding> {
    config.raft.cluster.as_ref()?;
    let begins_closed = first_roster(&config.settings)
        .ok()
        .flatten()
        .is_some_and(|first| first.admission == Admission::Named);
    let advised = |finding: Finding| Finding { remedy: Some(ADVICE.to_owned()), ..finding };
    Some(match in_force(config).await {
        Some(roster) if roster.admission == Admission::Named => {
            Finding::ok(CHECK, "only named members can join")
        }
        Some(_) => advised(Finding::ok(CHECK, "any node with a valid certificate can join as a learner")),
        None if begins_closed => {
            Finding::skipped(CHECK, "needs a running member; raft.roster has named admission")
        }
        None => advised(Finding::skipped(CHECK, "needs a running member; admission may be open")),
    })
}

/// Requests the roster from the running node. A node that has yet to join knows none.
async fn in_force(config: &Config) -> Option<Roster> {
    let socket = config.files.admin_socket();
    let ask = |command| client::ask(config.files.root(), &socket, command, Options::default());
    matches!(ask(Command::Status).await, Ok(Answer::Status(status)) if status.cluster.is_some())
        .then_some(())?;
    match ask(Command::Roster { statements: vec![], reason: String::new() }).await {
        Ok(Answer::Roster(report)) => Some(report.roster),
        _ => None,
    }
}
