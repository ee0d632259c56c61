//! Searches DA, the peers and the members' evidence for headers that the key has signed and the chain lacks.

use std::time::Duration;

use actix::Recipient;
use baton_messages::chain::{DaHeaderEnvelope, P2pSignedHeader, SignedHeader};
use baton_messages::command::Lane;
use baton_messages::da::{Blob, DaError, DaHead, GetBlobs, GetDaHead, HasMempool, Namespace, SubmitBlobs};
use baton_messages::engine::GetNextProposer;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::p2p::{FetchByHash, FetchHead, FetchHeaders, FromPeer, GetNetInfo, Item};
use baton_messages::tips::{DaEvidence, HeaderSeen};
use baton_messages::types::{DaHeight, Grant, Hash, Height, Timestamp};
use baton_messages::wire::p2p::Service;
use baton_storage::Store;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::verdict::{Finding, PATIENCE};
use crate::availability::da_network::MARKERS;
use crate::availability::da_reader::DaReader;

/// Number of DA blocks in one search, and the number of concurrent requests.
const STEP: u64 = 256;
const IN_FLIGHT: usize = 8;
/// Number of unread DA blocks that justify one more connection, if no start waits for the search.
const BLOCKS_PER_CONNECTION: usize = 32;
pub(super) const REPLY_WITHIN: Duration = Duration::from_secs(70);
/// Time for which a refused request for the head is repeated, and the pause between attempts.
const HEAD_RETRIES_FOR: Duration = Duration::from_millis(300);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Number of gaps that are retried. The later ones are read again once one of these has closed.
const MAX_GAPS: usize = 4;
/// Duration from which a retry of the gaps is too slow for every search.
const SLOW_RETRY: Duration = Duration::from_secs(1);

/// The places outside the cluster that may know later blocks.
#[derive(Clone, Debug)]
pub struct Sources {
    pub store: Store,
    pub head: Recipient<GetDaHead>,
    pub blobs: Recipient<GetBlobs>,
    pub submit: Recipient<SubmitBlobs>,
    pub mempool: Option<Recipient<HasMempool>>,
    /// The namespace of headers.
    pub namespace: Namespace,
    pub da_block_time: Duration,
    pub peers: Option<(Recipient<FetchHead>, Recipient<FetchHeaders>, Recipient<GetNetInfo>)>,
    pub by_hash: Option<Recipient<FetchByHash>>,
    /// `None` if the key never changes.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
}

/// The newest block of a DA node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Head {
    pub(super) block: DaHead,
    /// Whether the DA node follows a network that makes blocks by itself.
    pub(super) is_network: bool,
}

/// The progress of the searches on DA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    /// The first unread DA height.
    pub(super) next: DaHeight,
    /// The first heights that were skipped, and the reasons. A search retries them, and continues there on success.
    pub(super) gaps: Vec<(DaHeight, DaError)>,
    /// The DA height of the last recorded header, as of the last search. It falls when the chain changes its network.
    last_posted: DaHeight,
    /// Whether the last retry was slow. Only a search that can reach the head repeats it then.
    has_slow_gap: bool,
    /// Whether the last search reached the head. Until then, production may wait for the next one.
    is_at_head: bool,
    /// Whether the store has had no block at the start of any search so far.
    is_of_empty_store: bool,
    /// The first DA height with a finding, and the gravest header since. Once the chain has that header, the search
    /// returns to that height, because the key that counts may have changed.
    pub(super) found: Option<(DaHeight, SignedHeader)>,
}

impl Cursor {
    fn rewind(&mut self, to: DaHeight) {
        self.next = self.next.min(to);
        self.gaps.retain(|(height, _)| *height < to);
    }
}

/// The point at which a search on DA has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Reach {
    /// More blocks are left.
    #[default]
    Part,
    Head,
    /// No later block can show anything graver.
    Conflict,
    Failure,
}

/// The result of one search.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub(super) finding: Finding,
    /// The header behind the finding.
    pub(super) header: Option<HeaderSeen>,
    pub(super) cursor: Cursor,
    pub(super) reach: Reach,
}

impl Search {
    /// Keeps the gravest finding.
    pub(super) fn add(&mut self, finding: Finding, header: HeaderSeen) {
        match (&self.finding, &finding) {
            (_, Finding::Clear) | (Finding::Conflict(_), _) => {}
            (Finding::Signed(known), Finding::Signed(height)) if known >= height => {}
            _ => {
                self.finding = finding;
                self.header = Some(header);
            }
        }
    }
}

/// Returns the height of the last block in the log, or else the tip.
pub(super) fn log_end(store: &Store) -> Height {
    store.log().highest_block().unwrap_or_default().max(store.reader().tip().height)
}

impl Sources {
    /// Returns the DA height of the last recorded header. Headers are posted in order, so no later one is below it.
    fn last_posted(&self) -> DaHeight {
        let reader = self.store.reader();
        // A new network counts from the first header that is posted there again. Before that, it proves nothing.
        if let Ok(Some(_)) = reader.moved_after()
            && let Ok(place @ DaHeight(1..)) = reader.last_da_height()
        {
            return place;
        }
        let progress = reader.da_progress();
        let place =
            reader.da_height(Lane::Header, progress.headers).ok().flatten().filter(|place| place.0 > 0);
        place.unwrap_or(progress.da_height.max(reader.genesis().da_start_height))
    }

    /// Identifies what a search looks for. A later block may change the key that counts.
    fn search_id(&self) -> Hash {
        Hash::of(&[&self.store.reader().tip().hash.0[..], &self.namespace.0].concat())
    }

    /// Returns the first DA height that may have an unknown header.
    fn first_unsearched(&self) -> DaHeight {
        self.last_posted().max(self.store.da_searched(self.search_id()).unwrap_or_default())
    }

    /// Returns the age that the head of a current DA node can have.
    pub(super) fn usual_head_age(&self) -> Duration {
        self.da_block_time.saturating_mul(3).saturating_add(PATIENCE)
    }

    /// Returns the cursor of a new search.
    pub(super) fn first_cursor(&self) -> Cursor {
        Cursor {
            next: self.first_unsearched(),
            last_posted: self.last_posted(),
            is_of_empty_store: self.store.reader().tip().height == Height(0),
            ..Cursor::default()
        }
    }

    /// Returns whether the store has received a Raft snapshot since it was empty for `cursor`.
    fn has_joined(&self, cursor: &Cursor) -> bool {
        let reader = self.store.reader();
        cursor.is_of_empty_store
            && reader.tip().height > Height(0)
            && matches!(reader.hash(reader.initial_height()), Ok(None))
    }

    /// Saves that DA has no unknown header below `next`, if that spares a restart a whole search.
    pub(super) async fn save_progress(self, next: DaHeight) {
        if next.0 > self.first_unsearched().0.saturating_add(STEP) {
            // The store reports its own failures.
            let _ = self.store.save_da_searched(self.search_id(), next).await;
        }
    }

    /// Requests the DA node's head. A rate limit must not look like an outage, so a refusal is retried.
    pub(super) async fn da_head(self) -> Result<Head, String> {
        let began = Instant::now();
        let block = loop {
            match self.head.send(GetDaHead).timeout(REPLY_WITHIN).await.map_err(|error| error.to_string())? {
                Err(_) if began.elapsed() < HEAD_RETRIES_FOR => sleep(RETRY_PAUSE).await,
                head => break head.map_err(|error| error.to_string())?,
            }
        };
        let is_network = match &self.mempool {
            Some(da) => da.send(HasMempool).timeout(REPLY_WITHIN).await.map_err(|error| error.to_string())?,
            None => false,
        };
        Ok(Head { block, is_network })
    }

    /// Posts a blob that was never posted before, and returns its DA height.
    pub(super) async fn post_marker(self, now: Timestamp) -> Result<DaHeight, String> {
        let unique =
            Hash::of(&[&self.store.identity().storage.as_bytes()[..], &now.0.to_le_bytes()].concat());
        let blobs = vec![Blob { namespace: Namespace::of(MARKERS), data: unique.to_bytes() }];
        // No grant of this node has a later term, and no future grant an earlier one.
        let grant = Grant { term: self.store.reader().applied().map(|(_, term)| term).unwrap_or_default() };
        let posted = self.submit.send(SubmitBlobs { grant, blobs }).timeout(REPLY_WITHIN).await;
        posted.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }

    /// Reads some DA blocks, and stops at a header above `logged`.
    pub(super) async fn search_da(
        self,
        head: Result<Head, String>,
        cursor: Cursor,
        logged: Height,
        now: Timestamp,
        is_urgent: bool,
    ) -> Search {
        let mut search = Search { cursor, ..Search::default() };
        let reach = async { self.read_da(&mut search, head?.block, logged, now, is_urgent).await }.await;
        if search.header.is_none() {
            let gaps = &search.cursor.gaps;
            search.finding = match (&reach, gaps.iter().find(|(_, gap)| !matches!(gap, DaError::Pruned(_)))) {
                (Err(reason), _) => Finding::Unknown(reason.clone()),
                (Ok(Reach::Head), Some((height, error))) => {
                    Finding::Unknown(format!("DA block {height} is unreadable: {error}"))
                }
                (Ok(Reach::Head), None) if gaps.is_empty() => Finding::Clear,
                (Ok(Reach::Head), None) => Finding::Pruned,
                (Ok(_), _) => Finding::Pending,
            };
        }
        search.reach = reach.unwrap_or(Reach::Failure);
        search.cursor.is_at_head = search.reach == Reach::Head;
        search
    }

    async fn read_da(
        &self,
        search: &mut Search,
        head: DaHead,
        logged: Height,
        now: Timestamp,
        is_urgent: bool,
    ) -> Result<Reach, String> {
        let newest = head.height.0;
        let known = self.last_posted().0;
        if std::mem::replace(&mut search.cursor.last_posted, DaHeight(known)).0 > known {
            search.cursor.rewind(DaHeight(known));
        }
        // A genesis may name the first DA block before that exists.
        if newest.max(1) < known && self.store.reader().tip().height > Height(0) {
            return Err(format!("the DA node is at block {newest}, but the chain has reached block {known}"));
        }
        if let Some((first, signed)) = search.cursor.found.clone() {
            search.add(self.examine(&signed).await?, HeaderSeen::new(signed, "DA".to_owned()));
            if search.header.is_none() || first > head.height {
                search.finding = Finding::Pending;
                search.header = None;
                search.cursor.found = None;
                search.cursor.rewind(first);
            }
        }
        let da = DaReader::new(&self.blobs, &[self.namespace], REPLY_WITHIN);
        let cursor = &mut search.cursor;
        if self.store.reader().tip().height > Height(0) {
            // A new member has no old headers to compare. It continues where it would after a restart.
            if self.has_joined(cursor) {
                cursor.next = cursor.next.max(self.last_posted());
            }
            cursor.is_of_empty_store = false;
        }
        if cursor.next.0 == 0 {
            // The genesis has no DA height. Its age bounds the search, because no public layer has a block per second.
            let age = now.max(head.time).distance(self.store.reader().genesis().start_time);
            cursor.next.0 = newest.saturating_sub(STEP + age.as_secs()).max(1);
        }
        if (!cursor.has_slow_gap || newest <= cursor.next.0.saturating_add(STEP))
            && !planted(Mutation::GapStays)
        {
            let began = Instant::now();
            let within = if cursor.is_at_head { REPLY_WITHIN } else { PATIENCE };
            let once = DaReader::new(&self.blobs, &[self.namespace], within).without_retries();
            let retried = join_all(cursor.gaps.iter().map(|(height, _)| once.block(*height))).await;
            cursor.has_slow_gap = began.elapsed() >= SLOW_RETRY;
            if let Some(closed) = retried.iter().position(Result::is_ok) {
                cursor.rewind(cursor.gaps[closed].0);
            }
        }
        // A layer that was reset counts from the beginning again.
        cursor.rewind(DaHeight(newest.saturating_add(1)));
        let from = cursor.next;
        let heights = cursor.next.0..=newest.min(cursor.next.0.saturating_add(STEP));
        let in_flight =
            if is_urgent { IN_FLIGHT } else { (heights.clone().count() / BLOCKS_PER_CONNECTION).max(1) };
        let mut blocks = da.blocks(heights, in_flight);
        while !search.finding.refutes(logged)
            && !self.has_joined(&search.cursor)
            && let Some((height, blobs)) = blocks.next().await
        {
            let blobs = match blobs {
                Ok(blobs) => blobs,
                // The later blocks can still show that the chain has continued.
                Err(error) => {
                    let cursor = &mut search.cursor;
                    let is_failing =
                        !cursor.gaps.is_empty() && height == from && !matches!(error, DaError::Pruned(_));
                    cursor.next = match error {
                        DaError::Pruned(_) if planted(Mutation::SkipAbovePruned) => {
                            DaHeight(newest.saturating_sub(STEP).max(height.0 + 1))
                        }
                        DaError::Pruned(_) => {
                            da.tail(height, head.height).await.map_err(|error| error.to_string())?
                        }
                        DaError::FromTheFuture(_) => return Err(error.to_string()),
                        _ => DaHeight(height.0 + 1),
                    };
                    cursor.gaps.push((height, error.clone()));
                    cursor.gaps.truncate(MAX_GAPS);
                    return if is_failing { Err(error.to_string()) } else { Ok(Reach::Part) };
                }
            };
            for envelope in blobs.iter().filter_map(|blob| DaHeaderEnvelope::decode(&blob.data).ok()) {
                let finding = self.examine(&envelope.signed).await?;
                search.add(finding, HeaderSeen::new(envelope.signed, format!("DA block {height}")));
            }
            let first = search.cursor.found.as_ref().map_or(height, |(first, _)| height.min(*first));
            search.cursor.found = search.header.as_ref().map(|seen| (first, (*seen.signed).clone()));
            search.cursor.next.0 = height.0 + 1;
        }
        Ok(match search.finding {
            Finding::Conflict(_) => Reach::Conflict,
            _ if search.cursor.next.0 > newest => Reach::Head,
            _ => Reach::Part,
        })
    }

    /// Examines what the DA nodes of other members have shown. The finding is `Clear` if one of them shows nothing
    /// that this node's log lacks. `known` is the last search's header, whose member may be gone.
    pub(super) async fn search_members(&self, shown: &[DaEvidence], known: Option<HeaderSeen>) -> Search {
        let mut search = Search::default();
        let end = log_end(&self.store);
        let shown = if planted(Mutation::DeafToEvidence) { &[][..] } else { shown };
        let headers = shown.iter().filter_map(|evidence| evidence.header.clone());
        for seen in headers.map(|signed| HeaderSeen::new(signed, "a member".to_owned())).chain(known.clone())
        {
            let Ok(finding) = self.examine(&seen.signed).await else {
                return Search { header: known, ..Search::default() };
            };
            search.add(finding, seen);
        }
        search.finding = match search.finding {
            finding if finding.refutes(end) => finding,
            _ if shown.iter().any(|evidence| evidence.is_pending) => Finding::Pending,
            _ if shown.iter().any(|evidence| evidence.is_highest) => Finding::Clear,
            _ => Finding::Unknown(String::new()),
        };
        search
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
        let mut heads = heads.unwrap_or_default();
        let from = log_end(&self.store).next();
        // After a rotation the newest header has a key that this node cannot judge, but the next header has not.
        if heads.iter().any(|head| head.item.signed.header.height > from) {
            let next = headers.send(FetchHeaders { from, count: 1 }).timeout(PATIENCE);
            let (next, kept) = futures::join!(next, self.header_of_next_key());
            heads.extend(next.ok().and_then(Result::ok).unwrap_or_default());
            heads.extend(kept);
        }
        for head in heads {
            let Ok(finding) = self.examine(&head.item.signed).await else { return Search::default() };
            search.add(finding, HeaderSeen::new(head.item.signed.clone(), format!("peer {}", head.peer)));
        }
        search
    }

    /// Requests the header that peers keep of the next block's key, once they have deleted that block's own header.
    async fn header_of_next_key(&self) -> Option<FromPeer<P2pSignedHeader>> {
        let reader = self.store.reader();
        let named = self.named_proposer(reader.tip().height).await.flatten();
        let address = named.map(Hash::to_bytes).or_else(|| reader.tip_proposer().ok())?;
        let request = self.by_hash.as_ref()?.send(FetchByHash { service: Service::Headers, hash: address });
        let Ok(Ok((peer, Item::Header(item)))) = request.timeout(PATIENCE).await else { return None };
        Some(FromPeer { peer, item })
    }

    /// Returns the engine's reply on the proposer after `tip`, or `None` if it has none now.
    async fn named_proposer(&self, tip: Height) -> Option<Option<Hash>> {
        match &self.next_proposer {
            Some(engine) if tip >= self.store.reader().initial_height() => {
                engine.send(GetNextProposer { after: tip }).timeout(REPLY_WITHIN).await.ok()?.ok()
            }
            _ => Some(None),
        }
    }

    /// Compares a header with the chain. Only the key of the next block counts: a retired key can sign anything, and
    /// a later key takes over only after a block of this one.
    pub(super) async fn examine(&self, signed: &SignedHeader) -> Result<Finding, String> {
        let reader = self.store.reader();
        let header = &signed.header;
        let tip = reader.tip().height;
        let key = &header.proposer_address;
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
        let named = self.named_proposer(tip).await;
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
