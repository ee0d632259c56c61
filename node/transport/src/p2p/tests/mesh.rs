//! Tests that nodes can leave and rejoin the gossip mesh.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tracing::span::{Attributes, Id, Record};
use tracing::{Level, Metadata, Subscriber};

use super::*;

/// Counts gossipsub's warnings. A refused graft has no other visible effect.
#[derive(Clone, Default)]
struct Warnings(Arc<AtomicUsize>);

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::WARN && metadata.target().starts_with("libp2p_gossipsub")
    }

    fn event(&self, _: &tracing::Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[tokio::test]
async fn a_restarted_peer_rejoins_the_mesh_without_a_penalty() {
    let warnings = Warnings::default();
    let _default = tracing::subscriber::set_default(warnings.clone());
    let mut one = Swarm::on("c", 1).await;
    for _ in 0..2 {
        let mut other = Swarm::on("c", 2).await;
        other.connect(&mut one).await;
        // The message follows the grafts on the same stream.
        other.tell(Command::Publish(vec![headers(b"a header")]));
        one.next_gossip(Verdict::Accept).await;
        other.tell(Command::Subscribe(false));
        one.until(|event| matches!(event, Event::Subscribed { on: false, .. }).then_some(())).await;
        drop(other);
        one.until(|event| matches!(event, Event::Disconnected(_)).then_some(())).await;
    }
    assert_eq!(warnings.0.load(Ordering::Relaxed), 0);
}
