//! Finds, reads and creates the Ethereum genesis file of a home.

use std::ops::Bound;
use std::path::{Path, PathBuf};

use baton_actors::signer::files::{Overwrite, write_private};
use baton_evm::chain::Reading;
use baton_evm::genesis::{self, Fund};
use baton_evm::{Chain, GenesisError, execution};
use baton_messages::types::Hash;
use baton_storage::{Backend, Direction, Family};
use tracing::{info, warn};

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

/// Reads the genesis file for the chain in `store`, and logs the result.
pub(super) fn load(path: &Path, store: &dyn Backend) -> Result<Chain, ExitError> {
    let reader = if has_chain(store)? { Reading::for_existing_chain } else { Reading::for_empty_store };
    let Reading { chain, warnings } = read_with(path, reader)?;
    info!(path = %path.display(), chain = chain.summary(), "read the Ethereum genesis");
    for warning in warnings {
        warn!(path = %path.display(), warning, "check the Ethereum genesis");
    }
    Ok(chain)
}

/// Reads the genesis file without the checks for an empty store, which [`load`] applies.
pub(super) fn read(path: &Path) -> Result<Chain, ExitError> {
    Ok(read_with(path, Reading::for_existing_chain)?.chain)
}

/// Reads the genesis file for `baton config check`, and prints the result.
pub(super) fn check(path: &Path) -> Result<(), ExitError> {
    let reading = read_with(path, Reading::for_existing_chain)?;
    note(&format!("read the Ethereum genesis {}", path.display()));
    show(&reading);
    Ok(())
}

/// Returns whether the store holds engine state or blocks. After a crash it can hold blocks only.
fn has_chain(store: &dyn Backend) -> Result<bool, ExitError> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    Ok(execution::head(store)?.is_some()
        || !store.scan(Family::Headers, all, Direction::Forward, 1)?.is_empty())
}

fn read_with(path: &Path, reader: fn(&str) -> Result<Reading, GenesisError>) -> Result<Reading, ExitError> {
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
    reader(&text).map_err(|error| refuse(&error))
}

/// Prints the result of reading a genesis file.
fn show(reading: &Reading) {
    note(&format!("  {}", reading.chain.summary()));
    reading.warnings.iter().for_each(|warning| note(&format!("  warning: {warning}")));
}

/// Checks, copies or creates the genesis file of a new home.
pub(super) fn init(files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
    let path = path(files, settings);
    if path.exists() {
        let reading = read_with(&path, Reading::for_empty_store)?;
        note(&format!("using the Ethereum genesis {}", path.display()));
        show(&reading);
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
        let reading = read_with(&other, Reading::for_empty_store)?;
        write(&bytes)?;
        note(&format!("copied {}", other.display()));
        show(&reading);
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
    let reading = Reading::for_empty_store(&text).map_err(ExitError::usage)?;
    write(text.as_bytes())?;
    note(&format!("created {} with Ethereum chain id {id}", path.display()));
    show(&reading);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_actors::engine::Execution;
    use baton_evm::{Config, Evm, EvmHandle};
    use baton_messages::engine::InitChain;
    use baton_messages::types::{Height, Timestamp};
    use baton_storage::Batch;
    use baton_storage::memory::Disk;

    use super::*;
    use crate::exit::ExitCode;

    /// Writes a file that geth reads as chain 4242 and earlier versions as chain 1.
    fn misspelled(directory: &Path) -> PathBuf {
        let path = directory.join("eth-genesis.json");
        std::fs::write(&path, genesis::new(4242, &[]).replace("chainId", "chainID")).unwrap();
        path
    }

    #[tokio::test]
    async fn only_an_empty_store_refuses_an_ambiguous_file() {
        let (directory, disk) = (tempfile::tempdir().unwrap(), Disk::new());
        let path = misspelled(directory.path());
        let error = load(&path, &disk.attach()).unwrap_err();
        assert_eq!(error.code, ExitCode::Config);
        assert!(error.message.contains("eth-genesis.json: config.chainID: "), "{}", error.message);

        let open =
            |chain| Evm::open(Arc::new(disk.attach()), EvmHandle::new(Arc::new(chain)), Config::default());
        let first = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
        open(read(&path).unwrap()).unwrap().init_chain(first).await.unwrap();
        let chain = load(&path, &disk.attach()).unwrap();
        assert_eq!(chain.id(), 1);
        open(chain).unwrap();
    }

    #[test]
    fn blocks_without_engine_state_keep_their_reading() {
        let (directory, store) = (tempfile::tempdir().unwrap(), Disk::new().attach());
        let mut batch = Batch::default();
        batch.put(Family::Headers, 1_u64.to_be_bytes().to_vec(), vec![0]);
        store.write(batch).unwrap();
        assert_eq!(load(&misspelled(directory.path()), &store).unwrap().id(), 1);
    }
}
