//! Describes the funded accounts of an Ethereum devnet, as anvil does.

use std::fmt::Write;

use alloy_primitives::{B256, b256};
use baton_evm_engine::dev::FIRST_KEY;
use baton_evm_engine::rules::genesis::dev_accounts;

/// The keys of [`dev_accounts`], in their order.
const KEYS: [B256; 10] = [
    FIRST_KEY,
    b256!("0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d"),
    b256!("0x5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a"),
    b256!("0x7c852118294e51e653712a81e05800f419141751be58f605c371e15141b007a6"),
    b256!("0x47e179ec197488593b187f80a00eb0da91f1b9d0b13f8733639f19c30a34926a"),
    b256!("0x8b3a350cf5c34c9194ca85829a2df0ec3153be0318b5e2d3348e872092edffba"),
    b256!("0x92db14e403b83dfe3df233f83dfa3a0d7096f21ca9b0d6d6b8d88b2b4ec1564e"),
    b256!("0x4bbbf85ce3377467afe5d46f804f221813b2bb87f24d81f60f1fcdbf7cbf4356"),
    b256!("0xdbda1821b80551c9d65939329250298aa3472ba22feea921c0cf5d620ea67b97"),
    b256!("0x2a871d0798f97d79848a013d4936a73bf4cc922c825d33c1cf7073dff6d409c6"),
];

/// Returns the accounts with their keys, the settings for a wallet, and a command that deploys a contract.
pub(super) fn text(url: &str, chain_id: u64) -> String {
    let mut text = "\nthese accounts start with 10 000 ether each; everybody knows their keys:\n".to_owned();
    for (account, key) in dev_accounts().iter().zip(KEYS) {
        let _ = writeln!(text, "    {}  {key}", account.address);
    }
    text + &format!(
        "mnemonic: test test test test test test test test test test test junk\n\
         wallets: {url}, chain id {chain_id}\n\
         to deploy a contract with foundry:\n    \
         forge create src/Counter.sol:Counter --broadcast --rpc-url {url} --private-key {FIRST_KEY}"
    )
}

#[cfg(test)]
mod tests {
    use baton_evm_engine::dev::Key;

    use super::*;

    #[test]
    fn each_account_is_shown_with_its_own_key() {
        let text = text("http://devnet", 7);
        for key in KEYS {
            assert!(text.contains(&format!("{}  {key}", Key::new(key).unwrap().address())), "{text}");
        }
    }
}
