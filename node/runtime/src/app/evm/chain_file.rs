//! The Ethereum genesis as the file that new nodes receive with the chain's profile.

use std::path::{Path, PathBuf};

use baton_base::home::Home;
use baton_evm_engine::Chain;
use baton_evm_engine::rules::chain::Reading;
use baton_evm_engine::rules::lockouts::Lockout;
use baton_messages::text::{decode, decode_lossy};
use baton_ports::world::Clock;

use crate::app::ChainFile;
use crate::clock::SystemClock;
use crate::config::Settings;

/// Fields in which geth's and Besu's genesis files may hold the key of an account.
const KEY_FIELDS: [&str; 2] = ["secretKey", "privateKey"];

pub(super) struct EthereumGenesis;

/// The rules of a genesis file.
#[derive(serde::Deserialize)]
struct WithoutAccounts {
    config: serde_json::Value,
}

impl ChainFile for EthereumGenesis {
    fn name(&self) -> &'static str {
        "the Ethereum genesis"
    }

    fn path(&self, files: &Home, settings: &Settings) -> PathBuf {
        super::genesis::path(files, settings)
    }

    fn has_secret(&self, bytes: &[u8]) -> bool {
        let text = decode_lossy(bytes);
        let mut strings = text.split('"');
        strings.any(|string| KEY_FIELDS.iter().any(|field| string.eq_ignore_ascii_case(field)))
    }

    fn check(&self, bytes: &[u8]) -> Result<(), String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        Reading::for_empty_store(&text).map(drop).map_err(|error| error.to_string())
    }

    fn check_new_chain(&self, bytes: &[u8]) -> Result<(), String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        let chain = Chain::read(&text).map_err(|error| error.to_string())?;
        if let [lockout @ Lockout::Safe(_)] = &chain.lockouts()[..] {
            return Err(lockout.to_string());
        }
        super::protections::check(&text, &chain)
    }

    fn check_accounts(&self, bytes: &[u8]) -> Result<(), String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        super::public_keys::check(&Chain::read(&text).map_err(|error| error.to_string())?)
    }

    fn lacks_min_fee(&self, bytes: &[u8]) -> bool {
        let Ok(text) = decode(bytes) else { return false };
        let Ok(chain) = Chain::read(&text) else { return false };
        let is_free = chain.first_header(Default::default()).base_fee_per_gas == Some(0);
        // The chain's rules do not distinguish a stated zero, which asks for no minimum, from a missing key.
        let is_stated = serde_json::from_str::<WithoutAccounts>(&text)
            .is_ok_and(|file| !file.config["evolve"]["minBaseFee"].is_null());
        !is_free && !is_stated
    }

    /// A file that cannot be read is no difference: opening the engine reports the reason.
    fn difference(&self, own: &[u8], chain: &[u8]) -> Option<String> {
        // The comparison needs no accounts, so only one file's are in memory at a time.
        let read = |bytes: &[u8]| {
            let reading = Reading::for_existing_chain(&decode(bytes).ok()?).ok()?;
            Some(reading.chain.release_accounts(Path::new("")))
        };
        difference(&read(own)?, &read(chain)?, SystemClock(0).now().0 / 1_000_000_000)
    }
}

/// Compares everything that affects blocks up to the time `now`. Later forks and extensions may differ, because members receive a
/// new schedule one after the other.
fn difference(own: &Chain, chain: &Chain, now: u64) -> Option<String> {
    if own.id() != chain.id() {
        return Some(format!("has chain id {}, but the chain has {}", own.id(), chain.id()));
    }
    if own.fingerprint() != chain.fingerprint() {
        return Some("has other accounts or another block 0 than the chain's".to_owned());
    }
    let differs = own.rules_at(1, now) != chain.rules_at(1, now);
    differs.then(|| {
        "has other past forks, other extensions or another deposit contract than the chain's".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use baton_evm_engine::rules::genesis;
    use serde_json::{Value, json};

    use super::*;

    fn edited(edit: impl FnOnce(&mut Value)) -> String {
        let mut file: Value = serde_json::from_str(&genesis::new(4242, &genesis::dev_accounts())).unwrap();
        file["timestamp"] = json!("0x0");
        file["config"]["osakaTime"] = Value::Null;
        edit(&mut file);
        file.to_string()
    }

    #[test]
    fn only_differences_in_existing_blocks_count() {
        let chain = Chain::read(&edited(|_| {})).unwrap();
        let found =
            |text: String| difference(&Chain::read(&text).unwrap(), &chain, 1_000).unwrap_or_default();
        assert_eq!(found(edited(|file| file["config"]["osakaTime"] = json!(1_001))), "");
        assert!(found(edited(|file| file["config"]["osakaTime"] = json!(1_000))).contains("past forks"));
        assert!(found(edited(|file| file["config"]["chainId"] = json!(7))).contains("chain id 7"));
        assert!(found(edited(|file| file["extraData"] = json!("0x01"))).contains("block 0"));
    }

    #[test]
    fn a_file_with_a_private_key_is_a_secret() {
        assert!(!EthereumGenesis.has_secret(edited(|_| {}).as_bytes()));
        for field in ["secretKey", "privatekey"] {
            let file = edited(|file| file["alloc"]["0x01"] = json!({ field: "0x02" }));
            assert!(EthereumGenesis.has_secret(file.as_bytes()), "{field}");
            assert!(EthereumGenesis.has_secret(&utf16(&file)), "{field}");
        }
    }

    #[test]
    fn a_file_is_read_as_people_save_it() {
        let clean = edited(|_| {});
        let other = edited(|file| file["config"]["chainId"] = json!(7));
        for saved in [format!("\u{feff}{clean}\r\n").into_bytes(), utf16(&clean)] {
            assert_eq!(EthereumGenesis.check(&saved), Ok(()));
            assert_eq!(EthereumGenesis.difference(&saved, clean.as_bytes()), None);
            assert!(EthereumGenesis.difference(&saved, other.as_bytes()).is_some());
        }
        assert_eq!(EthereumGenesis.check(b"{\"a\": \"caf\xe9\"}").unwrap_err(), "not UTF-8 text");
    }

    fn utf16(text: &str) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }
}
