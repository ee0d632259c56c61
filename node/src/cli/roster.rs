//! `baton cluster roster`.

use std::path::PathBuf;
use std::time::Duration;

use baton_messages::roster::{Roster, STATEMENTS};
use baton_ports::signer::files;
use baton_web::admin::roster::{PATH, Reply, Request};
use baton_web::control::access_file::AccessList;
use clap::Args;

use crate::admin::protocol::{MAX_LINE_BYTES, Response};
use crate::cli::place::{NodeArgs, StoppedNode};
use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, after_forwarding, refused};
use crate::config::{Flags, table};
use crate::exit::ExitError;
use crate::logging::{note, print};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Clone, Debug, Args)]
pub(super) struct RosterArgs {
    #[arg(value_name = "STATEMENT", help = format!("One of: {STATEMENTS}"))]
    words: Vec<String>,

    /// Apply the statements in this file, one per line, in one step.
    #[arg(long, value_name = "FILE", conflicts_with = "words")]
    file: Option<PathBuf>,

    /// The reason for a change, shown in the audit events.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    /// The home directory of the running node [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    home: Option<PathBuf>,

    #[command(flatten)]
    remote: RemoteArgs,
}

pub(super) async fn run(mut args: RosterArgs, before: Option<PathBuf>) -> Result<(), ExitError> {
    args.home = args.home.or(before);
    let text = match &args.file {
        Some(path) => {
            let bytes = files::read_public(path, MAX_LINE_BYTES as u64).map_err(ExitError::usage)?;
            String::from_utf8_lossy(&files::utf8(bytes.into())).into_owned()
        }
        None => args.words.join(" "),
    };
    let roster = text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let request = serde_json::json!(Request { roster, reason: args.reason.unwrap_or_default() });
    let remote = args.remote.client(args.home.as_deref())?;
    let reply =
        RunningNodeArgs::at(args.home.clone(), args.remote).post(PATH, &request, REQUEST_TIMEOUT).await?;
    if let Ok(Response { answer, .. }) = serde_json::from_slice(&reply) {
        return Err(ExitError::usage(format!(
            "the node may run a release without a roster: {}",
            answer.words()
        )));
    }
    let reply: serde_json::Value = serde_json::from_slice(&reply).map_err(ExitError::other)?;
    let operators = match remote {
        Some(_) => serde_json::from_value(reply["Ok"]["operators"].clone()).ok(),
        None => Some(local_operators(args.home).unwrap_or_default()),
    };
    let reply: Reply = serde_json::from_value(reply).map_err(ExitError::other)?;
    let roster = reply.map_err(|refusal| refused(&after_forwarding(refusal)))?;
    // A member of an earlier version does not list its operators.
    for name in operators.map(|names: Vec<String>| unknown(&text, &roster, &names)).unwrap_or_default() {
        note(&format!(
            "warning: {name} is revoked, but is neither a named member nor an operator: check the spelling"
        ));
    }
    print(&roster.to_string())
}

fn local_operators(home: Option<PathBuf>) -> Option<Vec<String>> {
    let node = StoppedNode::of(&NodeArgs { home, flags: Flags::default() }).ok()?;
    Some(AccessList::load(&node.files.root().join(node.settings.value(table::CONTROL_ACCESS))).ok()?.names())
}

/// Returns the names that `statements` revoke, and that belong to no member or operator.
fn unknown(statements: &str, roster: &Roster, operators: &[String]) -> Vec<String> {
    let given = Roster::default().edited(&statements.lines().collect::<Vec<_>>()).unwrap_or_default();
    let is_known = |label: &String| {
        roster.members.contains_key(label)
            || operators.contains(label)
            || crate::keys::parse_address(label).is_ok()
    };
    given.revoked.into_iter().filter(|label| !is_known(label)).collect()
}
