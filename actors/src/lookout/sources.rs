//! Searches DA, the peers and the members' evidence for headers that the key has signed and the chain lacks.

use std::time::Duration;

use actix::Recipient;
use baton_messages::chain::{DaHeaderEnvelope, SignedHeader};
use baton_messages::command::Lane;
use baton_messages::da::{DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::engine::GetNextProposer;
use baton_messages::p2p::{FetchHead, FetchHeaders, GetNetInfo};
use baton_messages::tips::{HeaderSeen, MemberTip};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use baton_storage::Store;
use futures::StreamExt;

use super::verdict::{Finding, PATIENCE};
use crate::da_reader::DaReader;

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

/// The progress of the searches on DA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    /// The first DA height that is unread, or that has a finding.
    pub(super) next: DaHeight,
    /// The first height that was skipped, and the reason. Each search retries it, and continues there on success.
    pub(super) gap: Option<(DaHeight, DaError)>,
}

/// The result of one search.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub(super) finding: Finding,
    /// The header behind the finding.
    pub(super) header: Option<HeaderSeen>,
    pub(super) cursor: Cursor,
    pub(super) head: Option<DaHead>,
    /// Whether the blocks behind the header were read too.
    pub(super) is_highest: bool,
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
    fn last_posted(&self) -> DaHeight {
        let reader = self.store.reader();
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
    pub(super) fn first_unsearched(&self) -> DaHeight {
        self.last_posted().max(self.store.da_searched(self.search_id()).unwrap_or_default())
    }

    /// Saves that DA has no unknown header below `next`, if that spares a restart a whole search.
    pub(super) async fn save_progress(self, next: DaHeight) {
        if next.0 > self.first_unsearched().0.saturating_add(STEP) {
            // The store reports its own failures.
            let _ = self.store.save_da_searched(self.search_id(), next).await;
        }
    }

    /// Reads some DA blocks, and stops at a header above `logged`. The finding is `Pending` if more are left.
    pub(super) async fn search_da(
        self,
        cursor: Cursor,
        logged: Height,
        now: Timestamp,
        is_urgent: bool,
    ) -> Search {
        let mut search = Search { cursor, ..Search::default() };
        if let Err(reason) = self.read_da(&mut search, logged, now, is_urgent).await
            && search.header.is_none()
        {
            search.finding = Finding::Unknown(reason);
        }
        search
    }

    async fn read_da(
        &self,
        search: &mut Search,
        logged: Height,
        now: Timestamp,
        is_urgent: bool,
    ) -> Result<(), String> {
        let head = self.head.send(GetDaHead).timeout(REPLY_WITHIN).await;
        let head = head.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let (newest, known) = (head.height.0, self.last_posted().0);
        search.head = Some(head);
        // A genesis may name the first DA block before that exists.
        if newest.max(1) < known && self.store.reader().tip().height > Height(0) {
            return Err(format!("the DA node is at block {newest}, but the chain has reached block {known}"));
        }
        let (da, cursor) = (DaReader::new(&self.blobs, &[self.namespace], REPLY_WITHIN), &mut search.cursor);
        if cursor.next.0 == 0 {
            // The genesis has no DA height. Its age bounds the search, because no public layer has a block per second.
            let age = now.max(head.time).distance(self.store.reader().genesis().start_time);
            cursor.next.0 = newest.saturating_sub(STEP + age.as_secs()).max(1);
        }
        if let Some((skipped, _)) = cursor.gap
            && da.clone().without_retries().block(skipped).await.is_ok()
        {
            *cursor = Cursor { next: skipped, gap: None };
        }
        // A layer that was reset counts from the beginning again.
        cursor.next.0 = cursor.next.0.min(newest.saturating_add(1));
        let (from, heights) = (cursor.next, cursor.next.0..=newest.min(cursor.next.0.saturating_add(STEP)));
        let in_flight =
            if is_urgent { IN_FLIGHT } else { (heights.clone().count() / BLOCKS_PER_CONNECTION).max(1) };
        let mut blocks = da.blocks(heights, in_flight);
        while let Some((height, blobs)) = blocks.next().await {
            let blobs = match blobs {
                Ok(blobs) => blobs,
                Err(_) if search.header.is_some() => return Ok(()),
                // The later blocks can still show that the chain has continued.
                Err(error) => {
                    let is_stuck = search.cursor.gap.is_some() && height == from;
                    search.cursor.next = match error {
                        DaError::Pruned(_) => {
                            da.tail(height, head.height).await.map_err(|error| error.to_string())?
                        }
                        DaError::FromTheFuture(_) => return Err(error.to_string()),
                        _ => DaHeight(height.0 + 1),
                    };
                    let is_failing = is_stuck && !matches!(error, DaError::Pruned(_));
                    search.cursor.gap.get_or_insert((height, error.clone()));
                    return if is_failing { Err(error.to_string()) } else { Ok(()) };
                }
            };
            for envelope in blobs.iter().filter_map(|blob| DaHeaderEnvelope::decode(&blob.data).ok()) {
                let finding = self.examine(&envelope.signed).await?;
                search.add(finding, HeaderSeen::new(envelope.signed, format!("DA block {height}")));
            }
            match search.finding {
                Finding::Pending => search.cursor.next.0 = height.0 + 1,
                Finding::Signed(signed) if signed <= logged => {}
                _ => return Ok(()),
            }
        }
        search.is_highest = search.cursor.gap.is_none();
        if search.cursor.next.0 > newest {
            search.finding = match &search.cursor.gap {
                None => Finding::Clear,
                Some((_, DaError::Pruned(_))) => Finding::Pruned,
                Some((height, error)) => {
                    Finding::Unknown(format!("DA block {height} is unreadable: {error}"))
                }
            };
        }
        Ok(())
    }

    /// Examines what the DA nodes of other members have shown. The finding is `Clear` if one of them shows nothing
    /// that this node's log lacks. `known` is the last search's header, whose member may be gone.
    pub(super) async fn search_members(&self, members: &[MemberTip], known: Option<HeaderSeen>) -> Search {
        let (mut search, end) = (Search::default(), log_end(&self.store));
        let shown = || members.iter().filter_map(|member| member.evidence.as_ref());
        let headers = shown().filter_map(|evidence| evidence.header.clone());
        for seen in headers.map(|signed| HeaderSeen::new(signed, "a member".to_owned())).chain(known.clone())
        {
            let Ok(finding) = self.examine(&seen.signed).await else {
                return Search { header: known, ..Search::default() };
            };
            search.add(finding, seen);
        }
        search.finding = match search.finding {
            finding if finding.refutes(end) => finding,
            _ if shown().any(|evidence| evidence.is_pending) => Finding::Pending,
            _ if shown().any(|evidence| evidence.is_highest) => Finding::Clear,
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
