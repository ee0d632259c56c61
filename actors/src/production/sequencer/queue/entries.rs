//! An ordered map from sequence number to queued transaction.
//!
//! It uses a deque, which is faster than a tree because transactions are mostly added at the back and removed
//! from the front.

use std::collections::VecDeque;

use baton_messages::types::{Hash, Tx};
use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct Queued {
    pub(super) tx: Tx,
    pub(super) hash: Hash,
    pub(super) since: Instant,
}

/// Capacity that stays allocated when the queue is empty.
const IDLE_CAPACITY: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct Entries {
    /// Entries sorted by sequence number. A removal leaves a `None` gap. The first entry is never a gap, and
    /// at most half of the entries are gaps.
    places: VecDeque<(u64, Option<Queued>)>,
    len: usize,
}

impl Entries {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Returns `Ok` with the index of a sequence number. If the number is absent, returns `Err` with the
    /// index at which to insert it.
    fn place(&self, order: u64) -> Result<usize, usize> {
        let first = self.places.front().map_or(order, |(first, _)| *first);
        let guess = order.checked_sub(first).and_then(|guess| usize::try_from(guess).ok());
        match guess.filter(|guess| self.places.get(*guess).is_some_and(|(found, _)| *found == order)) {
            Some(place) => Ok(place),
            None if self.places.back().is_none_or(|(last, _)| *last < order) => Err(self.places.len()),
            None => self.places.binary_search_by_key(&order, |(found, _)| *found),
        }
    }

    pub(super) fn get(&self, order: u64) -> Option<&Queued> {
        self.places[self.place(order).ok()?].1.as_ref()
    }

    /// Iterates over the transactions whose sequence number is at least `order`.
    pub(super) fn from(&self, order: u64) -> impl Iterator<Item = (u64, &Queued)> {
        let (Ok(first) | Err(first)) = self.place(order);
        self.places.range(first..).filter_map(|(order, queued)| Some((*order, queued.as_ref()?)))
    }

    /// Inserts a transaction.
    ///
    /// # Panics
    ///
    /// Panics if the sequence number is already in use.
    pub(super) fn insert(&mut self, order: u64, queued: Queued) {
        match self.place(order) {
            Ok(place) => {
                assert!(self.places[place].1.replace(queued).is_none(), "a number is given out once")
            }
            Err(place) => self.places.insert(place, (order, Some(queued))),
        }
        self.len += 1;
    }

    pub(super) fn remove(&mut self, order: u64) -> Option<Queued> {
        let place = self.place(order).ok()?;
        let queued = self.places[place].1.take()?;
        self.len -= 1;
        while self.places.front().is_some_and(|(_, queued)| queued.is_none()) {
            self.places.pop_front();
        }
        if self.places.len() > 2 * self.len {
            self.places.retain(|(_, queued)| queued.is_some());
        }
        if self.len == 0 {
            self.places.shrink_to(IDLE_CAPACITY);
        }
        Some(queued)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::collections::btree_map::Entry;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn entries_behave_as_an_ordered_map(steps in prop::collection::vec((any::<bool>(), 0..40u64), 0..300)) {
            let mut entries = Entries::default();
            let mut model = BTreeMap::new();
            for (step, (inserts, order)) in steps.into_iter().enumerate() {
                let tx = Tx(step.to_string().into());
                match model.entry(order) {
                    Entry::Vacant(free) if inserts => {
                        free.insert(tx.clone());
                        entries.insert(order, Queued { hash: tx.hash(), tx, since: Instant::now() });
                    }
                    _ => prop_assert_eq!(entries.remove(order).map(|queued| queued.tx), model.remove(&order)),
                }
                let from = order / 2;
                let later = entries.from(from).map(|(order, queued)| (order, &queued.tx));
                prop_assert!(later.eq(model.range(from..).map(|(order, tx)| (*order, tx))));
                prop_assert_eq!(entries.get(from).map(|queued| &queued.tx), model.get(&from));
                prop_assert_eq!(entries.len(), model.len());
                prop_assert!(entries.places.len() <= 2 * model.len(), "gaps take bounded memory");
            }
        }
    }
}
