//! The simulated network between cluster members.
//!
//! Messages can be delayed, lost, duplicated or reordered, depending on the seed. A link can be cut, which
//! drops its messages, or held, which queues them. It can also have a bandwidth (`wires`). A closed port stops
//! only the calls to it, and not the replies to its member's own calls.
//!
//! The network implements the same `Transport` trait as the real transport, and applies the same admission
//! rules (`baton_transport::cluster`). A request runs in a task of the receiving member, so it ends when that member
//! crashes.

mod beacons;
mod wires;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use baton_actors::consensus::raft::transport::progress::unless_stalled;
use baton_actors::consensus::raft::transport::silence::Silence;
use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Gone, Serve, Transport};
use baton_actors::consensus::raft::wire::{self, Request};
use baton_messages::types::{Hash, Member};
use baton_transport::cluster::Limits;
use baton_transport::cluster::boots::{Boot, BootRecords, judge};
use baton_transport::cluster::hello::{Cause, Expected, Hello, Refusal};
use beacons::{Beacon, Beacons};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use uuid::Uuid;
use wires::{Connection, Direction, Frame, Wires};

/// The latest boot of each peer that one member has seen, by the peer's storage UUID.
pub type SeenLives = Arc<Mutex<BootRecords>>;

/// Network conditions: latency, loss and duplication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weather {
    /// Minimum one-way latency, in milliseconds.
    pub min_ms: u64,
    /// Maximum one-way latency of messages that are not late, in milliseconds.
    pub max_ms: u64,
    /// Lost messages per thousand.
    pub lost: u64,
    /// Duplicated requests per thousand.
    pub twice: u64,
    /// Late messages per thousand. Their latency is log-normal, with a median of 16 ms and a maximum of 4 s,
    /// so other messages overtake them.
    pub late: u64,
}

impl Default for Weather {
    fn default() -> Self {
        Self { min_ms: 0, max_ms: 2, lost: 0, twice: 0, late: 0 }
    }
}

/// The way in which a closed port treats a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Firewall {
    Rejects,
    Drops,
}

#[derive(Clone)]
struct Envelope {
    due: Instant,
    caller: Arc<Hello>,
    /// The latest boot of each peer that the caller has seen.
    seen: SeenLives,
    /// Name of the intended recipient.
    name: String,
    storage: Uuid,
    class: Class,
    request: Bytes,
    frame: Frame,
}

/// The callback for closed connections, if one is registered.
type Watcher = Arc<Mutex<Option<Gone>>>;
/// An item in a member's inbox.
enum Arrival {
    Call(InFlight),
    Beacon(Beacon),
    /// All connections to the member with this storage UUID close after the given delay.
    Closed(Uuid, Duration),
}

/// A request in transit and its reply channel. A duplicate has no reply channel.
type InFlight = (Envelope, Option<oneshot::Sender<Answer>>);
/// The responder's identity and its response.
type Answer = Result<(Arc<Hello>, Bytes), CallError>;

/// The random stream from which a call draws its fate. Reads, beacons and probes of links have their own, so that they
/// do not change the delays and losses of the other calls.
#[derive(Clone, Copy)]
enum Stream {
    Usual,
    Reads,
    Beacons,
    Probes,
}

impl Stream {
    fn of(request: &Bytes) -> Self {
        static READ: LazyLock<Bytes> = LazyLock::new(|| wire::encode(&Request::ReadIndex));
        if *request == *READ {
            Self::Reads
        } else if matches!(request[..], [1, 26, 11 | 20..=22, ..]) {
            Self::Probes
        } else {
            Self::Usual
        }
    }
}

struct Inner {
    /// One generator per `Stream`.
    random: [StdRng; 4],
    weather: Weather,
    /// Maximum additional delay before a member notices closed connections, in milliseconds.
    max_notice_ms: u64,
    /// Storage UUID and inbox of each listening member, by address.
    inboxes: BTreeMap<String, (Uuid, mpsc::UnboundedSender<Arrival>)>,
    /// Links that drop all messages, as (from, to).
    cuts: BTreeSet<(String, String)>,
    /// Closed ports, as (caller, callee).
    closed: BTreeMap<(String, String), Firewall>,
    /// Additional latency of all messages from or to an address.
    slow: BTreeMap<String, Duration>,
    /// Held links and their queued requests.
    held: BTreeMap<(String, String), Vec<InFlight>>,
    calls: BTreeMap<&'static str, u64>,
    refused: BTreeMap<&'static str, u64>,
    /// Digest of all requests. Digests are compared only within one build, so a non-cryptographic hash
    /// suffices.
    trace: DefaultHasher,
    traced: u64,
    duplicates: u64,
    runs: u64,
}

/// A shared handle to the simulated network.
#[derive(Clone)]
pub struct Net {
    inner: Arc<Mutex<Inner>>,
    released: Arc<Notify>,
    wires: Arc<Wires>,
}

impl std::fmt::Debug for Net {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Net").field("cuts", &self.lock().cuts).finish_non_exhaustive()
    }
}

impl Net {
    /// Creates a network whose randomness derives from `seed`.
    #[must_use]
    pub fn new(seed: u64, weather: Weather) -> Self {
        let inner = Inner {
            random: [0x6e65_7400, 0x7265_6164, 0x6265_6163, 0x7072_6f62]
                .map(|salt| StdRng::seed_from_u64(seed ^ salt)),
            weather,
            max_notice_ms: 0,
            inboxes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            closed: BTreeMap::new(),
            slow: BTreeMap::new(),
            held: BTreeMap::new(),
            calls: BTreeMap::new(),
            refused: BTreeMap::new(),
            trace: DefaultHasher::new(),
            traced: 0,
            duplicates: 0,
            runs: 0,
        };
        Self { inner: Arc::new(Mutex::new(inner)), released: Arc::default(), wires: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Changes the network conditions.
    pub fn set_weather(&self, weather: Weather) {
        self.lock().weather = weather;
    }

    /// Returns the number of requests that the network has duplicated.
    #[cfg(feature = "evm")]
    pub(crate) fn duplicates(&self) -> u64 {
        self.lock().duplicates
    }

    /// Adds `more` to the regular latency of each later message from or to `address`.
    pub fn slow_down(&self, address: &str, more: Duration) {
        self.lock().slow.insert(address.to_owned(), more);
    }

    /// Limits each directed link from or to `address` to this rate. `None` lifts the limit, and `heal` does not.
    ///
    /// From the first call on, the whole network has the real transport's frame limits.
    pub(crate) fn limit_bandwidth(&self, address: &str, bytes_per_second: Option<u64>) {
        self.wires.limit(address, bytes_per_second);
    }

    /// Makes the open connections between two members drop all data without closing.
    ///
    /// A caller replaces such a connection once it has waited for the real transport's `ClassLimits::silence`.
    pub(crate) fn silence(&self, a: &str, b: &str) {
        self.wires.silence(a, b);
        self.wires.silence(b, a);
    }

    /// Delays each later notification of closed connections by a random time of up to `max_ms`.
    pub fn delay_notices(&self, max_ms: u64) {
        self.lock().max_notice_ms = max_ms;
    }

    /// Drops all future messages from `from` to `to`.
    pub fn cut_one_way(&self, from: &str, to: &str) {
        self.lock().cuts.insert((from.to_owned(), to.to_owned()));
    }

    /// Drops all future messages between `a` and `b`, in both directions.
    pub fn cut(&self, a: &str, b: &str) {
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    /// Closes the port of `to` to the connections of `from`, also to the open ones.
    pub(crate) fn close_port(&self, from: &str, to: &str, firewall: Firewall) {
        self.lock().closed.insert((from.to_owned(), to.to_owned()), firewall);
    }

    /// Loses each large message from `from` to `to`, as a wrong MTU does. Its connection then carries nothing.
    pub(crate) fn lose_large_messages(&self, from: &str, to: &str) {
        self.wires.narrow(from, to);
    }

    /// Restores the cut link from `from` to `to`.
    pub fn join(&self, from: &str, to: &str) {
        self.lock().cuts.remove(&(from.to_owned(), to.to_owned()));
    }

    /// Queues all future messages from `from` to `to` until the link is released.
    pub fn hold(&self, from: &str, to: &str) {
        self.lock().held.entry((from.to_owned(), to.to_owned())).or_default();
    }

    /// Delivers the messages queued on a held link, and stops holding it.
    pub fn release(&self, from: &str, to: &str) {
        self.lock().release(&(from.to_owned(), to.to_owned()));
        self.released.notify_waiters();
    }

    /// Restores all cut and narrow links, opens all ports and releases all held links.
    pub fn heal(&self) {
        self.wires.widen_all();
        let mut inner = self.lock();
        inner.cuts.clear();
        inner.closed.clear();
        let held: Vec<(String, String)> = inner.held.keys().cloned().collect();
        for link in held {
            inner.release(&link);
        }
        drop(inner);
        self.released.notify_waiters();
    }

    /// Removes a member from the network. Further calls to it are refused.
    pub fn gone(&self, address: &str) {
        self.lock().inboxes.remove(address);
        self.wires.discard(address);
    }

    /// Closes all connections between two members.
    ///
    /// Each member is notified after the maximum regular latency, so that earlier messages arrive first. No
    /// notification crosses a cut or held link.
    pub fn reset(&self, a: &str, b: &str) {
        let mut inner = self.lock();
        for (from, to) in [(a, b), (b, a)] {
            let late_ms = match inner.max_notice_ms {
                0 => 0,
                max_ms => inner.random[Stream::Usual as usize].next_u64() % (max_ms + 1),
            };
            let after = Duration::from_millis(inner.weather.max_ms + 1 + late_ms);
            let ends = inner.inboxes.get(from).zip(inner.inboxes.get(to));
            if let Some(((storage, _), (_, inbox))) = ends
                && !inner.is_cut(from, to)
                && !inner.is_held(from, to)
            {
                let _ = inbox.send(Arrival::Closed(*storage, after));
            }
        }
    }

    /// Closes all connections of a member, as its operating system does when the process exits.
    pub fn close(&self, address: &str) {
        let others: Vec<String> =
            self.lock().inboxes.keys().filter(|other| *other != address).cloned().collect();
        for other in others {
            self.reset(address, &other);
        }
    }

    /// Returns the number of calls made, by class.
    #[must_use]
    pub fn calls(&self) -> BTreeMap<&'static str, u64> {
        self.lock().calls.clone()
    }

    /// Returns the number of calls that the admission rules refused for `cause`.
    #[must_use]
    pub fn refused(&self, cause: Cause) -> u64 {
        self.lock().refused.get(cause.name()).copied().unwrap_or_default()
    }

    /// Returns a digest of all requests in order, and the number of requests.
    #[must_use]
    pub fn trace(&self) -> (Hash, u64) {
        let inner = self.lock();
        (Hash::of(&inner.trace.finish().to_le_bytes()), inner.traced)
    }

    /// Adds an observation to the digest.
    pub(crate) fn note(&self, bytes: &[u8]) {
        self.lock().trace.write(bytes);
    }

    /// Connects a member to the network. Must be called in the member's `LocalSet`.
    ///
    /// `boot` is the member's boot counter. `seen` holds the latest boot of each peer that the member has
    /// seen.
    #[must_use]
    pub fn attach(
        &self,
        member: &Member,
        chain: (&str, Hash),
        boot: u64,
        seen: SeenLives,
    ) -> Arc<dyn Transport> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let run = {
            let mut inner = self.lock();
            inner.inboxes.insert(member.address.clone(), (member.storage, sender));
            inner.runs += 1;
            Uuid::from_u64_pair(0, inner.runs)
        };
        let hello = Hello {
            chain_id: chain.0.to_owned(),
            genesis: chain.1,
            cluster: None,
            name: member.name.clone(),
            storage: member.storage,
            boot,
            run,
            class: 0,
        };
        let own = Arc::new(Mutex::new(Arc::new(hello)));
        let endpoint = Endpoint {
            net: self.clone(),
            own,
            address: member.address.as_str().into(),
            seen,
            serve: Arc::default(),
            gone: Arc::default(),
            beacons: Arc::default(),
        };
        tokio::task::spawn_local(endpoint.clone().listen(receiver));
        Arc::new(endpoint)
    }
}

impl Inner {
    fn note(&mut self, from: &str, to: &str, class: Class, bytes: &[u8]) {
        self.trace.write(from.as_bytes());
        self.trace.write(to.as_bytes());
        self.trace.write_u8(class as u8);
        self.trace.write(bytes);
        self.traced += 1;
        *self.calls.entry(class.name()).or_default() += 1;
    }

    fn is_cut(&self, from: &str, to: &str) -> bool {
        !self.cuts.is_empty() && self.cuts.contains(&(from.to_owned(), to.to_owned()))
    }

    fn firewall(&self, from: &str, to: &str) -> Option<Firewall> {
        if self.closed.is_empty() {
            return None;
        }
        self.closed.get(&(from.to_owned(), to.to_owned())).copied()
    }

    fn is_held(&self, from: &str, to: &str) -> bool {
        !self.held.is_empty() && self.held.contains_key(&(from.to_owned(), to.to_owned()))
    }

    /// Draws the latency of a message. Returns `None` if the message is lost.
    fn latency(&mut self, stream: Stream, from: &str, to: &str) -> Option<Duration> {
        let Weather { min_ms, max_ms, lost, late, .. } = self.weather;
        let drawn = self.random[stream as usize].next_u64();
        if self.is_cut(from, to) || drawn % 1000 < lost {
            return None;
        }
        if late > 0 && self.random[stream as usize].next_u64() % 1000 < late {
            // The sum of 16 random bits is approximately normally distributed.
            let exponent = (self.random[stream as usize].next_u64() & 0xffff).count_ones();
            return Some(Duration::from_millis(((1 << exponent) >> 4).max(min_ms)));
        }
        let spread = max_ms.saturating_sub(min_ms) + 1;
        let more: Duration = [from, to].into_iter().filter_map(|end| self.slow.get(end)).sum();
        Some(Duration::from_millis(min_ms + (drawn >> 32) % spread) + more)
    }

    fn should_duplicate(&mut self, stream: Stream) -> bool {
        let twice = self.weather.twice;
        twice > 0 && self.random[stream as usize].next_u64() % 1000 < twice
    }

    /// Delivers a request, or queues it if the link is held. Returns `false` if no member listens at `to`.
    fn send(&mut self, from: &str, to: &str, sent: InFlight) -> bool {
        if self.is_held(from, to) {
            self.held.entry((from.to_owned(), to.to_owned())).or_default().push(sent);
            return true;
        }
        self.inboxes.get(to).is_some_and(|(_, inbox)| inbox.send(Arrival::Call(sent)).is_ok())
    }

    fn release(&mut self, link: &(String, String)) {
        for sent in self.held.remove(link).unwrap_or_default() {
            // The recipient may have stopped in the meantime.
            let _ = self.inboxes.get(&link.1).map(|(_, inbox)| inbox.send(Arrival::Call(sent)));
        }
    }
}

/// One member's endpoint on the network.
#[derive(Clone)]
struct Endpoint {
    net: Net,
    own: Arc<Mutex<Arc<Hello>>>,
    address: Arc<str>,
    seen: SeenLives,
    serve: Arc<Mutex<Option<Serve>>>,
    gone: Watcher,
    beacons: Arc<Mutex<Beacons>>,
}

/// Applies the real transport's admission checks to `peer`, and records its boot.
fn admit(expected: &Expected<'_>, peer: &Hello, seen: &SeenLives) -> Result<(), Refusal> {
    expected.check(peer)?;
    let mut seen: MutexGuard<'_, BootRecords> = seen.lock();
    if judge(&seen, peer)? {
        seen.insert(peer.storage, Boot { boot: peer.boot, run: peer.run });
    }
    Ok(())
}

impl Endpoint {
    fn own(&self) -> Arc<Hello> {
        self.own.lock().clone()
    }

    fn refused(&self, refusal: Refusal) -> CallError {
        *self.net.lock().refused.entry(refusal.cause.name()).or_default() += 1;
        CallError::Refused(refusal.reason)
    }

    async fn listen(self, mut inbox: mpsc::UnboundedReceiver<Arrival>) {
        while let Some(arrival) = inbox.recv().await {
            match arrival {
                Arrival::Call(sent) => drop(tokio::task::spawn_local(self.clone().serve_request(sent))),
                Arrival::Beacon(beacon) => {
                    drop(tokio::task::spawn_local(self.clone().receive_beacon(beacon)))
                }
                Arrival::Closed(storage, after) => {
                    drop(tokio::task::spawn_local(self.clone().closed(storage, after)))
                }
            }
        }
    }

    async fn closed(self, storage: Uuid, after: Duration) {
        tokio::time::sleep(after).await;
        self.beacons.lock().forget(storage);
        let gone = self.gone.lock().clone();
        if let Some(gone) = gone {
            gone(storage);
        }
    }

    async fn serve_request(self, (envelope, reply): InFlight) {
        let Envelope { due, caller, seen, name, storage, class, request, frame } = envelope;
        let wires = &self.net.wires;
        tokio::time::sleep_until(due).await;
        if !wires.arrives(&frame).await {
            return;
        }
        let own = self.own();
        // Both sides check each other's identity before the request is served.
        let (theirs, ours) = (
            Expected { own: &caller, certified: None, name: &name, storage },
            Expected { own: &own, certified: None, name: "", storage: Uuid::nil() },
        );
        let admitted = admit(&theirs, &own, &seen).map(|()| admit(&ours, &caller, &self.seen));
        let answer = match admitted {
            Ok(Err(refusal)) if matches!(refusal.cause, Cause::Clone | Cause::OlderBoot) => {
                let reason = refusal.reason.clone();
                self.refused(refusal);
                Err(CallError::Outlived(reason))
            }
            Err(refusal) | Ok(Err(refusal)) => Err(self.refused(refusal)),
            Ok(Ok(())) => {
                self.beacons.lock().record_data(caller.storage);
                let serve = self.serve.lock().clone();
                match serve {
                    None => Err(CallError::Unreachable("nobody serves there".to_owned())),
                    Some(serve) => match serve(caller.caller(), class, request).await {
                        Ok(answer) => Ok((own, answer)),
                        Err(reason) => Err(CallError::Denied(reason)),
                    },
                }
            }
        };
        let Some(reply) = reply else { return };
        let bytes = answer.as_ref().map_or(0, |(_, answer)| answer.len());
        if wires.arrives(&wires.write(frame.connection, Direction::Reply, bytes)).await {
            // The caller may have timed out.
            let _ = reply.send(answer);
        }
    }

    /// Fails if the connection is silenced, once the caller would notice that.
    async fn check_silence(&self, connection: &Connection) -> Result<(), CallError> {
        let Some(closes_at) = self.net.wires.closes_at(connection) else { return Ok(()) };
        tokio::time::sleep_until(closes_at).await;
        Err(CallError::Unreachable("no data received".to_owned()))
    }

    async fn round_trip(
        self,
        connection: Connection,
        to: Member,
        class: Class,
        request: Bytes,
    ) -> Result<(Caller, Bytes), CallError> {
        let firewall = self.net.lock().firewall(&self.address, &to.address);
        match firewall {
            Some(Firewall::Drops) => std::future::pending().await,
            Some(Firewall::Rejects) => {
                tokio::time::sleep(Duration::from_millis(1)).await;
                return Err(CallError::Unreachable("connection refused".to_owned()));
            }
            None => {}
        }
        self.net.wires.writable(&connection).await;
        self.check_silence(&connection).await?;
        let (own, stream) = (self.own(), Stream::of(&request));
        let (reply, answered) = oneshot::channel();
        let refused = {
            let mut inner = self.net.lock();
            inner.note(&self.address, &to.address, class, &request);
            let latency = inner.latency(stream, &self.address, &to.address);
            match latency {
                None => {
                    drop(reply);
                    None
                }
                Some(delay) => {
                    let due = Instant::now() + delay;
                    let Member { name, storage, .. } = to.clone();
                    let (caller, seen) = (own, self.seen.clone());
                    let frame = self.net.wires.write(connection.clone(), Direction::Request, request.len());
                    let envelope = Envelope { due, caller, seen, name, storage, class, request, frame };
                    if inner.should_duplicate(stream)
                        && let Some(delay) = inner.latency(stream, &self.address, &to.address)
                    {
                        let copy = Envelope { due: Instant::now() + delay, ..envelope.clone() };
                        inner.send(&self.address, &to.address, (copy, None));
                        inner.duplicates += 1;
                    }
                    let sent = inner.send(&self.address, &to.address, (envelope, Some(reply)));
                    (!sent).then_some(delay)
                }
            }
        };
        if let Some(delay) = refused {
            self.net.wires.discard(&to.address);
            tokio::time::sleep(delay).await;
            return Err(CallError::Unreachable("connection refused".to_owned()));
        }
        let answer = match answered.await {
            Ok(answer) => answer,
            // The request or its handler was dropped. If the recipient has stopped and the link is intact,
            // the connection is reset. Otherwise the call waits until it times out.
            Err(_) => {
                self.check_silence(&connection).await?;
                let reset = {
                    let inner = self.net.lock();
                    !inner.is_cut(&self.address, &to.address) && !inner.inboxes.contains_key(&to.address)
                };
                if reset {
                    Err(CallError::Unreachable("connection reset".to_owned()))
                } else {
                    std::future::pending().await
                }
            }
        };
        loop {
            let released = self.net.released.notified();
            if !self.net.lock().is_held(&to.address, &self.address) {
                break;
            }
            released.await;
        }
        let latency = self.net.lock().latency(stream, &to.address, &self.address);
        match latency {
            Some(delay) => tokio::time::sleep(delay).await,
            None => std::future::pending().await,
        }
        let (peer, answer) = answer?;
        self.beacons.lock().record_data(peer.storage);
        Ok((peer.caller(), answer))
    }
}

impl Transport for Endpoint {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let connection = self.net.wires.connection(&self.address, &to.address, class);
        let round_trip = self.clone().round_trip(connection.clone(), to, class, request);
        let wires = self.net.wires.clone();
        Box::pin(async move {
            let last_progress = || wires.last_progress(&connection).filter(|_| class != Class::Urgent);
            unless_stalled(within, last_progress, round_trip)
                .await
                .unwrap_or(Err(CallError::TimedOut(within)))
        })
    }

    fn serve(&self, serve: Option<Serve>) {
        *self.serve.lock() = serve;
    }

    fn send_beacons(&self, to: Vec<Member>, limit: Duration) {
        self.set_beacons(to, limit);
    }

    fn silence(&self, of: Uuid) -> Option<Silence> {
        self.beacons.lock().silence(of)
    }

    fn watch(&self, gone: Option<Gone>) {
        *self.gone.lock() = gone;
    }

    fn belongs_to(&self, cluster: Uuid) {
        let mut own = self.own.lock();
        *own = Arc::new(Hello { cluster: Some(cluster), ..(**own).clone() });
    }

    fn limit(&self, class: Class) -> usize {
        if self.net.wires.has_bandwidths() {
            return Limits::default().of(class).bytes;
        }
        match class {
            Class::Urgent => 64 << 10,
            Class::Append | Class::Bulk => 4 << 20,
        }
    }
}
