//! Deliberate bugs (mutations) for testing the simulation itself. With a mutation active, the simulation's
//! checks must fail.
//!
//! Each mutation changes one line of production code. Mutations exist only with the `mutations` feature,
//! which compiles only with debug assertions. Without the feature, [`planted`] is a constant `false` and the
//! mutated code is optimised away.
//!
//! The active mutation is thread-local, so simulations with different mutations can run in parallel. Only
//! production code may call [`planted`]. Checks, fakes and fault injectors must not depend on it.

#[cfg(all(feature = "mutations", not(debug_assertions)))]
compile_error!("`mutations` plants bugs: build without it, or with debug assertions (a test profile)");

use std::fmt;

macro_rules! mutations {
    ($($variant:ident: $name:literal, $hazard:literal, $place:literal, $change:literal;)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mutation {
            $(#[doc = concat!($change, " Hazards: ", $hazard, ".")] $variant,)*
        }

        impl Mutation {
            /// All mutations.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the path of the file that the mutation changes.
            #[must_use]
            pub const fn place(self) -> &'static str {
                match self { $(Self::$variant => $place,)* }
            }
        }
    };
}

mutations! {
    IgnoreVerdict: "ignore verdict", "E1, A1", "actors/src/consensus/raft/proposing.rs",
        "A block that the state machine rejected is reported as committed.";
    LeadBeforeOwnEntry: "lead before own-term apply", "E2, A2", "actors/src/consensus/raft/notify.rs",
        "A leader is notified that its term's first entry is applied before it is applied.";
    ElectUnasked: "elect unasked", "S37", "actors/src/consensus/raft/succession.rs",
        "A member whose connections to the leader broke starts a new term without a pre-vote.";
    SmallReplySuffices: "small reply suffices", "P16", "actors/src/consensus/raft/probing.rs",
        "A link counts as sound while small calls pass, whatever happens to large ones.";
    SnapshotOverFork: "snapshot over a fork", "P13", "actors/src/consensus/members/process_voter.rs",
        "A leader sends a Raft snapshot without comparing the receiver's chain with its own.";
    SpeakWhileDiskHangs: "heartbeat despite WAL hang", "E3, S1", "actors/src/leadership/supervisor/watchdog.rs",
        "A storage thread that hangs in disk I/O is never reported.";
    KeepIdentity: "keep identity after wipe", "E4, A9", "messages/src/types.rs",
        "A member's identity does not depend on its storage, so it survives a wipe.";
    FormAlone: "form a cluster alone", "E4, A12", "actors/src/consensus/raft/bootstrap.rs",
        "An empty node forms a cluster alone when a listed peer does not reply.";
    ExecuteBeforeCommit: "execute before commit", "E5, I9", "actors/src/production/executor/proposing.rs",
        "A block is executed when it is proposed.";
    SignBeforeCommit: "sign before commit", "A13, I3", "actors/src/production/executor/proposing.rs",
        "A header is signed when its block is proposed.";
    EqualTime: "equal time allowed", "E8, I6", "storage/src/verdict.rs",
        "A block may have the same timestamp as its parent.";
    FreeParent: "free parent pass", "E9, C2", "storage/src/verdict.rs",
        "The parent hash of a block is not compared with the tip.";
    Register: "register FSM", "E10, S4", "storage/src/writer.rs",
        "The store keeps the body of the newest block only.";
    ExitOnDemotion: "exit on demotion", "E11, S12", "actors/src/leadership/supervisor/producers.rs",
        "The process exits when it stops its producers.";
    NoDaFence: "no DA fence", "E12, D1, I5", "actors/src/availability/da.rs",
        "The DA adapter accepts blobs under a grant of an older term.";
    NoGuardFence: "no guard fence", "I5, A5", "actors/src/signing/signer/guard.rs",
        "The guard accepts headers under a grant of an older term.";
    NoTermFence: "no term fence", "I5, A4", "actors/src/consensus/raft/proposing.rs",
        "A proposal is accepted regardless of the term of its grant.";
    NoDaReceipt: "DA receipt is lost", "E13, D3", "actors/src/availability/da_submitter/posting.rs",
        "A submission that the DA layer accepted is not recorded.";
    BooleanLeadership: "boolean leadership", "E14, A3", "actors/src/leadership/supervisor/plan.rs",
        "A grant stays valid while this node leads, even in a later term.";
    NoGuard: "no signer guard", "E17, I1", "actors/src/signing/signer/guard.rs",
        "The guard allows signing a different header at the guarded height.";
    GuardAfterSignature: "guard after signature", "A14, I11", "actors/src/signing/signer.rs",
        "The guard is written after the signature is created and recorded.";
    GuardWithoutSync: "guard without fsync", "A14, I11", "actors/src/signing/signer.rs",
        "The guard is written but not synced.";
    OldKeyAfterRotation: "old key after a rotation", "C11", "actors/src/production/executor/building.rs",
        "The leader ignores the engine's next proposer, and keeps signing with the old key.";
    HangingEngineIsWell: "hanging engine is healthy", "E18, S3", "actors/src/execution/engine.rs",
        "An engine call that exceeds its timeout is not reported.";
    CommitWithoutQuorum: "commit at majority-1", "A22, B13", "actors/src/consensus/raft/network.rs",
        "An append counts as acknowledged although the follower did not reply.";
    AckBeforeSync: "stale ack accepted", "B13, A10", "storage/src/log_store.rs",
        "An append is acknowledged before it is durable.";
    VoteWithoutSync: "drop vote fsync", "A10, I10", "storage/src/log_store.rs",
        "A vote is sent before it is durable.";
    CutMatchingEntry: "append delete-then-write", "B12", "storage/src/log_store.rs",
        "Truncating the log also removes the last entry that matches the leader's log.";
    DrainEarly: "drain queue early", "B3, I4", "actors/src/production/sequencer/handlers.rs",
        "A batch is removed from the queue when the executor reads it, before the commit.";
    AcceptBeforeSync: "accept before durable", "E23, B2, I4", "storage/src/queue.rs",
        "A transaction is accepted before it is durable.";
    ForgetForwarded: "forget what was forwarded", "B2, B6, I4", "actors/src/production/sequencer.rs",
        "A follower drops a transaction as soon as a leader has accepted it.";
    WindowFromTip: "window not rebuilt", "B4, B5, I4", "actors/src/production/sequencer.rs",
        "After a restart, the replay window starts at the tip instead of being rebuilt.";
    RetryWithSibling: "retry with a sibling", "A6", "actors/src/production/executor/proposing.rs",
        "After a proposal with an unknown outcome, a different block is built for the same height.";
    PostBeforeExecution: "post before execution", "P10, D2", "actors/src/availability/da_submitter/posting.rs",
        "Blocks are posted to DA up to the tip, even if they are not executed yet.";
    TellBeforeExecution: "tell before execution", "P10, I3", "actors/src/production/executor/publish_queue.rs",
        "A signed block is published to peers before it is executed.";
    LeadWithoutGuard: "lead without a guard", "L3, S3", "actors/src/leadership/supervisor/checks.rs",
        "A leader stays healthy although its guard refuses to sign.";
    StrangerForEver: "stranger for ever", "B15, L1", "actors/src/production/sequencer/handlers.rs",
        "A node whose membership was once denied rejects transactions even after the denial ends.";
    ActivateEarly: "activate too early", "A25", "actors/src/consensus/raft/finalization.rs",
        "A new log entry version is activated although a voter does not support it.";
    DayOutlastsReturn: "day outlasts a return", "A25", "actors/src/consensus/raft/finalization.rs",
        "The time until an upgrade is finalized keeps running while a voter restarts, perhaps with the previous release.";
    TypedTooEarly: "typed entries too early", "A25", "storage/src/reader.rs",
        "A leader writes typed entries while the cluster can still return to the previous release.";
    ConvertFromMemory: "convert from memory", "P5", "storage/src/writer/facts.rs",
        "The conversion adds a displaced fact that only some members remember.";
    ConvertBeforeBatch: "convert before the batch", "P5", "storage/src/writer/facts.rs",
        "The conversion misses the entries that precede it in the same batch.";
    ConvertWithoutPause: "convert without the pause", "A25", "storage/src/writer/facts.rs",
        "The conversion ends a pause, on every member alike.";
    LateKeyStaysKey: "late key stays a key", "A25", "storage/src/writer/facts.rs",
        "A fact in the earlier form is ignored if the activation precedes it in the log.";
    FactsLeftBehind: "snapshot without the facts", "P5", "storage/src/writer.rs",
        "A member keeps its own facts when it installs a snapshot of a finalized cluster.";
    LocalForcedPosition: "local forced cursor", "E7, B8, B9, I8", "actors/src/production/inbox.rs",
        "The forced-inclusion position is local to the node, and advances before the commit.";
    UnsignedHeaders: "headers unchecked", "C18, P1", "actors/src/following/header_verifier.rs",
        "A full or light node accepts headers from peers without verifying their signatures.";
    CursorAhead: "cursor ahead of the store", "C18, L1", "actors/src/following/follower/cursor.rs",
        "A full or light node moves its stored DA cursor past blobs that it holds only in memory.";
    LeadWithoutDa: "lead without DA", "S10, L3", "actors/src/leadership/supervisor/da.rs",
        "A leader that has lost its DA connection never requests the other voters' DA heads.";
    ReadBeforeCommitIsKnown: "read before the commit is known", "P12", "actors/src/consensus/raft/requests/read_index.rs",
        "A read waits only for the entries that this member already knows to be committed.";
    ReadFromDeposedLeader: "read from a deposed leader", "P12", "actors/src/consensus/raft/requests/read_index.rs",
        "A read uses a leader's commit index although no quorum has confirmed that leader.";
    DeafToDenial: "deaf to denial", "B15, P3", "actors/src/consensus/members/removal.rs",
        "A node keeps accepting transactions although the other members deny its membership.";
    HeadWithoutSync: "snapshot without fsync", "B11, B13", "storage/src/store.rs",
        "A snapshot counts as stored before it is durable.";
    SnapshotMisnamed: "snapshot under another height", "C8", "storage/src/snapshots.rs",
        "A snapshot is stored under the next height instead of its own.";
    SkippedStands: "a skipped transaction stands", "P5", "node/evm/engine/src/execution/block.rs",
        "An Ethereum transaction that was skipped counts as executed.";
    BarredRuns: "a barred sender runs", "P5", "node/evm/engine/src/execution/block.rs",
        "Execution ignores the list of senders, so only the pool enforces it.";
    NoticeUnchecked: "notice unchecked", "P5", "node/evm/engine/src/embedded/agreement.rs",
        "A full node executes a block although it lacks the state change that the header announces.";
    AmendmentNeedsRestart: "amendment needs a restart", "L1", "node/evm/engine/src/embedded/amending.rs",
        "An engine keeps the rules of its start, whatever amendments its node gets.";
    PositionLater: "replay on top", "P4, P5", "node/evm/engine/src/embedded.rs",
        "The EVM's position is written with the next block, so a block runs twice after a crash.";
    ReceiptStays: "rollback keeps a receipt", "P5", "node/evm/engine/src/embedded.rs",
        "The receipts of an Ethereum block remain after the block is rolled back.";
    WorkLooksHung: "work looks like a hang", "P11", "node/evm/engine/src/embedded/working.rs",
        "The EVM gives no sign of life while it executes a slow block.";
    NoTurns: "forced backlog takes every block", "P11", "actors/src/production/executor/backlog.rs",
        "Queued transactions get no block of their own during a backlog of forced ones.";
    NoShedding: "forced backlog is never shed", "P11, E7", "actors/src/production/executor/backlog.rs",
        "Forced transactions that are not owed delay owed ones beyond their deadline.";
    ForcedLeftBehind: "snapshot without forced position", "E7, B9", "storage/src/head.rs",
        "A member that installs a snapshot loses the forced-inclusion position.";
    PauseOutlivesSnapshot: "snapshot lifts no pause", "P5", "storage/src/writer.rs",
        "A member stays paused after it installs a snapshot taken after the pause ended.";
    QueueWithoutIncoming: "queue without incoming", "P9", "actors/src/production/sequencer/intake.rs",
        "Transactions that are being stored do not count towards the queue limit.";
    AcceptBeforeQuorum: "accept before the quorum", "P3", "actors/src/production/sequencer/sharing.rs",
        "A transaction is acknowledged when its log entry is proposed.";
    QueueLeftBehind: "snapshot without the queue", "P3, P5", "storage/src/writer.rs",
        "A member that installs a snapshot loses the shared queue.";
    HandOffUnexecuted: "hand off before execution", "F2", "actors/src/leadership/supervisor/handoff.rs",
        "Leadership is handed to a member whose engine has not executed the last block.";
    ExecutedAtCommit: "executed at commit", "P3", "actors/src/production/sequencer/waiters.rs",
        "A request that waits for execution gets its reply at the commit.";
    SnapshotOvertakes: "snapshot overtakes the log", "B12, P4", "storage/src/writer.rs",
        "A snapshot is written before log changes that were queued ahead of it.";
    HeightsNeverPass: "rule heights never pass", "D11, P5", "messages/src/settings.rs",
        "The settings record follows a rule whose first block is already committed.";
    NoSecondOpinion: "no second opinion on the time", "A19", "actors/src/leadership/timekeeper/inquiry.rs",
        "A node never compares its clock with the other members or the DA layer.";
    SkipAbovePruned: "skip above a pruned range", "P13", "actors/src/leadership/tip_verifier/sources.rs",
        "After a pruned height, the tip verifier reads only the newest DA blocks.";
    GapStays: "a gap is never retried", "P7", "actors/src/leadership/tip_verifier/sources.rs",
        "The tip verifier does not notice that a DA node has fetched a missing block.";
    DeafToEvidence: "deaf to the members' evidence", "P13", "actors/src/leadership/tip_verifier/sources.rs",
        "A member ignores the headers that the DA nodes of other members have shown.";
    AdvancingIsCurrent: "an advancing DA node is current", "P13", "actors/src/leadership/tip_verifier/freshness.rs",
        "A DA node counts as current once its head has advanced twice.";
    RecentIsCurrent: "a recent DA head is current", "P13", "actors/src/leadership/tip_verifier/freshness.rs",
        "A DA head from shortly before the start confirms a tip.";
    BlindAbstains: "a member without DA abstains", "P7", "actors/src/leadership/tip_verifier/verdict.rs",
        "A member without DA is no candidate, although another DA node shows nothing beyond its log.";
    OutlivedProduces: "an outlived disk produces", "P13", "actors/src/leadership/tip_verifier/verdict.rs",
        "A member produces although another one refuses its disk as restored.";
    ResumeUnchecked: "resume unchecked", "P13", "actors/src/leadership/tip_verifier/resuming.rs",
        "A paused copy resumes although the chain has continued elsewhere.";
    PruneOnHead: "prune on the archive's head", "P14", "actors/src/retention/archiver/release.rs",
        "A member prunes the blocks that the archive's head lists, without reading them back.";
    LossUnreported: "archive's loss unreported", "P14", "actors/src/retention/archiver/checking.rs",
        "A check of the archive passes over blocks that it cannot replace.";
    GenesisUnchecked: "archive's genesis unchecked", "P14", "actors/src/retention/archiver/repair.rs",
        "No check reads the engine's file in the archive.";
    RecordWithoutCas: "record without compare-and-set", "P1", "actors/src/consensus/members/record/worker.rs",
        "A write of the vote record replaces whatever another member has written since the read.";
    RecordIgnoresLogs: "record ignores logs", "P1, P3", "actors/src/consensus/members/record/rules.rs",
        "The vote record votes for a candidate that lacks its last entry.";
    LeaderCommitsAlone: "leader commits without the record", "P1, P3", "actors/src/consensus/members/record/voter.rs",
        "An append counts as acknowledged although the vote record was not written.";
    RestoredRecordVotes: "restored record votes", "P1, P3", "actors/src/consensus/members/record/rules.rs",
        "A vote record whose counter went back is used as if it were intact.";
    RepeatWithNewTip: "repeat with the new tip", "P3", "actors/src/production/relay/sending.rs",
        "A repeated post carries the tip at the time of the attempt, instead of that at its arrival.";
    PostSlowBlock: "post a slow block", "P10", "actors/src/availability/da_submitter/posting.rs",
        "The block on which the engine is working counts as executed.";
    ForgetSharedHeader: "forget a member's evidence", "P13", "actors/src/leadership/tip_verifier.rs",
        "A header that another member's DA node has shown counts only while that member replies.";
    SickLeaderRepairsNothing: "a sick leader repairs nothing", "P7", "actors/src/leadership/supervisor/roster.rs",
        "A leader with an impairment replaces no lost voter.";
    SnapshotPartlyChecked: "snapshot partly checked", "P14", "actors/src/retention/archiver/checking.rs",
        "The chunks that a step of the archive's check has not reached count as read.";
    UnstampedForced: "forced positions unstamped", "P11", "actors/src/production/inbox/moving.rs",
        "Only the two ends of a batch of forced transactions name their DA network.";
    OutageCheckUnbounded: "check after an outage moves on", "P7", "actors/src/availability/da_submitter/loss_monitor.rs",
        "The check after a DA outage covers the newest blob, instead of the last one before the outage.";
    RollbackCheckTooHigh: "check after a rollback too high", "P7, D6", "actors/src/availability/da_submitter.rs",
        "The check after DA's height went back covers the newest blob, instead of the last one before it.";
    RollbackOfOneLane: "rollback checks one lane", "P7, D6", "actors/src/availability/da_submitter.rs",
        "After DA's height went back, only the lane that noticed it checks its blobs.";
    StopWhileBehind: "can stop beside a voter far behind", "P14, F8", "actors/src/leadership/supervisor/peers.rs",
        "Every voter counts as caught up when a member checks whether it can stop.";
    SpareWhileBehind: "a voter far behind is spare", "P14", "node/web/src/admin/status.rs",
        "The failure tolerance counts a voter that lacks much of the log.";
    FinalWhenExecuted: "final when executed", "P7", "actors/src/execution/driver.rs",
        "The engine finalizes blocks that DA does not have.";
    TroubleStays: "execution trouble stays", "L1", "actors/src/execution/driver/error.rs",
        "The end of an execution error is not reported.";
    TransferHoldsForEver: "transfer holds for ever", "L1", "actors/src/retention/keeper/transfers.rs",
        "The hold of an ended snapshot transfer never expires.";
    BackfillEndsForGood: "backfill ends for good", "E10", "actors/src/retention/keeper/backfill.rs",
        "Once no block is missing, a later gap is not filled.";
    WaitBelowFloor: "wait below the floor", "L1", "actors/src/retention/keeper/floor.rs",
        "A member keeps waiting for blocks that the cluster has pruned.";
    ReleaseNothing: "release no block", "L1", "actors/src/retention/keeper/floor.rs",
        "A member that waits for the floor never releases a block.";
    UnconfirmedRoot: "unconfirmed root", "C22, P17", "actors/src/production/executor/building.rs",
        "A block is proposed before other engines have confirmed the root in its header.";
    KeepHalf: "keep half the blocks", "P15", "actors/src/retention/keeper/holds.rs",
        "A node keeps half of `node.keep_blocks`.";
    PruneUnposted: "prune before finality", "P7", "messages/src/holds.rs",
        "Blocks that DA does not have are pruned.";
    PruneUnarchived: "prune before the archive", "P15", "actors/src/retention/keeper/holds.rs",
        "Blocks that the archive does not have are pruned.";
    PruneAboveSnapshot: "prune above the snapshot", "P15", "actors/src/retention/keeper/holds.rs",
        "The blocks after the newest snapshot are pruned.";
    PruneHeadersUnasked: "prune headers unasked", "P13", "actors/src/retention/keeper/holds.rs",
        "Headers are deleted without `node.prune_headers`.";
    PruneBeforeRepost: "prune before the repost", "P7", "messages/src/holds.rs",
        "Blocks that DA has lost are pruned.";
    WitnessIsNoVoter: "witness counts as no voter", "P15", "messages/src/holds.rs",
        "A witness keeps blocks only for the better of two engines.";
    ImportForSpeed: "import for speed", "P15", "messages/src/holds.rs",
        "A node with a history imports a snapshot, although a source has its next block.";
    ImportOverHistory: "import over a whole history", "P15", "actors/src/support/planner.rs",
        "A full node that keeps all blocks imports a snapshot once it is stranded.";
}

impl Mutation {
    /// Looks up a mutation by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mutation| mutation.name() == name)
    }
}

impl fmt::Display for Mutation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Returns whether the mutation is active, which is never the case without the `mutations` feature.
#[cfg(not(feature = "mutations"))]
#[inline(always)]
#[must_use]
pub const fn planted(_: Mutation) -> bool {
    false
}

#[cfg(feature = "mutations")]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Mutation>> = const { std::cell::Cell::new(None) };
}

/// Returns whether the mutation is active on this thread.
#[cfg(feature = "mutations")]
#[must_use]
pub fn planted(mutation: Mutation) -> bool {
    PLANTED.get() == Some(mutation)
}

/// Sets or clears the active mutation of this thread.
#[cfg(feature = "mutations")]
pub fn plant(mutation: Option<Mutation>) {
    PLANTED.set(mutation);
}

/// Captures this thread's active mutation. Call the returned function on a new thread to activate it there.
pub fn inherit() -> impl FnOnce() + Send + 'static {
    #[cfg(feature = "mutations")]
    let planted = PLANTED.get();
    move || {
        #[cfg(feature = "mutations")]
        plant(planted);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_mutation_has_a_unique_name_and_one_place_in_its_file() {
        let names: BTreeSet<_> = Mutation::ALL.iter().map(|mutation| mutation.name()).collect();
        assert_eq!(names.len(), Mutation::ALL.len());
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
        for mutation in Mutation::ALL {
            let text = std::fs::read_to_string(root.join(mutation.place())).expect("the file is there");
            let line = format!("planted(Mutation::{mutation:?})");
            assert_eq!(text.matches(&line).count(), 1, "{} asks once for {line}", mutation.place());
            assert_eq!(Mutation::named(mutation.name()), Some(*mutation));
        }
    }

    #[test]
    fn test_code_never_queries_the_active_mutation() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
        let mut directories =
            vec![root.join("tests/src"), root.join("tests/tests"), root.join("tests/processes")];
        let mut read = 0;
        while let Some(directory) = directories.pop() {
            for found in std::fs::read_dir(directory).expect("readable") {
                let path = found.expect("readable").path();
                if path.is_dir() {
                    directories.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let text = std::fs::read_to_string(&path).expect("readable");
                    assert!(!text.contains("planted("), "{} asks for a mutation", path.display());
                    read += 1;
                }
            }
        }
        assert!(read > 10, "{read} files were read");
    }

    #[test]
    fn no_mutation_is_active_by_default() {
        assert!(Mutation::ALL.iter().all(|mutation| !planted(*mutation)));
    }

    #[cfg(feature = "mutations")]
    #[test]
    fn a_mutation_is_thread_local_unless_inherited() {
        plant(Some(Mutation::EqualTime));
        assert!(planted(Mutation::EqualTime) && !planted(Mutation::FreeParent));
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(!planted(Mutation::EqualTime)));
            let inherit = inherit();
            scope.spawn(move || {
                inherit();
                assert!(planted(Mutation::EqualTime));
            });
        });
        plant(None);
        assert!(!planted(Mutation::EqualTime));
    }
}
