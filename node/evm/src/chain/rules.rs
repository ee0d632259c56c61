//! The parts of a genesis that members compare with the record of the cluster's settings.

use baton_messages::settings::Rules;

use super::Chain;

impl Chain {
    /// Returns the rules under names like `eth.osakaTime`. They cover what [`Chain::fingerprint`] and
    /// [`Chain::schedule`] hash.
    #[must_use]
    pub fn rules(&self) -> Rules {
        let deposits = self.genesis.config.deposit_contract_address.unwrap_or_default();
        let fixed = [
            ("eth.block0", self.fingerprint.to_string()),
            ("eth.chainId", self.id().to_string()),
            ("eth.depositContractAddress", format!("{deposits:#x}")),
        ];
        // Shanghai and Cancun are active in every chain. No block is older than block 0, so an earlier time
        // means that the fork is always active.
        let forks = self.forks().into_iter().skip(2).map(|(name, time)| {
            (
                format!("eth.{name}Time"),
                time.map(|time| if time <= self.genesis.timestamp { 0 } else { time }),
            )
        });
        Rules { fixed: fixed.map(|(name, value)| (name.to_owned(), value)).into(), forks: forks.collect() }
    }
}
