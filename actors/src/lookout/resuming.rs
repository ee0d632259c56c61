//! Checks a paused chain before it resumes. A paused copy keeps its leader, and so its confirmation, for ever.

use actix::{ActorFutureExt, Context, Handler, ResponseActFuture, WrapFuture};
use baton_messages::archive::GetArchiveView;
use baton_messages::tips::CheckResume;
use tokio::time::timeout;

use super::sources::{Cursor, log_end};
use super::verdict::{Doubt, Finding, PATIENCE, refutation};
use super::{GUIDE, Lookout};

impl Handler<CheckResume> for Lookout {
    type Result = ResponseActFuture<Self, Result<(), String>>;

    fn handle(&mut self, _: CheckResume, _: &mut Context<Self>) -> Self::Result {
        let (sources, archive) = (self.links.sources.clone(), self.links.archive.clone());
        let (cursor, seen, now) =
            (self.inquiry.cursor.clone(), self.inquiry.header.clone(), self.world.now());
        let is_confirmed = self.confirmed_at.is_some();
        let doubt = async move {
            let sources = sources?;
            let (end, within) = (log_end(&sources.store), PATIENCE / 2);
            let cursor = cursor.unwrap_or_else(|| Cursor { next: sources.first_unsearched(), gap: None });
            // A running cluster needs none of these sources, so one that does not reply shows nothing.
            let (earlier, da, peers, archived) = futures::join!(
                timeout(within, sources.search_members(&[], seen)),
                timeout(within, sources.clone().search_da(cursor, end, now, true)),
                timeout(within, sources.clone().search_peers(false)),
                async move { archive?.send(GetArchiveView).timeout(within).await.ok()?.height },
            );
            let [earlier, da, peers] =
                [earlier, da, peers].map(|it| it.map_or(Finding::Clear, |it| it.finding));
            let archived = archived.map_or(Finding::Clear, Finding::Signed);
            refutation(&[("DA", &earlier), ("DA", &da), ("a peer", &peers), ("the archive", &archived)], end)
                .or((is_confirmed && da == Finding::Pending).then_some(Doubt::Looking))
        };
        Box::pin(doubt.into_actor(self).map(|doubt, this, _| match doubt {
            None => Ok(()),
            Some(Doubt::Looking) => Err("the leader is still reading DA: repeat the command".to_owned()),
            Some(doubt) if this.code(&doubt) == this.setup.trusted_tip => {
                let trusted = this.overrule(&doubt);
                this.setup.metrics.confirmed.set(1);
                this.tell(trusted, false);
                Ok(())
            }
            Some(doubt) => {
                Err(format!("the chain stays paused: {doubt} (code {}); see {GUIDE}", this.code(&doubt)))
            }
        }))
    }
}
