//! Metrics of the p2p actor.

use baton_messages::p2p::Verdict;
use baton_messages::wire::p2p::Service;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

/// Labels for received gossip.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Gossip {
    /// `headers` or `data`.
    pub service: &'static str,
    /// `accept`, `ignore`, `reject`, `flood` (over the rate limit), or `unseen` (not validated, because the
    /// peer forwarded too many forged messages).
    pub verdict: &'static str,
}

/// Label that names the kind of item: headers, block data or snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ServiceLabel {
    /// `headers`, `data` or `snapshots`.
    pub service: &'static str,
}

/// Labels for requests to peers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Question {
    /// `headers`, `data` or `snapshots`.
    pub service: &'static str,
    /// `items`, `nothing`, `early` (future timestamp), `wrong`, `failed` or `refused`.
    pub outcome: &'static str,
}

baton_ports::metrics! {
    /// Metrics of the p2p actor.
    pub struct Metrics {
        prefix "p2p" {
            pub peers: Gauge => "peers", "Connected peers";
            pub serving: Gauge => "serving_peers", "Connected peers that serve this chain";
            pub banned: Gauge => "banned_peers", "Banned peers";
            pub bans: Counter => "bans", "Bans so far";
            pub gossip: Family<Gossip, Counter> => "gossip", "Received gossip messages, by verdict";
            pub judging: Gauge => "judging", "Gossiped items waiting for validation";
            pub published: Counter => "published_blocks", "Gossiped blocks";
            pub too_large: Counter => "too_large", "Messages too large for gossip";
            pub published_height: Gauge => "published_height", "Last gossiped height";
            pub served: Family<ServiceLabel, Counter> => "served_items", "Headers and data sent to peers on request";
            pub refused: Family<ServiceLabel, Counter> => "refused_questions", "Refused requests from peers";
            pub asked: Family<Question, Counter> => "questions", "Requests to peers, by outcome";
            pub fetched: Family<ServiceLabel, Counter>
                => "fetched_items", "Headers and data received from peers on request";
            pub fetches: Gauge => "fetches", "Requests for ranges, heads and hashes in progress";
            pub overloaded: Counter => "overloaded", "Commands dropped because the network was overloaded";
            /// A nonzero value requires manual intervention.
            pub forks: Counter
                => "forks", "Pairs of different headers of one height, both signed with the sequencer's key";
        }
    }
}

impl Metrics {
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
