//! Tests memory use under overload with a short run of `scripts/soak.sh`.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use sim::process::{baton, free_ports};
use tokio::process::Command;
use tokio::time::timeout;

/// Runs the script with a small queue and replay window, which fill up within seconds.
async fn soak(settings: &[(&str, &str)]) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/soak.sh");
    let port = free_ports(14).to_string();
    let mut command = Command::new(script);
    command.env("BATON_BIN", baton()).env("SOAK_PORT", port);
    command.env("BATON_QUEUE_MAX_TXS", "5000").env("BATON_SEQUENCER_REPLAY_WINDOW", "100");
    command.envs(settings.iter().copied()).kill_on_drop(true);
    let output = timeout(Duration::from_secs(900), command.output()).await;
    let output = output.expect("it ends by itself").expect("the script can be started");
    println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    output
}

#[tokio::test]
async fn memory_does_not_grow_under_overload() {
    // A block holds only ten transactions, so even the slowest machine can send more than the node can
    // include.
    //
    // Growing caches and write buffers look like a leak, so they must be full before the memory baseline is
    // measured. The transactions are large, so that the node writes 80 MB by then.
    let load = [("SOAK_BLOCK_BYTES", "200000"), ("SOAK_TX_BYTES", "20000"), ("SOAK_TIMES", "3")];
    let window = [
        ("SOAK_SECONDS", "40"),
        ("SOAK_BASE", "20"),
        ("SOAK_EVERY", "2"),
        ("SOAK_PERCENT", "125"),
        ("SOAK_QUEUE_BYTES", "4194304"),
    ];
    assert!(soak(&[load.as_slice(), &window].concat()).await.status.success());
}

#[tokio::test]
async fn the_soak_run_fails_if_memory_exceeds_the_ceiling() {
    let output =
        soak(&[("SOAK_SECONDS", "4"), ("SOAK_BASE", "2"), ("SOAK_EVERY", "1"), ("SOAK_CEILING", "1")]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("above the ceiling"));
}
