//! Selects the DA account that pays for each submission.
//!
//! Each transaction of a DA account carries a sequence number. The DA layer reports a wrong sequence if two
//! submissions of an account overlap, or if an earlier transaction was lost. Each account therefore has a
//! limit on concurrent submissions, and the accounts are used in rotation. After a refusal, an account backs
//! off while the other accounts continue.
//!
//! The paying account is not part of a blob, so the bytes on DA do not depend on it (P7).

use std::time::Duration;

use baton_messages::da::DaError;
use baton_messages::sync::{Mutex, MutexGuard};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Minimum and maximum backoff of an account after a refusal.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// The label of an account.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct AccountLabel {
    /// The account's address, as configured.
    pub account: String,
}

baton_ports::metrics! {
    /// Metrics per account.
    pub struct Metrics {
        prefix "" {
            pub submissions: Family<AccountLabel, Counter>
                => "da_account_submissions", "Submissions paid by an account";
            pub refusals: Family<AccountLabel, Counter>
                => "da_account_refusals", "Submissions after which an account was not used for a while";
            pub in_flight: Family<AccountLabel, Gauge>
                => "da_account_in_flight", "Submissions of an account in progress";
        }
    }
}

/// The outcome of a submission, as it affects the paying account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The DA layer accepted the submission.
    Taken,
    /// The submission failed for a reason unrelated to the account.
    Failed,
    /// The account's sequence number is wrong, or the DA layer refused its payment.
    Refused,
    /// The outcome is unknown, as after a timeout. The sequence number may have been consumed.
    Unknown,
}

impl Outcome {
    /// Classifies the result of a submission.
    #[must_use]
    pub(crate) fn of<T>(answer: &Result<T, DaError>) -> Self {
        match answer {
            Ok(_) => Self::Taken,
            Err(
                DaError::AccountSequence(_)
                | DaError::Rejected(_)
                | DaError::NotCalled { .. }
                | DaError::Other(_),
            ) => Self::Refused,
            Err(DaError::Unavailable(_) | DaError::NotIncluded(_) | DaError::AlreadyInMempool(_)) => {
                Self::Unknown
            }
            Err(
                DaError::NotSent(_)
                | DaError::TooBig(_)
                | DaError::FromTheFuture(_)
                | DaError::Pruned(_)
                | DaError::StaleGrant(_),
            ) => Self::Failed,
        }
    }
}

#[derive(Clone, Debug)]
struct Account {
    address: String,
    in_flight: usize,
    /// The value of the rotation counter when the account was last used.
    turn: u64,
    refusals: u32,
    backoff_until: Option<Instant>,
}

/// The configured accounts.
#[derive(Clone, Debug)]
pub(crate) struct Accounts {
    accounts: Vec<Account>,
    most_in_flight: usize,
    turn: u64,
}

impl Accounts {
    /// Creates the rotation, with at most `most_in_flight` concurrent submissions per account. Duplicate
    /// addresses are ignored.
    #[must_use]
    pub(crate) fn new(addresses: &[String], most_in_flight: usize) -> Self {
        let mut accounts: Vec<Account> = Vec::new();
        for address in addresses {
            if accounts.iter().all(|known| known.address != *address) {
                let address = address.clone();
                accounts.push(Account { address, in_flight: 0, turn: 0, refusals: 0, backoff_until: None });
            }
        }
        Self { accounts, most_in_flight: most_in_flight.max(1), turn: 0 }
    }

    /// Returns whether no account is configured. The DA node then chooses the account.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.accounts.is_empty()
    }

    /// Reserves the least recently used account and returns its index, or `None` if all accounts are busy.
    ///
    /// If every free account is backing off, picks the account whose backoff ends first. That account is used
    /// at once, because the DA submitter already waits between its retries.
    pub(crate) fn take(&mut self, now: Instant) -> Option<usize> {
        let most = self.most_in_flight;
        let free = self.accounts.iter_mut().enumerate().filter(|(_, account)| account.in_flight < most);
        let backoff_end = |account: &Account| account.backoff_until.filter(|until| *until > now);
        let (index, account) = free.min_by_key(|(_, account)| (backoff_end(account), account.turn))?;
        self.turn += 1;
        account.turn = self.turn;
        account.in_flight += 1;
        Some(index)
    }

    /// Returns the address of the account at `index`.
    #[must_use]
    pub(crate) fn address(&self, index: usize) -> &str {
        &self.accounts[index].address
    }

    /// Releases a reserved account and updates its backoff.
    pub(crate) fn give_back(&mut self, index: usize, outcome: Outcome, now: Instant) {
        let account = &mut self.accounts[index];
        account.in_flight -= 1;
        match outcome {
            Outcome::Taken => {
                account.refusals = 0;
                account.backoff_until = None;
            }
            Outcome::Failed => {}
            Outcome::Refused => {
                account.refusals += 1;
                let (shortest, longest) = BACKOFF_RANGE;
                let backoff = (shortest * 2u32.pow(account.refusals.min(8) - 1)).min(longest);
                account.backoff_until = Some(now + backoff);
            }
            Outcome::Unknown => account.backoff_until = Some(now + BACKOFF_RANGE.0),
        }
    }

    /// Returns the number of an account's submissions in progress.
    #[must_use]
    pub(crate) fn in_flight(&self, index: usize) -> usize {
        self.accounts[index].in_flight
    }
}

/// The accounts of a DA client. A caller can wait asynchronously until an account is free.
#[derive(Debug)]
pub(crate) struct Payers {
    accounts: Mutex<Accounts>,
    freed: Notify,
    metrics: Metrics,
}

impl Payers {
    #[must_use]
    pub(crate) fn new(accounts: Accounts, metrics: Metrics) -> Self {
        Self { accounts: Mutex::new(accounts), freed: Notify::new(), metrics }
    }

    fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.accounts.lock()
    }

    /// Waits for the next free account. Returns `None` if no account is configured.
    pub(crate) async fn next(&self) -> Option<Turn<'_>> {
        loop {
            let freed = self.freed.notified();
            {
                let mut accounts = self.accounts();
                if accounts.is_empty() {
                    return None;
                }
                if let Some(index) = accounts.take(Instant::now()) {
                    let address = accounts.address(index).to_owned();
                    self.update_gauge(&accounts, index);
                    return Some(Turn { payers: self, index, address, outcome: Outcome::Unknown });
                }
            }
            freed.await;
        }
    }

    fn update_gauge(&self, accounts: &Accounts, index: usize) {
        let label = AccountLabel { account: accounts.address(index).to_owned() };
        let in_flight = i64::try_from(accounts.in_flight(index)).unwrap_or(i64::MAX);
        self.metrics.in_flight.get_or_create(&label).set(in_flight);
    }
}

/// An account reserved for one submission, released on drop. If `end` was not called, the outcome counts as
/// `Unknown`.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    payers: &'a Payers,
    index: usize,
    /// The account's address.
    pub address: String,
    outcome: Outcome,
}

impl Turn<'_> {
    /// Releases the account with the submission's outcome.
    pub(crate) fn end(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut accounts = self.payers.accounts();
        accounts.give_back(self.index, self.outcome, Instant::now());
        self.payers.update_gauge(&accounts, self.index);
        drop(accounts);
        let label = AccountLabel { account: self.address.clone() };
        match self.outcome {
            Outcome::Taken => {
                self.payers.metrics.submissions.get_or_create(&label).inc();
            }
            Outcome::Refused => {
                self.payers.metrics.refusals.get_or_create(&label).inc();
            }
            Outcome::Failed | Outcome::Unknown => {}
        }
        self.payers.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Accounts {
        Accounts::new(&["a".to_owned(), "b".to_owned(), "c".to_owned(), "a".to_owned()], 1)
    }

    fn used(accounts: &mut Accounts, now: Instant, outcome: Outcome) -> String {
        let index = accounts.take(now).unwrap();
        accounts.give_back(index, outcome, now);
        accounts.address(index).to_owned()
    }

    #[test]
    fn accounts_take_turns() {
        let mut accounts = three();
        let now = Instant::now();
        let turns: Vec<String> = (0..4).map(|_| used(&mut accounts, now, Outcome::Taken)).collect();
        assert_eq!(turns, ["a", "b", "c", "a"]);
    }

    #[test]
    fn concurrent_submissions_per_account_are_limited() {
        let mut accounts = three();
        let now = Instant::now();
        let taken: Vec<usize> = (0..3).map(|_| accounts.take(now).unwrap()).collect();
        assert_eq!((taken, accounts.take(now)), (vec![0, 1, 2], None));
        accounts.give_back(1, Outcome::Taken, now);
        assert_eq!(accounts.take(now), Some(1));
        let mut two_each = Accounts::new(&["a".to_owned()], 2);
        assert_eq!([two_each.take(now), two_each.take(now), two_each.take(now)], [Some(0), Some(0), None]);
    }

    #[test]
    fn a_refused_account_backs_off_exponentially_while_others_are_used() {
        let mut accounts = three();
        let now = Instant::now();
        assert_eq!(used(&mut accounts, now, Outcome::Refused), "a");
        let turns: Vec<String> = (0..4).map(|_| used(&mut accounts, now, Outcome::Taken)).collect();
        assert_eq!(turns, ["b", "c", "b", "c"]);
        let later = now + Duration::from_secs(2);
        assert_eq!(used(&mut accounts, later, Outcome::Refused), "a", "its rest is over");
        let turns: Vec<String> = (0..2)
            .map(|_| used(&mut accounts, later + Duration::from_millis(1_500), Outcome::Taken))
            .collect();
        assert_eq!(turns, ["b", "c"], "the second rest is longer");
        let rested = later + Duration::from_secs(3);
        assert_eq!(used(&mut accounts, rested, Outcome::Taken), "a");
    }

    #[test]
    fn if_all_accounts_back_off_the_earliest_to_finish_is_used() {
        let mut accounts = three();
        let now = Instant::now();
        for millis in [30, 10, 20] {
            used(&mut accounts, now + Duration::from_millis(millis), Outcome::Refused);
        }
        assert_eq!(used(&mut accounts, now + Duration::from_millis(40), Outcome::Refused), "b");
    }

    #[test]
    fn an_unknown_outcome_causes_a_short_backoff() {
        let mut accounts = three();
        let now = Instant::now();
        assert_eq!(used(&mut accounts, now, Outcome::Unknown), "a");
        assert_eq!(used(&mut accounts, now, Outcome::Taken), "b");
        assert_eq!(used(&mut accounts, now, Outcome::Failed), "c");
        assert_eq!(used(&mut accounts, now, Outcome::Taken), "b", "a rests, b's turn was before c's");
        assert_eq!(used(&mut accounts, now + Duration::from_secs(1), Outcome::Taken), "a");
    }

    #[test]
    fn only_errors_caused_by_the_account_count_as_refusals() {
        let words = String::new;
        assert_eq!(Outcome::of(&Ok(())), Outcome::Taken);
        assert_eq!(Outcome::of::<()>(&Err(DaError::AccountSequence(words()))), Outcome::Refused);
        assert_eq!(Outcome::of::<()>(&Err(DaError::Other(words()))), Outcome::Refused);
        assert_eq!(Outcome::of::<()>(&Err(DaError::TooBig(words()))), Outcome::Failed);
        assert_eq!(Outcome::of::<()>(&Err(DaError::Unavailable(words()))), Outcome::Unknown);
    }

    #[tokio::test(start_paused = true)]
    async fn a_submission_waits_for_a_free_account_if_all_are_busy() {
        let payers = Payers::new(Accounts::new(&["a".to_owned()], 1), Metrics::default());
        let first = payers.next().await.unwrap();
        let waits = tokio::time::timeout(Duration::from_secs(9), payers.next()).await;
        assert!(waits.is_err(), "two submissions of one account");
        let (next, ()) = tokio::join!(payers.next(), async {
            tokio::task::yield_now().await;
            first.end(Outcome::Taken);
        });
        assert_eq!(next.unwrap().address, "a");
        let label = AccountLabel { account: "a".to_owned() };
        assert_eq!(payers.metrics.submissions.get_or_create(&label).get(), 1);
        assert_eq!(payers.metrics.in_flight.get_or_create(&label).get(), 0, "dropped is given back");
    }

    #[tokio::test(start_paused = true)]
    async fn without_accounts_the_da_node_chooses() {
        assert!(Payers::new(Accounts::new(&[], 1), Metrics::default()).next().await.is_none());
    }
}
