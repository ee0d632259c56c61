//! Holds a filter's position, and decides how its owner answers a poll. This module does no I/O.
//!
//! A poll advances the position, and its response can then be lost in two places:
//!
//! - Before the member that received the poll has it. That member therefore confirms each response with
//!   events. If a confirmation does not arrive, the position is set back.
//! - Between that member and the load balancer. The load balancer then repeats the request, and gets the
//!   stored response. If the response was not stored, the position is set back.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tokio::time::{Duration, Instant};

use super::Stamp;
use crate::cursor::Cursor;

/// Time allowed for a confirmation.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after a poll during which older requests get no events. The limit keeps a filter working after the
/// load balancer's clock was set back.
const ORDERED_FOR: Duration = Duration::from_secs(30);

/// Number of earlier polls with events whose repeat is recognised.
const MAX_EARLIER: usize = 16;

/// The identity of a poll that a load balancer may repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PollId {
    pub(super) stamp: Stamp,
    /// The number of later requests in the same batch.
    pub(super) position: usize,
}

/// The way in which a poll is answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<'a, R> {
    /// Reads the events at this position.
    Read(Cursor),
    /// Repeats the last response, with its ticket if that is not confirmed yet.
    Repeat(&'a R, Option<u64>),
    /// Returns no events, and leaves them for a later poll.
    Defer,
    /// Sets the position back, because events may have been lost. The poll itself gets none: its client may have left.
    Rewind(Cursor),
}

/// The result of a read, with the position after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Read {
    Empty(Cursor),
    /// Events, or an error that may report a gap.
    Events(Cursor),
}

/// The position and the recent polls of one filter. `R` is a stored response.
#[derive(Debug)]
pub(super) struct Polls<R> {
    /// The start of the next read.
    next: Cursor,
    /// The start of the last response if that has events, and otherwise `next`.
    delivered: Cursor,
    last: Option<Poll<R>>,
    /// The most recent polls that returned events, with their starts. None of these is ahead of `next`.
    with_events: VecDeque<(PollId, Cursor)>,
    tickets: u64,
}

#[derive(Debug)]
struct Poll<R> {
    id: Option<PollId>,
    at: Instant,
    /// The ticket whose confirmation is outstanding.
    unconfirmed: Option<u64>,
    response: Option<R>,
}

impl<R> Polls<R> {
    pub(super) const fn new(start: Cursor) -> Self {
        Self { next: start, delivered: start, last: None, with_events: VecDeque::new(), tickets: 0 }
    }

    /// Returns the position from which the filter continues after a crash. A crash can lose a confirmed response
    /// on its way to the client, so only the next poll shows that the client has it.
    pub(super) const fn delivered(&self) -> Cursor {
        self.delivered
    }

    /// Returns the position from which the filter continues after a clean stop.
    pub(super) fn confirmed(&self) -> Cursor {
        if self.unconfirmed().is_some() { self.delivered } else { self.next }
    }

    fn unconfirmed(&self) -> Option<u64> {
        self.last.as_ref()?.unconfirmed
    }

    /// Decides how to answer a poll.
    pub(super) fn step(&self, id: Option<PollId>, now: Instant) -> Step<'_, R> {
        let Some(last) = &self.last else { return Step::Read(self.next) };
        if let Some(id) = id {
            if let Some(response) = last.response.as_ref().filter(|_| last.id == Some(id)) {
                return Step::Repeat(response, last.unconfirmed);
            }
            if let Some((_, start)) = self.with_events.iter().find(|(earlier, _)| *earlier == id) {
                return Step::Rewind(*start);
            }
            // A member that was frozen can pass on a request long after its client has left. A second poll in
            // one batch is deferred too, because only the last response can be repeated.
            if last.id.is_some_and(|last| id.stamp <= last.stamp) && now - last.at < ORDERED_FOR {
                return Step::Defer;
            }
        }
        match last.unconfirmed {
            None => Step::Read(self.next),
            Some(_) if now - last.at < CONFIRM_TIMEOUT => Step::Defer,
            Some(_) => Step::Rewind(self.delivered),
        }
    }

    /// Records a read. Returns the ticket with which the response must be confirmed, if it has events.
    pub(super) fn record(
        &mut self,
        id: Option<PollId>,
        read: Read,
        response: Option<R>,
        now: Instant,
    ) -> Option<u64> {
        let unconfirmed = match read {
            Read::Empty(next) => {
                self.delivered = next;
                self.next = next;
                None
            }
            Read::Events(next) => {
                if let Some(id) = id {
                    self.with_events.push_back((id, self.next));
                }
                self.delivered = self.next;
                self.next = next;
                self.tickets += 1;
                Some(self.tickets)
            }
        };
        if self.with_events.len() > MAX_EARLIER {
            self.with_events.pop_front();
        }
        self.last = Some(Poll { id, at: now, unconfirmed, response });
        unconfirmed
    }

    /// Records that a response has reached the member that received the poll.
    pub(super) fn confirm(&mut self, ticket: u64) {
        if let Some(last) = &mut self.last {
            last.unconfirmed.take_if(|unconfirmed| *unconfirmed == ticket);
        }
    }

    /// Sets the position back before a response that the client will not get. Returns `false` for an outdated ticket.
    pub(super) fn reject(&mut self, ticket: u64) -> bool {
        let is_last = self.unconfirmed() == Some(ticket);
        if is_last {
            self.rewind(self.delivered);
        }
        is_last
    }

    /// Sets the position back to the start of an earlier response.
    pub(super) fn rewind(&mut self, to: Cursor) {
        self.delivered = to;
        self.next = to;
        if let Some(index) = self.with_events.iter().position(|(_, start)| *start == to) {
            self.with_events.truncate(index);
        }
        if let Some(last) = &mut self.last {
            last.unconfirmed = None;
            last.response = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(micros: u64, position: usize) -> Option<PollId> {
        Some(PollId { stamp: Stamp(micros, 0), position })
    }

    #[test]
    fn a_poll_continues_only_after_a_delivered_response() {
        let (mut polls, start) = (Polls::new(Cursor::at(1)), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(polls.step(None, start), Step::Read(Cursor::at(1)));
        let first = polls.record(id(10, 0), Read::Events(Cursor::at(2)), Some("first"), start).unwrap();
        polls.confirm(first);
        let second = polls.record(id(20, 1), Read::Events(Cursor::at(3)), Some("second"), start).unwrap();
        polls.confirm(first);
        for (poll, seconds, step) in [
            (id(20, 1), 60, Step::Repeat(&"second", Some(second))),
            (id(30, 0), 4, Step::Defer),
            (None, 4, Step::Defer),
            (id(30, 0), 5, Step::Rewind(Cursor::at(2))),
            (None, 5, Step::Rewind(Cursor::at(2))),
        ] {
            assert_eq!(polls.step(poll, at(seconds)), step, "unconfirmed: {poll:?} after {seconds} s");
        }
        polls.confirm(second);
        for (poll, seconds, step) in [
            (id(20, 1), 0, Step::Repeat(&"second", None)),
            (id(20, 0), 0, Step::Defer),
            (id(10, 0), 0, Step::Rewind(Cursor::at(1))),
            (id(15, 0), 29, Step::Defer),
            (id(15, 0), 30, Step::Read(Cursor::at(3))),
            (id(30, 0), 0, Step::Read(Cursor::at(3))),
            (None, 0, Step::Read(Cursor::at(3))),
        ] {
            assert_eq!(polls.step(poll, at(seconds)), step, "confirmed: {poll:?} after {seconds} s");
        }
        polls.rewind(Cursor::at(1));
        assert_eq!(polls.step(id(20, 1), start), Step::Defer, "a repeat must not move the position forward");
        assert_eq!(polls.step(id(30, 0), start), Step::Read(Cursor::at(1)));
    }

    #[test]
    fn a_repeat_of_events_that_were_not_stored_rewinds() {
        let (mut polls, now) = (Polls::<()>::new(Cursor::at(1)), Instant::now());
        assert_eq!(polls.record(id(10, 0), Read::Empty(Cursor::at(2)), None, now), None);
        assert_eq!(polls.step(id(10, 0), now), Step::Defer);
        let ticket = polls.record(id(20, 0), Read::Events(Cursor::at(3)), None, now).unwrap();
        polls.confirm(ticket);
        assert_eq!(polls.step(id(20, 0), now), Step::Rewind(Cursor::at(2)));
    }

    #[test]
    fn only_the_next_poll_proves_a_delivery() {
        let (mut polls, now) = (Polls::<()>::new(Cursor::at(1)), Instant::now());
        let blocks = |polls: &Polls<()>| [polls.delivered().block, polls.confirmed().block];
        let rejected = polls.record(None, Read::Events(Cursor::at(2)), None, now).unwrap();
        assert_eq!(blocks(&polls), [1, 1]);
        assert!(polls.reject(rejected));
        assert_eq!(polls.step(None, now), Step::Read(Cursor::at(1)));
        let ticket = polls.record(None, Read::Events(Cursor::at(3)), None, now).unwrap();
        assert!(!polls.reject(rejected));
        polls.confirm(ticket);
        assert_eq!(blocks(&polls), [1, 3]);
        polls.record(None, Read::Empty(Cursor::at(4)), None, now);
        assert_eq!(blocks(&polls), [4, 4]);
    }
}
