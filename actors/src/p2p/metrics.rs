//! Metrics of the p2p actor.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use baton_messages::p2p::Verdict;
use baton_messages::wire::p2p::Service;

/// Labels for received gossip.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Gossip {
    /// `headers` or `data`.
    pub service: &'static str,
    /// `accept`, `ignore`, `reject`, `flood` (over the rate limit), or `unseen` (not validated, because the
    /// peer forwarded too many forged messages).
    pub verdict: &'static str,
}

/// Label for the service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Of {
    /// `headers`, `data` or `snapshots`.
    pub service: &'static str,
}

/// Labels for requests to peers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Question {
    /// `headers`, `data` or `snapshots`.
    pub service: &'static str,
    /// `items`, `nothing`, `early` (future timestamp), `wrong`, `failed` or `refused`.
    pub outcome: &'static str,
}

/// Metrics of the p2p actor.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Connected peers.
    pub peers: Gauge,
    /// Connected peers that serve this chain.
    pub serving: Gauge,
    /// Currently banned peers.
    pub banned: Gauge,
    /// Total number of bans.
    pub bans: Counter,
    /// Received gossip messages.
    pub gossip: Family<Gossip, Counter>,
    /// Gossiped items that wait for their verdict.
    pub judging: Gauge,
    /// Gossiped blocks.
    pub published: Counter,
    /// Messages that were too large to gossip.
    pub too_large: Counter,
    /// The last gossiped height.
    pub published_height: Gauge,
    /// Items served to peers.
    pub served: Family<Of, Counter>,
    /// Refused requests from peers.
    pub refused: Family<Of, Counter>,
    /// Requests to peers, by outcome.
    pub asked: Family<Question, Counter>,
    /// Items received from peers on request.
    pub fetched: Family<Of, Counter>,
    /// Fetch requests from other actors that are in progress.
    pub fetches: Gauge,
    /// Commands dropped because the network adapter was overloaded.
    pub overloaded: Counter,
    /// Pairs of conflicting headers signed with the sequencer's key. A nonzero value requires manual
    /// intervention.
    pub forks: Counter,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        let p2p = registry.sub_registry_with_prefix("p2p");
        p2p.register("peers", "Connected peers", self.peers.clone());
        p2p.register("serving_peers", "Connected peers that serve this chain", self.serving.clone());
        p2p.register("banned_peers", "Banned peers", self.banned.clone());
        p2p.register("bans", "Bans so far", self.bans.clone());
        p2p.register("gossip", "Received gossip messages, by verdict", self.gossip.clone());
        p2p.register("judging", "Gossiped items waiting for validation", self.judging.clone());
        p2p.register("published_blocks", "Gossiped blocks", self.published.clone());
        p2p.register("too_large", "Messages too large for gossip", self.too_large.clone());
        p2p.register("published_height", "Last gossiped height", self.published_height.clone());
        p2p.register("served_items", "Headers and data sent to peers on request", self.served.clone());
        p2p.register("refused_questions", "Refused requests from peers", self.refused.clone());
        p2p.register("questions", "Requests to peers, by outcome", self.asked.clone());
        p2p.register(
            "fetched_items",
            "Headers and data received from peers on request",
            self.fetched.clone(),
        );
        p2p.register("fetches", "Requests for ranges, heads and hashes in progress", self.fetches.clone());
        p2p.register(
            "overloaded",
            "Commands dropped because the network was overloaded",
            self.overloaded.clone(),
        );
        p2p.register(
            "forks",
            "Pairs of different headers of one height, both signed with the sequencer's key",
            self.forks.clone(),
        );
    }

    pub(super) fn gossiped(&self, service: Service, verdict: &'static str) {
        self.gossip.get_or_create(&Gossip { service: name(service), verdict }).inc();
    }

    pub(super) fn asked(&self, service: Service, outcome: &'static str) {
        self.asked.get_or_create(&Question { service: name(service), outcome }).inc();
    }
}

/// The service label of the snapshot protocol.
pub(super) const SNAPSHOTS: &str = "snapshots";

/// Returns the name of a service for labels and logs.
pub(super) const fn name(service: Service) -> &'static str {
    match service {
        Service::Headers => "headers",
        Service::Data => "data",
    }
}

/// Returns the name of a verdict for labels and logs.
pub(super) const fn verdict(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Accept => "accept",
        Verdict::Ignore => "ignore",
        Verdict::Reject => "reject",
    }
}
