//! Random logs of facts across the activation of command version 6, against a model that shares no code with the store.
//!
//! The leader applies each entry alone. The other members apply random batches, lose power, and install snapshots.

use baton_messages::command::{Command, Lane, PREVIOUS_VERSION, TYPED_VERSION, Verdict};
use baton_messages::control::{KeyEntry, MAX_KEYS};
use baton_messages::da_deadline::{DaDeadline, DaTransaction};
use baton_messages::da_move::DaMove;
use baton_messages::facts::{Fact, Facts, Paused};
use baton_messages::floor::Floor;
use baton_messages::pause::{Pause, PauseKind};
use baton_messages::types::{DaHeight, Hash, Height};
use baton_storage::memory::{Disk, Keep, options};
use baton_storage::raft_types::{Entry, Payload, log_id};
use baton_storage::{Head, OpenError, Replicated, Store, Writer};
use futures::executor::block_on;
use uuid::Uuid;

use crate::history::faults::{self, Faults};
use crate::history::{Broken, SeededRng};

const SEEDS: u64 = 12;
const CHAIN: &str = "conversion";
/// Number of the cases in [`Log::draw`].
const KINDS: u64 = 10;

/// Returns the first promise that one of the logs breaks.
#[must_use]
pub fn first_broken() -> Option<Broken> {
    (0..SEEDS).find_map(|seed| faults::run(seed, Faults::default(), |seed, _| play(seed)).broken)
}

fn play(seed: u64) {
    let mut log = Log::new(seed);
    log.append(Command::Activate(PREVIOUS_VERSION));
    log.write_facts(30);
    if seed.is_multiple_of(3) {
        log.displace();
        log.write_facts(4);
    }
    log.finalize();
    log.write_facts(5);
    if seed.is_multiple_of(4) {
        log.displace();
    }
    for _ in 0..3 {
        log.follow();
    }
}

fn writer(store: &Store) -> Writer {
    store.writer(Box::new(|_| {}))
}

fn create(disk: &Disk) -> Store {
    Store::create_in_memory(disk, options(CHAIN), Uuid::nil()).expect("an empty disk")
}

struct Log {
    rng: SeededRng,
    leader: Store,
    entries: Vec<Entry>,
    /// The facts that the entries so far must leave.
    model: Facts,
    /// The leader's state after each entry, with its encoded snapshot unless the entry displaces keys.
    states: Vec<(Replicated, Option<Vec<u8>>)>,
}

impl Log {
    fn new(seed: u64) -> Self {
        let leader = create(&Disk::new());
        Self { rng: SeededRng::new(seed), leader, entries: vec![], model: Facts::default(), states: vec![] }
    }

    fn apply(&mut self, command: Command) {
        let entry = Entry { log_id: log_id(1, self.entries.len() as u64), payload: Payload::Normal(command) };
        let verdicts = writer(&self.leader).commit(std::slice::from_ref(&entry));
        assert_eq!(verdicts, Ok(vec![Verdict::Recorded]), "A25: {entry:?}");
        self.entries.push(entry);
        self.states.push((self.leader.reader().replicated(), None));
    }

    fn append(&mut self, command: Command) {
        self.apply(command);
        assert_eq!(*self.leader.reader().facts(), self.model, "A25: after {:?}", self.entries.last());
        let head = writer(&self.leader).build_head().expect("the disk works");
        self.states.last_mut().expect("an entry").1 = Some(head.encode());
    }

    /// Returns a new fact of one kind, and enters it into `model`.
    fn draw(&mut self, kind: u64, model: &mut Facts) -> Fact {
        let number = self.rng.between(1, 1_000);
        let (after, since) = (Height(number), DaHeight(number));
        let deadline = DaDeadline { after, since, until: since, last_fee: None };
        let id = Hash::of(&number.to_be_bytes());
        let transaction = DaTransaction { after, since, from: after, to: after, id, namespace: id };
        match kind {
            0 => {
                let kind = self.rng.pick(&[PauseKind::Ordinary, PauseKind::AwaitsDa, PauseKind::Refuted]);
                model.pause =
                    self.rng.percent(70).then(|| Paused::from(Pause::new(kind, &number.to_string())));
                Fact::Pause(model.pause.clone())
            }
            1 => {
                let admission = self.rng.pick(&["admission auto", "admission open", "admission named"]);
                let statements: [&str; 3] =
                    [&format!("admit n{number}=3"), admission, &format!("revoke r{number}")];
                model.roster = model.roster.clone().edited(&statements).expect("valid statements");
                model.roster.revision += 1;
                Fact::Roster(model.roster.clone())
            }
            2 => Fact::DaNetwork(model.da_network.insert(format!("network-{number}")).clone()),
            3 => Fact::DaMove(Box::new(
                model.da_move.insert(DaMove { last_moved: after, ..DaMove::default() }).clone(),
            )),
            4 => Fact::Floor(model.floor.insert(Floor { height: after, ..Floor::default() }).clone()),
            5 => Fact::Archive(*model.has_archive.insert(self.rng.percent(50))),
            6 => {
                model.deadlines.header = if model.deadlines.header.is_some() { None } else { Some(deadline) };
                Fact::Deadline(Lane::Header, model.deadlines.header)
            }
            7 => Fact::Deadline(Lane::Data, Some(*model.deadlines.data.insert(deadline))),
            8 => Fact::Transaction(Lane::Header, *model.transactions.header.insert(transaction)),
            _ => Fact::Transaction(Lane::Data, *model.transactions.data.insert(transaction)),
        }
    }

    /// Returns the entry that the leader would propose now, and the facts after it.
    fn propose(&mut self, kind: u64, mut model: Facts) -> (Command, Facts) {
        let fact = self.draw(kind, &mut model);
        (self.leader.reader().in_active_version(Command::Fact(fact)), model)
    }

    fn write_facts(&mut self, count: usize) {
        for _ in 0..count {
            let kind = self.rng.below(KINDS);
            let (command, model) = self.propose(kind, self.model.clone());
            self.model = model;
            self.append(command);
        }
    }

    /// Fills the table of keys. Until the finalization, that leaves only the pause and the roster.
    fn displace(&mut self) {
        for _ in 0..MAX_KEYS {
            self.apply(Command::Key(KeyEntry::Claim(
                Hash::of(&self.entries.len().to_be_bytes()),
                "done".into(),
            )));
        }
        if !self.leader.reader().is_finalized() {
            self.model = Facts {
                pause: self.model.pause.clone(),
                roster: self.model.roster.clone(),
                ..Facts::default()
            };
        }
        assert_eq!(*self.leader.reader().facts(), self.model, "A25: after {MAX_KEYS} idempotency keys");
    }

    /// Appends the activation, and behind it the entries that the leader has proposed meanwhile.
    fn finalize(&mut self) {
        let operators = KeyEntry::Claim(Hash::of(b"a command"), "begun".into());
        self.append(Command::Key(operators.clone()));
        let (first, mut model, mut late) = (self.rng.below(KINDS), self.model.clone(), vec![]);
        for kind in first..first + 3 {
            let (command, after) = self.propose(kind % KINDS, model);
            model = after.clone();
            late.push((command, after));
        }
        self.append(Command::Activate(TYPED_VERSION));
        for (command, model) in late {
            self.model = model;
            self.append(command);
        }
        let keys = self.leader.reader().idempotency_keys();
        assert!(keys.get(&operators.key()).is_some(), "A25: the conversion loses an idempotency key");
    }

    /// Leads a new member through the whole log.
    fn follow(&mut self) {
        let disk = Disk::new();
        let mut store = create(&disk);
        let next = |store: &Store| store.reader().applied().map_or(0, |(index, _)| index.0 as usize + 1);
        while next(&store) < self.entries.len() {
            let from = next(&store);
            // Displacing entries come in long batches, to keep the test short.
            let longest = if self.states[from].1.is_some() { 12 } else { 200 };
            let last = (from + self.rng.index(longest)).min(self.entries.len() - 1);
            match &self.states[last].1 {
                Some(head) if self.rng.percent(25) => {
                    let head = Head::decode(head).expect("P5: a snapshot does not decode");
                    block_on(writer(&store).install_head(head)).expect("P5: a snapshot is refused");
                }
                _ => drop(writer(&store).commit(&self.entries[from..=last]).expect("the disk works")),
            }
            self.compare(&store, last);
            if self.rng.percent(25) {
                let keep = self.rng.pick(&[Keep::All, Keep::All, Keep::Prefix(2), Keep::Torn(1)]);
                drop(store);
                disk.crash(keep);
                let earlier = Store::in_memory_knowing(&disk, options(CHAIN), PREVIOUS_VERSION).map(drop);
                store = Store::in_memory(&disk, options(CHAIN)).expect("P5: a store does not open again");
                let is_refused = matches!(earlier, Err(OpenError::NewerEntries(_)));
                assert_eq!(
                    is_refused,
                    store.reader().is_finalized(),
                    "A25: the previous release gets {earlier:?}"
                );
                if let Some(last) = next(&store).checked_sub(1) {
                    self.compare(&store, last);
                }
            }
        }
    }

    fn compare(&self, store: &Store, index: usize) {
        let difference = self.states[index].0.difference(&store.reader().replicated());
        assert_eq!(difference, None, "P5: a member differs from the leader after entry {index}");
    }
}
