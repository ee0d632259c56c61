//! Evaluates the dashboard's queries with Prometheus' own engine.

use std::process::Command;

use serde_json::{Value, json};
use sim::skip;

const DASHBOARD: &str = include_str!("../../../docs/grafana/baton.json");

/// Returns a panel's first query, with Grafana's variables filled in.
fn query(title: &str) -> String {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("the dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("it has panels");
    let panel = panels.iter().find(|panel| panel["title"] == title).unwrap_or_else(|| panic!("no {title}"));
    let query = panel["targets"][0]["expr"].as_str().expect("a panel has a query");
    query.replace("$chain", "c").replace("$__rate_interval", "5m")
}

/// Returns the series of three ready members and two ready full nodes. Only `n1` has a slow link, to `n3`, and
/// cannot use the archive.
fn series() -> Vec<Value> {
    let mut all = vec![];
    let mut add = |name: &str, labels: String, values: &str| {
        all.push(json!({ "series": format!("{name}{{chain_id=\"c\",{labels}}}"), "values": values }));
    };
    let members = ["n1", "n2", "n3"];
    for node in members.into_iter().chain(["full1", "full2"]) {
        add("evnode_node_ready", format!("instance=\"{node}\""), "1+0x10");
    }
    for node in members {
        let instance = format!("instance=\"{node}\"");
        add("evnode_node_raft_voters", instance.clone(), "3+0x10");
        add("evnode_archive_failing", instance.clone(), if node == "n1" { "1+0x10" } else { "0+0x10" });
        for other in members.into_iter().filter(|other| *other != node) {
            let fast = if (node, other) == ("n1", "n3") { "0+0x10" } else { "0+60x10" };
            for (limit, values) in [("0.01", fast), ("1", "0+60x10"), ("+Inf", "0+60x10")] {
                let labels = format!("{instance},member=\"{other}\",le=\"{limit}\"");
                add("evnode_raft_member_round_trip_seconds_bucket", labels, values);
            }
        }
    }
    all
}

#[test]
fn the_dashboard_names_members_links_and_the_archive() {
    let expect = |query: String, labels: &str, value: u32| json!({ "expr": query, "eval_time": "10m", "exp_samples": [{ "labels": labels, "value": value }] });
    let tests = [
        expect(query("Ready members"), "{}", 3),
        expect(format!("({} > bool 0.5) == 1", query("Round trip")), r#"{instance="n1",member="n3"}"#, 1),
        expect(format!("sum by (instance) ({}) > 0", query("Archive: failing")), r#"{instance="n1"}"#, 1),
    ];
    if Command::new("promtool").arg("--version").output().is_err() {
        return skip(
            "the_dashboard_names_members_links_and_the_archive",
            "promtool",
            "promtool is not installed",
        );
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    let group = json!({ "interval": "1m", "input_series": series(), "promql_expr_test": tests });
    std::fs::write(&file, json!({ "rule_files": [], "tests": [group] }).to_string()).expect("it is written");
    let output = Command::new("promtool").args(["test", "rules"]).arg(file.path()).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
