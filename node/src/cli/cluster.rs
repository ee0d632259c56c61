//! Commands for a running node: hand-off, stop, pause, log level, cluster status and membership changes.

use std::path::PathBuf;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::cluster::PlannedChange;
use baton_messages::holds::RetentionView;
use baton_messages::pause::PauseKind;
use baton_messages::types::{RECORD_NAME, is_record_address};
use baton_runtime::config::cluster::{is_dialled, is_name};
use baton_tools::plan::operations::{self, Operation};
use baton_tools::plan::starter::{self, StarterArgs};
use baton_tools::plan::{self, PlanArgs};
use baton_web::admin::history::{Histories, last_copy};
use baton_web::admin::protocol::{Answer, Change, Command, Kind, Prepared};
use baton_web::admin::queue::Hex;
use baton_web::admin::show;
use baton_web::admin::status::{Status, differences};
use baton_web::versions::{self, Versions};
use clap::{Args, Subcommand};
use futures::future::join_all;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::cli::roster::{self, RosterArgs};
use crate::cli::running::{RunningNodeArgs, ask, refused, reply, unexpected_reply};
use crate::cli::timing::{self, TimingArgs};
use crate::cli::wait::{WaitArgs, wait};
use crate::cli::{finalize, members, run_client, trust_root};

/// Arguments of `handoff`.
#[derive(Clone, Debug, Args)]
pub(crate) struct HandOffArgs {
    /// The new leader [default: a caught-up voter with the highest priority].
    #[arg(long, value_name = "NODE")]
    pub to: Option<String>,

    /// Check the hand-off without changing anything, and print a ticket for it.
    #[arg(long)]
    pub dry_run: bool,

    /// Carry out the hand-off that a dry run has checked in the last 60 s.
    #[arg(long, value_name = "TICKET", value_parser = ticket, conflicts_with_all = ["to", "dry_run"])]
    pub ticket: Option<Hex>,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

fn ticket(text: &str) -> Result<Hex, hex::FromHexError> {
    text.trim().to_owned().try_into()
}

/// Arguments of `pause`.
#[derive(Clone, Debug, Args)]
pub(crate) struct PauseArgs {
    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Arguments of `stop`.
#[derive(Clone, Debug, Args)]
pub(crate) struct StopArgs {
    /// Stop even if this halts the chain.
    #[arg(long)]
    pub force: bool,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Arguments of `cluster`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ClusterArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: ClusterCommand,
}

/// Subcommands of `cluster`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show all members as this node sees them, and settings that differ between them.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        /// The running node.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
    /// Write every host's home, certificates and systemd unit, and the HAProxy and Prometheus configuration, from one file.
    Plan(PlanArgs),
    /// Write the plan of a new Ethereum chain: a commented file from which `baton cluster plan` sets its machines up.
    New(Box<StarterArgs>),
    /// For rolling restarts: wait until this node has caught up, or can be stopped.
    Wait(WaitArgs),
    /// Show or change the named members, self-repair, preferred leaders and revoked certificates.
    Roster(RosterArgs),
    /// Measure round trips and sync times of all members, and propose Raft's times and the block time.
    Timing(TimingArgs),
    /// Add a running, empty node as a learner, which does not vote.
    Add {
        /// Its name and cluster address.
        #[arg(value_name = "NODE@HOST:PORT")]
        member: String,
        /// Options for the membership change.
        #[command(flatten)]
        how: ChangeOptions,
    },
    /// Carry a plan out on its hosts, over SSH. The scripts in the plan's directory call these commands.
    #[command(subcommand)]
    Run(Box<Operation>),
    /// Promote learners to voters, all in one step.
    Promote {
        /// The learners.
        #[arg(required = true, value_name = "NODE", num_args = 1..=6)]
        names: Vec<String>,
        /// Options for the membership change.
        #[command(flatten)]
        how: ChangeOptions,
    },
    /// Demote a voter to a learner.
    Demote {
        /// The voter.
        #[arg(value_name = "NODE")]
        name: String,
        /// Options for the membership change.
        #[command(flatten)]
        how: ChangeOptions,
    },
    /// Remove a member permanently.
    Remove {
        /// The member.
        #[arg(value_name = "NODE")]
        name: String,
        /// Options for the membership change.
        #[command(flatten)]
        how: ChangeOptions,
    },
    /// Replace a voter by a learner, and remove the voter, in one step.
    Replace {
        /// The voter to remove.
        #[arg(value_name = "OLD")]
        old: String,
        /// The learner that takes its place.
        #[arg(value_name = "NEW")]
        new: String,
        /// Options for the membership change.
        #[command(flatten)]
        how: ChangeOptions,
    },
    /// Make one voter's settings and fork schedule the cluster's, if no majority agrees.
    AdoptSettings {
        /// The voter.
        #[arg(value_name = "NODE")]
        name: String,
        /// Allow rules that differ for blocks that are already committed.
        #[arg(long)]
        force: bool,
        /// The running node.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
    /// Finalize an upgrade now, instead of after a day. The cluster can then not return to the previous release.
    Finalize {
        /// The running node.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
    /// End a tie of state roots: the chain continues with the root of this member. That cannot be undone.
    ///
    /// The right member is the one whose root a full node on other hardware has for the same block. `baton cluster status`
    /// lists each member's root (docs/operate/wrong-root.md).
    TrustRoot {
        /// Confirm the choice. Without it, the command only shows this member's root.
        #[arg(long)]
        yes: bool,
        /// The member whose root is right.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
}

/// Options common to all membership changes.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ChangeOptions {
    /// Change nothing unless this is the current config version (see `cluster status`).
    #[arg(long, value_name = "N")]
    pub version: Option<u64>,

    /// Allow a cluster of two voters, voters that have not caught up, and the loss of old receipts. A quorum is always
    /// required.
    #[arg(long)]
    pub force: bool,

    /// Show the change, or why it would be refused, without changing anything.
    #[arg(long)]
    pub dry_run: bool,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

impl ClusterCommand {
    /// Uses the `--home` given before the subcommand, unless the subcommand has its own.
    #[must_use]
    pub(crate) fn with_home(mut self, before: Option<PathBuf>) -> Self {
        let home = match &mut self {
            Self::Plan(_) | Self::New(_) | Self::Run(_) => return self,
            Self::Roster(args) => &mut args.home,
            Self::Status { node, .. }
            | Self::AdoptSettings { node, .. }
            | Self::Finalize { node }
            | Self::TrustRoot { node, .. }
            | Self::Timing(TimingArgs { node, .. })
            | Self::Wait(WaitArgs { node, .. }) => &mut node.home,
            Self::Add { how, .. }
            | Self::Promote { how, .. }
            | Self::Demote { how, .. }
            | Self::Remove { how, .. }
            | Self::Replace { how, .. } => &mut how.node.home,
        };
        *home = home.take().or(before);
        self
    }
}

/// Runs `baton handoff`.
///
/// # Errors
///
/// Returns an error if the hand-off is rejected or fails, or if the node is unreachable.
pub(crate) async fn hand_off(args: HandOffArgs) -> Result<(), ExitError> {
    let command = match args.ticket {
        Some(ticket) => Command::CompleteHandOff { ticket },
        None if args.dry_run => Command::PrepareHandOff { to: args.to },
        None => Command::HandOff { to: args.to },
    };
    match ask(&args.node, command).await? {
        Answer::HandOffPrepared(Prepared { ticket, to, leader, term, head }) => {
            note(&format!(
                "dry run: {to} can take over from {leader}, in term {term} at block {}; the ticket:",
                head.height
            ));
            print(&format!("{}\n", String::from(ticket)))
        }
        Answer::HandedOff { to, term } => print(&format!("{to} leads in term {term}\n")),
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton stop`.
///
/// # Errors
///
/// Returns an error if the cluster needs this node to continue, or if the node is unreachable.
pub(crate) async fn stop(args: StopArgs) -> Result<(), ExitError> {
    match ask(&args.node, Command::Stop { force: args.force }).await? {
        // Only the admin socket shows when the process has ended.
        Answer::Stopping if args.node.client()?.is_some() => print("stopping\n"),
        Answer::Stopping => print("stopped\n"),
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton pause`.
///
/// # Errors
///
/// Returns an error if the node is unreachable or cannot confirm that the pause was committed.
pub(crate) async fn pause(args: PauseArgs) -> Result<(), ExitError> {
    match ask(&args.node, Command::Pause { reason: args.node.reason.clone() }).await? {
        Answer::Paused => print("paused; `baton resume` on any member resumes block production\n"),
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton resume`.
///
/// # Errors
///
/// Returns an error if the node is unreachable or cannot confirm that the command was committed.
pub(crate) async fn resume(node: RunningNodeArgs) -> Result<(), ExitError> {
    // The leader's check can take two request timeouts of a source, and its result expires unless it is collected.
    let deadline = Instant::now() + Duration::from_secs(150);
    loop {
        match reply(&node, Command::Resume).await? {
            Answer::Resumed => {
                if let Ok(Answer::Status(status)) = reply(&node, Command::Status).await
                    && let Some(pause) = status.paused.filter(|pause| pause.kind() == PauseKind::AwaitsDa)
                {
                    note(&format!("{pause}\nblocks begin by themselves once DA confirms the last one"));
                }
                return print("resumed\n");
            }
            Answer::Refused(refusal) if refusal.kind == Kind::InProgress && Instant::now() < deadline => {
                note("waiting: the leader is still checking the last block");
                sleep(Duration::from_secs(1)).await;
            }
            Answer::Refused(refusal) => return Err(refused(&refusal)),
            other => return Err(unexpected_reply(&other)),
        }
    }
}

/// Arguments of `log-level`.
#[derive(Clone, Debug, Args)]
pub(crate) struct LogLevelArgs {
    /// A level, directives like `info,baton_actors::consensus::raft=debug`, or `default` for the configured level [default: show the
    /// current one].
    #[arg(value_name = "LEVEL")]
    pub to: Option<String>,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Runs `baton log-level`, on every member that the arguments name.
///
/// # Errors
///
/// Returns an error if the level is invalid or a node is unreachable.
pub(crate) async fn log_level(args: LogLevelArgs) -> Result<(), ExitError> {
    let Some(members) = members::several(&args.node)? else {
        return print(&format!("{}\n", change_log_level(&args.node, args.to).await?));
    };
    let results =
        join_all(members.iter().map(|member| change_log_level(&member.node, args.to.clone()))).await;
    let (levels, outcome) = members::split(&members, results);
    for (url, level) in levels {
        print(&format!("{url}\t{level}\n"))?;
    }
    outcome
}

/// Returns a node's log filter, after changing it if `to` is given.
async fn change_log_level(node: &RunningNodeArgs, to: Option<String>) -> Result<String, ExitError> {
    match ask(node, Command::LogLevel { to }).await? {
        Answer::LogLevel { now } => Ok(now),
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton cluster`.
///
/// # Errors
///
/// Returns an error if the node is unreachable, a wait times out, or a membership change is rejected or has
/// an unknown outcome.
pub(crate) fn run(command: ClusterCommand) -> Result<(), ExitError> {
    let (change, how) = match command {
        ClusterCommand::Plan(args) => return plan::run(&args),
        ClusterCommand::New(args) => return starter::run(&args),
        ClusterCommand::Run(operation) => return operations::run(&operation),
        ClusterCommand::Status { json, node } => return run_client(status(&node, json)),
        ClusterCommand::Wait(args) => return run_client(wait(args)),
        ClusterCommand::Roster(args) => return run_client(roster::run(args)),
        ClusterCommand::Timing(args) => return run_client(timing::run(args)),
        ClusterCommand::AdoptSettings { name, force, node } => {
            return run_client(adopt_settings(&node, name, force));
        }
        ClusterCommand::Finalize { node } => return run_client(finalize::run(node)),
        ClusterCommand::TrustRoot { yes, node } => return run_client(trust_root::run(node, yes)),
        ClusterCommand::Add { member, how } => (parse_add(&member)?, how),
        ClusterCommand::Promote { names, how } => (Change::Promote { names }, how),
        ClusterCommand::Demote { name, how } => (Change::Demote { name }, how),
        ClusterCommand::Remove { name, how } => (Change::Remove { name }, how),
        ClusterCommand::Replace { old, new, how } => (Change::Replace { old, new }, how),
    };
    run_client(change_members(change, how))
}

async fn change_members(change: Change, how: ChangeOptions) -> Result<(), ExitError> {
    let ChangeOptions { version, force, dry_run, node } = how;
    let notice = match &change {
        Change::Remove { name } => not_a_member_message(&node, name).await,
        _ => None,
    };
    if let Change::Remove { name } | Change::Replace { old: name, .. } = &change
        && let Some(loss) = last_copy(&histories(&node).await, name)
    {
        if !force {
            return Err(ExitError::usage(format!(
                "{loss}: run `baton cluster wait --history` on another member first, or pass --force to give it up"
            )));
        }
        note(&format!("warning: {loss}; keep its disk until another node has them"));
    }
    let done = done(&change);
    match ask(&node, Command::Change { change, version, force, dry_run }).await? {
        Answer::Changed { version } => match notice {
            Some(notice) => print(&format!("{notice}\n")),
            None => print(&format!("{done}; config version {version}\n")),
        },
        Answer::WouldChange(planned) => print(&planned_page(&planned)),
        other => Err(unexpected_reply(&other)),
    }
}

async fn adopt_settings(node: &RunningNodeArgs, name: String, force: bool) -> Result<(), ExitError> {
    match ask(node, Command::AdoptSettings { name: name.clone(), force }).await? {
        Answer::SettingsAdopted { revision } => {
            print(&format!("the cluster has the settings of {name}; revision {revision}\n"))
        }
        other => Err(unexpected_reply(&other)),
    }
}

/// Describes a completed membership change.
fn done(change: &Change) -> String {
    match change {
        Change::Add { name, .. } => format!("{name} is a learner"),
        Change::Promote { names } if names.len() == 1 => format!("{} is a voter", names[0]),
        Change::Promote { names } => format!("{} are voters", names.join(" ")),
        Change::Demote { name } => format!("{name} is a learner"),
        Change::Remove { name } if name == RECORD_NAME => {
            format!("{name} is removed: the leader adds a fresh one if raft.record.url is set")
        }
        Change::Remove { name } => format!("{name} is removed: stop that node"),
        Change::Replace { old, new } => format!("{new} replaced {old}"),
    }
}

/// Formats the result of a dry run: the members before and after the change.
fn planned_page(planned: &PlannedChange) -> String {
    let PlannedChange { version, before, after } = planned;
    if before == after {
        return format!("dry run: nothing to change; config version {version}\n");
    }
    let names = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(" ") };
    let line = |what: &str, before: &[String], after: &[String]| {
        if before == after {
            format!("{what:<9} {}\n", names(before))
        } else {
            format!("{what:<9} {}  ->  {}\n", names(before), names(after))
        }
    };
    let may_fail = after.voters.len().saturating_sub(1) / 2;
    format!(
        "dry run: nothing was changed; the cluster would accept this now\n{}{}then {may_fail} of {} voters may fail; add \
         --version {version} to change only this membership\n",
        line("voters", &before.voters, &after.voters),
        line("learners", &before.learners, &after.learners),
        after.voters.len(),
    )
}

/// Returns a message to print if `name`, the node to remove, is not a member. This happens if the node was
/// removed earlier or the name is misspelt.
async fn not_a_member_message(node: &RunningNodeArgs, name: &str) -> Option<String> {
    let Ok(Answer::Status(status)) = ask(node, Command::Status).await else { return None };
    let members: Vec<_> = status.members.iter().map(|member| member.name.as_str()).collect();
    let is_unknown = !members.is_empty() && !members.contains(&name);
    is_unknown.then(|| format!("{name} is not a member, nothing was changed; members: {}", members.join(" ")))
}

/// Returns the extent of each member's history. The result is empty if the node does not report it.
async fn histories(node: &RunningNodeArgs) -> Histories {
    match reply(node, Command::History).await {
        Ok(Answer::History(histories)) => histories,
        Ok(_) | Err(_) => Histories::new(),
    }
}

/// Returns the report of the member `name`, or `None` if another member replies or the node has none.
async fn retention_of(node: &RunningNodeArgs, name: &str) -> Option<RetentionView> {
    let report = node.retention().await?;
    (report.node == name).then_some(report.retention)
}

/// The output of `baton cluster status --json`.
#[derive(Serialize)]
struct StatusJson<'a> {
    #[serde(flatten)]
    status: &'a Status,
    versions: &'a Versions,
    #[serde(skip_serializing_if = "Option::is_none")]
    retention: Option<RetentionView>,
}

async fn status(node: &RunningNodeArgs, json: bool) -> Result<(), ExitError> {
    let Answer::Status(mut status) = ask(node, Command::Status).await? else {
        return Err(ExitError::other("the node sent an unexpected reply"));
    };
    let (settings, histories, retention) =
        futures::join!(reply(node, Command::Settings), histories(node), retention_of(node, &status.node));
    status.histories = histories;
    let mut versions = Versions::new();
    // The status matters most while Raft does not reply, so it is shown without the settings.
    if let Ok(Answer::Settings(settings)) = settings {
        status.differences = differences(&settings);
        versions = versions::of(&settings);
    }
    if json {
        let shown = StatusJson { status: &status, versions: &versions, retention };
        print(&(serde_json::to_string_pretty(&shown).expect("texts and numbers are valid JSON") + "\n"))
    } else {
        print(&show::page(&status, &versions, retention.as_ref()))
    }
}

fn parse_add(member: &str) -> Result<Change, ExitError> {
    match member.split_once('@') {
        Some((name, address)) if is_name(name) && is_dialled(address) => {
            Ok(Change::Add { name: name.to_owned(), address: address.to_owned() })
        }
        _ if is_record_address(member) => Err(ExitError::usage(
            "to add a vote record, set raft.record.url on both members and restart them",
        )),
        _ => Err(ExitError::usage(format!("{member:?} must be NODE@HOST:PORT, like node2@10.0.0.2:5001"))),
    }
}

#[cfg(test)]
mod tests {
    use baton_base::exit::ExitCode;
    use baton_messages::cluster::MemberNames;
    use baton_messages::types::LogIndex;

    use super::*;

    #[test]
    fn a_completed_membership_change_is_described() {
        let replace = Change::Replace { old: "node2".to_owned(), new: "node6".to_owned() };
        assert_eq!(done(&replace), "node6 replaced node2");
        let promote =
            |names: &[&str]| Change::Promote { names: names.iter().map(|name| (*name).to_owned()).collect() };
        assert_eq!(done(&promote(&["node4"])), "node4 is a voter");
        assert_eq!(done(&promote(&["node4", "node5"])), "node4 node5 are voters");
    }

    #[test]
    fn a_dry_run_shows_the_members_before_and_after() {
        let members = |voters: &[&str], learners: &[&str]| MemberNames {
            voters: voters.iter().map(|name| (*name).to_owned()).collect(),
            learners: learners.iter().map(|name| (*name).to_owned()).collect(),
        };
        let (before, after) = (members(&["a", "b", "c"], &["d"]), members(&["a", "c", "d"], &[]));
        let planned = PlannedChange { version: LogIndex(7), before: before.clone(), after };
        let page = planned_page(&planned);
        for shown in ["voters    a b c  ->  a c d\n", "learners  d  ->  none\n", "1 of 3", "--version 7"] {
            assert!(page.contains(shown), "{page}");
        }
        let nothing = planned_page(&PlannedChange { after: before, ..planned });
        assert!(nothing.contains('7') && !nothing.contains("->"), "{nothing}");
    }

    #[test]
    fn a_member_to_add_has_a_name_and_an_address() {
        let wanted = Change::Add { name: "n4".to_owned(), address: "h4:5001".to_owned() };
        assert_eq!(parse_add("n4@h4:5001").unwrap(), wanted);
        for bad in ["n4", "n4@", "@h:1", "n4@h", "n4@0.0.0.0:1", "n 4@h:1", "etcd://h:1/key"] {
            assert_eq!(parse_add(bad).unwrap_err().code, ExitCode::Usage, "{bad}");
        }
    }
}
