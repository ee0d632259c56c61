//! Refuses a new chain that gives ether or a role to a development account.

use alloy_primitives::Address;
use baton_evm_engine::Chain;

pub(super) fn check(chain: &Chain) -> Result<(), String> {
    chain.public_role().map_or(Ok(()), |(address, role)| Err(refusal(address, role)))
}

pub(super) fn refusal(address: Address, role: &str) -> String {
    format!(
        "{address} is {role}, but it is a development account, whose key is public: remove it, or name an account of \
         your own. For a trial, set --fund-dev-accounts"
    )
}
