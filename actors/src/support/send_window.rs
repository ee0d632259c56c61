//! Decides when a request may follow others that have no reply yet. See `docs/adr/0065-shared-rounds.md`.
//!
//! On a fast link, a request waits for the previous reply, because larger batches save CPU time. On a distant link,
//! requests are spread evenly over a round trip, within limits on their number and size.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of requests without a reply. The transport serves as many appends per connection.
const MAX_REQUESTS: u32 = 8;

/// Size of the requests without a reply, in bytes, at which no other follows. On a link with little bandwidth, more
/// data would only delay the next block.
const MAX_BYTES: usize = 128 << 10;

/// Shortest reply time at which a link counts as distant.
pub(crate) const DISTANT: Duration = Duration::from_millis(20);

/// Minimum interval between two requests in flight.
const MIN_INTERVAL: Duration = Duration::from_millis(5);

/// Number of recorded reply times. Only the shortest counts, because the others include waits for a disk or a CPU.
const MAX_SAMPLES: usize = 16;

/// Number of replies after a start or a failure until requests overlap.
const MIN_SAMPLES: usize = 4;

/// The time at which the next request may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Now,
    At(Instant),
    AfterReply,
}

/// The flow control of one sender to one receiver.
#[derive(Debug, Default)]
pub(crate) struct SendWindow {
    reply_times: VecDeque<Duration>,
    interval_began: Option<Instant>,
}

impl SendWindow {
    /// Returns the turn of the next request, given the size in bytes of each request in flight.
    pub(crate) fn turn(&self, in_flight: impl Iterator<Item = usize>) -> Turn {
        let (requests, bytes) =
            in_flight.fold((0, 0), |(requests, bytes), size| (requests + 1, bytes + size));
        if requests == 0 {
            return Turn::Now;
        }
        if requests >= MAX_REQUESTS || bytes >= MAX_BYTES {
            return Turn::AfterReply;
        }
        let Some(interval) = self.interval() else { return Turn::AfterReply };
        match self.interval_began {
            Some(began) if began.elapsed() < interval => Turn::At(began + interval),
            Some(_) | None => Turn::Now,
        }
    }

    /// Returns whether requests may overlap.
    pub(crate) fn is_distant(&self) -> bool {
        self.interval().is_some()
    }

    fn interval(&self) -> Option<Duration> {
        let shortest = *self.reply_times.iter().min()?;
        if self.reply_times.len() < MIN_SAMPLES || shortest < DISTANT {
            return None;
        }
        Some(MIN_INTERVAL.max(shortest / MAX_REQUESTS))
    }

    /// Starts the interval before the next request.
    pub(crate) fn begin_interval(&mut self) {
        self.interval_began = Some(Instant::now());
    }

    /// Records the duration of a successful request.
    pub(crate) fn record_reply(&mut self, took: Duration) {
        if self.reply_times.len() == MAX_SAMPLES {
            self.reply_times.pop_front();
        }
        self.reply_times.push_back(took);
    }

    /// Returns to one request at a time, after a failure or a change of the receiver.
    pub(crate) fn reset(&mut self) {
        self.reply_times.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn after_replies(millis: &[u32]) -> SendWindow {
        let mut window = SendWindow::default();
        for took in millis {
            window.record_reply(MS * *took);
        }
        window.begin_interval();
        window
    }

    #[tokio::test(start_paused = true)]
    async fn requests_overlap_only_if_every_recent_reply_was_slow() {
        let after = |millis: u32| Turn::At(Instant::now() + MS * millis);
        for (replies, expected) in [
            (vec![80; MIN_SAMPLES - 1], Turn::AfterReply),
            (vec![80, 900, 80, 85], after(10)),
            (vec![20; MIN_SAMPLES], after(5)),
            ([vec![19], vec![80; MAX_SAMPLES - 1]].concat(), Turn::AfterReply),
            ([vec![19], vec![80; MAX_SAMPLES]].concat(), after(10)),
        ] {
            assert_eq!(after_replies(&replies).turn(repeat_n(1, 1)), expected, "{replies:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_in_flight_are_bounded_in_number_and_size() {
        let mut window = after_replies(&[80; MIN_SAMPLES]);
        tokio::time::advance(MS * 10).await;
        assert_eq!(window.turn(repeat_n(1, 7)), Turn::Now);
        assert_eq!(window.turn(repeat_n(1, 8)), Turn::AfterReply);
        assert_eq!(window.turn(repeat_n(MAX_BYTES / 2, 2)), Turn::AfterReply);
        window.reset();
        assert_eq!(window.turn(repeat_n(1, 1)), Turn::AfterReply);
        assert_eq!(window.turn(repeat_n(1, 0)), Turn::Now);
    }
}
