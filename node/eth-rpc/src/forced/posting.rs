//! Posts the queued transactions to DA.
//!
//! One submission is in flight at a time, so a sender's transactions reach DA in the order of their nonces. A
//! submission continues if its clients disconnect.

use std::sync::Arc;

use baton_evm_engine::rules::pending::PendingTx;
use baton_messages::da::DaError;
use baton_messages::sync::Mutex;
use baton_messages::types::DaHeight;
use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};

use super::checks::Account;
use super::ledger::{Admitted, Ledger, Payment};
use super::lock;
use crate::error::RpcError;

/// Maximum number of transactions in one submission, which then has at most 1 MiB.
const MAX_SUBMITTED_TXS: usize = 8;

/// A checked transaction, and the client that waits for it.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) tx: Arc<PendingTx>,
    pub(super) account: Account,
    /// The timestamp of the block to which `account` belongs.
    pub(super) chain_time: u64,
    pub(super) reply: oneshot::Sender<Result<(), RpcError>>,
}

/// The receiving end of a port's queue.
#[derive(Debug)]
pub struct Poster {
    pub(super) ledger: Arc<Mutex<Ledger>>,
    pub(super) jobs: mpsc::Receiver<Job>,
}

impl Poster {
    /// Runs until the port is dropped. `submit` posts one blob for each transaction, atomically and in order.
    ///
    /// `save` durably replaces the stored payments, before any of them is made. `saved` is its last list from an earlier
    /// run.
    pub async fn run(
        mut self,
        saved: Vec<Payment>,
        save: impl Fn(&[Payment]) -> Result<(), String>,
        submit: impl AsyncFn(Vec<Bytes>) -> Result<DaHeight, DaError>,
    ) {
        lock(&self.ledger).restore(saved);
        let mut jobs = Vec::new();
        while self.jobs.recv_many(&mut jobs, MAX_SUBMITTED_TXS).await > 0 {
            // Concurrent requests of one sender arrive in any order.
            jobs.sort_by_key(|job| job.tx.nonce);
            let (mut txs, mut replies) = (Vec::new(), Vec::new());
            for Job { tx, account, chain_time, reply } in jobs.drain(..) {
                let admitted = lock(&self.ledger).admit(&tx, account, chain_time);
                match admitted {
                    Ok(Admitted::New) => {
                        txs.push(tx);
                        replies.push(reply);
                    }
                    Ok(Admitted::Repeated) => replies.push(reply),
                    Ok(Admitted::OnDa) | Err(_) => {
                        let _ = reply.send(admitted.map(drop));
                    }
                }
            }
            if txs.is_empty() {
                continue;
            }
            let payments = lock(&self.ledger).payments();
            let submitted = match save(&payments) {
                Ok(()) => submit(txs.iter().map(|tx| tx.raw.0.clone()).collect()).await,
                Err(cause) => Err(DaError::NotSent(cause)),
            };
            let result = self.record(&txs, submitted);
            let remaining = lock(&self.ledger).payments();
            if remaining != payments {
                // After a failure, the next run counts fees that were not paid, which is safe.
                let _ = save(&remaining);
            }
            for reply in replies {
                let _ = reply.send(result.clone());
            }
        }
    }

    /// Records the outcome of a submission, and returns the answer for its clients.
    fn record(&self, txs: &[Arc<PendingTx>], submitted: Result<DaHeight, DaError>) -> Result<(), RpcError> {
        let mut ledger = lock(&self.ledger);
        let error = match submitted {
            Ok(height) => {
                for tx in txs {
                    ledger.confirm(tx);
                    info!(hash = %tx.hash, sender = %tx.sender, da_height = height.0, "forced a transaction");
                }
                return Ok(());
            }
            Err(error) => error,
        };
        // The error may name the operator's account and its balance, so only the log has it.
        warn!(%error, txs = txs.len(), "cannot post to DA: refusing the transactions");
        let may_be_paid = !matches!(error, DaError::NotSent(_) | DaError::Rejected(_) | DaError::TooBig(_));
        for tx in txs {
            ledger.cancel(tx, may_be_paid);
        }
        Err(RpcError::unavailable(if may_be_paid {
            "the DA layer has not confirmed the transaction, which may still run: send the same one again"
        } else {
            "the transaction has not reached the DA layer, try again"
        }))
    }
}
