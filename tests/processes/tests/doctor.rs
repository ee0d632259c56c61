//! Tests `baton doctor` on the homes of a cluster. Findings about this machine's clock, disk and limits vary, so
//! the tests ignore them.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde_json::Value;
use sim::process::{Apart, CALM_FLAGS, Members, Wish, free_ports};

/// The findings of one run.
struct Report(Value);

impl Report {
    async fn of(members: &Members, number: usize, flags: &[&str]) -> Self {
        let (code, output) = members.command(number, &[&["doctor", "--json"], flags].concat()).await;
        let report = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next();
        let report = report.and_then(Result::ok).unwrap_or_else(|| panic!("{output}"));
        assert_eq!(code, Some(if report["passed"] == true { 0 } else { 78 }), "{output}");
        Self(report)
    }

    fn findings(&self) -> impl Iterator<Item = &Value> {
        self.0["findings"].as_array().expect("a list").iter()
    }

    fn levels(&self, check: &str) -> Vec<&str> {
        self.findings().filter(|it| it["check"] == check).filter_map(|it| it["level"].as_str()).collect()
    }

    /// Asserts that `check` failed with `text` and a remedy.
    #[track_caller]
    fn assert_fails(&self, check: &str, text: &str) {
        let mut failed = self.findings().filter(|it| it["check"] == check && it["level"] == "failure");
        let is_it = |it: &Value| it["found"].as_str().is_some_and(|found| found.contains(text));
        assert!(failed.any(|it| is_it(it) && it["remedy"].is_string()), "{check}, {text}: {:#}", self.0);
        assert_eq!(self.0["passed"], false);
    }
}

async fn cluster(size: usize) -> Members {
    Members::new(Wish { tls: true, ..Wish::of(size, &CALM_FLAGS) }).await
}

/// Returns the mode, size and time of the last change of everything below `path`.
fn files(path: &Path) -> BTreeMap<PathBuf, (u32, u64, i64, i64)> {
    let file = fs::metadata(path).expect("it exists");
    let entries = fs::read_dir(path).into_iter().flatten();
    let below = entries.flat_map(|entry| files(&entry.expect("an entry").path()));
    below.chain([(path.to_owned(), (file.mode(), file.len(), file.ctime(), file.ctime_nsec()))]).collect()
}

fn chmod(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("the file exists");
}

#[tokio::test]
async fn a_new_member_passes_unchanged_before_the_others_start() {
    let members = cluster(2).await;
    // A start would remove the group's access.
    chmod(&members.home(1).signer(), 0o640);
    let before = files(members.home(1).root());
    let report = Report::of(&members, 1, &[]).await;
    assert_eq!(files(members.home(1).root()), before);
    assert_eq!(report.0["passed"], true, "{:#}", report.0);
    for check in ["settings", "permissions", "certificate", "passphrase", "guard", "da"] {
        assert_eq!(report.levels(check), ["ok"], "{check}: {:#}", report.0);
    }
    assert_eq!((report.levels("port"), report.levels("peer")), (vec!["ok"; 4], vec!["warning"]));
    assert_eq!(Report::of(&members, 1, &["--strict"]).await.0["passed"], false);
}

#[tokio::test]
async fn one_run_reports_every_problem_of_a_machine() {
    let mut members = cluster(2).await;
    members.end_da().await;
    let _taken = TcpListener::bind(members.cluster_address(1)).expect("the port is the test's");
    chmod(&members.home(1).signer(), 0o644);
    let engine = format!("--engine.options=http://127.0.0.1:{}", free_ports(1));
    let flags = ["--engine.kind=grpc", &engine, "--disk.min_free=9000000000000000"];
    let report = Report::of(&members, 1, &flags).await;
    report.assert_fails("port", "raft.raft_addr");
    report.assert_fails("permissions", "chmod 600");
    report.assert_fails("da", &members.da_url());
    report.assert_fails("engine", "cannot connect");
    report.assert_fails("disk space", "production stops");
    assert_eq!([report.levels("settings"), report.levels("passphrase")], [["skipped"]; 2], "{:#}", report.0);

    let wrong = members.home(0).root().join("wrong");
    fs::write(&wrong, "another passphrase").expect("a new file");
    chmod(&wrong, 0o600);
    fs::remove_file(members.home(0).guard()).expect("it has a guard");
    let report = Report::of(&members, 0, &[&format!("--signer.passphrase_file={}", wrong.display())]).await;
    report.assert_fails("passphrase", "passphrase");
    report.assert_fails("guard", "missing");
    Report::of(&members, 0, &["--raft.node_id=other", "--raft.peers="])
        .await
        .assert_fails("certificate", "n0");

    fs::write(members.home(0).config(), "raft: [").expect("the file exists");
    let report = Report::of(&members, 0, &[]).await;
    report.assert_fails("settings", "not YAML");
    assert_eq!(report.levels("open files").len(), 1);
}

#[tokio::test]
async fn a_running_member_is_compared_with_this_home() {
    let mut members = cluster(2).await;
    members.start(0, &[]);
    // An inquiry that times out on a busy machine is a warning.
    let answered = async |flags: &[&str]| {
        let last = std::cell::RefCell::new(None);
        let is_answered = || async {
            let report = Report::of(&members, 1, flags).await;
            last.borrow_mut().insert(report).levels("peer") != ["warning"]
        };
        members.until("a reply of the peer", is_answered).await;
        last.into_inner().expect("the check ran")
    };
    members.until("the node's start", || async { members.status(0).await.is_some() }).await;
    assert_eq!(answered(&[]).await.levels("peer"), ["ok"]);
    assert_eq!(Report::of(&members, 0, &[]).await.levels("port"), ["skipped"]);
    answered(&["--da.namespace=other"]).await.assert_fails("peer", "da.namespace");
    let misnamed = format!("--raft.peers=n7@{}", members.cluster_address(0));
    answered(&[&misnamed]).await.assert_fails("peer", "a certificate for n0");
    members.certify_elsewhere(1).await;
    answered(&[]).await.assert_fails("peer", "refuses the connection");
}

#[tokio::test]
async fn one_da_provider_for_all_members_is_a_warning() {
    // No lookup of the providers' names may leave this machine.
    if Apart::offline("doctor::one_da_provider_for_all_members_is_a_warning", &[]) == Apart::Done {
        return;
    }
    let mut members = cluster(2).await;
    let same = "--da.address=https://b.hosted.invalid/token";
    assert_eq!(Report::of(&members, 1, &[same]).await.levels("da provider"), ["skipped"]);
    members.set_flags(0, &["--da.address=https://a.hosted.invalid"]);
    members.start(0, &[]);
    for (flag, level) in [(same, "warning"), ("--da.address=https://a.other.invalid", "ok")] {
        let is_reported =
            || async { Report::of(&members, 1, &[flag]).await.levels("da provider") == [level] };
        members.until(level, is_reported).await;
    }
    assert!(Report::of(&members, 1, &[]).await.levels("da provider").is_empty(), "its DA node is local");
}
