//! The table of procedures and mistakes.
//!
//! A step begins with a healthy deployment under load, and ends with all hosts of the plan running. It runs at most
//! once in a seeded year. `Year::change` and `Year::skips` give it its slips.

mod backup;
mod certificates;
mod keys;
mod machines;
mod old_disks;
mod record;
mod recover;
mod restore;
mod roster;
mod rule;
mod upgrade;

use futures::future::LocalBoxFuture;

pub use self::backup::Backup;
pub use self::keys::Rotation;
pub use self::restore::from_backup as restore;
use crate::script::{SHAPES, Shape};
use crate::year::Year;

/// A year with this step begins on the last release.
pub const UPGRADE: &str = "upgrade";
/// A year with this step needs Vault.
pub const ROTATE_TO_VAULT: &str = "rotate-to-vault";

/// The status of a node whose key has signed beyond its tip.
const SIGNED_BEYOND_TIP: &str = "which this node lacks";
/// The status of a node that the other members reject.
const REJECTED: &str = "has no vote in the cluster";

const CLUSTERS: &[Shape] = &[Shape::Three, Shape::Five, Shape::Witness, Shape::Record];
const RECORD: &[Shape] = &[Shape::Record];

pub const ALL: &[Step] = &[
    procedure("fail-over", CLUSTERS, |year| Box::pin(machines::fail_over(year))),
    procedure("power-cut", SHAPES, |year| Box::pin(machines::power_cut(year))),
    procedure("replace-machine", CLUSTERS, |year| Box::pin(machines::replace_any(year))),
    procedure("self-repair", CLUSTERS, |year| Box::pin(roster::self_repair(year))),
    procedure("revoke", SHAPES, |year| Box::pin(roster::revoke(year))),
    procedure("rebuild-full-node", SHAPES, |year| Box::pin(machines::rebuild_full_node(year))),
    procedure(UPGRADE, SHAPES, |year| Box::pin(upgrade::from_last_release(year))),
    procedure("rotate-key", SHAPES, |year| Box::pin(keys::rotate(year))),
    procedure(ROTATE_TO_VAULT, SHAPES, |year| Box::pin(keys::rotate_to_vault(year))),
    procedure("renew-certificates", CLUSTERS, |year| Box::pin(certificates::renew(year, ""))),
    procedure("replace-authority", CLUSTERS, |year| Box::pin(certificates::replace_authority(year))),
    procedure("schedule-rule", SHAPES, |year| Box::pin(rule::schedule(year))),
    procedure("back-up", SHAPES, |year| Box::pin(backup::take(year))),
    procedure("restore", SHAPES, |year| Box::pin(restore::from_backup(year))),
    procedure("restore-from-da", SHAPES, |year| Box::pin(restore::from_da(year))),
    procedure("recover", CLUSTERS, |year| Box::pin(recover::lost_majority(year))),
    procedure("restore-etcd", RECORD, |year| Box::pin(record::restore_etcd(year))),
    mistake("old-disk", CLUSTERS, |year| Box::pin(old_disks::on_one_member(year))),
    mistake("all-disks-old", SHAPES, |year| Box::pin(old_disks::on_all_voters(year))),
    mistake("new-chain-again", SHAPES, |year| Box::pin(old_disks::new_chain_again(year))),
    mistake("old-etcd-and-laggard", RECORD, |year| Box::pin(record::start_laggard_first(year))),
    mistake("return-after-recover", CLUSTERS, |year| Box::pin(recover::and_others_return(year))),
    mistake("return-after-restore", RECORD, |year| Box::pin(restore::and_other_returns(year))),
];

type Run = fn(&mut Year) -> LocalBoxFuture<'_, ()>;

pub struct Step {
    pub name: &'static str,
    pub is_mistake: bool,
    /// The shapes in which the step is possible.
    pub shapes: &'static [Shape],
    pub run: Run,
}

const fn procedure(name: &'static str, shapes: &'static [Shape], run: Run) -> Step {
    Step { name, is_mistake: false, shapes, run }
}

const fn mistake(name: &'static str, shapes: &'static [Shape], run: Run) -> Step {
    Step { name, is_mistake: true, shapes, run }
}
