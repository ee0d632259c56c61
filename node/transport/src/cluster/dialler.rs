//! The background task of a `Link`. The task owns one outbound connection.
//!
//! The task receives calls from the link and sends each reply to its caller. If a call arrives while there is
//! no connection, the task dials. A failed dial starts a backoff, during which new calls fail at once. While
//! connected, the task sends calls and pings. When the connection ends, all pending calls fail.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::types::Member;
use baton_ports::transport::{CallError, Caller, Class};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tracing::debug;

use crate::cluster::TransportState;
use crate::cluster::backoff::Backoff;
use crate::cluster::breakage::{CLOSED, SLOW_HANDSHAKE, describe_handshake};
use crate::cluster::connection::{AbortOnDrop, Connection, Item, write_all};
use crate::cluster::frame::Frame;
use crate::cluster::handshake::{Failure, Handshake, plaintext_refusal};
use crate::cluster::hello::{Cause, Refusal};
use crate::cluster::limits::ClassLimits;
use crate::cluster::link::{Pending, Request, describe};
use crate::cluster::metrics::{By, Metrics};
use crate::cluster::net::Net;
use crate::cluster::progress::{Arrival, Progress};
use crate::cluster::refusals::PeerInfo;

/// Extra capacity of the write queue for control frames.
const CONTROL_FRAME_SLOTS: usize = 8;

/// Reasons for a normal close.
const IDLE: &str = "idle for too long";
const CLOSING: &str = "this node is closing its connections";

/// The task that connects to one member for one class of calls.
pub(super) struct Dialler<N: Net> {
    pub(super) shared: Arc<TransportState<N>>,
    pub(super) member: Member,
    pub(super) class: Class,
    pub(super) limits: ClassLimits,
    pub(super) pending: Pending,
    pub(super) progress: Progress,
}

/// Reserves space in the write queue, then receives the next call. Until there is space, calls stay in
/// `requests`, where callers can still cancel them.
async fn next<'a>(
    out: &'a mpsc::Sender<Item<()>>,
    requests: &mut mpsc::Receiver<Request>,
) -> Option<(Request, mpsc::Permit<'a, Item<()>>)> {
    match out.reserve().await {
        Ok(room) => requests.recv().await.map(|request| (request, room)),
        // The writer task has exited. Wait forever here: the `select!` in `run_connection` notices the exit
        // in another branch and reports the reason.
        Err(_) => std::future::pending().await,
    }
}

/// How a connection ended.
struct Ended {
    reason: String,
    refusal: Option<Refusal>,
    /// Whether the peer sent any frame other than `Refused` after the handshake.
    received_frame: bool,
    /// Whether this node closed a working connection.
    on_purpose: bool,
}

impl<N: Net> Dialler<N> {
    /// Connects on demand and sends calls. Returns when the transport closes, or when no call has arrived for
    /// the duration of `Limits::forget`.
    pub(super) async fn run(self, mut requests: mpsc::Receiver<Request>) {
        let mut backoff = Backoff::default();
        let mut down = CallError::Unreachable(format!("not connected to {} yet", describe(&self.member)));
        loop {
            let received = tokio::select! {
                biased;
                () = self.shared.gate.closing.cancelled() => break,
                received = timeout(self.shared.limits.forget, requests.recv()) => received,
            };
            let Ok(Some(first)) = received else { break };
            if first.waiting.answer.is_closed() {
                continue;
            }
            if !backoff.may_dial(Instant::now(), self.class == Class::Urgent) {
                first.waiting.fail(&down);
                continue;
            }
            let dialled = tokio::select! {
                biased;
                () = self.shared.gate.closing.cancelled() => break,
                dialled = self.dial() => dialled,
            };
            match dialled {
                Ok(connection) => {
                    debug!(to = %describe(&self.member), class = self.class.name(), "connected");
                    self.shared.contacts.opened(&self.member.name);
                    let ended = self.run_connection(connection, first, &mut requests).await;
                    down = match &ended.refusal {
                        Some(refusal) => CallError::Refused(refusal.to_string()),
                        None => {
                            CallError::Unreachable(format!("{}: {}", describe(&self.member), ended.reason))
                        }
                    };
                    self.shared.contacts.ended(&self.member.name, &ended.reason, ended.on_purpose);
                    self.pending.fail(&down);
                    if ended.received_frame && ended.refusal.is_none() {
                        backoff.succeeded()
                    } else {
                        backoff.failed(Instant::now(), self.shared.jitter())
                    }
                }
                Err(error) => {
                    let reason = match &error {
                        CallError::Unreachable(reason)
                        | CallError::Refused(reason)
                        | CallError::Outlived(reason) => reason.clone(),
                        error => error.to_string(),
                    };
                    let around = format!("{}: ", describe(&self.member));
                    let reason = reason.strip_prefix(&around).unwrap_or(&reason);
                    // A member that started as a single node has no address until more members are added. Do
                    // not log it as unreachable.
                    if !self.member.address.is_empty() {
                        self.shared.contacts.failed(&self.member.name, reason);
                    }
                    self.shared.gate.metrics.failed_dial(self.class);
                    backoff.failed(Instant::now(), self.shared.jitter());
                    down = error;
                    first.waiting.fail(&down);
                    while let Ok(request) = requests.try_recv() {
                        request.waiting.fail(&down);
                    }
                }
            }
        }
        // Closing the channel makes later calls create a new link.
        requests.close();
        let closed =
            CallError::Unreachable(format!("the connection to {} was closed", describe(&self.member)));
        while let Ok(request) = requests.try_recv() {
            request.waiting.fail(&closed);
        }
    }

    async fn dial(&self) -> Result<Connection, CallError> {
        let TransportState { net, gate, limits, .. } = &*self.shared;
        let member = &self.member;
        let to = describe(member);
        let unreachable = |reason: String| CallError::Unreachable(format!("{to}: {reason}"));
        let connected = timeout(limits.connect, net.connect(&member.address)).await;
        let (stream, address) = match connected {
            Ok(Ok(connected)) => connected,
            Ok(Err(error)) => return Err(unreachable(error.to_string())),
            Err(_) => return Err(unreachable(format!("no connection within {:?}", limits.connect))),
        };
        let mut peer_info = PeerInfo {
            address: address.to_string(),
            name: Some(member.name.clone()).filter(|name| !name.is_empty()),
            storage: None,
        };
        let refused = |by, refusal: Refusal, peer_info| {
            gate.refusals.note(by, &refusal, peer_info);
            match by {
                By::Us => CallError::Refused(format!("{to}: {refusal}")),
                By::Them if matches!(refusal.cause, Cause::Clone | Cause::OlderBoot) => CallError::Outlived(
                    format!("{to} refuses this node, it knows another life of this storage: {refusal}"),
                ),
                By::Them => CallError::Refused(format!("{to} refuses this node: {refusal}")),
            }
        };
        if gate.tls.is_none() && !net.is_private(address) {
            return Err(refused(By::Us, plaintext_refusal(address), peer_info));
        }
        let handshake =
            Handshake { gate, limits, peer_info: &mut peer_info }.dial(stream, member, self.class);
        let began = Instant::now();
        match timeout(limits.handshake, handshake).await {
            Ok(Ok(conversation)) => Ok(conversation),
            Ok(Err(Failure::Refused(by, refusal, graceful_close))) => {
                if let Some(graceful_close) = graceful_close {
                    self.shared.runtime.spawn(graceful_close);
                }
                Err(refused(by, refusal, peer_info))
            }
            Ok(Err(Failure::Broken(reason))) => {
                gate.metrics.refused(By::Them, Cause::Closed);
                Err(unreachable(describe_handshake(reason, began.elapsed())))
            }
            Err(_) => {
                gate.metrics.refused(By::Them, Cause::Slow);
                Err(unreachable(SLOW_HANDSHAKE.to_owned()))
            }
        }
    }

    /// Sends calls and dispatches replies until the connection ends.
    async fn run_connection(
        &self,
        connection: Connection,
        first: Request,
        requests: &mut mpsc::Receiver<Request>,
    ) -> Ended {
        let Connection {
            mut reader, writer, mut peer, class, admission, liveness, announced_cluster, ..
        } = connection;
        let gate = &self.shared.gate;
        let _open = Metrics::gauge(&gate.metrics.connections, class, "out");
        // The queue holds all in-flight calls plus some control frames.
        let (out, items) = mpsc::channel::<Item<()>>(self.limits.in_flight + CONTROL_FRAME_SLOTS);
        let pending = self.pending.clone();
        let is_wanted = move |id| pending.lock().contains_key(&id);
        let writing = write_all(writer, items, liveness.clone(), self.shared.limits.stall, is_wanted);
        let mut writing = AbortOnDrop(tokio::spawn(writing));
        let mut cluster = gate.cluster_since(announced_cluster);
        let mut tick = tokio::time::interval((self.limits.silence / 4).max(Duration::from_millis(1)));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut received_frame, mut on_purpose) = (false, false);
        let mut arrival = Arrival::default();
        let mut called = Instant::now();
        if let Ok(room) = out.try_reserve() {
            self.begin(first, room);
        }
        let (reason, refusal) = loop {
            tokio::select! {
                biased;
                () = admission.ended.cancelled() => {
                    let refusal = admission.refusal();
                    let reason = refusal.as_ref().map_or(CLOSING, |refusal| &refusal.reason);
                    on_purpose = refusal.is_none();
                    break (reason.to_owned(), refusal);
                }
                frame = arrival.next(&mut reader, || self.progress.record()) => {
                    let frame = match frame {
                        Some(Ok(frame)) => frame,
                        Some(Err(error)) => match Failure::from(error) {
                            Failure::Broken(reason) => {
                                admission.closed_by_peer();
                                break (reason, None);
                            }
                            Failure::Refused(by, refusal, _) => {
                                gate.refusals.note(by, &refusal, self.peer_info(&peer));
                                break (refusal.reason.clone(), Some(refusal));
                            }
                        },
                        None => {
                            admission.closed_by_peer();
                            break (CLOSED.to_owned(), None);
                        }
                    };
                    received_frame |= !matches!(frame, Frame::Refused(_));
                    match self.handle_frame(frame, &mut peer) {
                        Ok(()) => {}
                        Err((by, refusal)) => {
                            gate.refusals.note(by, &refusal, self.peer_info(&peer));
                            if by == By::Us {
                                let _ = out.try_send(Item::bare(refusal.frame()));
                            }
                            break (refusal.reason.clone(), Some(refusal));
                        }
                    }
                    if !self.pending.is_empty() {
                        liveness.expect_reply();
                    }
                }
                ended = &mut writing.0 => {
                    let halted = ended.ok().flatten();
                    if halted.as_ref().is_some_and(|halted| halted.closed_by_peer) {
                        admission.closed_by_peer();
                    }
                    let reason = halted.map_or_else(|| "the connection was closed".to_owned(), |halted| halted.reason);
                    break (reason, None);
                }
                request = next(&out, requests) => match request {
                    Some((request, room)) => {
                        called = Instant::now();
                        self.begin(request, room);
                    }
                    None => {
                        on_purpose = true;
                        break (CLOSING.to_owned(), None);
                    }
                },
                Ok(()) = cluster.changed() => {
                    let known = *cluster.borrow_and_update();
                    if let Some(known) = known {
                        let _ = out.try_send(Item::bare(Frame::Belongs(known)));
                    }
                }
                _ = tick.tick() => {
                    let silence = liveness.silence();
                    if silence >= self.limits.silence {
                        break (format!("no data received for {silence:?}"), None);
                    }
                    if called.elapsed() >= self.shared.limits.forget {
                        on_purpose = true;
                        break (IDLE.to_owned(), None);
                    }
                    // The peer closes a connection on which it receives nothing, even during a long reply.
                    let idle = liveness.idle_time().max(liveness.last_sent().elapsed());
                    if silence >= self.limits.silence / 2 || idle >= self.shared.limits.idle {
                        let _ = out.try_send(Item::bare(Frame::Ping));
                    }
                }
            }
        };
        drop(out);
        // If a refusal is still queued for writing, flush it in a separate task, so that the link is not
        // blocked.
        if let Some(refusal) = &refusal {
            debug!(reason = %refusal.reason, "parting");
            self.shared.runtime.spawn(async move {
                let mut writing = writing;
                let _ = timeout(Duration::from_secs(1), &mut writing.0).await;
                drop(reader);
            });
        }
        Ended { reason, refusal, received_frame, on_purpose }
    }

    fn peer_info(&self, peer: &Caller) -> PeerInfo {
        PeerInfo {
            address: self.member.address.clone(),
            name: Some(peer.name.clone()),
            storage: Some(peer.storage),
        }
    }

    /// Registers a call as pending and queues it for writing, unless the caller has cancelled it.
    fn begin(&self, request: Request, room: mpsc::Permit<'_, Item<()>>) {
        let Request { id, body, within, waiting } = request;
        if waiting.answer.is_closed() {
            return;
        }
        self.pending.lock().insert(id, waiting);
        room.send(Item::Call { id, within, body });
    }

    fn handle_frame(&self, frame: Frame, peer: &mut Caller) -> Result<(), (By, Refusal)> {
        match frame {
            Frame::Answer { id, body } => {
                if let Some(waiting) = self.pending.take(id) {
                    let _ = waiting.answer.send(Ok((peer.clone(), body)));
                } else {
                    // A receipt, or the reply to an abandoned call that was ahead of the pending ones.
                    self.progress.record();
                }
            }
            Frame::Denied { id, reason } => {
                if let Some(waiting) = self.pending.take(id) {
                    waiting.fail(&CallError::Denied(reason));
                }
            }
            Frame::Pong => {}
            Frame::Belongs(cluster) => {
                self.shared.belongs(cluster, peer).map_err(|refusal| (By::Us, refusal))?
            }
            Frame::Refused(text) => return Err((By::Them, Refusal::parse(&text))),
            Frame::Hello { .. } | Frame::Welcome | Frame::Call { .. } | Frame::Ping => {
                return Err((
                    By::Us,
                    Refusal::new(
                        Cause::Malformed,
                        "unexpected frame: the node that accepted a connection may only send replies",
                    ),
                ));
            }
        }
        Ok(())
    }
}
