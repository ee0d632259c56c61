//! Transfer of the names of a chain's rules, for a node that lacks one. It shares the snapshot protocol and its limits.

use actix::{AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::settings::Rules;
use baton_messages::snapshot::{FetchRules, SnapshotAnswer, SnapshotRequest};
use futures::future::join_all;

use super::{Exchange, MAX_QUERIED_PEERS, P2p, ask};

impl Exchange {
    /// Returns the rules that the store records. A full node has no record of those in its genesis.
    pub(super) fn recorded_rules(&self) -> Rules {
        let record = self.reader.settings().map(|record| record.settings.rules.clone());
        self.reader.amendments().applied_to(record.unwrap_or_default())
    }
}

impl Handler<FetchRules> for P2p {
    type Result = ResponseFuture<Rules>;

    fn handle(&mut self, _: FetchRules, ctx: &mut Context<Self>) -> Self::Result {
        let (own, mut peers) = (ctx.address(), self.snapshot_peers());
        peers.truncate(MAX_QUERIED_PEERS);
        Box::pin(async move {
            let mut all = Rules::default();
            for answer in join_all(peers.iter().map(|peer| ask(&own, peer, SnapshotRequest::Rules))).await {
                if let Ok(Ok(SnapshotAnswer::Rules(rules))) = answer {
                    all.forks.extend(rules.forks.into_iter().filter(|(_, time)| time.is_some()));
                }
            }
            all
        })
    }
}
