//! Verifies that every acknowledged transaction is in the chain (`--verify`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baton_messages::sync::Mutex;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::load::Error;
use crate::load::target::Target;

/// Time allowed for all accepted transactions to be executed.
const EXECUTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Delay before a missing transaction is looked up again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The acknowledged transactions, as a bit set. The load generator numbers its transactions from zero, and
/// each number is an index into this set.
#[derive(Clone, Debug, Default)]
pub struct Numbers {
    words: Vec<u64>,
    count: u64,
}

impl Numbers {
    /// Adds `number` to the set if `taken` is true, which means that a node acknowledged the transaction.
    pub(crate) fn note(&mut self, number: u64, taken: bool) {
        let Ok(word) = usize::try_from(number / 64) else { return };
        if !taken {
            return;
        }
        if self.words.len() <= word {
            self.words.resize(word + 1, 0);
        }
        let bit = 1 << (number % 64);
        self.count += u64::from(self.words[word] & bit == 0);
        self.words[word] |= bit;
    }

    /// Returns the number of transactions in the set.
    #[must_use]
    pub const fn len(&self) -> u64 {
        self.count
    }

    /// Returns whether the set is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Iterates over the numbers in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = u64> {
        let bits = |(word, bits): (usize, &u64)| {
            let (word, bits) = (word as u64 * 64, *bits);
            (0..64).filter(move |bit| bits & (1 << bit) != 0).map(move |bit| word + bit)
        };
        self.words.iter().enumerate().flat_map(bits)
    }
}

/// Looks up all transactions and returns those that are still missing at the deadline.
///
/// # Errors
///
/// Returns an error if no node replies at the end of the check.
pub async fn missing(target: &Target, numbers: &Numbers, connections: u32) -> Result<Vec<u64>, Error> {
    let all: Vec<u64> = numbers.iter().collect();
    let (next, missing) = (AtomicUsize::new(0), Mutex::new(vec![]));
    let deadline = Instant::now() + EXECUTION_TIMEOUT;
    let look = async || {
        while let Some(number) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
            if !find(target, *number, deadline).await {
                missing.lock().push(*number);
            }
        }
    };
    join_all((0..connections).map(|_| look())).await;
    // Check that a node is still reachable, so that an outage is not reported as data loss.
    target.counters().await?;
    let mut missing = missing.into_inner();
    missing.sort_unstable();
    Ok(missing)
}

/// Polls for a transaction until `deadline`. All lookups share the same deadline. Once it has passed, each
/// remaining transaction is looked up only once.
async fn find(target: &Target, number: u64, deadline: Instant) -> bool {
    loop {
        if target.has(number).await == Some(true) {
            return true;
        }
        if Instant::now() >= deadline {
            return false;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_come_back_in_order_and_count_once() {
        let mut numbers = Numbers::default();
        for number in [200, 3, 64, 3, 63] {
            numbers.note(number, true);
        }
        numbers.note(5, false);
        assert_eq!(numbers.iter().collect::<Vec<_>>(), [3, 63, 64, 200]);
        assert_eq!((numbers.len(), numbers.is_empty()), (4, false));
    }
}
