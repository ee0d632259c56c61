//! Objects that a lifecycle rule has moved to cold storage. They exist, but cannot be read.
//!
//! Checks skip such blocks and snapshots. The few objects that every reader needs are uploaded again, and so are blocks
//! that a member must read back before it prunes them.

use baton_messages::types::Height;

use super::repair::Found;
use super::upload::unless_lost;
use super::{Error, Task};
use crate::retention::archive::{self, Head, possible_starts, run_name};

impl Task {
    /// Judges the block at `height`, whose search has ended at the cold object `name`. That run may end below it.
    pub(super) fn behind_cold(&self, name: &str, height: Height, head: &Head) -> Result<Found, Error> {
        let Some(start) = possible_starts(height).find(|start| run_name(*start) == name) else {
            return Ok(Found::Lost);
        };
        Ok(match self.own_run(start)? {
            Some(run) if run.has(height) => Found::Cold { end: run.end() },
            Some(_) => Found::Lost,
            // The length of a pruned run is unknown, so the check visits each height at which the next one can begin.
            None if start == height => Found::Cold { end: height.next() },
            None if head.lost().is_some_and(|(from, to)| (from..=to).contains(&height)) => Found::Lost,
            None => Found::Cold { end: self.after_lost(height) },
        })
    }
}

/// Maps a missing, damaged or cold object to `None`.
pub(super) fn if_readable<T>(read: Result<T, archive::Error>) -> Result<Option<T>, archive::Error> {
    match read {
        Err(archive::Error::Cold(_)) => Ok(None),
        read => unless_lost(read),
    }
}

/// Returns whether an object is missing or damaged, which a cold one is not.
pub(super) fn is_lost<T>(read: Result<T, archive::Error>) -> Result<bool, archive::Error> {
    match read {
        Err(archive::Error::Cold(_)) => Ok(false),
        read => Ok(unless_lost(read)?.is_none()),
    }
}
