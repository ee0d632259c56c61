//! Checks a paused chain before it resumes. A paused copy keeps its leader, and so its confirmation, for ever.
//!
//! DA, the members, the peers and the archive are read anew, each until it has replied or failed. That can outlast the
//! request, whose reply is then `InProgress`, and its repetition gets the result. Each member reads its own DA node
//! for the check. If the chain needs DA and no DA node is current, the leader repeats the check until one is.

use std::collections::VecDeque;

use actix::{
    ActorFutureExt, AsyncContext, Context, Handler, MessageResult, ResponseActFuture, SpawnHandle, WrapFuture,
};
use baton_messages::cluster::ChangeError;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pause::PauseKind;
use baton_messages::tips::{CheckResume, CollectFreshEvidence, DaEvidence, FinishResume, GetFreshEvidence};
use baton_messages::types::Hash;
use baton_ports::world::World;
use futures::future::{FutureExt, LocalBoxFuture, Shared};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::archived::Archived;
use super::findings::Findings;
use super::inquiry::Inquiry;
use super::sources::{Cursor, REPLY_WITHIN, RETRY_PAUSE, Sources, log_end};
use super::verdict::{Doubt, Finding, PATIENCE};
use super::{GUIDE, TipVerifier, is_recent};

/// Maximum number of checks for which a follower keeps its read.
const MAX_FRESH_READS: usize = 8;

/// This node's part in the checks.
#[derive(Debug, Default)]
pub(super) struct State {
    check: Option<Check>,
    /// Number of checks that this process has begun.
    checks: u64,
    /// Whether a [`FinishResume`] is in flight.
    is_finishing: bool,
    /// The reads for the latest checks, oldest first. A former leader's check can run beside the present one's.
    for_leaders: VecDeque<FreshRead>,
}

/// A follower's read of DA for one check of the leader.
#[derive(Debug)]
struct FreshRead {
    check: Hash,
    task: SpawnHandle,
    evidence: DaEvidence,
}

/// A check that is running, or whose result no command has received.
type Check = Shared<LocalBoxFuture<'static, Checked>>;

/// The findings of a check. All are `Pending` until it has ended.
#[derive(Clone, Debug, Default)]
struct Checked {
    da: Finding,
    members: Finding,
    peers: Finding,
    archive: Archived,
    /// `None` while the check is running.
    ended_at: Option<Instant>,
}

impl TipVerifier {
    fn begin_check(&mut self, sources: Sources, ctx: &mut Context<Self>) -> Check {
        let cursor = self.inquiry.cursor.clone().unwrap_or_else(|| sources.first_cursor());
        let archive = self.links.archive.clone();
        let earlier = self.inquiry.archive.clone();
        let world = self.world.clone();
        let needs_da = self.resume_needs_da();
        let request = CollectFreshEvidence { check: self.next_check_id(), within: REPLY_WITHIN };
        let collected = self.links.collect_evidence.send(request).timeout(REPLY_WITHIN + PATIENCE);
        let check = async move {
            let archived = async {
                match &archive {
                    Some((archive, _)) => sources.search_archive(archive, earlier).await,
                    None => Archived::default(),
                }
            };
            let (mut own, shown, peers, archive) = futures::join!(
                read_da(&sources, cursor.clone(), &world, needs_da),
                collected,
                sources.clone().search_peers(false),
                archived,
            );
            let members = match shown {
                Ok(shown) => sources.search_members(&shown, None).await.finding,
                Err(_) => Finding::Pending,
            };
            if members == Finding::Pending && !own.da.refutes(log_end(&sources.store)) {
                // Only a head from after the command can stand in for a member that is still reading.
                own = read_da(&sources, own.cursor.unwrap_or(cursor), &world, needs_da).await;
            }
            Checked { da: own.da, members, peers: peers.finding, archive, ended_at: Some(Instant::now()) }
        };
        let check = check.boxed_local().shared();
        ctx.spawn(FutureExt::map(check.clone(), drop).into_actor(self));
        check
    }

    fn next_check_id(&mut self) -> Hash {
        self.resuming.checks += 1;
        let identity = self.store.identity();
        Hash::of(format!("{} {} {}", identity.storage, identity.boot, self.resuming.checks).as_bytes())
    }

    fn is_awaiting_da(&self) -> bool {
        self.reader.pause().is_some_and(|pause| pause.kind() == PauseKind::AwaitsDa)
    }

    /// Returns whether the pause has lasted as long as the time without a leader that ends a confirmation.
    fn resume_needs_da(&self) -> bool {
        let is_short = is_recent(self.running_at) && !self.is_awaiting_da();
        !is_short && !is_recent(self.verified_at)
    }

    /// Notes that the chain runs, or has the leader repeat the check of a resume that waits for DA.
    pub(super) fn follow_pause(&mut self, ctx: &mut Context<Self>) {
        if self.reader.pause().is_none() {
            self.resuming.check = None;
            if self.confirmed_at.is_some() {
                self.running_at = Some(Instant::now());
            }
            return;
        }
        let leads = self.survey.as_ref().is_some_and(|survey| survey.leads);
        if !leads || !self.is_awaiting_da() || self.resuming.is_finishing {
            return;
        }
        self.resuming.is_finishing = true;
        let finished = self.links.finish_resume.send(FinishResume).timeout(REPLY_WITHIN);
        ctx.spawn(finished.into_actor(self).map(|outcome, this, _| {
            debug!(?outcome, "checked a resume that waits for DA");
            this.resuming.is_finishing = false;
        }));
    }

    /// Returns the reason to stay paused. `earlier` is the finding of the routine searches on DA.
    fn doubt_resume(&self, checked: &Checked, earlier: &Finding) -> Option<Doubt> {
        let Checked { da, members, peers, archive, .. } = checked;
        let end = log_end(&self.store);
        let findings = Findings {
            da: if earlier.refutes(end) { earlier } else { da },
            peers,
            archive: &archive.finding,
            members: if members.refutes(end) { members } else { &self.inquiry.shared.finding },
            moved_to: archive.moved_to.as_deref(),
        };
        findings.refutation(end).or_else(|| match (da, members) {
            (Finding::Clear | Finding::Signed(_), _) | (_, Finding::Clear) => None,
            (_, Finding::Pending) => Some(Doubt::Looking),
            _ if !self.resume_needs_da() => None,
            (Finding::Unknown(reason), _) => Some(Doubt::Blind(reason.clone())),
            (Finding::Pruned, _) => Some(Doubt::pruned()),
            _ => Some(Doubt::Blind("the DA node's newest block does not fit the clock".to_owned())),
        })
    }
}

/// Reads DA up to its head, unless it refutes the log or keeps failing.
async fn read_da(sources: &Sources, mut cursor: Cursor, world: &World, needs_da: bool) -> Inquiry {
    let mut inquiry = Inquiry::default();
    let end = log_end(&sources.store);
    let began = Instant::now();
    loop {
        let head = sources.clone().da_head().await;
        inquiry.note_head(head.as_ref().ok().copied());
        let search = sources.clone().search_da(head, cursor, end, world.now(), true).await;
        cursor = search.cursor.clone();
        inquiry.note_da(search, world, end, began.elapsed().saturating_add(sources.usual_head_age()));
        let awaits_block = needs_da && inquiry.da == Finding::Early && began.elapsed() < REPLY_WITHIN;
        if !(inquiry.is_searching() || awaits_block) || inquiry.da.refutes(end) {
            return inquiry;
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl Handler<GetFreshEvidence> for TipVerifier {
    type Result = MessageResult<GetFreshEvidence>;

    fn handle(
        &mut self,
        GetFreshEvidence { check }: GetFreshEvidence,
        ctx: &mut Context<Self>,
    ) -> Self::Result {
        let Some(sources) = self.links.sources.clone() else { return MessageResult(DaEvidence::default()) };
        let reads = &mut self.resuming.for_leaders;
        if let Some(read) = reads.iter().find(|read| read.check == check) {
            return MessageResult(read.evidence.clone());
        }
        if reads.len() >= MAX_FRESH_READS
            && let Some(oldest) = reads.pop_front()
        {
            ctx.cancel_future(oldest.task);
        }
        let cursor = self.inquiry.cursor.clone().unwrap_or_else(|| sources.first_cursor());
        // The routine search has read past this header.
        let earlier = self.inquiry.header.clone();
        let world = self.world.clone();
        let read = async move {
            let mut evidence = read_da(&sources, cursor, &world, false).await.evidence(false);
            evidence.is_pending = false;
            let gravest = sources.search_members(std::slice::from_ref(&evidence), earlier).await.header;
            evidence.header = gravest.map(|seen| (*seen.signed).clone()).or(evidence.header);
            evidence
        };
        let task = ctx.spawn(read.into_actor(self).map(move |evidence, this, _| {
            if let Some(read) = this.resuming.for_leaders.iter_mut().find(|read| read.check == check) {
                read.evidence = evidence;
                // As on the leader, a recent start's check stands in for a head that does not fit the clock.
                read.evidence.is_highest |= is_recent(this.verified_at);
            }
        }));
        let evidence = DaEvidence { is_pending: true, ..DaEvidence::default() };
        self.resuming.for_leaders.push_back(FreshRead { check, task, evidence: evidence.clone() });
        MessageResult(evidence)
    }
}

impl Handler<CheckResume> for TipVerifier {
    type Result = ResponseActFuture<Self, Result<(), ChangeError>>;

    fn handle(&mut self, CheckResume { within }: CheckResume, ctx: &mut Context<Self>) -> Self::Result {
        if planted(Mutation::ResumeUnchecked) {
            return Box::pin(actix::fut::ready(Ok(())));
        }
        // A witness leads only until a member that can check takes over.
        let Some(sources) = self.links.sources.clone() else {
            let cause = "(a witness leads, and reads no DA)".to_owned();
            return Box::pin(actix::fut::ready(Err(ChangeError::Unconfirmed(cause))));
        };
        let check = self
            .resuming
            .check
            .take()
            .filter(|check| check.peek().is_none_or(|checked| is_recent(checked.ended_at)));
        let check = check.unwrap_or_else(|| self.begin_check(sources.clone(), ctx));
        self.resuming.check = Some(check.clone());
        let seen = self.inquiry.header.clone();
        let checked = async move {
            let both = futures::future::join(check, sources.search_members(&[], seen));
            timeout(within, both).await.unwrap_or_default()
        };
        Box::pin(checked.into_actor(self).map(|(checked, earlier), this, _| {
            let doubt = this.doubt_resume(&checked, &earlier.finding);
            this.resuming.check.take_if(|_| checked.ended_at.is_some());
            match doubt {
                None => Ok(()),
                Some(Doubt::Looking) => Err(ChangeError::InProgress),
                Some(doubt) if this.code(&doubt) == this.setup.trusted_tip => {
                    let trusted = this.overrule(&doubt);
                    this.setup.metrics.confirmed.set(1);
                    this.tell(trusted);
                    Ok(())
                }
                Some(doubt @ Doubt::Blind(_)) => {
                    Err(ChangeError::Unconfirmed(format!("(code {}): {doubt}", this.code(&doubt))))
                }
                Some(doubt) => {
                    let code = this.code(&doubt);
                    Err(ChangeError::Refused(format!(
                        "the chain stays paused: {doubt} (code {code}); this may be a copy, see {GUIDE}"
                    )))
                }
            }
        }))
    }
}
