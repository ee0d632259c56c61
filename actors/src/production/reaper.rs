//! The reaper moves transactions from the engine's own pool to the sequencer.
//!
//! It runs on the leader only, in rounds. A submitted transaction also stays in the pool, so each round
//! submits it again. The sequencer ignores these duplicates.
//!
//! When the sequencer finds that a transaction is already in the chain, the reaper reports this to the pool
//! in the next round. The pool can then drop the transaction. The pool must do so before the transaction
//! leaves the replay window. After that, the sequencer no longer recognises the transaction as a duplicate.

mod setup;

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, WrapFuture};
use baton_messages::engine::{EngineError, PendingTxs};
use baton_messages::sequencer::{Receipt, SubmitError, SubmitTxs};
use baton_messages::types::{Hash, Place};
use prometheus_client::metrics::counter::Counter;
use tracing::{debug, warn};

pub use self::setup::Setup;

/// Reaper settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Interval between rounds (ev-node's `node.scrape_interval`).
    pub interval: Duration,
    /// Maximum backoff after failures.
    pub longest_pause: Duration,
    /// Timeout for replies from other actors.
    pub reply_within: Duration,
    /// Maximum transaction bytes per round.
    pub max_bytes: usize,
}

/// The reaper's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Lists the transactions in the engine's pool.
    pub pending_txs: Recipient<PendingTxs>,
    /// Adds transactions to the sequencer's queue.
    pub submit_txs: Recipient<SubmitTxs>,
}

baton_ports::metrics! {
    /// Reaper metrics.
    pub struct Metrics {
        prefix "reaper" {
            /// A pending transaction is counted again in each round.
            pub moved: Counter => "moved", "Transactions moved to the sequencer";
            pub failures: Counter => "failures", "Failed attempts to move transactions";
        }
    }
}

/// Reason why a round failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply from the engine: {0}")]
    NoEngineReply(MailboxError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("no reply from the sequencer to {count} transactions: {source}")]
    NoSequencerReply { count: usize, source: MailboxError },
    #[error(transparent)]
    Refused(#[from] SubmitError),
}

#[derive(Debug)]
pub struct Reaper {
    config: Config,
    links: Links,
    metrics: Metrics,
    failures: u32,
    /// Transactions that the sequencer found in the chain during the last round.
    in_chain: Vec<(Hash, Place)>,
}

impl Reaper {
    /// Creates a reaper. Its first round begins when the actor starts.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        let Setup { config, links, metrics } = setup;
        Self { config, links, metrics, failures: 0, in_chain: Vec::new() }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let round = reap(self.links.clone(), self.config.clone(), self.in_chain.clone());
        ctx.wait(round.into_actor(self).map(|moved, this, ctx| this.end_round(moved, ctx)));
    }

    fn end_round(&mut self, moved: Result<Vec<Receipt>, Error>, ctx: &mut Context<Self>) {
        let delay = match moved {
            Ok(receipts) => {
                let count = receipts.len();
                debug!(count, "moved transactions from the engine's pool to the queue");
                let in_chain = receipts.into_iter().filter_map(|receipt| match receipt {
                    Receipt::InChain(hash, place) => Some((hash, place)),
                    Receipt::Queued(_) | Receipt::Dropped(..) => None,
                });
                self.in_chain = in_chain.collect();
                self.metrics.moved.inc_by(count as u64);
                self.failures = 0;
                self.config.interval
            }
            Err(error) => {
                self.failures += 1;
                self.metrics.failures.inc();
                warn!(%error, failures = self.failures, "cannot move transactions from the engine's pool: retrying");
                backoff(&self.config, self.failures)
            }
        };
        ctx.run_later(delay, Self::begin_round);
    }
}

impl Actor for Reaper {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_round(ctx);
    }
}

/// Submits the pool's pending transactions to the sequencer and returns the receipts.
async fn reap(links: Links, config: Config, in_chain: Vec<(Hash, Place)>) -> Result<Vec<Receipt>, Error> {
    let pending = links.pending_txs.send(PendingTxs { max_bytes: config.max_bytes, in_chain });
    let txs = pending.timeout(config.reply_within).await.map_err(Error::NoEngineReply)??;
    if txs.is_empty() {
        return Ok(vec![]);
    }
    let count = txs.len();
    let submit = links.submit_txs.send(SubmitTxs { txs }).timeout(config.reply_within);
    Ok(submit.await.map_err(|source| Error::NoSequencerReply { count, source })??)
}

/// Returns the delay after consecutive failures: `interval * 2^min(failures, 5)`, capped at `longest_pause`.
/// ev-node uses the same formula with a cap of 30 s.
fn backoff(config: &Config, failures: u32) -> Duration {
    (config.interval * 2u32.pow(failures.min(5))).min(config.longest_pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        Config {
            interval: Duration::from_secs(1),
            longest_pause: Duration::from_secs(30),
            reply_within: Duration::from_secs(5),
            max_bytes: 1 << 20,
        }
    }

    #[test]
    fn pauses_double_up_to_the_longest() {
        let pauses: Vec<u64> = (1..8).map(|failures| backoff(&config(), failures).as_secs()).collect();
        assert_eq!(pauses, [2, 4, 8, 16, 30, 30, 30]);
    }
}
