//! Header sync for a light node, which has no block bodies and no engine.
//!
//! Each header must extend its parent, be signed by the proposer, and not be older than its parent. The state
//! root is not verified, because that requires execution.

use std::sync::Arc;

use actix::Context;
use baton_messages::chain::SignedHeader;
use baton_messages::follow::Origin;
use baton_messages::types::{Hash, Term, Tip};
use baton_messages::wire::validate::NotNext;
use tracing::{debug, warn};

use super::storing::StoreFailure;
use super::{Follower, Source};
use crate::support::rules;

/// Maximum number of headers per write.
const HEADER_BATCH: usize = 256;

/// Consecutive headers, their origins, and the resulting tip.
struct Run {
    headers: Vec<(Arc<SignedHeader>, Hash)>,
    from: Vec<Origin>,
    tip: Tip,
}

impl Follower {
    pub(super) const fn is_headers_only(&self) -> bool {
        self.record.headers_only
    }

    /// Returns whether a fork has halted this light node. A light node cannot determine the correct branch.
    const fn is_halted(&self) -> bool {
        self.is_headers_only() && self.forked_at.is_some()
    }

    /// Collects the buffered, valid headers that extend the tip.
    fn run(&mut self) -> Result<Run, StoreFailure> {
        let reader = self.store.reader();
        let mut run = Run { headers: vec![], from: vec![], tip: reader.tip() };
        let mut next = self.next_height();
        while run.headers.len() < HEADER_BATCH
            && self.candidates.settle(next)
            && let Some((signed, hash, from)) = self.candidates.header_of(next)
        {
            let header = &signed.header;
            match rules::next_header(reader.genesis(), &run.tip, header) {
                Ok(()) => {}
                // Store the headers collected so far. The next call reports the fork.
                Err(NotNext::Parent { .. }) if !run.headers.is_empty() => break,
                Err(not_next @ NotNext::Parent { .. }) => {
                    let tip = run.tip;
                    let reason = not_next.to_string();
                    return Err(StoreFailure::Parent { second: signed, from, tip, reason });
                }
                Err(not_next) => {
                    warn!(%not_next, height = next.0, %from, "discarding a header: it does not extend the chain");
                    self.metrics.refuse("invalid");
                    self.candidates.reject(next);
                    break;
                }
            }
            run.tip = Tip { height: next, hash, time: header.time, term: Term(0) };
            run.headers.push((signed, hash));
            run.from.push(from);
            next = next.next();
        }
        Ok(run)
    }

    fn count(&self, run: &Run) {
        for ((signed, hash), from) in run.headers.iter().zip(&run.from) {
            let source = if from.da().is_some() { "da" } else { "p2p" };
            self.metrics.blocks.get_or_create(&Source { source }).inc();
            let height = signed.header.height.0;
            debug!(height, %hash, %from, "header stored");
        }
    }

    /// Stores one batch of headers that extend the tip.
    fn take_headers(&mut self) -> Result<Option<Tip>, StoreFailure> {
        let run = self.run()?;
        let Some((first, _)) = run.headers.first() else { return Ok(None) };
        if self.record.signer.pub_key.is_empty() {
            self.record.signer = first.signer.clone();
        }
        self.candidates.passed(run.tip.height);
        let record = self.update_record();
        let tip = self.writer.follow_headers(&run.headers, &record)?;
        if let Some(place) = run.from.last().and_then(Origin::da) {
            self.last_da_header = Some((tip.height, place));
        }
        self.count(&run);
        Ok(Some(tip))
    }

    /// Stores all buffered headers that extend the chain. Used on nodes without an engine.
    pub(super) fn store_headers(&mut self, ctx: &mut Context<Self>) {
        loop {
            if self.reopening || !self.is_headers_only() {
                return;
            }
            if self.is_halted() {
                return self.driver.clear_error();
            }
            match self.take_headers() {
                Ok(Some(tip)) => self.on_stored(tip, true),
                Ok(None) => {
                    self.watch_for_successor();
                    return self.driver.clear_error();
                }
                Err(failure) => return self.on_store_failure(failure, ctx),
            }
        }
    }
}
