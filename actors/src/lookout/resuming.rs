//! Checks a paused chain before it resumes. A paused copy keeps its leader, and so its confirmation, for ever.
//!
//! DA, the members, the peers and the archive are read anew, each until it has replied or failed. That can outlast the
//! request, whose reply is then `InProgress`, and its repetition gets the result.

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Recipient, ResponseActFuture, WrapFuture};
use baton_messages::archive::GetArchiveView;
use baton_messages::cluster::ChangeError;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::tips::{CheckResume, SurveyTips};
use futures::future::{FutureExt, LocalBoxFuture, Shared};
use tokio::time::{Instant, sleep, timeout};

use super::inquiry::Inquiry;
use super::sources::{Cursor, REPLY_WITHIN, RETRY_PAUSE, Sources, log_end};
use super::verdict::{Doubt, Finding, PATIENCE, refutation};
use super::{GUIDE, Lookout, is_recent};
use crate::world::World;

/// A check that is running, or whose result no command has received.
pub(super) type Check = Shared<LocalBoxFuture<'static, Checked>>;

/// The findings of a check. All are `Pending` until it has ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Checked {
    da: Finding,
    members: Finding,
    peers: Finding,
    archive: Finding,
    /// `None` while the check is running.
    ended_at: Option<Instant>,
}

impl Lookout {
    fn begin_check(&self, sources: Sources, ctx: &mut Context<Self>) -> Check {
        let cursor = self.inquiry.cursor.clone().unwrap_or_else(|| sources.first_cursor());
        let (archive, reader, world) = (self.links.archive.clone(), self.reader.clone(), self.world.clone());
        let archived = async move {
            let (archive, archiver) = archive?;
            match timeout(REPLY_WITHIN, archive.head()).await {
                Ok(Ok(head)) => Some(head.of(reader.genesis()).ok()?.last),
                // An outage does not refute what the archive has shown.
                _ => archiver.send(GetArchiveView).timeout(REPLY_WITHIN).await.ok()?.height,
            }
        };
        // Followers read DA only during a pause, so they have nothing to add to a short one.
        let survey = (self.unpaused_at.elapsed() >= PATIENCE).then(|| self.links.survey.clone());
        let (needs_da, mut request) = (self.resume_needs_da(), SurveyTips::default());
        request.own = self.report(self.reader.tip().height);
        let check = async move {
            let (da, members, peers, archived) = futures::join!(
                read_da(&sources, cursor, &world, needs_da),
                timeout(REPLY_WITHIN, read_members(&sources, survey, request)),
                sources.clone().search_peers(false),
                archived,
            );
            let archive = archived.map_or(Finding::Clear, Finding::Signed);
            Checked {
                da,
                members: members.unwrap_or_default(),
                peers: peers.finding,
                archive,
                ended_at: Some(Instant::now()),
            }
        };
        let check = check.boxed_local().shared();
        ctx.spawn(FutureExt::map(check.clone(), drop).into_actor(self));
        check
    }

    /// Returns whether the pause has lasted as long as the time without a leader that ends a confirmation.
    fn resume_needs_da(&self) -> bool {
        self.setup.waits_for_da && !is_recent(self.confirmed_at.max(Some(self.unpaused_at)))
    }

    /// Returns the reason to stay paused. `earlier` is the finding of the routine searches on DA.
    fn doubt_resume(&self, checked: &Checked, earlier: &Finding) -> Option<Doubt> {
        let Checked { da, members, peers, archive, .. } = checked;
        let findings = [
            ("DA", earlier),
            ("DA", da),
            ("a peer", peers),
            ("the archive", archive),
            ("another member's DA", members),
            ("another member's DA", &self.inquiry.shared.finding),
        ];
        refutation(&findings, log_end(&self.store)).or_else(|| match (da, members) {
            (Finding::Clear | Finding::Signed(_), _) | (_, Finding::Clear) => None,
            (_, Finding::Pending) => Some(Doubt::Looking),
            _ if !self.resume_needs_da() => None,
            (Finding::Unknown(reason), _) => Some(Doubt::Blind(reason.clone())),
            (Finding::Pruned, _) => Some(Doubt::pruned()),
            _ => Some(Doubt::Blind("the DA node's newest block does not fit the clock".to_owned())),
        })
    }
}

/// Returns the finding of the other members' DA nodes, once none of them is still reading.
async fn read_members(
    sources: &Sources,
    survey: Option<Recipient<SurveyTips>>,
    request: SurveyTips,
) -> Finding {
    let Some(survey) = survey else { return Finding::Unknown(String::new()) };
    loop {
        let members = survey.send(request).timeout(PATIENCE).await.ok().flatten().unwrap_or_default().members;
        match sources.search_members(&members, None).await.finding {
            Finding::Pending => sleep(RETRY_PAUSE).await,
            finding => return finding,
        }
    }
}

/// Reads DA up to its head, unless it refutes the log or keeps failing.
async fn read_da(sources: &Sources, mut cursor: Cursor, world: &World, needs_da: bool) -> Finding {
    let (mut inquiry, end, began) = (Inquiry::default(), log_end(&sources.store), Instant::now());
    loop {
        let head = sources.clone().da_head().await;
        inquiry.note_head(head.as_ref().ok().copied());
        let search = sources.clone().search_da(head, cursor, end, world.now(), true).await;
        cursor = search.cursor.clone();
        inquiry.note_da(search, world, end, began.elapsed().saturating_add(sources.usual_head_age()));
        let awaits_block = needs_da && inquiry.da == Finding::Early && began.elapsed() < REPLY_WITHIN;
        if !(inquiry.is_searching() || awaits_block) || inquiry.da.refutes(end) {
            return inquiry.da;
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl Handler<CheckResume> for Lookout {
    type Result = ResponseActFuture<Self, Result<(), ChangeError>>;

    fn handle(&mut self, CheckResume { within }: CheckResume, ctx: &mut Context<Self>) -> Self::Result {
        let Some(sources) = self.links.sources.clone().filter(|_| !planted(Mutation::ResumeUnchecked)) else {
            return Box::pin(actix::fut::ready(Ok(())));
        };
        let check =
            self.resume_check.take().filter(|check| check.peek().is_none_or(|it| is_recent(it.ended_at)));
        let check = check.unwrap_or_else(|| self.begin_check(sources.clone(), ctx));
        self.resume_check = Some(check.clone());
        let seen = self.inquiry.header.clone();
        let checked = async move {
            let both = futures::future::join(check, sources.search_members(&[], seen));
            timeout(within, both).await.unwrap_or_default()
        };
        Box::pin(checked.into_actor(self).map(|(checked, earlier), this, _| {
            let doubt = this.doubt_resume(&checked, &earlier.finding);
            this.resume_check.take_if(|_| checked.ended_at.is_some());
            match doubt {
                None => Ok(()),
                Some(Doubt::Looking) => Err(ChangeError::InProgress),
                Some(doubt) if this.code(&doubt) == this.setup.trusted_tip => {
                    let trusted = this.overrule(&doubt);
                    this.setup.metrics.confirmed.set(1);
                    this.tell(trusted, false);
                    Ok(())
                }
                Some(doubt) => {
                    let code = this.code(&doubt);
                    Err(ChangeError::Refused(format!(
                        "the chain stays paused: {doubt} (code {code}); see {GUIDE}"
                    )))
                }
            }
        }))
    }
}
