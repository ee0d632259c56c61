//! Rare transitions, and the faults that wait for them.
//!
//! Fakes and checks report each *moment* as it occurs. If an *aim* waits for that moment, the fake spoils the reply in
//! progress, and the driver applies the aim's blow within the same millisecond (`history/aims.rs`).
//!
//! Each history has its own thread, so the state is thread-local. Without aims, a report has no effect.

use std::cell::RefCell;

use crate::power::Power;

/// A transition that a fault at a random time rarely hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// A follower acknowledges an entry that adds to the shared queue.
    AdditionStored,
    /// A follower acknowledges an entry that drops from the shared queue.
    DropStored,
    ActivationStored,
    SettingsStored,
    PauseStored,
    MembershipStored,
    /// The leader replies to relayed posts.
    PostsAdmitted,
    TxsForwarded,
    /// A client receives an acknowledgement by quorum.
    Acknowledged,
    /// A pool drops a transaction. The log may not have the drop yet.
    TxDropped,
    /// The leader reports its commit index for a read.
    ReadIndexServed,
    RecordClaimed,
    RecordVotes,
    /// A leader begins to depend on the vote record.
    RecordAsked,
    /// A leader that depends on the vote record writes to it again.
    RecordAdvanced,
    RecordCheckpointed,
    RecordFoundRestored,
    /// The last block of a key is committed.
    RotationDue,
    /// An engine names a new proposer.
    ProposerNamed,
    /// The first block of a key is committed.
    Rotated,
    KeysServed,
    SettingsServed,
    /// The block before a new rule's first one is committed.
    RuleDue,
    JoinAnswered,
    RaftSnapshotInstalled,
    BlocksServed,
    ChunkServed,
    PeerChunkServed,
    PeerHistoryServed,
    /// An engine completes a step of a snapshot import.
    StateImported,
    HistoryStored,
    RolledBack,
    /// An engine has built a block with transactions.
    Built,
    /// An engine has executed a block with transactions.
    Executed,
}

/// The fate of the reply that is in progress at a moment. The request has taken effect in every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Intact,
    /// The caller gets an error, or no reply.
    Lost,
    /// The reply is delayed by this many milliseconds.
    Late(u64),
    /// The reply has false content.
    Forged,
}

/// A fault that waits for a moment, and strikes once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Aim {
    pub(crate) moment: Moment,
    /// Number of occurrences that pass unharmed.
    pub(crate) skip: u64,
    pub(crate) reply: Reply,
}

#[derive(Default)]
struct State {
    armed: Vec<Aim>,
    /// The aims that have struck, each with the member that was involved, if known.
    hits: Vec<(Aim, Option<usize>)>,
    /// Interrupts the run, so that the driver sees a hit at once.
    alert: Power,
}

thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

/// Lets a fault wait for its moment. `alert` is the power of any member.
pub(crate) fn arm(aim: Aim, alert: Power) {
    STATE.with_borrow_mut(|state| {
        state.armed.push(aim);
        state.alert = alert;
    });
}

/// Removes all aims and hits.
pub(crate) fn disarm() {
    STATE.take();
}

/// Reports a moment, and returns the fate of its reply.
pub(crate) fn reach(moment: Moment, member: Option<usize>) -> Reply {
    STATE.with_borrow_mut(|State { armed, hits, alert }| {
        let Some(first) = armed.iter().position(|aim| aim.moment == moment) else { return Reply::Intact };
        if armed[first].skip > 0 {
            armed[first].skip -= 1;
            return Reply::Intact;
        }
        let aim = armed.remove(first);
        hits.push((aim, member));
        alert.touch();
        aim.reply
    })
}

/// Returns the hits since the last call.
pub(crate) fn take_hits() -> Vec<(Aim, Option<usize>)> {
    STATE.with_borrow_mut(|state| std::mem::take(&mut state.hits))
}
