//! The table of procedures, outages and mistakes.
//!
//! A step begins with a deployment under load, and ends with all hosts of the plan running. The deployment is healthy,
//! except that a paired step may begin during a lasting outage. A step runs at most once in a seeded year, but only a
//! paired one must be repeatable, except the fork. `Year::change` and `Year::skips` give it its slips.

mod backup;
mod certificates;
mod firewall;
mod fork;
mod full_nodes;
mod keys;
mod machines;
mod moves;
mod old_disks;
mod outages;
mod pause;
mod record;
mod recover;
mod restore;
mod retention;
mod roster;
mod rule;
mod state_change;
mod upgrade;
mod wrong_root;

use futures::future::LocalBoxFuture;

pub use self::backup::Backup;
pub use self::keys::Rotation;
pub use self::machines::substitute;
pub use self::old_disks::OldDisk;
pub use self::restore::from_backup as restore;
pub use self::upgrade::from_last_release as upgrade;
use crate::script::{Feature, SHAPES, Shape};
use crate::year::Year;

/// A year with this step begins on the last release.
pub const UPGRADE: &str = "upgrade";
/// So does a year with this step. Without the step `upgrade`, it upgrades before its first step.
pub const FINALIZE: &str = "finalize";
/// These steps amend the chain, which needs a finalized cluster.
pub const CHANGE_STATE: &str = "change-state";
pub const AMSTERDAM: &str = "amsterdam";
/// A year with this step needs Vault.
pub const ROTATE_TO_VAULT: &str = "rotate-to-vault";

/// The status of a node whose key has signed beyond its tip.
const SIGNED_BEYOND_TIP: &str = "which this node lacks";
/// The status of a node that the other members reject.
const REJECTED: &str = "has no vote in the cluster";

const CLUSTERS: &[Shape] = &[Shape::Three, Shape::Five, Shape::Witness, Shape::Record];
const THREE_MEMBERS: &[Shape] = &[Shape::Three, Shape::Five];
const FIVE: &[Shape] = &[Shape::Five];
const RECORD: &[Shape] = &[Shape::Record];
const PRUNING: &[Feature] = &[Feature::Pruning];
const ARCHIVE: &[Feature] = &[Feature::Archive];
const ENDURANCE: &[Feature] = &[Feature::Endurance];

pub const ALL: &[Step] = &[
    procedure("replace-machine", CLUSTERS, |year| Box::pin(machines::replace_any(year))).paired(),
    procedure("add-full-node", SHAPES, |year| Box::pin(full_nodes::add(year))).paired(),
    procedure("change-retention", SHAPES, |year| Box::pin(retention::change(year))).paired().needing(PRUNING),
    procedure("pause", SHAPES, |year| Box::pin(pause::pause_and_resume(year))).paired(),
    procedure(UPGRADE, SHAPES, |year| Box::pin(upgrade::from_last_release(year))).paired(),
    procedure(FINALIZE, SHAPES, |year| Box::pin(upgrade::finalize(year))).paired(),
    procedure(CHANGE_STATE, SHAPES, |year| Box::pin(state_change::accept(year))).paired(),
    procedure(AMSTERDAM, SHAPES, |year| Box::pin(fork::amsterdam(year))).paired(),
    procedure("rotate-key", SHAPES, |year| Box::pin(keys::rotate(year))).paired(),
    procedure("move-namespace", SHAPES, |year| Box::pin(moves::to_namespace(year))).paired(),
    procedure("move-network", CLUSTERS, |year| Box::pin(moves::to_network(year))).paired(),
    procedure("restore-from-archive", SHAPES, |year| Box::pin(restore::from_archive(year)))
        .paired()
        .needing(ARCHIVE),
    procedure("restore", SHAPES, |year| Box::pin(restore::from_backup(year)))
        .paired()
        .prepared_by(|year, step| Box::pin(backup::take_early(year, step))),
    procedure("restore-from-full-node", SHAPES, |year| Box::pin(restore::from_full_node(year))).paired(),
    procedure("recover", CLUSTERS, |year| Box::pin(recover::lost_majority(year))).paired(),
    mistake("old-disk", CLUSTERS, |year| Box::pin(old_disks::on_one_member(year)))
        .paired()
        .prepared_by(|year, step| Box::pin(old_disks::copy_early(year, step))),
    outage("node-away", SHAPES, |year| Box::pin(outages::node_away(year))).needing(PRUNING),
    outage("da-away", SHAPES, |year| Box::pin(outages::da_away(year))),
    outage("archive-away", SHAPES, |year| Box::pin(outages::archive_away(year))).needing(ARCHIVE),
    outage("account-empty", SHAPES, |year| Box::pin(outages::account_empty(year))),
    outage("disk-full", THREE_MEMBERS, |year| Box::pin(outages::disk_full(year))),
    procedure("fail-over", CLUSTERS, |year| Box::pin(machines::fail_over(year))),
    procedure("lose-two", FIVE, |year| Box::pin(machines::lose_two(year))),
    procedure("freeze", THREE_MEMBERS, |year| Box::pin(machines::freeze(year))),
    procedure("wrong-root", THREE_MEMBERS, |year| Box::pin(wrong_root::read_damaged_balance(year))),
    procedure("damaged-state", THREE_MEMBERS, |year| Box::pin(wrong_root::change_damaged_balance(year))),
    procedure("power-cut", SHAPES, |year| Box::pin(machines::power_cut(year))),
    procedure("start-from-snapshot", CLUSTERS, |year| Box::pin(machines::replace_from_snapshot(year))),
    procedure("self-repair", CLUSTERS, |year| Box::pin(roster::self_repair(year))),
    procedure("revoke", SHAPES, |year| Box::pin(roster::revoke(year))),
    procedure("rebuild-full-node", SHAPES, |year| Box::pin(full_nodes::rebuild(year))),
    procedure(ROTATE_TO_VAULT, SHAPES, |year| Box::pin(keys::rotate_to_vault(year))),
    procedure("renew-certificates", CLUSTERS, |year| Box::pin(certificates::renew(year, ""))),
    procedure("replace-authority", CLUSTERS, |year| Box::pin(certificates::replace_authority(year))),
    procedure("schedule-rule", SHAPES, |year| Box::pin(rule::schedule(year))),
    procedure("free-gas", SHAPES, |year| Box::pin(fork::free_gas(year))),
    procedure("repost", SHAPES, |year| Box::pin(moves::repost(year))),
    procedure("back-up", SHAPES, |year| Box::pin(backup::take(year))),
    procedure("restore-etcd", RECORD, |year| Box::pin(record::restore_etcd(year))),
    mistake("all-disks-old", SHAPES, |year| Box::pin(old_disks::on_all_voters(year))),
    mistake("new-chain-again", SHAPES, |year| Box::pin(old_disks::new_chain_again(year))),
    mistake("old-etcd-and-laggard", RECORD, |year| Box::pin(record::start_laggard_first(year))),
    mistake("return-after-recover", CLUSTERS, |year| Box::pin(recover::and_others_return(year))),
    mistake("return-after-restore", RECORD, |year| Box::pin(restore::and_other_returns(year))),
];

/// These steps need a network namespace, which only an endurance run has. So no seed draws them.
pub const FIREWALL: &[Step] = &[
    procedure("close-port", FIVE, |year| Box::pin(firewall::close_port(year))).needing(ENDURANCE),
    procedure("wrong-mtu", FIVE, |year| Box::pin(firewall::lose_large_packets(year))).needing(ENDURANCE),
];

type Run = fn(&mut Year) -> LocalBoxFuture<'_, ()>;
/// Takes the number of the step that it prepares.
type Prepare = fn(&mut Year, usize) -> LocalBoxFuture<'_, ()>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Procedure,
    Outage,
    Mistake,
}

pub struct Step {
    pub name: &'static str,
    pub kind: Kind,
    /// The shapes in which the step is possible.
    pub shapes: &'static [Shape],
    pub needs: &'static [Feature],
    /// Whether the step runs before and after every other paired step.
    pub is_paired: bool,
    /// The part that runs before the previous step.
    pub prepare: Option<Prepare>,
    pub run: Run,
}

impl Step {
    const fn paired(self) -> Self {
        Self { is_paired: true, ..self }
    }

    const fn needing(self, needs: &'static [Feature]) -> Self {
        Self { needs, ..self }
    }

    const fn prepared_by(self, prepare: Prepare) -> Self {
        Self { prepare: Some(prepare), ..self }
    }
}

/// Lists the selected steps for a message.
pub fn names(is_selected: impl Fn(&Step) -> bool) -> String {
    ALL.iter().filter(|step| is_selected(step)).map(|step| step.name).collect::<Vec<_>>().join(" ")
}

const fn procedure(name: &'static str, shapes: &'static [Shape], run: Run) -> Step {
    Step { name, kind: Kind::Procedure, shapes, needs: &[], is_paired: false, prepare: None, run }
}

const fn outage(name: &'static str, shapes: &'static [Shape], run: Run) -> Step {
    Step { kind: Kind::Outage, is_paired: true, ..procedure(name, shapes, run) }
}

const fn mistake(name: &'static str, shapes: &'static [Shape], run: Run) -> Step {
    Step { kind: Kind::Mistake, ..procedure(name, shapes, run) }
}
