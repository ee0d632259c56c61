//! The intended differences from geth. `docs/ethereum/differences.md` lists them for users.
//!
//! Each has a scenario here that checks both sides, so that the list cannot become outdated. The random test
//! tolerates no other difference.

use std::collections::BTreeSet;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{Eth, EthCluster, EthError};

use super::pair::{Pair, View, converge};
use super::users::{authorization, set_code, transfer};
use super::watchers::{Feed, Interest};

const IN_FLIGHT_LIMIT: &str = "in-flight transaction limit reached for delegated accounts";
const GAP_OF_DELEGATED: &str = "gapped-nonce tx from delegated accounts";
const AUTHORITY_RESERVED: &str = "authority already reserved";

const TIP: u128 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// geth allows one pending transaction for an account that has or awaits an EIP-7702 delegation. Baton applies
    /// the limits of any account.
    DelegatedAccountsAreNotLimited,
    /// geth drops a transaction that its sender can no longer pay for. Baton keeps it until it expires.
    UnaffordableTxsWait,
    /// geth announces a transaction when its nonce gap closes. Baton announces it on acceptance.
    GappedTxsAreAnnounced,
}

impl Difference {
    const ALL: [Self; 3] =
        [Self::DelegatedAccountsAreNotLimited, Self::UnaffordableTxsWait, Self::GappedTxsAreAnnounced];

    /// Returns the difference that explains a refusal by geth alone.
    pub fn of_refusal(error: &EthError) -> Option<Self> {
        let is_limit = [IN_FLIGHT_LIMIT, GAP_OF_DELEGATED, AUTHORITY_RESERVED].contains(&error.kind());
        is_limit.then_some(Self::DelegatedAccountsAreNotLimited)
    }

    /// Returns the difference that explains two unequal views of an account.
    pub fn of_views(baton: &View, geth: &View) -> Option<Self> {
        let affordable = baton.pool.values().filter(|tx| tx.cost <= baton.balance);
        let explains = (baton.nonce, baton.balance) == (geth.nonce, geth.balance)
            && baton.pool.len() > geth.pool.len()
            && affordable.map(|tx| tx.hash).eq(geth.pool.values().map(|tx| tx.hash));
        explains.then_some(Self::UnaffordableTxsWait)
    }
}

/// Returns the accounts that the genesis must fund for the scenarios.
pub fn funded() -> impl Iterator<Item = Address> {
    (0..6).map(|number| Key::of(number).address())
}

/// Runs the scenario of every difference.
pub async fn check_all(pair: &Pair) {
    let member = &pair.entries[0];
    for difference in Difference::ALL {
        match difference {
            Difference::DelegatedAccountsAreNotLimited => delegated_accounts(pair, member).await,
            Difference::UnaffordableTxsWait => unaffordable_txs(pair, member).await,
            Difference::GappedTxsAreAnnounced => gapped_txs(pair, member).await,
        }
    }
}

/// Sends a transaction that the member must accept. geth must refuse it with `refusal`, if that is given.
async fn send(pair: &Pair, member: &Eth, raw: Bytes, refusal: Option<&str>) -> B256 {
    member.get("eth_sendRawTransaction", json!([raw])).await;
    let error = pair.geth.ask("eth_sendRawTransaction", json!([raw])).await.err();
    assert_eq!(error.as_ref().map(EthError::kind), refusal);
    for account in funded() {
        pair.geth_view(account).await;
    }
    keccak256(raw)
}

async fn delegated_accounts(pair: &Pair, member: &Eth) {
    let [sponsor, wallet, busy] = [0, 1, 2].map(Key::of);
    let delegation = |nonce, authority: &Key, authority_nonce| {
        let list = vec![authorization(authority, authority_nonce, EthCluster::EMITTER)];
        sponsor.raw(set_code(nonce, TIP, authority.address(), list))
    };
    send(pair, member, delegation(0, &wallet, 3), None).await;
    send(pair, member, wallet.raw(transfer(2, 2 * TIP)), Some(GAP_OF_DELEGATED)).await;
    send(pair, member, wallet.raw(transfer(0, 2 * TIP)), None).await;
    send(pair, member, wallet.raw(transfer(1, 2 * TIP)), Some(IN_FLIGHT_LIMIT)).await;
    for nonce in 0..2 {
        send(pair, member, busy.raw(transfer(nonce, 2 * TIP)), None).await;
    }
    send(pair, member, delegation(1, &busy, 2), Some(AUTHORITY_RESERVED)).await;
}

async fn unaffordable_txs(pair: &Pair, member: &Eth) {
    let key = Key::of(3);
    let value = U256::from(pair.geth_view(key.address()).await.balance / 3 * 2);
    // Transactions behind a gap do not count against the balance, so both nodes accept both.
    let second = send(pair, member, key.raw(TxEip1559 { value, ..transfer(1, TIP) }), None).await;
    send(pair, member, key.raw(TxEip1559 { value, ..transfer(0, TIP) }), None).await;
    let mined = pair.mine_geth(&funded().collect::<Vec<_>>()).await;
    pair.mine_cluster(&funded().map(|account| (account, 0)).collect::<Vec<_>>(), &mined).await;
    let geth = pair.geth_view(key.address()).await;
    assert_eq!((geth.nonce, geth.pool.len()), (1, 0));
    let status = async || {
        (member.get("baton_getTransactionStatus", json!([second])).await["status"].take(), json!("waiting"))
    };
    converge("the status of an unaffordable transaction", status).await;
}

async fn gapped_txs(pair: &Pair, member: &Eth) {
    let mut geth = Feed::install(&pair.geth, &Interest::PendingTxs, false).await;
    let mut baton = Feed::install(member, &Interest::PendingTxs, false).await;
    let gapped = send(pair, member, Key::of(4).raw(transfer(1, TIP)), None).await;
    let ready = BTreeSet::from([send(pair, member, Key::of(5).raw(transfer(0, TIP)), None).await]);
    assert!(!geth.announced(&ready).await.contains(&gapped));
    assert!(baton.announced(&ready).await.contains(&gapped));
}
