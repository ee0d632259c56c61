//! Tests the app of `docs/extend/your-app.md`, built outside the workspace from a Git URL.

use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use sim::process::{Devnet, PATIENCE, free_ports};
use sim::skip;
use tokio::time::{sleep, timeout};

#[tokio::test]
async fn an_app_outside_of_the_workspace_runs_as_its_guide_says() {
    let Some(program) = std::env::var_os("BATON_YOUR_APP").map(PathBuf::from) else {
        let check = "an_app_outside_of_the_workspace_runs_as_its_guide_says";
        return skip(check, "your-app", "BATON_YOUR_APP does not name the guide's app");
    };
    assert!(program.exists(), "the guide's app does not build: scripts/your-app.sh shows why");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let flags = ["--engine", "counter", "--nodes", "3"];
    let mut devnet = Devnet::of(&program, &directory.path().join("net"), free_ports(34), &flags);
    devnet.listening().await;
    let mut members = vec![];
    for _ in 0..3 {
        members.push(devnet.listening().await);
    }
    devnet.event("producing").await;
    let url =
        |member: &Value, path: &str| format!("{}{path}", member["kv"].as_str().expect("it serves the app"));
    let client = sim::process::http_client();
    for (number, member) in [("5", &members[0]), ("37", &members[2])] {
        let answer = client.post(url(member, "/tx?wait=executed")).body(number).send().await;
        let answer = answer.expect("the member answers");
        assert_eq!(answer.status().as_u16(), 200, "{:?}", answer.text().await);
    }
    for member in &members {
        let sum = async || {
            sim::process::http_get(url(member, "/sum")).await.expect("the member answers").text().await
        };
        let agreed = async {
            while sum().await.expect("text") != "42\n" {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, agreed).await.expect("every member has the sum");
    }
    devnet.signal(Signal::TERM);
    let (rest, status) = devnet.end().await;
    assert_eq!(status.code(), Some(0), "{rest:?}");
}
