//! Describes a chain, so that an operator can compare it with the intent of the genesis file.

use alloy_primitives::U256;
use alloy_primitives::utils::format_ether;

use super::Chain;

/// Average length of a year, in seconds.
const YEAR_SECONDS: u64 = 31_556_952;

/// Returns the approximate calendar year of a Unix time.
pub(super) const fn year(seconds: u64) -> u64 {
    1970 + seconds / YEAR_SECONDS
}

impl Chain {
    /// Returns one line with the chain id, the values of block 0, the forks and the accounts.
    #[must_use]
    pub fn summary(&self) -> String {
        let genesis = &self.genesis;
        let mut parts = vec![
            format!("chain id {}", self.id()),
            format!("gas limit {}", genesis.gas_limit),
            format!("base fee {} wei", self.first_base_fee()),
            format!("timestamp {} (year {})", genesis.timestamp, year(genesis.timestamp)),
        ];
        let forks = self.forks().into_iter().filter_map(|(name, time)| Some((name, time?)));
        let (active, later): (Vec<_>, Vec<_>) = forks.partition(|(_, time)| *time <= genesis.timestamp);
        parts.extend(active.last().map(|(name, _)| format!("{name} from block 0")));
        parts.extend(later.iter().map(|(name, time)| format!("{name} at {time} (year {})", year(*time))));
        let accounts = genesis.alloc.values();
        let contracts = accounts.clone().filter(|account| account.non_empty_code().is_some()).count();
        let ether =
            format_ether(accounts.fold(U256::ZERO, |sum, account| sum.saturating_add(account.balance)));
        let ether = ether.trim_end_matches('0').trim_end_matches('.');
        parts.push(format!("{} accounts ({contracts} with code) holding {ether} ether", genesis.alloc.len()));
        parts.push(format!("tips to {}", self.fee_recipient_at(1)));
        parts.extend(self.extension_rules().iter().map(ToString::to_string));
        parts.push(format!("fingerprint {}", self.fingerprint));
        parts.join(", ")
    }
}
