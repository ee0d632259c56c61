//! `baton cluster wait` blocks until a node has caught up or can be stopped. It is meant for rolling
//! restarts.

use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_messages::holds::ImportWatch;
use baton_web::admin::history::describe;
use baton_web::admin::protocol::{Answer, Command, Kind};
use baton_web::admin::status::{Status, behind};
use clap::Args;
use tokio::time::{Instant, sleep};

use crate::cli::members::{self, Member};
use crate::cli::running::{RunningNodeArgs, reply, unexpected_reply};

/// The limit without `--timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval between checks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between checks of a snapshot import, and between reports of its progress.
const IMPORT_POLL_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Arguments of `cluster wait`.
#[derive(Clone, Debug, Args)]
pub(crate) struct WaitArgs {
    /// Wait until this node has caught up: it receives heartbeats and could take over.
    #[arg(long, required_unless_present_any = ["can_stop", "history"])]
    pub caught_up: bool,

    /// Wait until this node has caught up, and has all receipts and logs within its retention limit.
    #[arg(long)]
    pub history: bool,

    /// Wait until this node can be stopped: enough other voters have caught up to continue the chain.
    #[arg(long)]
    pub can_stop: bool,

    /// Give up after this time, with exit code 75; `0s`: check once. Without this flag, the progress of a snapshot
    /// import restarts the wait [default: 2m].
    #[arg(long, value_name = "D", value_parser = humantime::parse_duration)]
    pub timeout: Option<Duration>,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Waits until all requested conditions hold.
///
/// # Errors
///
/// If the timeout expires, returns an error with exit code 75 that names the unmet condition. Returns an
/// error immediately if the user is not authorised, or if the node refuses the request as invalid.
pub(crate) async fn wait(args: WaitArgs) -> Result<(), ExitError> {
    // Whether a node can stop is a question about the one that the operator is going to stop.
    if args.can_stop {
        args.node.require_one_node()?;
    }
    let members = members::several(&args.node)?;
    let timeout = args.timeout.unwrap_or(DEFAULT_TIMEOUT);
    let mut deadline = Instant::now() + timeout;
    let mut imports = match &members {
        Some(members) => Imports::of(members.iter().map(|member| &member.node)),
        None => Imports::of([&args.node]),
    };
    loop {
        let reason = match &members {
            Some(members) => first_obstacle(&args, members).await?,
            None => obstacle(&args).await?,
        };
        let Some(reason) = reason else { break };
        let follows_imports = (args.caught_up || args.history) && !timeout.is_zero();
        // A given `--timeout` is a fixed limit. Only the default one makes way for a snapshot import.
        if follows_imports && imports.have_advanced().await && args.timeout.is_none() {
            deadline = Instant::now() + timeout;
        }
        if Instant::now() + POLL_INTERVAL > deadline {
            let after = if timeout.is_zero() {
                String::new()
            } else {
                format!(" after {}", humantime::format_duration(timeout))
            };
            return Err(ExitError::retry_later(format!("not yet{after}: {reason}")));
        }
        sleep(POLL_INTERVAL).await;
    }
    if let Some(members) = members {
        return print(&format!("the {} listed members have caught up\n", members.len()));
    }
    match (args.caught_up || args.history, args.can_stop) {
        (true, true) => print("caught up, and can stop\n"),
        (true, false) => print("caught up\n"),
        (false, _) => print("can stop\n"),
    }
}

/// The snapshot imports of the awaited nodes.
struct Imports<'a> {
    nodes: Vec<(&'a RunningNodeArgs, ImportWatch)>,
    polled: Instant,
    reported: Instant,
}

impl<'a> Imports<'a> {
    fn of(nodes: impl IntoIterator<Item = &'a RunningNodeArgs>) -> Self {
        let nodes = nodes.into_iter().map(|node| (node, ImportWatch::default())).collect();
        Self { nodes, polled: Instant::now(), reported: Instant::now() }
    }

    /// Returns whether any import has advanced since the last call, and reports the progress at intervals.
    async fn have_advanced(&mut self) -> bool {
        if self.polled.elapsed() < IMPORT_POLL_INTERVAL {
            return false;
        }
        let is_report_due = self.reported.elapsed() >= REPORT_INTERVAL;
        let mut have_advanced = false;
        for (node, watch) in &mut self.nodes {
            let Some(report) = node.retention().await else { continue };
            let Some(import) = report.retention.import else { continue };
            have_advanced |= watch.has_advanced(&import);
            if is_report_due {
                note(&format!("waiting: {} is {import}", report.node));
                self.reported = Instant::now();
            }
        }
        self.polled = Instant::now();
        have_advanced
    }
}

/// Returns the reason of the first member that has not caught up, if any.
async fn first_obstacle(args: &WaitArgs, members: &[Member]) -> Result<Option<String>, ExitError> {
    for Member { url, node } in members {
        if let Some(reason) = obstacle(&WaitArgs { node: node.clone(), ..args.clone() }).await? {
            return Ok(Some(members::named(url, &reason)));
        }
    }
    Ok(None)
}

/// Returns the reason for the first unmet condition, if any.
async fn obstacle(args: &WaitArgs) -> Result<Option<String>, ExitError> {
    if (args.caught_up || args.history)
        && let Some(reason) = check(args, Command::Status).await?
    {
        return Ok(Some(reason));
    }
    if args.can_stop { check(args, Command::CanStop).await } else { Ok(None) }
}

/// Describes the old blocks that the node still fetches. It can lead without them, but the next change of the
/// membership may need its copy.
fn backfill(status: &Status) -> Option<String> {
    let own = status.members.iter().find(|line| Some(&line.id) == status.member_id.as_ref())?.first_body?;
    let lowest = status.members.iter().filter_map(|line| line.first_body).min()?;
    (own > lowest.max(1)).then(|| format!("fetching the blocks below {own}"))
}

/// Checks one condition, and returns the reason if it is unmet. An unreachable node counts as an unmet
/// condition rather than an error, because the node may be restarting.
async fn check(args: &WaitArgs, command: Command) -> Result<Option<String>, ExitError> {
    match reply(&args.node, command).await {
        Ok(Answer::Status(status)) => {
            let lacking = status.history.as_ref().filter(|view| args.history && view.left() > 0);
            let lacking = lacking.map(|view| format!("history {}", describe(view)));
            Ok(behind(&status).map(|behind| behind.to_string()).or_else(|| backfill(&status)).or(lacking))
        }
        Ok(Answer::CanStop) => Ok(None),
        Ok(Answer::Refused(refusal)) => match refusal.kind {
            Kind::BadRequest | Kind::Forbidden => Err(ExitError::usage(refusal.message)),
            _ => Ok(Some(refusal.message)),
        },
        Ok(other) => Err(unexpected_reply(&other)),
        Err(error) if error.code == ExitCode::RetryLater => Ok(Some(error.message)),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Wait {
        #[command(flatten)]
        args: WaitArgs,
    }

    #[test]
    fn a_given_timeout_is_a_fixed_limit() {
        let limit = |line: &str| Wait::parse_from(line.split(' ')).args.timeout;
        assert_eq!(limit("wait --caught-up"), None);
        assert_eq!(limit("wait --caught-up --timeout 2m"), Some(DEFAULT_TIMEOUT));
    }
}
