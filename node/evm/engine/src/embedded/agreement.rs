//! Stops a node before the first block for which its extensions differ from the chain's.
//!
//! A member compares them with the cluster's record. The actors keep such a member from producing, and this check keeps
//! it from executing the blocks of other leaders. A full node has no record, so headers announce some rules.

use baton_messages::chain::Header;
use baton_messages::engine::EngineError;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::settings::Rules;
use baton_storage::Reader;

use super::Evm;
use crate::rules::state_change;

/// Maximum number of characters of a header's notice that an error quotes.
const QUOTED_CHARS: usize = 256;

impl Evm {
    /// Makes the engine refuse the blocks for which its extensions differ from the settings record in `reader`.
    #[must_use]
    pub fn with_settings_record(mut self, reader: Option<Reader>) -> Self {
        self.record = reader;
        self
    }

    /// Checks that this node may build or execute block `number`. The record has the rules of the genesis, without
    /// amendments.
    pub(super) fn check_agreement(&self, number: u64) -> Result<(), EngineError> {
        let record = self.record.as_ref().and_then(Reader::settings);
        match record
            .and_then(|record| self.shared.live.file().extension_conflict(&record.settings.rules, number))
        {
            Some(difference) => Err(EngineError::Unavailable(format!(
                "{difference}: correct this node's Ethereum genesis and restart it"
            ))),
            None => Ok(()),
        }
    }

    /// Checks that a header announces exactly the rules with which this node would begin its block.
    pub(super) fn check_notice(&self, header: &Header) -> Result<(), EngineError> {
        if planted(Mutation::NoticeUnchecked) {
            return Ok(());
        }
        let number = header.height.0;
        let announced = Rules::announced_by(header);
        let own = self.shared.chain.announced_at(number);
        let missing: Vec<String> = announced
            .iter()
            .filter(|name| !own.contains(name))
            .take(2)
            .map(|name| lacking(number, name))
            .collect();
        if !missing.is_empty() {
            return Err(EngineError::Unavailable(missing.join(". Also, ")));
        }
        match own.iter().find(|name| !announced.contains(name)) {
            Some(name) => Err(EngineError::Unavailable(format!(
                "block {number} was produced without this node's rule {name}: run `baton chain withdraw HASH`, or \
                 remove it from the Ethereum genesis and restart the node"
            ))),
            None => Ok(()),
        }
    }
}

/// Describes an announced rule that this node lacks, with the remedy.
fn lacking(number: u64, name: &str) -> String {
    let name: String = name.chars().filter(|character| !character.is_control()).take(QUOTED_CHARS).collect();
    let hash =
        name.strip_prefix(&format!("eth.{}=", state_change::RULE)).and_then(|rest| rest.split(' ').next());
    match hash {
        Some(hash) => format!(
            "block {number} has a state change that this node lacks, with hash {hash}: get its file from the chain's \
             operator, and run `baton chain accept FILE --height {number}`"
        ),
        None => format!(
            "block {number} begins a rule that this node lacks, {name}: get its file from the chain's \
             operator, and run `baton chain accept FILE`"
        ),
    }
}
