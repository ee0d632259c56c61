//! The EVM of a chain. Blocks, calls, estimates, simulations and traces all run on a [`Machine`].
//!
//! A block without extensions takes `revm`'s own path. With extensions, `handler.rs` replaces some of its steps.

mod calls;
pub(crate) mod deployers;
mod handler;
pub mod mint;
mod parameters;
pub mod precompiles;
mod proposer;
pub mod sender_list;
mod stateful;

use std::sync::Arc;

use alloy_evm::eth::{EthEvmBuilder, EthEvmContext};
use alloy_evm::precompiles::PrecompilesMap;
use alloy_evm::{Database, Evm, EvmEnv};
use alloy_primitives::{Address, Bytes};
use revm::bytecode::opcode::KECCAK256;
use revm::context::result::{EVMError, HaltReason, InvalidTransaction, ResultAndState};
use revm::context::{BlockEnv, CfgEnv};
use revm::handler::instructions::EthInstructions;
use revm::handler::{EthFrame, Handler};
use revm::inspector::{InspectorHandler, NoOpInspector};
use revm::interpreter::instructions::{InstructionTable, instruction_table};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Host, Instruction};
use revm::primitives::hardfork::SpecId;
use revm::{ExecuteEvm, InspectEvm, InspectSystemCallEvm, Inspector, SystemCallEvm};

use self::handler::Extended;
use super::keccak;
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::Extensions;
use crate::rules::runnable::Runnable;

type Instructions<DB> = EthInstructions<EthInterpreter, EthEvmContext<DB>>;

type Revm<DB, I> = revm::context::Evm<EthEvmContext<DB>, I, Instructions<DB>, PrecompilesMap, EthFrame>;

/// Returns the instructions that a [`Machine`] runs.
#[must_use]
pub const fn instructions<H: Host>() -> InstructionTable<EthInterpreter, H> {
    let mut table = instruction_table();
    table[KECCAK256 as usize] = Instruction::new(keccak::instruction);
    table
}

/// An EVM with the rules of one block of a chain.
pub struct Machine<DB: Database, I = NoOpInspector> {
    revm: Revm<DB, I>,
    /// `None` if the block follows Ethereum's rules alone.
    extensions: Option<Arc<Extensions>>,
    has_batches: bool,
    has_deploy_admin: bool,
    is_inspected: bool,
}

impl<DB: Database> Machine<DB> {
    /// Creates an EVM without an inspector.
    pub fn new(chain: &Chain, db: DB, env: EvmEnv) -> Self {
        Self { is_inspected: false, ..Self::inspected(chain, db, env, NoOpInspector) }
    }
}

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> Machine<DB, I> {
    /// Creates an EVM whose inspector observes transactions and system calls. A state override can replace the code
    /// of a system contract, so an inspector that enforces a budget needs both.
    pub fn inspected(chain: &Chain, db: DB, env: EvmEnv, inspector: I) -> Self {
        let number = env.block_env.number.saturating_to();
        let (extensions, has_batches) = (chain.extensions_at(number).cloned(), chain.has_batches_at(number));
        let precompiles = precompiles::all(chain, &env);
        let builder = EthEvmBuilder::new(db, chain.extended(env)).inspector(inspector);
        let mut revm: Revm<DB, I> = builder.precompiles(precompiles).build().into_inner();
        *revm.instruction.instruction_table_mut() = const { instructions() };
        let has_deploy_admin = chain.deploy_admin_at(number).is_some();
        Self { revm, extensions, has_batches, has_deploy_admin, is_inspected: true }
    }

    /// Returns the configuration, for changes between two transactions.
    pub const fn cfg_mut(&mut self) -> &mut CfgEnv {
        &mut self.revm.ctx.cfg
    }
}

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> Evm for Machine<DB, I> {
    type DB = DB;
    type Tx = Runnable;
    type Error = EVMError<DB::Error>;
    type HaltReason = HaltReason;
    type Spec = SpecId;
    type BlockEnv = BlockEnv;
    type Precompiles = PrecompilesMap;
    type Inspector = I;

    fn block(&self) -> &BlockEnv {
        &self.revm.ctx.block
    }

    fn cfg_env(&self) -> &CfgEnv {
        &self.revm.ctx.cfg
    }

    fn chain_id(&self) -> u64 {
        self.revm.ctx.cfg.chain_id
    }

    fn transact_raw(&mut self, Runnable { env, batch }: Runnable) -> Result<ResultAndState, Self::Error> {
        if batch.is_some() && !self.has_batches {
            return Err(InvalidTransaction::Str("transaction type not supported".into()).into());
        }
        let Some(extensions) = &self.extensions else {
            return if self.is_inspected { self.revm.inspect_tx(env) } else { self.revm.transact(env) };
        };
        let number = self.revm.ctx.block.number.saturating_to();
        let mut handler = Extended::new(extensions, number, batch.as_deref(), self.has_deploy_admin);
        self.revm.ctx.tx = env;
        let result =
            if self.is_inspected { handler.inspect_run(&mut self.revm) } else { handler.run(&mut self.revm) };
        // This clears the journal, so it must also follow an error.
        let state = self.revm.finalize();
        Ok(ResultAndState::new(result?, state))
    }

    fn transact_system_call(
        &mut self,
        caller: Address,
        contract: Address,
        data: Bytes,
    ) -> Result<ResultAndState, Self::Error> {
        if self.is_inspected {
            self.revm.inspect_system_call_with_caller(caller, contract, data)
        } else {
            self.revm.system_call_with_caller(caller, contract, data)
        }
    }

    fn finish(self) -> (DB, EvmEnv) {
        let context = self.revm.ctx;
        (context.journaled_state.database, EvmEnv::new(context.cfg, context.block))
    }

    fn set_inspector_enabled(&mut self, enabled: bool) {
        self.is_inspected = enabled;
    }

    fn components(&self) -> (&DB, &I, &PrecompilesMap) {
        (&self.revm.ctx.journaled_state.database, &self.revm.inspector, &self.revm.precompiles)
    }

    fn components_mut(&mut self) -> (&mut DB, &mut I, &mut PrecompilesMap) {
        (&mut self.revm.ctx.journaled_state.database, &mut self.revm.inspector, &mut self.revm.precompiles)
    }
}
