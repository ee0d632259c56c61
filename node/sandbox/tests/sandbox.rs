//! Drives a sandbox through its JSON-RPC back end, with a fixed clock.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::{TxEip7702, TxLegacy};
use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use baton_base::exit::ExitError;
use baton_evm_engine::Chain;
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::execution::machine::mint;
use baton_evm_engine::rules::{genesis, sender_list};
use baton_messages::amendment::Request;
use baton_messages::types::Timestamp;
use baton_ports::world::Clock;
use baton_sandbox::Sandbox;
use baton_storage::{ForkedStore, OpenOptions, Store};
use baton_web::admin::amendments::Report;
use serde_json::{Value, json};
use tempfile::TempDir;
use uuid::Uuid;

const SOURCE_ID: u64 = 4_242;
const NOW: u64 = 2_000_000_000;
const FEE: u128 = 10_000_000_000;

/// A contract that holds the roles of the chain's admins.
const SAFE: Address = Address::repeat_byte(0x5a);
const PAYEE: Address = Address::repeat_byte(0x77);
const BARRED: Address = Address::repeat_byte(0xba);
/// A contract that returns the chain id.
const CHAIN_ID: Address = Address::repeat_byte(0xc1);

struct Still;

impl Clock for Still {
    fn now(&self) -> Timestamp {
        Timestamp(NOW * 1_000_000_000)
    }
}

fn genesis_file(chain_id: u64) -> Value {
    let mut file: Value = serde_json::from_str(&genesis::new(chain_id, &[])).unwrap();
    file["config"]["evolve"] = json!({ "mintAdmin": SAFE, "senderListAdmin": SAFE, "senderListMode": "deny", "senderList": [BARRED] });
    for address in [SAFE, BARRED] {
        file["alloc"][address.to_string()] = json!({ "balance": "0xde0b6b3a7640000" });
    }
    file["alloc"][SAFE.to_string()]["code"] = json!("0x00");
    file["alloc"][CHAIN_ID.to_string()] = json!({ "balance": "0x0", "code": "0x465f5260205ff3" });
    file
}

struct Rig {
    sandbox: Sandbox,
    _directory: TempDir,
}

impl Rig {
    fn of(file: &Value, chain_id: Option<u64>) -> Result<Self, ExitError> {
        let directory = tempfile::tempdir().unwrap();
        let options =
            OpenOptions { path: directory.path().to_owned(), ..baton_storage::memory::options("test") };
        Store::create(options, Uuid::nil()).unwrap().close();
        let (store, chain) =
            (ForkedStore::open(directory.path()).unwrap(), Chain::read(&file.to_string()).unwrap());
        Ok(Self { sandbox: Sandbox::open(store, chain, chain_id, Arc::new(Still))?, _directory: directory })
    }

    fn new() -> Self {
        Self::of(&genesis_file(SOURCE_ID), None).unwrap()
    }

    async fn get(&self, method: &str, params: Value) -> Value {
        self.sandbox.api().answer(method, params).await.unwrap_or_else(|error| panic!("{method}: {error:?}"))
    }

    async fn number(&self, method: &str, params: Value) -> u64 {
        serde_json::from_value::<U256>(self.get(method, params).await).unwrap().to()
    }

    async fn refuses(&self, method: &str, params: Value, words: &str) {
        let error = self.sandbox.api().answer(method, params).await.unwrap_err();
        assert!(error.message.contains(words), "{method}: {error:?}");
    }

    async fn height(&self) -> u64 {
        self.number("eth_blockNumber", json!([])).await
    }

    async fn balance(&self, block: &str) -> u64 {
        self.number("eth_getBalance", json!([PAYEE, block])).await
    }

    async fn latest(&self) -> Value {
        self.get("eth_getBlockByNumber", json!(["latest"])).await
    }

    /// Mines a block, and returns its time.
    async fn mine(&self) -> u64 {
        self.get("evm_mine", json!([])).await;
        serde_json::from_value::<U64>(self.latest().await["timestamp"].take()).unwrap().to()
    }

    /// Sends one wei to the payee.
    async fn pay(&self) -> Value {
        self.get("eth_sendTransaction", json!([{ "to": PAYEE, "value": "0x1" }])).await
    }

    async fn receipt(&self, hash: &Value) -> Value {
        self.get("eth_getTransactionReceipt", json!([hash])).await
    }

    async fn accept(&self, file: Value, dry_run: bool) -> Result<Report, String> {
        let request = Request::Accept {
            text: file.to_string(),
            height: None,
            replace: false,
            allow_public_keys: false,
        };
        self.sandbox.amend(&request, dry_run).await
    }
}

fn key() -> Key {
    Key::new(FIRST_KEY).unwrap()
}

fn transfer(chain_id: u64, nonce: u64) -> Value {
    json!([key().transfer(chain_id, nonce, PAYEE, U256::ONE, FEE)])
}

#[tokio::test]
async fn the_chain_id_is_never_that_of_the_source() {
    for (source, expected) in [(SOURCE_ID, 31_337), (31_337, 31_338)] {
        let rig = Rig::of(&genesis_file(source), None).unwrap();
        assert_eq!(rig.number("eth_chainId", json!([])).await, expected);
        assert_eq!(rig.number("eth_call", json!([{ "to": CHAIN_ID }])).await, expected);
        rig.refuses("eth_sendRawTransaction", transfer(source, 0), "invalid chain id").await;
        let receipt = rig.get("eth_sendRawTransactionSync", transfer(expected, 0)).await;
        assert_eq!(receipt["status"], "0x1");
    }
    let refusal = Rig::of(&genesis_file(SOURCE_ID), Some(SOURCE_ID)).err().unwrap();
    assert!(refusal.message.contains("is the source's"), "{refusal}");
}

#[tokio::test]
async fn a_signature_for_every_chain_is_refused() {
    let rig = Rig::new();
    let legacy = TxLegacy { gas_price: FEE, gas_limit: 21_000, to: PAYEE.into(), ..TxLegacy::default() };
    rig.refuses("eth_sendRawTransaction", json!([key().raw(legacy)]), "replay-protected").await;
    let delegating = |chain_id: u64| {
        let authorization = Authorization { chain_id: U256::from(chain_id), address: SAFE, nonce: 0 };
        let signature = Key::of(1).sign_hash(authorization.signature_hash());
        json!([key().raw(TxEip7702 {
            chain_id: 31_337,
            gas_limit: 100_000,
            max_fee_per_gas: FEE,
            to: PAYEE,
            authorization_list: vec![authorization.into_signed(signature)],
            ..TxEip7702::default()
        })])
    };
    rig.refuses("eth_sendRawTransaction", delegating(0), "chain id 0").await;
    rig.get("eth_sendRawTransaction", delegating(31_337)).await;
}

#[tokio::test]
async fn an_impersonated_safe_mints_and_bars_by_the_chains_rules() {
    let rig = Rig::new();
    let selector = &keccak256("mint(address,uint256)")[..4];
    let input = Bytes::from([selector, &PAYEE.into_word()[..], &B256::with_last_byte(9)[..]].concat());
    let minting = json!([{ "from": SAFE, "to": mint::ADDRESS, "data": input }]);
    rig.refuses("eth_sendTransaction", minting.clone(), "anvil_impersonateAccount").await;
    rig.get("anvil_impersonateAccount", json!([SAFE])).await;
    assert_eq!(rig.get("eth_accounts", json!([])).await[10], json!(SAFE));
    let hash = rig.get("eth_sendTransaction", minting.clone()).await;
    assert_eq!(rig.receipt(&hash).await["from"], json!(SAFE));
    assert_eq!(rig.balance("latest").await, 9);
    assert_eq!(rig.get("debug_traceTransaction", json!([hash])).await["failed"], false);

    rig.get("anvil_autoImpersonateAccount", json!([true])).await;
    let sending = json!([{ "from": BARRED, "to": PAYEE }]);
    rig.refuses("eth_sendTransaction", sending.clone(), "barred").await;
    let unbarring =
        json!([{ "from": SAFE, "to": sender_list::PRECOMPILE, "data": sender_list::remove(BARRED) }]);
    rig.get("eth_sendTransaction", unbarring).await;
    assert_eq!(rig.get("eth_sendTransactionSync", sending).await["status"], "0x1");

    rig.get("anvil_autoImpersonateAccount", json!([false])).await;
    rig.get("hardhat_stopImpersonatingAccount", json!([SAFE])).await;
    rig.refuses("eth_sendTransaction", minting, "no signer").await;
}

#[tokio::test]
async fn the_safe_of_a_genesis_is_created_under_the_sources_id() {
    let mut file = genesis_file(SOURCE_ID);
    let terms = alloy_consensus::TxEip1559 {
        chain_id: SOURCE_ID,
        gas_limit: 100_000,
        max_fee_per_gas: FEE,
        to: CHAIN_ID.into(),
        ..Default::default()
    };
    let creation = Key::of(1).raw(terms);
    file["alloc"][Key::of(1).address().to_string()] = json!({ "balance": "0xde0b6b3a7640000" });
    file["config"]["safe"] = json!({ "address": PAYEE, "creation": creation });
    let rig = Rig::of(&file, None).unwrap();
    let trace = rig.get("debug_traceTransaction", json!([keccak256(creation)])).await;
    assert_eq!(trace["returnValue"], json!(B256::from(U256::from(SOURCE_ID))));
}

#[tokio::test]
async fn a_setter_makes_no_block_and_leaves_earlier_states() {
    let rig = Rig::new();
    rig.pay().await;
    rig.pay().await;
    let before = rig.latest().await;
    assert_eq!(rig.balance("pending").await, 2);
    rig.get("anvil_setBalance", json!([PAYEE, "0x10"])).await;
    rig.get("anvil_addBalance", json!([PAYEE, 1])).await;
    rig.get("anvil_setStorageAt", json!([PAYEE, "0x0", B256::with_last_byte(7)])).await;
    // The code returns slot 0.
    rig.get("anvil_setCode", json!([PAYEE, "0x5f545f5260205ff3"])).await;
    rig.get("anvil_setNonce", json!([PAYEE, 5])).await;
    assert_eq!(rig.latest().await["hash"], before["hash"]);
    assert_eq!(rig.balance("pending").await, 17);
    assert_eq!(rig.number("eth_call", json!([{ "to": PAYEE }])).await, 7);
    assert_eq!(rig.number("eth_getTransactionCount", json!([PAYEE])).await, 5);

    rig.pay().await;
    let mut balances = vec![];
    for block in ["0x1", "0x2", "0x3", "0x4"] {
        let proof = rig.get("eth_getProof", json!([PAYEE, ["0x0"], block])).await;
        let root = rig.get("eth_getBlockByNumber", json!([block])).await["stateRoot"].take();
        let top: Bytes = serde_json::from_value(proof["accountProof"][0].clone()).unwrap();
        assert_eq!(json!(keccak256(top)), root, "block {block}");
        balances.push((rig.balance(block).await, proof["storageProof"][0]["value"].clone()));
    }
    assert_eq!(json!(balances), json!([[0, "0x0"], [1, "0x0"], [17, "0x7"], [18, "0x7"]]));
}

#[tokio::test]
async fn a_revert_undoes_blocks_setters_time_and_pool() {
    let rig = Rig::new();
    rig.pay().await;
    let waiting = rig.get("eth_sendRawTransaction", transfer(31_337, 9)).await;
    let (before, first) = (rig.latest().await, rig.get("evm_snapshot", json!([])).await);
    let undone = rig.pay().await;
    let block = rig.latest().await;
    let second = rig.get("evm_snapshot", json!([])).await;
    rig.get("anvil_setBalance", json!([PAYEE, "0x10"])).await;
    rig.get("evm_increaseTime", json!([100])).await;
    rig.get("anvil_dropAllTransactions", json!([])).await;
    rig.mine().await;

    assert_eq!(rig.get("evm_revert", json!([first])).await, true);
    assert_eq!((rig.latest().await, rig.balance("latest").await), (before, 1));
    assert_eq!(rig.receipt(&undone).await, Value::Null);
    assert_eq!(rig.get("eth_getTransactionByHash", json!([waiting])).await["nonce"], "0x9");
    for used in [first, second] {
        assert_eq!(rig.get("evm_revert", json!([used])).await, false);
    }
    assert_eq!((rig.pay().await, rig.latest().await), (undone, block));

    rig.get("anvil_reset", json!([])).await;
    assert_eq!((rig.height().await, rig.balance("latest").await), (1, 0));
    rig.refuses("anvil_reset", json!([{ "forking": { "blockNumber": 1 } }]), "start another").await;
}

#[tokio::test]
async fn transactions_wait_for_their_nonce_or_for_a_block() {
    let rig = Rig::new();
    let later = rig.get("eth_sendRawTransaction", transfer(31_337, 1)).await;
    assert_eq!(rig.height().await, 1);
    rig.get("eth_sendRawTransaction", transfer(31_337, 0)).await;
    assert_eq!(rig.receipt(&later).await["transactionIndex"], "0x1");
    rig.refuses("eth_sendRawTransaction", transfer(31_337, 0), "nonce too low").await;
    rig.refuses(
        "eth_sendTransaction",
        json!([{ "to": PAYEE, "gas": "0x5208", "gasPrice": "0x1" }]),
        "base fee",
    )
    .await;

    rig.get("evm_setAutomine", json!([false])).await;
    let hashes = [rig.pay().await, rig.pay().await, rig.pay().await];
    assert_eq!((rig.balance("latest").await, rig.balance("pending").await), (2, 5));
    assert_eq!(rig.get("anvil_dropTransaction", json!([hashes[2]])).await, hashes[2]);
    rig.mine().await;
    assert_eq!(rig.latest().await["transactions"], json!(hashes[..2]));
    rig.pay().await;
    rig.get("evm_setAutomine", json!([true])).await;
    assert_eq!(rig.balance("latest").await, 5);
    assert_eq!(rig.get("txpool_status", json!([])).await, json!({ "pending": "0x0", "queued": "0x0" }));
}

#[tokio::test]
async fn a_transaction_that_reverts_is_mined() {
    let rig = Rig::new();
    rig.get("anvil_setCode", json!([PAYEE, "0x5f5ffd"])).await;
    assert_eq!(rig.receipt(&rig.pay().await).await["status"], "0x0");
}

#[tokio::test]
async fn time_moves_only_forward_and_as_requested() {
    let rig = Rig::new();
    assert_eq!(rig.get("evm_increaseTime", json!(["0x64"])).await, 100);
    assert_eq!(rig.mine().await, NOW + 100);
    rig.get("evm_setNextBlockTimestamp", json!([NOW + 500])).await;
    rig.get("anvil_mine", json!([3, 10])).await;
    assert_eq!((rig.mine().await, rig.height().await), (NOW + 520, 6));
    rig.get("anvil_setBlockTimestampInterval", json!([7])).await;
    assert_eq!([rig.mine().await, rig.mine().await], [NOW + 527, NOW + 534]);
    assert_eq!(rig.get("anvil_removeBlockTimestampInterval", json!([])).await, true);
    assert_eq!(rig.get("evm_setTime", json!([(NOW + 1_000) * 1_000])).await, 480);
    assert_eq!(rig.mine().await, NOW + 1_000);

    rig.refuses("evm_setNextBlockTimestamp", json!([NOW]), "lower than").await;
    rig.refuses("evm_increaseTime", json!([u64::MAX]), "2262").await;
    rig.refuses("anvil_mine", json!([u64::MAX]), "at most").await;
    rig.refuses("anvil_setChainId", json!([SOURCE_ID]), "does not exist").await;
    assert_eq!(rig.mine().await, NOW + 1_000);
}

#[tokio::test(start_paused = true)]
async fn an_interval_mines_until_it_is_switched_off() {
    let rig = Rig::new();
    let sandbox = rig.sandbox.clone();
    tokio::spawn(async move { sandbox.mine_at_intervals().await });
    for interval in [10, 0] {
        rig.get("evm_setIntervalMining", json!([interval])).await;
        tokio::time::sleep(Duration::from_secs(35)).await;
        assert_eq!(rig.height().await, 4);
    }
}

#[tokio::test]
async fn a_change_of_state_runs_in_the_next_block_until_a_revert() {
    let rig = Rig::new();
    let change = json!({ "accounts": { PAYEE.to_string(): { "balance": 7 } }, "senders": { "add": [key().address()] } });
    let start = rig.get("evm_snapshot", json!([])).await;
    let effects = rig.accept(change.clone(), true).await.unwrap().effects;
    assert!(effects.iter().any(|line| line.starts_with("the supply rises by 7 wei")), "{effects:?}");
    assert_eq!(rig.balance("pending").await, 0);
    let hash = rig.accept(change.clone(), false).await.unwrap().hash;
    assert_eq!((rig.balance("latest").await, rig.balance("pending").await), (0, 7));
    let withdrawal = Request::Withdraw { hash };
    rig.sandbox.amend(&withdrawal, false).await.unwrap();
    assert_eq!(rig.balance("pending").await, 0);

    rig.accept(change, false).await.unwrap();
    rig.mine().await;
    assert_eq!(rig.balance("latest").await, 7);
    rig.refuses("eth_sendRawTransaction", transfer(31_337, 0), "barred").await;
    assert!(rig.sandbox.amend(&withdrawal, false).await.unwrap_err().contains("has reached"));

    rig.get("evm_revert", json!([start])).await;
    rig.pay().await;
    assert_eq!(rig.balance("latest").await, 1);
}
