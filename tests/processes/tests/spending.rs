//! Tests the spending figures and the size of the audit files on real processes.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;
use sim::process::{CALM_FLAGS, Members, Site, Wish};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_agree_on_the_cost_after_a_failover_and_a_restart() {
    let flags = [&CALM_FLAGS[..], &["--node.block_time=200ms", "--da.block_time=200ms"]].concat();
    let mut members = Members::new(Wish::of(3, &flags)).await;
    members.start_all().await;
    members.reach_everywhere(5).await;
    let first = members.leader().await;
    members.kill(first).await;
    members.reach(members.height().await + 5).await;
    members.start(first, &[]);
    members.drain().await;
    members
        .until("a pause", || async { members.command(members.leader().await, &["pause"]).await.0 == Some(0) })
        .await;
    let agree = || async {
        let mut all = vec![];
        for number in 0..3 {
            all.push(members.status(number).await.unwrap_or_default()["spending"].take());
        }
        all[0]["days_left"].is_number() && all.iter().all(|figures| *figures == all[0])
    };
    members.until("equal figures", agree).await;
    let (_, text) = members.command(first, &["cluster", "status"]).await;
    assert!(text.contains(" TIA a day at an assumed 0.004 utia") && text.contains(" days left\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn low_funds_warn_and_a_lost_da_node_gives_no_balance() {
    let mut site = Site::new(&["--node.block_time=100ms", "--da.block_time=100ms"]).await;
    site.take_da().kill().await;
    site.start_da(&["--balance", "5000000"]).await;
    let node = site.started().await;
    let figure =
        async |site: &Site, name: &str| site.status().await.unwrap_or_default()["spending"][name].take();
    site.until("a warning", || async { figure(&site, "warning").await.is_string() }).await;
    assert!(site.scrape().await.value("evnode_spending_da_days_left").is_some_and(|days| days < 7.0));
    site.take_da().kill().await;
    site.until("no balance", || async { figure(&site, "balance_unknown").await.is_string() }).await;
    let scrape = site.scrape().await;
    assert_eq!(scrape.value("evnode_spending_da_balance_tia"), None);
    assert!(scrape.value("evnode_spending_da_tia_per_day") > Some(0.0));
    node.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_audit_files_are_small_and_cover_every_signature() {
    let site = Site::new(&["--node.block_time=10ms", "--audit.empty_blocks_per_line=100"]).await;
    for goal in [150, 350] {
        let node = site.started().await;
        let included = || async {
            site.status().await.is_some_and(|status| status["da"]["included"].as_u64() >= Some(goal))
        };
        site.until("signed blocks", included).await;
        node.kill().await;
    }
    let [log, run, events] =
        [site.home.audit(), site.home.audit().with_extension("jsonl.run"), site.home.events()]
            .map(|path| fs::read_to_string(path).expect("readable"));
    let mut signed = BTreeSet::new();
    for line in log.lines().chain(run.trim().lines()) {
        let line: Value = serde_json::from_str(line).expect("JSON");
        if line["event"] == "signed" {
            let last = line["height"].as_u64().expect("a height");
            signed.extend(line["from"].as_u64().unwrap_or(last)..=last);
        }
    }
    assert!((1..=350).all(|height| signed.contains(&height)), "{log}{run}");
    // A day has 864 000 blocks of 100 ms.
    assert!((log.len() + events.len()) * 864_000 / signed.len() < 28_000_000, "{log}{events}");
}
