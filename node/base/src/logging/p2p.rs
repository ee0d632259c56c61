//! Limits the warnings that a peer can cause with every message or stream.

use std::collections::HashMap;
use std::time::Duration;

use baton_messages::sync::Mutex;
use tokio::time::Instant;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// Prefixes of the limited targets.
const TARGETS: [&str; 3] = ["libp2p", "multistream_select", "baton_transport::p2p::host"];
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// A layer that passes each warning or error of these targets once a minute.
#[derive(Default)]
pub(super) struct Throttle {
    logged_at: Mutex<HashMap<Identifier, Instant>>,
}

impl<S: Subscriber> Layer<S> for Throttle {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let line = event.metadata();
        if *line.level() > Level::WARN || !TARGETS.iter().any(|prefix| line.target().starts_with(prefix)) {
            return true;
        }
        // Gossipsub prints a whole message that it cannot queue. The swarm's task reports the slow peer instead.
        if line.fields().field("rpc").is_some() {
            return false;
        }
        let now = Instant::now();
        let mut logged_at = self.logged_at.lock();
        let is_due =
            logged_at.get(&line.callsite()).is_none_or(|at| now.duration_since(*at) >= REPEAT_INTERVAL);
        if is_due {
            logged_at.insert(line.callsite(), now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use tracing::{error, info, warn};
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_frozen_peer_costs_one_line_a_minute_and_no_payload() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logger = tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish();
        let _default = tracing::subscriber::set_default(logger.with(Throttle::default()));
        for _ in 0..120 {
            warn!(target: "libp2p_gossipsub::behaviour", rpc = "payload", "queue full");
            warn!(target: "baton_transport::p2p::host", "slow peer");
            error!(target: "libp2p_gossipsub::behaviour", "unknown peer");
            info!(target: "libp2p_gossipsub::behaviour", "detail");
            warn!(target: "baton_actors::consensus::raft", "unrelated");
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let log = std::fs::read_to_string(file.path()).unwrap();
        let texts = ["payload", "slow peer", "unknown peer", "detail", "unrelated"];
        assert_eq!(texts.map(|text| log.matches(text).count()), [0, 2, 2, 120, 120]);
    }
}
