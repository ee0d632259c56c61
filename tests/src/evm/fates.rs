//! Checks that a pool drops a transaction only for a permitted reason, and that the reason is true (P3).
//!
//! The evidence is what each pool was offered, what it stored, and the engines' states. Only a drop that passes is
//! reported to the `Oracle`, which requires every other acknowledged transaction in the queue or in the chain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_primitives::{Address, B256, U256};
use baton_evm_engine::pool::{Config, Fate, Order, Status};
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::state::tables::Account;
use baton_evm_engine::state::{self, records};
use baton_messages::types::Hash;
use baton_storage::{Backend, StoreError};
use tokio::sync::broadcast;
use tokio::time::Instant;
use tracing::debug;

use super::careless::is_careless;
use super::pools::Boot;
use crate::client::{Oracle, QUORUM};
use crate::history::{Coverage, Situation};

/// The transactions that a pool was offered at one instant.
struct Offers {
    at: Instant,
    txs: BTreeMap<B256, Arc<PendingTx>>,
    /// Whether they exceeded the room in the pool.
    overflow: bool,
}

/// The observations of a member's current boot.
struct Member {
    boot: Boot,
    oracle: Oracle,
    stored: broadcast::Receiver<Arc<Sent>>,
    /// The time at which each transaction was first offered.
    arrivals: BTreeMap<B256, Instant>,
    /// The latest offers and the ones before. A suspended node admits a transaction later than it was offered.
    offers: Vec<Offers>,
    /// The member's time when its pool last read the chain, which it does at every tick.
    now: Instant,
    /// The transactions that were due to expire before that reading, which may have made them ready.
    due: BTreeSet<B256>,
    /// The pool's own evictions that have passed the checks. Its sequencer reports each of them back.
    evicted: BTreeSet<B256>,
}

impl Member {
    fn recent(&self) -> impl Iterator<Item = &Arc<PendingTx>> {
        self.offers.iter().flat_map(|offers| offers.txs.values())
    }

    fn held(&self, only: Option<Address>) -> impl Iterator<Item = Arc<PendingTx>> + use<> {
        let content = self.boot.pool().content(only).into_values();
        content.flat_map(|content| content.gapless.into_iter().chain(content.gapped))
    }

    /// Returns whether a transaction that has just left the pool was certainly ready. The pool may lag one block
    /// behind the engine, and the latest offers may have arrived after the drop.
    fn was_ready(&self, tx: &PendingTx) -> bool {
        let is_new =
            |held: &PendingTx| self.offers.last().is_some_and(|new| new.txs.contains_key(&held.hash));
        let earlier: Vec<_> =
            self.held(Some(tx.sender)).filter(|held| held.nonce < tx.nonce && !is_new(held)).collect();
        let state = self.boot.state();
        let Ok(Some(head)) = records::head(state.as_ref()) else { return false };
        let blocks = [head.number.saturating_sub(1), head.number];
        blocks.into_iter().all(|number| runs_after(state.as_ref(), number, &earlier, tx) == Ok(true))
    }
}

/// Returns whether `tx` can run after block `number`, behind its sender's `earlier` transactions.
fn runs_after(
    state: &dyn Backend,
    number: u64,
    earlier: &[Arc<PendingTx>],
    tx: &PendingTx,
) -> Result<bool, StoreError> {
    let Some(block) = records::block_record(state, number)? else { return Ok(false) };
    let base_fee = u128::from(super::chain().next_base_fee(&block.header));
    let account = state::account_at(state, tx.sender, number)?.unwrap_or(Account::EMPTY);
    let txs = || earlier.iter().map(Arc::as_ref).filter(|earlier| earlier.nonce >= account.nonce).chain([tx]);
    Ok(txs().zip(account.nonce..).all(|(tx, nonce)| tx.nonce == nonce && tx.max_fee >= base_fee)
        && txs().map(|tx| tx.cost).sum::<U256>() <= account.balance)
}

/// Returns whether `new` pays a tenth more than `old`, in both fee cap and tip.
fn outbids(new: &PendingTx, old: &PendingTx) -> bool {
    let is_raised = |new: u128, old: u128| new > old && new >= old + old / 10;
    is_raised(new.max_fee, old.max_fee) && is_raised(new.tip, old.tip)
}

/// Returns whether a fate names a size limit of blocks that the transaction exceeds.
fn is_oversized(tx: &PendingTx, fate: &Fate) -> bool {
    let reason = fate.to_string();
    let limit =
        reason.split_once("block.max_bytes is now ").and_then(|(_, limit)| limit.parse::<usize>().ok());
    limit.is_some_and(|limit| tx.raw.encoded_len() > limit)
}

/// The observations of all pools.
pub(super) struct Fates {
    config: Config,
    members: BTreeMap<usize, Member>,
    txs: BTreeMap<B256, Arc<PendingTx>>,
    hashes: BTreeMap<Hash, B256>,
    /// The transactions that any queue has stored, by sender and nonce.
    stored: BTreeMap<(Address, u64), BTreeSet<B256>>,
    /// The members whose pools were full when they were offered a transaction.
    met_full_pool: BTreeMap<B256, BTreeSet<usize>>,
    /// The transactions that were offered to a pool which well-behaved clients alone had filled.
    met_equal_tips: BTreeSet<B256>,
    /// The drops that have passed the checks. Through the shared queue they reach members that lack the evidence.
    justified: BTreeSet<(B256, String)>,
    /// The transaction that has used each nonce, up to block `scanned`. All engines may lose a committed block for a while.
    mined: BTreeMap<(Address, u64), B256>,
    scanned: u64,
    pub(super) coverage: Coverage,
}

impl Fates {
    pub(super) fn new(config: Config) -> Self {
        Self {
            config,
            members: BTreeMap::new(),
            txs: BTreeMap::new(),
            hashes: BTreeMap::new(),
            stored: BTreeMap::new(),
            met_full_pool: BTreeMap::new(),
            met_equal_tips: BTreeSet::new(),
            justified: BTreeSet::new(),
            mined: BTreeMap::new(),
            scanned: 0,
            coverage: Coverage::default(),
        }
    }

    pub(super) fn boot(&self, node: usize) -> &Boot {
        &self.members[&node].boot
    }

    /// Begins a new boot of a member.
    pub(super) fn started(&mut self, node: usize, boot: Boot, oracle: Oracle) {
        self.note_stored();
        let stored = boot.pool().subscribe();
        self.members.insert(
            node,
            Member {
                boot,
                oracle,
                stored,
                arrivals: BTreeMap::new(),
                offers: vec![],
                now: Instant::now(),
                due: BTreeSet::new(),
                evicted: BTreeSet::new(),
            },
        );
    }

    /// Records the transactions of the blocks that a member's engine is the first to show.
    pub(super) fn note_mined(&mut self, node: usize) {
        let state = self.boot(node).state();
        while let Ok(Some(block)) = records::block_record(state.as_ref(), self.scanned + 1) {
            let txs = block.txs.iter().filter_map(|hash| self.txs.get(hash));
            self.mined.extend(txs.map(|tx| ((tx.sender, tx.nonce), tx.hash)));
            self.scanned += 1;
        }
    }

    /// Records a member's time. Must be called in its runtime.
    pub(super) fn note_time(&mut self, node: usize) {
        let (member, now) = (self.members.get_mut(&node).expect("it has started"), Instant::now());
        if std::mem::replace(&mut member.now, now) != now {
            member.due.clear();
        }
        for tx in member.held(None) {
            let is_old = member.arrivals.get(&tx.hash).is_some_and(|at| *at + self.config.lifetime <= now);
            if is_old && matches!(member.boot.pool().status(&tx.hash), Status::Waiting(_)) {
                member.due.insert(tx.hash);
            }
        }
    }

    /// Records transactions that a pool is about to admit or refuse.
    pub(super) fn offered<'a>(&mut self, node: usize, txs: impl IntoIterator<Item = &'a PendingTx>) {
        let (member, now) = (self.members.get_mut(&node).expect("it has started"), Instant::now());
        let mut is_news = false;
        for tx in txs {
            if member.offers.last().is_none_or(|offers| offers.at != now) {
                member.offers.drain(..member.offers.len().saturating_sub(1));
                member.offers.push(Offers { at: now, txs: BTreeMap::new(), overflow: false });
            }
            let tx = self.txs.entry(tx.hash).or_insert_with(|| Arc::new(tx.clone()));
            debug!(node, hash = %tx.hash, id = %tx.id, sender = %tx.sender, nonce = tx.nonce, "offered");
            self.hashes.insert(tx.id, tx.hash);
            member.arrivals.entry(tx.hash).or_insert(now);
            let offers = member.offers.last_mut().expect("it was added above");
            is_news |= offers.txs.insert(tx.hash, Arc::clone(tx)).is_none();
        }
        let Some(offers) = member.offers.last().filter(|_| is_news) else { return };
        // A pool reserves a sixty-fourth of the queue for replacements.
        let (pool, room) = (member.boot.pool(), self.config.max_txs - self.config.max_txs / 64);
        let new: Vec<_> = offers.txs.values().filter(|tx| pool.get(&tx.hash).is_none()).cloned().collect();
        if pool.len() + new.len() <= room {
            return;
        }
        for hash in offers.txs.keys() {
            self.met_full_pool.entry(*hash).or_default().insert(node);
        }
        if member.held(None).chain(new.iter().cloned()).filter(|tx| !is_careless(tx.sender)).count() > room {
            self.met_equal_tips.extend(new.iter().map(|tx| tx.hash));
        }
        member.offers.last_mut().expect("it was found above").overflow = true;
    }

    /// Records the transactions that the pools have stored since the last call. An earlier drop no longer excuses
    /// the loss of such a transaction.
    fn note_stored(&mut self) {
        for (node, member) in &mut self.members {
            while let Ok(sent) = member.stored.try_recv() {
                let tx = &self.txs[sent.tx_hash()];
                self.stored.entry((tx.sender, tx.nonce)).or_default().insert(tx.hash);
                debug!(node = *node, hash = %tx.hash, "stored");
                member.oracle.queued_again(*node, &tx.id);
            }
        }
    }

    /// Checks the drops of acknowledged transactions that `dropped` has not been called for. These have left the
    /// pool at once, or just before a crash.
    pub(super) fn sweep(&mut self, node: usize) {
        self.note_stored();
        let Some(member) = self.members.get(&node) else { return };
        let pool = member.boot.pool().clone();
        for id in [node, QUORUM].map(|by| member.oracle.accepted_by(by)).concat() {
            let hash = self.hashes[&id];
            match pool.status(&hash) {
                Status::Dropped(fate) => self.dropped(node, hash, &fate, None),
                Status::Unknown => {}
                status => {
                    let member = &self.members[&node];
                    let is_old =
                        member.arrivals.get(&hash).is_some_and(|at| *at + self.config.lifetime <= member.now);
                    let is_due = is_old
                        && (matches!(status, Status::Waiting(_)) || member.due.contains(&hash))
                        && self.protects(node, &self.txs[&hash], &Fate::Expired).is_none();
                    debug!(node, %hash, ?status, is_old, is_due, "held");
                    member.oracle.set_expiring(node, &id, is_due);
                }
            }
        }
        // Another member may acknowledge these, even later, and may skip the drop with a snapshot.
        for id in self.members[&node].oracle.unchecked_drops() {
            let Some(&hash) = self.hashes.get(&id) else { continue };
            if let Status::Dropped(fate @ (Fate::Replaced(_) | Fate::NonceUsed)) = pool.status(&hash) {
                self.dropped(node, hash, &fate, None);
            }
        }
    }

    /// Checks a drop. `now` is its time, if that is known.
    pub(super) fn dropped(&mut self, node: usize, hash: B256, fate: &Fate, now: Option<Instant>) {
        self.note_stored();
        let (member, tx) = (&self.members[&node], self.txs[&hash].as_ref());
        debug!(node, %hash, sender = %tx.sender, nonce = tx.nonce, ?fate, "dropped");
        // A pool does not announce a replacement that it stores and drops in one step.
        if let Fate::Replaced(by) = fate
            && matches!(member.boot.pool().status(by), Status::Dropped(_))
        {
            let by = &self.txs[by];
            self.stored.entry((by.sender, by.nonce)).or_default().insert(by.hash);
        }
        let is_repeated = !self.justified.insert((hash, fate.to_string()));
        let objection = || self.refutes(node, tx, fate, now).or_else(|| self.protects(node, tx, fate));
        let objection = if is_repeated || is_oversized(tx, fate) { None } else { objection() };
        assert!(
            objection.is_none(),
            "P3: n{node} dropped {hash} (nonce {} of {}) as {fate:?}, but {}",
            tx.nonce,
            tx.sender,
            objection.unwrap_or_default()
        );
        member.oracle.dropped_by(node, &tx.id);
        if *fate == Fate::Evicted {
            self.members.get_mut(&node).expect("it has started").evicted.insert(hash);
        }
        self.coverage.reached(match fate {
            Fate::Replaced(_) => Situation::TxReplaced,
            Fate::Expired => Situation::TxExpired,
            Fate::Evicted => Situation::TxEvicted,
            // No history has an operator's drops, or a follower with a local queue.
            Fate::DroppedUpstream(_) | Fate::Operator(_) => return,
            Fate::NonceUsed | Fate::Invalid(_) | Fate::Skipped(_) => Situation::TxNonceUsed,
        });
    }

    /// Returns the reason why a fate is not true.
    fn refutes(
        &self,
        node: usize,
        tx: &PendingTx,
        fate: &Fate,
        now: Option<Instant>,
    ) -> Option<&'static str> {
        let member = &self.members[&node];
        let mut rivals =
            self.stored.get(&(tx.sender, tx.nonce)).into_iter().flatten().filter(|rival| **rival != tx.hash);
        let is_dearer = |other: &Arc<PendingTx>| other.tip > tx.effective_tip(self.base_fee(node));
        match fate {
            Fate::Replaced(by) if !rivals.any(|rival| rival == by) => {
                Some("no queue has stored the replacement")
            }
            Fate::Replaced(by) => outbids(tx, &self.txs[by]).then_some("it pays more than the replacement"),
            Fate::Expired
                if now.is_some_and(|now| now < member.arrivals[&tx.hash] + self.config.lifetime) =>
            {
                Some("its lifetime is not over")
            }
            Fate::Expired => member.was_ready(tx).then_some("it was ready"),
            Fate::Evicted if !member.offers.iter().any(|offers| offers.overflow) => {
                Some("the pool was not full")
            }
            Fate::Evicted if self.config.order == Order::Arrival => {
                member.was_ready(tx).then_some("it was ready")
            }
            Fate::Evicted => {
                // Eviction ranks a transaction by the lowest tip among it and its sender's earlier transactions.
                let is_alone = member.held(Some(tx.sender)).all(|other| other.tip >= tx.tip);
                (is_alone && !member.recent().any(is_dearer) && member.was_ready(tx))
                    .then_some("no new transaction pays more")
            }
            Fate::DroppedUpstream(reason) if *reason == Fate::Evicted.to_string() => {
                let mut full = self.met_full_pool.get(&tx.hash).into_iter().flatten();
                (!full.any(|leader| *leader != node) && !member.evicted.contains(&tx.hash))
                    .then_some("no leader's pool was full")
            }
            Fate::DroppedUpstream(reason) if reason.starts_with("replaced by") => {
                let is_beaten = rivals.any(|rival| {
                    *reason == Fate::Replaced(*rival).to_string() && !outbids(tx, &self.txs[rival])
                });
                (!is_beaten && self.refutes_nonce_used(tx).is_some())
                    .then_some("no queue has stored a transaction that it fails to replace")
            }
            // The clients send nothing else that can never run.
            Fate::NonceUsed | Fate::Invalid(_) | Fate::DroppedUpstream(_) => self.refutes_nonce_used(tx),
            Fate::Operator(_) => Some("no operator has dropped a transaction"),
            Fate::Skipped(_) => Some("a block must not list a queued transaction that cannot run"),
        }
    }

    /// Returns the reason why it is not true that another transaction has used the nonce of `tx`.
    fn refutes_nonce_used(&self, tx: &PendingTx) -> Option<&'static str> {
        if let Some(mined) = self.mined.get(&(tx.sender, tx.nonce)) {
            debug!(hash = %tx.hash, %mined, "the chain has used the nonce");
            return (*mined == tx.hash).then_some("it was mined");
        }
        let states: Vec<_> = self.members.values().filter_map(|member| member.boot.opened()).collect();
        if states.iter().any(|state| matches!(records::place(state.as_ref(), &tx.hash), Ok(Some(_)))) {
            return Some("it was mined");
        }
        // A state that cannot be read, because its node has crashed, proves nothing.
        let is_unused = |state: &Arc<dyn Backend>| {
            state::account(state.as_ref(), tx.sender)
                .is_ok_and(|found| found.is_none_or(|found| found.nonce <= tx.nonce))
        };
        states.iter().all(is_unused).then_some("its nonce is unused")
    }

    /// Returns the reason why a well-behaved client's transaction must stay, even if its fate is true.
    ///
    /// Such a client pays the highest tip, and sends all its nonces in order to one member. Only a repeat on another
    /// member can wait for a nonce. In tip order, a leader that is full of equal tips refuses further ones.
    fn protects(&self, node: usize, tx: &PendingTx, fate: &Fate) -> Option<&'static str> {
        let is_outbid = self.config.order == Order::Tip
            && matches!(fate, Fate::DroppedUpstream(_))
            && self.met_equal_tips.contains(&tx.hash);
        let has_no_gap = || tx.nonce == 0 || self.members[&node].oracle.is_in_unbroken_sitting(node, &tx.id);
        (!is_careless(tx.sender) && !is_outbid && has_no_gap()).then_some("its client is well-behaved")
    }

    /// Returns the base fee after a member's last block, or the highest one if the state cannot be read.
    fn base_fee(&self, node: usize) -> u64 {
        self.boot(node).ledger().read_now(&BTreeSet::new()).map_or(u64::MAX, |reading| reading.base_fee)
    }
}
