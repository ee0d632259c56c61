//! Searches the archive for headers that the key has signed and the chain lacks.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::archive::GetArchiveView;
use baton_messages::chain::SignedHeader;
use baton_messages::genesis::Genesis;
use baton_messages::tips::HeaderSeen;
use baton_messages::types::Height;
use tokio::time::Instant;
use tracing::warn;

use super::sources::{Search, Sources, log_end};
use super::verdict::{Finding, PATIENCE};
use super::{MAX_PAUSE, TipVerifier};
use crate::retention::archive::{Archive, Head};

/// Interval between two searches. Each can download a few runs, and a tip can stay unconfirmed for hours.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// The result of one search in the archive.
#[derive(Clone, Debug, Default)]
pub(super) struct Archived {
    pub(super) finding: Finding,
    /// The header behind the finding.
    pub(super) header: Option<HeaderSeen>,
    /// The DA network that the archive names, if this node has recorded another one.
    pub(super) moved_to: Option<String>,
    /// See [`block_after_gap`].
    after_gap: Option<Height>,
    ended_at: Option<Instant>,
}

/// Returns the height of the archive's oldest block, if the archive is this chain's and any key has signed that block.
///
/// The removed blocks below it may have rotated the key, so the node cannot dismiss an unknown one.
fn block_after_gap((head, oldest): (Head, SignedHeader), genesis: &Genesis) -> Option<Height> {
    let is_of_chain = head.of(genesis).is_ok() && oldest.header.chain_id == genesis.chain_id;
    (is_of_chain && oldest.verify_signer().is_ok()).then_some(oldest.header.height)
}

impl Sources {
    /// Examines the archive's headers after the tip. An outage does not refute what the `earlier` search has shown.
    pub(super) async fn search_archive(&self, archive: &Archive, earlier: Archived) -> Archived {
        let reader = self.store.reader();
        let next = reader.tip().height.next().max(reader.initial_height());
        let later = archive.later_headers(next).await;
        let mut headers: Vec<_> = later
            .headers
            .into_iter()
            .map(|signed| HeaderSeen::new(signed, "the archive".to_owned()))
            .collect();
        let own = reader.da_network().ok().flatten();
        let mut moved_to = later.da_network.filter(|named| own.is_some_and(|own| own != *named));
        let mut after_gap = later.after_gap.and_then(|oldest| block_after_gap(oldest, reader.genesis()));
        let mut search = Search { finding: Finding::Clear, ..Search::default() };
        if let Some(error) = later.error {
            search.finding = Finding::Unknown(error.to_string());
            headers.extend(earlier.header);
            moved_to = moved_to.or(earlier.moved_to);
            after_gap = after_gap.or(earlier.after_gap.filter(|height| *height > next));
        }
        for seen in headers {
            let Ok(finding) = self.examine(&seen.signed).await else { return Archived::default() };
            search.add(finding, seen);
        }
        // Other members could not verify that block, so it is not shared with them.
        if let Some(height) = after_gap
            && search.header.is_none()
        {
            search.finding = Finding::Signed(height);
        }
        Archived {
            finding: search.finding,
            header: search.header,
            moved_to,
            after_gap,
            ended_at: Some(Instant::now()),
        }
    }
}

impl TipVerifier {
    /// Searches the archive while the tip is unconfirmed, and during a pause if the archiver reports a later block.
    pub(super) fn poll_archive(&mut self, ctx: &mut Context<Self>) {
        let Some(sources) = self.links.sources.clone() else { return };
        let Some((archive, archiver)) = self.links.archive.clone() else { return };
        let is_confirmed = self.confirmed_at.is_some();
        if is_confirmed && self.reader.pause().is_none() {
            self.inquiry.archive = Archived::default();
            ctx.run_later(MAX_PAUSE, Self::poll_archive);
            return;
        }
        let earlier = self.inquiry.archive.clone();
        let is_due = earlier.finding.is_overtaken(self.reader.tip().height)
            || earlier.ended_at.is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL);
        if !is_due {
            ctx.run_later(self.pause(), Self::poll_archive);
            return;
        }
        let search = async move {
            if is_confirmed && earlier.header.is_none() {
                let view = archiver.send(GetArchiveView).timeout(PATIENCE).await.ok()?;
                if view.height? <= log_end(&sources.store) {
                    return None;
                }
            }
            Some(sources.search_archive(&archive, earlier).await)
        };
        // Either time changes when a new inquiry begins, which must not use an older search.
        let inquiry = (self.doubted_since, self.confirmed_at);
        ctx.spawn(search.into_actor(self).map(move |archived, this, ctx| {
            if let Some(archived) = archived
                && inquiry == (this.doubted_since, this.confirmed_at)
            {
                this.end_archive_search(archived, ctx);
            }
            ctx.run_later(this.pause(), Self::poll_archive);
        }));
    }

    fn end_archive_search(&mut self, archived: Archived, ctx: &mut Context<Self>) {
        if let Finding::Unknown(error) = &archived.finding
            && self.inquiry.archive.finding == Finding::Pending
        {
            warn!(%error, "cannot read the archive: checking the last block without it");
        }
        self.suspect(archived.header.clone(), ctx);
        self.inquiry.archive = archived;
        self.review();
    }
}
