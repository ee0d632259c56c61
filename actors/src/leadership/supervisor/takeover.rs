//! Keeps a node from continuing a chain whose end it may lack: an imported one, or any after a start (ADR 55).

use actix::{Context, Handler};
use baton_messages::tips::TipDoubted;
use baton_messages::types::{Hash, Height};
use baton_ports::health::Part;
use baton_storage::Reader;

use super::Supervisor;

/// Reason why this node cannot continue an imported chain yet (hazard M3).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Takeover {
    /// The last imported block is not stored yet.
    #[error("the chain continues after height {after}, this node has stored it up to height {tip}")]
    Missing {
        /// The last imported height.
        after: Height,
        /// The height of the local tip.
        tip: Height,
    },
    /// A different block is stored at the last imported height.
    #[error("the chain continues after block {expected} at height {height}, this node has stored {stored}")]
    Different {
        /// The last imported height.
        height: Height,
        /// Hash of the last imported block.
        expected: Hash,
        /// Hash of the locally stored block.
        stored: Hash,
    },
    /// The store failed.
    #[error("cannot read the block at height {0}: {1}")]
    Unreadable(Height, String),
}

pub(super) fn takeover_obstacle(after: Option<(Height, Hash)>, reader: &Reader) -> Option<Takeover> {
    let (height, hash) = after?;
    let tip = reader.tip().height;
    if tip < height {
        return Some(Takeover::Missing { after: height, tip });
    }
    match reader.hash(height) {
        // The block is below the tip but has not been fetched yet. Return no obstacle, because missing bodies
        // are reported separately. When the block is fetched, it is verified through the chain of parent
        // hashes from the tip.
        Ok(None) => None,
        Ok(Some(stored)) => {
            (stored != hash).then_some(Takeover::Different { height, expected: hash, stored })
        }
        Err(error) => Some(Takeover::Unreadable(height, error.to_string())),
    }
}

impl Supervisor {
    /// Rules out a grant until the tip verifier's first verdict.
    pub(super) fn await_tip_verdict(&mut self) {
        self.doubt = TipDoubted::new("confirming the last block".to_owned(), true);
        self.plan.health_changed(Part::Takeover, self.doubt.reason.clone());
    }

    pub(super) fn review_takeover(&mut self, ctx: &mut Context<Self>) {
        let waits = takeover_obstacle(self.config.begins_after, &self.sources.reader);
        let waits = waits.map(|waits| waits.to_string()).or_else(|| self.doubt.reason.clone());
        if self.plan.trouble(Part::Takeover) != waits.as_deref() {
            self.set_health(Part::Takeover, waits, ctx);
        }
    }
}

impl Handler<TipDoubted> for Supervisor {
    type Result = ();

    fn handle(&mut self, doubt: TipDoubted, ctx: &mut Context<Self>) {
        self.doubt = doubt;
        self.review_takeover(ctx);
    }
}
