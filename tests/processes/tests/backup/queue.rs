//! Lists, exports, imports and drops queued transactions, and merges the queues of surviving members.

use alloy_primitives::{hex, keccak256};
use baton_base::genesis;
use baton_evm_engine::dev::Key;
use baton_messages::types::Tx;
use baton_runtime::place::open_options;
use baton_storage::Store;

use super::ethereum::{cluster, mined, transfer};
use super::*;

/// Returns one field of each transaction in a command's JSON.
fn each(answer: &Value, field: &str) -> Vec<Value> {
    answer["txs"].as_array().expect("a list").iter().map(|tx| tx[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_manages_a_shared_ethereum_queue() {
    let (mut cluster, directory) = (cluster().await, tempfile::tempdir().expect("a temporary directory"));
    cluster.pause().await;
    let leader = cluster.leader().await.0;
    let (follower, file) = ((leader + 1) % 3, directory.path().join("queue.txt"));
    let [home, other] = [leader, follower].map(|number| cluster.members.home(number).root().to_owned());
    let txs = [transfer(0, 0), transfer(0, 1), transfer(1, 0)];
    let hashes = txs.each_ref().map(|tx| keccak256(tx).to_string());
    for tx in &txs {
        cluster.eth[follower].get("eth_sendRawTransaction", json!([tx])).await;
    }

    let page = run_in(&home, 0, &["queue", "list", "--json", "--limit=2"]).await.json();
    assert_eq!(
        (each(&page, "hash"), each(&page, "nonce")),
        (vec![json!(hashes[0]), json!(hashes[1])], vec![json!(0), json!(1)])
    );
    let rest = run_in(&home, 0, &["queue", "list", "--json", "--from", page["next"].as_str().expect("more")])
        .await
        .json();
    assert_eq!((each(&rest, "sender"), &rest["next"]), (vec![json!(Key::of(1).address())], &Value::Null));
    run_in(&home, 0, &["queue", "export", show(&file)]).await.reports("exported 3");
    run_in(&home, 64, &["queue", "export", show(&file)]).await.reports("exists");

    run_in(&other, 75, &["queue", "drop", &hashes[2]]).await.reports(cluster.members.name(leader));
    let dropped =
        run_in(&home, 1, &["queue", "drop", &hashes[2], &"00".repeat(32), "--reason=spam", "--json"]).await;
    assert_eq!(each(&dropped.json(), "outcome"), ["dropped", "unknown"]);
    for eth in [&cluster.eth[leader], &cluster.eth[follower]] {
        let has_fate = || async {
            let status = eth.get("baton_getTransactionStatus", json!([hashes[2]])).await;
            status["status"] == "dropped" && status["reason"] == "dropped by an operator: spam"
        };
        cluster.members.until("the fate", has_fate).await;
    }
    let status = cluster.eth[leader].get("baton_getTransactionStatus", json!([hashes[2]])).await;
    assert_eq!(status["cause"], "operator");
    let audit = fs::read_to_string(cluster.members.home(leader).events()).expect("an audit log");
    assert!(
        audit.contains(dropped.json()["txs"][0]["id"].as_str().expect("an id"))
            && audit.contains("1 dropped")
    );
    let sender = Key::of(0).address().to_string();
    run_in(&home, 0, &["queue", "drop", "--sender", &sender]).await.reports("2 dropped");
    assert!(each(&run_in(&home, 0, &["queue", "list", "--json"]).await.json(), "hash").is_empty());

    // The file was edited on Windows, and got a typing error and a transfer without funds.
    let saved = fs::read_to_string(&file).expect("an export")
        + &format!("\n0x12z\n{}\n", hex::encode(transfer(9, 0)));
    fs::write(&file, format!("\u{feff}{}", saved.replace('\n', "\r\n"))).expect("a file is written");
    let imported = run_in(&home, 1, &["queue", "import", show(&file), "--json"]).await.json();
    assert_eq!(
        each(&imported, "outcome"),
        ["queued", "queued", "queued", "refused", "refused"],
        "{imported}"
    );
    assert_eq!(each(&imported, "line"), [3, 4, 5, 7, 8]);
    assert!(
        imported["txs"][4]["reason"].as_str().is_some_and(|reason| reason.contains("insufficient funds"))
    );

    cluster.members.kill(leader).await;
    let stopped = run_in(&home, 0, &["queue", "list", "--json", "--sender", &sender]).await.json();
    assert_eq!(each(&stopped, "hash"), [json!(hashes[0]), json!(hashes[1])]);
    assert!(run_in(&home, 0, &["queue", "export"]).await.out.contains(&txs[2].to_string()));
    run_in(&home, 75, &["queue", "import", show(&file)]).await.reports("no running node");
    cluster.members.start(leader, &[]);
    cluster.resume().await;
    for tx in &txs {
        mined(&cluster.members, &cluster.eth[follower], tx).await;
    }
}

/// Fills the local queue of a stopped member, as local acknowledgements in 0.6.0 did. No other disk has them.
async fn accept_alone(members: &Members, number: usize, txs: &[String]) {
    let home = members.home(number);
    let genesis = genesis::load(&home.genesis()).expect("a genesis");
    let store = Store::open(open_options(home, &genesis)).expect("the member has stopped");
    let txs = txs.iter().map(|text| Tx(text.clone().into())).collect();
    store.queue().append(txs, store.reader().tip().height).await.expect("the disk works");
    store.close();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_reports_and_merges_the_queues_of_other_disks() {
    let mut members = Members::new(three_members(&[])).await;
    members.start_all().await;
    members.reach_everywhere(1).await;
    let left = members.leader().await;
    let other = (left + 1) % 3;
    members.kill(other).await;
    // The killed member's log can be ahead of the tip in a cached status.
    members.reach_everywhere(members.height_of(left).await + 4).await;
    let shown = members.height_of(left).await.to_string();
    members.kill((left + 2) % 3).await;
    members.kill(left).await;
    // One transaction is longer than other requests to the admin socket may be, and one is on both disks.
    let txs: Vec<_> =
        (0..106).map(|key| format!("k{key}={}", "v".repeat(if key == 50 { 100_000 } else { 1 }))).collect();
    accept_alone(&members, left, &txs[..2]).await;
    accept_alone(&members, other, &txs[1..]).await;

    let [home, disk] = [left, other].map(|number| members.home(number).root().to_owned());
    run_in(&home, 64, &["recover"]).await.reports("2 queued transactions").reports("--merge HOME");
    run_in(&home, 64, &["recover", "--merge", show(&disk)]).await.reports("has 104 more");
    run_in(&home, 64, &["recover", "--merge", show(&home)]).await.reports("being recovered");
    let wrong_member = ["recover", "--at=1", "--others-are-gone", "--da.address=", "--merge", show(&home)];
    run_in(&disk, 78, &wrong_member).await.reports("a disk in --merge has block");
    let recovered =
        run_in(&home, 0, &["recover", "--at", &shown, "--others-are-gone", "--merge", show(&disk)]).await;
    assert!(recovered.out.contains("106 queued transactions"), "{recovered:?}");
    let export = disk.join("export");
    run_in(&disk, 0, &["queue", "export", show(&export)]).await.reports("exported 105");

    members.start(left, &[]);
    members.leader().await;
    members.drain().await;
    run_in(&home, 0, &["queue", "import", show(&export)]).await.reports("105 committed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgraded_member_keeps_its_local_queue() {
    let mut members = Members::new(three_members(&["--sequencer.acknowledge=local"])).await;
    members.start_all().await;
    members.reach_everywhere(1).await;
    for number in 0..3 {
        members.kill(number).await;
    }
    for number in 0..3 {
        accept_alone(&members, number, &[format!("k{number}=v")]).await;
    }
    members.start_all().await;
    for number in 0..3 {
        let url = format!("{}/kv?key=k{number}", members.kv_url(0));
        let is_executed =
            || async { sim::process::http_get(&url).await.is_ok_and(|reply| reply.status() == 200) };
        members.until("the queued transaction", is_executed).await;
        let is_eligible =
            || async { members.complete_status(number).await["supervisor"]["eligible"] == true };
        members.until("eligibility", is_eligible).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_setting_lets_a_member_acknowledge_from_one_disk() {
    let former = ["--sequencer.acknowledge=local", "--engine.kv_pool=true"];
    let mut members = Members::new(three_members(&former)).await;
    members.start_all().await;
    members.reach_everywhere(1).await;
    let leader = members.leader().await;
    let follower = (leader + 1) % 3;
    let url = format!("{}/tx?wait=accepted", members.kv_url(follower));
    let post = async |tx: &'static str| {
        sim::process::http_client().post(&url).body(tx).send().await.expect("it answers").status()
    };
    members.until("an acknowledgement", || async { post("shared=1").await.is_success() }).await;
    members.kill(leader).await;
    members.kill((leader + 2) % 3).await;
    assert_eq!(post("alone=1").await, 503);
    assert_eq!(members.complete_status(follower).await["queue"]["acknowledge"], "quorum");
}
