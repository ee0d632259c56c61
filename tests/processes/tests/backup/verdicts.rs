//! Tests the verdicts of the checks and of a start on particular faults (P14).

use sim::process::{free_ports, last_line};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::agreement::{contents, damage_before_copy, ethereum_site};
use super::files::copy;
use super::*;

fn edit(path: &Path, change: impl FnOnce(&mut Value)) {
    let mut file = serde_json::from_slice(&fs::read(path).expect("a file")).expect("JSON");
    change(&mut file);
    fs::write(path, file.to_string()).expect("it can be changed");
}

async fn doctor_fails(home: &Path, flags: &[&str], check: &str, words: &str) {
    let report = run_in(home, 78, &[&["doctor", "--json"], flags].concat()).await.json();
    let is_expected = |finding: &Value| {
        finding["check"] == check
            && finding["level"] == "failure"
            && finding["found"].to_string().contains(words)
    };
    assert!(report["findings"].as_array().expect("a list").iter().any(is_expected), "{report:#}");
}

#[tokio::test]
async fn checks_beside_a_node_refuse_what_its_restart_would() {
    let site = ethereum_site().await;
    let (home, node) = (site.home.root(), site.started().await);
    site.until("blocks", || async { site.height().await > 2 }).await;
    run_in(home, 0, &["config", "check"]).await;
    run_in(home, 78, &["config", "check", "--engine.kind=kv"]).await.reports("began with evm");
    run_in(home, 78, &["config", "check", "--node.aggregator=false"]).await.reports("produces blocks");
    edit(&home.join("config/eth-genesis.json"), |file| {
        file["config"]["evolve"]["contractSizeLimit"] = json!(131_072)
    });
    let checked = run_in(home, 78, &["config", "check"]).await;
    doctor_fails(home, &[], "settings", "eth-genesis.json").await;
    assert_eq!(node.terminate().await, Some(0));
    assert_eq!(site.command("start", &[]).await, Some(78));
    checked.reports(&last_line(&site.log()));
}

#[tokio::test]
async fn doctor_refuses_an_old_guard_and_an_old_store() {
    let site = Site::new(&FAST).await;
    let (home, old) = (site.home.root(), site.log().with_file_name("old"));
    site.generate(3, 0, 0).await;
    copy(home, &old);
    let node = site.started().await;
    site.until("blocks", || async { site.height().await > 8 }).await;
    assert_eq!(node.terminate().await, Some(0));
    let old_guard = fs::read(old.join("config/guard")).expect("a guard");
    copy(&site.home.guard(), &old.join("config/guard"));
    fs::write(site.home.guard(), old_guard).expect("it can be changed");
    doctor_fails(home, &[], "guard", "the guard is an old copy").await;
    doctor_fails(&old, &[], "guard", "the store is an old copy").await;
}

#[tokio::test]
async fn doctor_refuses_a_da_node_that_serves_no_blocks() {
    let site = Site::new(&FAST).await;
    site.empty_da_block().await;
    let head = site.da_call("header.NetworkHead", json!([])).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = format!("--da.address=http://{}", listener.local_addr().expect("it is bound"));
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut received = vec![];
            while stream.read_buf(&mut received).await.is_ok_and(|count| count > 0) {
                let body = received.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
                let Ok(request) = serde_json::from_slice::<Value>(body) else { continue };
                let mut reply = json!({"jsonrpc": "2.0", "id": request["id"]});
                if request["method"] == "header.NetworkHead" {
                    reply["result"] = head.clone();
                } else {
                    reply["error"] = json!({"code": 1, "message": "header: syncing in progress"});
                }
                let reply = format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{reply}");
                stream.write_all(reply.as_bytes()).await.expect("the client waits");
                break;
            }
        }
    });
    doctor_fails(site.home.root(), &[&address], "da", "does not serve that block").await;
}

#[tokio::test]
async fn a_backup_of_a_damaged_state_is_refused() {
    let site = Site::new(&FAST).await;
    site.generate(1, 4_000, 0).await;
    let [backup, second] = ["backup", "second"].map(|name| site.log().with_file_name(name));
    run_in(site.home.root(), 0, &["backup", "create", show(&backup)]).await;
    let mut files = contents(&backup).into_iter();
    let state = files.find(|(path, bytes)| {
        show(path).ends_with(".sst") && bytes.windows(8).any(|name| name == b"kv_state")
    });
    let (table, mut bytes) = state.expect("a table with state");
    let at = bytes.len() / 5;
    bytes[at] ^= 1;
    damage_before_copy(&backup, &table, &bytes);
    run(70, &["backup", "verify", show(&backup)]).await.reports("checksum");
    copy(&table, &site.home.store());
    run_in(site.home.root(), 70, &["backup", "create", show(&second)]).await.reports("checksum");
}

#[tokio::test]
async fn only_the_operator_gives_up_accepted_transactions() {
    let site = Site::new(&FAST).await;
    let (home, node) = (site.home.root(), site.started().await);
    run_out(&site).await;
    for tx in ["kept=1", "lost=1"] {
        assert!(site.post(tx, "accepted").await.0 < 300);
    }
    node.kill().await;
    for (path, mut bytes) in contents(&site.home.store()) {
        if let Some(at) = bytes.windows(6).position(|tx| tx == b"lost=1") {
            bytes[at] ^= 1;
            fs::write(path, bytes).expect("it can be changed");
        }
    }
    let mark = site.home.store().join("SYNCED");
    for command in [&["start"][..], &["start"], &["config", "check"]] {
        run_in(home, 70, command).await.reports(show(&mark));
    }
    fs::remove_file(mark).expect("it exists");
    let _node = site.start(&[]);
    let resume = ["resume", "--home", show(home)];
    site.until("the transaction before the damage", || async {
        tokio::process::Command::new(baton()).args(resume).output().await.expect("the program runs");
        site.kv_has("kept").await
    })
    .await;
    assert!(!site.kv_has("lost").await);
}

#[tokio::test]
async fn a_full_node_accepts_only_a_harmless_new_genesis() {
    let site = Site::new(&FAST).await;
    let _sequencer = site.started().await;
    let [home, backup] = ["full", "backup"].map(|name| site.log().with_file_name(name));
    let rpc = format!("127.0.0.1:{}", free_ports(1));
    let init = format!(
        "init --node.aggregator=false --genesis {} --da.address {} --rpc.address {rpc} --kv.listen= --p2p.listen_address= \
         --da.namespace chaos-headers --da.data_namespace chaos-data --da.block_time 500ms",
        show(&site.home.genesis()),
        site.da_url()
    );
    run_in(&home, 0, &Vec::from_iter(init.split(' '))).await;
    let (genesis, old) = (home.join("config/genesis.json"), site.genesis().da_epoch_forced_inclusion);
    edit(&genesis, |file| file["da_epoch_forced_inclusion"] = json!(7));
    let node = start(&home, &site.log());
    let height = || async {
        sim::process::http_get(format!("http://{rpc}/status")).await.ok()?.json::<Value>().await.ok()?["tip"]
            ["height"]
            .as_u64()
    };
    site.until("a followed block", || async { height().await > Some(0) }).await;
    assert_eq!(node.terminate().await, Some(0));
    run_in(&home, 0, &["backup", "create", show(&backup)]).await;
    run(0, &["backup", "verify", show(&backup)]).await;

    let refused = run_in(&home, 78, &["start", "--da.forced_inclusion_namespace=forced"]).await;
    refused.reports("da_epoch_forced_inclusion 7").reports(&format!("da_epoch_forced_inclusion {old}"));
    edit(&genesis, |file| file["initial_height"] = json!(5));
    run_in(&home, 78, &["start"]).await.reports("initial_height 5").reports("initial_height 1");
}
