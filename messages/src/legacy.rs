//! Facts and notes in the forms of the command versions before 6 (ADR 112).
//!
//! | typed | earlier form |
//! | --- | --- |
//! | a pause | `Command::Pause`, with the kind in its first words |
//! | any other fact | an idempotency key that no hash function returns. Newer keys displace it, unless it is the roster |
//! | a note | a repeated [`Submitted`], with the kind in the top bits of its DA height |
//!
//! This file reads these forms, which any stored log may hold. [`writing`] produces them until an upgrade is finalized.

pub mod writing;

use bytes::Bytes;

use crate::codec::decode;
use crate::command::{DaNote, Lane, NoteEntry, Submitted};
use crate::control::{KeyEntry, KeyTable};
use crate::facts::{Fact, Facts, Paused};
use crate::pause::Pause;
use crate::roster::{MAX_ROSTER_BYTES, Roster};
use crate::types::{DaHeight, Hash};

const ROSTER_KEY: Hash = Hash(*b"baton: the roster of the cluster");
const DA_NETWORK_KEY: Hash = Hash(*b"baton: the DA network of a chain");
const DA_MOVE_KEY: Hash = Hash(*b"baton: the last move of a chain.");
const FLOOR_KEY: Hash = Hash(*b"baton: the floor of kept blocks.");
const ARCHIVE_KEY: Hash = Hash(*b"baton: the chain has an archive.");
const HEADER_DEADLINE_KEY: Hash = Hash(*b"baton: deadline of the DA header");
const DATA_DEADLINE_KEY: Hash = Hash(*b"baton: a deadline of the DA data");
const HEADER_TRANSACTION_KEY: Hash = Hash(*b"baton: a DA header's transaction");
const DATA_TRANSACTION_KEY: Hash = Hash(*b"baton: the DA data's transaction");

const RESERVED_KEYS: [Hash; 9] = [
    ROSTER_KEY,
    DA_NETWORK_KEY,
    DA_MOVE_KEY,
    FLOOR_KEY,
    ARCHIVE_KEY,
    HEADER_DEADLINE_KEY,
    DATA_DEADLINE_KEY,
    HEADER_TRANSACTION_KEY,
    DATA_TRANSACTION_KEY,
];

/// The bit of a DA height that marks a note. Real DA heights never reach it.
const NOTE_BIT: u64 = 1 << 63;
/// The bit that, together with `NOTE_BIT`, marks a resubmission.
const RESUBMIT_BIT: u64 = 1 << 62;

/// Returns the pause that a reason stands for.
#[must_use]
pub fn paused(reason: Option<String>) -> Option<Paused> {
    reason.map(|reason| Pause::from(reason).into())
}

/// Returns the note in a repeated range, or `None` if the range has a real DA height.
#[must_use]
pub fn note_in(range: &Submitted) -> Option<NoteEntry> {
    let at = DaHeight(range.da_height.0 & !(NOTE_BIT | RESUBMIT_BIT));
    let note = match range.da_height.0 {
        u64::MAX => DaNote::Lost,
        marked if marked >= NOTE_BIT | RESUBMIT_BIT => DaNote::SubmittingAgain(at),
        marked if marked >= NOTE_BIT => DaNote::Submitting(at),
        _ => return None,
    };
    Some(NoteEntry { lane: range.lane, blocks: (range.from, range.to), note })
}

/// Returns whether a key stands for a fact.
#[must_use]
pub fn is_reserved(key: &Hash) -> bool {
    RESERVED_KEYS.contains(key)
}

/// Returns the fact that an entry writes, or `None` if its key is not reserved or its value is malformed.
#[must_use]
pub fn fact_in(entry: &KeyEntry) -> Option<Fact> {
    match entry {
        KeyEntry::Claim(key, value) | KeyEntry::Settle(key, value) => decode_fact(*key, value),
        KeyEntry::Release(HEADER_DEADLINE_KEY) => Some(Fact::Deadline(Lane::Header, None)),
        KeyEntry::Release(DATA_DEADLINE_KEY) => Some(Fact::Deadline(Lane::Data, None)),
        KeyEntry::Release(_) => None,
    }
}

/// Like [`fact_in`], for an entry that a leader has proposed before it applied the activation of command version 6.
///
/// A claim still replaces no value, because it may only repeat a displaced one.
#[must_use]
pub fn late_fact(entry: &KeyEntry, facts: &Facts) -> Option<Fact> {
    let fact = fact_in(entry)?;
    let is_known = match &fact {
        Fact::DaMove(_) => facts.da_move.is_some(),
        Fact::Archive(_) => facts.has_archive.is_some(),
        _ => false,
    };
    if is_known && matches!(entry, KeyEntry::Claim(..)) { None } else { Some(fact) }
}

fn decode_fact(key: Hash, value: &Bytes) -> Option<Fact> {
    Some(match key {
        ROSTER_KEY => Fact::Roster(decode_roster(value)?),
        DA_NETWORK_KEY => Fact::DaNetwork(String::from_utf8_lossy(value).into_owned()),
        DA_MOVE_KEY => Fact::DaMove(decode(value).ok()?),
        FLOOR_KEY => Fact::Floor(decode(value).ok()?),
        ARCHIVE_KEY => Fact::Archive(decode(value).ok()?),
        HEADER_DEADLINE_KEY => Fact::Deadline(Lane::Header, Some(decode(value).ok()?)),
        DATA_DEADLINE_KEY => Fact::Deadline(Lane::Data, Some(decode(value).ok()?)),
        HEADER_TRANSACTION_KEY => Fact::Transaction(Lane::Header, decode(value).ok()?),
        DATA_TRANSACTION_KEY => Fact::Transaction(Lane::Data, decode(value).ok()?),
        _ => return None,
    })
}

fn decode_roster(value: &Bytes) -> Option<Roster> {
    if value.len() > MAX_ROSTER_BYTES { None } else { decode(value).ok() }
}

/// Returns the facts in a table of keys, with the pause that is stored beside it.
#[must_use]
pub fn facts_in(keys: &KeyTable, pause: Option<Paused>) -> Facts {
    let mut facts = Facts { pause, ..Facts::default() };
    for fact in keys.0.iter().filter_map(|(key, value)| decode_fact(*key, value)) {
        match fact {
            Fact::Roster(roster) => facts.roster = roster,
            other => _ = facts.apply(&other),
        }
    }
    facts
}

/// Returns a table without the keys that stand for facts.
#[must_use]
pub fn without_facts(keys: &KeyTable) -> KeyTable {
    KeyTable(keys.0.iter().filter(|(key, _)| !is_reserved(key)).cloned().collect())
}

/// Like [`KeyTable::apply`], for a table that may begin with the roster, which does not count as a key.
pub fn apply_key(keys: &mut KeyTable, entry: &KeyEntry) -> bool {
    let mut roster = keys.0.pop_front_if(|(key, _)| *key == ROSTER_KEY);
    let has_changed = match entry {
        KeyEntry::Claim(ROSTER_KEY, value) => {
            let revision = |value: &Bytes| decode_roster(value).map(|roster| roster.revision);
            let recorded = roster.as_ref().and_then(|(_, value)| revision(value)).unwrap_or(0);
            let follows = revision(value) == Some(recorded.saturating_add(1));
            if follows {
                roster = Some((ROSTER_KEY, value.clone()));
            }
            follows
        }
        _ => entry.key() != ROSTER_KEY && keys.apply(entry),
    };
    if let Some(roster) = roster {
        keys.0.push_front(roster);
    }
    has_changed
}

/// Like [`KeyTable::is_bounded`], for a table that may begin with the roster.
#[must_use]
pub fn is_bounded(keys: &KeyTable) -> bool {
    let mut keys = keys.clone();
    keys.0.pop_front_if(|(key, value)| *key == ROSTER_KEY && value.len() <= MAX_ROSTER_BYTES);
    keys.is_bounded()
}
