//! Scheduler that fetches one long range of items, such as headers, from several peers in parallel.
//!
//! The range is split into pieces. In this module, a piece is a sub-range that is small enough for one
//! request. Pieces are assigned to the best peers, with a limit on the requests in flight. If a peer is slow,
//! its piece is also requested from a second peer. If a peer fails or has nothing, other peers are tried, up
//! to a limit.
//!
//! The result starts at the first height of the range and ends before the first missing item. This module
//! does no I/O: the p2p actor sends the requests and validates the replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use baton_messages::p2p::{FetchError, FromPeer, PeerId};
use baton_messages::types::Height;
pub use baton_ports::p2p::RangeLimits as Config;
use tokio::time::Instant;

use super::network::{AskId, LONGEST_REPLY};

/// The failure reason for a request that timed out.
const LATE: &str = "no response in time";

/// A request to send to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    /// The request ID.
    pub id: AskId,
    /// The peer to query.
    pub peer: PeerId,
    /// The first height.
    pub from: Height,
    /// The number of items.
    pub amount: u64,
}

#[derive(Debug)]
struct Piece<T> {
    from: Height,
    /// Number of items still missing.
    left: u64,
    items: Vec<FromPeer<T>>,
    /// Peers that had nothing, failed or sent invalid items since this piece last made progress.
    tried: BTreeSet<PeerId>,
    /// Whether the piece was abandoned because no peer supplied the remaining items.
    ended: bool,
}

#[derive(Clone, Debug)]
struct Open {
    piece: usize,
    peer: PeerId,
    /// The first requested height.
    from: Height,
    /// The number of requested items.
    amount: u64,
    since: Instant,
    /// Whether the same items were also requested from another peer.
    hedged: bool,
}

/// The state of one range fetch.
#[derive(Debug)]
pub(crate) struct Range<T> {
    config: Config,
    pieces: Vec<Piece<T>>,
    open: BTreeMap<AskId, Open>,
    queried_peers: BTreeSet<PeerId>,
    bytes: usize,
    began: Instant,
    last_error: Option<String>,
    detects_stalls: bool,
}

impl<T> Range<T> {
    /// Creates a fetch for `count` items starting at `from`. `count` must be at least one.
    #[must_use]
    pub(crate) fn new(config: Config, from: Height, count: u64, now: Instant) -> Self {
        let mut pieces = vec![];
        let mut next = from.0;
        let end = from.0.saturating_add(count);
        while next < end {
            let left = config.piece.min(end - next);
            pieces.push(Piece {
                from: Height(next),
                left,
                items: vec![],
                tried: BTreeSet::new(),
                ended: false,
            });
            next += left;
        }
        Self {
            config,
            pieces,
            open: BTreeMap::new(),
            queried_peers: BTreeSet::new(),
            bytes: 0,
            began: now,
            last_error: None,
            detects_stalls: false,
        }
    }

    /// Sets whether the network adapter fails a reply that has stopped moving.
    pub(super) fn with_stall_detection(self, detects_stalls: bool) -> Self {
        Self { detects_stalls, ..self }
    }

    /// Returns whether the timeouts are suspended, because the first item may still be arriving over a slow link.
    /// A retry would take just as long.
    fn awaits_first_item(&self, now: Instant) -> bool {
        self.detects_stalls
            && self.pieces.first().is_some_and(|piece| piece.items.is_empty())
            && now < self.began + LONGEST_REPLY
    }

    /// Returns the requests to send now.
    ///
    /// `peers` lists the serving peers, best first, each with its number of free request slots. `id`
    /// generates request IDs.
    pub(crate) fn questions(
        &mut self,
        peers: &[(PeerId, usize)],
        now: Instant,
        mut id: impl FnMut() -> AskId,
    ) -> Vec<Question> {
        let mut questions = vec![];
        // Count the requests per peer in this round, to spread the load.
        let mut given: BTreeMap<PeerId, usize> = BTreeMap::new();
        while self.open.len() < self.config.window {
            let Some((piece, slow_request)) = self.next_piece(now) else { break };
            let busy: BTreeSet<&PeerId> =
                self.open.values().filter(|open| open.piece == piece).map(|open| &open.peer).collect();
            let tried = &self.pieces[piece].tried;
            let fit = peers.iter().enumerate().map(|(rank, (peer, room))| {
                let given = given.get(peer).copied().unwrap_or(0);
                (given, rank, peer, *room)
            });
            let mut fit =
                fit.filter(|(.., peer, _)| !tried.contains(*peer) && !busy.contains(*peer)).peekable();
            let has_candidate = fit.peek().is_some();
            let best =
                fit.filter(|(given, .., room)| given < room).min_by_key(|(given, rank, ..)| (*given, *rank));
            let Some((.., peer, _)) = best else {
                match slow_request {
                    // All suitable peers are busy.
                    _ if has_candidate => break,
                    // No other peer is available, so keep waiting for the slow one.
                    Some(slow) => self.mark_hedged(slow),
                    None => self.end_piece(piece),
                }
                continue;
            };
            *given.entry(peer.clone()).or_default() += 1;
            if let Some(slow) = slow_request {
                self.mark_hedged(slow);
            }
            let Piece { from, left, .. } = self.pieces[piece];
            let question = Question { id: id(), peer: peer.clone(), from, amount: left };
            let open = Open { piece, peer: peer.clone(), from, amount: left, since: now, hedged: false };
            self.open.insert(question.id, open);
            self.queried_peers.insert(peer.clone());
            questions.push(question);
        }
        questions
    }

    /// Returns the next piece to request. If a slow request for that piece is in flight, also returns its ID.
    fn next_piece(&self, now: Instant) -> Option<(usize, Option<AskId>)> {
        let full = self.bytes >= self.config.max_bytes;
        for (number, piece) in self.pieces.iter().enumerate() {
            if piece.ended {
                // This piece was abandoned. The result ends at its first missing item, so later pieces are
                // useless.
                return None;
            }
            if piece.left == 0 {
                continue;
            }
            let mut open = self.open.iter().filter(|(_, open)| open.piece == number).peekable();
            if open.peek().is_none() {
                return (!full && self.may_fit(number)).then_some((number, None));
            }
            let slow = open.find(|(_, open)| !open.hedged && open.since + self.config.slow_after <= now);
            if let Some((id, _)) = slow {
                return Some((number, Some(*id)));
            }
        }
        None
    }

    /// Estimates from the average item size whether this piece's next item lies within the first `max_bytes`
    /// of the range.
    ///
    /// A piece beyond that limit is not requested, because it would use up memory that earlier pieces need.
    fn may_fit(&self, piece: usize) -> bool {
        let items: usize = self.pieces.iter().map(|piece| piece.items.len()).sum();
        let before =
            self.pieces[..piece].iter().map(|piece| piece.items.len() as u64 + piece.left).sum::<u64>()
                + self.pieces[piece].items.len() as u64;
        let each = self.bytes.checked_div(items).unwrap_or_default().max(1);
        before <= (self.config.max_bytes / each) as u64
    }

    fn mark_hedged(&mut self, id: AskId) {
        if let Some(open) = self.open.get_mut(&id) {
            open.hedged = true;
        }
    }

    fn end_piece(&mut self, piece: usize) {
        self.pieces[piece].ended = true;
    }

    /// Returns the peer, first height and item count of a request in flight.
    #[must_use]
    pub(crate) fn asked(&self, id: AskId) -> Option<(PeerId, Height, u64)> {
        self.open.get(&id).map(|open| (open.peer.clone(), open.from, open.amount))
    }

    /// Records the reply to a request. `items` is empty if the peer had nothing.
    pub(crate) fn answered(&mut self, id: AskId, items: Vec<Arc<T>>, bytes: usize) {
        let Some(Open { piece, peer, from, .. }) = self.open.remove(&id) else { return };
        let tries = self.config.tries;
        let piece = &mut self.pieces[piece];
        if items.is_empty() {
            piece.tried.insert(peer);
            piece.ended |= piece.left > 0 && piece.tried.len() >= tries;
            return;
        }
        // Another peer may already have delivered the first items of this reply, so skip those.
        let known = usize::try_from(piece.from.0 - from.0).unwrap_or(usize::MAX);
        let fresh = items.len().saturating_sub(known) as u64;
        if fresh == 0 || fresh > piece.left {
            // The reply is useless, so try other peers before this one again.
            piece.tried.insert(peer);
            piece.ended |= piece.left > 0 && piece.tried.len() >= tries;
            return;
        }
        let given = items.into_iter().skip(known).map(|item| FromPeer { peer: peer.clone(), item });
        piece.items.extend(given);
        piece.from = Height(piece.from.0 + fresh);
        piece.left -= fresh;
        piece.ended = false;
        piece.tried.clear();
        self.bytes += bytes;
    }

    /// Records that a request failed, timed out or returned invalid items.
    pub(crate) fn failed(&mut self, id: AskId, reason: &str) {
        let Some(Open { piece, peer, .. }) = self.open.remove(&id) else { return };
        let tries = self.config.tries;
        let piece = &mut self.pieces[piece];
        piece.tried.insert(peer);
        piece.ended |= piece.left > 0 && piece.tried.len() >= tries;
        self.last_error = Some(reason.to_owned());
    }

    /// Marks timed-out requests as failed, and returns them with their peers.
    pub(crate) fn expired(&mut self, now: Instant) -> Vec<(AskId, PeerId)> {
        if self.awaits_first_item(now) {
            return vec![];
        }
        let within = self.config.answer_within;
        let late = self.open.iter().filter(|(_, open)| open.since + within <= now);
        let late: Vec<_> = late.map(|(id, open)| (*id, open.peer.clone())).collect();
        for (id, _) in &late {
            self.failed(*id, LATE);
        }
        late
    }

    /// Returns whether the fetch is complete, has timed out, or can make no more progress.
    #[must_use]
    pub(crate) fn is_over(&self, now: Instant) -> bool {
        if self.began + self.config.end_after <= now && !self.awaits_first_item(now) {
            return true;
        }
        let first_gap = self.pieces.iter().position(|piece| piece.left > 0);
        let Some(gap) = first_gap else { return true };
        // The fetch continues while the first incomplete piece has a request in flight or can still be
        // requested.
        let in_flight = self.open.values().any(|open| open.piece == gap);
        !in_flight && (self.pieces[gap].ended || self.bytes >= self.config.max_bytes)
    }

    /// Returns the items from the start of the range up to the first missing item.
    ///
    /// # Errors
    ///
    /// Returns an error if the first item was not received: there were no peers, a request failed, or no peer
    /// had the item.
    pub(crate) fn end(self) -> Result<Vec<FromPeer<T>>, FetchError> {
        let mut run = vec![];
        for piece in self.pieces {
            run.extend(piece.items);
            if piece.left > 0 {
                break;
            }
        }
        match (run.is_empty(), self.last_error) {
            (false, _) => Ok(run),
            (true, _) if self.queried_peers.is_empty() => Err(FetchError::NoPeers),
            (true, Some(error)) => Err(FetchError::Failed(error)),
            (true, None) => Err(FetchError::NotFound { asked: self.queried_peers.len() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn peers(names: &[&str], room: usize) -> Vec<(PeerId, usize)> {
        names.iter().map(|name| (PeerId::from(*name), room)).collect()
    }

    struct Run {
        range: Range<u64>,
        next: u64,
        now: Instant,
    }

    impl Run {
        fn of(count: u64) -> Self {
            let now = Instant::now();
            let config = Config { piece: 10, window: 3, max_bytes: 1000, ..Config::default() };
            Self { range: Range::new(config, Height(1), count, now), next: 0, now }
        }

        fn ask(&mut self, names: &[&str]) -> Vec<Question> {
            self.ask_with_room(names, 4)
        }

        fn ask_with_room(&mut self, names: &[&str], room: usize) -> Vec<Question> {
            let next = &mut self.next;
            self.range.questions(&peers(names, room), self.now, || {
                *next += 1;
                AskId(*next)
            })
        }

        fn give(&mut self, question: &Question, count: u64) {
            let items = (question.from.0..question.from.0 + count).map(Arc::new).collect();
            self.range.answered(question.id, items, usize::try_from(count).expect("small"));
        }

        fn is_over(&self) -> bool {
            self.range.is_over(self.now)
        }

        fn end(self) -> Result<Vec<u64>, FetchError> {
            self.range.end().map(|given| given.into_iter().map(|given| *given.item).collect())
        }
    }

    fn spread(questions: &[Question]) -> Vec<(&str, u64, u64)> {
        questions.iter().map(|asked| (&*asked.peer.0, asked.from.0, asked.amount)).collect()
    }

    #[test]
    fn only_the_first_item_may_outlast_the_timeouts() {
        let config = Config::default();
        let began = Instant::now();
        let mut range = Range::new(config, Height(1), 2, began).with_stall_detection(true);
        range.questions(&[(PeerId::from("slow"), 1)], began, || AskId(1));
        let late = began + config.end_after;
        assert!(range.expired(late).is_empty() && !range.is_over(late));
        assert!(range.is_over(began + LONGEST_REPLY));
        range.answered(AskId(1), vec![Arc::new(())], 1);
        assert!(range.is_over(late));
    }

    #[test]
    fn pieces_are_spread_over_the_peers_within_the_window() {
        let mut run = Run::of(45);
        let first = run.ask(&["a", "b"]);
        assert_eq!(spread(&first), [("a", 1, 10), ("b", 11, 10), ("a", 21, 10)]);
        assert_eq!(run.ask(&["a", "b"]), []);
        run.give(&first[1], 10);
        let second = run.ask(&["a", "b"]);
        assert_eq!(spread(&second), [("a", 31, 10)]);
        for question in [&first[0], &first[2], &second[0]] {
            run.give(question, 10);
        }
        assert!(!run.is_over());
        let last = run.ask(&["b"]);
        assert_eq!(spread(&last), [("b", 41, 5)]);
        run.give(&last[0], 5);
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=45).collect()));
    }

    #[test]
    fn the_rest_of_a_short_reply_is_requested_next() {
        let mut run = Run::of(10);
        let first = run.ask(&["a"]);
        run.give(&first[0], 4);
        assert!(!run.is_over());
        let second = run.ask(&["a"]);
        assert_eq!(spread(&second), [("a", 5, 6)]);
        run.give(&second[0], 0);
        assert_eq!(run.ask(&["a"]), [], "it has no more");
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=4).collect()));
    }

    #[test]
    fn a_slow_request_is_hedged_and_the_first_reply_wins() {
        let mut run = Run::of(10);
        let slow = run.ask(&["a", "b"]);
        run.now += Duration::from_secs(2);
        let fast = run.ask(&["a", "b"]);
        assert_eq!(spread(&fast), [("b", 1, 10)]);
        assert_eq!(run.ask(&["a", "b"]), [], "two are enough");
        run.give(&fast[0], 10);
        run.give(&slow[0], 10);
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=10).collect()));
    }

    #[test]
    fn overlapping_replies_yield_each_item_once() {
        let mut run = Run::of(10);
        let slow = run.ask(&["a", "b"]);
        run.now += Duration::from_secs(2);
        let fast = run.ask(&["a", "b"]);
        run.give(&fast[0], 3);
        run.give(&slow[0], 7);
        let rest = run.ask(&["b"]);
        assert_eq!(spread(&rest), [("b", 8, 3)]);
        run.give(&rest[0], 3);
        assert_eq!(run.end(), Ok((1..=10).collect()));
    }

    #[test]
    fn a_peer_that_sent_useless_blocks_is_not_asked_again_at_once() {
        let mut run = Run::of(5);
        let asked = run.ask(&["a", "b"]);
        assert_eq!(spread(&asked), [("a", 1, 5)]);
        assert_eq!(run.range.asked(asked[0].id), Some((PeerId::from("a"), Height(1), 5)));
        run.give(&asked[0], 6);
        assert_eq!(spread(&run.ask(&["a", "b"])), [("b", 1, 5)]);
    }

    #[test]
    fn a_peer_that_times_out_is_not_retried_for_the_piece() {
        let mut run = Run::of(10);
        run.ask(&["a"]);
        run.now += Duration::from_secs(8);
        assert_eq!(run.range.expired(run.now).len(), 1);
        assert_eq!(run.ask(&["a"]), [], "it had its chance");
        assert!(run.is_over());
        assert_eq!(run.end(), Err(FetchError::Failed(LATE.to_owned())));
    }

    #[test]
    fn the_result_stops_at_the_first_gap() {
        let mut run = Run::of(30);
        let asked = run.ask(&["a", "b", "c"]);
        run.give(&asked[0], 10);
        run.give(&asked[2], 10);
        run.range.failed(asked[1].id, "lied");
        assert!(!run.is_over());
        let again = run.ask(&["a", "b"]);
        assert_eq!(spread(&again), [("a", 11, 10)]);
        run.give(&again[0], 0);
        assert_eq!(run.ask(&["a", "b"]), []);
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=10).collect()));
    }

    #[test]
    fn no_peers_and_not_found_are_different_errors() {
        let mut run = Run::of(10);
        assert_eq!(run.ask(&[]), []);
        assert!(run.is_over());
        assert_eq!(run.end(), Err(FetchError::NoPeers));
        let mut run = Run::of(10);
        for name in ["a", "b", "c", "d"] {
            let asked = run.ask(&[name]);
            run.give(&asked[0], 0);
        }
        assert!(run.is_over(), "four are enough");
        assert_eq!(run.end(), Err(FetchError::NotFound { asked: 4 }));
    }

    #[test]
    fn requests_stop_at_the_byte_limit() {
        let mut run = Run::of(50);
        let asked = run.ask(&["a"]);
        assert_eq!(asked.len(), 3);
        let items = (1..=10).map(Arc::new).collect();
        run.range.answered(asked[0].id, items, 1000);
        assert_eq!(run.ask(&["a"]), []);
        run.give(&asked[1], 10);
        run.give(&asked[2], 10);
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=30).collect()));
    }

    #[test]
    fn with_large_items_only_the_earliest_pieces_are_requested() {
        let mut run = Run::of(50);
        let asked = run.ask(&["a"]);
        for question in &asked {
            let items = (question.from.0..question.from.0 + 2).map(Arc::new).collect();
            run.range.answered(question.id, items, 200);
        }
        // Each item has 100 bytes, so only ten items fit into the limit of 1000 bytes. Therefore only the
        // rest of the first piece is requested.
        assert_eq!(spread(&run.ask(&["a"])), [("a", 3, 8)]);
    }

    #[test]
    fn the_fetch_waits_for_a_busy_peer() {
        let mut run = Run::of(30);
        assert_eq!(run.ask_with_room(&["a"], 1).len(), 1);
        assert_eq!(run.ask_with_room(&["a"], 0), []);
        assert!(!run.is_over());
        assert_eq!(spread(&run.ask_with_room(&["a"], 1)), [("a", 11, 10)]);
    }

    #[test]
    fn a_timed_out_fetch_returns_the_items_received_so_far() {
        let mut run = Run::of(20);
        let asked = run.ask(&["a"]);
        run.give(&asked[0], 10);
        run.now += Config::default().end_after;
        assert!(run.is_over());
        assert_eq!(run.end(), Ok((1..=10).collect()));
    }
}
