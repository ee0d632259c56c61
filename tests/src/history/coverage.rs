//! Counts the *situations* that histories reach.
//!
//! A situation is a notable state, such as a torn write. If a batch of histories never reaches a situation,
//! the code that handles it is untested.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{DaReply, EngineReply, Verdict};

/// Declares an enum whose constant `ALL` cannot miss a variant.
macro_rules! listed {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
        }

        impl $name {
            /// Every variant.
            pub const ALL: &[Self] = &[$(Self::$variant),*];
        }
    };
}
pub(super) use listed;

/// A notable state that every large batch of histories must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Situation {
    /// A leader crashed after a block was committed and before it was signed.
    CrashBetweenCommitAndSign,
    /// A leader crashed after a block was signed and before it was on DA.
    CrashBetweenSignAndDa,
    /// A leader crashed after a block was on DA and before the log recorded the submission.
    CrashBetweenDaAndRecord,
    /// A crash tore a write of the guard.
    TornGuard,
    /// A crash left a partial write in the store.
    TornWrite,
    /// A crash lost unsynced writes.
    LostWrites,
    /// A proposal was committed although its producer did not learn the outcome.
    UnknownCommitted,
    /// A producer did not learn the outcome of a proposal, and the proposal was never committed.
    UnknownNever,
    /// A leader lost leadership and regained it within 100 ms.
    Flap,
    /// A leader was two or more blocks behind when it was elected.
    LeaderBehind,
    /// A member installed a snapshot.
    SnapshotInstalled,
    /// The guard refused a second header for a height.
    GuardRefused,
    /// The guard refused a producer of an older term.
    GuardFenced,
    /// The DA adapter refused a producer of an older term.
    DaFenced,
    /// Raft refused a producer of an older term.
    RaftFenced,
    /// The state machine refused a log entry when applying it.
    VerdictRefused,
    /// Raft refused a proposal before appending it.
    ProposalRefused,
    /// The DA layer stored blobs but replied with an error.
    FalseError,
    /// A hand-off succeeded.
    HandedOff,
    /// A hand-off was aborted.
    HandOffAborted,
    /// A partition left the leader in the minority.
    LeaderInMinority,
    /// A node detected and reported a damaged record.
    DamageRefused,
    /// Members refused a node that ran on a copied or outdated disk.
    OldDiskRefused,
    /// A write failed on a full disk, and space was freed later.
    DiskFull,
    DiskHung,
    /// A node was suspended for longer than an election takes.
    Slept,
    /// All nodes lost power at once.
    Blackout,
    /// All nodes were isolated from each other for longer than an election takes.
    Apart,
    /// The membership changed.
    MembersChanged,
    /// The cluster switched to a newer command version.
    VersionRaised,
    /// Clocks ran at different rates.
    ClocksApart,
    /// A full node caught up, mostly from peers.
    FullFromPeers,
    /// A full node caught up, mostly from DA.
    FullFromDa,
    /// A full node caught up after losing blocks in a crash.
    FullAfterLoss,
    /// A full node refused invalid data from a peer.
    FullRefused,
    /// A full node banned a peer.
    FullBanned,
    /// A full node detected an omitted forced transaction.
    FullStopped,
    /// A full node's store was reopened after a failure, and had lost blocks.
    FullReopened,
    /// A light node caught up.
    LightLevel,
    /// A leader without a connection to DA was replaced by a member with a connection.
    DaSucceeded,
    /// A removed member that kept running refused a client's transaction.
    RemovedRefused,
    /// A leader crashed after a block was signed and before it was gossiped.
    CrashBetweenSignAndGossip,
    /// A leader crashed after a block was gossiped and before it was on DA.
    CrashBetweenGossipAndDa,
    /// The peer-to-peer actor refused a producer of an older term.
    P2pFenced,
    /// A transaction that was forced under one leader was still pending under the next leader.
    ForcedAcrossFailover,
    /// A leader that could not write its guard was replaced.
    GuardFailed,
    /// A leader that had lost its key service was replaced.
    KeyFailed,
    /// The proposer changed.
    Rotated,
    /// A pool replaced a transaction.
    TxReplaced,
    /// A transaction expired in a pool.
    TxExpired,
    /// A full pool evicted a transaction.
    TxEvicted,
    /// A pool dropped a transaction because another one had used its nonce.
    TxNonceUsed,
}

impl Situation {
    /// The situations that only an app with a pool reaches.
    pub const OF_POOLS: [Self; 4] = [Self::TxReplaced, Self::TxExpired, Self::TxEvicted, Self::TxNonceUsed];

    /// All situations that the key-value app reaches.
    pub const ALL: [Self; 48] = [
        Self::CrashBetweenCommitAndSign,
        Self::CrashBetweenSignAndDa,
        Self::CrashBetweenDaAndRecord,
        Self::TornGuard,
        Self::TornWrite,
        Self::LostWrites,
        Self::UnknownCommitted,
        Self::UnknownNever,
        Self::Flap,
        Self::LeaderBehind,
        Self::SnapshotInstalled,
        Self::GuardRefused,
        Self::GuardFenced,
        Self::DaFenced,
        Self::RaftFenced,
        Self::VerdictRefused,
        Self::ProposalRefused,
        Self::FalseError,
        Self::HandedOff,
        Self::HandOffAborted,
        Self::LeaderInMinority,
        Self::DamageRefused,
        Self::OldDiskRefused,
        Self::DiskFull,
        Self::DiskHung,
        Self::Slept,
        Self::Blackout,
        Self::Apart,
        Self::MembersChanged,
        Self::VersionRaised,
        Self::ClocksApart,
        Self::FullFromPeers,
        Self::FullFromDa,
        Self::FullAfterLoss,
        Self::FullRefused,
        Self::FullBanned,
        Self::FullStopped,
        Self::FullReopened,
        Self::LightLevel,
        Self::DaSucceeded,
        Self::RemovedRefused,
        Self::CrashBetweenSignAndGossip,
        Self::CrashBetweenGossipAndDa,
        Self::P2pFenced,
        Self::ForcedAcrossFailover,
        Self::GuardFailed,
        Self::KeyFailed,
        Self::Rotated,
    ];
}

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CrashBetweenCommitAndSign => "crash between commit and signature",
            Self::CrashBetweenSignAndDa => "crash between signature and DA",
            Self::CrashBetweenDaAndRecord => "crash between DA and its record",
            Self::TornGuard => "torn guard",
            Self::TornWrite => "torn write",
            Self::LostWrites => "lost writes",
            Self::UnknownCommitted => "unknown proposal that was committed",
            Self::UnknownNever => "unknown proposal that never was",
            Self::Flap => "leadership lost and regained at once",
            Self::LeaderBehind => "new leader two or more behind",
            Self::SnapshotInstalled => "snapshot installed",
            Self::GuardRefused => "second header refused by the guard",
            Self::GuardFenced => "older term refused by the guard",
            Self::DaFenced => "older term refused by the DA adapter",
            Self::RaftFenced => "older term refused by Raft",
            Self::VerdictRefused => "refused by apply",
            Self::ProposalRefused => "refused before append",
            Self::FalseError => "false error of DA",
            Self::HandedOff => "handed off",
            Self::HandOffAborted => "hand-off aborted",
            Self::LeaderInMinority => "leader in the minority",
            Self::DamageRefused => "damage refused",
            Self::OldDiskRefused => "old disk refused",
            Self::DiskFull => "disk full",
            Self::DiskHung => "disk hung",
            Self::Slept => "node slept",
            Self::Blackout => "power lost everywhere",
            Self::Apart => "no node heard another",
            Self::MembersChanged => "membership changed",
            Self::VersionRaised => "newer entries in force",
            Self::ClocksApart => "clocks at different rates",
            Self::FullFromPeers => "full node caught up from peers",
            Self::FullFromDa => "full node caught up from DA",
            Self::FullAfterLoss => "full node caught up after losing blocks",
            Self::FullRefused => "full node refused what a peer gave",
            Self::FullBanned => "full node banned a peer",
            Self::FullStopped => "full node found something forced left out",
            Self::FullReopened => "full node's store reopened with less",
            Self::LightLevel => "light node caught up",
            Self::DaSucceeded => "leader without DA succeeded",
            Self::RemovedRefused => "removed member refused a client",
            Self::CrashBetweenSignAndGossip => "crash between signature and gossip",
            Self::CrashBetweenGossipAndDa => "crash between gossip and DA",
            Self::P2pFenced => "older term refused by the peer-to-peer actor",
            Self::ForcedAcrossFailover => "forced transactions left to the next leader",
            Self::GuardFailed => "leader without a guard succeeded",
            Self::KeyFailed => "leader without its key replaced",
            Self::Rotated => "key rotated",
            Self::TxReplaced => "transaction replaced",
            Self::TxExpired => "transaction expired",
            Self::TxEvicted => "transaction evicted",
            Self::TxNonceUsed => "nonce used by another transaction",
        })
    }
}

/// A counted situation, verdict, reply or fault.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
enum Counted {
    Situation(Situation),
    Verdict(Verdict),
    Engine(EngineReply),
    Da(DaReply),
    /// The name of a fault after [`FAULT`], which distinguishes it from a situation in a saved campaign.
    Fault(String),
}

const FAULT: &str = "fault: ";

/// The number of times that each situation was reached, and each fault injected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage(BTreeMap<Counted, u64>);

impl Coverage {
    /// Counts one occurrence of a situation.
    pub fn reached(&mut self, situation: Situation) {
        *self.0.entry(Counted::Situation(situation)).or_default() += 1;
    }

    /// Returns how often a situation was reached.
    #[must_use]
    pub fn count(&self, situation: Situation) -> u64 {
        self.0.get(&Counted::Situation(situation)).copied().unwrap_or_default()
    }

    /// Counts a verdict that has proved true.
    pub(crate) fn confirmed(&mut self, verdict: Verdict) {
        *self.0.entry(Counted::Verdict(verdict)).or_default() += 1;
    }

    /// Counts a reply that an engine has given.
    pub(crate) fn engine_replied(&mut self, reply: EngineReply) {
        *self.0.entry(Counted::Engine(reply)).or_default() += 1;
    }

    /// Counts a reply that the DA layer has given.
    pub(crate) fn da_replied(&mut self, reply: DaReply) {
        *self.0.entry(Counted::Da(reply)).or_default() += 1;
    }

    /// Returns the names of the verdicts on which no operator has acted.
    #[must_use]
    pub fn missing_verdicts(&self) -> Vec<String> {
        self.absent(Verdict::ALL.iter().copied().map(Counted::Verdict))
    }

    /// Returns the names of the replies that no engine and no DA layer has given.
    #[must_use]
    pub fn missing_replies(&self) -> Vec<String> {
        let of_engines = EngineReply::ALL.iter().copied().map(Counted::Engine);
        self.absent(of_engines.chain(DaReply::ALL.iter().copied().map(Counted::Da)))
    }

    fn absent(&self, all: impl Iterator<Item = Counted>) -> Vec<String> {
        all.filter(|counted| !self.0.contains_key(counted)).map(|counted| format!("{counted:?}")).collect()
    }

    /// Counts one occurrence of a fault.
    pub(crate) fn injected(&mut self, name: &str) {
        *self.0.entry(Counted::Fault(format!("{FAULT}{name}"))).or_default() += 1;
    }

    /// Returns the name and the count of each fault that was injected.
    pub fn faults(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().filter_map(|(counted, count)| match counted {
            Counted::Fault(name) => Some((name.strip_prefix(FAULT)?, *count)),
            Counted::Situation(_) | Counted::Verdict(_) | Counted::Engine(_) | Counted::Da(_) => None,
        })
    }

    /// Adds the counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        for (counted, count) in &other.0 {
            *self.0.entry(counted.clone()).or_default() += count;
        }
    }

    /// Returns the situations that were never reached.
    #[must_use]
    pub fn missing(&self) -> Vec<Situation> {
        Situation::ALL.into_iter().filter(|situation| self.count(*situation) == 0).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for situation in Situation::ALL {
            writeln!(f, "  {:<44} {:>8}", situation.to_string(), self.count(situation))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_fault_stays_apart_from_a_situation_of_its_name() {
        let mut coverage = Coverage::default();
        coverage.reached(Situation::Blackout);
        coverage.injected("blackout");
        let saved = serde_json::to_string(&coverage).unwrap();
        assert_eq!(saved, r#"{"blackout":1,"fault: blackout":1}"#);
        assert_eq!(serde_json::from_str::<Coverage>(&saved).unwrap(), coverage);
    }

    #[test]
    fn saved_verdicts_and_replies_stay_apart() {
        let mut coverage = Coverage::default();
        Verdict::ALL.iter().for_each(|verdict| coverage.confirmed(*verdict));
        EngineReply::ALL.iter().for_each(|reply| coverage.engine_replied(*reply));
        assert_eq!(coverage.missing_replies().len(), DaReply::ALL.len());
        DaReply::ALL.iter().for_each(|reply| coverage.da_replied(*reply));
        let saved: Coverage = serde_json::from_str(&serde_json::to_string(&coverage).unwrap()).unwrap();
        assert_eq!((saved.missing_verdicts(), saved.missing_replies()), (vec![], vec![]));
    }

    #[test]
    fn a_situation_is_missing_until_some_history_reaches_it() {
        let (mut all, mut one) = (Coverage::default(), Coverage::default());
        assert_eq!(all.missing(), Situation::ALL);
        one.reached(Situation::Flap);
        one.reached(Situation::Flap);
        all.merge(&one);
        assert_eq!((all.count(Situation::Flap), all.missing().len()), (2, Situation::ALL.len() - 1));
    }
}
