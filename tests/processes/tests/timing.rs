//! Tests `baton cluster timing` on members with a delay between them.

use std::cell::RefCell;
use std::time::Duration;

use serde_json::Value;
use sim::process::{CALM_FLAGS, Members, Weather, Wish};

const MEASURE: [&str; 4] = ["cluster", "timing", "--duration", "300ms"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proposal_covers_a_delay_and_can_be_applied() {
    let mut members = Members::new(Wish { links: true, ..Wish::of(3, &CALM_FLAGS) }).await;
    members.start_all().await;
    members.weather(1, 2, Weather { delay: Duration::from_millis(20), ..Weather::default() });
    // The measurement is incomplete until the cluster has activated its command version.
    let output = RefCell::new(String::new());
    let is_complete = || async {
        let (code, text) = members.command(0, &[&MEASURE[..], &["--json"]].concat()).await;
        output.replace(text);
        code == Some(0)
    };
    members.until("a complete measurement", is_complete).await;
    let output = output.into_inner();
    let page = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next().unwrap().unwrap();
    let delayed = &page["members"][1]["outcome"]["measured"]["round_trips"]["n2"]["measured"];
    assert!(delayed["median_us"].as_u64() >= Some(40_000), "{page:#}");
    let settings = page["proposal"]["settings"].as_object().unwrap();
    let value = |key: &str| settings[key].as_str().unwrap();
    assert!(!["50ms", "100ms"].contains(&value("raft.heartbeat_interval")), "{page:#}");

    members.kill(2).await;
    let (code, output) = members.command(0, &MEASURE).await;
    assert_eq!(code, Some(75), "{output}");
    assert!(output.contains("# n2 was not measured: ") && output.contains("\nraft:\n"), "{output}");

    let flags: Vec<_> = settings.keys().map(|key| format!("--{key}={}", value(key))).collect();
    members.set_flags(2, &flags.iter().map(String::as_str).collect::<Vec<_>>());
    members.start(2, &[]);
    let in_use = format!("maximum election timeout {}.", value("raft.election_timeout_max"));
    let has_them = || async { members.command(2, &MEASURE).await.1.contains(&in_use) };
    members.until("the proposed times on the member", has_them).await;
}
