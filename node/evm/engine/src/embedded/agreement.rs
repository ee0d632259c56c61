//! Stops a member before the first block for which its extensions differ from the cluster's.
//!
//! The actors keep such a member from producing. This check keeps it from executing the blocks of other leaders.

use baton_messages::engine::EngineError;
use baton_storage::Reader;

use super::Evm;

impl Evm {
    /// Makes the engine refuse the blocks for which its extensions differ from the settings record in `reader`.
    #[must_use]
    pub fn with_settings_record(mut self, reader: Option<Reader>) -> Self {
        self.record = reader;
        self
    }

    /// Checks that this node may build or execute block `number`.
    pub(super) fn check_agreement(&self, number: u64) -> Result<(), EngineError> {
        let record = self.record.as_ref().and_then(Reader::settings);
        match record.and_then(|record| self.shared.chain.extension_conflict(&record.settings.rules, number)) {
            Some(difference) => Err(EngineError::Unavailable(format!(
                "{difference}: correct this node's Ethereum genesis and restart it"
            ))),
            None => Ok(()),
        }
    }
}
