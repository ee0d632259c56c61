//! Upgrades an Ethereum cluster from an earlier release, member by member and under load.
//!
//! If that release has the replicated queue and consistent reads, their promises must hold throughout. Otherwise each
//! upgraded member has both features switched on. They must wait for the last member, and then begin.

use std::path::PathBuf;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind};
use baton_evm_engine::dev::Key;
use baton_messages::command::SHARED_VERSION;
use serde_json::json;
use sim::process::{EthCluster, Members, Wish};

use super::checks::Checks;
use super::readers::{self, Readers};
use super::users::{self, Clients, Users};
use super::{BLOCK_TIMES, command, command_version, eventually, shared_version, wait_for};

const MEMBERS: usize = 3;

const NEW_SETTINGS: [&str; 2] = ["--sequencer.acknowledge=quorum", "--rpc.reads=consistent"];

/// The places in `/status` that show the two features, with their values before and after the activation.
const FEATURES: [(&str, [&str; 2]); 2] =
    [("/queue/acknowledge", ["awaiting_version", "quorum"]), ("/reads", ["awaiting_version", "consistent"])];

/// Number of blocks for which the clients run in each state of the cluster.
const BLOCKS_PER_STEP: u64 = 20;

const SERVED: &str = "users are served under an old and under a new leader";

#[derive(Clone, Copy, Debug)]
enum Stage {
    Waiting,
    Active,
}

/// Waits until a member's status shows both features in this stage.
async fn shows(members: &Members, number: usize, stage: Stage) -> Result<(), String> {
    eventually(async || {
        let status = members.status(number).await.unwrap_or_default();
        FEATURES.iter().try_for_each(|(place, values)| match status.pointer(place) {
            Some(value) if value == values[stage as usize] => Ok(()),
            value => Err(format!("{} has {value:?} at {place}", members.name(number))),
        })
    })
    .await
}

/// Restarts a member with the binary under test and the new settings, as in `docs/operate/by-hand.md`.
async fn upgrade(cluster: &mut EthCluster, number: usize) -> Result<(), String> {
    let (members, address) =
        (&mut cluster.members, format!("--eth.address={}", cluster.eth[number].server()));
    wait_for(members, number, "--can-stop").await?;
    members.terminate(number).await;
    members.set_program(number, None);
    members.set_flags(number, &[&[address.as_str()], &NEW_SETTINGS[..]].concat());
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
#[ignore = "needs an earlier release; scripts/upgrade.sh builds one and runs this"]
async fn an_ethereum_cluster_upgrades_under_load() {
    let old =
        PathBuf::from(std::env::var_os("BATON_OLD").expect("BATON_OLD names the earlier release's binary"));
    let version: Option<u8> = std::env::var("BATON_OLD_VERSION").ok().and_then(|text| text.parse().ok());
    if version.expect("BATON_OLD_VERSION is that release's command version") < SHARED_VERSION {
        features_begin(old).await;
    } else {
        features_hold(old).await;
    }
}

async fn features_hold(old: PathBuf) {
    let wish = Wish { program: Some(old), ..Wish::of(MEMBERS, &BLOCK_TIMES) };
    let mut cluster = EthCluster::start(wish, &users::genesis(), &NEW_SETTINGS).await;
    for number in 0..MEMBERS {
        shows(&cluster.members, number, Stage::Active).await.expect("the old release has both features");
    }
    let checks = Checks::default();
    let clients = Clients::new(&cluster.eth, &checks);
    let (users, readers) = (Users::start(&clients), Readers::start(&clients));
    checks.record(SERVED, run_under(&cluster.members, 0, &clients).await);
    for number in 0..MEMBERS {
        upgrade(&mut cluster, number).await.expect("a member is upgraded");
        let members = &cluster.members;
        checks.record("both features stay active", shows(members, number, Stage::Active).await);
        for leader in [(number + 1) % MEMBERS, number] {
            checks.record(SERVED, run_under(members, leader, &clients).await);
        }
        println!("n{number} is upgraded; {} acknowledged", clients.all_acknowledged());
    }
    readers::finish(&clients, users, readers).await;
    check_without_quorum(&mut cluster, &checks).await;
    checks.conclude();
}

async fn features_begin(old: PathBuf) {
    let wish = Wish { program: Some(old), later: 1, ..Wish::of(MEMBERS, &BLOCK_TIMES) };
    let (mut cluster, checks) = (EthCluster::start(wish, &users::genesis(), &[]).await, Checks::default());
    let clients = Clients::new(&cluster.eth[..MEMBERS], &checks);
    let users = Users::start(&clients);
    checks.record(SERVED, run_under(&cluster.members, 0, &clients).await);

    let last = MEMBERS - 1;
    for number in 0..last {
        upgrade(&mut cluster, number).await.expect("a member is upgraded");
        let members = &cluster.members;
        for leader in [last, number] {
            checks.record(SERVED, run_under(members, leader, &clients).await);
        }
        let version = command_version(members, number).await;
        let is_old = version.is_some_and(|version| version < SHARED_VERSION.into());
        checks.check("the version waits for the last member", is_old, || format!("{version:?} is active"));
        checks
            .record("the status shows that both features wait", shows(members, number, Stage::Waiting).await);
        println!("n{number} is upgraded; {} acknowledged", clients.all_acknowledged());
    }
    upgrade(&mut cluster, last).await.expect("the last member is upgraded");
    let members = &cluster.members;
    checks.record("the version is activated", shared_version(members).await);
    for number in 0..MEMBERS {
        checks.record(
            "the status shows that both features have begun",
            shows(members, number, Stage::Active).await,
        );
    }

    // A transaction that was acknowledged before the activation is on one member only, until it is forwarded.
    let before: Vec<u64> = (0..users::USERS).map(|user| clients.acknowledged(user)).collect();
    for (user, nonce) in (0..).zip(before) {
        let receipt = clients.insist("eth_getTransactionReceipt", json!([users::hash(user, nonce)])).await;
        checks.record("transactions from before the activation are mined", receipt.map(drop));
    }
    let readers = Readers::start(&clients);
    for leader in 0..MEMBERS {
        checks.record(SERVED, run_under(members, leader, &clients).await);
    }
    readers::finish(&clients, users, readers).await;
    cluster.members.start(MEMBERS, &[]);
    let is_refused = eventually(async || {
        let log = cluster.members.tail(MEMBERS);
        if log.contains("runs a release that cannot read log entries") { Ok(()) } else { Err(log) }
    });
    checks.record("a new member of the earlier release is refused with the reason", is_refused.await);
    check_without_quorum(&mut cluster, &checks).await;
    checks.conclude();
}
