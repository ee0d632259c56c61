//! Executes the transactions of one block.
//!
//! The caller supplies the block environment (time, fees, limits, parent). A running node derives the
//! environment from the chain. When Ethereum's public test suite is run, the environment comes from the
//! fixture files instead.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use alloy_consensus::proofs::{
    calculate_receipt_root, calculate_transaction_root, calculate_withdrawals_root,
};
use alloy_consensus::{Header, Transaction, Typed2718};
use alloy_eips::eip2718::Encodable2718;
use alloy_eips::eip4895::Withdrawal;
use alloy_eips::eip7685::Requests;
use alloy_eips::eip7928::{BlockAccessList, compute_block_access_list_hash};
use alloy_evm::block::{BlockExecutionError, BlockExecutor, BlockValidationError, CommitChanges};
use alloy_evm::eth::{EthBlockExecutionCtx, EthBlockExecutor};
use alloy_evm::{Evm, EvmEnv};
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::map::HashSet;
use alloy_primitives::{Address, B256, Bloom, U256};
use alloy_rlp::Encodable;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Timestamp};
use baton_storage::StoreError;
use bytes::Bytes;
use revm::context::Block;
use revm::database::states::bundle_state::{BundleRetention, BundleState};
use revm::database::{BundleAccount, State};
use revm::state::EvmState;
use tokio::time::Instant;

use super::machine::{Machine, mint, sender_list};
use super::receipt::{Receipt, Receipts};
use super::state_change;
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::active;
use crate::rules::envelope::{Envelope, Sent};
use crate::rules::tx::{Refusal, max_gas_limit};
use crate::rules::{deposit, fees, proposer};
use crate::state::AccountChange;
use crate::state::database::StateAt;
use crate::state::tables::{Account, ReceiptRecord};

/// Result of executing a block's transactions, before the state root is computed.
#[derive(Debug)]
pub struct ExecutionOutput {
    /// One entry per transaction, in order: the reason it was skipped, or `None` if it was executed.
    pub skipped: Vec<Option<Refusal>>,
    /// Receipts of the executed transactions.
    pub receipts: Vec<Receipt>,
    /// Changed accounts and storage slots.
    pub changes: BTreeMap<Address, AccountChange>,
    /// Newly deployed code, by hash.
    pub codes: BTreeMap<B256, Bytes>,
    /// See `OpenBlock::changes`.
    pub(crate) change_count: usize,
    /// Whether a transaction ran, but its result was discarded.
    pub(crate) has_discarded: bool,
    /// The accounts and slots that the block has accessed (EIP-7928). `None` before Amsterdam.
    pub access_list: Option<BlockAccessList>,
    gas_used: u64,
    requests: Requests,
    env: EvmEnv,
    context: Context,
}

/// Block data outside the EVM environment, such as the parent hash, ommers and withdrawals.
pub type Context = EthBlockExecutionCtx<'static>;

/// Returns the context for a child of `parent_hash`, with no beacon root, ommers or withdrawals.
#[must_use]
pub fn after(parent_hash: B256) -> Context {
    Context {
        parent_hash,
        parent_beacon_block_root: Some(B256::ZERO),
        ommers: &[],
        withdrawals: Some(vec![].into()),
        extra_data: Default::default(),
        tx_count_hint: None,
        slot_number: None,
    }
}

/// Returns the Ethereum timestamp of a block. Consecutive blocks may share one, but it never decreases.
pub(crate) fn seconds(parent: &Header, time: Timestamp) -> u64 {
    (time.0 / 1_000_000_000).max(parent.timestamp)
}

/// Executes a block's transactions on the current state. Invalid transactions are skipped and change nothing.
///
/// # Errors
///
/// Returns an error if the state cannot be read or a system contract call fails.
pub fn run(
    chain: &Chain,
    database: StateAt<'_>,
    env: EvmEnv,
    context: Context,
    txs: &[Result<impl Borrow<Sent>, Refusal>],
) -> Result<ExecutionOutput, StoreError> {
    let context = Context { tx_count_hint: Some(txs.len()), ..context };
    run_with(chain, database, env, context, |block| execute_all(block, txs))
}

/// Executes a committed list. Returns for each transaction the reason why it was skipped, if it was.
pub(crate) fn execute_all(
    block: &mut dyn OpenBlock,
    txs: &[Result<impl Borrow<Sent>, Refusal>],
) -> Result<Vec<Option<Refusal>>, StoreError> {
    let mut execute = |tx: &Sent| Ok(block.execute(tx)?.err());
    txs.iter()
        .map(|tx| tx.as_ref().map_or_else(|refusal| Ok(Some(refusal.clone())), |tx| execute(tx.borrow())))
        .collect()
}

/// The key that a transaction names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rotation {
    pub(crate) proposer: Hash,
    /// Whether the key still needs a confirmation.
    pub(crate) is_pending: bool,
}

impl Rotation {
    /// Finds the rotation in a transaction's changes. If it has both kinds, the one that takes effect counts.
    fn of(changes: &EvmState) -> Option<Self> {
        let storage = &changes.get(&proposer::PRECOMPILE)?.storage;
        let changed = |key: U256| Some(storage.get(&key).filter(|slot| slot.is_changed())?.present_value);
        if let Some(value) = changed(proposer::SLOT) {
            return Some(Self { proposer: Hash(value.to_be_bytes()), is_pending: false });
        }
        let value = changed(proposer::PENDING_SLOT).filter(|value| !value.is_zero())?;
        Some(Self { proposer: Hash(value.to_be_bytes()), is_pending: true })
    }
}

/// Decides whether a transaction may name a proposer, given the gas that it has used.
pub(crate) type MayRotate<'a> = &'a mut dyn FnMut(Rotation, u64) -> bool;

/// A block whose transactions are being executed.
pub(crate) trait OpenBlock {
    /// Executes a transaction. A refused transaction changes nothing.
    fn execute(&mut self, tx: &Sent) -> Result<Result<(), Refusal>, StoreError> {
        self.execute_if(tx, &mut |_, _| true)
    }

    /// Like `execute`, but also refuses a rotation that `may_rotate` declines. The block must not list that transaction.
    fn execute_if(&mut self, tx: &Sent, may_rotate: MayRotate<'_>)
    -> Result<Result<(), Refusal>, StoreError>;

    /// Returns the gas that counts against the block's limit. From Amsterdam on, that is the higher of the gas for
    /// execution and the gas for new state.
    fn gas_used(&self) -> u64;

    /// Returns the number of executed transactions, plus that of the distinct accounts and slots that they have written,
    /// plus one for every `LOG_BYTES_PER_CHANGE` of their logs.
    fn changes(&self) -> usize;

    /// Returns the time by which the block's budget is measured.
    fn now(&self) -> Instant {
        Instant::now()
    }
}

/// An `OpenBlock` around a closure, which hides the type of the EVM.
struct Steps<F> {
    /// Executes a transaction, records what it has written, and returns the block's gas afterwards.
    execute: F,
    gas_used: u64,
    txs: usize,
    written: Written,
}

/// The size of logs that take about as long to hash and store as one slot.
const LOG_BYTES_PER_CHANGE: usize = 2_048;

/// The bytes that a log counts for its address and for each topic: one round of Keccak, for the bloom filter.
const LOG_KEY_BYTES: usize = 136;

/// The output of a block's transactions.
#[derive(Default)]
struct Written {
    /// Accounts and slots.
    keys: HashSet<(Address, Option<U256>)>,
    log_bytes: usize,
}

impl<F: FnMut(&Sent, &mut Written, MayRotate<'_>) -> Result<Result<u64, Refusal>, StoreError>> OpenBlock
    for Steps<F>
{
    fn execute_if(
        &mut self,
        tx: &Sent,
        may_rotate: MayRotate<'_>,
    ) -> Result<Result<(), Refusal>, StoreError> {
        let used = (self.execute)(tx, &mut self.written, may_rotate)?;
        self.txs += usize::from(used.is_ok());
        Ok(used.map(|used| self.gas_used = used))
    }

    fn changes(&self) -> usize {
        self.txs + self.written.keys.len() + self.written.log_bytes / LOG_BYTES_PER_CHANGE
    }

    fn gas_used(&self) -> u64 {
        self.gas_used
    }
}

/// Executes a block on the current state. `fill` executes the transactions, and returns for each one that the block
/// lists the reason why it was skipped, if it was.
///
/// Building a block and executing a committed one both use this function, so they have the same rules.
pub(crate) fn run_with(
    chain: &Chain,
    database: StateAt<'_>,
    env: EvmEnv,
    context: Context,
    fill: impl FnOnce(&mut dyn OpenBlock) -> Result<Vec<Option<Refusal>>, StoreError>,
) -> Result<ExecutionOutput, StoreError> {
    let failure = database.failure();
    let amsterdam = env.cfg_env.enable_amsterdam_eip8037;
    let mut state =
        State::builder().with_database(database).with_bundle_update().with_bal_builder_if(amsterdam).build();
    let number = env.block_env.number.saturating_to();
    let unreadable = |error: &dyn std::fmt::Display| {
        failure.take().unwrap_or_else(|| StoreError::Corrupt(format!("cannot read the state: {error}")))
    };
    state_change::apply(chain, number, &mut state).map_err(|error| unreadable(&error))?;
    let evm = Machine::new(chain, &mut state, fee_at_failpoint(env.clone()));
    let mut executor = EthBlockExecutor::new(evm, context.clone(), chain, Receipts);
    let failed = |error: &BlockExecutionError| {
        failure.take().unwrap_or_else(|| {
            StoreError::Corrupt(format!("a block's calls of system contracts fail: {error}"))
        })
    };
    executor.apply_pre_execution_changes().map_err(|error| failed(&error))?;
    // The access list numbers its changes: 0 before the transactions, then one index each, and a last one after them.
    executor.evm_mut().db_mut().bump_bal_index();
    let prague = chain.is_prague_active_at_timestamp(env.block_env.timestamp.saturating_to());
    let can_rotate = chain.extensions().is_some_and(|all| active(&all.proposer_control, number).is_some());
    let max_gas = max_gas_limit(&env.cfg_env);
    let mut has_discarded = false;
    let execute = |tx: &Sent, written: &mut Written, may_rotate: MayRotate<'_>| {
        if amsterdam && tx.gas_limit() > max_gas {
            return Ok(Err(Refusal::GasCap { cap: max_gas, gas: tx.gas_limit() }));
        }
        let barred = sender_list::refusal(chain, number, executor.evm_mut().db_mut(), tx);
        if let Some(refusal) = barred.map_err(|error| unreadable(&error))?
            && !planted(Mutation::BarredRuns)
        {
            return Ok(Err(refusal));
        }
        let mut outcome = Ok(());
        let executed = executor.execute_transaction_with_commit_condition(tx, |ran| {
            let result = &ran.result.result;
            outcome = if prague && !deposit::are_valid(chain, result.logs()) {
                Err(Refusal::Deposit)
            } else {
                Ok(())
            };
            if can_rotate
                && let Some(rotation) = Rotation::of(&ran.result.state)
                && !may_rotate(rotation, result.gas().tx_gas_used())
            {
                outcome = Err(Refusal::Other("the leader declines this rotation".to_owned()));
                return CommitChanges::No;
            }
            for (address, account) in ran.result.state.iter().filter(|(_, account)| account.is_touched()) {
                written.keys.insert((*address, None));
                written.keys.extend(account.changed_storage_slots().map(|(slot, _)| (*address, Some(*slot))));
            }
            for log in result.logs() {
                written.log_bytes += log.data.data.len() + LOG_KEY_BYTES * (1 + log.topics().len());
            }
            if outcome.is_ok() { CommitChanges::Yes } else { CommitChanges::No }
        });
        has_discarded |= outcome.is_err();
        match executed {
            Ok(_) => Ok(outcome.map(|()| {
                executor.evm_mut().db_mut().bump_bal_index();
                if amsterdam { executor.max_block_gas_used() } else { executor.cumulative_tx_gas_used }
            })),
            Err(error) => match failure.take() {
                Some(failure) => Err(failure),
                None if planted(Mutation::SkippedStands) => Ok(Ok(executor.cumulative_tx_gas_used)),
                None => Ok(Err(refusal(&error))),
            },
        }
    };
    let mut block = Steps { execute, gas_used: 0, txs: 0, written: Written::default() };
    let (skipped, change_count) = (fill(&mut block)?, block.changes());
    let (_, result) = executor.finish().map_err(|error| failed(&error))?;
    state.merge_transitions(BundleRetention::PlainState);
    let bundle = state.take_bundle();
    let access_list = state.take_built_alloy_bal();
    // Without `strictPrecompiles`, a precompile's account can have storage but neither code nor a nonce. It is then
    // removed with its storage if its balance is burnt (EIP-161).
    let removed = [mint::ADDRESS, proposer::PRECOMPILE].map(|address| {
        let is_removed = chain.extensions().is_some()
            && bundle.state.get(&address).is_some_and(BundleAccount::was_destroyed);
        is_removed.then_some(address)
    });
    let (mut changes, codes) = changes(bundle);
    for address in removed.into_iter().flatten() {
        let Some(change) = changes.get_mut(&address) else { continue };
        for slot in state.database.slots_to_clear(address)? {
            change.slots.entry(slot).or_default();
        }
    }
    let extra_data = chain.extra_data(number, |slot| {
        let written = changes.get(&fees::PRECOMPILE).and_then(|change| change.slots.get(&slot));
        written.map_or_else(|| state.database.slot(fees::PRECOMPILE, slot), |value| Ok(*value))
    })?;
    let context = if extra_data.is_empty() { context } else { Context { extra_data, ..context } };
    let (receipts, gas_used, requests) = (result.receipts, result.gas_used, result.requests);
    Ok(ExecutionOutput {
        skipped,
        receipts,
        changes,
        codes,
        change_count,
        has_discarded,
        access_list,
        gas_used,
        requests,
        env,
        context,
    })
}

/// Charges one wei more per gas, as a faulty release might. Only test builds have the failpoint.
fn fee_at_failpoint(env: EvmEnv) -> EvmEnv {
    fail::fail_point!("engine.wrong_fee", |_| {
        let mut wrong = env.clone();
        wrong.block_env.basefee += 1;
        wrong
    });
    env
}

/// Converts an execution error into the reason for skipping a transaction.
///
/// The caller has ruled out store failures, so the reason is the same on every member.
fn refusal(error: &BlockExecutionError) -> Refusal {
    match error {
        BlockExecutionError::Validation(BlockValidationError::InvalidTx { error, .. }) => {
            Refusal::Other(error.to_string())
        }
        other => Refusal::Other(other.to_string()),
    }
}

/// Extracts the changed accounts and new code from a `revm` bundle, in a deterministic order.
pub fn changes(bundle: BundleState) -> (BTreeMap<Address, AccountChange>, BTreeMap<B256, Bytes>) {
    let mut changes = BTreeMap::new();
    for (address, account) in bundle.state {
        // Since Cancun, an account can be destroyed only by the transaction that created it. A destroyed
        // account therefore has no storage from earlier blocks that would need to be cleared.
        let slots: BTreeMap<U256, U256> = account
            .storage
            .iter()
            .filter(|(_, slot)| slot.previous_or_original_value != slot.present_value)
            .map(|(slot, value)| (*slot, value.present_value))
            .collect();
        if !account.is_info_changed() && slots.is_empty() {
            continue;
        }
        let account = account.info.filter(|info| !info.is_empty()).map(|info| Account {
            nonce: info.nonce,
            balance: info.balance,
            code_hash: info.code_hash,
            ..Account::EMPTY
        });
        changes.insert(address, AccountChange { account, slots });
    }
    let codes = bundle.contracts.into_iter().map(|(hash, code)| (hash, code.original_bytes().0)).collect();
    (changes, codes)
}

impl ExecutionOutput {
    /// Returns the indices of the transactions that were not skipped.
    pub(crate) fn included(&self) -> impl Iterator<Item = usize> + '_ {
        self.skipped.iter().enumerate().filter(|(_, skipped)| skipped.is_none()).map(|(index, _)| index)
    }

    /// Returns the number of the block.
    #[must_use]
    pub(crate) fn number(&self) -> u64 {
        self.env.block_env.number.saturating_to()
    }

    /// Returns the receipts in their storage format.
    #[must_use]
    pub(crate) fn receipt_records(&self) -> Vec<ReceiptRecord> {
        let record = |receipt: &Receipt| ReceiptRecord {
            kind: receipt.ty(),
            success: receipt.status(),
            cumulative_gas_used: receipt.cumulative_gas_used(),
            logs: receipt.logs().to_vec(),
        };
        self.receipts.iter().map(record).collect()
    }

    /// Builds the Ethereum header, and returns it with the encoded size of the block in bytes.
    #[must_use]
    pub fn header(&self, chain: &Chain, state_root: B256, txs: &[&Envelope]) -> (Header, u64) {
        let (block, context) = (&self.env.block_env, &self.context);
        let withdrawals = context.withdrawals.as_deref().unwrap_or_default();
        let mut bloom = Bloom::ZERO;
        self.receipts.iter().for_each(|receipt| bloom.accrue_bloom(receipt.bloom_ref()));
        let timestamp = block.timestamp.saturating_to();
        let excess = block.blob_excess_gas_and_price.map(|blobs| blobs.excess_blob_gas);
        let header = Header {
            parent_hash: context.parent_hash,
            beneficiary: block.beneficiary,
            state_root,
            transactions_root: calculate_transaction_root(txs),
            receipts_root: calculate_receipt_root(&self.receipts),
            logs_bloom: bloom,
            number: block.number.saturating_to(),
            gas_limit: block.gas_limit(),
            gas_used: self.gas_used,
            timestamp,
            extra_data: context.extra_data.clone(),
            mix_hash: block.prevrandao.unwrap_or_default(),
            base_fee_per_gas: Some(block.basefee),
            withdrawals_root: Some(calculate_withdrawals_root(withdrawals)),
            blob_gas_used: Some(0),
            excess_blob_gas: Some(excess.unwrap_or(0)),
            parent_beacon_block_root: context.parent_beacon_block_root,
            requests_hash: chain
                .is_prague_active_at_timestamp(timestamp)
                .then(|| self.requests.requests_hash()),
            block_access_list_hash: self.access_list.as_deref().map(compute_block_access_list_hash),
            slot_number: self.access_list.is_some().then_some(block.slot_num),
            ..Header::default()
        };
        let size = encoded_size(&header, txs, withdrawals);
        (header, size)
    }
}

/// Returns the size of the RLP-encoded Ethereum block, in bytes.
pub(crate) fn encoded_size(header: &Header, txs: &[&Envelope], withdrawals: &[Withdrawal]) -> u64 {
    let list = |payload: usize| payload + alloy_rlp::length_of_length(payload);
    let txs = list(txs.iter().map(|tx| tx.network_len()).sum());
    let no_uncles = 1;
    let withdrawals = alloy_rlp::list_length::<Withdrawal, Withdrawal>(withdrawals);
    u64::try_from(list(header.length() + txs + no_uncles + withdrawals)).unwrap_or(u64::MAX)
}
