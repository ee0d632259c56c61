//! Logs DA outages: one line at the start, throttled warnings if the outage persists, and one line at the
//! end. Failures of the header lane and the data lane count as the same outage.

use std::time::Duration;

use baton_messages::da::DaError;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::posting::Error;
use crate::support::log_throttle::LogThrottle;

/// Duration after which an outage causes a warning. A shorter outage needs no warning, because it ends before
/// an operator could react.
const WARN_AFTER: Duration = Duration::from_secs(30);

/// The kind of line to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LogLine {
    Started,
    Ongoing(Duration),
}

/// The logging state of the current outage.
#[derive(Debug, Default)]
pub(super) struct Outage {
    since: Option<Instant>,
    throttle: LogThrottle,
}

impl Outage {
    /// Logs a failed submission. `waiting` is the number of blocks not yet on DA, and `pause` is the delay
    /// until the next attempt.
    pub(super) fn failed(&mut self, error: &Error, waiting: u64, pause: Duration) {
        let reason = reason(error);
        if !is_da_error(error) {
            // The error needs no warning here. If another component failed, that component logs the error
            // itself. If another member has become leader, the error is expected.
            return debug!("not posted to DA: {reason}");
        }
        match self.next_log_line(Instant::now(), &reason) {
            Some(LogLine::Started) => info!("{reason}: {waiting} blocks are waiting, retrying in {pause:?}"),
            Some(LogLine::Ongoing(since)) => {
                warn!(
                    "{reason} (for {} s): {waiting} blocks are waiting, retrying in {pause:?}",
                    since.as_secs()
                );
            }
            None => debug!("not posted to DA: {error}"),
        }
    }

    /// Logs the end of the outage, if there was one.
    pub(super) fn ended(&mut self) {
        if let Some(since) = self.since.take() {
            self.throttle.is_over();
            info!(seconds = since.elapsed().as_secs(), "DA accepts blocks again");
        }
    }

    fn next_log_line(&mut self, now: Instant, reason: &str) -> Option<LogLine> {
        let Some(since) = self.since else {
            self.since = Some(now);
            return Some(LogLine::Started);
        };
        let lasted = now.duration_since(since);
        (lasted >= WARN_AFTER && self.throttle.should_log(reason)).then_some(LogLine::Ongoing(lasted))
    }
}

/// Returns whether the DA layer caused the error.
fn is_da_error(error: &Error) -> bool {
    match error {
        Error::Da(error) => !matches!(error, DaError::StaleGrant(_)),
        Error::NoReply { callee, .. } => *callee == Error::DA_LAYER,
        Error::Sign(_) | Error::Record(_) | Error::Engine(_) | Error::Store(_) => false,
    }
}

/// Returns a short description of the error, without the client library's nested context.
pub(super) fn reason(error: &Error) -> String {
    let text = error.to_string();
    match error {
        Error::Da(DaError::NotSent(_) | DaError::Unavailable(_)) if text.contains("Connection refused") => {
            "DA refuses connections".to_owned()
        }
        Error::NoReply { callee: Error::DA_LAYER, .. } => "DA does not respond".to_owned(),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outage_warns_after_30_seconds_and_then_once_a_minute() {
        let mut outage = Outage::default();
        let mut lines = vec![];
        for second in 0..150 {
            if let Some(line) = outage.next_log_line(Instant::now(), "DA refuses connections") {
                lines.push((second, line));
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let ongoing = |seconds| (seconds, LogLine::Ongoing(Duration::from_secs(seconds)));
        assert_eq!(lines, [(0, LogLine::Started), ongoing(30), ongoing(90)]);
        outage.ended();
        assert_eq!(outage.next_log_line(Instant::now(), "DA refuses connections"), Some(LogLine::Started));
    }

    #[test]
    fn a_refused_connection_is_described_without_nested_context() {
        let text = "error sending request: client error (Connect): tcp connect error: Connection refused (os error 111)";
        assert_eq!(reason(&Error::Da(DaError::Unavailable(text.to_owned()))), "DA refuses connections");
        let funds = Error::Da(DaError::Rejected("insufficient funds".to_owned()));
        assert_eq!(reason(&funds), "the DA layer refused: insufficient funds");
    }
}
