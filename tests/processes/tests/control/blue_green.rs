//! Runs `contrib/blue-green.sh` on a host of its own, against a cluster under load.

use std::sync::Arc;
use std::time::Duration;

use sim::process::{Apart, CALM_FLAGS, Load, Namespaces};

use super::*;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../contrib/blue-green.sh");

/// `BATON_SLOT_MS` sets the block time. `BATON_OLD` names another program with the control API for the blue members.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures block times: scripts/nightly.sh runs it"]
async fn a_remote_blue_green_upgrade_misses_no_slot() {
    if Apart::of("control::blue_green::a_remote_blue_green_upgrade_misses_no_slot") == Apart::Done {
        return;
    }
    let block_ms: u64 = std::env::var("BATON_SLOT_MS").map_or(500, |text| text.parse().expect("a number"));
    let (hosts, block_time) =
        (Arc::new(Namespaces::new(7)), format!("--evnode.node.block_time={block_ms}ms"));
    let flags = [&CALM_FLAGS[..], &[&block_time, "--evnode.da.block_time=1s"]].concat();
    let program = std::env::var_os("BATON_OLD").map(PathBuf::from);
    let wish = Wish { later: 3, tls: true, apart: Some(hosts.clone()), program, ..Wish::of(3, &flags) };
    let mut site = Site::new(wish, Namespaces::address).await;
    site.members.start_all().await;
    let load = Load::over(&site.members.kv_urls(), &site.members.oracle, 6, Duration::from_millis(10));
    site.members.reach_everywhere(3).await;
    let (first, acknowledged) = (site.height(0).await, load.acknowledged());

    for green in 3..6 {
        site.members.set_program(green, None);
        site.members.start(green, &[]);
    }
    let mut arguments: Vec<_> = (0..6).map(|number| format!("n{number}={}", site.url(number))).collect();
    arguments.insert(3, "--".to_owned());
    let (program, arguments) = hosts.inside(6, Path::new(SCRIPT), arguments);
    let mut script = Command::new(program);
    let ran =
        output(script.args(arguments).env("BATON", baton()).env("BATON_REMOTE_TLS", site.path("admin")))
            .await;
    println!("{}", ran.1);
    expect(ran, 0, "n3 leads");
    for blue in 0..3 {
        assert_eq!(site.members.ended(blue, PATIENCE).await, Some(0));
    }
    let last = site.height(3).await + 3;
    site.members.reach_everywhere(last).await;
    let during = load.acknowledged() - acknowledged;
    load.stop().await;

    let status = site.call(&site.client("viewer"), 3, (ADMIN, "GetCluster"), serde_json::json!({})).await;
    let members = status["document"]["members"].as_array().expect("members");
    let mut voters: Vec<_> = members
        .iter()
        .filter(|member| member["voter"] == true)
        .map(|member| member["name"].as_str())
        .collect();
    voters.sort_unstable();
    assert_eq!((members.len(), voters), (3, vec![Some("n3"), Some("n4"), Some("n5")]));
    let times = site.members.verify().await.times;
    let gaps =
        times[first as usize - 1..last as usize].windows(2).map(|pair| (pair[1].0 - pair[0].0) / 1_000_000);
    let longest = gaps.max().expect("blocks");
    println!("{} blocks, {during} acknowledged transactions, longest gap {longest} ms", last - first);
    assert!(during > 0 && 2 * longest <= 3 * block_ms, "{longest} ms between two blocks of {block_ms} ms");
}
