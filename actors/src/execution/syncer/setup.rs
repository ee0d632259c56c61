//! The syncer's dependencies.

use actix::Recipient;
use baton_messages::cluster::FetchBlocks;
use baton_messages::settings::Rules;
use baton_messages::snapshot::{FetchChunk, FindSnapshots, RequireTrial};
use baton_storage::Reader;

use super::follow::{Following, Proofs};
use super::{Config, Links, Metrics, RootVerifierLinks};
use crate::retention::keeping::{FloorLinks, HoldSources};
use crate::support::patience::Patience;

/// A further source of snapshots: the archive on a member, and the peers of a restore from the archive.
#[derive(Clone, Debug)]
pub struct Reserve {
    pub find: Recipient<FindSnapshots>,
    pub fetch: Recipient<FetchChunk>,
    pub require_trial: Recipient<RequireTrial>,
}

/// The needs of a restored sequencer.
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
    pub floor: Option<FloorLinks>,
    /// Whether the member has an archive. Pruning then waits for the first `LimitPruning`.
    pub has_archive: bool,
    /// Whether pruning also deletes headers.
    pub prunes_headers: bool,
    /// The state of a full or light node, which follows the chain through DA and peers. `None` on a member.
    pub follow: Option<Following>,
    /// Lets a full node verify the parts of a peer's snapshot that the state root does not cover.
    pub proofs: Option<Proofs>,
    /// Supplies the blocks that no member has.
    pub archived_blocks: Option<Recipient<FetchBlocks>>,
    /// Supplies the blocks that the archive lacks too.
    pub peers: Option<Proofs>,
    pub reserve: Option<Reserve>,
    pub restore: Option<Restore>,
    /// The sources of the holds on old data, and the targets of their report.
    pub retention: HoldSources,
    /// Lets a member repair a wrong root while other engines continue the chain. `None` outside a cluster.
    pub root_verifier: Option<RootVerifierLinks>,
}
