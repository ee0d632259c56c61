//! Applies facts, notes and idempotency keys, and converts them when command version 6 is activated (ADR 112).
//!
//! In every version, the draft's `facts` are those in force. The conversion therefore changes no value. It only makes
//! them independent of the keys.

use std::sync::Arc;

use baton_messages::command::{NoteEntry, Refusal, Submitted, TYPED_VERSION, Verdict};
use baton_messages::control::{KeyEntry, KeyTable};
use baton_messages::facts::{Fact, Facts};
use baton_messages::legacy;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::DaHeight;

use super::Draft;
use crate::backend::Family;
use crate::records::meta;
use crate::verdict;

impl Draft<'_> {
    pub(super) const fn is_typed(&self) -> bool {
        self.command_version >= TYPED_VERSION
    }

    /// Takes the facts out of the idempotency keys. Only the applied state may count, which is the same on every member.
    pub(super) fn convert(&mut self) {
        let mut facts = Facts::clone(&self.current_facts());
        if planted(Mutation::ConvertFromMemory) {
            facts.has_archive = facts.has_archive.or(self.inner.chain.read().displaced.has_archive);
        }
        if planted(Mutation::ConvertBeforeBatch) {
            facts = Facts::clone(&self.inner.chain.read().facts);
        }
        if planted(Mutation::ConvertWithoutPause) {
            facts.pause = None;
        }
        self.keys = Some(Arc::new(legacy::without_facts(&self.current_keys())));
        self.facts = Some(Arc::new(facts));
    }

    pub(super) fn change_fact(&mut self, fact: &Fact) -> Verdict {
        let mut facts = Facts::clone(&self.current_facts());
        if !self.is_typed() || !facts.apply(fact) {
            return self.refused();
        }
        self.replace_facts(facts, matches!(fact, Fact::DaMove(_)))
    }

    /// Applies the earlier form of a pause, which is valid in every version.
    pub(super) fn pause(&mut self, reason: Option<String>) -> Verdict {
        let facts = Facts { pause: legacy::paused(reason), ..Facts::clone(&self.current_facts()) };
        self.replace_facts(facts, false)
    }

    pub(super) fn change_keys(&mut self, entry: &KeyEntry) -> Verdict {
        if self.is_typed() && legacy::is_reserved(&entry.key()) && !planted(Mutation::LateKeyStaysKey) {
            return match legacy::late_fact(entry, &self.current_facts()) {
                Some(fact) => self.change_fact(&fact),
                None => self.refused(),
            };
        }
        let mut keys = KeyTable::clone(&self.current_keys());
        let has_changed =
            if self.is_typed() { keys.apply(entry) } else { legacy::apply_key(&mut keys, entry) };
        if !has_changed {
            return self.refused();
        }
        if !self.is_typed() {
            let facts = legacy::facts_in(&keys, self.current_facts().pause.clone());
            self.replace_facts(facts, matches!(legacy::fact_in(entry), Some(Fact::DaMove(_))));
        }
        self.keys = Some(Arc::new(keys));
        Verdict::Recorded
    }

    /// Applies a note, unless the log lacks the submission of one of its blocks.
    pub(super) fn note(&mut self, entry: &NoteEntry) -> Verdict {
        let NoteEntry { lane, blocks: (from, to), .. } = *entry;
        let range = Submitted { lane, from, to, da_height: DaHeight(0) };
        let first = self.inner.genesis.initial_height;
        let is_repeat = verdict::submitted(&self.applied.tip, &self.applied.da, first, &range)
            == (Verdict::Recorded, None);
        if !self.is_typed() || !is_repeat {
            return self.refused();
        }
        self.change_notes(|notes| notes.note(entry));
        Verdict::Recorded
    }

    /// `records_move` is whether the entry has written the record of the last move.
    fn replace_facts(&mut self, facts: Facts, records_move: bool) -> Verdict {
        if records_move && let Some(new) = &facts.da_move {
            let before = self.current_facts();
            self.change_notes(|notes| notes.follow_move(before.da_move.as_ref(), new));
            self.batch.delete(Family::Meta, meta::LEFT_NAMESPACES);
        }
        self.facts = Some(Arc::new(facts));
        Verdict::Recorded
    }

    fn current_facts(&self) -> Arc<Facts> {
        self.facts.clone().unwrap_or_else(|| self.inner.chain.read().facts.clone())
    }

    fn current_keys(&self) -> Arc<KeyTable> {
        self.keys.clone().unwrap_or_else(|| self.inner.chain.read().keys.clone())
    }

    const fn refused(&self) -> Verdict {
        Verdict::Refused(Refusal::OutOfOrder, self.applied.tip)
    }
}
