//! Carries out the steps. Those of a rotation are in `rotation`.

use std::path::Path;
use std::process::Stdio;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_messages::holds::{ImportView, RetentionView};
use baton_runtime::backup::failed;
use baton_runtime::config::value::show_duration;
use baton_runtime::config::{Flags, table};
use baton_runtime::keys::{Entry, Source, layout};
use baton_runtime::this_thread;
use baton_web::admin::status::Status;
use baton_web::public_status::PublicStatus;
use serde::Deserialize;

use super::reach::{execute, explained_output, later, output};
use super::steps::Step;
use super::{Operation, Run, seats};
use crate::backup::drill;
use crate::plan::certificates::TLS_DIRECTORY;
use crate::plan::file::Role;
use crate::plan::names_in;
use crate::plan::nodes::Node;

/// A part of the output of `baton cluster status --json`.
#[derive(Deserialize)]
struct OwnRetention {
    retention: RetentionView,
}

impl Run<'_> {
    pub(super) fn perform(&self, step: &Step) -> Result<(), ExitError> {
        match (step, self.operation) {
            (Step::CheckEmpty(host), _) => self.check_empty(host),
            (Step::CheckKey, _) => self.check_key(),
            (Step::Replay, _) => self.replay(),
            (Step::InstallFounder(host), _) => self.install(host, &["install", "--new-chain"]),
            (Step::Start(host), _) => self.start(host),
            (Step::Await(host), _) => self.await_node(host, "--history"),
            (Step::Join(host), _) => self.install_new_host(host).and_then(|()| self.start_safely(host)),
            (Step::Restart(host) | Step::Withdraw(host) | Step::Open(host), _) => {
                self.install(host, &["install"])?;
                self.start_safely(host)?;
                self.await_node(host, "--caught-up")
            }
            (Step::Update(host), _) => self.update(host),
            (Step::Move(host), _) => {
                self.await_redundancy(host)?;
                self.install(host, &["move"])?;
                self.start(host)?;
                self.await_node(host, "--caught-up")
            }
            (Step::Roster, _) => self.patiently(|| self.apply_roster()),
            (Step::Seats, _) => self.patiently(|| self.assign_seats()),
            (Step::NewAuthority, _) => self.replace_authority(),
            (Step::NewPassphrase, _) => self.change_passphrase(),
            (Step::Balancer, _) => self.clear_balancers(),
            (Step::Divert(host), _) => {
                self.divert(host);
                Ok(())
            }
            (Step::Trust, _) => self.trust_tip(),
            (Step::Schedule(_), _) => self.schedule(),
            (Step::Serve(service, host), _) => self.serve(service, host),
            (Step::Block, _) => self.await_block(),
            (Step::TryRestore(host), Operation::Drill { flags, .. }) => {
                self.make_home(host, ["try-restore", &self.archive_url(flags)?], flags)?;
                self.check_survivors(host)
            }
            (Step::CheckRotation, Operation::Rotate(args)) => self.check_rotation(args),
            (Step::NewKey, Operation::Rotate(args)) => self.add_key(args),
            (Step::Call, Operation::Rotate(args)) => self.call(args),
            (Step::Retire, Operation::Rotate(args)) => self.retire(args),
            (Step::Restore(host), Operation::Restore { backup, flags, .. }) => {
                self.restore(host, backup.as_deref(), flags)
            }
            (Step::Drill(host), Operation::Drill { scratch, flags, .. }) => self.drill(host, scratch, flags),
            (
                Step::CheckRotation
                | Step::NewKey
                | Step::Call
                | Step::Retire
                | Step::Restore(_)
                | Step::TryRestore(_)
                | Step::Drill(_),
                _,
            ) => {
                unreachable!("only one operation has this step")
            }
        }
    }

    pub(super) fn node(&self, host: &str) -> &Node<'_> {
        self.nodes.iter().find(|node| node.host.name == host).expect("steps name hosts of the plan")
    }

    pub(super) fn write_plan(&self) -> Result<(), ExitError> {
        crate::plan::write(&self.operation.common().plan).map(drop)
    }

    /// Removes a directory in one step, because the plan takes one that exists as complete.
    pub(super) fn discard(&self, directory: &Path) -> Result<(), ExitError> {
        let bin = self.out.join(".discarded");
        layout::remove(&bin)?;
        if directory.exists() {
            std::fs::rename(directory, &bin).map_err(failed("remove", directory))?;
        }
        layout::remove(&bin)
    }

    /// Returns whether a host has neither a store nor a running node.
    fn is_empty_host(&self, host: &str) -> Result<bool, ExitError> {
        Ok(self.on(host, &["state"])?.trim() == "empty")
    }

    /// Returns whether a host is empty, or has only the unused home that its unit makes on a wiped disk.
    pub(super) fn has_no_chain(&self, host: &str) -> Result<bool, ExitError> {
        Ok(self.is_empty_host(host)? || self.on(host, &["unused"]).is_ok())
    }

    fn check_empty(&self, host: &str) -> Result<(), ExitError> {
        let is_empty = match self.operation {
            Operation::Restore { .. } => self.has_no_chain(host)?,
            // An unused home waits for a chain that was launched before.
            _ => self.is_empty_host(host)?,
        };
        if is_empty {
            return Ok(());
        }
        Err(ExitError::usage(format!(
            "{host} has a store or a running node, and may hold the chain's last blocks: see docs/operate/recovery.md. \
             If it has none, stop the node there, and empty /var/lib/baton"
        )))
    }

    fn install(&self, host: &str, words: &[&str]) -> Result<(), ExitError> {
        let findings = self.patiently(|| explained_output(host, &mut self.command(host, words)))?;
        findings.lines().for_each(|line| note(&format!("  {line}")));
        Ok(())
    }

    /// Installs a new host of a running chain. It has no former settings with which `install.sh` could compare a
    /// failure, such as an empty treasury, so a member's report takes their place.
    fn install_new_host(&self, host: &str) -> Result<(), ExitError> {
        let refusal = match self.install(host, &["install"]) {
            Err(error) if error.code == ExitCode::Config => error,
            result => return result,
        };
        let Ok(status) = self.status() else { return Err(refusal) };
        let doctor = execute(&mut self.command(&status.node, &["baton", "doctor"]))?;
        if doctor.status.success() || doctor.stdout.is_empty() {
            return Err(refusal);
        }
        note(&format!("  `baton doctor` fails on {} too: comparing the failures", status.node));
        self.install(host, &["install", "--like", &String::from_utf8_lossy(&doctor.stdout)])
    }

    /// Installs a host's files for its next start. A node that has stopped starts now.
    fn update(&self, host: &str) -> Result<(), ExitError> {
        self.install(host, &["install"])?;
        if self.on(host, &["state"])?.trim() == "running" {
            return Ok(());
        }
        self.start(host)?;
        self.await_node(host, "--caught-up")
    }

    /// Installs and reloads HAProxy, Prometheus or Alertmanager.
    fn serve(&self, service: &str, host: &str) -> Result<(), ExitError> {
        let mut words = vec!["serve", service];
        if self.operation.common().dry_run {
            words.push("--check");
        }
        match self.relay(host, &words) {
            Ok(report) => report.lines().try_for_each(|line| print(&format!("  {line}\n"))),
            // The chain is safe by now, and an emergency must not end with an error.
            Err(error)
                if self.operation.common().dry_run
                    || matches!(self.operation, Operation::Rotate(_) | Operation::Restore { .. }) =>
            {
                note(&format!("  warning: {error}; upgrade.sh tries again"));
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    fn start(&self, host: &str) -> Result<(), ExitError> {
        self.on(host, &["restart"]).map(drop)
    }

    /// Starts a node, or restarts it once the cluster can spare it.
    fn start_safely(&self, host: &str) -> Result<(), ExitError> {
        self.await_redundancy(host)?;
        self.start(host)
    }

    /// Waits until the cluster can spare a node.
    fn await_redundancy(&self, host: &str) -> Result<(), ExitError> {
        let may_be_needed =
            self.node(host).host.role != Role::Full && !self.operation.common().allow_downtime;
        self.patiently(|| {
            if !may_be_needed || self.on(host, &["state"])?.trim() != "running" {
                return Ok(());
            }
            let members = self.query::<Status>(host, "cluster")?.members;
            // A restored node is the only voter, and a new one knows none.
            if members.iter().filter(|line| line.voter).count() <= 1 {
                return Ok(());
            }
            let verdict = if seats::relies_on_stolen(&members, &self.plan.stolen, host) {
                Err(ExitError::usage(format!("the chain stops without {host}: add a host to the plan")))
            } else {
                self.wait(host, "--can-stop", "5s")
            };
            verdict.map_err(|error| {
                ExitError::new(error.code, format!("{error} (--allow-downtime restarts it regardless)"))
            })
        })
    }

    fn wait(&self, host: &str, condition: &str, timeout: &str) -> Result<(), ExitError> {
        self.baton(host, &["cluster", "wait", condition, "--timeout", timeout]).map(drop)
    }

    /// Returns the snapshot import that runs on a host.
    fn import_on(&self, host: &str) -> Option<ImportView> {
        if self.node(host).host.role == Role::Full {
            return self.public_status(host)?.retention?.import;
        }
        self.query::<OwnRetention>(host, "cluster").ok()?.retention.import
    }

    /// Returns a node's `/status`, unless this machine cannot reach its RPC port.
    pub(super) fn public_status(&self, host: &str) -> Option<PublicStatus> {
        this_thread().ok()?.block_on(drill::status(&self.node(host).dial(table::RPC_ADDRESS)?)).ok()
    }

    /// Ends a wait for a node that systemd does not start again.
    fn check_alive(&self, host: &str) -> Result<(), ExitError> {
        match self.on(host, &["state"])?.trim() {
            "running" => Ok(()),
            "starting" => {
                Err(ExitError::retry_later(format!("{host} is starting: see `journalctl -u baton` there")))
            }
            _ => Err(ExitError::other(format!("{host} has stopped: see `journalctl -u baton` there"))),
        }
    }

    /// Fails with a reason to wait if the host reports that its node has no admin socket.
    fn check_socket(&self, host: &str) -> Result<(), ExitError> {
        if self.on(host, &["socket"]).is_ok_and(|state| state.trim() == "closed") {
            return Err(ExitError::retry_later(format!("{host} is starting")));
        }
        Ok(())
    }

    fn await_node(&self, host: &str, condition: &str) -> Result<(), ExitError> {
        let import = || self.import_on(host);
        self.patiently_during(import, || {
            self.check_alive(host)?;
            if self.node(host).host.role != Role::Full {
                // This loop reports the progress, and applies the timeout.
                return self.wait(host, condition, "0s");
            }
            match self.public_status(host) {
                Some(status) if status.follow.as_ref().and_then(|follow| follow.evidence) > Some(0) => {
                    self.report_fork(host)
                }
                Some(status) if status.ready || self.status()?.paused.is_some() => {}
                Some(status) => {
                    return Err(ExitError::retry_later(format!("{host}: {}", status.reasons.join("; "))));
                }
                None => {
                    note(&format!("  warning: cannot reach the RPC port of {host}: check that it follows"))
                }
            }
            Ok(())
        })
    }

    /// Waits for a block above the current tip. A paused chain owes none, and a lazy one only a leader that produces.
    fn await_block(&self) -> Result<(), ExitError> {
        let height =
            |status: &Status| status.members.iter().filter_map(|line| line.height).max().unwrap_or(0);
        let before = height(&self.patiently(|| self.status())?);
        let is_lazy = self.plan.settings.value(table::NODE_LAZY_MODE);
        self.patiently(|| {
            let status = self.status()?;
            let leader = status.members.iter().find(|line| line.role == "leader");
            let is_producing = leader.is_some_and(|leader| leader.producing);
            if let Some(reason) = &status.paused {
                print(&format!("  no block is due until `baton resume`: {reason}\n"))
            } else if is_producing && height(&status) > before {
                print(&format!("  block {} is committed\n", height(&status)))
            } else if is_producing && is_lazy && leader.is_some_and(seats::is_fit) {
                print("  the leader waits for a transaction\n")
            } else {
                Err(ExitError::retry_later(format!("no block after {before}: see `baton cluster status`")))
            }
        })
    }

    fn change(&self, status: &Status, words: &[&str]) -> Result<(), ExitError> {
        print(&format!("  {}", self.baton(&status.node, &[words, &["--forward"]].concat()).map_err(later)?))
    }

    fn apply_roster(&self) -> Result<(), ExitError> {
        let status = self.status()?;
        // A leader refuses to revoke its own certificate.
        if let Some(words) = seats::hand_off(self.plan, &status.members) {
            self.change(&status, &words)?;
        }
        let statements = [self.plan.roster(), self.plan.revocations()].concat().join("\n");
        self.baton(&status.node, &["cluster", "roster", &statements]).map(drop).map_err(later)
    }

    fn assign_seats(&self) -> Result<(), ExitError> {
        let status = self.status()?;
        if status.joint {
            return Err(ExitError::retry_later("a change of the members is in progress"));
        }
        if let Some(words) = seats::next(self.plan, &status.members, &self.operation.common().skip) {
            self.change(&status, &words)?;
            return Err(ExitError::retry_later("the members have just changed"));
        }
        for line in seats::leavers(self.plan, &status.members) {
            let text = format!(
                "no host can take the vote of {}: add one to the plan, and run replace.sh",
                line.name
            );
            match self.operation {
                // A revoked voter does no harm, and the rotation is urgent.
                Operation::Rotate(_) => note(&format!("  warning: {text}")),
                _ => return Err(ExitError::config(text)),
            }
        }
        let Operation::Replace { old, .. } = self.operation else { return Ok(()) };
        let hosts = self.out.join("hosts");
        names_in(&hosts)
            .iter()
            .filter(|name| old.contains(name))
            .try_for_each(|name| self.discard(&hosts.join(name)))
    }

    /// Makes every earlier certificate worthless, so that a revocation that was erased from the bucket does no harm.
    fn replace_authority(&self) -> Result<(), ExitError> {
        let is_service = |key: &Entry| matches!(&key.source, Source::Service(it) if matches!(it.provider, baton_signers::Provider::Grpc(_)));
        let has_other_issuer = |node: &Node<'_>| {
            let settings = &node.config.settings;
            !settings.value(table::RAFT_TLS_CA).starts_with(TLS_DIRECTORY)
                || settings.setting(table::CONTROL_TLS_CA).is_set()
        };
        if self.members().any(has_other_issuer) || self.ring()?.entries().iter().any(is_service) {
            note(
                "  warning: kept the authority, which a signer service or another issuer may share: check the revocations \
                 in `baton cluster roster` afterwards",
            );
            return Ok(());
        }
        let hosts = self.out.join("hosts");
        let issued =
            names_in(&hosts).into_iter().map(|name| hosts.join(name).join("home").join(TLS_DIRECTORY));
        issued
            .chain(["operators", "ca.next", "ca"].map(|name| self.out.join(name)))
            .try_for_each(|it| self.discard(&it))?;
        self.write_plan()
    }

    /// Returns the archive that a restore reads.
    fn archive_url(&self, flags: &Flags) -> Result<String, ExitError> {
        let planned = self.first_member()?.config.settings.value(table::ARCHIVE_URL);
        Ok(flags.0.get(table::ARCHIVE_URL.name).cloned().unwrap_or(planned))
    }

    /// Runs a restoring verb of `host.sh` with its source, and passes the flags as variables.
    fn make_home(&self, host: &str, words: [&str; 2], flags: &Flags) -> Result<(), ExitError> {
        let settings = &self.node(host).config.settings;
        let variables: Vec<_> =
            flags.0.iter().map(|(name, value)| format!("{}={value}", settings.get(name).key.env())).collect();
        self.install(host, &words.into_iter().chain(variables.iter().map(String::as_str)).collect::<Vec<_>>())
    }

    fn restore(&self, host: &str, backup: Option<&Path>, flags: &Flags) -> Result<(), ExitError> {
        let settings = &self.node(host).config.settings;
        if let Some(url) = settings.non_empty(table::RAFT_RECORD_URL) {
            note(&format!(
                "  warning: delete the vote record {url} now: with it, one old machine is a majority"
            ));
        }
        // The nodes on wiped disks run with the certificates of the former authority.
        for voter in self.nodes.iter().filter(|node| node.host.role != Role::Full) {
            self.on(&voter.host.name, &["vacate"])?;
        }
        match backup {
            Some(backup) => self.make_home(host, ["restore-backup", &backup.to_string_lossy()], flags)?,
            None => self.make_home(host, ["restore", &self.archive_url(flags)?], flags)?,
        }
        self.start(host)?;
        self.patiently(|| {
            self.check_alive(host)?;
            // The admin socket is closed while the node changes from following to producing, which may happen during
            // the query. The query's other errors name what the node waits for.
            self.check_socket(host)?;
            let status: Status = self
                .query(host, "cluster")
                .map_err(|error| self.check_socket(host).err().unwrap_or(error))?;
            if let Some(reason) = &status.paused {
                note(&format!("  warning: the chain waits for `baton resume`: {reason}"));
            } else if !status.members.iter().any(|line| line.producing) {
                return Err(ExitError::retry_later(format!(
                    "{host} does not produce yet: {}",
                    baton_messages::reason::describe(&status.reasons)
                )));
            }
            Ok(())
        })?;
        if let Some(block) = flags.0.get(table::NODE_TRUSTED_BLOCK.name) {
            self.remember_branch(block)?;
        }
        Ok(())
    }

    fn drill(&self, host: &str, scratch: &str, flags: &Flags) -> Result<(), ExitError> {
        let timeout = show_duration(self.operation.common().timeout());
        // These two settings select the snapshot, and the drill's host may have others than the restoring member.
        let mut flags = flags.clone();
        for name in [table::ARCHIVE_URL.name, table::NODE_KEEP_BLOCKS.name] {
            flags.0.entry(name).or_insert(self.first_member()?.config.settings.get(name).value.to_string());
        }
        self.patiently(|| {
            let mut command = self.command(host, &["drill", scratch, "--timeout", &timeout]);
            command.args(flags.0.iter().map(|(name, value)| format!("--{name}={value}")));
            print(&output(host, command.stderr(Stdio::inherit()))?)
        })
    }
}
