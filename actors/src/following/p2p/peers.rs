//! The peer table: connected peers, their scores, rate limits and bans.
//!
//! A score ranges from -100 to 100 and decays towards zero. At -100, the peer is banned, and each further ban
//! lasts longer. A peer is banned only for messages that no honest peer sends, never for being slow or for
//! lacking blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_messages::p2p::{PeerId, PeerView, Verdict};
use baton_messages::wire::exchange::MAX_AMOUNT;
use baton_messages::wire::p2p::Service;
pub use baton_ports::p2p::PeerLimits as Config;
use tokio::time::Instant;

/// The minimum score, at which a peer is banned.
pub(crate) const WORST: i32 = -100;
/// The maximum score.
pub(crate) const BEST: i32 = 100;

/// The share of a request that a full range of small items counts as, and the largest size of such a reply. At the
/// whole price, the default limit would hold a node that catches up to 3 200 blocks per second.
const SMALL_RANGE_COST: f64 = 0.25;
const SMALL_RANGE_BYTES: usize = 256 << 10;

/// A peer behaviour that affects its score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerBehaviour {
    /// The peer gossiped a message, which received this verdict.
    Gossiped(Verdict),
    /// The peer exceeded the rate limit for gossip or requests.
    TooMuch,
    /// The peer served the requested items.
    Served {
        /// Size of the items, in bytes.
        bytes: usize,
        /// Time from request to reply.
        took: Duration,
    },
    /// The peer reported its newest header. The score does not rise. Otherwise a peer could keep a good score
    /// without ever serving a block.
    Told,
    /// The peer had none of the requested items.
    HadNothing,
    /// The peer did not reply in time.
    Silent,
    /// The peer sent data that no honest peer sends.
    Lied,
}

/// A token bucket for rate limiting.
#[derive(Clone, Debug)]
struct Bucket {
    left: f64,
    at: Instant,
}

impl Bucket {
    fn take(&mut self, per_second: u32, burst: u32, now: Instant) -> bool {
        let enough = self.has(per_second, burst, now);
        if enough {
            self.left -= 1.0;
        }
        enough
    }

    fn has(&mut self, per_second: u32, burst: u32, now: Instant) -> bool {
        let gained = now.duration_since(self.at).as_secs_f64() * f64::from(per_second);
        self.at = now;
        self.left = (self.left + gained).min(f64::from(burst));
        self.left >= 1.0
    }
}

#[derive(Clone, Debug)]
struct Peer {
    addresses: BTreeSet<String>,
    outbound: bool,
    serves: bool,
    subscribed: BTreeSet<Service>,
    since: Instant,
    agent: String,
    score: i32,
    /// Number of requests in flight to this peer.
    open: usize,
    /// Smoothed throughput, in bytes per millisecond. `None` before the first reply.
    speed: Option<f64>,
    messages: Bucket,
    forged: Bucket,
    questions: Bucket,
}

#[derive(Clone, Copy, Debug)]
struct Ban {
    until: Instant,
    times: u32,
    lifted: bool,
}

/// The result of a score update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Consequence {
    /// No action is needed.
    None,
    /// The peer is now banned, and its connections must be closed.
    Banned {
        /// Duration of the ban.
        length: Duration,
        /// A peer whose ban was evicted because the ban table is full.
        freed: Option<PeerId>,
    },
}

/// Maximum number of addresses remembered per peer.
const MAX_ADDRESSES: usize = 16;

/// The table of connected and banned peers.
#[derive(Debug)]
pub(crate) struct Peers {
    config: Config,
    connected: BTreeMap<PeerId, Peer>,
    bans: BTreeMap<PeerId, Ban>,
}

impl Peers {
    /// Creates an empty table.
    #[must_use]
    pub(crate) const fn new(config: Config) -> Self {
        Self { config, connected: BTreeMap::new(), bans: BTreeMap::new() }
    }

    /// Adds a connected peer. Returns `false` if it was already connected.
    pub(crate) fn connected(&mut self, peer: &PeerId, address: String, outbound: bool, now: Instant) -> bool {
        if let Some(known) = self.connected.get_mut(peer) {
            known.add([address]);
            return false;
        }
        let bucket = |burst: u32| Bucket { left: f64::from(burst), at: now };
        let fresh = Peer {
            addresses: BTreeSet::from([address]),
            outbound,
            serves: false,
            subscribed: BTreeSet::new(),
            since: now,
            agent: String::new(),
            score: 0,
            open: 0,
            speed: None,
            messages: bucket(self.config.burst),
            forged: bucket(self.config.forged_burst),
            questions: bucket(self.config.questions_per_second),
        };
        self.connected.insert(peer.clone(), fresh);
        true
    }

    /// Removes a disconnected peer. Returns `true` if it served this chain.
    pub(crate) fn disconnected(&mut self, peer: &PeerId) -> bool {
        self.connected.remove(peer).is_some_and(|peer| peer.serves)
    }

    /// Records what a peer reported about itself in libp2p's identify protocol. Returns `true` if the peer
    /// has just started to serve this chain.
    pub(crate) fn identified(
        &mut self,
        peer: &PeerId,
        agent: String,
        addresses: Vec<String>,
        serves: bool,
    ) -> bool {
        let Some(known) = self.connected.get_mut(peer) else { return false };
        known.agent = agent;
        known.add(addresses);
        let news = serves && !known.serves;
        known.serves = serves;
        news
    }

    /// Records that a peer does not support the exchange protocols.
    pub(crate) fn does_not_serve(&mut self, peer: &PeerId) {
        if let Some(known) = self.connected.get_mut(peer) {
            known.serves = false;
        }
    }

    /// Records that a peer subscribed to a topic or unsubscribed from it.
    pub(crate) fn subscribed(&mut self, peer: &PeerId, service: Service, on: bool) {
        let Some(known) = self.connected.get_mut(peer) else { return };
        if on {
            known.subscribed.insert(service);
        } else {
            known.subscribed.remove(&service);
        }
    }

    /// Returns the peers that have been connected for longer than `after` but neither serve this chain nor
    /// subscribe to it. Such peers waste connection slots.
    #[must_use]
    pub(crate) fn idlers(&self, after: Duration, now: Instant) -> Vec<PeerId> {
        let idles = |peer: &Peer| !peer.serves && peer.subscribed.is_empty() && now - peer.since > after;
        self.connected.iter().filter(|(_, peer)| idles(peer)).map(|(id, _)| id.clone()).collect()
    }

    /// Counts one gossip message against a peer's rate limit. Returns whether the message is allowed.
    pub(crate) fn may_gossip(&mut self, peer: &PeerId, now: Instant) -> bool {
        let Config { messages_per_second, burst, .. } = self.config;
        let known = self.connected.get_mut(peer);
        known.is_some_and(|peer| peer.messages.take(messages_per_second, burst, now))
    }

    /// Returns whether a peer's gossip should still be validated. That is the case while the peer stays
    /// within its rate limit for forged messages.
    ///
    /// Forwarding a forged message does not lower the score, because ev-node peers cannot detect the forgery.
    pub(crate) fn is_worth_a_look(&mut self, peer: &PeerId, now: Instant) -> bool {
        let Config { forged_per_second, forged_burst, .. } = self.config;
        let known = self.connected.get_mut(peer);
        known.is_some_and(|peer| peer.forged.has(forged_per_second, forged_burst, now))
    }

    /// Records that a peer forwarded a forged message.
    pub(crate) fn forwarded_forged(&mut self, peer: &PeerId, now: Instant) {
        let Config { forged_per_second, forged_burst, .. } = self.config;
        if let Some(known) = self.connected.get_mut(peer) {
            known.forged.take(forged_per_second, forged_burst, now);
        }
    }

    /// Counts one request against a peer's rate limit. Returns whether the request is allowed.
    pub(crate) fn may_ask(&mut self, peer: &PeerId, now: Instant) -> bool {
        let per_second = self.config.questions_per_second;
        let known = self.connected.get_mut(peer);
        known.is_some_and(|peer| peer.questions.take(per_second, per_second, now))
    }

    /// Charges a reply to the peer's rate limit. Each MiB counts as one more request, because reading a MiB
    /// takes about as long as serving a request.
    pub(crate) fn was_answered(&mut self, peer: &PeerId, bytes: usize) {
        if let Some(known) = self.connected.get_mut(peer) {
            known.questions.left -= (bytes >> 20) as f64;
        }
    }

    /// Like [`Self::was_answered`], for a reply with headers or data. A full range of small items is cheaper.
    pub(super) fn was_served(&mut self, peer: &PeerId, items: usize, bytes: usize) {
        self.was_answered(peer, bytes);
        if items as u64 == MAX_AMOUNT
            && bytes <= SMALL_RANGE_BYTES
            && let Some(known) = self.connected.get_mut(peer)
        {
            known.questions.left += 1.0 - SMALL_RANGE_COST;
        }
    }

    /// Updates a peer's score, and bans the peer at the minimum score.
    ///
    /// Has no effect on a peer that is already banned. Messages that the peer sent earlier may still be in
    /// validation when the ban begins, and their verdicts must not extend the ban.
    pub(crate) fn did(&mut self, peer: &PeerId, behaviour: PeerBehaviour, now: Instant) -> Consequence {
        if self.is_banned(peer, now) {
            return Consequence::None;
        }
        let Some(known) = self.connected.get_mut(peer) else {
            // Ban a dishonest peer even if it has already disconnected.
            return if behaviour == PeerBehaviour::Lied { self.ban(peer, now) } else { Consequence::None };
        };
        // Behaviour that may be innocent lowers a peer's rank but never leads to a ban.
        let harmless = |change: i32, score: i32| (score + change).max(score.min(WORST / 2));
        known.score = match behaviour {
            PeerBehaviour::Gossiped(Verdict::Accept) => known.score + 1,
            PeerBehaviour::Gossiped(Verdict::Ignore) | PeerBehaviour::Told => known.score,
            PeerBehaviour::Gossiped(Verdict::Reject) => known.score - 25,
            PeerBehaviour::TooMuch => harmless(-1, known.score),
            PeerBehaviour::Served { bytes, took } => {
                let millis = (took.as_secs_f64() * 1000.0).max(0.1);
                let speed = bytes as f64 / millis;
                known.speed = Some(known.speed.map_or(speed, |before| before * 0.75 + speed * 0.25));
                known.score + 2
            }
            PeerBehaviour::HadNothing => harmless(-2, known.score),
            PeerBehaviour::Silent => {
                known.speed = known.speed.map(|speed| speed / 2.0);
                harmless(-5, known.score)
            }
            PeerBehaviour::Lied => WORST,
        }
        .clamp(WORST, BEST);
        if known.score == WORST { self.ban(peer, now) } else { Consequence::None }
    }

    fn ban(&mut self, peer: &PeerId, now: Instant) -> Consequence {
        let times = self.bans.get(peer).map_or(0, |ban| ban.times);
        let length = self.config.ban_for.saturating_mul(1 << times.min(16)).min(self.config.longest_ban);
        let mut freed = None;
        if self.bans.len() >= self.config.max_bans && !self.bans.contains_key(peer) {
            freed = self.bans.iter().min_by_key(|(_, ban)| ban.until).map(|(peer, _)| peer.clone());
            self.bans.retain(|peer, _| Some(peer) != freed.as_ref());
        }
        self.bans.insert(peer.clone(), Ban { until: now + length, times: times + 1, lifted: false });
        Consequence::Banned { length, freed }
    }

    /// Returns whether a peer is currently banned.
    #[must_use]
    pub(crate) fn is_banned(&self, peer: &PeerId, now: Instant) -> bool {
        self.bans.get(peer).is_some_and(|ban| ban.until > now)
    }

    /// Decays all scores towards zero and returns the peers whose bans have expired. Called periodically.
    pub(crate) fn age(&mut self, now: Instant) -> Vec<PeerId> {
        for peer in self.connected.values_mut() {
            peer.score -= peer.score.signum() * (peer.score.abs() / 16).max(1).min(peer.score.abs());
        }
        let mut over = vec![];
        for (peer, ban) in &mut self.bans {
            if ban.until <= now && !ban.lifted {
                ban.lifted = true;
                over.push(peer.clone());
            }
        }
        // Remember an expired ban for `longest_ban`, so that a repeat offence gets a longer ban.
        self.bans.retain(|_, ban| ban.until + self.config.longest_ban > now);
        over
    }

    /// Records that a request was sent to a peer.
    pub(crate) fn asked(&mut self, peer: &PeerId) {
        if let Some(known) = self.connected.get_mut(peer) {
            known.open += 1;
        }
    }

    /// Records that a request to a peer has ended.
    pub(crate) fn answered(&mut self, peer: &PeerId) {
        if let Some(known) = self.connected.get_mut(peer) {
            known.open = known.open.saturating_sub(1);
        }
    }

    /// Returns the peers that serve this chain, best first, each with its number of free request slots.
    ///
    /// Peers with a bad score come last. The rest are sorted by throughput, adjusted for their requests in
    /// flight. An untried peer ranks above slow peers.
    #[must_use]
    pub(crate) fn to_ask(&self) -> Vec<(PeerId, usize)> {
        let mut fit: Vec<(&PeerId, &Peer)> = self.connected.iter().filter(|(_, peer)| peer.serves).collect();
        let rank = |peer: &Peer| {
            let speed = peer.speed.unwrap_or(1000.0) / (peer.open + 1) as f64;
            // Use the score only to separate good peers from bad ones. Among good peers, a higher score
            // mostly means that the peer was used more often.
            (peer.score < -20, speed)
        };
        fit.sort_by(|(_, one), (_, other)| {
            let (one_bad, one_speed) = rank(one);
            let (other_bad, other_speed) = rank(other);
            one_bad.cmp(&other_bad).then(other_speed.total_cmp(&one_speed))
        });
        let room = |peer: &Peer| self.config.asks_per_peer.saturating_sub(peer.open);
        fit.into_iter().map(|(id, peer)| (id.clone(), room(peer))).collect()
    }

    /// Returns the number of peers that serve this chain.
    #[must_use]
    pub(crate) fn serving(&self) -> usize {
        self.connected.values().filter(|peer| peer.serves).count()
    }

    /// Returns whether any peer subscribes to this chain's gossip.
    #[must_use]
    pub(crate) fn has_subscriber(&self) -> bool {
        self.connected.values().any(|peer| !peer.subscribed.is_empty())
    }

    /// Returns whether any peer outside `peers` is connected.
    #[must_use]
    pub(crate) fn has_other_than(&self, peers: &BTreeSet<PeerId>) -> bool {
        self.connected.keys().any(|peer| !peers.contains(peer))
    }

    /// Returns the number of connected peers.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.connected.len()
    }

    /// Returns whether a peer is connected.
    #[must_use]
    pub(crate) fn is_connected(&self, peer: &PeerId) -> bool {
        self.connected.contains_key(peer)
    }

    /// Returns the number of currently banned peers.
    #[must_use]
    pub(crate) fn banned(&self, now: Instant) -> usize {
        self.bans.values().filter(|ban| ban.until > now).count()
    }

    /// Returns the score of a connected peer.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn score(&self, peer: &PeerId) -> Option<i32> {
        self.connected.get(peer).map(|peer| peer.score)
    }

    /// Returns a view of each connected peer, sorted by peer ID.
    #[must_use]
    pub(crate) fn views(&self) -> Vec<PeerView> {
        let view = |(id, peer): (&PeerId, &Peer)| PeerView {
            id: id.clone(),
            addresses: peer.addresses.iter().cloned().collect(),
            outbound: peer.outbound,
            serves: peer.serves,
            subscribed: !peer.subscribed.is_empty(),
            score: peer.score,
            agent: peer.agent.clone(),
        };
        self.connected.iter().map(view).collect()
    }
}

impl Peer {
    fn add(&mut self, addresses: impl IntoIterator<Item = String>) {
        for address in addresses {
            if self.addresses.len() < MAX_ADDRESSES {
                self.addresses.insert(address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(names: &[&str]) -> (Peers, Instant) {
        let now = Instant::now();
        let mut peers = Peers::new(Config::default());
        for name in names {
            let peer = PeerId::from(*name);
            assert!(peers.connected(&peer, "/ip4/127.0.0.1/tcp/1".to_owned(), true, now));
            assert!(peers.identified(&peer, "test".to_owned(), vec![], true));
        }
        (peers, now)
    }

    fn order(peers: &Peers) -> Vec<String> {
        let fit = peers.to_ask().into_iter().filter(|(_, room)| *room > 0);
        fit.map(|(peer, _)| peer.to_string()).collect()
    }

    fn banned(length: Duration) -> Consequence {
        Consequence::Banned { length, freed: None }
    }

    #[test]
    fn a_peer_evicted_from_a_full_ban_table_is_unbanned() {
        let now = Instant::now();
        let mut peers = Peers::new(Config { max_bans: 1, ..Config::default() });
        let (a, b) = (PeerId::from("a"), PeerId::from("b"));
        peers.did(&a, PeerBehaviour::Lied, now);
        let length = Duration::from_secs(600);
        assert_eq!(
            peers.did(&b, PeerBehaviour::Lied, now),
            Consequence::Banned { length, freed: Some(a.clone()) }
        );
        assert!(!peers.is_banned(&a, now) && peers.is_banned(&b, now));
    }

    #[test]
    fn a_peer_that_neither_serves_nor_subscribes_is_listed_as_idle() {
        let (mut peers, now) = table(&["serves"]);
        let after = Duration::from_secs(60);
        for peer in ["listens", "idles"] {
            peers.connected(&PeerId::from(peer), "/ip4/1.2.3.4/tcp/1".to_owned(), false, now);
        }
        peers.subscribed(&PeerId::from("listens"), Service::Headers, true);
        assert_eq!(peers.idlers(after, now + after), [], "it may still say what it wants");
        assert_eq!(peers.idlers(after, now + after * 2), [PeerId::from("idles")]);
    }

    #[test]
    fn a_liar_is_banned_at_once_and_longer_each_time() {
        let (mut peers, now) = table(&["a"]);
        let a = PeerId::from("a");
        let first = Duration::from_secs(600);
        assert_eq!(peers.did(&a, PeerBehaviour::Lied, now), banned(first));
        assert!(peers.is_banned(&a, now + first / 2));
        assert_eq!(peers.age(now + first / 2), []);
        assert_eq!(peers.age(now + first), std::slice::from_ref(&a));
        assert_eq!(peers.age(now + first), [], "it is let in once");
        peers.disconnected(&a);
        let later = now + first;
        assert_eq!(peers.did(&a, PeerBehaviour::Lied, later), banned(first * 2));
    }

    #[test]
    fn a_peer_forwarding_forged_messages_is_rate_limited_not_scored() {
        let (mut peers, now) = table(&["a", "b"]);
        let (a, b) = (PeerId::from("a"), PeerId::from("b"));
        for _ in 0..200 {
            assert!(peers.is_worth_a_look(&a, now));
            peers.forwarded_forged(&a, now);
        }
        assert!(!peers.is_worth_a_look(&a, now));
        assert!(peers.is_worth_a_look(&b, now), "others are heard");
        assert_eq!(peers.score(&a), Some(0));
        let later = now + Duration::from_secs(1);
        let mut admitted = 0;
        for _ in 0..100 {
            if peers.is_worth_a_look(&a, later) {
                admitted += 1;
            }
            peers.forwarded_forged(&a, later);
        }
        assert_eq!(admitted, 20);
    }

    #[test]
    fn offences_reported_during_a_ban_do_not_extend_it() {
        let (mut peers, now) = table(&["a"]);
        let a = PeerId::from("a");
        let first = Duration::from_secs(600);
        assert_eq!(peers.did(&a, PeerBehaviour::Lied, now), banned(first));
        for _ in 0..100 {
            assert_eq!(peers.did(&a, PeerBehaviour::Gossiped(Verdict::Reject), now), Consequence::None);
            assert_eq!(peers.did(&a, PeerBehaviour::Lied, now), Consequence::None);
        }
        peers.disconnected(&a);
        assert_eq!(peers.did(&a, PeerBehaviour::Lied, now), Consequence::None);
        assert!(!peers.is_banned(&a, now + first));
        assert_eq!(peers.did(&a, PeerBehaviour::Lied, now + first), banned(first * 2));
    }

    #[test]
    fn four_rejected_messages_cause_a_ban_but_three_decay_to_zero() {
        let (mut peers, now) = table(&["a", "b"]);
        let (a, b) = (PeerId::from("a"), PeerId::from("b"));
        let rejected = PeerBehaviour::Gossiped(Verdict::Reject);
        for _ in 0..3 {
            assert_eq!(peers.did(&a, rejected, now), Consequence::None);
        }
        assert!(matches!(peers.did(&a, rejected, now), Consequence::Banned { .. }));
        for _ in 0..3 {
            peers.did(&b, rejected, now);
        }
        for _ in 0..60 {
            peers.age(now);
        }
        assert_eq!(peers.score(&b), Some(0));
    }

    #[test]
    fn timeouts_empty_replies_and_rate_limits_never_cause_a_ban() {
        let (mut peers, now) = table(&["a", "b"]);
        let a = PeerId::from("a");
        for _ in 0..1000 {
            assert_eq!(peers.did(&a, PeerBehaviour::Silent, now), Consequence::None);
            assert_eq!(peers.did(&a, PeerBehaviour::HadNothing, now), Consequence::None);
            assert_eq!(peers.did(&a, PeerBehaviour::TooMuch, now), Consequence::None);
        }
        assert_eq!(order(&peers), ["b", "a"], "it is asked last");
    }

    #[test]
    fn a_peer_that_announces_blocks_it_lacks_is_asked_last() {
        let (mut peers, now) = table(&["a", "b"]);
        let (a, b) = (PeerId::from("a"), PeerId::from("b"));
        let served = |millis| PeerBehaviour::Served { bytes: 100_000, took: Duration::from_millis(millis) };
        peers.did(&a, served(1), now);
        peers.did(&b, served(1000), now);
        assert_eq!(order(&peers), ["a", "b"]);
        for _ in 0..20 {
            peers.did(&a, PeerBehaviour::Told, now);
            peers.did(&a, PeerBehaviour::HadNothing, now);
        }
        assert_eq!(order(&peers), ["b", "a"]);
    }

    #[test]
    fn fast_peers_are_queried_first_up_to_their_request_limit() {
        let (mut peers, now) = table(&["fast", "slow"]);
        let fast = PeerId::from("fast");
        let slow = PeerId::from("slow");
        let served = |millis| PeerBehaviour::Served { bytes: 100_000, took: Duration::from_millis(millis) };
        peers.did(&fast, served(10), now);
        peers.did(&slow, served(1000), now);
        assert_eq!(order(&peers), ["fast", "slow"]);
        for _ in 0..Config::default().asks_per_peer {
            peers.asked(&fast);
        }
        assert_eq!(order(&peers), ["slow"]);
        peers.answered(&fast);
        assert_eq!(order(&peers), ["fast", "slow"]);
        peers.does_not_serve(&fast);
        assert_eq!(order(&peers), ["slow"]);
    }

    #[test]
    fn a_flood_is_let_through_up_to_the_burst_and_then_at_the_rate() {
        let (mut peers, now) = table(&["a"]);
        let a = PeerId::from("a");
        let Config { burst, messages_per_second, .. } = Config::default();
        let passed = (0..burst * 2).filter(|_| peers.may_gossip(&a, now)).count();
        assert_eq!(passed, burst as usize);
        let later = now + Duration::from_secs(1);
        let passed = (0..burst).filter(|_| peers.may_gossip(&a, later)).count();
        assert_eq!(passed, messages_per_second as usize);
        assert!(!peers.may_gossip(&PeerId::from("stranger"), now));
    }

    #[test]
    fn a_large_reply_counts_as_several_requests() {
        let (mut peers, now) = table(&["a"]);
        let a = PeerId::from("a");
        let per_second = Config::default().questions_per_second;
        let asked = (0..per_second).take_while(|_| {
            let may = peers.may_ask(&a, now);
            peers.was_answered(&a, 4 << 20);
            may
        });
        assert_eq!(asked.count(), per_second.div_ceil(5) as usize);
        assert!(peers.may_ask(&a, now + Duration::from_secs(1)), "it may go on");
    }

    #[test]
    fn only_a_full_range_of_small_items_counts_as_a_quarter() {
        // A request needs a whole token, so three quarters stay unused.
        for (items, bytes, expected) in [(64, 20_000, 397), (63, 20_000, 100), (64, 300_000, 100)] {
            let (mut peers, now) = table(&["a"]);
            let a = PeerId::from("a");
            let mut served = 0;
            while peers.may_ask(&a, now) {
                peers.was_served(&a, items, bytes);
                served += 1;
            }
            assert_eq!(served, expected, "{items} items of {bytes} bytes");
        }
    }

    #[test]
    fn the_ban_table_is_bounded() {
        let (mut peers, now) = table(&[]);
        for number in 0..5000u32 {
            let peer = PeerId::from(&*format!("peer {number}"));
            peers.did(&peer, PeerBehaviour::Lied, now + Duration::from_millis(u64::from(number)));
        }
        assert_eq!(peers.bans.len(), Config::default().max_bans);
        let newest = PeerId::from("peer 4999");
        assert!(peers.is_banned(&newest, now + Duration::from_secs(5)));
    }
}
