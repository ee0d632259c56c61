//! The failures of a step, and how they are reported.

use actix::MailboxError;
use baton_messages::engine::EngineError;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::settings::Difference;
use baton_messages::syncer::ExecutionTrouble;
use baton_messages::types::{Height, StateRoot};
use baton_storage::backend::StoreError;
use tracing::{debug, error, info, warn};

use super::Driver;

/// The reason why execution paused or stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no reply from the engine: {0}")]
    NoReply(#[from] MailboxError),
    /// The engine failed or rejected the call.
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the engine's state root after height {height} is {own}, but the chain's is {chain}: \
         if this node has missed a fork, get it from the chain's operator; roll the engine back or restore it, then \
         restart the node; \
         if the chain's operator confirms that the chain's root is wrong, set node.wrong_roots \
         (docs/operate/failures.md#a-header-has-a-wrong-root)"
    )]
    OtherRoot {
        /// The executed height.
        height: Height,
        own: StateRoot,
        /// The root in the next header.
        chain: StateRoot,
    },
    /// The root differs from the chain's, and a peer has named the probable cause.
    #[error("the engine's state root after height {height} is not the chain's: {advice}")]
    LackingRule { height: Height, advice: String },
    /// The engine's state root changed although no block was executed.
    #[error(
        "the engine's state root after height {height} changed from {before} to {now}: \
         restore the engine, then restart the node"
    )]
    ChangedRoot {
        /// The executed height.
        height: Height,
        before: StateRoot,
        now: StateRoot,
    },
    /// The engine reported a successful rollback but is still above the requested height.
    #[error(
        "the engine reported a rollback to height {asked}, but is at height {now}: \
         restore the engine to a state from before height {asked}, then restart the node"
    )]
    NotRolledBack {
        asked: Height,
        /// The engine's height after the rollback.
        now: Height,
    },
    /// The engine is ahead of the tip. The missing blocks may still be waiting in the Raft log.
    #[error("the engine is at height {engine}, ahead of the tip at {tip}: waiting for committed blocks")]
    Ahead {
        engine: Height,
        /// The last applied height.
        tip: Height,
    },
    /// The next block's body is missing.
    #[error("{}", describe_missing(*left))]
    NoBody {
        /// Number of missing bodies. Zero if the block is pruned.
        left: u64,
    },
    /// This node's rules differ from the cluster's at the next block. Executing it could store false results.
    #[error("block {height} has other rules: on this node, {difference}")]
    OtherRules { height: Height, difference: Difference },
    /// The parent of the next header is not the tip.
    #[error(
        "the chain forks below height {height}: {reason}; find out which chain is the right one, then start with an empty store and node.trusted_block"
    )]
    OtherParent {
        height: Height,
        /// A description of the expected and the actual parent.
        reason: String,
    },
}

/// Describes the wait for the engine's next block, while `left` blocks are missing.
fn describe_missing(left: u64) -> String {
    if left > 0 {
        return format!("fetching old blocks: {left} left");
    }
    "the next block is pruned: waiting for a snapshot".to_owned()
}

impl Error {
    /// Returns whether the error requires manual intervention. A restart does not fix such an error.
    const fn is_integrity(&self) -> bool {
        match self {
            Self::OtherRoot { .. }
            | Self::LackingRule { .. }
            | Self::ChangedRoot { .. }
            | Self::OtherParent { .. }
            | Self::NotRolledBack { .. } => true,
            Self::Engine(error) => {
                matches!(error, EngineError::Corrupt(_) | EngineError::CannotRollBack { .. })
            }
            Self::Store(error) => matches!(error, StoreError::Corrupt(_)),
            Self::NoReply(_) | Self::Ahead { .. } | Self::NoBody { .. } | Self::OtherRules { .. } => false,
        }
    }
}

impl Driver {
    pub(crate) fn report_error(&mut self, error: &Error) {
        self.metrics.failures.inc();
        let height = self.executed_height().unwrap_or_default().next();
        let is_disputed = self.hand_over_wrong_root(error);
        let integrity = error.is_integrity() && !is_disputed;
        let mut reason = error.to_string();
        if self.retention.has_external_engine && matches!(error, Error::NoBody { left: 0 }) {
            reason.push_str("; an external engine needs a copy of another node's data");
        }
        let should_log = self.throttle.should_log(&reason);
        match error {
            _ if integrity => error!(%error, "execution stopped: manual intervention required"),
            // The root verifier logs the dispute.
            _ if is_disputed => debug!("execution paused: {reason}"),
            // The engine actor already logs this error.
            Error::Engine(EngineError::Unavailable(_)) => debug!("execution paused: {reason}"),
            Error::Store(closed) if closed.is_closed() => debug!("execution paused: {reason}"),
            Error::NoBody { .. } | Error::Ahead { .. } if should_log && !self.has_error => {
                info!("execution paused: {reason}");
            }
            Error::NoBody { .. } | Error::Ahead { .. } => debug!("execution paused: {reason}"),
            _ if should_log => warn!("execution paused: {reason}"),
            _ => debug!("execution paused: {reason}"),
        }
        // The engine may have lost its most recently executed blocks, so discard its position and locate it
        // again. `NoBody` and `OtherRules` are not engine failures, so the position is still valid.
        if !integrity && !matches!(error, Error::NoBody { .. } | Error::OtherRules { .. }) {
            self.position = None;
        }
        // Only other data takes an external engine past pruned blocks.
        if self.links.resume_before.is_some() && matches!(error, Error::NoBody { left: 0 }) {
            self.position = None;
        }
        self.has_error = true;
        // The actor's timers outlast the store of a node that stops.
        if matches!(error, Error::Store(error) if error.is_closed()) {
            return;
        }
        self.links.trouble.do_send(ExecutionTrouble { height, trouble: Some(reason), integrity });
    }

    pub(crate) fn clear_error(&mut self) {
        if std::mem::take(&mut self.has_error) && !planted(Mutation::TroubleStays) {
            self.throttle.is_over();
            let height = self.executed_height().unwrap_or_default();
            self.links.trouble.do_send(ExecutionTrouble { height, trouble: None, integrity: false });
        }
    }
}
