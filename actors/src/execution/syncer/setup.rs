//! The syncer's dependencies.

use actix::Recipient;
use baton_messages::cluster::FetchBlocks;
use baton_messages::settings::Rules;
use baton_messages::snapshot::{FetchChunk, FindSnapshots, RequireTrial};
use baton_storage::Reader;

use super::follow::{Following, Proofs};
use super::{Config, Links, Metrics, floor, retention};
use crate::support::patience::Patience;

/// A further source of snapshots: the archive on a member, and the peers of a restore from the archive.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Reserve {
    pub find: Recipient<FindSnapshots>,
    pub fetch: Recipient<FetchChunk>,
    pub require_trial: Recipient<RequireTrial>,
}

/// The needs of a restored sequencer.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Restore {
    /// The number of recent blocks that it must store before it produces.
    pub replay_window: u64,
    /// The number of recent blocks that it should execute, if their history cannot be rebuilt later.
    pub executed_blocks: Option<u64>,
    /// Whether peers may supply its snapshot.
    pub trusts_peers: bool,
}

/// Everything that a syncer needs.
#[derive(Debug)]
#[non_exhaustive]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub reader: Reader,
    /// The engine's rules, which are compared with the record of the cluster's settings.
    pub rules: Rules,
    /// Extends the timeouts of engine calls while the engine works.
    pub patience: Patience,
    /// Lets a member report to the cluster's floor, and follow it. `None` outside a cluster.
    pub floor: Option<floor::Links>,
    /// Whether the member has an archive. Pruning then waits for the first `LimitPruning`.
    pub has_archive: bool,
    /// Whether pruning also deletes headers.
    pub prunes_headers: bool,
    /// The state of a full or light node, which follows the chain through DA and peers. `None` on a member.
    pub follow: Option<Following>,
    /// Lets a full node verify the parts of a peer's snapshot that the state root does not cover.
    pub proofs: Option<Proofs>,
    /// Supplies the blocks that no member has.
    #[doc(hidden)]
    pub archived_blocks: Option<Recipient<FetchBlocks>>,
    /// Supplies the blocks that the archive lacks too.
    #[doc(hidden)]
    pub peers: Option<Proofs>,
    #[doc(hidden)]
    pub reserve: Option<Reserve>,
    #[doc(hidden)]
    pub restore: Option<Restore>,
    /// The sources of the holds on old data, and the targets of their report.
    #[doc(hidden)]
    pub retention: retention::Setup,
}

impl Setup {
    /// Creates a setup whose optional parts are off.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        Self {
            config,
            links,
            metrics,
            reader,
            rules: Rules::default(),
            patience: Patience::default(),
            floor: None,
            has_archive: false,
            prunes_headers: false,
            follow: None,
            proofs: None,
            archived_blocks: None,
            peers: None,
            reserve: None,
            restore: None,
            retention: retention::Setup::default(),
        }
    }
}
