//! Records the DA steps in the traces of blocks.

use std::time::Duration;

use baton_messages::command::Submitted;
use baton_messages::types::Height;
use baton_ports::{spans, step};
use tokio::time::Instant;

/// Maximum number of blocks traced in one step. After an outage, a range can have millions.
const MAX_BLOCKS: usize = 4_096;

fn blocks(from: Height, to: Height) -> impl Iterator<Item = spans::Trace> {
    (from.0..=to.0).take(MAX_BLOCKS).map(|height| spans::Trace::Block(Height(height)))
}

pub(super) fn submitted(Submitted { lane, from, to, da_height }: Submitted, blobs: usize, began: Instant) {
    if blobs > 0 {
        step!("da.submit", blocks(from, to), began.elapsed(), ?lane, blobs, da_height = da_height.0);
    }
}

pub(super) fn included(from: Height, to: Height) {
    step!("da.included", blocks(from, to), Duration::ZERO);
}
