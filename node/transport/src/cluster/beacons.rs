//! Sends beacons: small frames which show that this machine runs, however busy its node is.
//!
//! Each receiver has its own connection for them, so a lost packet of another connection does not delay them. A beacon
//! is an urgent call that no handler sees and that gets no reply. Its timeout is the sender's silence limit.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baton_messages::sync::Mutex;
use baton_messages::types::Member;
use baton_ports::transport::silence::BEACONS_PER_LIMIT;
use baton_ports::transport::{CallError, Class};
use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::cluster::TransportState;
use crate::cluster::connection::AbortOnDrop;
use crate::cluster::frame::BEACON;
use crate::cluster::link::Link;
use crate::cluster::net::Net;

/// Pause after a denial, so that a member that takes no beacons is not flooded.
const DENIAL_PAUSE: Duration = Duration::from_secs(10);

/// The task that sends beacons to one member. Its connection closes with it.
#[derive(Debug)]
struct Sender {
    to: Member,
    limit: Duration,
    _task: AbortOnDrop<()>,
}

#[derive(Debug, Default)]
pub(super) struct Beacons {
    /// The runtime for beacons and their connections, if it is not the transport's.
    pub(super) runtime: OnceLock<Handle>,
    senders: Mutex<Vec<Sender>>,
}

impl Beacons {
    /// See `Transport::send_beacons`.
    pub(super) fn send<N: Net>(
        &self,
        shared: &Arc<TransportState<N>>,
        members: Vec<Member>,
        limit: Duration,
    ) {
        let runtime = self.runtime.get().unwrap_or(&shared.runtime);
        let mut senders = self.senders.lock();
        senders.retain(|sender| sender.limit == limit && members.contains(&sender.to));
        for to in members {
            if senders.iter().all(|sender| sender.to != to) {
                let link = Link::start(shared, runtime, to.clone(), Class::Urgent);
                senders.push(Sender { to, limit, _task: AbortOnDrop(runtime.spawn(repeat(link, limit))) });
            }
        }
    }
}

/// Sends beacons until the transport closes.
pub(super) async fn repeat(link: Link, limit: Duration) {
    let interval = (limit / BEACONS_PER_LIMIT).max(Duration::from_millis(1));
    while !link.is_over() {
        let next = Instant::now() + interval;
        match timeout_at(next, link.call(Bytes::from_static(BEACON), limit)).await {
            Ok(Err(CallError::Denied(_))) => sleep(DENIAL_PAUSE).await,
            Ok(_) => sleep_until(next).await,
            // An accepted beacon has no reply.
            Err(_) => {}
        }
    }
}
