//! Observes slow frames, so that calls do not time out while their bytes move.
//!
//! Only the reader of a frame sees its progress, because socket buffers and proxies take megabytes at once. A caller
//! reads the replies itself. For a request, the accepting node sends *receipts*.

use std::future::poll_fn;
use std::sync::Arc;

use baton_messages::sync::Mutex;
use baton_ports::transport::progress::PROGRESS_INTERVAL;
use bytes::Bytes;
use futures::StreamExt;
use tokio::time::Instant;

use crate::cluster::connection::Reader;
use crate::cluster::frame::{Frame, FrameError};

/// Returns a receipt. It is a reply to no call, so a release without receipts ignores it.
pub(super) const fn receipt() -> Frame {
    Frame::Answer { id: u64::MAX, body: Bytes::new() }
}

/// The time of the last progress on a link.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress(Arc<Mutex<Option<Instant>>>);

impl Progress {
    pub(super) fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(super) fn last(&self) -> Option<Instant> {
        *self.0.lock()
    }
}

/// The incomplete frame of a reader.
#[derive(Debug, Default)]
pub(super) struct Arrival {
    bytes: usize,
    /// The time of the first byte, or of the last report.
    reported: Option<Instant>,
}

impl Arrival {
    /// Reads the next frame, and calls `report` at intervals while its bytes arrive. Is safe to cancel.
    pub(super) async fn next(
        &mut self,
        reader: &mut Reader,
        report: impl Fn(),
    ) -> Option<Result<Frame, FrameError>> {
        poll_fn(move |context| {
            let polled = reader.poll_next_unpin(context);
            if polled.is_ready() {
                *self = Self::default();
            } else if reader.read_buffer().len() > self.bytes {
                self.bytes = reader.read_buffer().len();
                if self.reported.get_or_insert_with(Instant::now).elapsed() >= PROGRESS_INTERVAL {
                    self.reported = Some(Instant::now());
                    report();
                }
            }
            polled
        })
        .await
    }
}
