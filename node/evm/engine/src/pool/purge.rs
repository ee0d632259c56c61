//! Drops the queued transactions that the state rules out, because their nonce is used or a signer is barred.
//!
//! This node's state may be wrong until the engines have agreed on its root (P17). Such a transaction is therefore only
//! a *suspect*. A purge judges the suspects by one reading, and drops them once the root of that reading is confirmed.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use alloy_primitives::Address;
use baton_messages::roots::{AwaitRoot, RootVerifierConnected};
use baton_messages::types::{Hash, Height};

use super::entry::Stage;
use super::mempool::READ_ACCOUNTS;
use super::{Fate, Mempool, PendingTx, Reading};
use crate::rules::sender_list::signers;
use crate::state::records::root;

/// Time after which a purge gives up its wait for the root. The next tick begins another.
const ROOT_WAIT: Duration = Duration::from_secs(5);

/// A suspect, and the fate that a reading gives it.
type Sentence = (Arc<PendingTx>, Fate);

impl Mempool {
    /// Suspects all transactions of those `accounts` that are barred, including those that are not ready.
    ///
    /// Only the leader decides, because another node may still execute blocks in which a sender was barred.
    pub(super) fn suspect_barred_senders<'a>(&self, accounts: impl Iterator<Item = &'a Address>) {
        if !self.leads {
            return;
        }
        let index = self.pool.index();
        let is_barred = |account: &&Address| self.ledger.barred(&mut std::iter::once(**account)).is_some();
        let pending = accounts.filter(|account| index.senders.contains_key(*account));
        let slots = pending.filter(is_barred).flat_map(|account| index.senders[account].slots().values());
        let ids = slots.flat_map(|slot| &slot.entries).map(|entry| entry.tx.id);
        let ids: Vec<Hash> = ids.filter(|id| !index.proposed.contains(id)).collect();
        drop(index);
        if !ids.is_empty() {
            self.pool.index_mut().suspects.extend(ids);
        }
    }

    /// Suspects the candidates that the engine could not run because one of their signers is barred.
    pub(super) fn suspect_barred_candidates(&self, ids: &[Hash]) {
        let index = self.pool.index();
        let is_barred = |id: &Hash| index.entry(id).is_some_and(|entry| self.bar(&entry.tx).is_some());
        let ids: Vec<Hash> = ids.iter().copied().filter(is_barred).collect();
        drop(index);
        if !ids.is_empty() {
            self.pool.index_mut().suspects.extend(ids);
        }
    }

    /// Returns the fate of a transaction with a barred signer.
    fn bar(&self, tx: &PendingTx) -> Option<Fate> {
        let refusal = self.ledger.barred(&mut signers(tx.decoded.as_deref()?))?;
        Some(Fate::Invalid(refusal.to_string()))
    }

    /// Reads the accounts of the suspects. One purge runs at a time.
    pub(super) fn begin_purge(&mut self, ctx: &mut Context<Self>) {
        if self.is_purging || self.pool.index().suspects.is_empty() {
            return;
        }
        self.is_purging = true;
        let mut suspects = Vec::new();
        let mut senders = BTreeSet::new();
        let mut index = self.pool.index_mut();
        while senders.len() < READ_ACCOUNTS
            && let Some(id) = index.suspects.pop_first()
        {
            if let Some(entry) = index.entry(&id) {
                senders.insert(entry.tx.sender);
                suspects.push(Arc::clone(&entry.tx));
            }
        }
        drop(index);
        let ledger = Rc::clone(&self.ledger);
        let reading = async move { ledger.read(&senders).await };
        ctx.spawn(reading.into_actor(self).map(move |reading, this, ctx| match reading {
            Ok(reading) => this.begin_root_wait(suspects, &reading, ctx),
            Err(_) => this.postpone_purge(suspects),
        }));
    }

    fn begin_root_wait(&mut self, suspects: Vec<Arc<PendingTx>>, reading: &Reading, ctx: &mut Context<Self>) {
        let number = reading.header.number;
        // A later block may have freed a barred signer.
        let is_tip = self.pool.index().scanned <= Some(number);
        let sentence = |tx: Arc<PendingTx>| {
            let is_used = reading.accounts.get(&tx.sender).is_some_and(|account| tx.nonce < account.nonce);
            let fate = if is_used { Fate::NonceUsed } else { self.bar(&tx).filter(|_| is_tip)? };
            Some((tx, fate))
        };
        let sentences: Vec<Sentence> = suspects.into_iter().filter_map(sentence).collect();
        let request = AwaitRoot { height: Height(number), root: root(reading.header.state_root) };
        let verifier = self.root_verifier.clone().filter(|_| !sentences.is_empty());
        let is_right = async move {
            match verifier {
                Some(verifier) => verifier.send(request).timeout(ROOT_WAIT).await == Ok(true),
                None => true,
            }
        };
        ctx.spawn(is_right.into_actor(self).map(move |is_right, this, ctx| {
            // Until the sequencer has reported that block, a suspect may be one that the block has mined.
            let is_scanned = this.pool.index().scanned.is_none_or(|scanned| scanned >= number);
            if is_right && is_scanned {
                this.end_purge(sentences, ctx);
            } else {
                this.postpone_purge(sentences.into_iter().map(|(tx, _)| tx).collect());
            }
        }));
    }

    fn end_purge(&mut self, mut sentences: Vec<Sentence>, ctx: &mut Context<Self>) {
        // The index removes a sender's last transaction fastest.
        sentences.sort_by_key(|(tx, _)| std::cmp::Reverse(tx.nonce));
        self.update(|index| {
            for (tx, fate) in sentences {
                index.remove(&tx.id, Stage::Stored, Some(fate));
            }
        });
        self.is_purging = false;
        self.begin_purge(ctx);
    }

    /// Leaves the suspects to the next reading, change of the queue or tick.
    fn postpone_purge(&mut self, suspects: Vec<Arc<PendingTx>>) {
        self.pool.index_mut().suspects.extend(suspects.iter().map(|tx| tx.id));
        self.is_purging = false;
    }
}

impl Handler<RootVerifierConnected> for Mempool {
    type Result = ();

    fn handle(&mut self, RootVerifierConnected(verifier): RootVerifierConnected, _: &mut Context<Self>) {
        self.root_verifier = Some(verifier);
    }
}
