//! Reports `Kind::DaRead` while every read of blobs fails, whichever actor has requested it.
//!
//! A light node without useful peers still follows heads and posts. Its readers retry or skip, and return no error.

use std::time::Duration;

use actix::Recipient;
use baton_messages::da::DaError;
use baton_messages::reason::{Kind, ReasonsFound};
use tokio::time::Instant;
use tracing::{info, warn};

/// Time for which reads must fail before they are reported.
const REPORT_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct ReadWatch {
    reasons: Recipient<ReasonsFound>,
    succeeded_at: Instant,
    failing_since: Option<Instant>,
    is_reported: bool,
}

impl ReadWatch {
    pub(super) fn new(reasons: Recipient<ReasonsFound>) -> Self {
        Self { reasons, succeeded_at: Instant::now(), failing_since: None, is_reported: false }
    }

    /// Records the end of a read.
    pub(super) fn record(&mut self, began: Instant, error: Option<&DaError>) {
        match error {
            None => {
                self.succeeded_at = Instant::now();
                self.failing_since = None;
                if std::mem::take(&mut self.is_reported) {
                    info!("the DA node serves blobs again");
                    self.reasons.do_send(Kind::DaRead.found(None));
                }
            }
            Some(error @ (DaError::Unavailable(_) | DaError::NotCalled { .. } | DaError::Other(_))) => {
                let since = *self.failing_since.get_or_insert(began.max(self.succeeded_at));
                if since.elapsed() >= REPORT_AFTER && !self.is_reported {
                    self.is_reported = true;
                    warn!(%error, "the DA node serves no blobs: check its peers");
                    self.reasons
                        .do_send(Kind::DaRead.found([format!("the DA node serves no blobs: {error}")]));
                }
            }
            // The DA node has not tried to fetch the block.
            Some(_) => {}
        }
    }
}
