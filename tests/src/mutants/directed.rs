//! The short history that finds each planted bug.
//!
//! A history named `trial-…` has no deeds: its seed selects the faults that follow the recovery (`history/trials.rs`).

use baton_messages::mutation::Mutation as M;
use futures::executor::block_on;

use super::queue;
use crate::cluster::DaState;
use crate::history::da::{DaHistory, Plot};
use crate::history::{Broken, History};
use crate::stage::Stage;
use crate::themes::Theme;
use crate::threads::broken_order;

/// Number of timings in which a history is tried.
const TIMINGS: u64 = 4;
/// Delay of the deeds from one timing to the next. The timings spread over one block time.
const SHIFT_MS: u64 = 23;
/// Number of runs of `broken_order`. Each run crashes a member while its storage thread is blocked.
const ORDER_ATTEMPTS: u64 = 50;

/// A way to find a bug without a search. A history is given as JSON.
pub(super) enum Directed {
    /// A history for a bug that random seeds must find too.
    Common(&'static str),
    /// A history for a bug that random seeds rarely reach.
    Rare(&'static str),
    /// A filter for the random histories with a DA node per member.
    DaNodes(fn(&DaHistory) -> bool),
    /// A theme whose random seeds find the bug, and one such seed.
    Themed(Theme, u64),
    /// A test of the store or of one actor, for a bug that histories do not show.
    Store(fn() -> Option<Broken>),
}

pub(super) fn of(mutation: M) -> Directed {
    use Directed::{Common, Rare, Store, Themed};
    match mutation {
        M::ElectUnasked
        | M::ExecuteBeforeCommit
        | M::SignBeforeCommit
        | M::Register
        | M::ExitOnDemotion
        | M::NoDaReceipt
        | M::GuardWithoutSync
        | M::AckBeforeSync
        | M::VoteWithoutSync
        | M::SnapshotMisnamed
        | M::ReadBeforeCommitIsKnown => Common(include_str!("calm.json")),
        M::IgnoreVerdict
        | M::EqualTime
        | M::FreeParent
        | M::NoDaFence
        | M::NoGuardFence
        | M::NoTermFence
        | M::NoGuard => Common(include_str!("stale-requests.json")),
        M::CommitWithoutQuorum | M::CutMatchingEntry | M::LocalForcedPosition => {
            Common(include_str!("isolated-leaders.json"))
        }
        M::LeadBeforeOwnEntry => Common(include_str!("crashing-leaders.json")),
        M::SpeakWhileDiskHangs => Common(include_str!("trial-of-a-hanging-disk.json")),
        M::HangingEngineIsWell | M::LeadWithoutGuard => {
            Common(include_str!("trial-of-a-hanging-engine.json"))
        }
        M::BooleanLeadership => Common(include_str!("trial-of-a-flap.json")),
        M::LeadWithoutDa => Common(include_str!("trial-without-da.json")),
        M::NoSecondOpinion => Common(include_str!("trial-of-wrong-clocks.json")),
        M::HeightsNeverPass => Common(include_str!("trial-of-a-late-rule.json")),
        M::KeepIdentity => Common(include_str!("wiped-member.json")),
        M::FormAlone => Common(include_str!("apart-at-the-start.json")),
        M::GuardAfterSignature => Common(include_str!("crash-at-the-guard.json")),
        M::OldKeyAfterRotation => Common(include_str!("rotation.json")),
        M::RetryWithSibling => Common(include_str!("proposal-in-doubt.json")),
        M::ActivateEarly => Common(include_str!("older-voter.json")),
        M::DayOutlastsReturn | M::TypedTooEarly => Themed(Theme::Upgrade, 0),
        M::ConvertFromMemory
        | M::ConvertBeforeBatch
        | M::ConvertWithoutPause
        | M::LateKeyStaysKey
        | M::FactsLeftBehind => Store(super::conversion::first_broken),
        M::UnsignedHeaders => Common(include_str!("forging-peer.json")),
        M::CursorAhead => Common(include_str!("full-node-crashes.json")),
        M::QueueLeftBehind => Common(include_str!("catch-up-by-snapshot.json")),
        M::NoTurns | M::NoShedding => Rare(include_str!("trial-of-a-forced-backlog.json")),
        M::WorkLooksHung | M::SkippedStands | M::PositionLater | M::ReceiptStays => {
            Common(include_str!("ethereum.json"))
        }
        M::AcceptBeforeSync => Rare(include_str!("sole-voter.json")),
        M::SmallReplySuffices => Themed(Theme::Firewall, 0),
        M::SnapshotOverFork => Store(super::forks::snapshot_over_a_fork),
        M::DrainEarly => Store(queue::drained_before_the_commit),
        M::ForgetForwarded => Store(queue::forgotten_after_forwarding),
        M::StrangerForEver => Store(queue::refusing_after_a_denial),
        M::DeafToDenial => Store(queue::removal_unnoticed),
        M::AcceptBeforeQuorum => Rare(include_str!("accept-before-the-quorum.json")),
        M::ExecutedAtCommit => Rare(include_str!("executed-at-commit.json")),
        M::HandOffUnexecuted => Rare(include_str!("hand-off-before-execution.json")),
        M::PostBeforeExecution => Rare(include_str!("post-before-execution.json")),
        M::QueueWithoutIncoming => Rare(include_str!("queue-without-incoming.json")),
        M::ReadFromDeposedLeader => Rare(include_str!("read-from-a-deposed-leader.json")),
        M::LeaderCommitsAlone => Rare(include_str!("leader-commits-without-the-record.json")),
        M::RecordIgnoresLogs => Rare(include_str!("record-ignores-logs.json")),
        M::RecordWithoutCas => Rare(include_str!("record-without-compare-and-set.json")),
        M::RestoredRecordVotes => Rare(include_str!("restored-record-votes.json")),
        M::PauseOutlivesSnapshot => Rare(include_str!("snapshot-lifts-no-pause.json")),
        M::ForcedLeftBehind => Rare(include_str!("snapshot-without-forced-position.json")),
        M::TellBeforeExecution => Rare(include_str!("tell-before-execution.json")),
        M::LossUnreported | M::GenesisUnchecked => Store(|| crate::history::archive::run(0)),
        M::PruneOnHead => Store(|| (0..2).find_map(crate::history::archive::run)),
        M::WindowFromTip => Rare(include_str!("window-not-rebuilt.json")),
        M::SkipAbovePruned => Directed::DaNodes(|it| {
            is(it, Plot::OldDisks, true, &[DaState::Pruned]) && it.before == 8 && it.after == 300
        }),
        M::GapStays => Directed::DaNodes(|it| is(it, Plot::PowerCut, false, &[DaState::Pruned])),
        M::DeafToEvidence => {
            Directed::DaNodes(|it| is(it, Plot::OldDisks, true, &[DaState::Away, DaState::Current]))
        }
        M::AdvancingIsCurrent => {
            Directed::DaNodes(|it| is(it, Plot::OldDisks, false, &[DaState::Lagging]) && it.before == 300)
        }
        M::RecentIsCurrent => Directed::DaNodes(|it| {
            is(it, Plot::OldDisks, false, &[DaState::Stuck]) && it.before + it.after < 200
        }),
        M::BlindAbstains => Directed::DaNodes(|it| {
            is(it, Plot::PowerCut, false, &[DaState::Away, DaState::Current]) && it.has_short_log
        }),
        M::OutlivedProduces => Directed::DaNodes(|it| {
            is(it, Plot::OldDisks, true, &[DaState::Current, DaState::Away, DaState::Stuck])
                && it.has_intact_disk
        }),
        M::ResumeUnchecked => Directed::DaNodes(|it| is(it, Plot::PausedCopy, true, &[DaState::Current])),
        #[cfg(feature = "evm")]
        M::RepeatWithNewTip => Themed(Theme::Busy, 90_000_000),
        // The theme is missing from this build.
        #[cfg(not(feature = "evm"))]
        M::RepeatWithNewTip => Store(|| None),
        #[cfg(feature = "evm")]
        M::BarredRuns | M::NoticeUnchecked | M::AmendmentNeedsRestart => Themed(Theme::Exploit, 0),
        #[cfg(not(feature = "evm"))]
        M::BarredRuns | M::NoticeUnchecked | M::AmendmentNeedsRestart => Store(|| None),
        M::UnconfirmedRoot => Themed(Theme::Roots, 90_000_000),
        M::PostSlowBlock => Themed(Theme::Overload, 90_000_001),
        M::ForgetSharedHeader => Themed(Theme::Da, 90_001_111),
        M::SickLeaderRepairsNothing => Themed(Theme::Spare, 90_000_006),
        M::SnapshotPartlyChecked => Themed(Theme::Archive, 90_000_006),
        M::UnstampedForced => Themed(Theme::Floor, 90_000_008),
        M::OutageCheckUnbounded => Themed(Theme::Forgetful, 90_000_002),
        M::RollbackCheckTooHigh | M::RollbackOfOneLane => Themed(Theme::Forgetful, 0),
        M::StopWhileBehind => Themed(Theme::Verdicts, 0),
        M::SpareWhileBehind => Themed(Theme::Verdicts, 18),
        M::FinalWhenExecuted => Common(include_str!("calm.json")),
        M::TroubleStays | M::BackfillEndsForGood => Common(include_str!("catch-up-by-snapshot.json")),
        M::TransferHoldsForEver => Themed(Theme::Floor, 0),
        M::WaitBelowFloor => Themed(Theme::Floor, 38),
        M::ReleaseNothing => Themed(Theme::Floor, 2),
        M::KeepHalf => Themed(Theme::Floor, 0),
        M::PruneUnarchived => Themed(Theme::Floor, 5),
        M::PruneAboveSnapshot => Themed(Theme::Floor, 21),
        M::PruneHeadersUnasked => Themed(Theme::Floor, 0),
        M::PruneUnposted
        | M::PruneBeforeRepost
        | M::WitnessIsNoVoter
        | M::ImportForSpeed
        | M::ImportOverHistory => Store(crate::worlds::first_broken),
        M::SnapshotOvertakes => Store(|| (0..ORDER_ATTEMPTS).find_map(broken_order)),
        M::HeadWithoutSync => Store(unsynced_snapshot),
    }
}

fn is(history: &DaHistory, plot: Plot, may_overrule: bool, states: &[DaState]) -> bool {
    (history.plot, history.may_overrule, history.has_fast_clocks) == (plot, may_overrule, false)
        && history.members.iter().map(|member| &member.da).eq(states)
}

/// Returns the first random histories that pass a filter.
pub(super) fn da_histories(fits: fn(&DaHistory) -> bool) -> impl Iterator<Item = DaHistory> {
    (0..1_000_000).map(DaHistory::of).filter(fits).take(4)
}

/// Returns a history, followed by variants with later deeds and a slower network. A code change that shifts one run
/// past the bug then does not hide the bug.
pub(super) fn timings(text: &str) -> Vec<History> {
    let variant = |step: u64| {
        let mut history: History = serde_json::from_str(text).expect("a history of this version");
        history.shape.weather.max_ms += step;
        for deed in history.deeds.iter_mut().filter(|deed| deed.at_ms > 0) {
            deed.at_ms += step * SHIFT_MS;
        }
        history
    };
    (0..TIMINGS).map(variant).collect()
}

/// Checks that an installed snapshot is durable. In a cluster, the purge that follows usually syncs it too.
fn unsynced_snapshot() -> Option<Broken> {
    let (leader, member) = (Stage::new(), Stage::new());
    let writer = |stage: &Stage| stage.store.writer(Box::new(|_| {}));
    leader.grow(3);
    let head = writer(&leader).build_head().expect("the store has no fault");
    block_on(writer(&member).install_head(head)).expect("the store has no fault");
    let text = "B13: an installed snapshot is not durable".to_owned();
    (member.machine.disk.durable_tip() < leader.tip().height).then(|| Broken {
        promise: "B13".to_owned(),
        at_ms: 0,
        text,
    })
}
