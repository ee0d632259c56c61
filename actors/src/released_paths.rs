//! The module paths of releases up to 0.3. Baton's own code does not use them.

pub use crate::availability::{
    da, da_backlog, da_cost, da_network, da_pace, da_reader, da_submitter, da_tail,
};
pub use crate::consensus::{members, raft};
pub use crate::execution::{barrier, engine, syncer};
pub use crate::following::{archive_source, da_retriever, p2p, peer_sync};
pub use crate::leadership::{child, supervisor, timekeeper};
pub use crate::production::{da_meter, executor, inbox, reaper, relay, sequencer};
pub use crate::retention::{archive, archiver, history};
pub use crate::signing::{key_tracker, signer};
pub use crate::support::{journal, log_throttle, patience, record_file, rules, snapshot_plan, tally};

pub mod checker {
    pub use crate::following::header_verifier::{HeaderVerifier as Checker, *};
}

pub mod lookout {
    pub use crate::leadership::tip_verifier::{TipVerifier as Lookout, *};
}

pub mod monitor {
    pub use crate::execution::slow_block_monitor::{SlowBlockMonitor as Monitor, *};
}

pub mod notary {
    pub use crate::signing::signature_tracker::{SignatureTracker as Notary, *};
}

pub mod observer {
    pub use crate::following::health_observer::{HealthObserver as Observer, *};
}
