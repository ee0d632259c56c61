//! Compares a new node with the nodes that it is about to join or follow.
//!
//! A node is new until it has joined a cluster or stored blocks, and a restored sequencer until it takes over. The first comparison precedes the opening of the
//! engine, so that a refused node only needs corrected settings. If no source can judge then, a member compares again
//! in `join_gate`, and a full or light node at intervals.

use std::sync::Arc;
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_messages::genesis::Genesis;
use baton_ports::signer::files::read_public;
use baton_storage::{Reader, Store};
use baton_transport::inquiry::InquiryError;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tracing::{debug, info, warn};

use crate::config::Config;
use crate::profile::fetch::{self, Fetched, Route, Session, Source};
use crate::profile::judge::{self, Needs};
use crate::profile::{FileDigest, MAX_FILE_BYTES, Standing, chain_file};

/// Interval between the comparisons of a full or light node.
const COMPARE_INTERVAL: Duration = Duration::from_secs(2);

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The node fits the chain.
    Fits,
    Refused(ExitError),
    /// The source is unreachable or new itself, and may be able to judge later.
    Later,
    /// The source cannot judge: it is a witness, or runs another chain or an earlier version.
    Never,
}

/// A new node's settings, and the nodes to compare them with.
#[derive(Debug)]
pub(super) struct Comparison {
    config: Config,
    genesis: Genesis,
    needs: Needs,
    route: Route,
    pub(super) sources: Vec<Source>,
}

/// The state of a node's comparison with its chain.
#[derive(Debug)]
pub(super) enum Newcomer {
    /// The node is not new, or it was found to fit.
    Settled,
    /// No source has judged the node yet.
    Pending(Arc<Comparison>),
}

impl Newcomer {
    /// Prepares the comparison of a member. A witness has nothing to compare but the genesis, as every handshake does.
    pub(super) fn member(config: &Config, genesis: &Genesis, store: &Store) -> Result<Self, ExitError> {
        if store.cluster().is_some() || config.raft.witness || config.raft.cluster.is_none() {
            return Ok(Self::Settled);
        }
        Self::pending_with(config, genesis, Needs::of(config))
    }

    /// Prepares the comparison of a node that follows the chain.
    pub(super) fn follower(config: &Config, genesis: &Genesis, store: &Store) -> Result<Self, ExitError> {
        let reader = store.reader();
        if has_blocks(&reader) && !is_restored_sequencer(config) {
            return Ok(Self::Settled);
        }
        let has_state = has_blocks(&reader) || reader.expected_base().is_some();
        Self::pending_with(config, genesis, if has_state { Needs::Nothing } else { Needs::of(config) })
    }

    fn pending_with(config: &Config, genesis: &Genesis, needs: Needs) -> Result<Self, ExitError> {
        let (route, sources) = Route::of(config)?;
        let (config, genesis) = (config.clone(), genesis.clone());
        Ok(Self::Pending(Arc::new(Comparison { config, genesis, needs, route, sources })))
    }

    pub(super) fn pending(&self) -> Option<Arc<Comparison>> {
        match self {
            Self::Settled => None,
            Self::Pending(comparison) => Some(Arc::clone(comparison)),
        }
    }

    /// Compares the node with all its sources.
    ///
    /// # Errors
    ///
    /// Returns an error if a source refuses the node and no other source accepts it.
    pub(super) async fn compare(&mut self) -> Result<(), ExitError> {
        let Some(comparison) = self.pending() else { return Ok(()) };
        match comparison.with_all().await {
            Verdict::Fits => {
                *self = Self::Settled;
                Ok(())
            }
            Verdict::Refused(error) => Err(error),
            Verdict::Later | Verdict::Never => Ok(()),
        }
    }

    /// Repeats the comparison while the node is new. Completes only if the node is refused.
    pub(super) fn keep_comparing(&self, reader: Reader) -> impl Future<Output = ExitError> + use<> {
        let pending = self.pending();
        async move {
            while let Some(comparison) = &pending {
                tokio::time::sleep(COMPARE_INTERVAL).await;
                if has_blocks(&reader) && !is_restored_sequencer(&comparison.config) {
                    break;
                }
                match comparison.with_all().await {
                    Verdict::Refused(error) => return late(error),
                    Verdict::Later => {}
                    Verdict::Fits | Verdict::Never => break,
                }
            }
            std::future::pending().await
        }
    }

    /// Adds the likely cause to an integrity error at the first block of a node that could not be compared.
    pub(super) fn explain(&self, error: ExitError, executed: i64) -> ExitError {
        let is_first =
            |comparison: Arc<Comparison>| executed.unsigned_abs() <= comparison.genesis.initial_height.0;
        if error.code != ExitCode::Integrity || !self.pending().is_some_and(is_first) {
            return error;
        }
        ExitError::integrity(format!(
            "{error}. This node is new, so engine.kind, engine.kv_roots or the Ethereum genesis probably differs from \
             the chain's: make a new home with the chain's values"
        ))
    }
}

fn has_blocks(reader: &Reader) -> bool {
    reader.tip().height > reader.initial_height()
}

/// Returns whether the node is about to take a chain over. Its files may predate a fork that the chain has passed.
fn is_restored_sequencer(config: &Config) -> bool {
    config.node.catch_up.is_some() && config.files.restored_mark().exists()
}

/// Extends a refusal that follows the opening of the engine.
pub(super) fn late(error: ExitError) -> ExitError {
    ExitError::config(format!("{error}. To change the engine or its genesis now, make a new home"))
}

impl Comparison {
    /// Asks all sources at once. One source that accepts the node is enough: the others may be the wrong ones.
    async fn with_all(&self) -> Verdict {
        let mut verdicts: FuturesUnordered<_> =
            self.sources.iter().map(|source| self.with(&source.address)).collect();
        let mut result = Verdict::Never;
        while let Some(verdict) = verdicts.next().await {
            match (&verdict, &result) {
                (Verdict::Fits, _) => return verdict,
                (Verdict::Never, _) | (_, Verdict::Refused(_)) => {}
                (Verdict::Refused(_) | Verdict::Later, _) => result = verdict,
            }
        }
        result
    }

    /// Compares the node with the source at `address`.
    pub(super) async fn with(&self, address: &str) -> Verdict {
        self.judge(address).await.unwrap_or_else(|error| {
            debug!(address, %error, "cannot compare this node's settings with another node's");
            match error {
                fetch::Error::Inquiry(InquiryError::Unreachable(_) | InquiryError::Refused(_)) => {
                    Verdict::Later
                }
                fetch::Error::Inquiry(InquiryError::Unsupported) | fetch::Error::Invalid(_) => Verdict::Never,
            }
        })
    }

    async fn judge(&self, address: &str) -> Result<Verdict, fetch::Error> {
        let Self { config, genesis, needs, route, .. } = self;
        let (fetched, mut session) = route.fetch(address).await?;
        let theirs = &fetched.genesis;
        if (&theirs.chain_id, &theirs.proposer_address) != (&genesis.chain_id, &genesis.proposer_address) {
            return Ok(Verdict::Never);
        }
        if fetched.standing == Standing::New {
            return Ok(Verdict::Later);
        }
        let refuse = |reason: String| Ok(Verdict::Refused(ExitError::config(format!("{address}: {reason}"))));
        let differences = judge::fixed_differences(config, &fetched.settings);
        if !differences.is_empty() {
            return refuse(format!(
                "this node does not fit that node's chain: {}. Correct the settings, or let `baton init` without \
                 --genesis take them from that node",
                differences.join("; ")
            ));
        }
        if let Some(reason) = self.file_difference(&fetched, &mut session).await? {
            return refuse(reason);
        }
        if let Some(shortage) = judge::shortage(*needs, fetched.history, &fetched.settings) {
            return refuse(shortage.to_string());
        }
        let is_pruned = fetched.history.pruned > 0;
        // Not a refusal, because `baton snapshot restore` may have provided the state.
        if is_pruned && matches!(needs, Needs::Recent(_)) && config.snapshot.join_blocks == 0 {
            warn!(
                address,
                "the cluster has removed old blocks, but snapshot.join_blocks is 0: set it above 0 or restore a snapshot, \
                 or this member will not catch up"
            );
        }
        info!(address, profile = %fetched.hash, "this new node fits the chain");
        Ok(Verdict::Fits)
    }

    /// Describes a relevant difference between the two engines' files. Equal files are not downloaded.
    async fn file_difference(
        &self,
        fetched: &Fetched,
        session: &mut Session,
    ) -> Result<Option<String>, fetch::Error> {
        let Some((kind, digest)) = chain_file(&self.config).zip(fetched.file.as_ref()) else {
            return Ok(None);
        };
        let path = kind.path(&self.config.files, &self.config.settings);
        // Opening the engine reports an unreadable file.
        let Ok(own) = read_public(&path, MAX_FILE_BYTES) else { return Ok(None) };
        if FileDigest::of(&own) == *digest {
            return Ok(None);
        }
        let (name, path) = (kind.name(), path.display());
        let difference = match session.file(digest).await {
            Ok(chain) => kind.difference(&own, &chain),
            Err(error @ fetch::Error::Inquiry(InquiryError::Refused(_))) => {
                warn!(%path, %error, "{name} differs from another node's and cannot be compared: check the file");
                None
            }
            Err(error) => return Err(error),
        };
        Ok(difference.map(|difference| format!("{name} {path} {difference}: copy that node's file")))
    }
}
