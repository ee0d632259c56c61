//! Finds, reads and creates the Ethereum genesis file of a home.

use std::path::{Path, PathBuf};

use baton_actors::signer::files::{Overwrite, write_private};
use baton_evm::Chain;
use baton_evm::genesis::{self, Fund};
use baton_messages::types::Hash;

use crate::config::{Settings, table};
use crate::exit::ExitError;
use crate::home::Home;
use crate::init::args::InitArgs;
use crate::keys::KeysError;
use crate::logging::note;

/// Maximum size of the genesis file, in bytes.
const MAX_GENESIS_BYTES: u64 = 1 << 30;

/// Returns the path of the genesis file.
pub(super) fn path(files: &Home, settings: &Settings) -> PathBuf {
    match settings.value(table::ETH_GENESIS).as_str() {
        "" => files.root().join("config/eth-genesis.json"),
        configured => files.root().join(configured),
    }
}

/// Reads the genesis file.
pub(super) fn read(path: &Path) -> Result<Chain, ExitError> {
    let refuse = |why: &dyn std::fmt::Display| ExitError::config(format!("{}: {why}", path.display()));
    let metadata = std::fs::metadata(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => ExitError::config(format!(
            "the Ethereum genesis {} does not exist: create one with `baton init --engine.kind evm`, or copy the chain's \
             for a member or a full node",
            path.display()
        )),
        _ => refuse(&error),
    })?;
    if metadata.len() > MAX_GENESIS_BYTES {
        return Err(refuse(&format!("the file is larger than {MAX_GENESIS_BYTES} bytes")));
    }
    let text = std::fs::read_to_string(path).map_err(|error| refuse(&error))?;
    Chain::read(&text).map_err(|error| refuse(&error))
}

/// Checks, copies or creates the genesis file of a new home.
pub(super) fn init(files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
    let path = path(files, settings);
    if path.exists() {
        read(&path)?;
        note(&format!("using the Ethereum genesis {}", path.display()));
        return Ok(());
    }
    let write = |bytes: &[u8]| write_private(&path, bytes, Overwrite::Refuse).map_err(KeysError::from);
    if let Some(other) = &args.genesis {
        let other = other.with_file_name("eth-genesis.json");
        let bytes = std::fs::read(&other).map_err(|error| {
            ExitError::config(format!(
                "cannot read the chain's Ethereum genesis {}: {error}; copy it from the chain's first node to {}",
                other.display(),
                path.display()
            ))
        })?;
        read(&other)?;
        write(&bytes)?;
        note(&format!("copied {}", other.display()));
        return Ok(());
    }
    let mut funds = args
        .fund
        .iter()
        .map(|fund| fund.parse::<Fund>())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| ExitError::usage(format!("--fund: {error}")))?;
    if args.fund_dev_accounts {
        funds.extend(genesis::dev_accounts());
    }
    if funds.is_empty() {
        return Err(ExitError::usage(
            "no account has ether, so no transaction could be paid for: set --fund ADDRESS=ETHER, once per account, or \
             --fund-dev-accounts for the known accounts of development tools",
        ));
    }
    // Transaction signatures are bound to the Ethereum chain id. Derive the default id from the chain's
    // name, so that a transaction for one chain is not valid on another.
    let name = args.chain_id.as_deref().unwrap_or("baton");
    let of_name = Hash::of(name.as_bytes()).0;
    let number = u32::from_be_bytes([of_name[0], of_name[1], of_name[2], of_name[3]]) >> 1;
    let id = args.eth_chain_id.unwrap_or(u64::from(number).max(1 << 20));
    let text = genesis::new(id, &funds);
    Chain::read(&text).map_err(ExitError::usage)?;
    write(text.as_bytes())?;
    note(&format!("created {} with Ethereum chain id {id}", path.display()));
    Ok(())
}
