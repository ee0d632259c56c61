//! Chooses the member that begins an empty archive. Blocks below its first one would never be uploaded (P15).

use baton_messages::cluster::{GetCluster, MemberView};
use baton_messages::floor::Floor;
use baton_messages::holds::window_below;
use baton_messages::types::{Height, MemberId};
use bytes::Bytes;

use super::{Error, REPLY_WITHIN, Task};
use crate::retention::archive::PROBE;

/// Returns the lowest block that a member other than `own` can upload. One without a report may have its whole retention.
fn oldest_elsewhere(members: &[MemberView], own: MemberId, floor: &Floor, tip: Height) -> Option<Height> {
    let writers = members.iter().filter(|view| view.id != own && !view.member.witness);
    let first_blocks = writers.map(|view| match &view.condition {
        Some(report) => report.first_body,
        None => window_below(tip, floor.windows.get(&view.id).copied()).max(floor.height),
    });
    first_blocks.min()
}

impl Task {
    /// Fails with `Older` while another member has blocks below `first`. With `may_skip`, returns the lowest of them
    /// instead. They then count as lost, so that their member uploads them when it returns.
    pub(super) async fn wait_for_older(
        &self,
        first: Height,
        may_skip: bool,
    ) -> Result<Option<Height>, Error> {
        let reader = &self.reader;
        if first <= reader.initial_height() {
            return Ok(None);
        }
        let view = self.cluster.send(GetCluster).timeout(REPLY_WITHIN).await?;
        let oldest = oldest_elsewhere(&view.members, self.own, &reader.floor_record(), reader.tip().height);
        let Some(oldest) = oldest.filter(|oldest| *oldest < first) else { return Ok(None) };
        if may_skip {
            return Ok(Some(oldest));
        }
        // The wait counts only while the archive can be written.
        self.setup.archive.put(PROBE, Bytes::from_static(b"probe")).await?;
        Err(Error::Older(oldest))
    }
}
