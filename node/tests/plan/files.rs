//! The spellings of a plan, its copies, and the files that it gives to systemd.

use std::fs;

use super::{BATON, HEAD, HOSTS, Site};

#[test]
fn ordinary_spellings_give_the_same_hosts() {
    let site = Site::planned(&format!(
        "{HEAD}{HOSTS}  s: {{ address: 10.0.0.4, spare: true, priority: 2, settings: {{ log.level: debug }} }}\nrepair_after: 5400s\n"
    ));
    let plain = site.files("out/hosts");
    let anchors =
        "x-a: &a { spare: yes, priority: 9 }\nx-b: &b { <<: *a, settings: { <<: [{ log.level: debug }] } }\n";
    let plan = format!(
        "{anchors}{HEAD}{HOSTS}  s: {{ <<: *b, address: 10.0.0.4, priority: \"2\" }}\nrepair_after: 1.5h\n"
    );
    site.plan(&plan).unwrap();
    assert!(site.files("out/hosts") == plain);
    site.refuses(&plan.replace("yes", "maybe"), &["hosts.s", "spare"]);
    site.refuses(&plan.replace("1.5h", "1.5s"), &["repair_after"]);
    site.refuses(&plan.replace("*b", "b"), &["`<<` needs a map"]);
    site.refuses(&format!("{plan}ssh_user: -v\n"), &["ssh_user", "not a name"]);
}

#[test]
fn lists_and_maps_mean_the_same_as_their_text() {
    let signer = "da.tx_signer: { enabled: true, grpc_address: ['DA_NODE', 'http://DA_NODE'], grpc_auth_token: [t, ''] }";
    let site = Site::new();
    site.write(&format!("{HEAD}{HOSTS}{signer}\nda.submit_options: {{ gas_price: 4000, gas: 100000 }}\n"));
    let shown = site.run("sh", &["-c", "baton cluster plan out.yaml --insecure-fast-kdf 2>&1"]).unwrap();
    assert_eq!(shown.matches("the smallest submission costs 400.00 TIA").count(), 1, "{shown}");
    let da = site.1.local_addr().unwrap();
    for (key, text) in [
        ("da.tx_signer.grpc_address", format!("{da},http://{da}").as_str()),
        ("da.tx_signer.grpc_auth_token", "t,"),
        ("da.submit_options", r#"{"gas_price":4000,"gas":100000}"#),
    ] {
        assert_eq!(site.setting("out/hosts/a/home", key), text);
    }
    site.refuses(&format!("{HEAD}{HOSTS}da.submit_options: [gas]\n"), &["da.submit_options", "single value"]);
}

#[test]
fn stray_settings_do_not_change_the_engine_of_a_plan() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}evm.engine_url: http://DA_NODE\n"));
    site.install("a", "a", &[]).unwrap();
    let shown = site.run(BATON, &["config", "show", "--home", "a"]).unwrap();
    assert!(shown.contains("engine.kind: \"kv\""), "{shown}");
}

#[test]
fn git_ignores_the_whole_directory() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    assert_eq!(fs::read_to_string(site.path("out/.gitignore")).unwrap(), "*\n");
}

#[test]
fn an_empty_admin_is_reported() {
    let site = Site::new();
    site.write(&format!("{HEAD}{HOSTS}").replace("id: one", "id: one\n  proposer_admin:"));
    let shown = site.run("sh", &["-c", "baton cluster plan out.yaml --insecure-fast-kdf 2>&1"]).unwrap();
    assert!(shown.contains("warning: chain.proposer_admin is empty"), "{shown}");
}

#[test]
fn a_copy_of_the_directory_has_the_whole_plan() {
    let site = Site::new();
    fs::write(site.path("more.yaml"), "log.level: debug\n").unwrap();
    site.plan(&format!("{HEAD}{HOSTS}include: more.yaml\n")).unwrap();
    site.run("sh", &["-c", "mv out copy; rm out.yaml more.yaml"]).unwrap();
    let shown = site.run(BATON, &["cluster", "plan", "copy/stored-plan.yaml"]).unwrap();
    assert!(shown.lines().all(|line| line.starts_with("unchanged")), "{shown}");
}

#[test]
fn further_edits_do_not_make_an_old_copy_the_newest() {
    let plan = |level: &str| format!("{HEAD}{HOSTS}log.level: {level}\n");
    let site = Site::planned(&plan("info"));
    site.run("cp", &["-Rp", "out", "old"]).unwrap();
    site.plan(&plan("debug")).unwrap();
    site.install("w", "w", &[]).unwrap();
    site.run("sh", &["-c", "rm -r out; mv old out"]).unwrap();
    for level in ["info", "warn", "error"] {
        site.plan(&plan(level)).unwrap();
        for flags in [&[][..], &["--check"], &["--certificates"]] {
            assert!(site.install("w", "w", flags).unwrap_err().contains("this copy of the plan lacks"));
        }
    }
    site.install("w", "w", &["--overwrite"]).unwrap();
    site.install("w", "w", &[]).unwrap();
    assert_eq!(site.setting("w", "log.level"), "error");
}

#[test]
fn a_plan_without_history_is_installed_with_a_warning() {
    let plan = |level: &str| format!("{HEAD}{HOSTS}log.level: {level}\n");
    let site = Site::planned(&plan("info"));
    // A pipeline has stored the directory of a release without histories.
    site.run("sh", &["-c", "cp -Rp out stored; rm stored/hosts/*/revisions"]).unwrap();
    for (level, warns) in [("debug", false), ("warn", true), ("error", true)] {
        site.run("sh", &["-c", "rm -r out; cp -Rp stored out"]).unwrap();
        // Each script writes the plan again.
        for _ in 0..2 {
            site.plan(&plan(level)).unwrap();
        }
        let shown = site.run("sh", &["-c", "sh out/hosts/w/install.sh --home w 2>&1"]).unwrap();
        assert_eq!(shown.contains("warning: this copy of the plan has no history"), warns, "{shown}");
        assert_eq!(site.setting("w", "log.level"), level);
    }
}

#[test]
fn a_dry_run_names_the_hosts_that_it_did_not_compare() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    fs::create_dir(site.path("fake")).unwrap();
    for host in ["a", "b", "w"] {
        fs::write(site.path(&format!("fake/{host}.down")), "").unwrap();
    }
    for (script, flags) in [("upgrade", ""), ("replace", ""), ("rotate", "--keep-key")] {
        let shown = site.operate(script, &format!("--dry-run --insecure-fast-kdf {flags}"));
        assert!(
            shown.contains("update and restart w") && !shown.contains("have the plan's files"),
            "{shown}"
        );
        assert!(shown.ends_with("no step was tried; not compared: a, b, w\n"), "{shown}");
    }
}

#[test]
fn the_sandbox_admits_an_archive_in_a_directory() {
    let site = Site::planned(&format!(
        "{HEAD}{HOSTS}  f: {{ address: 10.0.0.9, role: full }}\narchive.url: /mnt/my 5%\n"
    ));
    let unit =
        |host: &str| fs::read_to_string(site.path(&format!("out/hosts/{host}/baton.service"))).unwrap();
    assert!(unit("a").contains("\nBindPaths=\"-/mnt/my 5%%\"\n"));
    assert!(unit("f").contains("\nBindReadOnlyPaths=") && !unit("w").contains("/mnt"));
}

#[test]
fn the_trusted_block_of_a_restore_reaches_every_home() {
    let site = Site::planned(&format!(
        "{HEAD}{HOSTS}  f: {{ address: 10.0.0.9, role: full }}\narchive.url: /mnt/archive\n"
    ));
    let status = r#"{"node":"a","version":1,"joint":false,"command_version":1,"paused":"a test","reasons":[],"members":[]}"#;
    fs::create_dir(site.path("fake")).unwrap();
    fs::write(site.path("fake/a.status"), status).unwrap();
    let block = format!("7:{}", "ab".repeat(32));
    site.operate("restore", &format!("--others-are-gone --node.trusted_block {block}"));
    for host in ["b", "f"] {
        assert_eq!(site.setting(&format!("out/hosts/{host}/home"), "node.trusted_block"), block);
    }
}

#[test]
fn an_operators_directory_works_without_the_plan() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}operators: {{ bob: operator }}"));
    site.run("sh", &["-c", "cp -Rp out/operators/bob 'my laptop'; rm -r out"]).unwrap();
    let copy = site.path("my laptop").canonicalize().unwrap();
    for (shell, load) in [("bash", ". 'my laptop/env'"), ("sh", "cd 'my laptop'; . ./env")] {
        let script = format!("set -eu; {load}; cd /; printenv BATON_REMOTE_TLS");
        assert_eq!(site.run(shell, &["-c", &script]).unwrap(), format!("{}\n", copy.display()), "{shell}");
    }
}

#[test]
fn an_operator_is_not_advised_to_start_a_chain() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    let closed = site.1.local_addr().unwrap();
    let shown = |command: &str| {
        let script = format!(
            ". out/operators/admin/env; HOME=$PWD BATON_REMOTE={closed},{closed} baton {command} 2>&1 || true"
        );
        site.run("sh", &["-c", &script]).unwrap()
    };
    for (command, advice) in
        [("backup create monday", "cannot connect"), ("store inspect", "cluster/host.sh")]
    {
        let shown = shown(command);
        assert!(shown.contains(advice) && !shown.contains("baton init"), "{shown}");
    }
}

#[test]
fn every_boolean_has_the_same_spellings() {
    let site = Site::new();
    let plan = |word: &str| {
        let head = HEAD.replace("id: one", &format!("id: one\n  amsterdam: {word}"));
        format!("{head}{HOSTS}node.lazy_mode: {word}\n")
    };
    for word in ["false", "no", "Off", "'false'", "0"] {
        site.plan(&plan(word)).unwrap();
    }
    for word in ["true", "yes", "On", "'true'", "1"] {
        site.refuses(&plan(word), &["chain.amsterdam", "needs the engine evm"]);
    }
    site.refuses(&plan("maybe"), &["must be true or false"]);
}
