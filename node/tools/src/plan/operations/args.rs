//! The command line of the operations, and the checks that need no host.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_messages::types::Hash;
use baton_runtime::config::value::{parse_duration, show_duration};
use baton_runtime::config::{Env, Flags, Settings, table};
use clap::{Args, Subcommand};

use crate::plan::file::{Plan, Role};
use crate::plan::{PlanArgs, chain, names_in};

/// The block time up to which an operation begins even with a shorter timeout.
const USUAL_BLOCK_TIME: Duration = Duration::from_secs(60);
/// The limit of one wait, without `--timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Subcommands of `cluster run`.
#[derive(Clone, Debug, Subcommand)]
pub enum Operation {
    /// Install and start a new chain.
    Launch(LaunchArgs),
    /// Give the hosts this program and the plan's settings, and restart those that have changed, one at a time.
    Upgrade {
        #[command(flatten)]
        common: Common,
        /// Also move the chain to the plan's DA namespaces and network. It then posts all stored blocks again.
        #[arg(long = "move")]
        moves: bool,
        /// Do not test the program on a member's recent blocks first.
        #[arg(long)]
        skip_replay: bool,
        /// Also restart the hosts on which nothing has changed.
        #[arg(long)]
        restart: bool,
        #[command(flatten)]
        payer: Payer,
    },
    /// Let the plan's new hosts join, and give them the votes of removed ones.
    Replace {
        #[command(flatten)]
        common: Common,
        /// The members to remove. The plan must no longer have them.
        #[arg(value_name = "OLD")]
        old: Vec<String>,
    },
    /// Replace the sequencer key and its passphrase, and shut out stolen hosts and operators.
    Rotate(RotateArgs),
    /// Rebuild the cluster from the archive, after every member's disk is lost.
    Restore {
        #[command(flatten)]
        common: Common,
        /// Confirm that no old disk of a member will ever run again.
        #[arg(long)]
        others_are_gone: bool,
        /// Begin with this backup instead of the archive.
        #[arg(long, value_name = "DIR")]
        backup: Option<PathBuf>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Rehearse a restore beside the live chain, compare the state root, and print the time taken.
    Drill {
        #[command(flatten)]
        common: Common,
        /// The host that does the work [default: a spare, or else a full node, or else a member].
        #[arg(long, value_name = "HOST")]
        on: Option<String>,
        /// A new directory on that host, which the user baton can create.
        #[arg(long, value_name = "DIR", default_value = "/var/lib/baton/drill")]
        scratch: String,
        #[command(flatten)]
        flags: Flags,
    },
}

/// The arguments of every operation.
#[derive(Clone, Debug, Args)]
pub struct Common {
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    /// Print the changes and the steps, and change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Leave out hosts that are down.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub(super) skip: Vec<String>,
    /// Restart a member even if the chain stops meanwhile.
    #[arg(long)]
    pub(super) allow_downtime: bool,
    /// Install a host although `baton doctor` finds a new failure of DA, the archive, the vote record or disk space.
    #[arg(long)]
    pub(super) allow_failures: bool,
    /// Install this copy of the plan although a host has changes from another one.
    #[arg(long)]
    pub(super) overwrite: bool,
    /// The program for the hosts [default: the `baton` in PATH].
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    /// End with exit code 75 if one wait takes longer [default: 1h, restarted by the progress of a snapshot import].
    #[arg(long, value_name = "D", value_parser = parse_duration)]
    timeout: Option<Duration>,
}

impl Common {
    /// Returns the limit of one wait.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Returns whether the progress of a snapshot import restarts a wait. A given `--timeout` is a fixed limit.
    pub(super) const fn waits_for_imports(&self) -> bool {
        self.timeout.is_none()
    }
}

/// Arguments of `cluster run launch`.
#[derive(Clone, Debug, Args)]
pub struct LaunchArgs {
    #[command(flatten)]
    common: Common,
    #[command(flatten)]
    payer: Payer,
}

/// The account that pays for the plan's `schedule`.
#[derive(Clone, Debug, Args)]
pub struct Payer {
    /// The private key of any funded account, which deploys the contracts of a scheduled fork. It stays on this machine.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// Arguments of `cluster run rotate`.
#[derive(Clone, Debug, Args)]
pub struct RotateArgs {
    #[command(flatten)]
    common: Common,
    /// Hosts and operators whose certificates are revoked. They never get a file again.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    stolen: Vec<String>,
    /// Send the call with the proposer admin's key, which stays on this machine [default: print the call, and wait].
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// The Ethereum JSON-RPC for that call [default: the balancer, unless it may list a stolen host; or else a member].
    #[arg(long, value_name = "URL", requires = "key_file")]
    pub(super) rpc_url: Option<String>,
    /// Rotate to a key that `baton keys add` has put into the plan, such as one in a KMS [default: a new key file].
    #[arg(long, value_name = "ADDRESS", value_parser = baton_runtime::keys::parse_address)]
    pub(super) to: Option<Hash>,
    /// Only change the passphrase, and revoke certificates.
    #[arg(long, conflicts_with_all = ["to", "key_file"])]
    pub(super) keep_key: bool,
}

impl Operation {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Launch(_) => "launch",
            Self::Upgrade { .. } => "upgrade",
            Self::Replace { .. } => "replace",
            Self::Rotate(_) => "rotate",
            Self::Restore { .. } => "restore",
            Self::Drill { .. } => "drill",
        }
    }

    pub(super) const fn common(&self) -> &Common {
        match self {
            Self::Launch(LaunchArgs { common, .. })
            | Self::Upgrade { common, .. }
            | Self::Replace { common, .. }
            | Self::Rotate(RotateArgs { common, .. })
            | Self::Restore { common, .. }
            | Self::Drill { common, .. } => common,
        }
    }

    /// Returns the key file of the account that deploys system contracts.
    pub(super) fn payer(&self) -> Option<&Path> {
        match self {
            Self::Launch(LaunchArgs { payer, .. }) | Self::Upgrade { payer, .. } => payer.key_file.as_deref(),
            _ => None,
        }
    }

    pub(super) const fn changes_running_cluster(&self) -> bool {
        matches!(self, Self::Upgrade { .. } | Self::Replace { .. } | Self::Rotate(_))
    }

    pub(super) fn stolen(&self) -> BTreeSet<String> {
        match self {
            Self::Rotate(args) => args.stolen.iter().map(|name| name.to_lowercase()).collect(),
            _ => BTreeSet::new(),
        }
    }

    /// Describes the arguments without which a run is another operation. A further theft needs a further key.
    pub(super) fn goal(&self) -> String {
        match self {
            Self::Rotate(args) => {
                serde_json::json!([self.stolen(), args.to.map(|to| to.to_string()), args.keep_key])
                    .to_string()
            }
            _ => String::new(),
        }
    }

    pub(super) fn check(&self, plan: &Plan, out: &Path) -> Result<(), ExitError> {
        let refuse = |text: &str| Err(ExitError::usage(text));
        let host = |name: &str| plan.hosts.iter().find(|host| host.name == name);
        let common = self.common();
        if let Some(name) = common
            .skip
            .iter()
            .find(|name| host(name).is_none() && plan.service_hosts().all(|other| other != *name))
        {
            return refuse(&format!("--skip: the plan has no host {name}"));
        }
        if let Some(file) = self.payer().filter(|file| !file.exists()) {
            return refuse(&format!("--key-file: {} does not exist", file.display()));
        }
        // The name may have left the plan already.
        let mut known = [names_in(&out.join("hosts")), names_in(&out.join("operators"))].concat();
        known.extend(plan.stolen.iter().chain(plan.operators.roles.keys()).cloned());
        if let Some(name) =
            self.stolen().iter().find(|name| known.iter().all(|it| !it.eq_ignore_ascii_case(name)))
        {
            return refuse(&format!("--stolen: the plan has no host or operator {name}"));
        }
        let has_archive = plan
            .hosts
            .iter()
            .map(|host| &host.settings)
            .chain([&plan.settings])
            .any(|it| it.non_empty(table::ARCHIVE_URL).is_some());
        let block_time = plan.settings.value(table::NODE_BLOCK_TIME);
        if block_time > common.timeout().max(USUAL_BLOCK_TIME) && !matches!(self, Self::Drill { .. }) {
            return refuse(&format!(
                "node.block_time is {}, so no block is due within --timeout: `m` means minutes, and `ms` milliseconds. \
                 If the value is right, raise --timeout",
                show_duration(block_time)
            ));
        }
        match self {
            Self::Launch(_) if chain::is_launched(out) => refuse(
                "this chain was launched before, and a second launch would fork it: use upgrade.sh, replace.sh or restore.sh",
            ),
            Self::Launch(_)
                if common
                    .skip
                    .iter()
                    .filter_map(|name| host(name))
                    .any(|it| it.role != Role::Full && !it.is_spare) =>
            {
                refuse("--skip: a launch needs every voter")
            }
            Self::Replace { old, .. } if old.iter().any(|name| host(name).is_some()) => {
                refuse("the plan still has a host that you name for removal: edit the plan first")
            }
            Self::Rotate(args) if !args.keep_key && plan.settings.value(table::ENGINE_KIND) == "kv" => {
                refuse(
                    "the key of a kv chain is permanent: --keep-key changes the passphrase and revokes certificates",
                )
            }
            Self::Restore { others_are_gone: false, .. } if !common.dry_run => refuse(
                "if an old disk of a member ever runs again, it and the restored chain both sign, and the chain forks: \
                 make sure that none can, then add --others-are-gone",
            ),
            Self::Restore { backup: None, .. } | Self::Drill { .. } if !has_archive => {
                refuse("the plan has no archive.url: add it, or restore with --backup")
            }
            Self::Drill { on: Some(name), .. }
                if host(name).is_none_or(|host| host.role == Role::Witness) =>
            {
                refuse("--on must name a member or a full node of the plan")
            }
            Self::Restore { flags, .. } | Self::Drill { flags, .. } => {
                Ok(Settings::gather(None, flags, &Env::default()).map(drop)?)
            }
            _ => Ok(()),
        }
    }
}
