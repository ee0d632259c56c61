//! Finds, reads and creates the Ethereum genesis file of a home.

use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::SystemTime;

use alloy_primitives::Address;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_evm_engine::rules::chain::Reading;
use baton_evm_engine::rules::fees::DEFAULT_GAS_PER_BYTE;
use baton_evm_engine::rules::fees::units::{DA_COVERING_FEE, format_fee};
use baton_evm_engine::rules::lockouts::Lockout;
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, GenesisError};
use baton_messages::sync::Mutex;
use baton_messages::text::decode;
use baton_messages::types::Hash;
use baton_ports::signer::files::{Overwrite, write_private};
use baton_storage::{Backend, Direction, Family};
use tracing::{info, warn};

use super::chain_file::EthereumGenesis;
use super::{new_genesis, protections, public_keys};
use crate::app::ChainFile;
use crate::config::{Settings, table};
use crate::init::args::InitArgs;
use crate::init::ethereum::{DEFAULT_MIN_BASE_FEE, random_chain_id};
use crate::keys::KeysError;

/// Maximum size of the genesis file, in bytes.
const MAX_GENESIS_BYTES: u64 = 1 << 30;

/// The last large genesis that this process has loaded. Reading one takes seconds, and a backup's checks open several
/// engines.
static LAST_LARGE: LazyLock<Mutex<Option<(Source, Chain)>>> = LazyLock::new(Mutex::default);

/// The inputs of [`load`].
#[derive(PartialEq, Eq)]
struct Source {
    path: PathBuf,
    /// The file's length and the time of its last change.
    version: (u64, SystemTime),
    has_chain: bool,
}

impl Source {
    fn of(path: &Path, has_chain: bool) -> std::io::Result<Self> {
        let file = std::fs::metadata(path)?;
        Ok(Self { path: std::path::absolute(path)?, version: (file.len(), file.modified()?), has_chain })
    }
}

/// Returns the path of the genesis file.
pub(super) fn path(files: &Home, settings: &Settings) -> PathBuf {
    match settings.value(table::ETH_GENESIS).as_str() {
        "" => files.root().join("config/eth-genesis.json"),
        configured => files.root().join(configured),
    }
}

/// Reads the genesis file for the chain in `store`, and logs the result. The chain does not keep a large
/// genesis in memory.
pub(super) fn load(path: &Path, store: &dyn Backend) -> Result<Chain, ExitError> {
    let has_chain = has_chain(store)?;
    // The reader reports a file that is missing.
    let source = Source::of(path, has_chain).ok();
    if let Some((known, chain)) = &*LAST_LARGE.lock()
        && source.as_ref() == Some(known)
    {
        return Ok(chain.clone());
    }
    let reader = if has_chain { Reading::for_existing_chain } else { Reading::for_empty_store };
    let Reading { chain, warnings } = read_with(path, reader)?;
    info!(path = %path.display(), chain = chain.summary(), "read the Ethereum genesis");
    for warning in warnings {
        warn!(path = %path.display(), warning, "check the Ethereum genesis");
    }
    let is_large = chain.has_large_state();
    let chain = chain.release_accounts(path);
    if is_large {
        *LAST_LARGE.lock() = source.map(|source| (source, chain.clone()));
    }
    Ok(chain)
}

/// Applies the checks of a new chain before its first start, if the file has changed since `baton init`.
pub(super) fn check_replaced(
    path: &Path,
    files: &Home,
    settings: &Settings,
    store: &dyn Backend,
) -> Result<(), ExitError> {
    let Ok(checked) = std::fs::read_to_string(files.checked_genesis()) else { return Ok(()) };
    if has_chain(store)? || !settings.value(table::NODE_AGGREGATOR) {
        return Ok(());
    }
    let refuse =
        |why: String| ExitError::config(format!("{} has changed since `baton init`: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| refuse(error.to_string()))?;
    if checked.trim() == Hash::of(&bytes).to_string() {
        return Ok(());
    }
    EthereumGenesis.check_new_chain(&bytes).map_err(refuse)?;
    EthereumGenesis.check_accounts(&bytes).map_err(refuse)?;
    if EthereumGenesis.lacks_min_fee(&bytes) && !settings.setting(table::ETH_MIN_TIP).is_set() {
        return Err(refuse(format!(
            "it has no minimum base fee, so users would not pay for DA: set eth.min_tip to {DEFAULT_MIN_BASE_FEE} on \
             every node, or to 1 for a free chain"
        )));
    }
    Ok(())
}

/// Reads the genesis file without the checks for an empty store, which [`load`] applies.
pub(super) fn read(path: &Path) -> Result<Chain, ExitError> {
    Ok(read_with(path, Reading::for_existing_chain)?.chain)
}

/// Reads the genesis file for `baton config check`, and prints the result.
pub(super) fn describe(path: &Path, settings: &Settings) -> Result<(), ExitError> {
    let reading = read_with(path, Reading::for_existing_chain)?;
    note(&format!("read the Ethereum genesis {}", path.display()));
    show(&reading, settings);
    Ok(())
}

/// Returns whether the store holds engine state or blocks. After a crash it can hold blocks only.
fn has_chain(store: &dyn Backend) -> Result<bool, ExitError> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    Ok(records::head(store)?.is_some()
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
    let bytes = std::fs::read(path).map_err(|error| refuse(&error))?;
    let text = decode(&bytes).map_err(|error| refuse(&error))?;
    reader(&text).map_err(|error| refuse(&error))
}

/// Prints the result of reading a genesis file.
fn show(reading: &Reading, settings: &Settings) {
    note(&format!("  {}", reading.chain.summary()));
    // An admin can change the recipient, so only a running node knows it.
    let is_fixed = reading.chain.fee_rules().is_none_or(|rules| rules.value.admin.is_none());
    let unused = unused_recipient(settings, reading.chain.fee_recipient_at(u64::MAX)).filter(|_| is_fixed);
    reading.warnings.iter().chain(&unused).for_each(|warning| note(&format!("  warning: {warning}")));
}

/// Checks, copies or creates the genesis file of a new home.
pub(super) fn init(files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
    let path = path(files, settings);
    let is_new_chain = args.new_chain || (args.genesis.is_none() && !files.genesis().exists());
    let check_keys = |chain: &Chain| if args.fund_dev_accounts { Ok(()) } else { public_keys::check(chain) };
    let refuse_for_new_chain = |chain: &Chain, path: &Path| {
        if !is_new_chain {
            return Ok(());
        }
        check_keys(chain).map_err(|why| ExitError::config(format!("{}: {why}", path.display())))
    };
    let protect_and_show = |mut reading: Reading| -> Result<(), ExitError> {
        let of_chain = args.genesis.as_ref().map(|other| other.with_file_name("eth-genesis.json"));
        let follows =
            of_chain.is_some_and(|other| protections::is_completed_in(&path, &reading.chain, &other));
        if (is_new_chain || follows) && protections::complete(files, &path, &reading.chain)? {
            reading = read_with(&path, Reading::for_empty_store)?;
        }
        show(&reading, settings);
        // An own file may end a lockout with a later rule, so it is not refused.
        if is_new_chain {
            warn_of_lockouts(&reading.chain);
        }
        Ok(())
    };
    if path.exists() {
        let reading = read_with(&path, Reading::for_empty_store)?;
        refuse_unused_flags(&path, &reading.chain, settings, args)?;
        refuse_for_new_chain(&reading.chain, &path)?;
        note(&format!("using the Ethereum genesis {}", path.display()));
        return protect_and_show(reading);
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
        refuse_unused_flags(&other, &reading.chain, settings, args)?;
        refuse_for_new_chain(&reading.chain, &other)?;
        if let Ok(amendments) = std::fs::read(other.with_file_name("amendments.json")) {
            write_private(&files.amendments(), &amendments, Overwrite::Replace).map_err(KeysError::from)?;
        }
        write(&bytes)?;
        note(&format!("copied {}", other.display()));
        return protect_and_show(reading);
    }
    new_genesis::refuse_repeated_funds(&args.fund)?;
    let id = match args.eth_chain_id {
        Some(id) => id,
        None if is_new_chain => random_chain_id(),
        None => {
            return Err(ExitError::usage(format!(
                "this home is for an existing chain, but lacks its Ethereum genesis: copy that file from another node to {}",
                path.display()
            )));
        }
    };
    let text = new_genesis::text(settings, args, id)?;
    let reading = Reading::for_empty_store(&text).map_err(ExitError::usage)?;
    check_keys(&reading.chain).map_err(ExitError::usage)?;
    if is_new_chain && let Some(lockout) = reading.chain.lockouts().into_iter().find(Lockout::is_lasting) {
        return Err(ExitError::usage(lockout));
    }
    write(text.as_bytes())?;
    note(&format!("created {} with Ethereum chain id {}", path.display(), reading.chain.id()));
    show(&reading, settings);
    warn_of_lockouts(&reading.chain);
    let low = low_fee(&reading.chain).filter(|_| args.ethereum.gas_per_byte.is_none());
    missing_recipient(&reading.chain)
        .into_iter()
        .chain(low)
        .for_each(|warning| note(&format!("warning: {warning}")));
    if args.ethereum.standard_contracts.is_none() && !args.ethereum.no_standard_contracts {
        note(&format!(
            "for Multicall3 and Permit2, create the chain with {}; in a plan, name that file in chain.standard_contracts",
            new_genesis::CONTRACTS_FLAG
        ));
    }
    Ok(())
}

fn warn_of_lockouts(chain: &Chain) {
    for lockout in chain.lockouts() {
        note(&format!("warning: {lockout}"));
    }
}

/// Refuses flags for a new genesis if the home takes the file `other`, unless they describe that file. An
/// interrupted command can then be repeated.
fn refuse_unused_flags(
    other: &Path,
    chain: &Chain,
    settings: &Settings,
    args: &InitArgs,
) -> Result<(), ExitError> {
    let describes = |args: &InitArgs| {
        new_genesis::text(settings, args, args.eth_chain_id.unwrap_or(chain.id())).is_ok_and(|text| {
            let old = std::fs::read(other).unwrap_or_default();
            decode(&old).is_ok_and(|old| new_genesis::describes(&text, &old))
        })
    };
    // Earlier releases had no default for the minimum fee.
    let mut earlier = args.clone();
    earlier.ethereum.min_base_fee.get_or_insert_with(|| "0".to_owned());
    let has_no_minimum = chain.fee_rules().is_none_or(|rules| rules.value.min_base_fee == 0);
    let stays_free = args.ethereum.only_asks_to_be_free() && has_no_minimum;
    if !args.ethereum.is_given() || stays_free || describes(args) || describes(&earlier) {
        return Ok(());
    }
    Err(ExitError::usage(format!(
        "the flags for fees, rules and imported accounts apply to a new Ethereum genesis, but this home uses {}: remove \
         the flags, and edit that file if its chain has not begun",
        other.display()
    )))
}

/// Returns a warning if nobody receives the fees of a new chain.
fn missing_recipient(chain: &Chain) -> Option<String> {
    chain.fee_recipient_at(0).is_zero().then(|| {
        "the chain has no fee recipient, so base fees are burnt and tips go to the zero address: create it with \
         --fee-recipient, or chain.fee_recipient in a plan, or set config.evolve.feeRecipient before its first start \
         (docs/ethereum/fees.md)"
            .to_owned()
    })
}

/// Returns a warning if the minimum base fee is likely to cover DA only with a gas floor for bytes.
fn low_fee(chain: &Chain) -> Option<String> {
    let fee = chain.fee_rules_at(0).unwrap_or_default().min_base_fee;
    (1..DA_COVERING_FEE).contains(&fee).then(|| {
        format!(
            "a minimum base fee of {} may not cover DA, which takes about {} if a coin is worth one TIA: create the \
             chain with a higher --min-base-fee, or with --gas-per-byte {DEFAULT_GAS_PER_BYTE} (chain.gas_per_byte in a \
             plan), which needs a tenth of the fee but breaks `forge script`. --gas-per-byte 0 confirms the fee \
             (docs/ethereum/fees.md)",
            format_fee(fee),
            format_fee(DA_COVERING_FEE)
        )
    })
}

/// Returns a warning if `evm.fee_recipient` names another account than the one that the chain pays.
pub(super) fn unused_recipient(settings: &Settings, paid: Address) -> Option<String> {
    let is_paid = |configured: Option<Address>| configured.is_none_or(|address| address == paid);
    (!new_genesis::configured_recipient(settings).is_ok_and(is_paid)).then(|| {
        format!(
            "evm.fee_recipient has no effect on an existing chain with engine.kind evm, which pays {paid}: remove the \
             setting, and use `baton chain set --fee-recipient` or config.evolve.feeRecipient in the Ethereum genesis"
        )
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_actors::execution::engine::Execution;
    use baton_base::exit::ExitCode;
    use baton_evm_engine::rules::genesis;
    use baton_evm_engine::{Config, Evm, EvmHandle};
    use baton_messages::engine::InitChain;
    use baton_messages::types::{Height, Timestamp};
    use baton_storage::Batch;
    use baton_storage::memory::Disk;

    use super::*;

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
