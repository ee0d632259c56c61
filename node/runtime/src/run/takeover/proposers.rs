//! Finds the public keys that have signed the blocks below a restore's snapshot.
//!
//! A member serves a header only with its public key, which a fetched block does not bring.

use baton_actors::retention::archive::Error;
use baton_base::exit::ExitError;
use baton_messages::chain::Signer;
use baton_messages::types::Height;
use baton_storage::Store;

use crate::archive;
use crate::config::Config;

/// Maximum number of keys that are taken from the archive.
const MAX_PROPOSERS: usize = 256;

/// Stores the keys of the archived blocks from `first` up to the stored ones.
///
/// # Errors
///
/// Returns an error if the archive is unreachable, or if the store fails.
pub(super) async fn adopt(config: &Config, store: &Store, first: Height) -> Result<(), ExitError> {
    let last = store.reader().pruned();
    if first > last {
        return Ok(());
    }
    let Some(archive) = archive::open(&config.settings)? else { return Ok(()) };
    let head = super::archived::head(config, store).await?;
    let signer_at = async |height| match archive.run_with(height, &head).await {
        Ok(run) => {
            let signed = run.header(height).map(|item| item.signed);
            Ok(signed.filter(|signed| signed.verify_signer().is_ok()).map(|signed| signed.signer))
        }
        Err(error @ Error::Unavailable { .. }) => Err(archive::failed(error)),
        // The backfill reports a lost block, which must not keep the chain from continuing.
        Err(_) => Ok(None),
    };
    Ok(store.remember_signers(search(first, last, signer_at).await?).await?)
}

/// Bisects each range whose ends have different keys. It misses a key between two periods of one other key.
async fn search(
    first: Height,
    last: Height,
    signer_at: impl AsyncFn(Height) -> Result<Option<Signer>, ExitError>,
) -> Result<Vec<Signer>, ExitError> {
    let mut found: Vec<Signer> = vec![];
    let mut ranges = vec![((first, signer_at(first).await?), (last, signer_at(last).await?))];
    while found.len() < MAX_PROPOSERS
        && let Some(((low, lower), (high, upper))) = ranges.pop()
    {
        for signer in lower.iter().chain(&upper) {
            if !found.contains(signer) {
                found.push(signer.clone());
            }
        }
        if lower != upper && low.next() < high {
            let middle = Height(low.0.midpoint(high.0));
            let signer = signer_at(middle).await?;
            ranges.push(((low, lower), (middle, signer.clone())));
            ranges.push(((middle, signer), (high, upper)));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn a_few_reads_find_the_key_of_a_single_block() {
        let reads = Cell::new(0);
        let signer_at = async |height: Height| {
            reads.set(reads.get() + 1);
            let key: Option<u8> = match height.0 {
                ..=500 => None,
                501..=70_000 => Some(1),
                70_001 => Some(2),
                _ => Some(3),
            };
            Ok(key.map(|key| Signer { address: vec![key].into(), ..Signer::default() }))
        };
        let found = search(Height(1), Height(2_600_000), signer_at).await.unwrap();
        let mut keys: Vec<u8> = found.iter().map(|signer| signer.address[0]).collect();
        keys.sort_unstable();
        assert_eq!(keys, [1, 2, 3]);
        assert!(reads.get() < 60, "{} reads", reads.get());
    }
}
