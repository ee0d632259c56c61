//! Deploys two tokens and a Uniswap V2 pool in memory, and exports the state as a genesis file.
//!
//! Every system and the floor start from this state, so a run needs no set-up transactions.

use std::fs;
use std::path::Path;

use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex, keccak256};
use baton_evm_engine::dev::Key;
use revm::context::TxEnv;
use revm::database::InMemoryDB;
use revm::handler::{MainnetContext, MainnetEvm};
use revm::primitives::hardfork::SpecId;
use revm::state::AccountInfo;
use revm::{ExecuteCommitEvm, MainBuilder};
use serde_json::{Map, Value, json};

use crate::rpc::quantity;
use crate::txs::ALL_SENDERS;

pub const CHAIN_ID: u64 = 1337;
pub const GAS_LIMIT: u64 = 1_000_000_000;
/// Each sender's initial amount of wei and of each token, and the pool's reserves.
pub const FUNDS: u128 = 1 << 100;
const DEPLOYER: Address = Address::repeat_byte(0xde);

pub type Evm = MainnetEvm<MainnetContext<InMemoryDB>>;

pub fn evm(state: InMemoryDB) -> Evm {
    let mut context = MainnetContext::new(state, SpecId::OSAKA);
    context.cfg.chain_id = CHAIN_ID;
    context.build_mainnet()
}

pub fn word(number: u128) -> B256 {
    U256::from(number).into()
}

pub fn calldata(signature: &str, words: &[B256]) -> Bytes {
    keccak256(signature)[..4].iter().chain(words.iter().flatten()).copied().collect()
}

pub struct Genesis {
    pub state: InMemoryDB,
    pub senders: Vec<(Key, Address)>,
    pub tokens: [Address; 2],
    pub router: Address,
}

impl Genesis {
    pub fn deploy(uniswap: &Path) -> Self {
        let keys = (0..ALL_SENDERS as u64).map(Key::of);
        let senders: Vec<_> = keys.map(|key| (key.clone(), key.address())).collect();
        let mut evm = evm(InMemoryDB::default());
        evm.ctx.cfg.disable_nonce_check = true;
        let mut execute = |caller, kind, data| {
            let tx = TxEnv { caller, kind, data, chain_id: Some(CHAIN_ID), ..TxEnv::default() };
            let result = evm.transact_commit(tx).expect("the transaction is valid");
            assert!(result.is_success(), "the deployment failed: {result:?}");
            result.created_address()
        };

        let mut create = |artifact: &str, arguments: &[B256]| {
            let mut code = creation_code(&uniswap.join(artifact));
            code.extend(arguments.iter().flatten());
            execute(DEPLOYER, TxKind::Create, code.into()).expect("a creation has an address")
        };
        let (deployer, funds) = (DEPLOYER.into_word(), word(FUNDS));
        let tokens = [(); 2].map(|()| create("v2-core/build/ERC20.json", &[word(u128::MAX)]));
        let factory = create("v2-core/build/UniswapV2Factory.json", &[deployer]);
        let router = create("v2-periphery/build/UniswapV2Router02.json", &[factory.into_word(), deployer]);

        let approve = calldata("approve(address,uint256)", &[router.into_word(), funds]);
        for token in tokens {
            execute(DEPLOYER, token.into(), approve.clone());
            for (_, sender) in &senders {
                execute(
                    DEPLOYER,
                    token.into(),
                    calldata("transfer(address,uint256)", &[sender.into_word(), funds]),
                );
                execute(*sender, token.into(), approve.clone());
            }
        }
        let add_liquidity = calldata(
            "addLiquidity(address,address,uint256,uint256,uint256,uint256,address,uint256)",
            &[tokens[0].into_word(), tokens[1].into_word(), funds, funds, word(0), word(0), deployer, funds],
        );
        execute(DEPLOYER, router.into(), add_liquidity);

        let mut state = evm.ctx.journaled_state.database;
        for (_, sender) in &senders {
            // This also resets the nonce.
            state.insert_account_info(*sender, AccountInfo::from_balance(U256::from(FUNDS)));
        }
        Self { state, senders, tokens, router }
    }

    /// Returns the deployed and funded accounts in the format of a genesis file.
    pub fn alloc(&self) -> Map<String, Value> {
        let mut alloc = Map::new();
        for (address, account) in
            self.state.cache.accounts.iter().filter(|(_, account)| !account.info.is_empty())
        {
            let slots = account.storage.iter().filter(|(_, value)| !value.is_zero());
            let storage: Map<_, _> = slots
                .map(|(slot, value)| (B256::from(*slot).to_string(), json!(B256::from(*value))))
                .collect();
            let AccountInfo { balance, nonce, code_hash, .. } = account.info;
            let code = self.state.cache.contracts[&code_hash].original_bytes();
            let entry =
                json!({ "balance": balance, "nonce": quantity(nonce), "code": code, "storage": storage });
            alloc.insert(address.to_string(), entry);
        }
        alloc
    }

    /// Returns the genesis file, with Osaka's rules and Ethereum's system contracts.
    pub fn file(&self) -> Value {
        let mut file: Value =
            serde_json::from_str(&baton_evm_engine::rules::genesis::new(CHAIN_ID, &[])).expect("it is JSON");
        file["gasLimit"] = quantity(GAS_LIMIT).into();
        file["alloc"].as_object_mut().expect("a genesis has accounts").extend(self.alloc());
        file
    }
}

fn creation_code(artifact: &Path) -> Vec<u8> {
    let text = fs::read_to_string(artifact).unwrap_or_else(|error| panic!("{}: {error}", artifact.display()));
    let artifact: Value = serde_json::from_str(&text).expect("an artifact is JSON");
    artifact["bytecode"].as_str().and_then(|code| hex::decode(code).ok()).expect("an artifact has code")
}
