//! Hides the other branches of a fork on DA from a node that has `node.trusted_block`.
//!
//! Signatures cannot tell branches of one key apart, but parent hashes can. The node reads DA backwards to collect the
//! trusted block's ancestors, which takes 32 bytes for each block that it lacks.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::availability::da_reader::DaReader;
use baton_base::exit::ExitError;
use baton_messages::chain::{DaHeaderEnvelope, Header};
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure};
use baton_messages::types::{DaHeight, Hash, Height};
use baton_ports::da::DaLayer;
use baton_ports::da::signer::TxTracker;
use baton_storage::Reader;
use futures::StreamExt;
use tracing::info;

/// Number of DA heights that are read concurrently, and the number between two lines in the log.
const IN_FLIGHT: usize = 8;
const LOG_EVERY: u64 = 10_000;
/// Limit on the retries of one block. The layer has its own timeout.
const REPLY_WITHIN: Duration = Duration::from_secs(600);

/// A DA layer on which, up to the trusted block, only that block's ancestors exist.
pub(super) struct Branch {
    layer: Rc<dyn DaLayer>,
    /// The namespace of headers.
    namespace: Namespace,
    reader: Reader,
    top: Height,
    /// The hashes from `top` downwards. Lower ones are in the store.
    hashes: Vec<Hash>,
}

impl Branch {
    /// Links the trusted block to the stored chain. Fails if DA is away or lacks a link, or if the store has another
    /// branch.
    pub(super) async fn find(
        layer: Rc<dyn DaLayer>,
        namespace: Namespace,
        reader: Reader,
        (top, hash): (Height, Hash),
    ) -> Result<Self, ExitError> {
        let floor = reader.tip().height.max(reader.initial_height());
        let count = usize::try_from(top.0.saturating_sub(floor.0)).unwrap_or(usize::MAX);
        let mut hashes = vec![hash];
        // A header that was posted again lies above its child, so a further pass finds it.
        while hashes.len() <= count {
            let known = hashes.len();
            let first = reader.first_da_height()?;
            let Scan { is_pruned, lowest } =
                add_parents(layer.as_ref(), namespace, first, top, &mut hashes, count).await.map_err(
                    |error| {
                        ExitError::retry_later(format!("cannot look for node.trusted_block on DA: {error}"))
                    },
                )?;
            // Older ancestors come from peers or the archive, and must link to these.
            if hashes.len() == known && known > 1 && is_pruned {
                return Ok(Self { layer, namespace, reader, top, hashes });
            }
            // A plan keeps the setting for longer than DA keeps blocks. DA then has no branch to choose from.
            if hashes.len() == 1 && lowest.map_or(is_pruned, |lowest| lowest > top) {
                info!(height = top.0, "DA begins above the trusted block");
                return Ok(Self { layer, namespace, reader, top, hashes });
            }
            if hashes.len() == known {
                let (height, hash) = (top.0 - (known as u64 - 1), hashes[known - 1]);
                return Err(ExitError::config(format!(
                    "node.trusted_block needs the header {height}:{hash}, which the DA node lacks"
                )));
            }
        }
        if reader.hash(floor.min(top))?.is_some_and(|stored| stored != hashes[count]) {
            return Err(ExitError::config(
                "this node has another branch than node.trusted_block: correct the setting, or start from a backup \
                 below the fork or an empty store",
            ));
        }
        Ok(Self { layer, namespace, reader, top, hashes })
    }

    fn is_foreign(&self, header: &Header) -> bool {
        let Some(depth) = self.top.0.checked_sub(header.height.0) else { return false };
        let ancestor = usize::try_from(depth).ok().and_then(|depth| self.hashes.get(depth).copied());
        let ancestor = ancestor.or_else(|| self.reader.hash(header.height).ok().flatten());
        ancestor.is_some_and(|ancestor| ancestor != header.hash())
    }
}

fn header_in(blob: &Blob) -> Option<Header> {
    DaHeaderEnvelope::decode(&blob.data).ok().map(|envelope| envelope.signed.header)
}

/// The result of one pass over DA.
struct Scan {
    /// Whether the pass ended at a pruned block.
    is_pruned: bool,
    /// The lowest height of a header, on any branch.
    lowest: Option<Height>,
}

/// Reads DA from its head down to `first`, and appends the last hash's parent until block `top` has `count` ancestors.
async fn add_parents(
    layer: &dyn DaLayer,
    namespace: Namespace,
    first: DaHeight,
    top: Height,
    hashes: &mut Vec<Hash>,
    count: usize,
) -> Result<Scan, DaError> {
    let mut lowest = None;
    let head = layer.head().await?.height.0;
    let da = DaReader::direct(layer, &[namespace], REPLY_WITHIN);
    let mut blocks = da.blocks((first.0.max(1)..=head).rev(), IN_FLIGHT);
    while hashes.len() <= count
        && let Some((DaHeight(height), blobs)) = blocks.next().await
    {
        if matches!(blobs, Err(DaError::Pruned(_))) {
            return Ok(Scan { is_pruned: true, lowest });
        }
        if (head - height).is_multiple_of(LOG_EVERY) {
            info!(
                da_height = height,
                left = count - (hashes.len() - 1),
                "looking for the trusted block's ancestors"
            );
        }
        let link = |header: Header| {
            Some(((header.height.0, header.hash()), Hash(header.last_header_hash[..].try_into().ok()?)))
        };
        let headers: Vec<_> = blobs?.iter().filter_map(header_in).collect();
        lowest = headers.iter().map(|header| header.height).chain(lowest).min();
        let parents: BTreeMap<_, _> = headers.into_iter().filter_map(link).collect();
        while let Some(parent) = hashes
            .last()
            .and_then(|child| parents.get(&(top.0.checked_sub(hashes.len() as u64 - 1)?, *child)))
        {
            hashes.push(*parent);
        }
    }
    Ok(Scan { is_pruned: false, lowest })
}

#[async_trait(?Send)]
impl DaLayer for Branch {
    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        let mut blobs = self.layer.get_all(height, namespaces).await?;
        blobs.retain(|blob| {
            blob.namespace != self.namespace || header_in(blob).is_none_or(|header| !self.is_foreign(&header))
        });
        Ok(blobs)
    }

    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.layer.submit(blobs).await
    }

    fn enforces_timeout(&self) -> bool {
        self.layer.enforces_timeout()
    }

    fn tracker(&self) -> Option<&dyn TxTracker> {
        self.layer.tracker()
    }

    async fn submit_until(
        &self,
        blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        self.layer.submit_until(blobs, timeout_height).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.layer.head().await
    }

    fn has_mempool(&self) -> bool {
        self.layer.has_mempool()
    }

    fn network(&self) -> Option<String> {
        self.layer.network()
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.layer.header(height).await
    }

    async fn announced(&self, namespace: Namespace) -> Result<DaHead, DaError> {
        self.layer.announced(namespace).await
    }
}
