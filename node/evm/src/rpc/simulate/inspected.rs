//! An EVM that also inspects system calls.
//!
//! A state override can replace the code of a system contract, which then runs with 30 million gas in every
//! simulated block. `alloy-evm` runs system calls without the inspector, where no budget could stop them.

use alloy_evm::eth::{EthEvmContext, EthEvmFactory};
use alloy_evm::precompiles::PrecompilesMap;
use alloy_evm::{Database, Evm, EvmEnv, EvmFactory};
use alloy_primitives::{Address, Bytes};
use revm::context::result::{EVMError, HaltReason, ResultAndState};
use revm::context::{BlockEnv, CfgEnv, TxEnv};
use revm::handler::EthFrame;
use revm::handler::instructions::EthInstructions;
use revm::interpreter::interpreter::EthInterpreter;
use revm::primitives::hardfork::SpecId;
use revm::{InspectEvm, InspectSystemCallEvm, Inspector};

type Instructions<DB> = EthInstructions<EthInterpreter, EthEvmContext<DB>>;

/// An EVM whose inspector is always enabled.
pub(super) struct Inspected<DB: Database, I>(
    pub(super) revm::context::Evm<EthEvmContext<DB>, I, Instructions<DB>, PrecompilesMap, EthFrame>,
);

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> Inspected<DB, I> {
    pub(super) fn new(db: DB, env: EvmEnv, inspector: I) -> Self {
        Self(EthEvmFactory::default().create_evm_with_inspector(db, env, inspector).into_inner())
    }
}

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> Evm for Inspected<DB, I> {
    type DB = DB;
    type Tx = TxEnv;
    type Error = EVMError<DB::Error>;
    type HaltReason = HaltReason;
    type Spec = SpecId;
    type BlockEnv = BlockEnv;
    type Precompiles = PrecompilesMap;
    type Inspector = I;

    fn block(&self) -> &BlockEnv {
        &self.0.ctx.block
    }

    fn cfg_env(&self) -> &CfgEnv {
        &self.0.ctx.cfg
    }

    fn chain_id(&self) -> u64 {
        self.0.ctx.cfg.chain_id
    }

    fn transact_raw(&mut self, tx: TxEnv) -> Result<ResultAndState, Self::Error> {
        self.0.inspect_tx(tx)
    }

    fn transact_system_call(
        &mut self,
        caller: Address,
        contract: Address,
        data: Bytes,
    ) -> Result<ResultAndState, Self::Error> {
        self.0.inspect_system_call_with_caller(caller, contract, data)
    }

    fn finish(self) -> (DB, EvmEnv) {
        let context = self.0.ctx;
        (context.journaled_state.database, EvmEnv::new(context.cfg, context.block))
    }

    fn set_inspector_enabled(&mut self, enabled: bool) {
        assert!(enabled, "the inspector enforces the budget");
    }

    fn components(&self) -> (&DB, &I, &PrecompilesMap) {
        (&self.0.ctx.journaled_state.database, &self.0.inspector, &self.0.precompiles)
    }

    fn components_mut(&mut self) -> (&mut DB, &mut I, &mut PrecompilesMap) {
        (&mut self.0.ctx.journaled_state.database, &mut self.0.inspector, &mut self.0.precompiles)
    }
}
