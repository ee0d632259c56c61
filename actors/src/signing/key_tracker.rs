//! The key tracker follows proposer rotations on a member.
//!
//! It adds to the signer's view which keys the chain needs: the next block's, and those of blocks that DA has
//! not included. A member that cannot sign with all of them is not eligible (P6).
//!
//! Headers and the log hold only a proposer's address. The tracker stores the member's own public keys, and
//! fetches those of other proposers from the cluster. That needs no consensus, because an address is the hash
//! of its key.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, ResponseFuture, WrapFuture};
use baton_messages::chain::Signer;
use baton_messages::cluster::SurveyKeys;
use baton_messages::engine::GetNextProposer;
use baton_messages::signer::{GetSignerView, KeyView, SignerView};
use baton_messages::types::{Hash, Height};
use baton_storage::{Store, StoreError};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, info};

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between surveys without a cause. They find a key that came and went while this member was absent.
const SURVEY_INTERVAL: Duration = Duration::from_secs(300);
/// Maximum number of headers that one round reads.
const SCAN_LIMIT: usize = 1024;

/// The place from which a member loads its keys when it starts.
pub trait StoredKeys: Debug + Send + Sync {
    /// Returns whether the member would still have this key after a restart.
    fn contains(&self, address: Hash) -> bool;
}

/// Settings of the key tracker.
#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout for replies from other actors.
    pub reply_within: Duration,
    /// The addresses of keys that cannot sign the data of a full block, each with the data key's first height.
    pub usable_from: BTreeMap<Bytes, Height>,
    /// Detects keys that were removed since the start. It is consulted only for keys that are not needed.
    pub stored: Option<Arc<dyn StoredKeys>>,
}

/// The key tracker's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Lists the keys that the signer holds.
    pub signer_view: Recipient<GetSignerView>,
    /// Returns the key that signs the next block. If it is `None`, the key never changes.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// Collects the public keys that the members know.
    pub survey: Recipient<SurveyKeys>,
}

#[derive(Debug)]
pub struct KeyTracker {
    links: Links,
    store: Store,
    config: Config,
    /// The proposer of the next block.
    current: Bytes,
    /// The proposers of the blocks that DA has not included, each with its last such block.
    unposted: BTreeMap<Bytes, Height>,
    /// The last height that `unposted` covers.
    scanned: Height,
    /// The block after which `current` proposes.
    followed: Height,
    survey_due: Instant,
    has_stored_own_keys: bool,
}

impl KeyTracker {
    /// Creates the tracker for a member's store.
    #[must_use]
    pub fn new(config: Config, links: Links, store: Store) -> Self {
        Self {
            current: store.reader().genesis().proposer_address.clone(),
            links,
            store,
            config,
            unposted: BTreeMap::new(),
            scanned: Height(0),
            followed: Height(0),
            survey_due: Instant::now() + SURVEY_INTERVAL,
            has_stored_own_keys: false,
        }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let reader = self.store.reader();
        let within = self.config.reply_within;
        let after = reader.tip().height;
        let engine = if after >= reader.initial_height() { self.links.next_proposer.clone() } else { None };
        let next = async move { engine?.send(GetNextProposer { after }).timeout(within).await.ok()?.ok()? };
        ctx.spawn(next.into_actor(self).map(move |next, this, ctx| {
            this.follow(after, next);
            ctx.run_later(ROUND_INTERVAL, Self::begin_round);
        }));
    }

    /// Updates the needed keys. `next` is the proposer that the engine names after block `tip`.
    fn follow(&mut self, tip: Height, next: Option<Hash>) {
        let last = match self.scan(tip) {
            Ok(last) => last,
            Err(error) => return debug!(%error, "cannot read the proposers of recent blocks"),
        };
        let Some(current) = next.map(Hash::to_bytes).or(last) else { return };
        self.followed = tip;
        if current != self.current {
            info!(proposer = hex::encode(&current), tip = tip.0, "the chain has rotated to another key");
            self.current = current;
            self.survey_due = Instant::now();
        }
    }

    /// Extends `unposted` towards `tip`, and returns the proposer of that block.
    fn scan(&mut self, tip: Height) -> Result<Option<Bytes>, StoreError> {
        let reader = self.store.reader();
        let included = reader.da_progress().included.max(reader.initial_height().previous());
        self.unposted.retain(|_, last| *last > included);
        for height in (self.scanned.max(included).next().0..=tip.0).take(SCAN_LIMIT).map(Height) {
            let Some(header) = reader.header(height)? else { break };
            self.unposted.insert(header.proposer_address, height);
            self.scanned = height;
        }
        Ok(reader.header(tip)?.map(|header| header.proposer_address))
    }

    fn needed(&self) -> Vec<Bytes> {
        std::iter::once(&self.current).chain(self.unposted.keys()).cloned().collect()
    }

    /// Stores missing public keys. This is independent of the rounds, which may wait for the engine.
    fn begin_learning(&mut self, ctx: &mut Context<Self>) {
        let reader = self.store.reader();
        let first = &reader.genesis().proposer_address;
        let needed = self.needed();
        let is_incomplete = needed.iter().any(|address| address != first)
            && needed.iter().chain([first]).any(|address| reader.signer_of(address).is_none());
        let surveys = is_incomplete || self.survey_due <= Instant::now();
        if self.has_stored_own_keys && !surveys {
            ctx.run_later(ROUND_INTERVAL, Self::begin_learning);
            return;
        }
        let learning =
            learn(self.links.clone(), self.store.clone(), self.has_stored_own_keys, self.config.reply_within);
        ctx.spawn(learning.into_actor(self).map(|is_done, this, ctx| {
            if is_done && this.has_stored_own_keys {
                this.survey_due = Instant::now() + SURVEY_INTERVAL;
            }
            this.has_stored_own_keys |= is_done;
            ctx.run_later(ROUND_INTERVAL, Self::begin_learning);
        }));
    }
}

/// Stores the public keys of the cluster, or only those of this member. Returns whether that succeeded.
async fn learn(links: Links, store: Store, from_cluster: bool, within: Duration) -> bool {
    let (mut signers, is_complete): (Vec<Signer>, bool) = if from_cluster {
        let members = links.survey.send(SurveyKeys).timeout(within).await.unwrap_or_default();
        let replied = members.iter().filter(|member| member.keys.is_ok()).count();
        let is_majority = replied * 2 > members.len();
        (members.into_iter().flat_map(|member| member.known).collect(), is_majority)
    } else {
        let Ok(view) = links.signer_view.send(GetSignerView).timeout(within).await else { return false };
        (view.keys.into_iter().map(|key| key.signer).collect(), true)
    };
    let reader = store.reader();
    // A chain with a single key needs no table.
    if signers.iter().all(|signer| signer.address == reader.genesis().proposer_address) {
        return is_complete;
    }
    signers.retain(|signer| reader.signer_of(&signer.address).is_none());
    let stored = store.remember_signers(signers).await;
    stored.inspect_err(|error| debug!(%error, "cannot store public keys")).is_ok() && is_complete
}

/// Marks the needed keys in a signer's view, and adds those that are missing. The first one is the current
/// proposer's.
fn with_needed(mut view: SignerView, needed: &[Bytes]) -> SignerView {
    // A replacement for the signer may list no keys.
    if view.keys.is_empty() {
        return view;
    }
    for key in &mut view.keys {
        key.needed = needed.contains(&key.signer.address);
        if needed.first() == Some(&key.signer.address) {
            view.signer = key.signer.clone();
        }
    }
    for address in needed {
        if view.keys.iter().all(|key| key.signer.address != address) {
            let signer = Signer { address: address.clone(), ..Signer::default() };
            let trouble = Some("this member lacks the key: add it with `baton keys add`".to_owned());
            view.keys.push(KeyView { signer, needed: true, trouble });
        }
    }
    view
}

/// Reports the keys that must not take over at height `next`, because their large blocks could never reach DA.
fn with_premature(mut view: SignerView, usable_from: &BTreeMap<Bytes, Height>, next: Height) -> SignerView {
    for key in view.keys.iter_mut().filter(|key| !key.needed) {
        if let Some(from) = usable_from.get(&key.signer.address).filter(|from| next < **from) {
            key.trouble =
                Some(format!("the key needs the data key: wait for height {from} (signer.data_key_from)"));
        }
    }
    view
}

/// Reports the keys that must not take over, because a restart would lose them. A needed key keeps signing.
fn with_removed(mut view: SignerView, stored: Option<&dyn StoredKeys>) -> SignerView {
    let Some(stored) = stored else { return view };
    for key in view.keys.iter_mut().filter(|key| !key.needed) {
        if key.signer.address[..].try_into().is_ok_and(|address| !stored.contains(Hash(address))) {
            key.trouble = Some("the key was retired or deleted from this home".to_owned());
        }
    }
    view
}

impl Actor for KeyTracker {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.follow(self.store.reader().tip().height, None);
        self.begin_learning(ctx);
        ctx.run_later(ROUND_INTERVAL, Self::begin_round);
    }
}

impl Handler<GetSignerView> for KeyTracker {
    type Result = ResponseFuture<SignerView>;

    fn handle(&mut self, _: GetSignerView, _: &mut Context<Self>) -> Self::Result {
        let view = self.links.signer_view.send(GetSignerView).timeout(self.config.reply_within);
        // A member that has just caught up must not ask for a key that the chain has left since the last round.
        let tip = self.store.reader().tip().height;
        if tip > self.followed {
            self.follow(tip, None);
        }
        let needed = self.needed();
        let next = tip.next();
        let Config { usable_from, stored, .. } = self.config.clone();
        Box::pin(async move {
            match view.await {
                Ok(view) => with_removed(
                    with_premature(with_needed(view, &needed), &usable_from, next),
                    stored.as_deref(),
                ),
                Err(_) => SignerView {
                    refusal: Some("the signer does not respond".to_owned()),
                    ..SignerView::default()
                },
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signer(seed: u8) -> Signer {
        Signer::ed25519(&[seed; 32])
    }

    /// Returns the view of a member whose key 1 fails and whose key 2 works.
    fn view(needed: &[u8]) -> SignerView {
        let key = |seed, trouble| KeyView { signer: signer(seed), needed: true, trouble };
        let keys = vec![key(1, Some("sealed".into())), key(2, None)];
        let needed: Vec<_> = needed.iter().map(|seed| signer(*seed).address).collect();
        with_needed(SignerView { signer: signer(1), keys, ..SignerView::default() }, &needed)
    }

    #[test]
    fn an_old_key_matters_until_its_blocks_are_included() {
        assert!(view(&[2, 1]).key_trouble().is_some_and(|trouble| trouble.ends_with("sealed")));
        assert_eq!(view(&[2, 1]).signer, signer(2));
        assert_eq!(view(&[2]).key_trouble(), None);
    }

    #[test]
    fn a_key_with_a_size_limit_waits_for_the_data_key() {
        let usable_from = BTreeMap::from([(signer(2).address, Height(9))]);
        let trouble = |next| with_premature(view(&[1]), &usable_from, Height(next)).keys.remove(1).trouble;
        assert!(trouble(8).is_some_and(|trouble| trouble.contains("height 9")));
        assert_eq!(trouble(9), None);
    }

    impl StoredKeys for bool {
        fn contains(&self, _: Hash) -> bool {
            *self
        }
    }

    #[test]
    fn a_removed_key_is_unable_unless_it_is_needed() {
        let trouble =
            |needed, is_stored: bool| with_removed(view(&[needed]), Some(&is_stored)).keys.remove(1).trouble;
        assert!(trouble(1, false).is_some_and(|trouble| trouble.contains("retired or deleted")));
        assert_eq!([trouble(1, true), trouble(2, false)], [None, None]);
    }

    #[test]
    fn a_missing_key_is_listed_once_by_its_address() {
        let view = view(&[3, 2, 3]);
        assert_eq!(view.keys.iter().map(|key| key.needed).collect::<Vec<_>>(), [false, true, true]);
        assert!(view.key_trouble().is_some_and(|trouble| trouble.contains(&hex::encode(signer(3).address))));
    }
}
