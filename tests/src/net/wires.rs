//! The bandwidth of links, and the connections that share it.
//!
//! As in the real transport, a caller has one connection per member and class. Each direction of a connection is a
//! *pipe*, which delivers its frames in order. The busy pipes of a link get equal shares of its rate. A frame that has
//! entered a pipe is delivered even if its call has timed out.
//!
//! The model has no task: every access first accounts for the time since the previous one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use baton_actors::consensus::raft::transport::Class;
use baton_actors::consensus::raft::transport::progress::PROGRESS_INTERVAL;
use baton_transport::cluster::Limits;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

/// Undelivered bytes above which a connection takes no further call. A call that ends before then is never sent.
const SOCKET_BUFFER_BYTES: u64 = 256 << 10;
/// The largest frame that a narrow link carries.
const NARROW_BYTES: usize = 1_400;
/// Maximum time until a waiting call notices a change of rate or a closed connection.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The caller's address, the receiver's address and the class.
type Route = (String, String, Class);

/// One connection on a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Connection {
    route: Route,
    /// The number of earlier connections on the route that were silenced.
    generation: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Request,
    Reply,
}

/// A frame in a pipe.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    pub(super) connection: Connection,
    direction: Direction,
    /// The position of the frame's end in its pipe, or `None` on a link without a limit.
    end: Option<u64>,
}

#[derive(Debug, Default)]
struct Pipe {
    delivered: u64,
    /// The ends of the undelivered frames.
    ends: VecDeque<u64>,
    /// The time for which the first undelivered frame has been arriving.
    arriving_for: Duration,
    /// The last time at which a slow frame moved.
    progressed: Option<Instant>,
}

impl Pipe {
    fn backlog(&self) -> u64 {
        self.ends.back().map_or(0, |end| end - self.delivered)
    }

    fn deliver(&mut self, bytes: u64, elapsed: Duration) {
        self.delivered += bytes;
        self.arriving_for += elapsed;
        if self.ends.front().is_some_and(|end| *end <= self.delivered) {
            self.arriving_for = Duration::ZERO;
        } else if self.arriving_for >= PROGRESS_INTERVAL {
            self.progressed = Some(Instant::now());
        }
        self.ends.retain(|end| *end > self.delivered);
    }
}

#[derive(Debug, Default)]
struct State {
    /// Bytes per second, by address. A lifted limit stays as `None`.
    rates: BTreeMap<String, Option<u64>>,
    pipes: BTreeMap<(Connection, Direction), Pipe>,
    /// The times at which the callers give up their silenced connections, by generation.
    silenced: BTreeMap<Route, Vec<Instant>>,
    /// The links that lose large frames, as (from, to).
    narrow: BTreeSet<(String, String)>,
    updated: Option<Instant>,
}

fn rate_between(rates: &BTreeMap<String, Option<u64>>, a: &str, b: &str) -> Option<u64> {
    [a, b].into_iter().filter_map(|end| *rates.get(end)?).min()
}

impl State {
    fn rate(&self, connection: &Connection) -> Option<u64> {
        rate_between(&self.rates, &connection.route.0, &connection.route.1)
    }

    fn closes_at(&mut self, connection: &Connection) -> Option<&mut Instant> {
        self.silenced.get_mut(&connection.route)?.get_mut(connection.generation)
    }

    fn silence(&mut self, connection: &Connection) {
        if self.closes_at(connection).is_none() {
            self.pipes.retain(|(other, _), _| other != connection);
            // Without a call, the ping of an idle connection finds the fault.
            let limits = Limits::default();
            let closes_at = Instant::now() + limits.idle + limits.of(connection.route.2).silence;
            self.silenced.entry(connection.route.clone()).or_default().push(closes_at);
        }
    }

    fn is_narrow(&self, connection: &Connection, direction: Direction) -> bool {
        let (caller, receiver, _) = &connection.route;
        let link = if direction == Direction::Request { (caller, receiver) } else { (receiver, caller) };
        self.narrow.iter().any(|(from, to)| (from, to) == link)
    }

    fn advance(&mut self) {
        let now = Instant::now();
        let elapsed = now - self.updated.replace(now).unwrap_or(now);
        let mut links: BTreeMap<_, Vec<&mut Pipe>> = BTreeMap::new();
        for ((connection, direction), pipe) in self.pipes.iter_mut().filter(|(_, pipe)| pipe.backlog() > 0) {
            let (caller, receiver, _) = &connection.route;
            let link = if *direction == Direction::Request { (caller, receiver) } else { (receiver, caller) };
            links.entry(link).or_default().push(pipe);
        }
        for ((from, to), mut pipes) in links {
            let carried = |rate| u64::try_from(u128::from(rate) * elapsed.as_micros() / 1_000_000).ok();
            let mut left = rate_between(&self.rates, from, to).and_then(carried).unwrap_or(u64::MAX);
            // A pipe that needs less than its share leaves the rest to the fuller ones.
            pipes.sort_by_key(|pipe| pipe.backlog());
            for (sharing, pipe) in (1..=pipes.len() as u64).rev().zip(pipes) {
                let bytes = pipe.backlog().min(left / sharing);
                pipe.deliver(bytes, elapsed);
                left -= bytes;
            }
        }
    }
}

/// The state of all links and connections.
#[derive(Debug, Default)]
pub(super) struct Wires(Mutex<State>);

impl Wires {
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock();
        if !state.rates.is_empty() {
            state.advance();
        }
        state
    }

    pub(super) fn limit(&self, address: &str, bytes_per_second: Option<u64>) {
        assert_ne!(bytes_per_second, Some(0), "cut a link that carries nothing");
        self.state().rates.insert(address.to_owned(), bytes_per_second);
    }

    pub(super) fn has_bandwidths(&self) -> bool {
        !self.state().rates.is_empty()
    }

    /// Silences the connections that `caller` has opened to `receiver`.
    pub(super) fn silence(&self, caller: &str, receiver: &str) {
        for class in Class::ALL {
            let connection = self.connection(caller, receiver, class);
            self.state().silence(&connection);
        }
    }

    /// Makes each large frame from `from` to `to` silence its connection.
    pub(super) fn narrow(&self, from: &str, to: &str) {
        self.0.lock().narrow.insert((from.to_owned(), to.to_owned()));
    }

    pub(super) fn widen_all(&self) {
        self.0.lock().narrow.clear();
    }

    /// Discards the frames from and to a member whose process has exited.
    pub(super) fn discard(&self, address: &str) {
        self.state()
            .pipes
            .retain(|(Connection { route, .. }, _), _| route.0 != address && route.1 != address);
    }

    /// Returns the connection that a new call uses.
    pub(super) fn connection(&self, caller: &str, receiver: &str, class: Class) -> Connection {
        let route = (caller.to_owned(), receiver.to_owned(), class);
        let closed = |times: &Vec<Instant>| times.iter().filter(|time| **time <= Instant::now()).count();
        let generation = self.state().silenced.get(&route).map_or(0, closed);
        Connection { route, generation }
    }

    /// If the connection is silenced, returns the time at which a caller that waits for a reply closes it.
    pub(super) fn closes_at(&self, connection: &Connection) -> Option<Instant> {
        let mut state = self.state();
        let closes_at = state.closes_at(connection)?;
        *closes_at = (*closes_at).min(Instant::now() + Limits::default().of(connection.route.2).silence);
        Some(*closes_at)
    }

    /// Returns the last time at which a slow frame moved on the connection.
    pub(super) fn last_progress(&self, connection: &Connection) -> Option<Instant> {
        let state = self.state();
        let progressed = |direction| state.pipes.get(&(connection.clone(), direction))?.progressed;
        progressed(Direction::Request).max(progressed(Direction::Reply))
    }

    /// Waits until the connection takes another call.
    pub(super) async fn writable(&self, connection: &Connection) {
        let excess = |pipe: &Pipe| pipe.backlog().saturating_sub(SOCKET_BUFFER_BYTES);
        self.drain(connection, Direction::Request, excess).await;
    }

    pub(super) fn write(&self, connection: Connection, direction: Direction, bytes: usize) -> Frame {
        let mut state = self.state();
        if bytes > NARROW_BYTES && state.is_narrow(&connection, direction) {
            state.silence(&connection);
            return Frame { connection, direction, end: None };
        }
        if state.rate(&connection).is_none() {
            return Frame { connection, direction, end: None };
        }
        let pipe = state.pipes.entry((connection.clone(), direction)).or_default();
        let end = pipe.delivered + pipe.backlog() + bytes as u64;
        pipe.ends.push_back(end);
        Frame { connection, direction, end: Some(end) }
    }

    /// Waits for the frame's last byte. Returns `false` if the frame is lost with its connection.
    pub(super) async fn arrives(&self, frame: &Frame) -> bool {
        if let Some(end) = frame.end
            && !self
                .drain(&frame.connection, frame.direction, |pipe| end.saturating_sub(pipe.delivered))
                .await
        {
            return false;
        }
        self.state().closes_at(&frame.connection).is_none()
    }

    /// Waits until `left` returns no bytes for a pipe. Returns `false` if the pipe does not exist.
    async fn drain(
        &self,
        connection: &Connection,
        direction: Direction,
        left: impl Fn(&Pipe) -> u64,
    ) -> bool {
        let key = (connection.clone(), direction);
        loop {
            let wait = {
                let state = self.state();
                match (state.pipes.get(&key).map(&left), state.rate(connection)) {
                    (None, _) => return false,
                    (Some(0), _) | (_, None) => return true,
                    (Some(bytes), Some(rate)) => Duration::from_millis((bytes * 1_000).div_ceil(rate)),
                }
            };
            sleep(wait.min(POLL_INTERVAL)).await;
        }
    }
}
