//! The built-in EVM as an app: its genesis file, settings and JSON-RPC server.

mod explorer;
mod member;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_primitives::{Address, U256};
use baton_actors::signer::files::{Overwrite, write_private};
use baton_evm::dev::{FIRST_KEY, Key};
use baton_evm::genesis::{self, Fund};
use baton_evm::rpc::forward::{Forward, Member};
use baton_evm::rpc::{self, Api, Submission, pending};
use baton_evm::tx::Senders;
use baton_evm::{Chain, Config, Evm, EvmHandle, OpenError, admission};
use baton_messages::types::{Hash, Tx};
use baton_storage::Backend;

use self::explorer::Accounts;
use super::{Admit, App, MakeExplorer, MakeTx, Opened, Serve, Site};
use crate::config::{Settings, table};
use crate::exit::ExitError;
use crate::home::Home;
use crate::init::args::InitArgs;
use crate::keys::KeysError;
use crate::logging::note;

/// Maximum size of the genesis file, in bytes.
const MAX_GENESIS_BYTES: u64 = 1 << 30;

/// Maximum fee per gas of generated transactions, in wei.
const MAX_FEE: u128 = 10_000_000_000;

/// The app for `engine.kind: evm`.
#[derive(Clone, Copy, Debug)]
pub struct EvmApp;

fn path(files: &Home, settings: &Settings) -> PathBuf {
    match settings.value(table::ETH_GENESIS).as_str() {
        "" => files.root().join("config/eth-genesis.json"),
        configured => files.root().join(configured),
    }
}

fn read(path: &Path) -> Result<Chain, ExitError> {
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

impl App for EvmApp {
    fn name(&self) -> &'static str {
        "evm"
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let Site { files, settings, genesis, store, queued } = site;
        let path = path(files, settings);
        let chain = Arc::new(read(&path)?);
        if genesis.initial_height.0 != 1 {
            return Err(ExitError::config(format!(
                "{} has initial_height {}, but an Ethereum chain must begin with block 1",
                files.genesis().display(),
                genesis.initial_height
            )));
        }
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let senders = Senders::default().on_threads(threads);
        let mut shared = EvmHandle::new(Arc::clone(&chain));
        shared.senders = senders;
        let config = Config { keep_states: settings.value(table::ETH_KEEP_STATES) };
        let engine = Evm::open(Arc::clone(store), shared.clone(), config).map_err(|error| match error {
            OpenError::Store(error) => error.into(),
            error @ OpenError::OtherChain(_) => ExitError::config(format!("{}: {error}", path.display())),
        })?;
        let rpc = rpc::Config {
            call_gas: settings.value(table::ETH_CALL_GAS),
            log_blocks: settings.value(table::ETH_LOG_BLOCKS),
            origins: settings.value(table::ETH_ORIGINS),
            hosts: settings.value(table::ETH_HOSTS),
            ..rpc::Config::default()
        };
        let members = settings.value(table::ETH_FORWARD).into_iter().map(|url| {
            let member: Box<dyn Member> = Box::new(member::Upstream::new(&url)?);
            Ok(member)
        });
        let members: Vec<_> = members.collect::<Result<_, ExitError>>()?;
        let agreement = format!("evm {} {}", chain.fingerprint(), chain.schedule());
        let admit: Admit = {
            let (shared, store) = (shared.clone(), Arc::clone(store));
            Arc::new(move |tx| {
                admission::admit_again(&shared, store.as_ref(), tx).map_err(|refused| refused.to_string())
            })
        };
        let server = settings.non_empty(table::ETH_ADDRESS);
        let explorer: MakeExplorer = {
            let (rpc, shared, store) = (rpc.clone(), shared.clone(), Arc::clone(store));
            Box::new(move |intake| {
                let reader = intake.reader.clone();
                let submission = Submission::Queue(intake.post.clone());
                let api = Api::new(rpc, shared, store, reader.clone(), submission);
                Arc::new(Accounts { api, reader })
            })
        };
        let serve = |store: Arc<dyn Backend>, queued: Vec<Tx>| -> Serve {
            Box::new(move |intake| {
                // A node with a queue submits transactions to that queue. A full node has no queue, so it
                // forwards them to the members.
                let submission = match intake.which_wait {
                    Some(_) => Submission::Queue(intake.post.clone()),
                    None => Submission::Forward(Forward::new(members)),
                };
                let api = Api::new(rpc, shared, store, intake.reader.clone(), submission);
                #[allow(clippy::disallowed_methods, reason = "the server is no part of the simulation")]
                tokio::spawn(pending::tend(api.clone(), queued, intake.which_wait.clone()));
                api.router()
            })
        };
        let server = server.map(|address| (address, serve(Arc::clone(store), queued.clone())));
        let (admit, explorer) = (Some(admit), Some(explorer));
        Ok(Opened { server, agreement, admit, explorer, ..Opened::engine(engine) })
    }

    /// Generates transfers from the first development account, each to a new account.
    fn make_tx(&self, files: &Home, settings: &Settings) -> Result<Option<MakeTx>, ExitError> {
        let chain = read(&path(files, settings))?;
        let key = Key::new(FIRST_KEY).expect("a constant is a key");
        let mut sent = 0;
        Ok(Some(Box::new(move |_, _| {
            sent += 1;
            let to = Address::from_word(U256::from(sent).into());
            Tx(key.transfer(chain.id(), sent - 1, to, U256::ONE, MAX_FEE).0)
        })))
    }

    fn init(&self, files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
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
}
