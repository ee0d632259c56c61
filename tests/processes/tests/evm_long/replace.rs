//! Kills random members behind HAProxy, deletes their disks and replaces them, while clients use the one URL (P3, P12).

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use sim::process::{EthCluster, Haproxy, Members, Wish};
use tokio::time::{Instant, sleep};

use super::checks::Checks;
use super::readers::{self, Readers};
use super::users::{self, Clients, Users};
use super::{BLOCK_TIMES, command, eventually, shared_version, wait_for};

const MEMBERS: usize = 5;
const DEFAULT_KILLS: u64 = 50;

/// Snapshots are frequent, so that new members start from one and must fetch the history.
const SETTINGS: [&str; 3] =
    ["--eth.proxies=127.0.0.1", "--snapshot.interval=40", "--snapshot.join_blocks=20"];

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

/// Records the members that have ended by themselves. Returns whether all run.
fn all_run(members: &mut Members, checks: &Checks) -> bool {
    for number in 0..MEMBERS {
        let exit = members.reap(number);
        let evidence = || format!("{}: {exit:?}\n{}", members.name(number), members.tail(number));
        checks.check("no member exits", exit.is_none(), evidence);
    }
    (0..MEMBERS).all(|number| members.is_up(number))
}

/// Kills a member and replaces its machine. Returns once the next kill is safe: the new member votes, and has the
/// history that a later member may need from it.
async fn replace(members: &mut Members, victim: usize, name: &str) -> Result<(), String> {
    let old = members.name(victim).to_owned();
    members.kill(victim).await;
    members.replace_machine(victim, name, (victim + 1) % MEMBERS).await;
    members.start(victim, &[]);
    let members = &*members;
    eventually(async || {
        let leader = members.granted().await.ok_or("no member leads")?;
        command(members, leader, &["cluster", "replace", &old, name]).await
    })
    .await?;
    wait_for(members, victim, "--caught-up").await?;
    wait_for(members, victim, "--history").await
}

/// Checks that each member, asked directly, has the receipt that the first user was shown.
async fn check_first_receipt(cluster: &EthCluster, first: &Value, checks: &Checks) {
    for (number, member) in cluster.eth.iter().enumerate() {
        let receipt = member.ask("eth_getTransactionReceipt", json!([first["transactionHash"]])).await;
        let evidence = || format!("{} replies {receipt:?}", cluster.members.name(number));
        checks.check("every member serves the first receipt", receipt.as_ref() == Ok(first), evidence);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes and needs HAProxy; `make nightly` runs it"]
async fn one_url_survives_the_loss_of_every_disk() {
    let program = Haproxy::program().expect("this trial needs HAProxy");
    let (kills, seed) =
        (number("BATON_KILLS").unwrap_or(DEFAULT_KILLS), number("BATON_SEED").unwrap_or_else(rand::random));
    let (mut random, checks) = (StdRng::seed_from_u64(seed), Checks::default());
    let mut cluster = EthCluster::start(Wish::of(MEMBERS, &BLOCK_TIMES), &users::genesis(), &SETTINGS).await;
    shared_version(&cluster.members).await.expect("a new cluster activates its version");
    let proxy = Haproxy::start(&program, &cluster.eth).await;
    println!("URL: http://{}\n{kills} kills, BATON_SEED={seed}", proxy.eth.server());

    let clients = Clients::new(std::slice::from_ref(&proxy.eth), &checks);
    let (users, readers) = (Users::start(&clients), Readers::start(&clients));
    let first = clients.insist("eth_getTransactionReceipt", json!([users::hash(0, 0)])).await;
    let first = first.expect("the first transfer is mined");

    for kill in 1..=kills {
        // The pause moves the kill to a random moment between two blocks.
        sleep(Duration::from_millis(random.random_range(0..250))).await;
        let (members, victim, began) =
            (&mut cluster.members, random.random_range(0..MEMBERS), Instant::now());
        if !all_run(members, &checks) {
            break;
        }
        let role = if members.granted().await == Some(victim) { "leader" } else { "follower" };
        let (old, name) = (members.name(victim).to_owned(), format!("n{victim}-{kill}"));
        // After a failed replacement, further kills could take the quorum.
        if !checks.record("a dead member is replaced", replace(members, victim, &name).await)
            || !checks.record("users are served after a kill", clients.progress().await)
        {
            break;
        }
        let (took, acknowledged) = (began.elapsed(), clients.all_acknowledged());
        println!("kill {kill}: {name} replaced the {role} {old} in {took:.1?}; {acknowledged} acknowledged");
    }

    readers::finish(&clients, users, readers).await;
    check_first_receipt(&cluster, &first, &checks).await;
    all_run(&mut cluster.members, &checks);
    checks.conclude();
}
