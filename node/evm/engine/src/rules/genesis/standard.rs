//! The contracts that wallets and libraries expect at the same address on every chain.
//!
//! Baton has the code of Safe's singleton factory and of its own wrapped coin. Multicall3 and Permit2 come from a file
//! that the operator supplies. They are recognised by their code hashes, so that file needs no trust and no format.

use alloy_genesis::GenesisAccount;
use alloy_primitives::{Address, B256, Bytes, U256, address, b256, hex, keccak256};
use alloy_sol_types::eip712_domain;

/// The address of the wrapped coin, as on OP Stack chains.
pub const WRAPPED_COIN: Address = address!("0x4200000000000000000000000000000000000006");

pub(super) const SAFE_FACTORY: Address = address!("0x914d7Fec6aaC8cd542e72Bca78B30650d45643d7");

const MULTICALL3: Known = Known {
    name: "Multicall3",
    address: address!("0xcA11bde05977b3631167028862bE2a173976CA11"),
    bytes: 3_808,
    mainnet_hash: b256!("0xd5c15df687b16f2ff992fc8d767b4216323184a2bbc6ee2f9c398c318e770891"),
    domain: None,
};

const PERMIT2: Known = Known {
    name: "Permit2",
    address: address!("0x000000000022D473030F116dDEE9F6B43aC78BA3"),
    bytes: 9_152,
    mainnet_hash: b256!("0xc67d1657868aa5146eaf24fb879fb1fdec3d2d493b3683a61c9c2f4fb2851131"),
    domain: Some(DomainOffsets { chain_id: 6_945, separator: 6_983 }),
};

const MAINNET: u64 = 1;

/// A contract for a genesis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contract {
    pub name: &'static str,
    pub address: Address,
    pub account: GenesisAccount,
}

impl Contract {
    fn new(name: &'static str, address: Address, code: Bytes) -> Self {
        Self { name, address, account: GenesisAccount::default().with_nonce(Some(1)).with_code(Some(code)) }
    }
}

/// The file lacks the code of a contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file does not contain the deployed code of {0} in hex digits")]
pub struct MissingCode(&'static str);

/// Returns the contracts whose code Baton has. `symbol` is that of the native coin.
#[must_use]
pub fn built_in(symbol: &str) -> [Contract; 2] {
    let code = hex::decode(include_str!("WrappedCoin.hex").trim()).expect("the compiler prints hex digits");
    let mut coin = Contract::new("the wrapped coin", WRAPPED_COIN, code.into());
    let name = format!("Wrapped {}", if symbol == "ETH" { "Ether" } else { symbol });
    let slots =
        [(B256::ZERO, short_string(&name)), (B256::with_last_byte(1), short_string(&format!("W{symbol}")))];
    coin.account.storage = Some(slots.into());
    [Contract::new("Safe's singleton factory", SAFE_FACTORY, super::FACTORY.clone()), coin]
}

/// Finds Multicall3 and Permit2 in any text that has their code in hex digits, and adapts them to a chain.
///
/// # Errors
///
/// Returns an error if the text lacks one of the two.
pub fn supplied(text: &[u8], chain_id: u64) -> Result<[Contract; 2], MissingCode> {
    Ok([MULTICALL3.find(text, chain_id)?, PERMIT2.find(text, chain_id)?])
}

/// Returns Solidity's storage word for a string, which is cut to the 31 bytes that fit.
fn short_string(text: &str) -> B256 {
    let text = &text[..text.floor_char_boundary(31)];
    let mut word = B256::right_padding_from(text.as_bytes());
    word[31] = u8::try_from(2 * text.len()).expect("the text has at most 31 bytes");
    word
}

/// A contract whose code is identified by its hash.
struct Known {
    name: &'static str,
    address: Address,
    /// The size of the code.
    bytes: usize,
    /// The hash of the code as it is deployed on Ethereum.
    mainnet_hash: B256,
    domain: Option<DomainOffsets>,
}

/// The positions in the code at which the constructor caches its EIP-712 domain.
struct DomainOffsets {
    chain_id: usize,
    separator: usize,
}

impl Known {
    fn find(&self, text: &[u8], chain_id: u64) -> Result<Contract, MissingCode> {
        let runs = text.split(|byte| !byte.is_ascii_hexdigit()).filter(|run| run.len() == 2 * self.bytes);
        let mut codes = runs.filter_map(|run| hex::decode(run).ok()).map(|code| self.on_chain(code, MAINNET));
        let code = codes.find(|code| keccak256(code) == self.mainnet_hash).ok_or(MissingCode(self.name))?;
        Ok(Contract::new(self.name, self.address, self.on_chain(code, chain_id).into()))
    }

    /// Returns the code that the constructor would produce on a chain.
    fn on_chain(&self, mut code: Vec<u8>, chain_id: u64) -> Vec<u8> {
        if let Some(offsets) = &self.domain {
            let domain =
                eip712_domain! { name: self.name, chain_id: chain_id, verifying_contract: self.address, };
            code[offsets.chain_id..][..32].copy_from_slice(&U256::from(chain_id).to_be_bytes::<32>());
            code[offsets.separator..][..32].copy_from_slice(domain.separator().as_slice());
        }
        code
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Permit2's domain separator on Ethereum.
    const SEPARATOR: B256 = b256!("0x866a5aba21966af95d6c7ab78eb2b2fc913915c28be3b9aa07cc04ff903e3f28");

    /// Returns a contract with Permit2's domain, and its code on Ethereum.
    fn sample() -> (Known, Vec<u8>) {
        let code = [&[0xfe][..], B256::with_last_byte(1).as_slice(), SEPARATOR.as_slice()].concat();
        let domain = Some(DomainOffsets { chain_id: 1, separator: 33 });
        (Known { bytes: code.len(), mainnet_hash: keccak256(&code), domain, ..PERMIT2 }, code)
    }

    #[test]
    fn code_from_any_chain_gets_the_domain_of_the_new_chain() {
        let (known, mainnet) = sample();
        let found = |text: String, chain| known.find(text.as_bytes(), chain).unwrap().account.code.unwrap();
        let other = found(format!("code = hex\"{}\";\r\n", hex::encode_upper(&mainnet)), 7);
        assert_eq!(other[32], 7);
        assert_ne!(other[33..], mainnet[33..]);
        assert_eq!(found(format!("{{\"code\":\"{other}\"}}"), MAINNET), mainnet);
    }

    #[test]
    fn altered_code_is_not_recognised() {
        let (known, code) = sample();
        let digits = hex::encode(code);
        for text in
            [format!("00{}", &digits[2..]), format!("{digits}00"), digits[2..].to_owned(), String::new()]
        {
            assert_eq!(known.find(text.as_bytes(), 7), Err(MissingCode("Permit2")), "{text}");
        }
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        let word = short_string(&"é".repeat(20));
        assert_eq!((&word[..30], word[30], word[31]), ("é".repeat(15).as_bytes(), 0, 60));
    }
}
