//! The paths of the keeper's types, and the builder methods of releases up to 0.4, which [`Setup`] has replaced.

use actix::{Actor, Addr, Context, Handler};
use baton_messages::history::GetEngineHistory;
use baton_messages::p2p::{FetchData, FetchHeaders, ReportPeer};
use baton_messages::settings::Rules;
use baton_messages::snapshot::RequireTrial;
use baton_storage::Reader;

use super::follow::{Following, Proofs};
use super::{Config, Links, Metrics, Setup, Syncer};
use crate::support::patience::Patience;

/// The fetching of missing block bodies.
pub mod backfill {
    pub use crate::retention::keeping::{
        BackfillConfig as Config, BackfillLinks as Source, BackfillMetrics as Metrics, Cause,
    };
}

/// The removal of old blocks.
pub mod pruning {
    pub use crate::retention::keeping::PruningLinks as Links;
}

/// The repair of missing signatures, which has no settings.
pub mod signatures {}

pub mod floor {
    pub use crate::retention::keeping::{ExternalEngine, FloorLinks as Links};
}

pub mod retention {
    pub use crate::retention::keeping::{HoldSources as Setup, HolderLabel, RetentionMetrics as Metrics};
}

impl Syncer {
    /// Creates a syncer without the optional parts of a [`Setup`].
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        Self::from_setup(Setup::new(config, links, metrics, reader))
    }

    /// Sets the rules that are compared with the record of the cluster's settings.
    #[must_use]
    pub fn with_rules(self, rules: Rules) -> Self {
        Self { rules, ..self }
    }

    /// Extends the timeouts of engine calls while the engine works.
    #[doc(hidden)]
    #[must_use]
    pub fn with_patience(self, patience: Patience) -> Self {
        Self { patience, ..self }
    }

    /// Makes pruning wait for the first `LimitPruning`, if the member has an archive.
    #[doc(hidden)]
    #[must_use]
    pub fn with_archive(mut self, has_archive: bool) -> Self {
        self.keeping.has_archive = has_archive;
        self
    }

    /// Makes pruning delete headers too.
    #[doc(hidden)]
    #[must_use]
    pub fn with_header_pruning(mut self, prunes_headers: bool) -> Self {
        self.keeping.prunes_headers = prunes_headers;
        self
    }

    /// Makes this member report to the cluster's floor, and follow it.
    #[doc(hidden)]
    #[must_use]
    pub fn with_floor(mut self, links: floor::Links) -> Self {
        self.keeping.floor = Some(links);
        self
    }

    /// Configures the syncer to follow the chain through DA and peers instead of Raft.
    #[must_use]
    pub fn following(mut self, following: Following) -> Self {
        self.follow = Some(following);
        // There is no Raft log to apply, so the stored tip is already up to date.
        self.tip_is_known = true;
        self
    }

    /// Lets a full node verify the parts of a peer's snapshot that the state root does not cover.
    #[doc(hidden)]
    #[must_use]
    pub fn with_proofs<P, E>(self, actors: Option<(Addr<P>, Addr<E>)>) -> Self
    where
        P: Actor<Context = Context<P>> + Handler<FetchHeaders> + Handler<FetchData> + Handler<ReportPeer>,
        E: Actor<Context = Context<E>> + Handler<GetEngineHistory> + Handler<RequireTrial>,
    {
        Self { proofs: actors.map(|(peers, engine)| Proofs::of(&peers, &engine)), ..self }
    }
}
