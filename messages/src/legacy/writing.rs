//! The writers of the earlier forms, for a cluster that can still return to 0.6.0.
//!
//! The release after this one activates command version 6 at once, and deletes this module with its callers.

use bytes::Bytes;

use super::{
    ARCHIVE_KEY, DA_MOVE_KEY, DA_NETWORK_KEY, DATA_DEADLINE_KEY, DATA_TRANSACTION_KEY, FLOOR_KEY,
    HEADER_DEADLINE_KEY, HEADER_TRANSACTION_KEY, NOTE_BIT, RESUBMIT_BIT, ROSTER_KEY,
};
use crate::codec::encode;
use crate::command::{Command, DaNote, Lane, NoteEntry, Submitted};
use crate::control::{KeyEntry, KeyTable};
use crate::da_move::{Blocks, DaMove, Situation};
use crate::facts::{Fact, Facts};
use crate::pause::Pause;
use crate::types::{DaHeight, Hash};

/// Returns the entry that has the effect of `command` on a log with these keys, and that 0.6.0 can apply.
#[must_use]
pub fn downgraded(command: Command, keys: &KeyTable) -> Command {
    match command {
        Command::Fact(fact) => downgraded_fact(fact, keys),
        Command::Note(NoteEntry { lane, blocks: (from, to), note }) => {
            let da_height = DaHeight(match note {
                DaNote::Submitting(at) => at.0 | NOTE_BIT,
                DaNote::SubmittingAgain(at) => at.0 | NOTE_BIT | RESUBMIT_BIT,
                DaNote::Lost => u64::MAX,
            });
            Command::Submitted(Submitted { lane, from, to, da_height })
        }
        other => other,
    }
}

fn downgraded_fact(fact: Fact, keys: &KeyTable) -> Command {
    let write = |key: Hash, value: Vec<u8>| {
        let entry = if keys.get(&key).is_some() { KeyEntry::Settle } else { KeyEntry::Claim };
        entry(key, Bytes::from(value))
    };
    Command::Key(match fact {
        Fact::Pause(paused) => return Command::Pause(paused.map(|paused| Pause::from(&paused).into())),
        Fact::Roster(roster) => KeyEntry::Claim(ROSTER_KEY, encode(&roster).into()),
        Fact::DaNetwork(id) => write(DA_NETWORK_KEY, id.into_bytes()),
        Fact::DaMove(record) => write(DA_MOVE_KEY, encode(&record)),
        Fact::Floor(floor) => write(FLOOR_KEY, encode(&floor)),
        Fact::Archive(has_archive) => write(ARCHIVE_KEY, encode(&has_archive)),
        Fact::Deadline(Lane::Header, Some(deadline)) => write(HEADER_DEADLINE_KEY, encode(&deadline)),
        Fact::Deadline(Lane::Data, Some(deadline)) => write(DATA_DEADLINE_KEY, encode(&deadline)),
        Fact::Deadline(Lane::Header, None) => KeyEntry::Release(HEADER_DEADLINE_KEY),
        Fact::Deadline(Lane::Data, None) => KeyEntry::Release(DATA_DEADLINE_KEY),
        Fact::Transaction(Lane::Header, transaction) => write(HEADER_TRANSACTION_KEY, encode(&transaction)),
        Fact::Transaction(Lane::Data, transaction) => write(DATA_TRANSACTION_KEY, encode(&transaction)),
    })
}

/// The facts that newer keys have displaced, and that no leader could derive. Each member has its own, in memory.
#[derive(Clone, Debug, Default)]
pub struct Displaced {
    pub da_move: Option<DaMove>,
    pub has_archive: Option<bool>,
}

impl Displaced {
    /// Keeps the facts that a change of the applied state has removed, and forgets those that it has again.
    pub fn follow(&mut self, before: &Facts, after: &Facts) {
        self.da_move = match after.da_move {
            Some(_) => None,
            None => before.da_move.clone().or(self.da_move.take()),
        };
        self.has_archive = match after.has_archive {
            Some(_) => None,
            None => before.has_archive.or(self.has_archive),
        };
    }

    /// Returns an entry that writes one of the facts again. It is valid in any command version from 4 on, and replaces no
    /// newer value. `lost` are the blocks that DA lacks now.
    #[must_use]
    pub fn entry(&self, lost: Blocks) -> Option<Command> {
        let fact = match self.da_move.clone() {
            Some(record) => Fact::DaMove(Box::new(Situation { lost, ..Situation::default() }.revise(record))),
            None => Fact::Archive(self.has_archive?),
        };
        Some(downgraded_fact(fact, &KeyTable::default()))
    }
}
