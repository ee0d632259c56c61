//! The state of one year, and its course.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use signer_fixtures::Vault;
use sim::process::{Child, RecordStore, StoreKind, baton};

use crate::clients::Clients;
use crate::headers::Headers;
use crate::hosts::{Host, Network, Process, Role};
use crate::porcupine;
use crate::script::{Feature, Script, Shape, Slip, name};
use crate::shell::Shell;
use crate::steps::{self, Backup, Rotation};

pub struct Year {
    pub script: Script,
    pub rng: StdRng,
    pub sh: Shell,
    pub network: Network,
    /// The members and witnesses of the plan.
    pub voters: Vec<Host>,
    pub processes: RefCell<BTreeMap<Host, Process>>,
    pub vault: Option<Vault>,
    pub etcd: Option<RecordStore>,
    pub clients: Clients,
    pub headers: Headers,
    /// The slip of the current step, and whether it has happened.
    pub slip: Option<(Slip, bool)>,
    /// The last duration of each kind of command, within which an interruption falls.
    pub durations: BTreeMap<String, Duration>,
    /// The backups that were verified, and not yet restored.
    pub backups: Vec<Backup>,
    pub rotations: Vec<Rotation>,
    pub is_key_in_vault: bool,
    /// The number of the current step, from 1.
    pub step: u64,
    /// The settings that the operator has added to the plan.
    pub added_settings: Vec<String>,
    /// The hosts that the plan marks as spares.
    pub spares: Vec<Host>,
    _da: Child,
}

/// Runs a year in `root`. Returns the names of everything that it has reached, and Porcupine's verdict.
///
/// # Panics
///
/// Panics if a promise is broken, or a procedure fails.
pub async fn run(script: &Script, root: &Path) -> (Vec<String>, String) {
    let (mut year, mut reached) = (Year::new(script, root).await, script.deployment());
    year.install_new_chain().await;
    year.until_healthy().await;
    year.clients.start();
    for (step, slip) in &script.steps {
        year.step += 1;
        year.sh.note(&format!("# step {}: {}", year.step, step.name));
        year.use_features().await;
        year.check().await;
        year.slip = slip.map(|slip| (slip, false));
        (step.run)(&mut year).await;
        reached.push(step.name.to_owned());
        reached.extend(year.slip.take().and_then(|(slip, has_happened)| has_happened.then(|| name(slip))));
        year.check_takeover().await;
    }
    year.check().await;
    if !year.backups.is_empty() {
        year.sh.note("# a backup that verifies must restore");
        steps::restore(&mut year).await;
        year.check().await;
    }
    year.check_features().await;
    let verdict = porcupine::judge(&year.sh, &year.clients.finish().await).await;
    (reached, verdict.unwrap_or_else(|error| panic!("P3, P12: {error}")))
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
        let program = if script.has_step(steps::UPGRADE) { required("BATON_OLD") } else { baton() };
        install_program(&sh, &program).await;
        let da = sh.spawn("da", &format!("baton da --listen {}", network.da().server()));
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
            Shape::Witness => &[Role::Member, Role::Member, Role::Witness],
            Shape::Record => &[Role::Member; 2],
        };
        let year = Self {
            script: script.clone(),
            rng: StdRng::seed_from_u64(!script.seed),
            sh,
            voters: roles.iter().zip(1..).map(|(&role, number)| Host { number, role }).collect(),
            processes: RefCell::default(),
            vault: needs_vault.then(|| Vault::start().expect("BATON_VAULT is set")),
            etcd,
            clients: Clients::new(script.seed, network.clone()),
            headers: Headers::new(network.da()),
            network,
            slip: None,
            durations: BTreeMap::new(),
            backups: vec![],
            rotations: vec![],
            is_key_in_vault: script.has(Feature::Vault),
            step: 0,
            added_settings: vec![],
            spares: vec![],
            _da: da,
        };
        year.until("the DA server", async || year.network.da().connect().await.is_ok()).await;
        year
    }

    pub fn is_single(&self) -> bool {
        self.script.shape == Shape::One
    }

    /// Returns the voters that have an engine and a key.
    pub fn members(&self) -> Vec<Host> {
        self.voters.iter().copied().filter(|host| host.role == Role::Member).collect()
    }

    /// Returns the voters and the full node.
    pub fn hosts(&self) -> Vec<Host> {
        [&self.voters[..], &[Host::FULL]].concat()
    }

    pub fn voters_except(&self, host: Host) -> Vec<Host> {
        self.voters.iter().copied().filter(|other| *other != host).collect()
    }

    pub fn any_member(&mut self) -> Host {
        *self.members().choose(&mut self.rng).expect("there are members")
    }

    pub fn any_voter(&mut self) -> Host {
        *self.voters.choose(&mut self.rng).expect("there are voters")
    }
}
