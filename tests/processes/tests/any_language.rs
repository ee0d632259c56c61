//! Tests a cluster with the example engines of `docs/extend/any-language.md`, built as the guide describes.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sim::process::{CALM_FLAGS, Counter, Members, Wish};
use sim::skip;
use tokio::time::sleep;

/// Number of times that the leader is killed together with its engine.
const ROUNDS: usize = 2;
/// Number of concurrent clients.
const CLIENTS: u64 = 4;

/// Three members, each with its own engine process.
struct Rig {
    members: Members,
    engines: Vec<Counter>,
    _directory: tempfile::TempDir,
}

impl Rig {
    async fn new(program: PathBuf) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let log = |number: usize| directory.path().join(format!("engine{number}-log"));
        let engines: Vec<Counter> = (0..3).map(|number| Counter::start(&program, log(number))).collect();
        let flags = [
            "--engine.kind",
            "grpc",
            // A placeholder: each member's address is set below.
            "--engine.options",
            "http://127.0.0.1:1",
            "--evnode.node.block_time",
            "100ms",
        ];
        let mut members = Members::new(Wish::of(3, &[&flags[..], &CALM_FLAGS].concat())).await;
        for (number, engine) in engines.iter().enumerate() {
            members.set_flags(number, &["--engine.options", &engine.address()]);
        }
        members.start_all().await;
        Self { members, engines, _directory: directory }
    }

    /// Waits until every engine reports `sum`.
    async fn agree_on(&self, sum: u64) {
        self.members
            .until("engines that agree", || async {
                let mut sums = vec![];
                for engine in &self.engines {
                    sums.push(engine.state().await.map(|(_, sum)| sum));
                }
                sums == [Some(sum); 3]
            })
            .await;
    }
}

/// Posts numbers until `stop` is set, retrying each until a member commits it. Returns their sum.
async fn post(urls: Vec<String>, client: u64, stop: Arc<AtomicBool>) -> u64 {
    let http = baton_ports::http::bare().no_proxy().timeout(Duration::from_secs(10)).build();
    let (http, mut sum, mut number) = (http.expect("an HTTP client"), 0, client);
    while !stop.load(Ordering::Relaxed) {
        for url in urls.iter().cycle().skip(usize::try_from(number).expect("small")) {
            let sent = http.post(format!("{url}/tx?wait=committed")).body(number.to_string()).send().await;
            if sent.is_ok_and(|answer| answer.status().is_success()) {
                break;
            }
            sleep(Duration::from_millis(50)).await;
        }
        sum += number;
        number += CLIENTS;
    }
    sum
}

async fn survive(program: PathBuf) {
    let mut rig = Rig::new(program).await;
    let stop = Arc::new(AtomicBool::new(false));
    let clients: Vec<_> = (1..=CLIENTS)
        .map(|client| tokio::spawn(post(rig.members.kv_urls(), client, Arc::clone(&stop))))
        .collect();
    for _ in 0..ROUNDS {
        let leader = rig.members.leader().await;
        rig.members.kill(leader).await;
        rig.engines[leader].kill().await;
        let height = rig.members.height().await;
        rig.members.reach(height + 5).await;
        // The engine restarts with an empty state.
        rig.engines[leader].restart();
        rig.members.start(leader, &[]);
        rig.members
            .until("an engine that was filled again", || async {
                let at = rig.engines[leader].state().await;
                at.is_some_and(|(height, _)| height > 0)
                    && rig.members.height().await <= at.unwrap_or_default().0 + 2
            })
            .await;
    }
    // Kill the leader's engine, but not its node. Another member must take over, and no block may be lost.
    let leader = rig.members.leader().await;
    rig.engines[leader].kill().await;
    rig.members
        .until("another leader", || async {
            rig.members.granted().await.is_some_and(|other| other != leader)
        })
        .await;
    rig.engines[leader].restart();

    stop.store(true, Ordering::Relaxed);
    let mut sum = 0;
    for client in clients {
        sum += client.await.expect("it ends");
    }
    rig.agree_on(sum).await;
    println!("{ROUNDS} leaders killed with their engine, {} blocks, sum {sum}", rig.members.height().await);
    for number in 0..3 {
        rig.members.terminate(number).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_in_go_survives_its_node_and_itself() {
    match std::env::var_os("BATON_GO_ENGINE") {
        Some(program) => survive(program.into()).await,
        None => skip(
            "an_engine_in_go_survives_its_node_and_itself",
            "go-engine",
            "BATON_GO_ENGINE does not name the guide's engine (scripts/engines.sh go)",
        ),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_in_python_survives_its_node_and_itself() {
    match std::env::var_os("BATON_PYTHON_ENGINE") {
        Some(program) => survive(program.into()).await,
        None => skip(
            "an_engine_in_python_survives_its_node_and_itself",
            "python-engine",
            "BATON_PYTHON_ENGINE does not name the guide's engine (scripts/engines.sh python)",
        ),
    }
}
