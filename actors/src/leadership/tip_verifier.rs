//! The tip verifier confirms that this member's last block is the end of the chain, and watches for forks (P13, ADR 55).
//!
//! A disk proves nothing about the present. After a start, and after a long time without a leader, the tip is
//! *unconfirmed*: the tip verifier polls every source (`findings.rs`) until `verdict.rs` is satisfied, and the supervisor
//! issues no grant. Afterwards all members keep comparing their chains, and the leader keeps reading DA (`forks.rs`).

mod archived;
mod findings;
mod forks;
mod freshness;
mod inquiry;
mod resuming;
mod sources;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, WrapFuture};
use baton_messages::archive::GetArchiveView;
use baton_messages::cluster::CommandAudited;
use baton_messages::control::Principal;
use baton_messages::follow::ForkFound;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::ReasonsFound;
use baton_messages::supervisor::IntegrityStop;
use baton_messages::tips::{
    CollectFreshEvidence, DaEvidence, FinishResume, GetDaEvidence, HeaderSeen, SupportWitnesses, SurveyTips,
    TipDoubted, TipReport, TipSearch, TipSurvey,
};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::world::World;
use baton_storage::{Reader, Store};
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{debug, info, warn};

pub use self::findings::Source;
use self::inquiry::Inquiry;
pub use self::sources::Sources;
use self::sources::{Reach, Search, log_end};
use self::verdict::{Doubt, Facts, Finding, PATIENCE};
use crate::retention::archive::Archive;
use crate::support::log_throttle::LogThrottle;

/// Time without a leader after which a confirmation ends, because the chain may have continued elsewhere.
const CONFIRMED_FOR: Duration = Duration::from_secs(30);
/// Bounds of the pause between two polls. It grows with the time since the tip became unconfirmed.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

const GUIDE: &str = "docs/operate/recovery.md#the-last-block-is-not-confirmed";

baton_ports::metrics! {
    /// TipVerifier metrics.
    pub struct Metrics {
        prefix "failover" {
            pub confirmed: Gauge => "tip_confirmed", "1 if DA, a member or an operator has confirmed the last block";
            pub forked: Gauge => "forked", "1 for an hour after this member has seen two blocks of one height";
        }
    }
}

/// The tip verifier's settings, and its outputs beyond the actors.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    /// The code with which an operator vouches for one tip of one store.
    pub trusted_tip: String,
    pub metrics: Metrics,
    /// Records forks.
    pub forks: Option<Recipient<ForkFound>>,
    /// Records the use of `trusted_tip`, in the name of this user.
    pub audit: Option<(Recipient<CommandAudited>, Principal)>,
}

/// The tip verifier's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    pub survey: Recipient<SurveyTips>,
    pub collect_evidence: Recipient<CollectFreshEvidence>,
    pub finish_resume: Recipient<FinishResume>,
    pub support_witnesses: Recipient<SupportWitnesses>,
    pub doubt: Recipient<TipDoubted>,
    /// Takes the warning of a fork.
    pub fork: Recipient<ReasonsFound>,
    /// Refuses transactions during a doubt. A single node or a new cluster has a leader even then.
    pub intake: Recipient<TipDoubted>,
    /// Holds consistent reads likewise.
    pub reads: Option<Recipient<TipDoubted>>,
    pub integrity_stop: Recipient<IntegrityStop>,
    /// `None` on a witness, which only members confirm. It stays a candidate, because its log may be the newest.
    pub sources: Option<Sources>,
    /// Whether the configuration names peers.
    pub expects_peers: bool,
    pub archive: Option<(Archive, Recipient<GetArchiveView>)>,
}

/// The tip verifier actor.
#[derive(Debug)]
pub struct TipVerifier {
    setup: Setup,
    links: Links,
    world: World,
    store: Store,
    reader: Reader,
    doubted_since: Instant,
    confirmed_at: Option<Instant>,
    /// The last time at which this node had a leader, or led.
    led_at: Option<Instant>,
    /// The last time at which DA or an operator confirmed the tip. A member of a paused copy vouches for ever.
    verified_at: Option<Instant>,
    /// The last time at which the tip was confirmed and the chain not paused.
    running_at: Option<Instant>,
    resuming: resuming::State,
    survey: Option<TipSurvey>,
    /// Whether the log had no block when the last survey began.
    was_log_empty: bool,
    inquiry: Inquiry,
    told: Option<TipDoubted>,
    /// The last selection that Raft has received.
    supported: SupportWitnesses,
    doubt_log: LogThrottle,
    suspects: BTreeMap<Height, HeaderSeen>,
    /// The time and height of the last fork.
    forked_at: Option<(Timestamp, Height)>,
    has_diverged: bool,
}

impl TipVerifier {
    /// Creates a tip verifier with an unconfirmed tip.
    #[must_use]
    pub fn new(setup: Setup, links: Links, world: World, store: Store) -> Self {
        let reader = store.reader();
        Self {
            forked_at: reader.evidence().iter().map(|evidence| (evidence.found, evidence.height)).max(),
            setup,
            links,
            world,
            store,
            reader,
            doubted_since: Instant::now(),
            confirmed_at: None,
            led_at: None,
            verified_at: None,
            running_at: None,
            resuming: resuming::State::default(),
            survey: None,
            was_log_empty: false,
            inquiry: Inquiry::default(),
            told: None,
            supported: SupportWitnesses::Only(vec![]),
            doubt_log: LogThrottle::default(),
            suspects: BTreeMap::new(),
            has_diverged: false,
        }
    }

    /// Returns this node's report, with its block of this height or else its tip.
    fn report(&self, height: Height) -> TipReport {
        let mut report = TipReport { tip: self.reader.tip().height, ..TipReport::default() };
        let height = height.min(report.tip);
        report.block = self.reader.hash(height).ok().flatten().map(|hash| (height, hash));
        report.vouches = self.confirmed_at.is_some() && is_recent(self.led_at) && !self.has_diverged;
        report
    }

    fn survey(&self, height: Height) -> impl Future<Output = Option<TipSurvey>> + use<> {
        let request = SurveyTips { own: self.report(height) };
        let reply = self.links.survey.send(request).timeout(PATIENCE);
        async { reply.await.ok()? }
    }

    fn pause(&self) -> Duration {
        match self.confirmed_at.and(self.led_at) {
            Some(_) => MAX_PAUSE,
            None => (self.doubted_since.elapsed() / 4).clamp(MIN_PAUSE, MAX_PAUSE),
        }
    }

    fn expire(&mut self) {
        let is_contradicted = self.survey.as_ref().is_some_and(|survey| survey.is_contradicted);
        if self.confirmed_at.is_some() && (is_contradicted || !is_recent(self.confirmed_at.max(self.led_at)))
        {
            self.confirmed_at = None;
            self.doubted_since = Instant::now();
            self.survey = None;
            self.inquiry = Inquiry::default();
        }
    }

    fn poll_members(&mut self, ctx: &mut Context<Self>) {
        self.expire();
        // The last survey may have named a block that was still on its way.
        self.review();
        let survey = self.survey(self.reader.tip().height);
        let sources = self.links.sources.clone();
        let is_log_empty = log_end(&self.store) == Height(0);
        let known =
            if planted(Mutation::ForgetSharedHeader) { None } else { self.inquiry.shared.header.clone() };
        let examined = async move {
            let survey = survey.await;
            let shared = match sources.zip(survey.as_ref()) {
                Some((sources, survey)) => {
                    let shown: Vec<_> =
                        survey.members.iter().filter_map(|member| member.evidence.clone()).collect();
                    sources.search_members(&shown, known).await
                }
                None => Search { header: known, ..Search::default() },
            };
            (survey, shared)
        };
        ctx.spawn(examined.into_actor(self).map(move |(survey, shared), this, ctx| {
            survey.iter().flat_map(|survey| &survey.members).for_each(|member| this.compare(member, ctx));
            this.expire();
            if survey.as_ref().is_some_and(|survey| survey.leads || survey.follows) {
                this.led_at = Some(Instant::now());
            }
            let has_voters = survey.as_ref().is_some_and(|survey| !survey.lacks_voters);
            this.inquiry.voters_since =
                has_voters.then(|| this.inquiry.voters_since.unwrap_or_else(Instant::now));
            if let Some(survey) = &survey {
                this.inquiry.note_survey(survey);
            }
            this.survey = survey;
            this.was_log_empty = is_log_empty;
            this.inquiry.shared = shared;
            this.follow_pause(ctx);
            this.suspect(None, ctx);
            this.review();
            ctx.run_later(this.pause(), Self::poll_members);
        }));
    }

    fn poll_da(&mut self, ctx: &mut Context<Self>) {
        let Some(sources) = self.links.sources.clone() else { return };
        // During a pause, any member may be the leader that checks the resume.
        let watches =
            self.survey.as_ref().is_some_and(|survey| survey.leads) || self.reader.pause().is_some();
        if self.confirmed_at.is_some() && !watches {
            self.inquiry.suspend();
            if self.survey.as_ref().is_some_and(|survey| survey.follows) {
                self.inquiry.note_start(sources.first_cursor());
            }
            ctx.run_later(MAX_PAUSE, Self::poll_da);
            return;
        }
        let from = self.inquiry.begin_or_continue(&sources);
        let watch_every = sources.da_block_time.clamp(MAX_PAUSE, CONFIRMED_FOR / 4);
        // A member without DA needs to know whether DA has anything above its own log.
        let members = self.survey.iter().flat_map(|survey| &survey.members);
        let ends = members.filter_map(|member| Some(member.evidence.as_ref()?.log_end));
        let logged = ends.fold(log_end(&self.store), Height::max);
        let pause = move |this: &Self| if this.confirmed_at.is_some() { watch_every } else { this.pause() };
        // Either time changes when a new inquiry begins, which must not use an older head.
        let inquiry = (self.doubted_since, self.confirmed_at);
        let next = from.next;
        let reading = sources.clone();
        let search = sources.clone().da_head().into_actor(self).then(move |head, this, _| {
            if inquiry == (this.doubted_since, this.confirmed_at) {
                this.inquiry.note_head(head.as_ref().ok().copied());
            }
            reading
                .search_da(head, from, logged, this.world.now(), this.confirmed_at.is_none())
                .into_actor(this)
        });
        ctx.spawn(search.map(move |search, this, ctx| {
            this.suspect(search.header.clone(), ctx);
            let has_more =
                search.cursor.next != next && matches!(search.reach, Reach::Part | Reach::Conflict);
            if inquiry == (this.doubted_since, this.confirmed_at) {
                this.end_search(search, sources, ctx);
            }
            ctx.run_later(if has_more { MIN_PAUSE } else { pause(this) }, Self::poll_da);
        }));
    }

    fn end_search(&mut self, mut search: Search, sources: Sources, ctx: &mut Context<Self>) {
        let since = self.doubted_since;
        let is_confirmed = self.confirmed_at.is_some();
        // A confirmed node has raised the alert, and reads on.
        search.cursor.found.take_if(|_| is_confirmed);
        if search.finding == Finding::Clear && self.inquiry.header.is_none() {
            ctx.spawn(sources.clone().save_progress(search.cursor.next).into_actor(self));
        }
        self.inquiry.header.take_if(|_| !is_confirmed && search.finding == Finding::Clear);
        let asked = if is_confirmed { sources.usual_head_age() } else { since.elapsed() };
        if self.inquiry.note_da(search, &self.world, log_end(&self.store), asked) && !is_confirmed {
            info!("the DA node is behind, or the clock is wrong: posting a marker");
            let posted = sources.post_marker(self.world.wall()).into_actor(self);
            ctx.spawn(posted.map(move |posted, this, _| match posted {
                Ok(height) if (this.doubted_since, this.confirmed_at) == (since, None) => {
                    this.inquiry.freshness.marker.get_or_insert(height);
                }
                Ok(_) => {}
                Err(error) => warn!(%error, "cannot post a marker: check the DA node and the clock"),
            }));
        }
        self.review();
    }

    fn poll_peers(&mut self, ctx: &mut Context<Self>) {
        let sources = match &self.links.sources {
            Some(sources) if self.confirmed_at.is_none() => sources.clone(),
            _ => {
                ctx.run_later(MAX_PAUSE, Self::poll_peers);
                return;
            }
        };
        let is_patient = self.links.expects_peers && self.doubted_since.elapsed() < PATIENCE / 2;
        ctx.spawn(sources.search_peers(is_patient).into_actor(self).map(|search, this, ctx| {
            let header = search.header.clone();
            // A peer that disconnects does not refute what it has shown.
            if !this.inquiry.peers.finding.refutes(log_end(&this.store)) {
                this.inquiry.peers = search;
            }
            this.suspect(header, ctx);
            this.review();
            ctx.run_later(this.pause(), Self::poll_peers);
        }));
    }

    fn facts(&self) -> Facts<'_> {
        let end = log_end(&self.store);
        // A new chain's first block shows its leader, up to a second before the next survey does.
        let has_leader = is_recent(self.led_at) || (self.was_log_empty && end > Height(0));
        let has_archive = self.links.archive.is_some() && self.links.sources.is_some();
        Facts {
            tip: self.reader.tip().height,
            end,
            survey: self.survey.as_ref(),
            voters_tip: self.inquiry.voters_tip,
            is_outlived: self.inquiry.is_outlived,
            da: &self.inquiry.da,
            peers: &self.inquiry.peers.finding,
            archive: if has_archive { &self.inquiry.archive.finding } else { &Finding::Clear },
            moved_to: self.inquiry.archive.moved_to.as_deref(),
            shared: &self.inquiry.shared.finding,
            has_read_all: self.inquiry.is_highest,
            with_voters: self.inquiry.voters_since.map(|since| since.elapsed()),
            is_trying: has_leader && self.told == Some(TipDoubted::default()),
            diverged_at: forks::diverged_at(&self.reader),
            waited: self.doubted_since.elapsed(),
        }
    }

    /// Informs Raft of the candidates that may get this node's vote. Any majority has a member that reads DA, so a
    /// witness leaves the judgement of other witnesses to it.
    fn review_candidates(&mut self) {
        let supported = if self.confirmed_at.is_none() && verdict::has_lost_vote(self.facts()) {
            SupportWitnesses::Nobody
        } else if self.confirmed_at.is_some() || self.links.sources.is_none() {
            SupportWitnesses::All
        } else {
            SupportWitnesses::Only(verdict::supported_witnesses(self.facts()))
        };
        if self.supported != supported {
            self.supported = supported.clone();
            self.links.support_witnesses.do_send(supported);
        }
    }

    /// Judges an unconfirmed tip, and informs the supervisor.
    fn review(&mut self) {
        if self.confirmed_at.is_some() || self.has_diverged {
            return;
        }
        let waited = self.doubted_since.elapsed();
        let facts = self.facts();
        let removal = self.survey.as_ref().and_then(|survey| survey.removal.clone());
        let is_applying = facts.end > facts.tip && self.reader.is_sole_voter();
        let doubt = match verdict::judge(facts).map(|source| source.map(str::to_owned)) {
            Ok(None) => TipDoubted::default(),
            Ok(Some(source)) => self.confirm(&source),
            Err(doubt) if doubt.is_passing() && (doubt != Doubt::Looking || waited < PATIENCE) => {
                TipDoubted {
                    search: self.search(&doubt),
                    ..TipDoubted::new(doubt.to_string(), doubt.abstains())
                }
            }
            // No code can help: Raft refuses the other members' entries.
            Err(doubt @ Doubt::Contradicted) => TipDoubted::new(format!("{doubt}; see {GUIDE}"), true),
            Err(doubt) if self.code(&doubt) == self.setup.trusted_tip => self.overrule(&doubt),
            // The chain has continued without a removed node, so nothing needs a restore.
            Err(_) if removal.is_some() => TipDoubted::new(removal.unwrap_or_default(), true),
            // An election is about to commit another block, which would make the code void.
            Err(_) if is_applying && waited < PATIENCE => TipDoubted {
                search: Some(TipSearch::Running),
                ..TipDoubted::new(Doubt::Looking.to_string(), true)
            },
            Err(doubt) => {
                let unused =
                    if self.setup.trusted_tip.is_empty() { "" } else { "; node.trust_tip has another code" };
                let reason = format!("{doubt} (code {}){unused}; see {GUIDE}", self.code(&doubt));
                // A node that waits to join has no log, and Raft reports why.
                let could_lead = self.links.sources.is_some() && self.reader.last_log().is_some();
                if could_lead && waited >= PATIENCE && self.doubt_log.should_log(&reason) {
                    warn!("this node produces no blocks: {reason}");
                }
                TipDoubted { search: self.search(&doubt), ..TipDoubted::new(reason, true) }
            }
        };
        self.setup.metrics.confirmed.set(i64::from(self.confirmed_at.is_some()));
        self.tell(doubt);
    }

    fn search(&self, doubt: &Doubt) -> Option<TipSearch> {
        match doubt {
            Doubt::Looking => Some(TipSearch::Running),
            Doubt::Blind(_) => Some(TipSearch::Failed { code: self.code(doubt) }),
            _ => None,
        }
    }

    /// Returns the code that overrules a doubt. It names the store, so that a script cannot repeat it on an emptied
    /// host. One that was given out for lack of evidence does not overrule evidence.
    fn code(&self, doubt: &Doubt) -> String {
        let tip = self.reader.tip();
        let storage = self.store.identity().storage;
        let is_blind = matches!(doubt, Doubt::Looking | Doubt::Blind(_));
        let code = Hash::of(&[&storage.as_bytes()[..], &tip.hash.0, &[u8::from(is_blind)]].concat());
        format!("{}-{}", tip.height, hex::encode(&code.0[..4]))
    }

    fn confirm(&mut self, source: &str) -> TipDoubted {
        if self.doubted_since.elapsed() < PATIENCE {
            debug!(source, "the last block is confirmed");
        } else {
            info!(source, "the last block is confirmed");
        }
        let is_member =
            self.survey.iter().flat_map(|survey| &survey.members).any(|member| member.name == source);
        if !is_member {
            self.verified_at = Some(Instant::now());
        }
        self.confirmed_at = Some(Instant::now());
        self.inquiry = Inquiry::default();
        TipDoubted::default()
    }

    fn overrule(&mut self, doubt: &Doubt) -> TipDoubted {
        warn!(%doubt, "node.trust_tip overrules the check of the last block");
        if let Some((journal, principal)) = self.setup.audit.clone() {
            let command = format!("trust the tip {} by force", self.setup.trusted_tip);
            let outcome = format!("overruled: {doubt}");
            journal.do_send(CommandAudited {
                command,
                principal,
                via: None,
                requester: String::new(),
                outcome,
            });
        }
        self.confirm("an operator")
    }

    fn tell(&mut self, doubt: TipDoubted) {
        self.review_candidates();
        if self.links.sources.is_some() && self.told.replace(doubt.clone()).as_ref() != Some(&doubt) {
            // Any other member may merely have been down, and forwards its queue once it has a leader.
            let is_alone_or_new = self.reader.is_sole_voter() || self.reader.tip().height == Height(0);
            self.links.intake.do_send(if is_alone_or_new { doubt.clone() } else { TipDoubted::default() });
            if let Some(reads) = &self.links.reads {
                reads.do_send(doubt.clone());
            }
            self.links.doubt.do_send(doubt);
        }
    }
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < CONFIRMED_FOR)
}

impl Handler<GetDaEvidence> for TipVerifier {
    type Result = MessageResult<GetDaEvidence>;

    fn handle(&mut self, _: GetDaEvidence, _: &mut Context<Self>) -> Self::Result {
        let mut evidence = DaEvidence::default();
        match self.confirmed_at {
            _ if self.links.sources.is_none() => {}
            Some(_) if self.reader.pause().is_some() => evidence = self.inquiry.evidence(true),
            Some(_) => evidence.is_highest = true,
            None => evidence = self.inquiry.evidence(self.doubted_since.elapsed() < PATIENCE),
        }
        if self.confirmed_at.is_none() {
            evidence.voters_tip = self.inquiry.voters_tip;
        }
        evidence.log_end = log_end(&self.store);
        MessageResult(evidence)
    }
}

impl Actor for TipVerifier {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.poll_members(ctx);
        self.poll_da(ctx);
        self.poll_peers(ctx);
        self.poll_archive(ctx);
    }
}
