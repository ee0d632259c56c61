//! Tries a change of state on the current state, before it is recorded (ADR 116). Nothing is written.
//!
//! `Planner -> old values and supply -> checks of code -> the waiting transactions, without and with the change`.

use std::collections::HashSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_eips::eip4788::SYSTEM_ADDRESS;
use alloy_evm::{Evm, EvmEnv};
use alloy_primitives::{Address, Bytes, KECCAK256_EMPTY, U256};
use baton_messages::amendment::{Amender, Amendments, Edit, Plan, Position, Request};
use baton_storage::{Backend, StoreError};
use revm::DatabaseRef;
use revm::bytecode::Bytecode;
use revm::database::CacheDB;
use revm::state::AccountInfo;

use super::EvmHandle;
use crate::execution::block::{self, ExecutionOutput};
use crate::execution::machine::Machine;
use crate::execution::outcome::{self, Outcomes};
use crate::pool::Pool;
use crate::rules::amendment::Planner;
use crate::rules::chain::{Chain, Confirmed, Draft};
use crate::rules::envelope::Sent;
use crate::rules::fee_admin::Stored;
use crate::rules::state_change::{Entry, Role, StateChange, show_code, show_wei};
use crate::rules::{fees, sender_list};
use crate::state::database::StateAt;
use crate::state::tables::BlockRecord;
use crate::state::{self, records};

/// The gas that the waiting transactions may use, in blocks.
const MAX_BLOCKS: u64 = 10;

/// The time after which a run ends, once it has a block's gas. A flooded pool must not delay a repair.
const RUN_TIME: Duration = Duration::from_secs(1);

/// Maximum number of transactions that are listed.
const MAX_LISTED: usize = 100;

/// The zeros behind code that is tried. A constructor reverts unless it finds its arguments there.
const ARGUMENTS: [u8; 1_024] = [0; 1_024];

/// An [`Amender`] that adds the effect of a change to its plan. A call blocks while it executes transactions.
pub struct Reviewer {
    shared: EvmHandle,
    store: Arc<dyn Backend>,
}

baton_ports::debug_with!(Reviewer {});

impl Amender for Reviewer {
    fn plan(&self, recorded: &Amendments, request: &Request, position: Position) -> Result<Plan, String> {
        let mut plan = Planner(Arc::clone(self.shared.rules.file())).plan(recorded, request, position)?;
        let Request::Accept { text, .. } = request else { return Ok(plan) };
        let confirmed = Draft::read(text, 1).map_err(|error| error.to_string())?.confirmed;
        let is_leader = matches!(position, Position::Leader { .. });
        // A transaction leaves the pool after its block is stored, so the pool is read first.
        let waiting = is_leader.then(|| waiting(&self.shared.pool));
        let effect = self.effect(&recorded.edited(&plan.edit), &plan.hash, &confirmed, waiting);
        let Some(effect) = effect.map_err(|error| format!("cannot try the change: {error}"))? else {
            return Ok(plan);
        };
        match effect.mistake {
            // A recorded change stays valid, and a full node must take it.
            Some(mistake) if is_leader && plan.edit.add.is_some() => return Err(mistake),
            Some(_) | None => plan.effects = effect.lines,
        }
        Ok(plan)
    }
}

struct Effect {
    lines: Vec<String>,
    /// The first likely mistake, with its remedy.
    mistake: Option<String>,
}

impl Reviewer {
    /// Creates the reviewer of the engine that has this handle and this store.
    #[must_use]
    pub const fn new(shared: EvmHandle, store: Arc<dyn Backend>) -> Self {
        Self { shared, store }
    }

    /// Tries the amendment `hash`, unless it has no change of state for a future block.
    fn effect(
        &self,
        amendments: &Amendments,
        hash: &str,
        confirmed: &Confirmed,
        waiting: Option<Vec<Arc<Sent>>>,
    ) -> Result<Option<Effect>, Box<dyn Error>> {
        let Some(amendment) = amendments.get(hash) else { return Ok(None) };
        let draft = Draft::read(&amendment.text, 0)?;
        let Some(change) = draft.change() else { return Ok(None) };
        let store = self.store.as_ref();
        let Some(head) = records::head(store)?.filter(|head| head.number < change.height()) else {
            return Ok(None);
        };
        let head = records::block_record(store, head.number)?.ok_or("the last block is missing")?;
        let chain = |amendments: &Amendments| {
            let chain = self.shared.rules.file().with_amendments(amendments);
            chain.map(|chain| chain.brought_forward(change.height(), head.header.number + 1))
        };
        let trial = Trial {
            before: chain(&amendments.edited(&Edit { remove: vec![hash.to_owned()], add: None }))?,
            after: chain(amendments)?,
            time: self.shared.clock.next_block_time(head.header.timestamp),
            store,
            head,
        };
        let mut lines = draft.rule_lines();
        for entry in change.entries() {
            lines.push(format!("{entry}, was {}", trial.old_value(&entry)?));
        }
        lines.push(trial.supply(change)?);
        if let Some(waiting) = waiting {
            lines.extend(trial.transactions(&waiting)?);
        }
        Ok(Some(Effect { lines, mistake: trial.mistake(change, confirmed)? }))
    }
}

/// Returns the pool's transactions that have no nonce gap, beginning with those of the next block.
fn waiting(pool: &Pool) -> Vec<Arc<Sent>> {
    let mut txs = pool.ready(usize::MAX);
    let next: HashSet<_> = txs.iter().map(|tx| *tx.tx_hash()).collect();
    let all = pool.content(None).into_values().flat_map(|content| content.gapless);
    txs.extend(all.filter(|tx| !next.contains(&tx.hash)).filter_map(|tx| tx.decoded.clone()));
    txs
}

/// The block after `head`, without and with a change.
struct Trial<'a> {
    store: &'a dyn Backend,
    head: BlockRecord,
    time: u64,
    before: Chain,
    after: Chain,
}

impl Trial<'_> {
    fn state(&self) -> StateAt<'_> {
        StateAt::after_head(self.store, self.head.header.number)
    }

    fn env(&self, chain: &Chain) -> EvmEnv {
        chain.next(&self.head.header, self.time)
    }

    fn balance(&self, address: Address) -> Result<U256, StoreError> {
        Ok(self.state().account(address)?.map_or(U256::ZERO, |account| account.balance))
    }

    fn code(&self, address: Address) -> Result<Bytes, StoreError> {
        let hash = self.state().account(address)?.map_or(KECCAK256_EMPTY, |account| account.code_hash);
        Ok(state::code(self.store, hash)?.unwrap_or_default().into())
    }

    fn admin(&self, role: Role) -> Result<Option<Address>, StoreError> {
        let number = self.head.header.number + 1;
        if role != Role::Parameters {
            return Ok(self.before.admins_at(number).get(role.key()).copied());
        }
        let Some(first) = Stored::of_genesis(&self.before, number) else { return Ok(None) };
        Ok(Some(first.read(|slot| self.state().slot(fees::PRECOMPILE, slot))?.admin))
    }

    fn is_listed(&self, account: Address) -> Result<bool, StoreError> {
        let Some(list) = self.before.sender_list_at(self.head.header.number + 1) else { return Ok(false) };
        list.is_listed(account, |slot| self.state().slot(sender_list::PRECOMPILE, slot))
    }

    fn old_value(&self, entry: &Entry) -> Result<String, StoreError> {
        Ok(match *entry {
            Entry::Code(address, _) => show_code(&self.code(address)?),
            Entry::Balance(address, _) => show_wei(self.balance(address)?),
            Entry::Slot(address, slot, _) => format!("{:#x}", self.state().slot(address, slot)?),
            Entry::Admin(role, _) => {
                self.admin(role)?.map_or_else(|| "none".to_owned(), |admin| admin.to_string())
            }
            Entry::Sender(account, _) if self.is_listed(account)? => "listed".to_owned(),
            Entry::Sender(..) => "not listed".to_owned(),
        })
    }

    fn supply(&self, change: &StateChange) -> Result<String, StoreError> {
        let (mut old, mut new) = (U256::ZERO, U256::ZERO);
        for (address, patch) in &change.effects.accounts {
            let Some(balance) = patch.balance else { continue };
            old = old.saturating_add(self.balance(*address)?);
            new = new.saturating_add(balance);
        }
        if new == old {
            return Ok("the supply stays the same".to_owned());
        }
        Ok(format!(
            "the supply {} by {}",
            if new > old { "rises" } else { "falls" },
            show_wei(new.abs_diff(old))
        ))
    }

    fn mistake(&self, change: &StateChange, confirmed: &Confirmed) -> Result<Option<String>, Box<dyn Error>> {
        for (address, patch) in &change.effects.accounts {
            let has_code = !self.code(*address)?.is_empty();
            let is_new = confirmed.new_contracts.contains(address);
            if is_new && has_code {
                return Ok(Some(format!(
                    "{address} has a contract already: check the address, or remove it from newContracts"
                )));
            }
            if !is_new && !has_code && (patch.code.is_some() || !patch.storage.is_empty()) {
                return Ok(Some(format!(
                    "{address} has no contract on this chain: check the address. To create one, add \
                     \"newContracts\": [\"{address}\"] to the file"
                )));
            }
            if let Some(code) = &patch.code
                && !confirmed.returns_code.contains(address)
                && self.returns_code(*address, code)?
            {
                return Ok(Some(format!(
                    "the code for {address} returns code, as creation code does: use the compiler's deployedBytecode. If \
                     the code is right, add \"returnsCode\": [\"{address}\"] to the file"
                )));
            }
        }
        Ok(None)
    }

    /// Calls `code` without input. A program does not begin with a zero, which is `STOP`, whereas most ABI values do.
    fn returns_code(&self, address: Address, code: &[u8]) -> Result<bool, Box<dyn Error>> {
        let mut database = CacheDB::new(self.state());
        let account = database.basic_ref(address)?.unwrap_or_default();
        let code = Bytecode::new_legacy([code, &ARGUMENTS].concat().into());
        database.insert_account_info(
            address,
            AccountInfo { code_hash: code.hash_slow(), code: Some(code), ..account },
        );
        let mut evm = Machine::new(&self.after, database, self.env(&self.after));
        let result = evm.transact_system_call(SYSTEM_ADDRESS, address, Bytes::new())?.result;
        Ok(result.is_success()
            && result.output().and_then(|output| output.first()).is_some_and(|byte| *byte != 0))
    }

    /// Returns a line with the counts, and one for each transaction whose outcome the change alters.
    fn transactions(&self, waiting: &[Arc<Sent>]) -> Result<Vec<String>, StoreError> {
        let without = self.run(&self.before, waiting)?;
        let with = self.run(&self.after, &waiting[..without.skipped.len()])?;
        let tried = with.skipped.len();
        let (without, with) = (Outcomes::of(&without), Outcomes::of(&with));
        let mut differing = with.differences(&without);
        differing.retain(|position| *position < tried);
        let mut lines = vec![format!(
            "waiting transactions: {}; tried after block {}: {tried}; with another outcome: {}",
            waiting.len(),
            self.head.header.number,
            differing.len()
        )];
        for &position in differing.iter().take(MAX_LISTED) {
            lines.push(format!(
                "  {} {}; without the change, it {}",
                outcome::name(&waiting[position]),
                with.describe(position, &without),
                without.describe(position, &with)
            ));
        }
        if differing.len() > MAX_LISTED {
            lines.push(format!("  and {} more", differing.len() - MAX_LISTED));
        }
        Ok(lines)
    }

    /// Executes the first of `txs` in one long block.
    fn run(&self, chain: &Chain, txs: &[Arc<Sent>]) -> Result<ExecutionOutput, StoreError> {
        let mut env = self.env(chain);
        let block_gas = env.block_env.gas_limit;
        let max_gas = block_gas.saturating_mul(MAX_BLOCKS);
        env.block_env.gas_limit = max_gas;
        block::run_with(chain, self.state(), env, block::after(self.head.hash), |block| {
            let (began, mut skipped) = (block.now(), vec![]);
            for tx in txs {
                let is_late = block.gas_used() >= block_gas && block.now() - began > RUN_TIME;
                if is_late || block.gas_used().saturating_add(tx.gas_limit()) > max_gas {
                    break;
                }
                skipped.push(block.execute(tx)?.err());
            }
            Ok(skipped)
        })
    }
}
