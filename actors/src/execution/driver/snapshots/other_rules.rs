//! Sets aside a snapshot under other rules. That is usually this node's fault, so no peer is blamed.

use std::collections::BTreeSet;

use baton_messages::snapshot::ImportError;
use baton_messages::syncer::ExecutionTrouble;
use baton_messages::types::{Hash, Height};
use tracing::warn;

use super::super::Driver;
use super::MAX_REFUSED;

#[derive(Debug, Default)]
pub(super) struct State {
    /// The ids of the snapshots that are set aside.
    pub(super) ids: BTreeSet<Hash>,
    /// The advice, and the engine's height when it was found.
    advice: Option<(Option<Height>, String)>,
    /// The advice that the node's status shows.
    reported: Option<String>,
    /// The revision of the amendments to which the fields above belong.
    revision: u64,
}

impl State {
    /// Lets the node try the snapshots again.
    pub(super) fn clear(&mut self) {
        self.ids.clear();
        self.advice = None;
    }
}

impl Driver {
    pub(super) fn set_aside(&mut self, id: Hash) {
        let executed = self.executed_height();
        let state = &mut self.snapshot.other_rules;
        if state.ids.len() >= MAX_REFUSED {
            state.ids.pop_first();
        }
        state.ids.insert(id);
        let advice =
            state.advice.take().map_or_else(|| ImportError::OtherRules.to_string(), |(_, advice)| advice);
        state.advice = Some((executed, advice));
    }

    /// Shows the name of the rule that the node lacks, until its engine advances.
    pub(crate) fn advise(&mut self, advice: String) {
        if self.lacking_rule() != Some(&advice) {
            warn!("{advice}");
        }
        self.snapshot.other_rules.advice = Some((self.executed_height(), advice));
    }

    /// Returns the advice, unless the engine has advanced since.
    pub(super) fn lacking_rule(&self) -> Option<&String> {
        let (at, advice) = self.snapshot.other_rules.advice.as_ref()?;
        (*at == self.executed_height()).then_some(advice)
    }

    /// Keeps the advice among the node's reasons, until the rules change. An error of the execution takes precedence.
    pub(super) fn review_lacking_rule(&mut self) {
        let revision = self.reader.amendments().revision;
        if std::mem::replace(&mut self.snapshot.other_rules.revision, revision) != revision {
            self.snapshot.other_rules.clear();
            self.snapshot.next_search = None;
        }
        if self.has_error {
            self.snapshot.other_rules.reported = None;
            return;
        }
        let trouble = self.lacking_rule().cloned();
        if trouble != self.snapshot.other_rules.reported {
            self.snapshot.other_rules.reported.clone_from(&trouble);
            let height = self.executed_height().unwrap_or(Height(0)).next();
            self.links.trouble.do_send(ExecutionTrouble { height, trouble, integrity: false });
        }
    }
}
