//! The pool's view of the chain, and its implementation for the embedded EVM.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_consensus::{Header, Transaction};
use alloy_eips::eip1559::BaseFeeParams;
use alloy_eips::eip7702::constants::EIP7702_DELEGATION_DESIGNATOR;
use alloy_primitives::{Address, B256, U256};
use async_trait::async_trait;
use baton_messages::sync::Mutex;
use baton_messages::types::Tx;
use baton_storage::{Backend, StoreError};
use tokio::sync::Semaphore;

use super::PendingTx;
use crate::rules::amendment::LiveChain;
use crate::rules::deployers;
use crate::rules::senders::Senders;
use crate::rules::tx::Refusal;
use crate::rules::upcoming::{Clock, Upcoming};
use crate::rules::{admission, sender_list};
use crate::state::tables::Account;
use crate::state::{self, records};
use crate::workers;

/// Maximum number of blocks whose changed accounts are listed.
const MAX_CHANGED_BLOCKS: u64 = 64;

/// Number of signatures that are verified before other work on the thread gets a turn.
const DECODE_STEP: usize = 128;

/// Number of signatures that take less time to verify than to pass to another thread.
const MAX_INLINE_TXS: usize = 4;

/// Maximum number of batches that are decoded at a time.
const CONCURRENT_DECODES: usize = 2;

/// The last block for which the creation of a Safe is a candidate. Only forced transactions can keep it out of block 1.
const LAST_CREATION_BLOCK: u64 = 1_000;

/// An account after a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountState {
    /// The number of that block.
    pub block: u64,
    pub nonce: u64,
    pub balance: U256,
    /// The code hash, if the account is a contract. An EIP-7702 delegation does not make it one.
    pub contract: Option<B256>,
    /// Whether the account has such a delegation, so that other senders' transactions can spend its balance.
    pub is_delegated: bool,
}

/// The last executed block, and some accounts after it.
#[derive(Clone, Debug)]
pub struct Reading {
    pub header: Arc<Header>,
    /// The base fee of the next block.
    pub base_fee: u64,
    /// The gas limit of the next block.
    pub gas_limit: u64,
    pub accounts: BTreeMap<Address, AccountState>,
}

/// The pool's access to a chain's rules and state.
#[async_trait(?Send)]
pub trait Ledger: 'static {
    /// Decodes transactions and verifies their signatures.
    fn decode(&self, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>>;

    /// Like `decode`, but lets the pool's actor provide the candidates for a block meanwhile.
    async fn decode_new(&self, txs: &[Tx]) -> Vec<Result<PendingTx, Refusal>> {
        decode_in_steps(self, txs).await
    }

    /// Runs the checks that need no account, for an acknowledged transaction and the block after `head`.
    ///
    /// # Errors
    ///
    /// Returns an error for the first check that fails.
    fn check(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal>;

    /// Like `check`, with the rules for a transaction that no member has acknowledged yet.
    ///
    /// # Errors
    ///
    /// Returns an error for the first check that fails.
    fn check_new(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal> {
        admission::check_low_s(&tx.raw)?;
        self.check(head, tx)
    }

    /// Returns the reason why a pending transaction has become invalid, if it is known without waiting.
    fn objection(&self, tx: &PendingTx) -> Option<Refusal> {
        let _ = tx;
        None
    }

    /// Returns the refusal for the first of `accounts` that the chain's list of senders bars from the next block, if that
    /// is known without waiting.
    fn barred(&self, accounts: &mut dyn Iterator<Item = Address>) -> Option<Refusal> {
        let _ = accounts;
        None
    }

    /// Reads the last executed block and the given accounts.
    ///
    /// # Errors
    ///
    /// Returns the reason if the state cannot be read at the moment.
    async fn read(&self, addresses: &BTreeSet<Address>) -> Result<Reading, String>;

    /// Returns accounts that the blocks after `from`, up to `to`, have changed. The list may be incomplete, because
    /// the pool also rereads all its senders in turn. `None` makes the pool reread all of them at once.
    fn changed(&self, from: u64, to: u64) -> Option<Vec<Address>>;

    /// Returns the base fee that empty blocks after `head` lead to, or a lower bound of it.
    fn lowest_base_fee(&self, head: &Header) -> u64 {
        let _ = head;
        last_base_fee(BaseFeeParams::ethereum())
    }

    /// Returns the transaction that creates the chain's Safe, if block `number` should run it. It is in no queue.
    fn safe_creation(&self, number: u64) -> Option<Tx> {
        let _ = number;
        None
    }

    /// Returns whether an external client executes the blocks. Blocks are then filled by declared gas, and clients'
    /// transactions are accepted while the state cannot be read.
    fn is_external(&self) -> bool;
}

/// Returns the base fee whose decrease is rounded down to zero.
fn last_base_fee(params: BaseFeeParams) -> u64 {
    u64::try_from(params.max_change_denominator.saturating_sub(1)).unwrap_or(u64::MAX)
}

async fn decode_in_steps(ledger: &(impl Ledger + ?Sized), txs: &[Tx]) -> Vec<Result<PendingTx, Refusal>> {
    let mut decoded = Vec::with_capacity(txs.len());
    for (step, txs) in txs.chunks(DECODE_STEP).enumerate() {
        if step > 0 {
            tokio::task::yield_now().await;
        }
        decoded.extend(ledger.decode(&txs.iter().collect::<Vec<_>>()));
    }
    decoded
}

/// The signatures that a node accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signatures {
    /// Only those with a chain id (EIP-155).
    ReplayProtected,
    /// Also those that are valid on every chain, as keyless deployments have.
    Any,
}

/// The ledger of the embedded EVM, which reads the node's store.
pub struct StoreLedger {
    chain: LiveChain,
    senders: Senders,
    backend: Arc<dyn Backend>,
    signatures: Signatures,
    clock: Clock,
    /// The last header that was read, with the store's generation at that time.
    header: Mutex<Option<(u64, Arc<Header>)>>,
    /// Limits the batches that are decoded on other threads. `None` if the pool's thread decodes them.
    decoding: Option<Semaphore>,
}

baton_ports::debug_with!(StoreLedger {});

impl StoreLedger {
    #[must_use]
    pub fn new(chain: impl Into<LiveChain>, senders: Senders, backend: Arc<dyn Backend>) -> Self {
        Self {
            chain: chain.into(),
            senders,
            backend,
            signatures: Signatures::ReplayProtected,
            clock: Clock::default(),
            header: Mutex::default(),
            decoding: None,
        }
    }

    /// Sets the signatures that the pool accepts. The default is [`Signatures::ReplayProtected`].
    #[must_use]
    pub const fn accepting(mut self, signatures: Signatures) -> Self {
        self.signatures = signatures;
        self
    }

    /// Sets the clock from which the next block gets its time. Without one, that block follows the head at once.
    #[must_use]
    pub fn with_clock(self, clock: Clock) -> Self {
        Self { clock, ..self }
    }

    /// Verifies batches of new transactions on threads of a lower priority. A simulation cannot use these threads.
    #[must_use]
    pub fn with_workers(self) -> Self {
        Self { decoding: Some(Semaphore::new(CONCURRENT_DECODES)), ..self }
    }

    /// Waives a refusal for a transaction that was mined before the rules changed. It is then reported as a repetition.
    fn unless_mined(&self, tx: &PendingTx, refusal: Refusal) -> Result<(), Refusal> {
        match records::place(self.backend.as_ref(), &tx.hash) {
            Ok(Some(_)) => Ok(()),
            Ok(None) | Err(_) => Err(refusal),
        }
    }

    /// Reads the last executed block and the given accounts, on the calling thread.
    ///
    /// # Errors
    ///
    /// Returns the reason if the chain has not begun or the store cannot be read.
    pub fn read_now(&self, addresses: &BTreeSet<Address>) -> Result<Reading, String> {
        let unreadable = |error: StoreError| format!("the node cannot read its store: {error}");
        let header = self.header().map_err(unreadable)?;
        let header = header.ok_or("the chain has not begun: this node waits for its cluster")?;
        let accounts = self.accounts(addresses, header.number).map_err(unreadable)?;
        Ok(Reading {
            base_fee: self.chain.get().next_base_fee(&header),
            gas_limit: self.chain.get().next_gas_limit(&header),
            header,
            accounts,
        })
    }

    /// Returns an account's latest balance, or `None` if the chain has not begun or the store cannot be read.
    #[must_use]
    pub fn balance(&self, address: Address) -> Option<U256> {
        match state::account(self.backend.as_ref(), address).ok()? {
            Some(account) => Some(account.balance),
            None => records::head(self.backend.as_ref()).ok()?.map(|_| U256::ZERO),
        }
    }

    fn header(&self) -> Result<Option<Arc<Header>>, StoreError> {
        let (backend, generation) = (self.backend.as_ref(), self.backend.generation());
        let Some(head) = records::head(backend)? else { return Ok(None) };
        let mut cached = self.header.lock();
        if cached.as_ref().is_none_or(|(of, header)| (*of, header.number) != (generation, head.number)) {
            *cached =
                records::block_record(backend, head.number)?.map(|block| (generation, block.header.into()));
        }
        Ok(cached.as_ref().map(|(_, header)| Arc::clone(header)))
    }

    /// Reads accounts after `block`. The slower undo log is needed only if the engine has moved on meanwhile.
    fn accounts(
        &self,
        addresses: &BTreeSet<Address>,
        block: u64,
    ) -> Result<BTreeMap<Address, AccountState>, StoreError> {
        let backend = self.backend.as_ref();
        let current = addresses.iter().map(|address| state::account(backend, *address));
        let current = current.collect::<Result<Vec<_>, _>>()?;
        let is_current =
            current.is_empty() || records::head(backend)?.is_some_and(|head| head.number == block);
        let read = |(address, current): (&Address, _)| {
            let account = if is_current { current } else { state::account_at(backend, *address, block)? };
            Ok((*address, self.describe(account, block)?))
        };
        addresses.iter().zip(current).map(read).collect()
    }

    /// Returns whether `tx` creates a contract although the stored deploy permissions forbid it. If they cannot be
    /// read, the execution decides.
    fn lacks_deploy_permission(&self, head: &Header, tx: &PendingTx) -> bool {
        let is_create = tx.decoded.as_deref().is_some_and(|sent| sent.is_create());
        let chain = self.chain.get();
        if !is_create || chain.deploy_admin_at(head.number + 1).is_none() {
            return false;
        }
        let Some(extensions) = chain.extensions() else { return false };
        let read = |slot| state::slot(self.backend.as_ref(), deployers::PRECOMPILE, slot);
        matches!(extensions.deployers().may_deploy(tx.sender, read), Ok(false))
    }

    /// Returns the reason why the list of senders keeps a new transaction out of the pool, if it does.
    fn sender_list_refusal(&self, head: &Header, tx: &PendingTx) -> Option<Refusal> {
        self.chain.get().sender_list_at(head.number + 1)?;
        let sent = tx.decoded.as_deref()?;
        sender_list::check_authorizations(sent).err().or_else(|| self.barred(&mut sender_list::signers(sent)))
    }

    fn describe(&self, account: Option<Account>, block: u64) -> Result<AccountState, StoreError> {
        let backend = self.backend.as_ref();
        let Account { nonce, balance, code_hash, .. } = account.unwrap_or(Account::EMPTY);
        let is_contract = code_hash != Account::EMPTY.code_hash
            && !state::code(backend, code_hash)?
                .is_some_and(|code| code.starts_with(&EIP7702_DELEGATION_DESIGNATOR));
        let is_delegated = code_hash != Account::EMPTY.code_hash && !is_contract;
        Ok(AccountState { block, nonce, balance, contract: is_contract.then_some(code_hash), is_delegated })
    }
}

#[async_trait(?Send)]
impl Ledger for StoreLedger {
    fn decode(&self, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>> {
        admission::read_all(&self.senders, txs)
    }

    async fn decode_new(&self, txs: &[Tx]) -> Vec<Result<PendingTx, Refusal>> {
        let Some(decoding) = self.decoding.as_ref().filter(|_| txs.len() > MAX_INLINE_TXS) else {
            return decode_in_steps(self, txs).await;
        };
        let _slot = decoding.acquire().await;
        let (senders, txs) = (self.senders.clone(), txs.to_vec());
        let decode = move || admission::read_all(&senders, &txs.iter().collect::<Vec<_>>());
        workers::INTAKE
            .spawn_blocking(decode)
            .await
            .expect("decoding does not panic, and the threads never stop")
    }

    fn check(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal> {
        admission::check_size(&tx.raw)?;
        let chain = self.chain.get();
        let block = Upcoming::expected(&chain, head, &self.clock);
        block.check_acknowledged(tx).or_else(|refusal| self.unless_mined(tx, refusal))
    }

    /// Refuses a signature without a chain id unless this node's settings allow it, and a fee cap below the minimum
    /// base fee. Unlike a fee cap below the base fee, that one would wait in vain.
    fn check_new(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal> {
        let is_unprotected = tx.decoded.as_deref().is_some_and(|sent| sent.chain_id().is_none());
        if is_unprotected && self.signatures != Signatures::Any {
            return Err(Refusal::Unprotected);
        }
        admission::check_low_s(&tx.raw)?;
        admission::check_size(&tx.raw)?;
        if let Err(refusal) = Upcoming::expected(&self.chain.get(), head, &self.clock).check(tx) {
            return self.unless_mined(tx, refusal);
        }
        if let Some(refusal) = self.sender_list_refusal(head, tx) {
            return self.unless_mined(tx, refusal);
        }
        // A creation that is already pending stays, because the admin can restore its sender's permission.
        if self.lacks_deploy_permission(head, tx) {
            return self.unless_mined(tx, Refusal::Deployer(tx.sender));
        }
        if tx.max_fee >= self.chain.get().next_min_base_fee(head).into() {
            return Ok(());
        }
        let base = self.chain.get().next_base_fee(head);
        self.unless_mined(tx, Refusal::FeeTooLow { sender: tx.sender, fee: tx.max_fee, base })
    }

    fn objection(&self, tx: &PendingTx) -> Option<Refusal> {
        let reading = self.read_now(&BTreeSet::from([tx.sender])).ok()?;
        match reading.accounts.get(&tx.sender)?.nonce {
            next if next > tx.nonce => Some(Refusal::NonceTooLow { next, nonce: tx.nonce }),
            _ => self.check(&reading.header, tx).err(),
        }
    }

    /// If the list cannot be read, the execution decides.
    fn barred(&self, accounts: &mut dyn Iterator<Item = Address>) -> Option<Refusal> {
        let chain = self.chain.get();
        chain.sender_list()?;
        let number = self.header().ok()??.number + 1;
        let list = chain.sender_list_at(number)?;
        let changed = chain.state_change_at(number).map(|change| &change.effects.senders);
        for account in accounts {
            let read = |slot| match changed.and_then(|changed| changed.get(&account)) {
                Some(is_listed) => Ok(list.entry(account, *is_listed).1),
                None => state::slot(self.backend.as_ref(), sender_list::PRECOMPILE, slot),
            };
            if let Some(refusal) = list.refusal(std::iter::once(account), read).ok()? {
                return Some(refusal);
            }
        }
        None
    }

    async fn read(&self, addresses: &BTreeSet<Address>) -> Result<Reading, String> {
        self.read_now(addresses)
    }

    fn changed(&self, from: u64, to: u64) -> Option<Vec<Address>> {
        let blocks = (to - from <= MAX_CHANGED_BLOCKS).then_some(from + 1..=to)?;
        let changes = blocks.map(|number| Some(state::undo(self.backend.as_ref(), number).ok()?.accounts));
        Some(changes.collect::<Option<Vec<_>>>()?.concat())
    }

    fn lowest_base_fee(&self, head: &Header) -> u64 {
        let chain = self.chain.get();
        let (number, minimum) = (head.number + 1, chain.next_min_base_fee(head));
        if chain.has_free_gas_at(number) {
            return minimum;
        }
        last_base_fee(chain.base_fee_params(number)).max(minimum)
    }

    /// If the nonce cannot be read, the execution decides.
    fn safe_creation(&self, number: u64) -> Option<Tx> {
        if number > LAST_CREATION_BLOCK {
            return None;
        }
        let tx = self.chain.get().safe_creation()?.read().ok()?;
        let sender = state::account(self.backend.as_ref(), tx.sender).ok().flatten();
        sender.is_none_or(|sender| sender.nonce == tx.nonce).then_some(tx.raw)
    }

    fn is_external(&self) -> bool {
        false
    }
}
