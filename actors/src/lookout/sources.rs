//! Searches DA and the peers for headers that the key has signed and the chain lacks.

use std::pin::pin;
use std::time::Duration;

use actix::Recipient;
use baton_messages::chain::{DaHeaderEnvelope, SignedHeader};
use baton_messages::command::Lane;
use baton_messages::da::{DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::engine::GetNextProposer;
use baton_messages::p2p::{FetchHead, FetchHeaders, GetNetInfo};
use baton_messages::tips::HeaderSeen;
use baton_messages::types::{DaHeight, Height, Timestamp};
use baton_storage::Store;
use futures::StreamExt;

use super::verdict::{Finding, PATIENCE};

/// Number of DA blocks in one search, and the number of concurrent requests.
const STEP: u64 = 256;
const IN_FLIGHT: usize = 8;
/// Number of unread DA blocks that justify one more connection, if no start waits for the search.
const BLOCKS_PER_CONNECTION: usize = 32;
const REPLY_WITHIN: Duration = Duration::from_secs(70);

/// The places outside the cluster that may know later blocks.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Sources {
    pub store: Store,
    pub head: Recipient<GetDaHead>,
    pub blobs: Recipient<GetBlobs>,
    /// The namespace of headers.
    pub namespace: Namespace,
    pub da_block_time: Duration,
    pub peers: Option<(Recipient<FetchHead>, Recipient<FetchHeaders>, Recipient<GetNetInfo>)>,
    /// `None` if the key never changes.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
}

/// The result of one search.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub(super) finding: Finding,
    /// The header behind the finding.
    pub(super) header: Option<HeaderSeen>,
    /// The first DA height that is unread, or that has a finding.
    pub(super) next: DaHeight,
    pub(super) head: Option<DaHead>,
    pub(super) is_pruned: bool,
}

impl Search {
    /// Keeps the gravest finding.
    fn add(&mut self, finding: Finding, header: HeaderSeen) {
        match (&self.finding, &finding) {
            (_, Finding::Clear) | (Finding::Conflict(_), _) => {}
            (Finding::Signed(known), Finding::Signed(height)) if known >= height => {}
            _ => (self.finding, self.header) = (finding, Some(header)),
        }
    }
}

/// Returns the height of the last block in the log, or else the tip.
pub(super) fn log_end(store: &Store) -> Height {
    store.log().highest_block().unwrap_or_default().max(store.reader().tip().height)
}

impl Sources {
    /// Returns the DA height of the last recorded header. Headers are posted in order, so no later one is below it.
    pub(super) fn last_posted(&self) -> DaHeight {
        let reader = self.store.reader();
        let progress = reader.da_progress();
        let place =
            reader.da_height(Lane::Header, progress.headers).ok().flatten().filter(|place| place.0 > 0);
        place.unwrap_or(progress.da_height.max(reader.genesis().da_start_height))
    }

    /// Reads some DA blocks from `from` on. The finding is `Pending` if more are left.
    pub(super) async fn search_da(self, from: DaHeight, now: Timestamp, is_urgent: bool) -> Search {
        let mut search = Search { next: from, ..Search::default() };
        if let Err(reason) = self.read_da(&mut search, now, is_urgent).await
            && search.header.is_none()
        {
            search.finding = Finding::Unknown(reason);
        }
        search
    }

    async fn read_da(&self, search: &mut Search, now: Timestamp, is_urgent: bool) -> Result<(), String> {
        let head = self.head.send(GetDaHead).timeout(REPLY_WITHIN).await;
        let head = head.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let (newest, known) = (head.height.0, self.last_posted().0);
        search.head = Some(head);
        // A genesis may name the first DA block before that exists.
        if newest.max(1) < known && self.store.reader().tip().height > Height(0) {
            return Err(format!("the DA node is at block {newest}, but the chain has reached block {known}"));
        }
        if search.next.0 == 0 {
            // The genesis has no DA height. Its age bounds the search, because no public layer has a block per second.
            let age = now.max(head.time).distance(self.store.reader().genesis().start_time);
            search.next.0 = newest.saturating_sub(STEP + age.as_secs()).max(1);
        }
        // A layer that was reset counts from the beginning again.
        search.next.0 = search.next.0.min(newest.saturating_add(1));
        let get = async |height| {
            let get = GetBlobs { height: DaHeight(height), namespaces: vec![self.namespace] };
            (height, self.blobs.send(get).timeout(REPLY_WITHIN).await)
        };
        let heights = search.next.0..=newest.min(search.next.0.saturating_add(STEP));
        let in_flight =
            if is_urgent { IN_FLIGHT } else { (heights.clone().count() / BLOCKS_PER_CONNECTION).max(1) };
        let mut blocks = pin!(futures::stream::iter(heights).map(get).buffered(in_flight));
        while let Some((height, blobs)) = blocks.next().await {
            let blobs = match blobs.map_err(|error| error.to_string())? {
                Ok(blobs) => blobs,
                // The newest blocks can still show that the chain has continued.
                Err(DaError::Pruned(_)) if search.header.is_none() => {
                    (search.is_pruned, search.next.0) = (true, (height + 1).max(newest.saturating_sub(STEP)));
                    return Ok(());
                }
                Err(error) => return Err(error.to_string()),
            };
            for envelope in blobs.iter().filter_map(|blob| DaHeaderEnvelope::decode(&blob.data).ok()) {
                let finding = self.examine(&envelope.signed).await?;
                search.add(finding, HeaderSeen::new(envelope.signed, format!("DA block {height}")));
            }
            match search.finding {
                Finding::Pending => search.next.0 = height + 1,
                Finding::Signed(signed) if signed <= log_end(&self.store) => {}
                _ => return Ok(()),
            }
        }
        if search.next.0 > newest {
            search.finding = Finding::Clear;
        }
        Ok(())
    }

    /// Examines the peers' newest headers. While `is_patient`, it waits for all configured peers to connect.
    pub(super) async fn search_peers(self, is_patient: bool) -> Search {
        let mut search = Search { finding: Finding::Clear, ..Search::default() };
        let Some((heads, headers, net)) = &self.peers else { return search };
        if is_patient {
            let net = net.send(GetNetInfo).timeout(REPLY_WITHIN).await.unwrap_or_default();
            if !net.waiting_for.is_empty() || net.peers.iter().any(|peer| !peer.serves) {
                return Search::default();
            }
        }
        let heads = heads.send(FetchHead).timeout(REPLY_WITHIN).await.ok().and_then(Result::ok);
        let (mut heads, from) = (heads.unwrap_or_default(), log_end(&self.store).next());
        // After a rotation the newest header has a key that this node cannot judge, but the next header has not.
        if heads.iter().any(|head| head.item.signed.header.height > from) {
            let next = headers.send(FetchHeaders { from, count: 1 }).timeout(PATIENCE).await;
            heads.extend(next.ok().and_then(Result::ok).unwrap_or_default());
        }
        for head in heads {
            let Ok(finding) = self.examine(&head.item.signed).await else { return Search::default() };
            search.add(finding, HeaderSeen::new(head.item.signed.clone(), format!("peer {}", head.peer)));
        }
        search
    }

    /// Compares a header with the chain. Only the key of the next block counts: a retired key can sign anything, and
    /// a later key takes over only after a block of this one.
    async fn examine(&self, signed: &SignedHeader) -> Result<Finding, String> {
        let (reader, header) = (self.store.reader(), &signed.header);
        let (tip, key) = (reader.tip().height, &header.proposer_address);
        if header.chain_id != reader.chain_id() {
            return Ok(Finding::Clear);
        }
        let finding = match reader.header(header.height).map_err(|error| error.to_string())? {
            Some(own) if own.proposer_address == key && own.hash() != header.hash() => {
                Finding::Conflict(header.height)
            }
            None if header.height > tip => Finding::Signed(header.height),
            Some(_) | None => return Ok(Finding::Clear),
        };
        let named = match self.next_proposer.as_ref().filter(|_| tip >= reader.initial_height()) {
            Some(engine) => engine
                .send(GetNextProposer { after: tip })
                .timeout(REPLY_WITHIN)
                .await
                .ok()
                .and_then(Result::ok),
            None => Some(None),
        };
        let is_tip_key = reader.tip_proposer().map_err(|error| error.to_string())? == key;
        let counts = match named {
            Some(Some(next)) => next.0[..] == key[..],
            Some(None) => is_tip_key,
            // Until the engine has executed the tip, any key of the cluster may be next.
            None => is_tip_key || (header.height > tip && reader.signer_of(key).is_some()),
        };
        Ok(if counts && signed.verify_signer().is_ok() { finding } else { Finding::Clear })
    }
}
