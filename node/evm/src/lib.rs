//! An Ethereum chain inside Baton: the EVM, its persistent state, and the Ethereum JSON-RPC.
//!
//! This crate only re-exports `baton-evm-engine` and `baton-eth-rpc`.

pub use baton_eth_rpc::{self as rpc, address_index};
#[doc(hidden)]
pub use baton_evm_engine::EvmHandle as Shared;
pub use baton_evm_engine::execution::{block, build, receipt};
pub use baton_evm_engine::rules::{chain, deposit, envelope, ev_tx, genesis, proposer};
pub use baton_evm_engine::state::{self, database, tables, trie};
pub use baton_evm_engine::{
    Chain, Clock, Config, Evm, EvmHandle, GenesisError, OpenError, WrongRules, dev, pool,
};

pub mod admission {
    pub use baton_evm_engine::embedded::precheck;
    pub use baton_evm_engine::rules::admission::{read, read_all};
}

pub mod execution {
    #[doc(hidden)]
    pub use baton_evm_engine::EvmHandle as Shared;
    pub use baton_evm_engine::embedded::{Config, Evm, EvmHandle, OpenError, WrongRules};
    pub use baton_evm_engine::state::records::{block_record, first_block, head, place, receipts};
}

pub mod fees {
    pub use baton_evm_engine::rules::fees::{
        Change, DEFAULT_GAS_PER_BYTE, FeeRules, MAX_GAS_LIMIT, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE,
        MIN_GAS_LIMIT, OutOfBounds, PRECOMPILE, Parameters, Report, abi, units,
    };
    pub use baton_evm_engine::state::earned;
}

pub mod filter {
    pub use baton_evm_engine::pool::Filter;
}

pub mod machine {
    pub use baton_evm_engine::execution::machine::{Machine, mint, precompiles};
    pub use baton_evm_engine::rules::runnable::Runnable;
}

pub mod proof {
    pub use baton_eth_rpc::proof::prove;
    pub use baton_evm_engine::state::proof::Proof;
}

pub mod remote {
    pub use baton_eth_rpc::gateway;
    #[doc(hidden)]
    pub use baton_evm_engine::remote::RemoteHandle as Shared;
    pub use baton_evm_engine::remote::{
        Config, Dialect, Remote, RemoteHandle, accounts, client, driver, hint, ledger, payload, record,
        rules, search, token, verdict,
    };

    pub mod execution {
        #[doc(hidden)]
        pub use baton_evm_engine::remote::RemoteHandle as Shared;
        pub use baton_evm_engine::remote::{Remote, RemoteHandle};
    }
}

pub mod tx {
    pub use baton_evm_engine::rules::checks::{check, check_without_code_limit};
    pub use baton_evm_engine::rules::envelope::{Sent, cost};
    pub use baton_evm_engine::rules::senders::Senders;
    pub use baton_evm_engine::rules::tx::{MAX_TX_BYTES, Refusal, Rules, decode};
}
