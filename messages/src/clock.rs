//! Messages that compare this node's clock with other clocks (ADR 52).

use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::types::Timestamp;

/// Maximum time by which a leader's first block follows the tip without a check of the leader's clock.
pub const MAX_UNCHECKED_STEP: Duration = Duration::from_secs(30);

/// Timeout of a request for another member's clock, and thus the maximum age of a reading.
pub const READING_TIMEOUT: Duration = Duration::from_millis(500);

/// A member's clock. Its encoding is part of the protocol between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The unadjusted wall clock time.
    pub wall: Timestamp,
    /// Whether the member trusts that time. It does not after a jump, or while other clocks overrule it.
    pub is_steady: bool,
}

impl ClockReading {
    /// Creates a reading.
    #[must_use]
    pub const fn new(wall: Timestamp, is_steady: bool) -> Self {
        Self { wall, is_steady }
    }
}

/// Read the clocks of the other members.
///
/// Sent by the timekeeper to the messenger. Members that reply late are omitted.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "Vec<ClockReading>")]
pub struct ReadClocks;

/// Reply once this node's time is confirmed or corrected, or no second opinion is available.
///
/// Sent by the executor to the timekeeper before a step of more than [`MAX_UNCHECKED_STEP`]. A repeat ends the
/// earlier request.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "()")]
pub struct CheckClock;

/// This node's clock became the outlier, or agrees with the others again. Sent by the timekeeper to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ClockHealthChanged {
    /// A description of the error, or `None` if it has ended.
    pub trouble: Option<String>,
}

impl ClockHealthChanged {
    /// Creates the event.
    #[must_use]
    pub const fn new(trouble: Option<String>) -> Self {
        Self { trouble }
    }
}
