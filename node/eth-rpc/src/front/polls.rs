//! Decides how a filter's owner answers a poll. This module does no I/O.
//!
//! Reading a filter consumes its events, and the response can then be lost in two places:
//!
//! - Before the member that received the poll has it. That member therefore confirms each response with
//!   events, and a filter fails if a confirmation does not arrive.
//! - Between that member and the load balancer. The load balancer then repeats the request, and gets the
//!   stored response. If the response was not stored, the filter fails.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tokio::time::{Duration, Instant};

use super::Stamp;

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
    /// Reads the next events.
    Read,
    /// Repeats the last response, with its ticket if that is not confirmed yet.
    Repeat(&'a R, Option<u64>),
    /// Returns no events, and leaves them for a later poll.
    Defer,
    /// Uninstalls the filter, because events may have been lost.
    Fail,
}

/// The result of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Read {
    Empty,
    /// Events, or an error that may report a gap.
    Events,
}

/// The recent polls of one filter. `R` is a stored response.
#[derive(Debug)]
pub(super) struct Polls<R> {
    last: Option<Poll<R>>,
    /// The most recent polls that returned events.
    with_events: VecDeque<PollId>,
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
    pub(super) const fn new() -> Self {
        Self { last: None, with_events: VecDeque::new(), tickets: 0 }
    }

    /// Decides how to answer a poll.
    pub(super) fn step(&self, id: Option<PollId>, now: Instant) -> Step<'_, R> {
        let Some(last) = &self.last else { return Step::Read };
        if let Some(id) = id {
            if let Some(response) = last.response.as_ref().filter(|_| last.id == Some(id)) {
                return Step::Repeat(response, last.unconfirmed);
            }
            if self.with_events.contains(&id) {
                return Step::Fail;
            }
            // A member that was frozen can pass on a request long after its client has left. A second poll in
            // one batch is deferred too, because only the last response can be repeated.
            if last.id.is_some_and(|last| id.stamp <= last.stamp) && now - last.at < ORDERED_FOR {
                return Step::Defer;
            }
        }
        match last.unconfirmed {
            None => Step::Read,
            Some(_) if now - last.at < CONFIRM_TIMEOUT => Step::Defer,
            Some(_) => Step::Fail,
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
        self.tickets += 1;
        let unconfirmed = (read == Read::Events).then_some(self.tickets);
        self.with_events.extend(id.filter(|_| read == Read::Events));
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
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(micros: u64, position: usize) -> Option<PollId> {
        Some(PollId { stamp: Stamp(micros, 0), position })
    }

    #[test]
    fn a_poll_continues_only_after_a_delivered_response() {
        let (mut polls, start) = (Polls::new(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(polls.step(None, start), Step::Read);
        let first = polls.record(id(10, 0), Read::Events, Some("first"), start).unwrap();
        polls.confirm(first);
        let second = polls.record(id(20, 1), Read::Events, Some("second"), start).unwrap();
        polls.confirm(first);
        for (poll, seconds, step) in [
            (id(20, 1), 60, Step::Repeat(&"second", Some(second))),
            (id(30, 0), 4, Step::Defer),
            (None, 4, Step::Defer),
            (id(30, 0), 5, Step::Fail),
            (None, 5, Step::Fail),
        ] {
            assert_eq!(polls.step(poll, at(seconds)), step, "unconfirmed: {poll:?} after {seconds} s");
        }
        polls.confirm(second);
        for (poll, seconds, step) in [
            (id(20, 1), 0, Step::Repeat(&"second", None)),
            (id(20, 0), 0, Step::Defer),
            (id(10, 0), 0, Step::Fail),
            (id(15, 0), 29, Step::Defer),
            (id(15, 0), 30, Step::Read),
            (id(30, 0), 0, Step::Read),
            (None, 0, Step::Read),
        ] {
            assert_eq!(polls.step(poll, at(seconds)), step, "confirmed: {poll:?} after {seconds} s");
        }
    }

    #[test]
    fn a_repeat_of_events_that_were_not_stored_fails() {
        let (mut polls, now) = (Polls::<()>::new(), Instant::now());
        assert_eq!(polls.record(id(10, 0), Read::Empty, None, now), None);
        assert_eq!(polls.step(id(10, 0), now), Step::Defer);
        let ticket = polls.record(id(20, 0), Read::Events, None, now).unwrap();
        polls.confirm(ticket);
        assert_eq!(polls.step(id(20, 0), now), Step::Fail);
    }
}
