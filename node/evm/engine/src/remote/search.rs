//! Finds the invalid transactions in a list by bisection, for Ethereum clients that reject a list as a whole.
//!
//! The result is the same as executing the transactions in order and omitting those that fail. It depends
//! only on the state and the list, so all members get the same result.

use std::collections::BTreeSet;

/// Maximum number of invalid transactions to search for. Once that many are found, the rest of the list is
/// skipped.
///
/// The limit is not reached in practice, because the `verdict` module predicts which transactions are
/// invalid. Most of them are therefore removed before the search.
pub(crate) const MAX_INVALID_TXS: usize = 16;

/// The result of a search.
#[derive(Debug, PartialEq, Eq)]
pub struct Found<P> {
    /// The payload built from the valid transactions.
    pub payload: P,
    /// The index and skip reason of each omitted transaction.
    pub left_out: Vec<(usize, String)>,
}

/// Removes invalid transactions from `list` until `build` accepts the list.
///
/// `build` returns `Ok(Err(reason))` if the client rejects a list, and `Err` for any other failure. The
/// transactions in `uncertain` are the most likely to be invalid, so they are tested first.
///
/// # Errors
///
/// Returns an error if `build` returns `Err`, or if the client rejects even the empty list.
pub async fn search<P, E: From<String>>(
    list: Vec<usize>,
    uncertain: &BTreeSet<usize>,
    mut build: impl AsyncFnMut(&[usize]) -> Result<Result<P, String>, E>,
) -> Result<Found<P>, E> {
    let (mut list, mut left_out) = (list, Vec::new());
    // Length of the prefix that is known to be valid.
    let mut good = 0;
    loop {
        let mut reason = match build(&list).await? {
            Ok(payload) => return Ok(Found { payload, left_out }),
            Err(reason) => reason,
        };
        // If even an empty block fails, the client is at fault rather than a transaction.
        if let Err(reason) = build(&[]).await? {
            return Err(E::from(reason));
        }
        if list.is_empty() {
            return Err(E::from(reason));
        }
        let mut bad = list.len();
        while bad - good > 1 {
            let middle = middle(&list, uncertain, good, bad);
            match build(&list[..middle]).await? {
                Ok(_) => good = middle,
                Err(other) => (bad, reason) = (middle, other),
            }
        }
        left_out.push((list.remove(good), reason));
        if left_out.len() == MAX_INVALID_TXS {
            tracing::error!(
                txs = list.len() - good,
                "too many transactions cannot run: skipping all others of this block"
            );
            let rest = list.split_off(good);
            let reason = "too many transactions before it in the block cannot run";
            left_out.extend(rest.into_iter().map(|index| (index, reason.to_owned())));
        }
    }
}

/// Returns the length of the next prefix to test. The prefix of length `good` is known to be valid. The
/// prefix of length `bad` is known to contain an invalid transaction.
///
/// If `uncertain` has transactions between these two positions, the function picks the middle one. The next
/// prefix ends directly before or after that transaction. Otherwise the next prefix ends halfway between
/// `good` and `bad`.
fn middle(list: &[usize], uncertain: &BTreeSet<usize>, good: usize, bad: usize) -> usize {
    let mut places: Vec<usize> =
        (good..bad).filter(|at| uncertain.contains(&list[*at])).flat_map(|at| [at, at + 1]).collect();
    places.retain(|place| *place > good && *place < bad);
    places.get(places.len() / 2).copied().unwrap_or(usize::midpoint(good, bad))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a search in which the transactions in `bad` fail. Returns the kept indices, the omitted indices
    /// and the number of builds.
    async fn found(count: usize, bad: &[usize], uncertain: &[usize]) -> (Vec<usize>, Vec<usize>, usize) {
        let mut attempts = 0;
        let build = async |list: &[usize]| {
            attempts += 1;
            Ok::<_, String>(match list.iter().find(|index| bad.contains(index)) {
                Some(index) => Err(format!("{index} fails")),
                None => Ok(list.to_vec()),
            })
        };
        let uncertain = uncertain.iter().copied().collect();
        let found = search((0..count).collect(), &uncertain, build).await.unwrap();
        for (index, reason) in found.left_out.iter().take(MAX_INVALID_TXS) {
            assert_eq!(*reason, format!("{index} fails"));
        }
        (found.payload, found.left_out.into_iter().map(|(index, _)| index).collect(), attempts)
    }

    #[tokio::test]
    async fn exactly_the_invalid_transactions_are_omitted() {
        for bad in [vec![], vec![0], vec![99], vec![0, 1, 50, 98, 99], (0..10).collect()] {
            let (runs, left_out, _) = found(100, &bad, &[]).await;
            assert_eq!(left_out, bad);
            assert_eq!(runs, (0..100).filter(|index| !bad.contains(index)).collect::<Vec<_>>());
        }
        assert_eq!(found(1, &[0], &[]).await.0, Vec::<usize>::new());
    }

    #[tokio::test]
    async fn an_invalid_uncertain_transaction_is_found_in_few_builds() {
        let (_, left_out, attempts) = found(10_000, &[7_000], &[300, 7_000, 9_000]).await;
        assert_eq!((left_out, attempts <= 7), (vec![7_000], true), "{attempts}");
        assert!(found(10_000, &[7_000], &[]).await.2 > 12);
    }

    #[tokio::test]
    async fn the_search_stops_at_the_limit_of_invalid_transactions() {
        let bad: Vec<usize> = (10..60).collect();
        let (runs, left_out, attempts) = found(100, &bad, &[]).await;
        assert_eq!(runs, (0..10).collect::<Vec<_>>());
        assert_eq!((left_out.len(), attempts < 200), (90, true));
    }

    #[tokio::test]
    async fn the_search_fails_if_the_client_rejects_an_empty_block() {
        let build = async |_: &[usize]| Ok::<Result<(), String>, String>(Err("no state".to_owned()));
        assert_eq!(search(vec![0, 1], &BTreeSet::new(), build).await, Err("no state".to_owned()));
    }
}
