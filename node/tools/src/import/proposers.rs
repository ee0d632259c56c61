//! Decides which keys can prove that the chain continues after a stopped node's last block.
//!
//! Overlooking a block of a new key forks the chain. Counting a replaced key lets its thief prevent a recovery. The
//! engine settles both if it has executed the last block. Otherwise, every key of the home counts.

use std::time::Duration;

use baton_actors::execution::engine::Execution;
use baton_base::exit::ExitError;
use baton_messages::chain::Header;
use baton_messages::types::{Hash, Height};
use baton_ports::key::data_key;
use baton_runtime::config::{Config, Settings, table};
use baton_runtime::keys::held;
use baton_runtime::{app, this_thread};
use baton_storage::{Reader, Store};
use bytes::Bytes;

/// Timeout for the replies of an external engine.
const ENGINE_REPLIES_WITHIN: Duration = Duration::from_secs(10);

/// The addresses that may sign at the end of a node's chain.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proposers {
    /// The node's last block, which may be uncommitted.
    pub(super) last: (Height, Hash),
    /// The proposer of the last committed block.
    pub(super) of_tip: Bytes,
    /// The proposer of the block after `last`, if it is known.
    pub(super) next: Option<Bytes>,
    /// The keys of the home.
    pub(super) held: Vec<Bytes>,
    /// The first height and the address of the data key, if the chain uses it.
    pub(super) data_key: Option<(Height, Hash)>,
}

impl Proposers {
    /// Reads them from a stopped node. Must be called outside a runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the store or the keys cannot be read. An unavailable engine is not an error.
    pub(crate) fn read(config: &Config, store: &Store, last: (Height, Hash)) -> Result<Self, ExitError> {
        let (Config { files, settings, .. }, reader) = (config, store.reader());
        let (genesis, of_tip) = (reader.genesis(), reader.tip_proposer()?);
        let next = if config.raft.witness {
            None
        } else if !can_rotate(settings) {
            Some(of_tip.clone())
        } else if last.0 == reader.tip().height {
            let (engine, runtime) = (app::engine(files, settings, genesis, store), this_thread()?);
            engine.ok().and_then(|mut engine| runtime.block_on(after_tip(engine.as_mut(), &reader)))
        } else {
            None
        };
        // A witness has this setting only in the cluster's record.
        let key = table::SIGNER_DATA_KEY_FROM;
        let recorded =
            reader.settings().and_then(|record| record.settings.named().get(key.name)?.parse().ok());
        let from = recorded.into_iter().chain([settings.value(key)]).filter(|from: &u64| *from > 0).min();
        let data_key = from.map(|from| (Height(from), data_key(genesis).address()));
        Ok(Self { last, of_tip, next, held: held(files, settings)?, data_key })
    }

    /// Returns the next proposer if the home lacks its key. Without the engine, assumes that the last block has not
    /// changed the proposer.
    #[must_use]
    pub(crate) fn missing_key(&self) -> Option<&Bytes> {
        Some(self.next.as_ref().unwrap_or(&self.of_tip)).filter(|next| !self.held.contains(next))
    }

    /// Returns whether a signature of `address` shows that a block exists at `height`.
    pub(super) fn signs_header(&self, address: &[u8], height: Height) -> bool {
        match &self.next {
            Some(next) if height > self.last.0 => next == address,
            Some(_) => self.of_tip == address,
            None => self.of_tip == address || self.held.iter().any(|held| held == address),
        }
    }

    /// Like [`Self::signs_header`], but also accepts the data key. Anyone can sign with it, so operators can overrule
    /// data without a header.
    pub(super) fn signs_data(&self, key: Hash, height: Height) -> bool {
        self.signs_header(&key.0, height)
            || self.data_key.is_some_and(|(from, own)| own == key && height >= from)
    }

    /// Returns whether the header of an unknown key may be the next block.
    pub(super) fn may_be_next(&self, header: &Header) -> bool {
        let (height, hash) = self.last;
        self.next.is_none() && header.height == height.next() && header.last_header_hash == hash.0[..]
    }
}

/// Returns whether the engine may name another proposer. The built-in key-value app never does.
pub(super) fn can_rotate(settings: &Settings) -> bool {
    app::find(&settings.value(table::ENGINE_KIND)).is_some()
}

/// Returns the proposer of the block after the tip, or `None` if the engine is unavailable or not at the tip.
pub(crate) async fn after_tip(engine: &mut dyn Execution, reader: &Reader) -> Option<Bytes> {
    let tip = reader.tip();
    let request = async {
        let at = engine.position().await.ok()?;
        if at.height != tip.height || at.hash.is_some_and(|hash| hash != tip.hash) {
            return None;
        }
        let named = engine.next_proposer(tip.height).await.ok()?;
        named.map(|address| address.to_bytes()).or_else(|| reader.tip_proposer().ok())
    };
    tokio::time::timeout(ENGINE_REPLIES_WITHIN, request).await.ok()?
}
