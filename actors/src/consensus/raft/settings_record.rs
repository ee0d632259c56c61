//! Keeps the record of the cluster's settings in the log.
//!
//! Status reports -> majority's hash -> majority's settings -> log entry. Every member learns the majority's
//! settings, so that it has them when it becomes leader. The leader records them, whatever its own settings
//! are. If no hash has a majority, the record still follows the rules that most voters share. Otherwise it stays,
//! until an operator adopts one member's settings.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::chain::{Block, Header};
use baton_messages::cluster::{ChangeError, Condition};
use baton_messages::command::{Command, Verdict};
use baton_messages::settings::{AdoptSettings, ClusterSettings, Difference, SettingsEntry, SettingsRecord};
use baton_messages::types::{Hash, Member, MemberId, Term, Tip};
use futures::future::join_all;
use tokio::time::Instant;
use tracing::{debug, info};

use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, View};
use crate::consensus::raft::proposing::confirmed;
use crate::consensus::raft::{Raft, change};
use crate::support::tally::{self, Tally};

/// Timeout of a request for another member's settings.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay after a failed request or log entry, in heartbeat intervals.
const RETRY_BEATS: u32 = 4;

/// The Raft actor's state for the record.
#[derive(Debug, Default)]
pub(crate) struct SettingsRecorder {
    /// The settings that most voters with an engine have now, if known, or settings with their new rules.
    majority: Option<Arc<ClusterSettings>>,
    /// The settings behind the hashes that voters report, as far as they are known.
    known: BTreeMap<Hash, Arc<ClusterSettings>>,
    step: Step,
    /// Number of requests so far. Each goes to another member.
    requests: usize,
}

#[derive(Clone, Copy, Debug, Default)]
enum Step {
    #[default]
    Idle,
    /// A request or a log entry is in flight.
    Busy,
    /// The last attempt failed. The next one starts at this time.
    RetryAt(Instant),
}

/// A voter with an engine.
struct Voter {
    member: Member,
    /// Its status report, if that is recent.
    report: Option<Condition>,
    /// Its settings hash, if known.
    hash: Option<Hash>,
}

fn voters(shared: &ClusterState, view: &View, heartbeat: Duration) -> Vec<Voter> {
    let membership = view.membership_config.membership();
    let mut conditions = shared.conditions();
    let voters = membership.voter_ids().filter_map(|id| Some((id, membership.get_node(&id)?)));
    let voter = |(id, member): (MemberId, &Member)| {
        let report = conditions.remove(&id).filter(|(_, age)| *age < heartbeat * tally::MAX_AGE_BEATS);
        let report = report.map(|(condition, _)| condition);
        let hash = if id == shared.id() {
            shared.cluster_settings.get().map(|own| own.hash)
        } else {
            report.as_ref().map(|report| report.config)
        };
        Voter { member: member.clone(), report, hash }
    };
    voters.filter(|(_, member)| !member.witness).map(voter).collect()
}

fn tally(voters: &[Voter]) -> Tally {
    Tally(voters.iter().map(|voter| voter.hash).collect())
}

/// Returns the entry that makes the record follow the majority, if one is needed and allowed.
fn following(
    record: Option<&SettingsRecord>,
    majority: &ClusterSettings,
    tip: &Tip,
) -> Option<SettingsEntry> {
    if record.is_some_and(|record| record.settings.hash == majority.hash) {
        return None;
    }
    Some(SettingsEntry::behind(tip, record, majority.clone())).filter(|entry| !entry.is_late(tip))
}

/// Returns the height and time of the block that precedes a new entry: the block in flight, or else the tip.
fn last_block(shared: &ClusterState, proposed: &RefCell<Option<Arc<Block>>>) -> Tip {
    let tip = shared.reader().tip();
    match proposed.borrow().as_ref().filter(|block| block.height() > tip.height) {
        Some(block) => Tip { height: block.height(), time: block.header().time, ..Tip::default() },
        None => tip,
    }
}

impl Raft {
    /// Returns the difference that forbids this member to propose the block with this header.
    ///
    /// Settings that are about to be recorded count like the record. Otherwise a leader could pass the majority's
    /// fork just before the entry.
    pub(crate) fn rules_conflict(&self, header: &Header) -> Option<Difference> {
        let own = self.shared.cluster_settings.get()?;
        let reader = self.shared.reader();
        let conflict =
            |cluster: &ClusterSettings| own.rules.difference_at(&cluster.rules, header.height, header.time);
        let record = reader.settings();
        record.as_ref().and_then(|record| conflict(&record.settings)).or_else(|| {
            let majority = self.settings_recorder.majority.as_ref()?;
            let found = conflict(majority)?;
            if following(record.as_deref(), majority, &reader.tip()).is_some() { Some(found) } else { None }
        })
    }

    /// Learns the majority's settings, and records them if this node has applied the first entry of `led`.
    pub(crate) fn review_settings(&mut self, view: &View, led: Option<Term>, ctx: &mut Context<Self>) {
        let voters = voters(&self.shared, view, self.config.heartbeat_interval);
        let tally = tally(&voters);
        let reader = self.shared.reader();
        let common = tally.majority();
        let record = reader.settings();
        let known = &mut self.settings_recorder.known;
        known.extend(self.shared.cluster_settings.get().map(|own| (own.hash, own.clone())));
        known.retain(|hash, _| tally.0.contains(&Some(*hash)));
        let rules = |hash| known.get(&hash).map(|settings| &settings.rules);
        let recorded_rules = record.as_ref().map(|record| &record.settings.rules);
        let hash =
            common.or_else(|| tally.sharing_rules(rules).filter(|hash| rules(*hash) != recorded_rules));
        self.settings_recorder.majority = hash.and_then(|hash| known.get(&hash).cloned());
        match self.settings_recorder.step {
            Step::Busy => return,
            Step::RetryAt(at) if Instant::now() < at => return,
            Step::RetryAt(_) | Step::Idle => {}
        }
        let Some(majority) = &self.settings_recorder.majority else {
            let is_wanted = |reported: Hash| match common {
                Some(common) => {
                    reported == common && record.as_ref().is_none_or(|record| record.settings.hash != common)
                }
                None => !self.settings_recorder.known.contains_key(&reported),
            };
            let serves = |voter: &Voter| voter.report.as_ref().is_some_and(|report| is_wanted(report.config));
            let sources = voters.into_iter().filter(serves).collect();
            return self.begin_fetching_settings(sources, ctx);
        };
        if let Some(term) = led
            && let Some(entry) =
                following(record.as_deref(), majority, &last_block(&self.shared, &self.proposed))
        {
            self.settings_recorder.step = Step::Busy;
            let shared = self.shared.clone();
            let recorded = async move { append(&shared, term, entry).await };
            ctx.spawn(
                recorded.into_actor(self).map(|recorded, this, _| this.end_settings_step(recorded.err())),
            );
        }
    }

    fn begin_fetching_settings(&mut self, mut from: Vec<Voter>, ctx: &mut Context<Self>) {
        let Some(turn) = self.settings_recorder.requests.checked_rem(from.len()) else { return };
        self.settings_recorder.step = Step::Busy;
        self.settings_recorder.requests = self.settings_recorder.requests.wrapping_add(1);
        let shared = self.shared.clone();
        let member = from.swap_remove(turn).member;
        let fetched = async move { fetch(&shared, member).await };
        ctx.spawn(fetched.into_actor(self).map(|fetched, this, _| {
            let failure = fetched
                .map(|settings| this.settings_recorder.known.insert(settings.hash, Arc::new(settings)))
                .err();
            this.end_settings_step(failure);
        }));
    }

    fn end_settings_step(&mut self, failure: Option<ChangeError>) {
        self.settings_recorder.step = failure.map_or(Step::Idle, |error| {
            debug!(%error, "cannot update the record of the cluster's settings yet");
            Step::RetryAt(Instant::now() + self.config.heartbeat_interval * RETRY_BEATS)
        });
    }
}

/// Returns a member's values of the cluster's settings.
async fn fetch(shared: &ClusterState, member: Member) -> Result<ClusterSettings, ChangeError> {
    let name = member.name.clone();
    let refused = |reason: &dyn std::fmt::Display| ChangeError::Refused(format!("{name}: {reason}"));
    let answer = if MemberId::of(member.storage) == shared.id() {
        Ok(answer(shared))
    } else {
        shared.ask(&member, &question::cluster_settings().within(REQUEST_TIMEOUT)).await
    };
    match answer.map_err(|error| refused(&error))? {
        Some(settings) if settings.is_bounded() => Ok(settings),
        None => Err(refused(&"a witness has none of the cluster's settings")),
        _ => Err(refused(&"unexpected reply")),
    }
}

/// Refuses a resume while a voter has an announced rule for the next block that the record lacks. That block would be
/// produced without the rule, and the rule could never be recorded. A voter that is down does not count.
pub(crate) async fn check_resume(shared: &ClusterState, view: &View) -> Result<(), ChangeError> {
    let reader = shared.reader();
    // An engine without a schedule has no such rules.
    let Some(record) = reader.settings().filter(|record| !record.settings.rules.forks.is_empty()) else {
        return Ok(());
    };
    let next = reader.tip().height.next();
    let voters = voters(shared, view, shared.times.heartbeat);
    let replies = join_all(voters.iter().map(|voter| fetch(shared, voter.member.clone()))).await;
    // The record may have followed the majority meanwhile.
    let recorded = reader.settings().unwrap_or(record).settings.rules.announced_at(next);
    for (voter, reply) in voters.iter().zip(replies) {
        let Ok(settings) = reply else { continue };
        if let Some(rule) = settings.rules.announced_at(next).iter().find(|rule| !recorded.contains(rule)) {
            return Err(ChangeError::Refused(format!(
                "the next block would lack a rule that {name} has: {rule}. Restart most voters with that rule, or remove \
                 it from that member, and resume again. If half of the members with an engine are down, run `baton \
                 cluster adopt-settings {name} --forward`",
                name = voter.member.name
            )));
        }
    }
    Ok(())
}

/// Returns the reply to `Request::ClusterSettings`.
pub(crate) fn answer(shared: &ClusterState) -> Option<ClusterSettings> {
    shared.cluster_settings.get().map(|own| ClusterSettings::clone(own))
}

/// Appends an entry, and returns its revision once it is applied.
async fn append(shared: &ClusterState, term: Term, entry: SettingsEntry) -> Result<u64, ChangeError> {
    let (raft, _) = change::leading(shared)?;
    let record = entry.record.clone();
    let (_, Verdict::Recorded) = confirmed(shared, &raft, term, Command::Settings(entry)).await? else {
        return Err(ChangeError::Refused("the record or the chain has changed meanwhile: try again".into()));
    };
    info!(revision = record.revision, settings = ?record.settings.named(), "recorded the cluster's settings");
    Ok(record.revision)
}

impl Handler<AdoptSettings> for Raft {
    type Result = ResponseFuture<Result<u64, ChangeError>>;

    fn handle(&mut self, order: AdoptSettings, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        let proposed = self.proposed.clone();
        Box::pin(async move { adopt(&shared, &proposed, &order).await })
    }
}

async fn adopt(
    shared: &ClusterState,
    proposed: &RefCell<Option<Arc<Block>>>,
    order: &AdoptSettings,
) -> Result<u64, ChangeError> {
    let AdoptSettings { name, force } = order;
    let refuse = |reason: String| Err(ChangeError::Refused(reason));
    let (_, view) = change::leading(shared)?;
    let reader = shared.reader();
    let voters = voters(shared, &view, shared.times.heartbeat);
    let Some(voter) = voters.iter().find(|voter| voter.member.name == *name) else {
        return refuse(format!("{name} is not a voter with an engine"));
    };
    let settings = fetch(shared, voter.member.clone()).await?;
    let record = reader.settings();
    if let Some(record) = record.as_ref().filter(|record| record.settings.hash == settings.hash) {
        return Ok(record.revision);
    }
    if tally(&voters).majority().is_some_and(|majority| majority != settings.hash) {
        return refuse(format!("most voters have other settings than {name}, and the record follows them"));
    }
    let last = last_block(shared, proposed);
    let conflict = record
        .as_ref()
        .and_then(|record| settings.rules.difference_at(&record.settings.rules, last.height, last.time));
    let entry = SettingsEntry::behind(&last, record.as_deref(), settings);
    match conflict {
        _ if *force => append(shared, Term(view.current_term), SettingsEntry { before: None, ..entry }).await,
        Some(difference) if entry.is_late(&last) => refuse(format!(
            "on {name}, {difference}, which affects committed blocks. Correct {name}, or add --force if the chain was \
             executed under its rules"
        )),
        Some(_) | None => append(shared, Term(view.current_term), entry).await,
    }
}
