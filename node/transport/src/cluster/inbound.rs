//! Inbound connections: accepts them within the limits, runs the handshake and serves their calls.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_ports::transport::{Caller, Class};
use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tracing::{debug, warn};

use crate::cluster::TransportState;
use crate::cluster::connection::{AbortOnDrop, Connection, Item, write_all};
use crate::cluster::frame::{BEACON, Frame};
use crate::cluster::handshake::{Accepted, Failure, Handshake, plaintext_refusal};
use crate::cluster::hello::{Cause, Refusal};
use crate::cluster::inquiry;
use crate::cluster::limits::Limits;
use crate::cluster::metrics::{By, GaugeGuard, Metrics};
use crate::cluster::net::{Listen, Net};
use crate::cluster::progress::{Arrival, receipt};
use crate::cluster::refusals::PeerInfo;
use crate::cluster::slots::{InboundSlot, InboundSlots};

/// Delay after an accept error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The reason with which calls are denied while no call handler is installed.
pub(super) const NOT_SERVING: &str = "this node is not serving calls now";
/// Extra capacity of the write queue for control frames.
const CONTROL_FRAME_SLOTS: usize = 8;

/// Accepts connections until the transport closes.
pub(super) async fn accept_all<N: Net>(shared: Arc<TransportState<N>>, mut listener: N::Listener) {
    let places = InboundSlots::new(&shared.limits);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = shared.gate.closing.cancelled() => break,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        let (stream, address) = match accepted {
            Ok(accepted) => accepted,
            // This error affects only one connection, so no delay is needed.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(error) => {
                warn!(%error, "cannot accept cluster connections: trying again");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let refused = |refusal: &Refusal| {
            let peer_info = PeerInfo { address: address.to_string(), ..PeerInfo::default() };
            shared.gate.refusals.note(By::Us, refusal, peer_info);
        };
        if shared.gate.tls.is_none() && !shared.net.is_private(address) {
            refused(&plaintext_refusal(address));
            continue;
        }
        match places.take(address.ip()) {
            Ok(place) => {
                connections.spawn(handle_connection(shared.clone(), stream, address, place));
            }
            Err(reason) => refused(&Refusal::new(Cause::Full, reason)),
        }
    }
    // The `closing` token that ended the loop also stops the connection tasks. Give them time to flush their
    // last frames.
    let ended = async { while connections.join_next().await.is_some() {} };
    if timeout(Duration::from_secs(1), ended).await.is_err() {
        connections.shutdown().await;
    }
}

/// Runs the handshake on one inbound connection, then serves it until it ends.
async fn handle_connection<N: Net>(
    shared: Arc<TransportState<N>>,
    stream: N::Stream,
    address: SocketAddr,
    place: InboundSlot,
) {
    let TransportState { gate, limits, .. } = &*shared;
    let mut peer_info = PeerInfo { address: address.to_string(), ..PeerInfo::default() };
    let handshake = Handshake { gate, limits, peer_info: &mut peer_info }.accept(stream);
    let outcome = tokio::select! {
        biased;
        () = gate.closing.cancelled() => return,
        outcome = timeout(limits.handshake, handshake) => outcome,
        () = place.evicted.cancelled() => {
            let refusal = Refusal::new(Cause::Full, "too many handshakes: dropped for a newer one");
            return gate.refusals.note(By::Us, &refusal, peer_info);
        }
    };
    let (by, refusal, graceful_close) = match outcome {
        Ok(Ok(Accepted::Calls(connection))) => {
            place.keep();
            return answer_all(shared, *connection).await;
        }
        Ok(Ok(Accepted::Inquiries(halves))) => {
            place.keep();
            let (reader, writer, labels) = *halves;
            let answering = inquiry::answer_all(reader, writer, shared.responder.get().cloned(), || {
                gate.revocation(&labels).is_some()
            });
            gate.closing.run_until_cancelled(answering).await;
            return;
        }
        Ok(Err(Failure::Refused(by, refusal, graceful_close))) => (by, refusal, graceful_close),
        Ok(Err(Failure::Broken(reason))) => (By::Them, Refusal::new(Cause::Closed, reason), None),
        Err(_) => {
            let reason = format!("no handshake within {:?}", limits.handshake);
            (By::Us, Refusal::new(Cause::Slow, reason), None)
        }
    };
    gate.refusals.note(by, &refusal, peer_info);
    if let Some(graceful_close) = graceful_close {
        tokio::select! {
            biased;
            () = place.evicted.cancelled() => {}
            () = graceful_close => {}
        }
    }
}

/// An inbound call's share of the connection's limit on concurrent calls. It is held until the reply is
/// written.
struct Served {
    _permit: OwnedSemaphorePermit,
    _counted: GaugeGuard,
}

/// Serves calls until the connection ends.
async fn answer_all<N: Net>(shared: Arc<TransportState<N>>, connection: Connection) {
    let Connection { mut reader, writer, mut peer, class, admission, liveness, address, announced_cluster } =
        connection;
    let TransportState { gate, limits, .. } = &*shared;
    let in_flight = limits.of(class).in_flight.max(1);
    let _open = Metrics::gauge(&gate.metrics.connections, class, "in");
    let places = Arc::new(Semaphore::new(in_flight));
    let (out, items) = mpsc::channel::<Item<Served>>(in_flight + CONTROL_FRAME_SLOTS);
    let writing = write_all(writer, items, liveness.clone(), limits.stall, |_| true);
    let mut writing = AbortOnDrop(tokio::spawn(writing));
    let mut calls = JoinSet::new();
    let mut cluster = gate.cluster_since(announced_cluster);
    let mut tick = tokio::time::interval(limits.idle.max(Duration::from_millis(1)));
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut arrival = Arrival::default();
    let refusal = loop {
        let send_receipt = || {
            let _ = out.try_send(Item::bare(receipt()));
        };
        let frame = tokio::select! {
            biased;
            () = admission.ended.cancelled() => break admission.refusal(),
            halted = &mut writing.0 => {
                if halted.ok().flatten().is_some_and(|halted| halted.closed_by_peer) {
                    admission.closed_by_peer();
                }
                break None;
            }
            frame = arrival.next(&mut reader, send_receipt) => frame,
            Ok(()) = cluster.changed() => {
                let known = *cluster.borrow_and_update();
                if let Some(known) = known {
                    let _ = out.try_send(Item::bare(Frame::Belongs(known)));
                }
                continue;
            }
            _ = tick.tick() => {
                if liveness.idle_time() >= limits.idle * 3 {
                    debug!(name = %peer.name, class = class.name(), "a member sends nothing: closing its connection");
                    break None;
                }
                continue;
            }
        };
        match frame {
            Some(Ok(Frame::Call { within, body, .. })) if class == Class::Urgent && body == BEACON => {
                liveness.record_beacon(Duration::from_millis(within.into()));
                // The sender closes a connection on which it receives nothing.
                if liveness.last_sent().elapsed() >= limits.urgent.silence / 4 {
                    let _ = out.try_send(Item::bare(Frame::Pong));
                }
            }
            Some(Ok(Frame::Call { id, within, body })) => {
                // Backpressure: stop reading while the peer is at its in-flight limit.
                let weight = u32::try_from(Limits::weight(body.len(), in_flight)).unwrap_or(1);
                let permit = tokio::select! {
                    biased;
                    () = admission.ended.cancelled() => break admission.refusal(),
                    permit = Arc::clone(&places).acquire_many_owned(weight) => permit.ok(),
                };
                let Some(permit) = permit else { break None };
                let counted = Metrics::gauge(&gate.metrics.in_flight, class, "in");
                let served = Served { _permit: permit, _counted: counted };
                let within = Duration::from_millis(within.into());
                let answer = answer(shared.clone(), peer.clone(), class, within, body);
                let out = out.clone();
                // Waiting for the end of each call would wake a second thread.
                while calls.try_join_next().is_some() {}
                calls.spawn(async move {
                    if let Some(answer) = answer.await {
                        let frame = match answer {
                            Ok(body) => Frame::Answer { id, body },
                            Err(reason) => Frame::Denied { id, reason },
                        };
                        // Sending fails only if the connection has ended.
                        let _ = out.send(Item::Frame(frame, Some(served))).await;
                    }
                });
            }
            Some(Ok(Frame::Ping)) => {
                let _ = out.try_send(Item::bare(Frame::Pong));
            }
            Some(Ok(Frame::Belongs(cluster))) => match shared.belongs(cluster, &mut peer) {
                Ok(()) => {}
                Err(refusal) => break Some(refusal),
            },
            Some(Ok(Frame::Refused(text))) => {
                gate.refusals.note(By::Them, &Refusal::parse(&text), peer_info(&peer, &address));
                break None;
            }
            Some(Ok(_)) => {
                break Some(Refusal::new(
                    Cause::Malformed,
                    "unexpected frame: the node that connected may only send calls",
                ));
            }
            Some(Err(error)) => match Failure::from(error) {
                Failure::Refused(_, refusal, _) => break Some(refusal),
                Failure::Broken(reason) => {
                    debug!(name = %peer.name, class = class.name(), reason, "lost a connection from a member");
                    admission.closed_by_peer();
                    break None;
                }
            },
            None => {
                admission.closed_by_peer();
                break None;
            }
        }
    };
    // Abort the running handlers, because their replies cannot be delivered.
    drop(calls);
    if let Some(refusal) = refusal {
        gate.refusals.note(By::Us, &refusal, peer_info(&peer, &address));
        let _ = out.try_send(Item::bare(refusal.frame()));
        drop(out);
        let _ = timeout(Duration::from_secs(1), &mut writing.0).await;
        let drained = async { while let Some(Ok(_)) = reader.next().await {} };
        let _ = timeout(Duration::from_secs(1), drained).await;
    }
}

fn peer_info(peer: &Caller, address: &str) -> PeerInfo {
    PeerInfo { address: address.to_owned(), name: Some(peer.name.clone()), storage: Some(peer.storage) }
}

/// Runs the handler for one call. Returns the reply or a denial reason, or `None` if the call expired.
async fn answer<N: Net>(
    shared: Arc<TransportState<N>>,
    peer: Caller,
    class: Class,
    within: Duration,
    body: Bytes,
) -> Option<Result<Bytes, String>> {
    let started = Instant::now();
    let limit = shared.limits.of(class).bytes;
    let name = peer.name.clone();
    let answered = match shared.serving() {
        Some(serve) => timeout(within, serve(peer, class, body)).await,
        None => Ok(Err(NOT_SERVING.to_owned())),
    };
    let (answer, outcome) = match answered {
        Ok(Ok(answer)) if answer.len() > limit => {
            let reason = format!("the reply has {} bytes, the limit is {limit}", answer.len());
            (Some(Err(reason)), "denied")
        }
        Ok(Ok(answer)) => (Some(Ok(answer)), "answered"),
        Ok(Err(reason)) => (Some(Err(reason)), "denied"),
        Err(_) => {
            debug!(from = %name, class = class.name(), after = ?started.elapsed(), "no reply to a call in time");
            (None, "expired")
        }
    };
    shared.gate.metrics.served_as(class, outcome);
    answer
}
