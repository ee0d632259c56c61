//! An exhaustive search over two machines and the record, which runs on the rules of `rules` and `duty`.
//!
//! At any moment a machine can restart, start an election, append an entry, or find its peer silent. A write to the
//! store can be delayed without bound, lost, or applied without a reply. The search checks in every state:
//!
//! * No committed entry is ever replaced, every leader has all of them, and a term has one leader.
//! * Unless a machine was silent and has not caught up since, either machine's log satisfies the record.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use baton_messages::types::MemberId;
use baton_storage::{LogIdRecord, VoteRecord};
use uuid::Uuid;

use super::duty::{Need, Response};
use super::rules::{Change, RecordState};
use crate::consensus::members::wire::Ballot;

const MAX_ENTRIES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    NoCompareAndSet,
    NoLogComparison,
    LeaderCommitsAlone,
    /// The record returns to its first state, and no member notices.
    RecordForgets,
    /// The leader asks the record although its peer replies.
    RecordAskedFirst,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    CommittedEntryLost,
    TwoLeaders,
    NoTakeover,
}

/// The term of each entry. Zero marks the end.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Log([u8; MAX_ENTRIES]);

impl Log {
    fn entries(&self) -> &[u8] {
        &self.0[..self.0.iter().take_while(|term| **term > 0).count()]
    }

    fn id(&self, length: usize) -> Option<LogIdRecord> {
        length.checked_sub(1).map(|at| LogIdRecord { term: self.0[at].into(), index: length as u64 })
    }

    fn last(&self) -> Option<LogIdRecord> {
        self.id(self.entries().len())
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Role {
    #[default]
    Follower,
    Candidate,
    Leader {
        committed: u8,
        is_peer_silent: bool,
    },
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Machine {
    term: u8,
    voted_for: Option<u8>,
    role: Role,
    log: Log,
    write: Option<Write>,
}

/// A `RecordState` in few bytes. The counter is left out: equal content stands for an equal version.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Packed {
    vote: (u8, u8, bool),
    last: Option<(u8, u8)>,
}

fn small(number: u64) -> u8 {
    u8::try_from(number).expect("the bounds are small")
}

impl Packed {
    fn of(state: &RecordState) -> Self {
        let vote = (small(state.vote.term), small(state.vote.voted_for.0), state.vote.committed);
        Self { vote, last: state.last.map(|last| (small(last.term), small(last.index))) }
    }

    fn state(self) -> RecordState {
        let mut state = RecordState::new(Uuid::nil(), LogIdRecord { term: 0, index: 0 });
        let (term, voted_for, committed) = self.vote;
        state.vote = VoteRecord { term: term.into(), voted_for: MemberId(voted_for.into()), committed };
        state.last = self.last.map(|(term, index)| LogIdRecord { term: term.into(), index: index.into() });
        state
    }
}

/// A compare-and-set on its way to the store. It outlives a restart of its sender.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Write {
    seen: Packed,
    new: Packed,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct World {
    machines: [Machine; 2],
    record: Packed,
    committed: Log,
    /// Whether a leader has found its peer silent, and the peer has not caught up since.
    is_degraded: bool,
}

type Step = Result<World, Violation>;

#[derive(Clone, Copy)]
struct Search {
    terms: u8,
    entries: usize,
    bug: Option<Bug>,
}

impl World {
    fn with(mut self, me: usize, change: impl FnOnce(&mut Machine)) -> Self {
        change(&mut self.machines[me]);
        self
    }

    fn vote(&self, me: usize) -> VoteRecord {
        let Machine { term, role, .. } = self.machines[me];
        VoteRecord { term: term.into(), voted_for: MemberId(me as u64), committed: role != Role::Candidate }
    }

    fn elected(self, me: usize) -> Step {
        let own = self.machines[me];
        let peer = self.machines[1 - me];
        if peer.term == own.term && matches!(peer.role, Role::Leader { .. }) {
            return Err(Violation::TwoLeaders);
        }
        // A vote may arrive after a later leader has committed more.
        let earlier = self.committed.entries().iter().take_while(|term| **term < own.term).count();
        if !own.log.entries().starts_with(&self.committed.0[..earlier]) {
            return Err(Violation::CommittedEntryLost);
        }
        Ok(self.with(me, |own| own.role = Role::Leader { committed: 0, is_peer_silent: false }))
    }

    /// Counts another voter's acknowledgement of the leader's first `length` entries, as openraft does.
    fn acknowledged(mut self, me: usize, length: usize) -> Step {
        let Machine { term, log, role: Role::Leader { committed, .. }, .. } = &mut self.machines[me] else {
            return Ok(self);
        };
        if log.0[..length].last() != Some(term) {
            return Ok(self);
        }
        *committed = small(length as u64).max(*committed);
        for (decided, entry) in self.committed.0.iter_mut().zip(&log.0[..length]) {
            if ![0, *entry].contains(decided) {
                return Err(Violation::CommittedEntryLost);
            }
            *decided = *entry;
        }
        Ok(self)
    }

    /// Delivers a message of `me` to the peer. Returns `None` if the peer is in a later term.
    fn contacted(self, me: usize) -> Option<Self> {
        let term = self.machines[me].term;
        let peer = self.machines[1 - me];
        let raised = Machine { term, voted_for: None, role: Role::Follower, ..peer };
        (peer.term <= term)
            .then(|| self.with(1 - me, |machine| *machine = if peer.term < term { raised } else { peer }))
    }

    /// Reads the record, and sends the write that the rules return.
    fn asking(self, me: usize, change: &Change) -> Option<Step> {
        let new = Packed::of(&self.record.state().after(change)?);
        let write = Some(Write { seen: self.record, new });
        self.machines[me].write.is_none().then(|| Ok(self.with(me, |own| own.write = write)))
    }
}

impl Search {
    fn has(self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn ballot(self, world: &World, me: usize) -> Ballot {
        let newest = LogIdRecord { term: u64::MAX, index: 0 };
        let last = if self.has(Bug::NoLogComparison) { Some(newest) } else { world.machines[me].log.last() };
        Ballot { vote: world.vote(me), last, transfer: false }
    }

    fn candidate_steps(self, world: World, me: usize, steps: &mut Vec<Step>) {
        let id = Some(small(me as u64));
        if let Some(next) = world.contacted(me) {
            let peer = next.machines[1 - me];
            let grants =
                [None, id].contains(&peer.voted_for) && world.machines[me].log.last() >= peer.log.last();
            steps.push(if grants {
                next.with(1 - me, |peer| peer.voted_for = id).elected(me)
            } else {
                Ok(next)
            });
        }
        let ballot = self.ballot(&world, me);
        steps.extend(world.asking(me, &Change::Vote(ballot)));
        steps.extend(world.record.state().has_granted(&ballot).then(|| world.elected(me)));
    }

    fn leader_steps(
        self,
        world: World,
        me: usize,
        committed: u8,
        is_peer_silent: bool,
        steps: &mut Vec<Step>,
    ) {
        let Machine { term, log, .. } = world.machines[me];
        let length = log.entries().len();
        if length < self.entries {
            let next = world.with(me, |own| own.log.0[length] = term);
            steps.push(if self.has(Bug::LeaderCommitsAlone) {
                next.acknowledged(me, length + 1)
            } else {
                Ok(next)
            });
        }
        let role =
            |is_peer_silent| move |own: &mut Machine| own.role = Role::Leader { committed, is_peer_silent };
        steps.push(Ok(World { is_degraded: true, ..world.with(me, role(true)) }));
        if let Some(next) = world.contacted(me) {
            let mut next = next.with(me, role(false)).with(1 - me, |peer| {
                peer.role = Role::Follower;
                peer.log = if peer.log.entries().starts_with(log.entries()) { peer.log } else { log };
            });
            next.is_degraded &=
                next.machines.iter().any(|machine| machine.write.is_some()) || next.record.vote.0 > term;
            steps.push(next.acknowledged(me, length));
        }
        let is_asked = is_peer_silent || self.has(Bug::RecordAskedFirst);
        let need = Need { term: term.into(), committed: log.id(committed.into()), is_asked };
        let checkpoint = Change::Checkpoint { vote: world.vote(me), committed: need.committed };
        if !is_asked {
            steps.extend(world.asking(me, &checkpoint));
        }
        for end in 0..=length {
            match need.response(log.id(end)) {
                Response::Wait => {}
                Response::Skip => steps.push(world.acknowledged(me, end)),
                Response::Store(open) => {
                    let vote = world.vote(me);
                    steps.extend(world.asking(me, &Change::Lead { vote, durable: log.id(end) }));
                    steps.extend(
                        world.record.state().acknowledges(vote, open).then(|| world.acknowledged(me, end)),
                    );
                }
            }
        }
    }

    /// Loses a write, or applies it. The sender receives the reply, or not.
    fn store_steps(self, world: World, me: usize, write: Write, steps: &mut Vec<Step>) {
        let lost = world.with(me, |own| own.write = None);
        steps.push(Ok(lost));
        if world.record == write.seen || self.has(Bug::NoCompareAndSet) {
            let applied = World { record: write.new, ..lost };
            let state = write.new.state();
            steps.push(Ok(applied));
            // The rules must not count a write of an earlier term or role.
            let Machine { role, log, .. } = world.machines[me];
            if role == Role::Candidate && state.has_granted(&self.ballot(&world, me)) {
                steps.push(applied.elected(me));
            }
            let covered =
                (1..=log.entries().len()).filter(|end| state.acknowledges(world.vote(me), log.id(*end)));
            steps.extend(covered.map(|end| applied.acknowledged(me, end)));
        }
    }

    fn steps(self, world: World, steps: &mut Vec<Step>) {
        for (me, own) in world.machines.into_iter().enumerate() {
            steps.push(Ok(world.with(me, |own| own.role = Role::Follower)));
            if own.term < self.terms {
                let term = own.term + 1;
                let voted_for = Some(small(me as u64));
                steps.push(Ok(world.with(me, |machine| {
                    *machine = Machine { term, voted_for, role: Role::Candidate, ..own }
                })));
            }
            match own.role {
                Role::Follower => {}
                Role::Candidate => self.candidate_steps(world, me, steps),
                Role::Leader { committed, is_peer_silent } => {
                    self.leader_steps(world, me, committed, is_peer_silent, steps);
                }
            }
            if let Some(write) = own.write {
                self.store_steps(world, me, write, steps);
            }
        }
        if self.has(Bug::RecordForgets) {
            steps.push(Ok(World { record: Packed::default(), ..world }));
        }
    }

    /// Returns the number of reachable states, or the violation with the shortest path.
    fn run(self) -> Result<usize, Violation> {
        // Hashes of 64 bits keep the large search within a gigabyte. A collision is unlikely, and could only skip a state.
        let hash = |world: &World| BuildHasherDefault::<DefaultHasher>::default().hash_one(world);
        let mut seen = HashSet::from([hash(&World::default())]);
        let mut queue = VecDeque::from([World::default()]);
        let mut steps = vec![];
        // The other bugs must be found by their effect on safety.
        let checks_takeover = self.bug.is_none_or(|bug| bug == Bug::RecordAskedFirst);
        while let Some(world) = queue.pop_front() {
            let last = world.record.state().last;
            if checks_takeover
                && !world.is_degraded
                && world.machines.iter().any(|machine| machine.log.last() < last)
            {
                return Err(Violation::NoTakeover);
            }
            self.steps(world, &mut steps);
            for step in steps.drain(..) {
                let next = step?;
                if next != world && seen.insert(hash(&next)) {
                    queue.push_back(next);
                }
            }
        }
        Ok(seen.len())
    }
}

#[test]
fn two_terms_and_two_entries_break_no_rule() {
    let states = Search { terms: 2, entries: 2, bug: None }.run();
    assert!(states.is_ok_and(|states| states > 10_000), "{states:?}");
}

#[test]
#[ignore = "takes minutes"]
fn four_terms_and_three_entries_break_no_rule() {
    let states = Search { terms: 4, entries: MAX_ENTRIES, bug: None }.run();
    println!("{states:?}");
    assert!(states.is_ok_and(|states| states > 1_000_000), "{states:?}");
}

#[test]
fn the_search_finds_each_planted_bug() {
    for (bug, violation) in [
        (Bug::NoCompareAndSet, Violation::TwoLeaders),
        (Bug::NoLogComparison, Violation::CommittedEntryLost),
        (Bug::LeaderCommitsAlone, Violation::CommittedEntryLost),
        (Bug::RecordForgets, Violation::TwoLeaders),
        (Bug::RecordAskedFirst, Violation::NoTakeover),
    ] {
        assert_eq!(Search { terms: 2, entries: 2, bug: Some(bug) }.run(), Err(violation), "{bug:?}");
    }
}
