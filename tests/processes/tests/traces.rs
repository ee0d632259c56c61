//! Tests the export of OpenTelemetry spans.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind};
use baton_evm_engine::dev::Key;
use baton_messages::types::Hash;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Child, EthCluster, Members, Wish, free_ports, quantity};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// A collector that writes each request as a line of JSON. The fake one requires an API key.
struct Collector {
    address: String,
    file: PathBuf,
    directory: TempDir,
    _process: Option<Child>,
}

impl Collector {
    fn unstarted() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let (address, file) = (format!("127.0.0.1:{}", free_ports(1)), directory.path().join("spans"));
        Self { address, file, directory, _process: None }
    }

    fn real(program: &Path) -> Self {
        let this = Self::unstarted();
        let config = json!({
            "receivers": { "otlp": { "protocols": { "http": { "endpoint": this.address } } } },
            "exporters": { "file": { "path": this.file } },
            "service": {
                "telemetry": { "metrics": { "level": "none" } },
                "pipelines": { "traces": { "receivers": ["otlp"], "exporters": ["file"] } },
            },
        });
        let [path, log] = ["config.yaml", "log"].map(|name| this.directory.path().join(name));
        std::fs::write(&path, config.to_string()).expect("a file is written");
        let process = Child::of(program, "otelcol", &[format!("--config={}", path.display())], &[], &log);
        Self { _process: Some(process), ..this }
    }

    async fn fake() -> Self {
        let this = Self::unstarted();
        this.serve(TcpListener::bind(&this.address).await.expect("a free port"));
        this
    }

    fn serve(&self, listener: TcpListener) {
        let mut file = std::fs::File::create(&self.file).expect("a file");
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A node may have given up its request.
                let _ = receive(BufReader::new(stream), &mut file).await;
            }
        });
    }

    fn wish(&self, members: usize, rate: f64) -> Wish {
        let mut wish = Wish::of(members, &CALM_FLAGS);
        wish.flags.extend([
            "--instrumentation.tracing=true".to_owned(),
            format!("--instrumentation.tracing_endpoint={}", self.address),
            format!("--instrumentation.tracing_sample_rate={rate}"),
            "--instrumentation.tracing_service_name=rollup".to_owned(),
        ]);
        wish.env.push(("OTEL_EXPORTER_OTLP_HEADERS".to_owned(), "x-api-key=made%20up".to_owned()));
        wish
    }

    /// Returns all spans, each with its node's name in `node`.
    fn spans(&self) -> Vec<Value> {
        let (text, mut spans) = (std::fs::read_to_string(&self.file).unwrap_or_default(), vec![]);
        for request in text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let batch = &request["resourceSpans"][0];
            assert_eq!(attribute(&batch["resource"], "service.name"), "rollup");
            for mut span in batch["scopeSpans"][0]["spans"].as_array().expect("spans").iter().cloned() {
                span["node"] = attribute(&batch["resource"], "service.instance.id");
                spans.push(span);
            }
        }
        spans
    }

    /// Waits until the trace of `subject` has these steps on these members. The first must be the parent of the others.
    async fn trace(&self, members: &Members, subject: &[u8], steps: &[(&str, usize)]) -> Vec<Value> {
        let (id, mut found) = (trace_id(subject), vec![]);
        for (name, member) in steps {
            let is_step = |span: &Value| {
                span["traceId"] == id && span["name"] == *name && span["node"] == members.name(*member)
            };
            members.until(name, || async { self.spans().iter().any(is_step) }).await;
            found.extend(self.spans().into_iter().find(is_step));
        }
        assert_eq!(found[0]["parentSpanId"].as_str().unwrap_or_default(), "");
        assert!(found[1..].iter().all(|span| span["parentSpanId"] == found[0]["spanId"]), "{found:?}");
        found
    }
}

async fn receive(mut stream: BufReader<TcpStream>, file: &mut impl std::io::Write) -> std::io::Result<()> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let Some(length) = length.filter(|_| head.starts_with("POST /v1/traces ")) else { return Ok(()) };
    let mut line = vec![b'\n'; length + 1_usize];
    stream.read_exact(&mut line[..length]).await?;
    if !head.contains("\r\nx-api-key: made up\r\n") {
        return stream.write_all(b"HTTP/1.1 401 Unauthorized\r\nconnection: close\r\n\r\n").await;
    }
    file.write_all(&line)?;
    stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await
}

fn trace_id(subject: &[u8]) -> String {
    hex::encode(&Hash::of(subject).0[..16])
}

fn attribute(of: &Value, key: &str) -> Value {
    let found = of["attributes"].as_array().into_iter().flatten().find(|it| it["key"] == key);
    found.expect(key)["value"]["stringValue"].clone()
}

fn assert_ordered(earlier: &Value, later: &Value) {
    assert!(earlier["endTimeUnixNano"].as_str() < later["endTimeUnixNano"].as_str(), "{earlier} {later}");
}

async fn post(members: &Members, path: &str, body: String) {
    let client = baton_ports::http::bare().no_proxy().build().expect("a client");
    let request = || client.post(format!("{}{path}", members.kv_url(0))).body(body.clone()).send();
    members.until(path, || async { request().await.is_ok_and(|reply| reply.status().is_success()) }).await;
}

async fn is_logged(members: &Members, text: &str) -> bool {
    std::fs::read_to_string(members.log(0)).is_ok_and(|log| log.contains(text))
}

async fn follow_three_traces(collector: Collector) {
    let genesis = EthCluster::genesis([Key::of(0).address()]);
    let mut cluster = EthCluster::start(collector.wish(3, 1.0), &genesis, &[]).await;
    cluster.members.until("the collector", || async { !collector.spans().is_empty() }).await;
    let leader = cluster.leader().await.0;
    let (entry, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let raw = Key::of(0).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 21_000,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: TxKind::Call(Address::ZERO),
        ..TxEip1559::default()
    });
    let receipt = cluster.eth[entry].get("eth_sendRawTransactionSync", json!([raw])).await;
    let steps = [
        ("transaction", leader),
        ("tx.submit", entry),
        ("tx.receipt", entry),
        ("tx.relay", entry),
        ("tx.accept", leader),
        ("tx.execute", third),
    ];
    let spans = collector.trace(&cluster.members, &raw, &steps).await;
    assert_eq!(attribute(&spans[1], "eth.hash"), receipt["transactionHash"]);
    assert_ordered(&spans[1], &spans[2]);

    let block = format!("chaos/block/{}", quantity::<u64>(&receipt["blockNumber"]));
    let steps = ["block", "block.build", "block.replicate", "block.sign", "da.submit", "da.included"];
    let steps = [&steps.map(|name| (name, leader))[..], &[("block.execute", third)]].concat();
    let spans = collector.trace(&cluster.members, block.as_bytes(), &steps).await;
    assert_ordered(&spans[1], &spans[5]);

    cluster.members.kill(leader).await;
    let (next, term) = cluster.leader().await;
    let steps = ["failover", "failover.detect", "failover.elect", "failover.grant", "failover.first_block"];
    let steps =
        [&steps.map(|name| (name, next))[..], &[("failover.first_block", 3 - leader - next)]].concat();
    let spans = collector.trace(&cluster.members, format!("chaos/failover/{term}").as_bytes(), &steps).await;
    assert_eq!(attribute(&spans[0], "cause"), "lost");
    assert_ordered(&spans[1], &spans[4]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traces_follow_a_transaction_a_block_and_a_failover() {
    follow_three_traces(Collector::fake().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_real_collector_accepts_the_traces() {
    match std::env::var_os("BATON_OTELCOL") {
        Some(program) => follow_three_traces(Collector::real(program.as_ref())).await,
        None => sim::skip("a_real_collector_accepts_the_traces", "otelcol", "BATON_OTELCOL is not set"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_sample_the_same_transactions_at_any_log_level() {
    let collector = Collector::fake().await;
    let mut members = Members::new(collector.wish(3, 0.25)).await;
    members.start_all().await;
    assert_eq!(members.command(1, &["log-level", "off"]).await.0, Some(0));
    let txs: Vec<String> = (0..200).map(|number| format!("k{number}=v")).collect();
    post(&members, "/tx/batch", txs.join("\n")).await;
    let expected: BTreeSet<String> =
        txs.iter().map(|tx| trace_id(tx.as_bytes())).filter(|id| &id[24..] < "4").collect();
    assert!((30..70).contains(&expected.len()));
    for member in 0..3 {
        let sampled = || -> BTreeSet<String> {
            let spans = collector
                .spans()
                .into_iter()
                .filter(|span| span["name"] == "tx.execute" && span["node"] == members.name(member));
            spans.filter_map(|span| span["traceId"].as_str().map(str::to_owned)).collect()
        };
        members.until("the sample", || async { sampled().is_superset(&expected) }).await;
        assert_eq!(sampled(), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_collector_costs_only_spans() {
    let collector = Collector::unstarted();
    let _hung = TcpListener::bind(&collector.address).await.unwrap();
    let mut members = Members::new(collector.wish(1, 1.0)).await;
    members.start_all().await;
    // Twice the queue's size in spans. A node that waited for room would need minutes.
    for batch in 0..11 {
        let txs: Vec<String> = (0..1_000).map(|number| format!("k{number}={batch}")).collect();
        post(&members, "/tx/batch", txs.join("\n")).await;
    }
    post(&members, "/tx?wait=executed", "last=1".to_owned()).await;
    members.until("a warning", || is_logged(&members, "the collector does not reply")).await;
    members.terminate(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_export_resumes_when_the_collector_starts() {
    let collector = Collector::unstarted();
    let mut members = Members::new(collector.wish(1, 1.0)).await;
    members.start_all().await;
    members.until("a warning", || is_logged(&members, "dropped spans")).await;
    collector.serve(TcpListener::bind(&collector.address).await.unwrap());
    post(&members, "/tx?wait=executed", "a=1".to_owned()).await;
    collector.trace(&members, b"a=1", &[("transaction", 0), ("tx.accept", 0), ("tx.receipt", 0)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_endpoint_does_not_prevent_the_start() {
    let collector = Collector { address: "grpc://127.0.0.1".to_owned(), ..Collector::unstarted() };
    let mut members = Members::new(collector.wish(1, 1.0)).await;
    members.start_all().await;
    members.reach(2).await;
    members.until("a warning", || is_logged(&members, "must be host:port or an HTTP URL")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collector_gets_the_api_key_from_the_environment() {
    let collector = Collector::fake().await;
    let mut members = Members::new(collector.wish(1, 1.0)).await;
    members.start(0, &[("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "x-api-key=revoked-key".to_owned())]);
    members.until("a warning", || is_logged(&members, "check OTEL_EXPORTER_OTLP_HEADERS")).await;
    assert!(collector.spans().is_empty() && !is_logged(&members, "revoked-key").await);
    members.kill(0).await;
    members.start(0, &[]);
    members.until("a span", || async { !collector.spans().is_empty() }).await;
}
