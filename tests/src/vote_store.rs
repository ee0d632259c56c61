//! A strict fake of the store that holds the vote record.
//!
//! The store is linearizable. A request takes effect halfway through its duration, even if its sender has crashed
//! by then. The fake panics if a member breaks the record's rules: two calls at once, a counter that skips, a term
//! or position that goes back, two votes in a term, or an entry that the member has not synced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_ports::vote_store::{Reply, Stored, ThirdVote, VoteStore, VoteStoreError, VoteStores};
use baton_storage::memory::Disk;
use baton_storage::{LogIdRecord, VoteRecord};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use crate::moments::{self, Moment};

/// The address of the simulated record.
pub const RECORD_ADDRESS: &str = "etcd://store:2379/baton";

/// Duration of a request without a fault.
const LATENCY: Duration = Duration::from_millis(2);
/// Time after which a client gives up on a request that gets no reply.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(500);

/// A fault of the store, or of one member's connection to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordFault {
    /// Requests fail at once, without effect.
    Away,
    /// Requests take this many milliseconds.
    Slow(u64),
    /// Writes fail at once, but take effect this many milliseconds later.
    Late(u64),
    /// Writes take effect, but get no reply.
    LosesReplies,
    /// Writes are denied.
    ReadOnly,
}

/// The fields of a record that the fake checks.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Fields {
    claim: LogIdRecord,
    counter: u64,
    vote: VoteRecord,
    last: Option<LogIdRecord>,
    asked: bool,
    restored: bool,
}

fn fields(value: &str) -> Option<Fields> {
    serde_json::from_str(value).ok()
}

#[derive(Debug)]
enum Request {
    Read,
    /// Creates the object if `seen` is `None`.
    Write {
        seen: Option<Stored>,
        value: String,
    },
}

impl Request {
    fn moment(&self) -> Option<Moment> {
        let Self::Write { seen, value } = self else { return None };
        let was_asked = seen.as_ref().and_then(|seen| fields(&seen.value)).is_some_and(|old| old.asked);
        Some(match fields(value)? {
            Fields { restored: true, .. } => Moment::RecordFoundRestored,
            Fields { counter: 0, .. } => Moment::RecordClaimed,
            Fields { vote, .. } if !vote.committed => Moment::RecordVotes,
            Fields { asked: false, .. } => Moment::RecordCheckpointed,
            _ if was_asked => Moment::RecordAdvanced,
            _ => Moment::RecordAsked,
        })
    }
}

/// A cell that receives the outcome of a request.
type OutcomeCell = Arc<Mutex<Option<Result<Option<Stored>, VoteStoreError>>>>;

#[derive(Debug, Default)]
struct State {
    object: Option<Stored>,
    /// Every state that the object has had.
    backups: Vec<Stored>,
    /// The fault of each member's connection. The key `None` applies to all other members.
    faults: BTreeMap<Option<usize>, RecordFault>,
    /// Requests on their way, by the time of their effect and their number. The sender waits for the outcome.
    pending: BTreeMap<(Instant, u64), (Request, OutcomeCell)>,
    requests: u64,
    /// The newest position that the record has ever held.
    highest: Option<LogIdRecord>,
}

impl State {
    /// Applies the requests that are due.
    fn advance(&mut self) {
        while let Some(due) = self.pending.first_entry().filter(|entry| entry.key().0 <= Instant::now()) {
            let (request, outcome) = due.remove();
            *outcome.lock() = Some(match request {
                Request::Read => Ok(self.object.clone()),
                Request::Write { seen, value } if seen == self.object => Ok(Some(self.write(value))),
                Request::Write { .. } => Err(VoteStoreError::Conflict),
            });
        }
    }

    fn write(&mut self, value: String) -> Stored {
        let new = fields(&value).expect("a member writes a record");
        // A member tests its permission by writing the record back unchanged.
        let old = self
            .object
            .as_ref()
            .filter(|object| object.value != value)
            .and_then(|object| fields(&object.value));
        if let Some(old) = old.filter(|old| old.claim == new.claim && !new.restored && new.counter > 0) {
            let is_next =
                new.counter == old.counter + 1 && new.vote.term >= old.vote.term && new.last >= old.last;
            let votes_twice = new.vote.term == old.vote.term && !new.vote.committed && new.vote != old.vote;
            assert!(
                is_next && !votes_twice && !old.restored,
                "P1: the vote record went from {old:?} to {new:?}"
            );
        }
        self.highest = self.highest.max(new.last);
        self.put(value)
    }

    fn put(&mut self, value: String) -> Stored {
        let version = self.backups.len().to_string();
        let uid = self.object.take().map_or_else(|| version.clone(), |object| object.uid);
        self.backups.push(Stored { value, version, uid });
        self.object.insert(self.backups[self.backups.len() - 1].clone()).clone()
    }
}

/// The store. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct FakeVoteStore(Arc<Mutex<State>>);

impl FakeVoteStore {
    /// Returns the access of one boot of a member.
    pub(crate) fn access(&self, member: usize, disk: Disk) -> ThirdVote {
        let client = Client { store: self.clone(), member, disk, calling: Arc::default() };
        ThirdVote { address: Some(RECORD_ADDRESS.to_owned()), stores: Some(Arc::new(client)) }
    }

    /// Begins or ends a fault for one member, or with `None` for all members.
    pub fn set_fault(&self, member: Option<usize>, fault: Option<RecordFault>) {
        let faults = &mut self.0.lock().faults;
        faults.remove(&member);
        faults.extend(fault.map(|fault| (member, fault)));
    }

    /// Ends all faults.
    pub fn heal(&self) {
        self.0.lock().faults.clear();
    }

    /// Deletes the object.
    pub fn delete(&self) {
        self.0.lock().object = None;
    }

    /// Overwrites or creates the object, as an operator would.
    pub fn put(&self, value: &str) {
        self.0.lock().put(value.to_owned());
    }

    /// Returns the object.
    #[must_use]
    pub fn object(&self) -> Option<Stored> {
        self.0.lock().object.clone()
    }

    /// Returns the record's vote and last entry.
    pub(crate) fn position(&self) -> Option<(VoteRecord, Option<LogIdRecord>)> {
        fields(&self.object()?.value).map(|record| (record.vote, record.last))
    }

    pub(crate) fn counter(&self) -> Option<u64> {
        fields(&self.object()?.value).map(|record| record.counter)
    }

    /// Restores the newest backup of the current record whose counter is below `counter`. Returns whether there is
    /// one.
    pub fn restore_below(&self, counter: u64) -> bool {
        let mut state = self.0.lock();
        let Some(now) = state.object.as_ref().and_then(|object| fields(&object.value)) else { return false };
        let fits = |old: Fields| old.claim == now.claim && old.counter < counter.min(now.counter);
        let backup = state.backups.iter().rfind(|backup| fields(&backup.value).is_some_and(fits)).cloned();
        backup.map(|backup| state.object = Some(backup)).is_some()
    }

    /// Returns the number of writes so far.
    #[must_use]
    pub fn writes(&self) -> usize {
        self.0.lock().backups.len()
    }

    /// Returns whether the record has ever held a position at or after this entry.
    pub(crate) fn has_covered(&self, term: u64, index: u64) -> bool {
        self.0.lock().highest.is_some_and(|last| last.term >= term && last.index >= index)
    }
}

/// The connection of one boot of a member.
#[derive(Clone, Debug)]
struct Client {
    store: FakeVoteStore,
    member: usize,
    disk: Disk,
    /// The running call holds this lock.
    calling: Arc<tokio::sync::Mutex<()>>,
}

impl Client {
    fn send(&self, request: Request) -> Reply<Option<Stored>> {
        let calling = self.calling.clone().try_lock_owned();
        assert!(calling.is_ok(), "P1: n{} has two calls to the store in flight", self.member);
        let (mut state, now) = (self.store.0.lock(), Instant::now());
        let fault = state.faults.get(&Some(self.member)).or(state.faults.get(&None)).copied();
        let fault = fault.or_else(|| match moments::reach(request.moment()?, Some(self.member)) {
            moments::Reply::Lost => Some(RecordFault::LosesReplies),
            moments::Reply::Late(ms) => Some(RecordFault::Late(ms)),
            moments::Reply::Intact | moments::Reply::Forged => None,
        });
        let is_write = matches!(request, Request::Write { .. });
        if is_write && fault == Some(RecordFault::ReadOnly) {
            return Box::pin(std::future::ready(Err(VoteStoreError::Denied("read only".to_owned()))));
        }
        let (effect, reply, is_answered) = match fault {
            Some(RecordFault::Away) => (None, LATENCY, false),
            Some(RecordFault::Slow(ms)) => {
                (Some(Duration::from_millis(ms / 2)), Duration::from_millis(ms), true)
            }
            Some(RecordFault::Late(ms)) if is_write => (Some(Duration::from_millis(ms)), LATENCY, false),
            Some(RecordFault::LosesReplies) if is_write => (Some(LATENCY / 2), CLIENT_TIMEOUT, false),
            Some(RecordFault::Late(_) | RecordFault::LosesReplies | RecordFault::ReadOnly) | None => {
                (Some(LATENCY / 2), LATENCY, true)
            }
        };
        let outcome = Arc::new(Mutex::new(None));
        state.requests += 1;
        let number = state.requests;
        state.pending.extend(effect.map(|after| ((now + after, number), (request, outcome.clone()))));
        let store = self.store.clone();
        Box::pin(async move {
            let _calling = calling;
            sleep_until(now + reply).await;
            store.0.lock().advance();
            let outcome = outcome.lock().take().filter(|_| is_answered);
            outcome.unwrap_or_else(|| Err(VoteStoreError::Unavailable("scripted".to_owned())))
        })
    }

    fn write(&self, seen: Option<&Stored>, value: String) -> Reply<Stored> {
        let (old, new) = (seen.and_then(|seen| fields(&seen.value)), fields(&value));
        if let Some(last) =
            new.and_then(|new| new.last).filter(|last| Some(*last) != old.and_then(|old| old.last))
        {
            // A deposed leader may have replaced the entry while its request waited.
            let is_synced =
                self.disk.entry(last.index, true).is_some() || self.disk.entry(last.index, false).is_none();
            assert!(is_synced, "B13: n{} recorded {last:?} before it had synced that entry", self.member);
        }
        let written = self.send(Request::Write { seen: seen.cloned(), value });
        Box::pin(async move { Ok(written.await?.expect("a write returns the object")) })
    }
}

impl VoteStores for Client {
    fn open(&self, address: &str) -> Result<Arc<dyn VoteStore>, VoteStoreError> {
        assert_eq!(address, RECORD_ADDRESS);
        Ok(Arc::new(self.clone()))
    }
}

impl VoteStore for Client {
    fn read(&self) -> Reply<Option<Stored>> {
        self.send(Request::Read)
    }

    fn create(&self, value: String) -> Reply<Stored> {
        self.write(None, value)
    }

    fn replace(&self, seen: &Stored, value: String) -> Reply<Stored> {
        self.write(Some(seen), value)
    }
}
