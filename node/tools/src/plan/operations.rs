//! `baton cluster run`: carries a plan out on its hosts (`docs/adr/0038-cluster-plan.md`).
//!
//! Write the plan -> look at the cluster -> list the steps (`steps`) -> show the changes (`preview`) -> run the steps
//! that the journal lacks (`perform`). A dry run and a drill write to a copy of the plan's directory.
//!
//! Every step can be repeated. One that fails with exit code 75 waits for something, and is tried again.

mod args;
mod closing;
mod forks;
mod journal;
mod perform;
mod preview;
mod reach;
mod replay;
mod rotation;
mod scratch;
mod seats;
mod steps;
mod theft;

use std::cell::Cell;
use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::types::Hash;
use baton_runtime::backup::failed;
use baton_runtime::config::{Env, Flags, Settings, config_file, table};
use baton_web::admin::status::Status;

pub use self::args::Operation;
use self::journal::Journal;
use self::preview::Comparison;
use self::scratch::Scratch;
use super::file::{Plan, Role};
use super::nodes::{self, Node, PeerIds};
use super::{PlanArgs, accounts, chain, draft, hosts, revisions, starter};

const HOST_SCRIPT: &str = include_str!("../../../../contrib/host.sh");

/// Returns the name and the text of each script.
pub(super) fn scripts() -> impl Iterator<Item = (&'static str, String)> {
    let scripts =
        ["launch.sh", "upgrade.sh", "replace.sh", "rotate.sh", "restore.sh", "drill.sh"].map(|file| {
            let (name, generated) = (file.trim_end_matches(".sh"), hosts::GENERATED);
            (
                file,
                format!(
                    "#!/bin/sh\n{generated}exec baton cluster run {name} --out \"$(dirname \"$0\")\" \"$@\"\n"
                ),
            )
        });
    scripts
        .into_iter()
        .chain([("host.sh", HOST_SCRIPT.to_owned()), ("environment.sh", hosts::ENVIRONMENT.to_owned())])
}

/// One run of an operation.
struct Run<'a> {
    operation: &'a Operation,
    plan: &'a Plan,
    out: PathBuf,
    /// The directory with `host.sh` and the hosts' files: `out`, or its copy in a rehearsal.
    files: PathBuf,
    /// The place of the sockets through which all commands for a host share one connection.
    sockets: Scratch,
    /// Whether the balancers are known to lead to no stolen host.
    is_balancer_safe: Cell<bool>,
    /// The hosts that are neither stolen nor skipped.
    nodes: Vec<Node<'a>>,
    /// The hosts on which a dry run could not log in.
    uncompared: Vec<String>,
    /// Whether the steps follow from the status of the running cluster.
    has_status: bool,
    journal: Journal,
}

/// Runs an operation, or continues an interrupted one.
///
/// # Errors
///
/// Returns the error of the first step that fails, or exit code 75 if a wait outlasts the timeout.
pub fn run(operation: &Operation) -> Result<(), ExitError> {
    let common = operation.common();
    let (mut plan, out) = super::read(&common.plan)?;
    if !chain::exists(&out) {
        return Err(ExitError::config(format!(
            "{} has no chain: run `baton cluster plan` first",
            out.display()
        )));
    }
    operation.check(&plan, &out)?;
    // A thief can spend the grant while the steps run, or while one of them fails.
    for step in accounts::withdrawals(&chain::root(&out), &operation.stolen()) {
        note(&format!("warning: do this NOW: {step}"));
    }
    let is_recorded = !common.dry_run && !matches!(operation, Operation::Drill { .. });
    let _lock = is_recorded.then(|| lock(&out)).transpose()?;
    scratch::sweep(&out);
    let copy = (!is_recorded).then(|| Scratch::copy_of(&out)).transpose()?;
    let files = copy.as_ref().map_or_else(|| out.clone(), Scratch::plan);
    // The other operations take the chain for launched, perhaps by hand.
    if !matches!(operation, Operation::Launch(_)) {
        draft::end(&files)?;
    }
    let report =
        super::write(&PlanArgs { out: Some(files.clone()), ..common.plan.clone() }).map_err(|error| {
            ExitError::new(
                error.code,
                error.message.replace(&*files.to_string_lossy(), &out.to_string_lossy()),
            )
        })?;
    report.charter.iter().for_each(|charter| note(charter));
    report.warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    plan.exclude(operation.stolen())?;
    let mut nodes = nodes::configure(&plan, &out, &PeerIds::new())?;
    nodes.retain(|node| !common.skip.contains(&node.host.name));
    let mut run = Run {
        operation,
        plan: &plan,
        journal: Journal::open(&out, operation)?,
        out,
        files,
        // A socket's path has at most 108 bytes, which TMPDIR may exceed.
        sockets: Scratch::new(Path::new("/tmp"))?,
        is_balancer_safe: Cell::new(operation.stolen().is_empty()),
        nodes,
        uncompared: vec![],
        has_status: false,
    };
    let steps = run.prepare()?;
    let tries_checks = run.has_status;
    for (number, step) in (1..).zip(&steps) {
        let is_done = run.journal.is_done(step);
        let mark = if is_done {
            " (done)"
        } else if step.is_permanent() {
            preview::PERMANENT
        } else {
            ""
        };
        print(&format!("[{number}/{}] {step}{mark}\n", steps.len()))?;
        if is_done || (common.dry_run && !(tries_checks && step.is_check())) {
            continue;
        }
        run.perform(step).map_err(|error| {
            ExitError::new(
                error.code,
                format!("step {number} stopped: {error}; the same command continues from there"),
            )
        })?;
        if is_recorded && !step.is_always_due() {
            run.journal.record(step, run.inputs())?;
        }
    }
    if is_recorded {
        super::update(&chain::root(&run.out).join(chain::LAUNCHED), b"")?;
        run.nodes.iter().try_for_each(|node| revisions::confirm(&node.directory))?;
        run.journal.close()?;
    }
    if common.dry_run {
        let limit = if tries_checks { "" } else { ", and no step was tried" };
        let uncompared = if run.uncompared.is_empty() {
            String::new()
        } else {
            format!("; not compared: {}", run.uncompared.join(", "))
        };
        print(&format!("dry run: nothing was changed{limit}{uncompared}\n"))
    } else {
        print(&format!("{}\n", run.closing_words()))
    }
}

/// Excludes other operations and `renew.sh` until the result is dropped.
fn lock(out: &Path) -> Result<File, ExitError> {
    let path = out.join(".renewing");
    let file = File::create(&path).map_err(failed("create", &path))?;
    file.try_lock()
        .map_err(|_| ExitError::retry_later(format!("another script of {} is running", out.display())))?;
    Ok(file)
}

impl Run<'_> {
    /// Gathers the facts that the steps depend on, and lists the steps. Changes nothing.
    fn prepare(&mut self) -> Result<Vec<steps::Step>, ExitError> {
        self.journal.compare(self.inputs());
        let first = self.first_member()?.host.name.clone();
        if let Operation::Launch(_) = self.operation {
            self.check_founders()?;
            self.check_local_da()?;
        } else if let Operation::Restore { .. } = self.operation {
            self.check_peers()?;
            if self.continues_restore(&first)? {
                self.journal.resume_restore();
            } else {
                self.journal.begin_restore(&first);
            }
        }
        let is_dry = self.operation.common().dry_run;
        let mut comparison = Comparison::default();
        if self.operation.changes_running_cluster() && is_dry {
            comparison = self.preview()?;
            self.uncompared.clone_from(&comparison.uncompared);
        }
        let mut hosts: Vec<_> = self.nodes.iter().map(|node| node.host).collect();
        let mut can_restart = false;
        if let Some(status) = self.initial_status()? {
            self.has_status = true;
            self.check_members(&status)?;
            if !is_dry {
                comparison = self.preview()?;
            }
            can_restart = seats::can_restart(&status.members, &self.plan.stolen);
            let line = |name: &str| status.members.iter().find(|line| line.name == name);
            let new = hosts.iter().filter(|host| host.role != Role::Full && line(&host.name).is_none());
            self.journal.joining.extend(new.map(|host| host.name.clone()));
            if let Operation::Replace { old, .. } = self.operation {
                let keeps_members = old.is_empty() && self.journal.joining.is_empty();
                self.journal.choose_undisturbed(
                    comparison.current.clone(),
                    keeps_members && comparison.has_new_full_node,
                );
            }
            hosts.sort_by_key(|host| steps::restart_rank(line(&host.name)));
        }
        if matches!(self.operation, Operation::Rotate(_)) && self.journal.earlier_keys.is_empty() {
            self.journal.earlier_keys =
                self.ring()?.entries().iter().map(|it| it.address().to_string()).collect();
        }
        let Journal { joining, undisturbed, .. } = &self.journal;
        let mut undisturbed = undisturbed.clone();
        if !matches!(self.operation, Operation::Upgrade { restart: true, .. }) {
            undisturbed.extend(comparison.settled);
        }
        let mut steps = steps::list(self.operation, &hosts, &first, joining, &undisturbed, can_restart);
        steps::complete(&mut steps, self.operation, self.plan);
        Ok(steps)
    }

    /// Stops a restore from the archive that would wait for a full node, although it knows none.
    fn check_peers(&self) -> Result<(), ExitError> {
        let Operation::Restore { backup: None, flags, common, .. } = self.operation else { return Ok(()) };
        let member = self.first_member()?;
        let is_given = |name: &str| {
            flags.0.contains_key(name)
                || self.plan.settings.get(name).is_set()
                || member.host.settings.get(name).is_set()
        };
        let flag = table::ARCHIVE_RESTORE_WITHOUT_PEERS.name;
        let has_full_node = self.nodes.iter().any(|node| node.host.role == Role::Full);
        if has_full_node || is_given(flag) || is_given(table::P2P_PEERS.name) {
            return Ok(());
        }
        let text = format!(
            "a restore waits for a full node, which may have later blocks than the archive, but this one knows none: \
             name one with --p2p.peers or, if the chain has none, add --{flag}"
        );
        if common.dry_run {
            note(&format!("warning: {text}"));
            return Ok(());
        }
        Err(ExitError::usage(text))
    }

    /// Stops a launch before it installs a host, if the DA server should run on this machine and does not.
    #[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
    fn check_local_da(&self) -> Result<(), ExitError> {
        let url = &self.first_member()?.config.da.address;
        let address = url.strip_prefix("http://").and_then(|rest| rest.parse::<SocketAddr>().ok());
        // On a host, a loopback address means that host.
        let Some(address) = address.filter(|it| !it.ip().is_loopback() && !it.ip().is_unspecified()) else {
            return Ok(());
        };
        let common = self.operation.common();
        // A balancer's machine may bind addresses that it lacks, so only the route shows whose address this is.
        let is_own = starter::own_address(&address.ip().to_string()).is_ok_and(|own| own == address.ip());
        if common.dry_run || common.allow_failures || !is_own || TcpListener::bind(address).is_err() {
            return Ok(());
        }
        Err(ExitError::config(format!(
            "da.address is on this machine, but nothing listens there: start the DA node, or for a trial \
             `baton da --listen {address} --home da > da.log 2>&1 &`"
        )))
    }

    /// Refuses to continue a launch on a voter that has lost its store, because it would found the chain again.
    fn check_founders(&self) -> Result<(), ExitError> {
        let voters =
            self.nodes.iter().map(|node| node.host).filter(|it| it.role != Role::Full && !it.is_spare);
        for name in voters.map(|host| &host.name).filter(|name| self.journal.started.contains(*name)) {
            if self.has_no_chain(name)? {
                return Err(ExitError::usage(format!(
                    "{name} has lost its store since this launch started it, and a second launch could fork the chain: \
                     use replace.sh or restore.sh. If the chain never had a block, delete {}",
                    self.journal.path.display()
                )));
            }
        }
        Ok(())
    }

    /// Returns whether an interrupted restore has left a store on `first`. Refuses while it may have one on another
    /// host, even a skipped one, because both nodes would sign.
    fn continues_restore(&self, first: &str) -> Result<bool, ExitError> {
        let Some(earlier) = self.journal.restored_host() else { return Ok(false) };
        match self.has_no_chain(earlier) {
            Ok(true) => {
                note(&format!("{earlier} has no store: beginning anew"));
                Ok(false)
            }
            found if earlier == first => found.map(|_| true),
            Ok(false) => Err(ExitError::usage(format!(
                "this restore began on {earlier}, and a second one on {first} would fork the chain: repeat the earlier \
                 command. If {earlier} has produced no block, you can stop its node and empty /var/lib/baton instead"
            ))),
            Err(error) => Err(ExitError::usage(format!(
                "this restore began on {earlier}, which may still run ({error}): once its disk can never run again, \
                 delete {}",
                self.journal.path.display()
            ))),
        }
    }

    /// Refuses to change the members by a plan that may be outdated.
    fn check_members(&self, status: &Status) -> Result<(), ExitError> {
        let script = super::script(&self.operation.common().plan, &self.out, "replace");
        let is_member = |name: &str| status.members.iter().any(|line| line.name == name);
        let mut voters = self.nodes.iter().map(|node| node.host).filter(|host| host.role != Role::Full);
        if let (Operation::Upgrade { .. }, Some(new)) =
            (self.operation, voters.find(|host| !is_member(&host.name)))
        {
            return Err(ExitError::usage(format!(
                "{} is not in the cluster: run `{script}`, or add --skip",
                new.name
            )));
        }
        let is_meant = |name: &String| match self.operation {
            Operation::Replace { old, .. } => old.contains(name),
            operation => matches!(operation, Operation::Upgrade { .. }),
        };
        let mut leavers = seats::leavers(self.plan, &status.members).map(|line| &line.name);
        match leavers.find(|name| !is_meant(name) && !self.plan.stolen.contains(&name.to_lowercase())) {
            Some(name) => Err(ExitError::usage(format!(
                "the plan lacks the member {name}: add it there, or remove it with `{script} {name}`"
            ))),
            None => Ok(()),
        }
    }

    fn members(&self) -> impl Iterator<Item = &Node<'_>> {
        self.nodes.iter().filter(|node| node.host.role == Role::Member)
    }

    /// Returns the status of the cluster that the operation changes. A dry run that lacks hosts does not wait for it,
    /// because the quorum may be down.
    fn initial_status(&self) -> Result<Option<Status>, ExitError> {
        let is_uncompared = |node: &Node<'_>| self.uncompared.contains(&node.host.name);
        if !self.operation.changes_running_cluster() || self.members().all(is_uncompared) {
            return Ok(None);
        }
        if self.uncompared.is_empty() {
            return self.patiently(|| self.status()).map(Some);
        }
        Ok(self.status().inspect_err(|error| note(&format!("warning: {error}"))).ok())
    }

    /// Returns the member on which a restore begins. A backup has the addresses of the host that made it.
    fn first_member(&self) -> Result<&Node<'_>, ExitError> {
        let Operation::Restore { backup: Some(backup), .. } = self.operation else {
            let first = self.members().min_by_key(|node| node.host.is_spare);
            return first.ok_or_else(|| ExitError::usage("--skip leaves no member"));
        };
        let settings = Settings::gather(Some(&config_file(backup)), &Flags::default(), &Env::default())?;
        let name = settings.value(table::RAFT_NODE_ID);
        let found = self.members().find(|node| node.host.name == name);
        found.ok_or_else(|| {
            ExitError::usage(format!("the backup is of {name}, which is no member in the plan"))
        })
    }

    /// Returns a hash that changes with the program and with the hosts' files.
    fn inputs(&self) -> String {
        let program = self.operation.common().program.clone().or_else(|| std::env::current_exe().ok());
        let program =
            program.and_then(|path| path.metadata().ok()).map(|file| (file.len(), file.modified().ok()));
        let text = format!("{program:?}{}", revisions::digest(&self.files.join("hosts")));
        Hash::of(text.as_bytes()).to_string()
    }
}
