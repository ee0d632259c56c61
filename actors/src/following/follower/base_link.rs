//! Finds the link of a restored sequencer's base: the hash of the previous data, in the data of its snapshot's block.
//!
//! No header covers a link, and each one determines all later ones. Full nodes without DA would refuse every transaction
//! of a sequencer that continues a false link. The link therefore comes from signed data on DA, from the archive, or
//! from the configured peers, which must agree. See `docs/adr/0090-planner.md`.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::p2p::{FetchTrustedData, PeerId};
use baton_messages::types::Height;
use bytes::Bytes;
use tracing::warn;

use super::Follower;
use crate::support::log_throttle::LogThrottle;

/// Timeout for the reply of one source.
const REPLY_TIMEOUT: Duration = Duration::from_secs(65);

/// The reason why the link is unknown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Unknown {
    #[error("neither the archive nor a peer in p2p.peers serves its data: add a full node that has it")]
    NoSource,
    #[error(
        "the peers {0} and {1} have different data: keep those in p2p.peers that have followed the chain longest"
    )]
    Disputed(PeerId, PeerId),
}

#[derive(Debug)]
pub(super) struct BaseLink {
    /// The sources, in the order in which they are asked.
    sources: Vec<Recipient<FetchTrustedData>>,
    found: Option<(Height, Bytes)>,
    is_fetching: bool,
    throttle: LogThrottle,
}

impl BaseLink {
    pub(super) fn new(sources: Vec<Recipient<FetchTrustedData>>) -> Self {
        Self { sources, found: None, is_fetching: false, throttle: LogThrottle::default() }
    }

    /// Returns the link of the base at this height, once it is known.
    pub(super) fn at(&self, height: Height) -> Option<Bytes> {
        self.found.as_ref().filter(|(base, _)| *base == height).map(|(_, link)| link.clone())
    }
}

impl Follower {
    /// Asks the sources, if a restored sequencer lacks the link. The next periodic update repeats a failed attempt.
    pub(super) fn begin_fetching_base_link(&mut self, ctx: &mut Context<Self>) {
        let Some(height) = self.store.reader().expected_base().map(|base| base.height) else { return };
        let Some(search) = &mut self.base_link else { return };
        if search.is_fetching || search.at(height).is_some() {
            return;
        }
        // The chain's first block has no link.
        if height == self.store.reader().initial_height() {
            search.found = Some((height, Bytes::new()));
            return;
        }
        search.is_fetching = true;
        let fetched = fetch(search.sources.clone(), height).into_actor(self);
        ctx.spawn(fetched.map(move |link, this, ctx| this.end_fetching_base_link(height, link, ctx)));
    }

    fn end_fetching_base_link(
        &mut self,
        height: Height,
        link: Result<Bytes, Unknown>,
        ctx: &mut Context<Self>,
    ) {
        let Some(search) = &mut self.base_link else { return };
        search.is_fetching = false;
        match link {
            Ok(link) => search.found = Some((height, link)),
            Err(unknown) if search.throttle.should_log("unknown") => {
                warn!(height = height.0, "cannot continue from the snapshot's block: {unknown}");
            }
            Err(_) => {}
        }
        self.resume(ctx);
    }
}

async fn fetch(sources: Vec<Recipient<FetchTrustedData>>, height: Height) -> Result<Bytes, Unknown> {
    for source in sources {
        let replies =
            source.send(FetchTrustedData { height }).timeout(REPLY_TIMEOUT).await.unwrap_or_default();
        let links = replies.into_iter().filter_map(|reply| {
            let link = reply.item.data.metadata.as_ref()?.last_data_hash.clone();
            Some((reply.peer, link))
        });
        match agreed(links) {
            Err(Unknown::NoSource) => {}
            link => return link,
        }
    }
    Err(Unknown::NoSource)
}

/// Returns the link that all sources report. A node that has derived the block without its parent reports an empty one.
fn agreed(links: impl Iterator<Item = (PeerId, Bytes)>) -> Result<Bytes, Unknown> {
    let mut known = links.filter(|(_, link)| !link.is_empty());
    let (first, link) = known.next().ok_or(Unknown::NoSource)?;
    match known.find(|(_, other)| *other != link) {
        Some((second, _)) => Err(Unknown::Disputed(first, second)),
        None => Ok(link),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_honest_peer_prevents_a_false_link() {
        let link = |text: &'static str| Bytes::from_static(text.as_bytes());
        for (replies, expected) in [
            (&[][..], Err(Unknown::NoSource)),
            (&[("a", "")], Err(Unknown::NoSource)),
            (&[("a", ""), ("b", "true"), ("c", "true")], Ok(link("true"))),
            (
                &[("a", "false"), ("b", "false"), ("c", "true")],
                Err(Unknown::Disputed("a".into(), "c".into())),
            ),
        ] {
            let links = replies.iter().map(|&(peer, text)| (PeerId::from(peer), link(text)));
            assert_eq!(agreed(links), expected, "{replies:?}");
        }
    }
}
