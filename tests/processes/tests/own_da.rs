//! Tests the node of `docs/extend/actors.md`, which has its own DA layer and a swapped executor.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use sim::process::{Child, Follower, PATIENCE, baton, free_ports, http_client};

fn example() -> PathBuf {
    let programs = option_env!("CI_PROGRAMS_DIR").map_or_else(|| baton().with_file_name(""), PathBuf::from);
    programs.join("examples/own_da")
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

async fn exit_code(program: &Path, line: &str, log: &Path) -> Option<i32> {
    Child::of(program, line, &words(line), &[], log).ended(PATIENCE).await?.code()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_and_commands_use_the_programs_da_layer() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (root, port) = (directory.path(), free_ports(2));
    let (log, passphrase) = (root.join("log"), root.join("passphrase"));
    let logged = || fs::read_to_string(&log).expect("there is a log");
    fs::create_dir(root.join("da")).expect("a new directory");
    fs::write(&passphrase, "a passphrase for tests").expect("a new file");
    fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).expect("the file is ours");
    let da = format!("file://{}/da", root.display());
    let home = format!("--home {0}/node --signer.passphrase_file {0}/passphrase", root.display());
    let init = format!(
        "init {home} --insecure-fast-kdf --da.address {da} --da.namespace headers --da.data_namespace data \
         --da.batching_strategy immediate --da.block_time 500ms --node.block_time 100ms --p2p.listen_address= \
         --rpc.address 127.0.0.1:{port} --kv.listen 127.0.0.1:{}",
        port + 1
    );
    assert_eq!(exit_code(&baton(), &init, &log).await, Some(78), "Celestia has no such address");
    assert_eq!(exit_code(&example(), &init, &log).await, Some(0), "{}", logged());

    // The full node has no peer, so its blocks come from the directory.
    let flags = ["--da.block_time", "500ms"];
    let genesis = root.join("node/config/genesis.json");
    let place =
        [("--da.address", da.as_str()), ("--da.namespace", "headers"), ("--da.data_namespace", "data")];
    let mut full_node = Follower::init(&example(), &genesis, &place, &flags).await;
    full_node.start();
    // After `kill -9`, the sequencer confirms its last block on that layer.
    for run in 1..=2 {
        let node = Child::of(&example(), "node", &words(&format!("start {home}")), &[], &log);
        let url = format!("http://127.0.0.1:{}/tx?wait=executed", port + 1);
        let is_executed = || async {
            let reply = http_client().post(&url).body(format!("run={run}")).send().await;
            reply.is_ok_and(|reply| reply.status().is_success())
        };
        full_node.until("a transaction on the sequencer", is_executed).await;
        full_node.execute(1).await;
        let has_value = || async { full_node.kv("/kv?key=run").await == (200, run.to_string()) };
        full_node.until("the transaction", has_value).await;
        assert!(logged().matches("my executor starts").count() >= run, "{}", logged());
        node.kill().await;
    }
    full_node.terminate().await;

    exit_code(&example(), &format!("doctor {home}"), &log).await;
    assert!(logged().contains("is at DA height"), "{}", logged());
}
