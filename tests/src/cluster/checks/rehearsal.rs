//! Rehearses a restore and a recovery on a copy of a member's disk, with a power loss after each step (P13).
//!
//! Only the store takes part. Histories supply the states: unapplied entries, gaps, pauses and queued transactions.

use std::collections::BTreeSet;

use baton_messages::command::{Command, FORCED_VERSION, HeaderSignature};
use baton_messages::facts::Facts;
use baton_messages::roster::Roster;
use baton_messages::types::{Hash, Height, Member, Term};
use baton_storage::memory::{Disk, Keep};
use baton_storage::raft_types::Payload;
use baton_storage::{Continuation, RestorePoint, Store};
use futures::FutureExt;
use openraft::RaftLogReader;
use uuid::Uuid;

use super::restart::TxIndex;
use crate::node::Machine;

const NEW_STORAGE: Uuid = Uuid::from_u128(1);
const NEW_CLUSTER: Uuid = Uuid::from_u128(2);
const GUARD_TERM: Term = Term(7);

/// Rehearses both procedures. `txs` must reach the disk's tip.
pub(super) fn check(machine: &Machine, disk: &Disk, txs: &TxIndex) {
    Rehearsal { machine, disk: disk.copy() }.recover();
    Rehearsal { machine, disk: disk.copy() }.restore(txs);
}

struct Rehearsal<'a> {
    machine: &'a Machine,
    disk: Disk,
}

fn now<T>(step: impl Future<Output = T>) -> T {
    step.now_or_never().expect("a store in memory does not wait")
}

fn voted_term(store: &Store) -> Term {
    Term(store.log().vote().map_or(0, |vote| vote.leader_id.term))
}

fn queued(store: &Store) -> BTreeSet<Hash> {
    store.queue().load().expect("the copy is not damaged").iter().map(|(_, tx)| tx.hash()).collect()
}

fn unapplied(store: &Store) -> Vec<Command> {
    let from = store.reader().applied().map_or(0, |(index, _)| index.0 + 1);
    let entries = now(store.log().try_get_log_entries(from..)).expect("the copy is not damaged");
    let commands = entries.into_iter().filter_map(|entry| match entry.payload {
        Payload::Normal(command) => Some(command),
        Payload::Blank | Payload::Membership(_) => None,
    });
    commands.collect()
}

impl Rehearsal<'_> {
    fn reopen(&self) -> Store {
        self.disk.crash(Keep::None);
        Store::in_memory_knowing(&self.disk, self.machine.options(), u8::MAX)
            .unwrap_or_else(|error| panic!("P13: a restored or recovered store does not open: {error}"))
    }

    fn recover(&self) {
        let store = self.reopen();
        let (reader, voted) = (store.reader(), voted_term(&store));
        let (state, (term, index)) = (reader.replicated(), reader.last_log().unwrap_or_default());
        let logged = unapplied(&store).into_iter().rev().find_map(|command| match command {
            Command::Block(entry) => Some(entry.block.height()).filter(|height| *height > state.tip.height),
            _ => None,
        });
        // `baton recover` accepts such a member only if an archive has the missing blocks.
        if reader.bodies_missing() > 0 {
            return;
        }
        let Ok(survivor) = now(store.go_on_alone(NEW_CLUSTER)) else { return };
        assert_eq!(
            survivor.last.0,
            logged.unwrap_or(state.tip.height),
            "P13: a recovery names another last block"
        );
        let store = self.reopen();
        let (new_term, new_index) = store.reader().last_log().unwrap_or_default();
        assert_eq!(store.cluster(), Some(NEW_CLUSTER), "P13: a recovered member is in its old cluster");
        assert_eq!(new_index.0, index.0 + 1, "P13: a recovery does not keep the log");
        assert!(
            new_term > term.max(voted) && voted_term(&store) >= new_term,
            "P13: a recovery reuses a term"
        );
        assert_eq!(state.difference(&store.reader().replicated()), None, "P13: a recovery changes the state");
    }

    fn restore(&self, txs: &TxIndex) {
        let store = self.reopen();
        let (state, is_complete) = (store.reader().replicated(), store.reader().gaps().is_empty());
        let (height, hash) = (state.tip.height, state.tip.hash);
        if height == Height(0) || !is_complete {
            return;
        }
        let mut pending = queued(&store);
        pending.retain(|hash| !txs.heights.contains_key(hash));
        for command in unapplied(&store) {
            let Command::Queue(entry) = command else { continue };
            pending.retain(|hash| entry.dropped.iter().all(|(dropped, _)| dropped != hash));
            // An entry behind the tip may be committed and acknowledged.
            let added = entry.added.iter().filter(|_| entry.after == hash).map(|tx| tx.hash());
            pending.extend(added.filter(|hash| !txs.heights.contains_key(hash)));
        }
        // The store does not verify signatures.
        let signature = HeaderSignature { height, hash, signature: vec![0; 64].into() };
        let left =
            now(store.leave_cluster(NEW_STORAGE, self.machine.keys.proposer_at(height), vec![signature]));
        assert_eq!(left, Ok(()), "P13: a backup does not restore");

        let store = self.reopen();
        let (reader, kept) = (store.reader(), queued(&store));
        let is_new = store.identity().storage == NEW_STORAGE
            && (store.cluster(), store.log().vote(), reader.last_log()) == (None, None, None)
            && (reader.settings(), reader.pause(), reader.has_belonged()) == (None, None, Ok(false))
            && !reader.has_other_members()
            && reader.shared_queue_term() == Term(0);
        assert!(is_new, "P13: a restored store keeps a part of its old cluster");
        assert_eq!(
            (reader.tip(), reader.da_progress()),
            (state.tip, state.da),
            "P13: a restore moves the chain"
        );
        assert!(kept.is_superset(&pending), "P3: a restore loses accepted transactions");
        let is_mined = |hash| txs.heights.get(hash).is_some_and(|mined| *mined <= height);
        assert!(!kept.iter().any(is_mined), "P3: a restore queues a committed transaction");

        let (point, mut continuation) =
            (store.restore_point().expect("it is readable"), Continuation::default());
        let reason = state.facts.pause.as_ref().map(|pause| pause.reason.clone());
        assert_eq!(point.pause_at(height.next()), reason, "P13: a pause is lost");
        store.begin_roster(None).expect("it is readable");
        let roster = Roster { revision: 0, ..state.facts.roster.clone() };
        assert_eq!(reader.roster().unwrap_or_default(), roster, "P13: a restore loses the roster");
        assert_eq!(*reader.facts(), Facts::default(), "P13: a restored store keeps facts of its old cluster");
        assert_eq!(point.pause_at(height.next().next()), None, "P13: a restore pauses a resumed chain");
        (continuation.forced, continuation.pause) = (Some(point.forced), point.pause_at(height));
        continuation.clears_queue = true;
        let (member, writer) =
            (Member { storage: NEW_STORAGE, ..Member::default() }, store.writer(Box::new(|_| {})));
        let mut da = state.da;
        da.da_height = store.reader().last_da_height().expect("it is readable");
        let taken = now(writer.take_over(height, hash, member, NEW_CLUSTER, GUARD_TERM, continuation));
        assert_eq!(taken, Ok(()), "P13: a restored store does not take over");

        let store = self.reopen();
        let new = store.reader().replicated();
        assert_eq!(
            (new.tip, new.da, new.forced, &new.facts.pause),
            (state.tip, da, state.forced, &state.facts.pause),
            "P13: a takeover continues from another state"
        );
        let is_ready = store.reader().is_only_member()
            && store.cluster() == Some(NEW_CLUSTER)
            && voted_term(&store) >= GUARD_TERM
            && new.command_version >= FORCED_VERSION
            && store.restore_point() == Ok(RestorePoint::default());
        assert!(is_ready, "P13: a takeover is incomplete");
        assert!(queued(&store).is_empty(), "P3: a takeover runs transactions that may have been dropped");
    }
}
