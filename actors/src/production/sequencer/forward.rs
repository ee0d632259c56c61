//! State machine that decides which transactions a follower forwards to the leader.
//!
//! The local queue is sent in order, one batch at a time. A failed batch is retried before later ones, which
//! preserves the order (hazard B7). Forwarded transactions stay queued until they are committed, and each new
//! leader receives all of them again (hazards E23 and B6).
//!
//! Every few seconds, the follower resends one batch that the leader has already accepted. A resend has two
//! purposes. First, the leader's receipts show which transactions its engine has permanently rejected.
//! Second, the resend restores any transaction that the leader has lost.

use std::time::Duration;

use baton_messages::cluster::ForwardError;
use baton_messages::types::{MemberId, Term, Tx};
use baton_storage::FIRST_SHARED;
use tokio::time::Instant;

use super::queue::Queue;

/// Forwarding settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Maximum number of transactions per batch.
    pub max_txs: usize,
    /// Maximum size of a batch, in bytes. A batch always has at least one transaction.
    pub max_bytes: usize,
    /// Timeout for the leader to store a batch and reply.
    pub reply_within: Duration,
    /// Interval between resends of batches that the leader has already accepted.
    pub again_after: Duration,
    /// Initial backoff after a failure.
    pub first_pause: Duration,
    /// Maximum backoff.
    pub longest_pause: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_txs: 1_000,
            max_bytes: 1 << 20,
            reply_within: Duration::from_secs(5),
            again_after: Duration::from_secs(3),
            first_pause: Duration::from_millis(50),
            longest_pause: Duration::from_secs(2),
        }
    }
}

/// Maximum number of times that the batch size is halved. By then, a batch has a single transaction.
const MAX_HALVINGS: u32 = 20;

/// The forwarder's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Send(Batch),
    /// Call `next` again at this time.
    Wait(Instant),
    /// Call `next` again after a state change.
    Idle,
}

/// A batch of transactions for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    /// The value of `Forwarder::generation` when the batch was created.
    generation: u64,
    /// The leader for which the batch was created. The batch must not go to another leader, which may not
    /// have received the preceding transactions (hazard B7).
    pub leader: MemberId,
    /// Sequence number of the last transaction. Sequence numbers give the order of the queue.
    last: u64,
    /// Whether the leader has already accepted these transactions.
    pub repeated: bool,
    /// The transactions, in order.
    pub txs: Vec<Tx>,
}

/// Forwarding state. Its size does not depend on the queue length.
#[derive(Debug)]
pub(crate) struct Forwarder {
    config: Config,
    /// Term and ID of the leader, if another member leads.
    leader: Option<(Term, MemberId)>,
    /// Counter that rises with each leader change or queue reload, so that stale replies are ignored.
    generation: u64,
    /// Sequence number below which the current leader has received all transactions.
    taken: u64,
    /// Sequence number at which the next resend starts.
    resend_from: u64,
    /// Time of the next resend.
    resend_at: Option<Instant>,
    /// Transactions below this sequence number are sent one at a time, to find the one that made the leader
    /// refuse a batch.
    one_by_one: u64,
    /// The batch limits are divided by `2^halved`. The value rises each time the leader's queue is full, and
    /// falls with each accepted batch.
    halved: u32,
    in_flight: bool,
    failures: u32,
    not_before: Option<Instant>,
}

impl Forwarder {
    /// Creates a forwarder without a known leader.
    #[must_use]
    pub(crate) const fn new(config: Config) -> Self {
        Self {
            config,
            leader: None,
            generation: 0,
            taken: 0,
            resend_from: 0,
            resend_at: None,
            one_by_one: 0,
            halved: 0,
            in_flight: false,
            failures: 0,
            not_before: None,
        }
    }

    /// Returns whether another member is the leader.
    #[must_use]
    pub(crate) const fn is_led(&self) -> bool {
        self.leader.is_some()
    }

    /// Returns the sequence number below which the current leader has received all transactions.
    #[must_use]
    pub(crate) const fn taken(&self) -> u64 {
        self.taken
    }

    /// Sets the leader. `None` means that no leader is known or that this node leads.
    ///
    /// After a change, forwarding restarts immediately from the front of the queue.
    pub(crate) fn led_by(&mut self, term: Term, leader: Option<MemberId>) {
        let leader = leader.map(|id| (term, id));
        if self.leader == leader {
            return;
        }
        let config = self.config.clone();
        let generation = self.generation + 1;
        *self = Self { leader, generation, ..Self::new(config) };
    }

    /// Restarts from the front after a queue reload, which invalidates the tracked sequence numbers.
    pub(crate) fn start_over(&mut self) {
        let config = self.config.clone();
        let leader = self.leader;
        let generation = self.generation + 1;
        *self = Self { leader, generation, ..Self::new(config) };
    }

    /// Returns the next action. A returned batch is marked as in flight.
    pub(crate) fn next(&mut self, now: Instant, queue: &Queue) -> Next {
        let Some((_, leader)) = self.leader else { return Next::Idle };
        if self.in_flight || !queue.has_local() {
            return Next::Idle;
        }
        if let Some(at) = self.not_before
            && now < at
        {
            return Next::Wait(at);
        }
        let has_taken = queue.first_order().is_some_and(|first| first < self.taken);
        if has_taken && self.resend_at.is_some_and(|at| at <= now) {
            let batch = self.batch(leader, queue, self.resend_from, self.taken);
            // Resends cycle through the transactions that the leader has accepted. If the cursor
            // `resend_from` has passed them all, wrap around to the front of the queue.
            if let Some(batch) = batch.or_else(|| self.batch(leader, queue, 0, self.taken)) {
                self.in_flight = true;
                return Next::Send(Batch { repeated: true, ..batch });
            }
        }
        match self.batch(leader, queue, self.taken, FIRST_SHARED) {
            Some(batch) => {
                self.in_flight = true;
                Next::Send(batch)
            }
            None => self.resend_at.map_or(Next::Idle, Next::Wait),
        }
    }

    fn batch(&self, leader: MemberId, queue: &Queue, from: u64, below: u64) -> Option<Batch> {
        let one = queue.first_order_from(from).is_some_and(|first| first < self.one_by_one);
        let max_txs = if one { 1 } else { self.config.max_txs >> self.halved };
        let (last, txs) = queue.some(from, below, max_txs, self.config.max_bytes >> self.halved)?;
        Some(Batch { generation: self.generation, leader, last, repeated: false, txs })
    }

    /// Records that the leader accepted a batch. Returns `false` if the reply is stale.
    ///
    /// `learned` is true if the receipts reported a queued transaction as rejected.
    pub(crate) fn taken_over(&mut self, batch: &Batch, now: Instant, learned: bool) -> bool {
        if batch.generation != self.generation {
            return false;
        }
        self.in_flight = false;
        self.halved = self.halved.saturating_sub(1);
        self.failures = 0;
        self.not_before = None;
        self.advance(batch, now, learned);
        true
    }

    /// Records that a batch failed. Returns `false` if the reply is stale.
    ///
    /// `jitter` is a random number between 0 and 1. It adds jitter to the backoff, so that members do not
    /// retry in lockstep (S20).
    pub(crate) fn failed(&mut self, batch: &Batch, error: &ForwardError, now: Instant, jitter: f64) -> bool {
        if batch.generation != self.generation {
            return false;
        }
        self.in_flight = false;
        if matches!(error, ForwardError::Full) {
            // Halve the batch, so that it is more likely to fit. The leader accepts only whole batches, and
            // its own clients compete for any space that becomes free.
            self.halved = (self.halved + 1).min(MAX_HALVINGS);
        }
        match error {
            ForwardError::NoLeader(_) | ForwardError::Full | ForwardError::TooOld { .. } => {
                self.failures += 1;
                let pause = self.config.first_pause * 2u32.pow(self.failures.min(16) - 1);
                let pause = pause.min(self.config.longest_pause);
                self.not_before = Some(now + pause.mul_f64(0.5 + jitter.clamp(0.0, 1.0) / 2.0));
            }
            // Send the transactions individually to find the refused one.
            ForwardError::Refused(_) if batch.txs.len() > 1 => self.one_by_one = batch.last + 1,
            // Skip the transaction so that it does not block later ones. It stays queued, because another
            // leader may accept it.
            ForwardError::Refused(_) => self.advance(batch, now, false),
        }
        true
    }

    fn advance(&mut self, batch: &Batch, now: Instant, learned: bool) {
        if batch.repeated {
            self.resend_from = batch.last + 1;
            // If the receipts reported a rejected transaction, resend the next batch immediately. That batch
            // may contain more rejected transactions.
            self.resend_at = Some(if learned { now } else { now + self.config.again_after });
        } else {
            self.taken = batch.last + 1;
            if self.resend_at.is_none() {
                self.resend_at = Some(now + self.config.again_after);
            }
        }
    }
}

/// Returns the metric label for a forwarding error.
#[must_use]
pub(crate) const fn cause(error: &ForwardError) -> &'static str {
    match error {
        ForwardError::NoLeader(_) => "no_leader",
        ForwardError::Full => "full",
        ForwardError::TooOld { .. } => "too_old",
        ForwardError::Refused(_) => "refused",
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;
    use bytes::Bytes;

    use super::*;

    const LEADER: MemberId = MemberId(7);

    fn tx(text: &'static str) -> Tx {
        Tx(Bytes::from_static(text.as_bytes()))
    }

    fn queue(texts: &[&'static str]) -> Queue {
        let mut queue = Queue::default();
        for (order, text) in texts.iter().enumerate() {
            assert!(queue.insert(order as u64, tx(text).hash(), tx(text), Instant::now()));
        }
        queue
    }

    fn forwarder(max_txs: usize) -> Forwarder {
        let mut forwarder = Forwarder::new(Config { max_txs, ..Config::default() });
        forwarder.led_by(Term(1), Some(LEADER));
        forwarder
    }

    fn sent(next: Next) -> Batch {
        match next {
            Next::Send(batch) => batch,
            Next::Wait(_) | Next::Idle => panic!("{next:?} instead of a batch"),
        }
    }

    fn texts(batch: &Batch) -> Vec<&str> {
        batch.txs.iter().map(|tx| std::str::from_utf8(&tx.0).expect("a text")).collect()
    }

    fn away() -> ForwardError {
        ForwardError::NoLeader("away".to_owned())
    }

    #[test]
    fn batches_are_sent_in_order_one_at_a_time() {
        let queue = queue(&["a", "b", "c"]);
        let mut forwarder = forwarder(2);
        let now = Instant::now();
        let first = sent(forwarder.next(now, &queue));
        assert_eq!(texts(&first), ["a", "b"]);
        assert_eq!(forwarder.next(now, &queue), Next::Idle);
        assert!(forwarder.taken_over(&first, now, false));
        let second = sent(forwarder.next(now, &queue));
        assert_eq!((texts(&second), second.repeated), (vec!["c"], false));
    }

    #[test]
    fn a_failed_batch_is_retried_in_order_with_growing_backoff() {
        let queue = queue(&["a", "b"]);
        let mut forwarder = forwarder(1);
        let mut now = Instant::now();
        let mut pauses = Vec::new();
        for _ in 0..8 {
            let batch = sent(forwarder.next(now, &queue));
            assert_eq!(texts(&batch), ["a"], "nothing overtakes");
            assert!(forwarder.failed(&batch, &away(), now, 1.0));
            let Next::Wait(until) = forwarder.next(now, &queue) else { panic!("no pause") };
            pauses.push(until.duration_since(now).as_millis());
            now = until;
        }
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1_600, 2_000, 2_000]);
        let batch = sent(forwarder.next(now, &queue));
        assert!(forwarder.failed(&batch, &ForwardError::Full, now, 0.0));
        let Next::Wait(until) = forwarder.next(now, &queue) else { panic!("no pause") };
        assert_eq!(until.duration_since(now).as_millis(), 1_000, "chance takes up to half of it off");
    }

    #[test]
    fn a_batch_is_halved_until_it_fits_the_leaders_queue() {
        let queue = queue(&["a", "b", "c", "d"]);
        let mut forwarder = forwarder(4);
        let mut now = Instant::now();
        for (wanted, fits) in
            [("abcd", false), ("ab", false), ("a", true), ("bc", false), ("b", true), ("cd", true)]
        {
            now += Duration::from_millis(300);
            let batch = sent(forwarder.next(now, &queue));
            assert_eq!(texts(&batch).concat(), wanted);
            if fits {
                assert!(forwarder.taken_over(&batch, now, false))
            } else {
                assert!(forwarder.failed(&batch, &ForwardError::Full, now, 1.0))
            }
        }
        assert_eq!(forwarder.taken(), 4);
    }

    #[test]
    fn another_leader_gets_everything_from_the_beginning_at_once() {
        let queue = queue(&["a", "b"]);
        let mut forwarder = forwarder(1);
        let now = Instant::now();
        let first = sent(forwarder.next(now, &queue));
        assert!(forwarder.taken_over(&first, now, false));
        let late = sent(forwarder.next(now, &queue));
        forwarder.led_by(Term(2), None);
        assert_eq!(forwarder.next(now, &queue), Next::Idle, "nobody leads");
        forwarder.led_by(Term(2), Some(LEADER));
        assert_eq!(texts(&sent(forwarder.next(now, &queue))), ["a"], "the same leader in another term");
        assert!(!forwarder.taken_over(&late, now, false), "an answer of the term before");
        assert!(!forwarder.failed(&late, &away(), now, 1.0));
        assert_eq!(forwarder.taken(), 0);
    }

    #[test]
    fn forwarded_txs_are_resent_periodically_in_a_cycle() {
        let queue = queue(&["a", "b", "c"]);
        let mut forwarder = forwarder(2);
        let mut now = Instant::now();
        for _ in 0..2 {
            let batch = sent(forwarder.next(now, &queue));
            forwarder.taken_over(&batch, now, false);
        }
        let mut seen = Vec::new();
        for learned in [true, false, false] {
            if !seen.is_empty() && seen.len() != 1 {
                assert_eq!(forwarder.next(now, &queue), Next::Wait(now + forwarder.config.again_after));
            }
            if seen.len() != 1 {
                now += forwarder.config.again_after;
            }
            let batch = sent(forwarder.next(now, &queue));
            assert!(batch.repeated);
            seen.push(texts(&batch).concat());
            forwarder.taken_over(&batch, now, learned);
        }
        assert_eq!(seen, ["ab", "c", "ab"], "where something was learned it goes on at once");
    }

    #[test]
    fn a_refused_batch_is_split_and_only_the_refused_tx_stays() {
        let queue = queue(&["a", "b", "c", "d"]);
        let mut forwarder = forwarder(3);
        let now = Instant::now();
        let refused = ForwardError::Refused("b is too large".to_owned());
        let batch = sent(forwarder.next(now, &queue));
        assert_eq!(texts(&batch), ["a", "b", "c"]);
        forwarder.failed(&batch, &refused, now, 1.0);
        for (text, taken) in [("a", true), ("b", false), ("c", true)] {
            let batch = sent(forwarder.next(now, &queue));
            assert_eq!(texts(&batch), [text]);
            if taken {
                forwarder.taken_over(&batch, now, false);
            } else {
                forwarder.failed(&batch, &refused, now, 1.0);
            }
        }
        assert_eq!(texts(&sent(forwarder.next(now, &queue))), ["d"]);
        assert!(queue.contains(&tx("b").hash()), "another leader may take it");
    }

    #[test]
    fn a_reloaded_queue_is_forwarded_again() {
        let queue = queue(&["a"]);
        let mut forwarder = forwarder(1);
        let now = Instant::now();
        let batch = sent(forwarder.next(now, &queue));
        forwarder.start_over();
        assert!(!forwarder.taken_over(&batch, now, false));
        assert_eq!(texts(&sent(forwarder.next(now, &queue))), ["a"]);
    }

    #[test]
    fn every_forwarding_error_has_a_metric_label() {
        let too_old = ForwardError::TooOld { checked: Height(1), window: Height(9) };
        let errors = [away(), ForwardError::Full, too_old, ForwardError::Refused(String::new())];
        assert_eq!(errors.each_ref().map(cause), ["no_leader", "full", "too_old", "refused"]);
    }
}
