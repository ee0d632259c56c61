//! Inspects a store, and fills an empty store with a long valid chain for tests.

mod contents;
mod tx_file;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::execution::engine::Execution;
use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::print;
use baton_messages::chain::{Block, Data, Header, Metadata, Signer, State};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, HeaderSignature, Verdict};
use baton_messages::engine::InitChain;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height, Member, MemberId, StateRoot, Term};
use baton_ports::key::Key;
use baton_runtime::app::{self, StoppedEngine};
use baton_runtime::config::value::parse_duration;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::{keys, this_thread};
use baton_storage::raft_types::{Entry, Membership, Payload, Vote, log_id};
use baton_storage::{LogStore, Store, Writer};
use bytes::Bytes;
use clap::Args;
use futures::executor::block_on;
use openraft::storage::{IOFlushed, RaftLogStorage};
use serde::Serialize;

use self::contents::BlockTxs;
use crate::import::proposers;

/// Arguments of `store generate`.
#[derive(Clone, Debug, Args)]
pub struct GenerateArgs {
    /// Number of blocks.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub blocks: u64,

    /// Transactions per block.
    #[arg(long, value_name = "M", default_value_t = 10, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub txs: u32,

    /// Minimum bytes per transaction; shorter ones are padded.
    #[arg(long, value_name = "B", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=65_536))]
    pub tx_bytes: u32,

    /// Take the transactions from a file. Each line has a block number, from 1, and a transaction in hex.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["txs", "tx_bytes"])]
    pub txs_from: Option<PathBuf>,

    /// Time between blocks, from the genesis's `start_time`. No block may be in the future [default: 1us].
    #[arg(long, value_name = "D", value_parser = parse_duration)]
    pub interval: Option<Duration>,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Number of blocks that are appended and committed in one batch.
const BATCH_BLOCKS: u64 = 256;

/// Default time between generated blocks. It is short so that no block's timestamp is in the future.
const BLOCK_INTERVAL: Duration = Duration::from_micros(1);

/// The Raft term of all generated blocks.
const TERM: u64 = 1;

/// A summary of a store's contents.
#[derive(Clone, Debug, Serialize)]
pub struct View {
    /// The store's identity.
    pub storage: String,
    /// Number of times the store was opened, including this time.
    pub boot: u64,
    pub chain_id: String,
    /// The genesis hash in hex.
    pub genesis_hash: String,
    /// The last block.
    pub tip: TipView,
    /// The address that must sign the next block, in hex, if the engine has executed the last block.
    pub next_proposer: Option<String>,
    /// The addresses whose public keys are stored, in hex.
    pub known_keys: Vec<String>,
    /// The first height whose transactions are stored.
    pub first_height_with_body: u64,
    /// A height whose transactions are missing.
    pub missing: Option<u64>,
    /// The index and term of the last applied log entry.
    pub applied: Option<(u64, u64)>,
    /// Member names by member id.
    pub members: BTreeMap<String, String>,
    /// The height up to which all blocks are included on DA.
    pub da_included: u64,
    /// Number of accepted transactions that are not yet in a block.
    pub queued: usize,
    /// The last height that the engine executed.
    pub engine_height: Option<u64>,
    /// The engine's state root in hex.
    pub engine_root: Option<String>,
    /// The reason why the node cannot start with its engine's state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine_error: Option<String>,
    /// The record of the cluster's settings, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_settings: Option<BTreeMap<String, String>>,
    /// Free bytes on the store's file system.
    pub free_space: Option<u64>,
}

/// A summary of the last block.
#[derive(Clone, Debug, Serialize)]
pub struct TipView {
    pub height: u64,
    /// The header hash in hex.
    pub hash: String,
    /// The block time, in nanoseconds since the Unix epoch.
    pub time: u64,
    /// Whether the block's signature is stored.
    pub signed: bool,
    /// The address of the block's proposer, in hex.
    pub proposer: String,
}

/// Summarises an open store.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn inspect(place: &StoppedNode, genesis: &Genesis, store: &Store) -> Result<View, ExitError> {
    let (reader, identity) = (store.reader(), store.identity());
    let tip = reader.tip();
    let (position, next, engine_error) =
        match app::stopped_engine(&place.files, &place.settings, genesis, store) {
            // An engine that never ran has no position, so a failure here is ignored. The call runs on a tokio
            // runtime, because an external engine needs one for its connection.
            Ok(StoppedEngine { mut engine, fault, .. }) => {
                let runtime = this_thread()?;
                let position = runtime.block_on(engine.position()).ok();
                let next = position
                    .as_ref()
                    .and_then(|_| runtime.block_on(proposers::after_tip(engine.as_mut(), &reader)));
                (position, next, fault.map(|fault| fault.reason))
            }
            // Wrong settings or files of the engine must not hide the rest of the store.
            Err(error) if error.code == ExitCode::Config => (None, None, Some(error.message)),
            Err(error) => return Err(error),
        };
    let membership = reader.membership();
    let members = membership.membership().nodes();
    Ok(View {
        storage: identity.storage.to_string(),
        boot: identity.boot,
        chain_id: identity.chain_id,
        genesis_hash: identity.genesis_hash.to_string(),
        tip: TipView {
            height: tip.height.0,
            hash: tip.hash.to_string(),
            time: tip.time.0,
            signed: tip.height > Height(0) && reader.signature(tip.height)?.is_some(),
            proposer: hex::encode(reader.tip_proposer()?),
        },
        next_proposer: next.map(hex::encode),
        known_keys: reader.signers().iter().map(|signer| hex::encode(&signer.address)).collect(),
        first_height_with_body: reader.first_height_with_body().0,
        missing: reader.missing()?.map(|(height, _)| height.0),
        applied: reader.applied().map(|(index, term)| (index.0, term.0)),
        members: members.map(|(id, member)| (id.to_string(), member.name.clone())).collect(),
        da_included: reader.da_progress().included.0,
        queued: store.queue().load()?.len(),
        engine_height: position.as_ref().map(|position| position.height.0),
        engine_root: position.as_ref().map(|position| position.root.to_string()),
        engine_error,
        cluster_settings: reader.settings().map(|record| record.settings.named()),
        free_space: store.free_space()?,
    })
}

/// Runs `baton store generate`.
///
/// # Errors
///
/// Returns an error if the store already holds blocks, or an argument or a file is invalid.
pub fn run_generate(args: &GenerateArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(&args.node)?;
    let genesis = place.genesis()?;
    let keyring = place.keyring()?;
    keyring.check_proposer(&genesis)?;
    let key = keyring
        .open(keyring.read_passphrase()?.as_ref())?
        .into_iter()
        .find(|key| genesis.proposer_address == Hash::of(&key.public()).0[..]);
    let key = key.ok_or_else(|| {
        ExitError::config("this home lacks the key of the genesis's proposer: use a new home")
    })?;
    contents::check_interval(args, &genesis)?;
    let block_txs = contents::block_txs(args, &place)?;
    let store = place.open_store(&genesis)?;
    let name = place.settings.node_id();
    let made = app::engine(&place.files, &place.settings, &genesis, &store)
        .and_then(|engine| Generator::begin(&store, engine, block_txs, &genesis, key, &name))
        .and_then(|generator| generator.run(args, &mut progress(args.blocks)));
    store.close();
    let committed = made?;
    keys::guard_from_committed(&place.files, &genesis, &committed, true)?;
    print(&format!("generated a chain up to block {}, {}\n", committed.tip.height, committed.tip.hash))
}

/// Returns a callback that prints the progress if stderr is a terminal.
fn progress(blocks: u64) -> impl FnMut(u64) {
    let terminal = io::stderr().is_terminal();
    move |done| {
        if terminal {
            let _ =
                write!(io::stderr(), "\r{done} of {blocks} blocks{}", if done == blocks { "\n" } else { "" });
        }
    }
}

/// Generates blocks with the same steps as a node: append to the log, commit, execute and sign.
struct Generator<'a> {
    store: &'a Store,
    log: LogStore,
    writer: Writer,
    engine: Box<dyn Execution>,
    block_txs: BlockTxs,
    key: Box<dyn Key>,
    id: MemberId,
    state: State,
    genesis: &'a Genesis,
    last_data_hash: Bytes,
    tail: Option<HeaderSignature>,
    index: u64,
}

impl<'a> Generator<'a> {
    fn begin(
        store: &'a Store,
        mut engine: Box<dyn Execution>,
        block_txs: BlockTxs,
        genesis: &'a Genesis,
        key: Box<dyn Key>,
        name: &str,
    ) -> Result<Self, ExitError> {
        let tip = store.reader().tip();
        if tip.height > Height(0) || store.reader().applied().is_some() {
            let message = format!("the store is not empty, its last block is {}: use a new home", tip.height);
            return Err(ExitError::config(message));
        }
        let root = block_on(engine.init_chain(InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id.clone(),
        }))?;
        block_on(store.remember_signers(vec![Signer::ed25519(&key.public())]))?;
        let id = MemberId::of(store.identity().storage);
        let mut generator = Self {
            log: store.log(),
            writer: store.writer(Box::new(|_| {})),
            engine,
            block_txs,
            key,
            id,
            state: State::before_first(genesis, &root),
            genesis,
            last_data_hash: Bytes::new(),
            tail: None,
            index: 0,
            store,
        };
        generator.form_cluster(name)?;
        Ok(generator)
    }

    /// Forms a single-voter cluster, as a node's first start does.
    fn form_cluster(&mut self, name: &str) -> Result<(), ExitError> {
        let storage = self.store.identity().storage;
        let member = Member { name: name.to_owned(), storage, ..Member::default() };
        let voters = vec![[self.id].into()];
        let membership = Membership::new(voters, BTreeMap::from([(self.id, member)]))
            .map_err(|error| ExitError::other(format!("cannot create the membership: {error}")))?;
        let vote = Vote::new_committed(TERM, self.id);
        block_on(self.log.save_vote(&vote)).map_err(storage_failed)?;
        // The initial membership entry always has term 0.
        let entry = Entry { log_id: log_id(0, 0), payload: Payload::Membership(membership) };
        self.take(vec![entry])
    }

    fn run(
        mut self,
        args: &GenerateArgs,
        progress: &mut dyn FnMut(u64),
    ) -> Result<keys::Committed, ExitError> {
        let blocks = args.blocks;
        let mut entries = vec![];
        for number in 1..=blocks {
            let block = self.next_block(number, args.interval.unwrap_or(BLOCK_INTERVAL));
            let entry = BlockEntry {
                term: Term(TERM),
                block: block.clone(),
                tail: self.tail.take(),
                forced: ForcedPosition::default(),
            };
            entries.push(self.entry(Command::Block(entry)));
            let executed = block_on(self.engine.execute_block(block.clone()))?;
            self.follow(&block, &executed.root)?;
            if number % BATCH_BLOCKS == 0 || number == blocks {
                self.take(std::mem::take(&mut entries))?;
                progress(number);
            }
        }
        let last = self.tail.take().expect("at least one block was made");
        let signed = (last.height, last.hash);
        let entry = self.entry(Command::Signature(last));
        self.take(vec![entry])?;
        self.store.backend().sync()?;
        Ok(keys::Committed { tip: self.store.reader().tip(), last_signed: Some(signed) })
    }

    fn next_block(&mut self, number: u64, interval: Duration) -> Arc<Block> {
        let height = self.state.last_block_height.next();
        let begin = self.state.last_block_time.unwrap_or(self.genesis.start_time);
        let first = height == self.genesis.initial_height;
        let time = if first { begin } else { begin.plus(interval) };
        let chain_id = self.genesis.chain_id.clone();
        let last_data_hash = self.last_data_hash.clone();
        let metadata = Metadata { chain_id: chain_id.clone(), height, time, last_data_hash };
        let data = Data { metadata: Some(metadata), txs: (self.block_txs)(number, height) };
        let header = Header {
            height,
            time,
            last_header_hash: self.state.last_header_hash.clone(),
            data_hash: data.commitment().to_bytes(),
            app_hash: self.state.app_hash.clone(),
            proposer_address: self.genesis.proposer_address.clone(),
            chain_id,
            ..Header::default()
        };
        Block::shared(header, data)
    }

    /// Signs a block and advances the chain state past it.
    fn follow(&mut self, block: &Block, root: &StateRoot) -> Result<(), ExitError> {
        let [payload, _] = block.header().signature_payloads();
        let signature = self.key.sign(&payload).map_err(ExitError::other)?;
        self.tail = Some(HeaderSignature { height: block.height(), hash: block.hash(), signature });
        self.last_data_hash = block.data().hash().to_bytes();
        self.state = self.state.after(block, root, &Bytes::new());
        Ok(())
    }

    fn entry(&mut self, command: Command) -> Entry {
        self.index += 1;
        Entry { log_id: log_id(TERM, self.index), payload: Payload::Normal(command) }
    }

    /// Appends entries to the log and commits them.
    fn take(&mut self, entries: Vec<Entry>) -> Result<(), ExitError> {
        block_on(self.log.append(entries.clone(), IOFlushed::noop())).map_err(storage_failed)?;
        for verdict in self.writer.commit(&entries)? {
            if let Verdict::Refused(refusal, tip) = verdict {
                return Err(ExitError::integrity(format!(
                    "a generated block was refused at {tip}: {refusal:?}"
                )));
            }
        }
        Ok(())
    }
}

fn storage_failed(error: io::Error) -> ExitError {
    ExitError::retry_later(format!("the store failed: {error}"))
}
