//! The steps of each operation, in their order. Nothing here reaches a host.

use std::collections::BTreeSet;
use std::fmt;

use baton_web::admin::status::Line;
use serde::{Deserialize, Serialize};

use super::{Operation, seats};
use crate::plan::file::{Host, Plan, Role};
use crate::plan::services::SshName;

/// One step, with the name of its host. `Display` describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    CheckEmpty(String),
    CheckKey,
    CheckRotation,
    Replay,
    InstallFounder(String),
    Start(String),
    Await(String),
    Join(String),
    Restart(String),
    Update(String),
    Move(String),
    Roster,
    Seats,
    NewPassphrase,
    NewKey,
    Call,
    Retire,
    Withdraw(String),
    NewAuthority,
    Restore(String),
    Open(String),
    TryRestore(String),
    Drill(String),
    Balancer,
    Divert(String),
    Trust,
    Block,
    /// Has the plan's entries, as text.
    Schedule(String),
    /// Has the name of a service in `service.sh`, and its host.
    Serve(String, String),
}

impl Step {
    /// Returns whether a dry run can take the step, because it then only reads.
    pub(super) const fn is_check(&self) -> bool {
        matches!(self, Self::CheckKey | Self::CheckRotation | Self::Replay | Self::Serve(..))
    }

    /// Returns whether a continued run repeats the step, because it only warns of a failure, or finds out what is left to do.
    pub(super) const fn is_always_due(&self) -> bool {
        matches!(self, Self::Balancer | Self::Divert(_) | Self::Schedule(_) | Self::Serve(..))
    }

    /// Returns whether no later run reverses the step.
    pub(super) const fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::NewPassphrase | Self::Call | Self::Retire | Self::NewAuthority | Self::Restore(_)
        )
    }

    /// Returns whether the step must be repeated after a change of the plan or the program.
    pub(super) const fn depends_on_files(&self) -> bool {
        use Step::{
            Await, InstallFounder, Join, Move, Open, Replay, Restart, Roster, Seats, Start, Update, Withdraw,
        };
        matches!(
            self,
            InstallFounder(_)
                | Replay
                | Start(_)
                | Await(_)
                | Join(_)
                | Restart(_)
                | Update(_)
                | Move(_)
                | Roster
                | Seats
                | Withdraw(_)
                | Open(_)
        )
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CheckEmpty(host) => write!(f, "check that {host} has no store"),
            Self::CheckKey => write!(f, "check that the plan has the chain's key"),
            Self::CheckRotation => write!(f, "check that the chain can rotate"),
            Self::Replay => write!(f, "replay recent blocks with the new program"),
            Self::InstallFounder(host) => write!(f, "install {host}"),
            Self::Start(host) => write!(f, "start {host}"),
            Self::Await(host) => write!(f, "wait until {host} has caught up"),
            Self::Join(host) => write!(f, "install and start {host}"),
            Self::Restart(host) => write!(f, "update and restart {host}"),
            Self::Update(host) => write!(f, "update {host} without a restart"),
            Self::Move(host) => write!(f, "stop {host}, move it on DA, and start it"),
            Self::Roster => write!(f, "put the plan's roster and revocations into force"),
            Self::Seats => write!(f, "give the votes to the plan's hosts"),
            Self::NewPassphrase => write!(f, "store stolen names and a new passphrase in the plan"),
            Self::NewKey => write!(f, "store a new key in the plan"),
            Self::Call => write!(f, "let the admin name the new key"),
            Self::Retire => write!(f, "retire the old key in the plan, once DA has its blocks"),
            Self::Withdraw(host) => write!(f, "take the old key from {host}, and restart it"),
            Self::NewAuthority => write!(f, "replace the authority and all certificates in the plan"),
            Self::Restore(host) => write!(f, "restore the chain on {host}"),
            Self::Open(host) => write!(f, "restart {host} with the plan's settings"),
            Self::TryRestore(host) => write!(f, "run the restore on {host}, up to the start of the node"),
            Self::Balancer => write!(f, "take stolen hosts out of the load balancer"),
            Self::Divert(host) => write!(f, "stop {host} from forwarding transactions to stolen hosts"),
            Self::Trust => write!(f, "store a final block of the new key in the plan"),
            Self::Schedule(entries) => write!(f, "schedule {entries}, unless the chain has that"),
            Self::Serve(service, host) => write!(f, "update {service} on {host}"),
            Self::Block => write!(f, "wait for a new block"),
            Self::Drill(host) => write!(f, "restore the archive into a scratch directory on {host}"),
        }
    }
}

/// Orders a rolling restart: members in trouble, which the others would wait for, then learners, followers, the leader,
/// and full nodes.
pub(super) fn restart_rank(line: Option<&Line>) -> impl Ord + use<> {
    (line.is_none(), line.map(|line| (seats::is_fit(line), line.voter, line.role == "leader")))
}

/// Lists an operation's steps. A restore begins on `first`, and `joining` has the hosts that the cluster lacked.
/// With `can_restart`, the cluster can spare a voter before those hosts have joined. An upgrade and a replacement
/// do not restart the `undisturbed` hosts.
pub(super) fn list(
    operation: &Operation,
    hosts: &[&Host],
    first: &str,
    joining: &BTreeSet<String>,
    undisturbed: &BTreeSet<String>,
    can_restart: bool,
) -> Vec<Step> {
    let each = |step: fn(String) -> Step, is_meant: &dyn Fn(&Host) -> bool| -> Vec<Step> {
        hosts.iter().filter(|host| is_meant(host)).map(|host| step(host.name.clone())).collect()
    };
    let seat = |is_new: &dyn Fn(&Host) -> bool| {
        [each(Step::Join, is_new), each(Step::Await, is_new), vec![Step::Seats]].concat()
    };
    let grow = |is_new: &dyn Fn(&Host) -> bool| [vec![Step::Roster], seat(is_new)].concat();
    let is_new = |host: &Host| joining.contains(&host.name);
    let updates = each(Step::Update, &|host| !is_new(host) && undisturbed.contains(&host.name));
    let restarts = each(Step::Restart, &|host| !is_new(host) && !undisturbed.contains(&host.name));
    match operation {
        Operation::Launch(_) => [Step::CheckEmpty, Step::InstallFounder, Step::Start, Step::Await]
            .map(|step| each(step, &|_| true))
            .concat(),
        Operation::Upgrade { moves, skip_replay, .. } => {
            let replay = if *skip_replay { vec![] } else { vec![Step::Replay] };
            let installs = if *moves { each(Step::Move, &|_| true) } else { [updates, restarts].concat() };
            [replay, installs, vec![Step::Block]].concat()
        }
        Operation::Replace { .. } => {
            [vec![Step::CheckKey], grow(&is_new), updates, restarts, vec![Step::Block]].concat()
        }
        Operation::Rotate(args) => {
            let mut steps = vec![Step::CheckKey];
            steps.extend((!args.keep_key).then_some(Step::CheckRotation));
            let is_theft = !operation.stolen().is_empty();
            steps.push(Step::NewPassphrase);
            steps.extend(is_theft.then_some(Step::Balancer));
            steps.extend((!args.keep_key && args.to.is_none()).then_some(Step::NewKey));
            steps.push(Step::Roster);
            steps.extend(each(Step::Divert, &|host| is_theft && host.role == Role::Full));
            // The call needs only the members' restarts. A new host may take hours to catch up.
            let mut call = each(Step::Restart, &|host| host.role == Role::Member && !is_new(host));
            call.extend((!args.keep_key).then_some(Step::Call));
            if can_restart && !joining.is_empty() {
                steps.extend([call, seat(&is_new)].concat());
            } else {
                steps.extend([seat(&is_new), call].concat());
            }
            if !args.keep_key {
                steps.extend(is_theft.then_some(Step::Trust));
                steps.push(Step::Retire);
                steps.extend(each(Step::Withdraw, &|host| host.role == Role::Member));
            }
            steps.extend(each(Step::Restart, &|host| host.role != Role::Member && !is_new(host)));
            steps
        }
        Operation::Restore { .. } => [
            each(Step::CheckEmpty, &|host| host.role != Role::Full),
            vec![Step::NewAuthority, Step::Restore(first.to_owned()), Step::Open(first.to_owned())],
            grow(&|host| host.role != Role::Full && host.name != first),
            each(Step::Restart, &|host| host.role == Role::Full),
        ]
        .concat(),
        Operation::Drill { on, .. } => {
            let able = hosts.iter().filter(|host| host.role != Role::Witness);
            let idlest = able.max_by_key(|host| (host.is_spare, host.role == Role::Full));
            let host = on.as_ref().or(idlest.map(|host| &host.name)).map_or(first, String::as_str);
            vec![Step::CheckKey, Step::TryRestore(first.to_owned()), Step::Drill(host.to_owned())]
        }
    }
}

/// Adds the steps for the parts of a plan that are not files of its nodes.
pub(super) fn complete(steps: &mut Vec<Step>, operation: &Operation, plan: &Plan) {
    if matches!(operation, Operation::Drill { .. }) {
        return;
    }
    let serve = |service: &str, hosts: &[SshName]| -> Vec<Step> {
        let hosts = hosts.iter().filter(|SshName(host)| {
            !operation.common().skip.contains(host) && !plan.stolen.contains(&host.to_lowercase())
        });
        hosts.map(|host| Step::Serve(service.to_owned(), host.0.clone())).collect()
    };
    let balancers = serve("haproxy", &plan.balancer.hosts);
    // The balancers learn of new members before the old ones leave.
    if matches!(operation, Operation::Replace { old, .. } if !old.is_empty())
        && let Some(seats) = steps.iter().position(|step| *step == Step::Seats)
    {
        steps.splice(seats..seats, balancers.clone());
    }
    steps.extend(balancers);
    if plan.monitor.receiver.is_some() {
        steps.extend(serve("alertmanager", &plan.monitor.hosts));
    }
    steps.extend(serve("prometheus", &plan.monitor.hosts));
    if matches!(operation, Operation::Launch(_) | Operation::Upgrade { .. }) && !plan.schedule.is_empty() {
        let entries: Vec<_> = plan.schedule.iter().map(ToString::to_string).collect();
        steps.push(Step::Schedule(entries.join(", ")));
    }
}
