//! Upgrades an Ethereum cluster from the last release, member by member and under load.
//!
//! With the values of that release's `baton init`, the promises of the replicated queue and of consistent reads must
//! hold throughout. With its built-in values, they begin with the upgrade, and no acknowledged transaction is lost.

use std::path::PathBuf;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{EthCluster, Members, Wish};

use super::checks::Checks;
use super::readers::{self, Readers};
use super::users::{self, Clients, Users};
use super::{BLOCK_TIMES, command, eventually, wait_for};
use crate::former_defaults;

const MEMBERS: usize = 3;

/// The places in `/status` that show the two features, with their values.
const FEATURES: [(&str, &str); 2] = [("/queue/acknowledge", "quorum"), ("/reads", "consistent")];

/// Number of blocks for which the clients run in each state of the cluster.
const BLOCKS_PER_STEP: u64 = 20;

const SERVED: &str = "users are served under an old and under a new leader";

/// Waits until a member's status shows both features.
async fn shows_features(members: &Members, number: usize) -> Result<(), String> {
    eventually(async || {
        let status = members.status(number).await.unwrap_or_default();
        FEATURES.iter().try_for_each(|(place, expected)| match status.pointer(place) {
            Some(value) if value == expected => Ok(()),
            value => Err(format!("{} has {value:?} at {place}", members.name(number))),
        })
    })
    .await
}

/// Restarts a member with the binary under test, as in `docs/operate/by-hand.md`.
async fn upgrade(cluster: &mut EthCluster, number: usize) -> Result<(), String> {
    let members = &mut cluster.members;
    wait_for(members, number, "--can-stop").await?;
    members.terminate(number).await;
    members.set_program(number, None);
    members.start(number, &[]);
    wait_for(members, number, "--caught-up").await
}

/// Makes a member the leader, and lets the clients run under it.
async fn run_under(members: &Members, leader: usize, clients: &Clients) -> Result<(), String> {
    eventually(async || match members.granted().await.ok_or("no member leads")? {
        current if current == leader => Ok(()),
        current => command(members, current, &["handoff", "--to", members.name(leader)]).await,
    })
    .await?;
    members.reach(members.height().await + BLOCKS_PER_STEP).await;
    clients.progress().await
}

/// Kills all members but one. That member must then neither acknowledge nor read from its own state.
async fn check_without_quorum(cluster: &mut EthCluster, checks: &Checks) {
    for number in 1..MEMBERS {
        cluster.members.kill(number).await;
    }
    let raw = Key::of(users::SPARE).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 21_000,
        max_fee_per_gas: 1_000_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: TxKind::Call(Address::ZERO),
        ..TxEip1559::default()
    });
    for (promise, method, params) in [
        ("a minority acknowledges nothing", "eth_sendRawTransaction", json!([raw])),
        ("a minority answers no read", "eth_blockNumber", json!([])),
    ] {
        let reply = cluster.eth[0].ask(method, params).await;
        println!("{method} without a quorum: {reply:?}");
        // Code zero means that the member has not replied at all.
        checks.check(promise, reply.as_ref().is_err_and(|error| error.code != 0), || format!("{reply:?}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the last release; scripts/upgrade.sh builds one and runs this"]
async fn an_ethereum_cluster_upgrades_under_load() {
    let old =
        PathBuf::from(std::env::var_os("BATON_OLD").expect("BATON_OLD names the last release's binary"));
    let wish = Wish { program: Some(old), ..Wish::of(MEMBERS, &BLOCK_TIMES) };
    let mut cluster = EthCluster::start(wish, &users::genesis(), &[]).await;
    for number in 0..MEMBERS {
        shows_features(&cluster.members, number).await.expect("the old release has both features");
    }
    let checks = Checks::default();
    let clients = Clients::new(&cluster.eth, &checks);
    let (users, readers) = (Users::start(&clients), Readers::start(&clients));
    checks.record(SERVED, run_under(&cluster.members, 0, &clients).await);
    for number in 0..MEMBERS {
        upgrade(&mut cluster, number).await.expect("a member is upgraded");
        let members = &cluster.members;
        checks.record("both features stay active", shows_features(members, number).await);
        for leader in [(number + 1) % MEMBERS, number] {
            checks.record(SERVED, run_under(members, leader, &clients).await);
        }
        println!("n{number} is upgraded; {} acknowledged", clients.all_acknowledged());
    }
    readers::finish(&clients, users, readers).await;
    check_without_quorum(&mut cluster, &checks).await;
    checks.conclude();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the last release; scripts/upgrade.sh builds one and runs this"]
async fn a_cluster_with_former_defaults_upgrades_under_load() {
    let old =
        PathBuf::from(std::env::var_os("BATON_OLD").expect("BATON_OLD names the last release's binary"));
    let wish = Wish { program: Some(old), ..Wish::of(MEMBERS, &BLOCK_TIMES) };
    let mut cluster = EthCluster::new(wish, &users::genesis(), &[]).await;
    former_defaults::restore(&cluster.members);
    cluster.start_all().await;
    for number in 0..MEMBERS {
        former_defaults::await_modes(&cluster.members, number, "local", "local").await;
    }
    let checks = Checks::default();
    let clients = Clients::new(&cluster.eth, &checks);
    let users = Users::start(&clients);
    checks.record(SERVED, run_under(&cluster.members, 0, &clients).await);
    for number in 0..MEMBERS {
        upgrade(&mut cluster, number).await.expect("a member is upgraded");
        let members = &cluster.members;
        checks.record("an upgraded member has both features", shows_features(members, number).await);
        for leader in [(number + 1) % MEMBERS, number] {
            checks.record(SERVED, run_under(members, leader, &clients).await);
        }
    }
    // An old member answers from its own state, so the readers' promises hold only from here on.
    let readers = Readers::start(&clients);
    for leader in 0..MEMBERS {
        checks.record(SERVED, run_under(&cluster.members, leader, &clients).await);
    }
    readers::finish(&clients, users, readers).await;
    check_without_quorum(&mut cluster, &checks).await;
    checks.conclude();
}
