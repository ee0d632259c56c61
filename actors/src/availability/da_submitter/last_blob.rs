//! Finds the last block that has transactions, and therefore a data blob. On an idle chain, millions of empty
//! blocks may follow that block, so the search uses a cache.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;

use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};

use crate::support::blocking::blocking;

/// The search's cache: the highest known range of empty blocks. Clones share the cache.
#[derive(Clone, Debug, Default)]
pub(super) struct LastBlob(Rc<Cell<Option<(Height, Height)>>>);

impl LastBlob {
    /// Returns the highest committed block in `heights` that has transactions. Runs off the actor thread and
    /// skips the cached range of empty blocks.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub(super) async fn within(
        &self,
        reader: &Reader,
        heights: RangeInclusive<Height>,
    ) -> Result<Option<Height>, StoreError> {
        let (lowest, highest) = heights.into_inner();
        let known = self.0.get();
        let store = reader.clone();
        let search = move || {
            let Some((first, last)) = known else { return store.last_with_txs(lowest..=highest) };
            match store.last_with_txs(lowest.max(last.next())..=highest)? {
                None => store.last_with_txs(lowest..=highest.min(first.previous())),
                found => Ok(found),
            }
        };
        let found = blocking(reader.completion(), search).await?;
        let first = found.map_or(lowest, Height::next);
        if first <= highest && known.is_none_or(|(_, last)| last < highest) {
            self.0.set(Some((first, highest)));
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{StateRoot, Tx};
    use baton_storage::Completion;
    use baton_storage::backend::Family;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::test_chain::TestChain;

    const FULL: [u64; 4] = [3, 4, 300, 620];

    fn chain() -> TestChain {
        let chain = TestChain::new(Completion::Inline);
        for height in 1..=900 {
            chain.commit(
                &StateRoot::default(),
                FULL.contains(&height).then(|| Tx("a=1".into())).into_iter().collect(),
            );
        }
        chain
    }

    #[tokio::test]
    async fn the_cache_does_not_change_search_results() {
        let reader = chain().store.reader();
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..40 {
            let search = LastBlob::default();
            for _ in 0..5 {
                let lowest = random.random_range(1..500);
                let highest = random.random_range(1..=900);
                let expected = FULL.into_iter().rfind(|height| (lowest..=highest).contains(height));
                assert_eq!(
                    search.within(&reader, Height(lowest)..=Height(highest)).await,
                    Ok(expected.map(Height))
                );
            }
        }
    }

    /// Without the cache, every DA check would read all empty blocks again. For 50 000 blocks that takes 0.4
    /// s.
    #[tokio::test]
    async fn empty_blocks_are_read_once() {
        let chain = chain();
        let search = LastBlob::default();
        let reader = chain.store.reader();
        assert_eq!(search.within(&reader, Height(1)..=Height(800)).await, Ok(Some(Height(620))));
        chain.disk.damage_record(Family::Headers, 700_u64.to_be_bytes().to_vec());
        assert_eq!(search.within(&reader, Height(1)..=Height(900)).await, Ok(Some(Height(620))));
        assert!(LastBlob::default().within(&reader, Height(1)..=Height(900)).await.is_err());
    }
}
