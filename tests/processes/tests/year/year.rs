//! The state of one year, and its course.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::Value;
use signer_fixtures::Vault;
use sim::process::{RecordStore, StoreKind, baton};

use crate::clients::Clients;
use crate::da::Da;
use crate::endurance::{Disruptions, Endurance};
use crate::headers::Headers;
use crate::hosts::{Host, Network, Process, Role};
use crate::losses::Ledger;
use crate::outage::Outages;
use crate::script::{Feature, Script, Shape, Slip, name};
use crate::settings::KEEP_BLOCKS;
use crate::shell::Shell;
use crate::steps::{self, Backup, OldDisk, Rotation};
use crate::{number, porcupine};

pub struct Year {
    pub script: Script,
    pub rng: StdRng,
    pub sh: Shell,
    pub network: Network,
    /// The members and witnesses of the plan.
    pub voters: Vec<Host>,
    pub full_nodes: Vec<Host>,
    /// The hosts that the plan marks as spares.
    pub spares: Vec<Host>,
    /// The hosts whose processes must run throughout an endurance run.
    pub spared: Vec<Host>,
    pub processes: RefCell<BTreeMap<Host, Process>>,
    pub vault: Option<Vault>,
    pub etcd: Option<RecordStore>,
    pub da: Da,
    /// The network before the last move, which old disks and backups still name.
    pub former_da: Option<Da>,
    pub outages: Outages,
    pub disruptions: Arc<Disruptions>,

    /// The number of the current step, from 1.
    pub step: usize,
    /// The slip of the current step, and whether it has happened.
    pub slip: Option<(Slip, bool)>,
    /// The last duration of each kind of command, within which an interruption falls.
    pub durations: BTreeMap<String, Duration>,
    /// The `node.keep_blocks` of the nodes that prune.
    pub keep_blocks: u64,
    pub rotations: Vec<Rotation>,
    pub is_key_in_vault: bool,
    pub namespace_moves: u8,
    /// The hosts that have yet to follow the last move.
    pub unmoved: BTreeSet<Host>,
    /// The oldest block that the members had at the last move.
    pub first_moved_block: u64,
    /// The number of restores and recoveries, each of which has made a new cluster.
    pub losses: usize,
    /// The backups that were verified, and not yet restored.
    pub backups: Vec<Backup>,
    /// The backups and disk copies that later steps will use, by the number of that step.
    pub early_backups: BTreeMap<usize, Backup>,
    pub old_disks: BTreeMap<usize, OldDisk>,

    pub clients: Clients,
    pub forced_txs: u64,
    pub fee_changes: u64,
    pub headers: Headers,
    pub ledger: Ledger,
    /// The DA height and the final height of each check since the last move.
    pub final_heights: Vec<(u64, u64)>,
    /// The first observation of each transfer's hold since its host's start, by the held height.
    pub transfer_holds: RefCell<BTreeMap<(Host, u64), Instant>>,
    /// The faults since the last verdict.
    faults: RefCell<Vec<String>>,
}

/// The result of a step and of the checks after it. That of the last step includes the ending.
pub struct Verdict {
    /// The number of the step, from 1. Zero is the installation.
    pub step: usize,
    pub faults: Vec<String>,
    /// Whether the last fault has ended the year.
    pub is_fatal: bool,
}

/// Runs a year in `root`, and passes each verdict to `judge`.
///
/// Returns the names of everything that it has reached and Porcupine's verdict, unless a fault has ended it.
pub async fn run(script: &Script, root: &Path, judge: &dyn Fn(&Verdict)) -> Option<(Vec<String>, String)> {
    let mut year = Year::new(script, root).await;
    let outcome = AssertUnwindSafe(Box::pin(year.live(judge))).catch_unwind().await;
    if let Err(panic) = &outcome {
        let cause = panic.downcast_ref::<String>().map(String::as_str);
        year.report(cause.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default().to_owned());
    }
    judge(&year.verdict(outcome.is_err()));
    match outcome {
        Ok(reached) => Some(reached),
        Err(_) if number("BATON_STACKS") == Some(0) => None,
        Err(cause) => {
            // A node that is dropped during a panic saves its stacks.
            let unwind = AssertUnwindSafe(move || -> Option<(Vec<String>, String)> {
                let _year = year;
                panic::resume_unwind(cause)
            });
            panic::catch_unwind(unwind).unwrap_or_default()
        }
    }
}

fn required(variable: &str) -> PathBuf {
    std::env::var_os(variable).unwrap_or_else(|| panic!("{variable} is not set: use scripts/year.sh")).into()
}

/// Makes `program` the `baton` of all later commands and starts.
pub async fn install_program(sh: &Shell, program: &Path) {
    let program = program.canonicalize().expect("the program exists");
    sh.run(&format!("mkdir -p bin && ln -sf '{}' bin/baton", program.display())).await;
}

impl Year {
    /// Starts the services around the chain.
    async fn new(script: &Script, root: &Path) -> Self {
        let (sh, network) = (Shell::new(root), Network::new());
        let begins_old = script.has_step(steps::UPGRADE) || script.has_step(steps::FINALIZE);
        let program = if begins_old { required("BATON_OLD") } else { baton() };
        install_program(&sh, &program).await;
        let da = Da::start(&sh, &network, 0, script.has(Feature::Accounts)).await;
        let needs_vault = script.has(Feature::Vault) || script.has_step(steps::ROTATE_TO_VAULT);
        let etcd = match script.shape {
            Shape::Record => {
                Some(RecordStore::start(StoreKind::Etcd, required("BATON_RECORD_STORES"), None).await)
            }
            _ => None,
        };
        let roles: &[Role] = match script.shape {
            Shape::One => &[Role::Member],
            Shape::Three => &[Role::Member; 3],
            Shape::Five => &[Role::Member; 5],
            Shape::Seven => &[Role::Member; 7],
            Shape::Witness => &[Role::Member, Role::Member, Role::Witness],
            Shape::Record => &[Role::Member; 2],
        };
        let mut full_nodes = vec![Host::FULL];
        full_nodes.extend(script.has(Feature::Pruning).then_some(Host::KEEPER));
        Self {
            script: script.clone(),
            rng: StdRng::seed_from_u64(!script.seed),
            sh,
            clients: Clients::new(script.seed, network.clone()),
            network,
            voters: roles.iter().zip(1..).map(|(&role, number)| Host { number, role }).collect(),
            full_nodes,
            spares: vec![],
            spared: vec![],
            processes: RefCell::default(),
            vault: needs_vault.then(|| Vault::start().expect("BATON_VAULT is set")),
            etcd,
            da,
            former_da: None,
            outages: Outages::default(),
            disruptions: Arc::default(),
            step: 0,
            slip: None,
            durations: BTreeMap::new(),
            keep_blocks: KEEP_BLOCKS,
            rotations: vec![],
            is_key_in_vault: script.has(Feature::Vault),
            namespace_moves: 0,
            unmoved: BTreeSet::new(),
            first_moved_block: 0,
            losses: 0,
            backups: vec![],
            early_backups: BTreeMap::new(),
            old_disks: BTreeMap::new(),
            forced_txs: 0,
            fee_changes: 0,
            headers: Headers::default(),
            ledger: Ledger::default(),
            final_heights: vec![],
            transfer_holds: RefCell::default(),
            faults: RefCell::default(),
        }
    }

    /// Runs the script. Panics at a fault after which the year cannot continue.
    async fn live(&mut self, judge: &dyn Fn(&Verdict)) -> (Vec<String>, String) {
        let (course, mut reached) = (self.script.steps.clone(), self.script.deployment());
        self.install_new_chain().await;
        self.until_healthy().await;
        if self.script.has_step(steps::FINALIZE) && !self.script.has_step(steps::UPGRADE) {
            steps::upgrade(self).await;
            self.until_healthy().await;
        }
        self.check_blocks(self.check().await).await;
        self.until_transfers_end().await;
        let mut endurance =
            if self.script.has(Feature::Endurance) { Some(Endurance::start(self).await) } else { None };
        for &(step, slip) in &course {
            self.step += 1;
            self.sh.note(&format!("# step {}: {}", self.step, step.name));
            let is_lasting = slip == Some(Slip::Lasting);
            if self.outages.lasting.get().is_none() {
                // A lasting outage leaves no time to prepare between it and the step after the next.
                self.prepare(self.step + 1).await;
                if is_lasting {
                    self.prepare(self.step + 2).await;
                }
                self.use_features().await;
            }
            self.slip = slip.map(|slip| (slip, false));
            (step.run)(self).await;
            reached.push(step.name.to_owned());
            reached
                .extend(self.slip.take().and_then(|(slip, has_happened)| has_happened.then(|| name(slip))));
            if is_lasting {
                continue;
            }
            self.repair().await;
            self.update_returned().await;
            self.check_step().await;
            if let Some(endurance) = &mut endurance {
                endurance.end_step(self).await;
            }
            if self.step < course.len() {
                judge(&self.verdict(false));
            }
        }
        if let Some(endurance) = endurance {
            endurance.finish(self).await;
        }
        if !self.backups.is_empty() {
            self.sh.note("# a backup that verifies must restore");
            steps::restore(self).await;
            self.check_step().await;
        }
        if self.script.has_ending {
            self.check_ending().await;
        }
        let history = self.clients.finish().await;
        (reached, self.check_history(&history).await)
    }

    /// Returns Porcupine's verdict. Panics unless the clients' history is linearizable.
    pub async fn check_history(&self, history: &[Value]) -> String {
        porcupine::judge(&self.sh, history).await.unwrap_or_else(|error| panic!("P3, P12: {error}"))
    }

    /// Makes the copy that the step with this number needs, so that another step lies between the copy and its use.
    async fn prepare(&mut self, step: usize) {
        if let Some(prepare) = self.script.steps.get(step - 1).and_then(|(step, _)| step.prepare) {
            prepare(self, step).await;
        }
    }

    /// Records a fault after which the year can continue.
    pub fn report(&self, fault: String) {
        self.sh.note(&format!("# FAULT: {}", fault.lines().next().unwrap_or_default()));
        self.faults.borrow_mut().push(fault);
    }

    fn verdict(&self, is_fatal: bool) -> Verdict {
        Verdict { step: self.step, faults: self.faults.take(), is_fatal }
    }

    pub fn is_single(&self) -> bool {
        self.script.shape == Shape::One
    }

    /// Returns the voters and the full nodes, including those that are away.
    pub fn planned_hosts(&self) -> Vec<Host> {
        [&self.voters[..], &self.full_nodes[..]].concat()
    }

    /// Returns the voters and the full nodes that are not away.
    pub fn hosts(&self) -> Vec<Host> {
        self.planned_hosts().into_iter().filter(|host| !self.outages.is_away(*host)).collect()
    }

    /// Returns the voters that have an engine and a key, and are not away.
    pub fn members(&self) -> Vec<Host> {
        self.hosts().into_iter().filter(|host| host.role == Role::Member).collect()
    }

    /// Returns the members that could lead.
    pub fn fit_members(&self) -> Vec<Host> {
        self.members().into_iter().filter(|host| Some(*host) != self.outages.full_disk.get()).collect()
    }

    pub fn present_full_nodes(&self) -> Vec<Host> {
        self.hosts().into_iter().filter(|host| host.role == Role::Full).collect()
    }

    /// Returns the full node that represents the users' view of the chain.
    pub fn full(&self) -> Host {
        self.present_full_nodes()[0]
    }

    pub fn voters_except(&self, host: Host) -> Vec<Host> {
        self.voters.iter().copied().filter(|other| *other != host).collect()
    }

    pub fn any_member(&mut self) -> Host {
        *self.fit_members().choose(&mut self.rng).expect("there are members")
    }

    pub fn any_voter(&mut self) -> Host {
        *self.voters.choose(&mut self.rng).expect("there are voters")
    }

    /// Chooses one of `hosts`, if possible one that is not spared, and whose backup or disk no later step needs.
    pub fn any_unreserved(&mut self, hosts: &[Host]) -> Host {
        let backups = self.early_backups.values().map(|backup| backup.host);
        let disks = self.old_disks.values().map(|disk| disk.host);
        let reserved: Vec<_> = backups.chain(disks).chain(self.spared.iter().copied()).collect();
        let free: Vec<_> = hosts.iter().copied().filter(|host| !reserved.contains(host)).collect();
        let candidates = if free.is_empty() { hosts } else { &free[..] };
        *candidates.choose(&mut self.rng).expect("there are hosts")
    }
}
