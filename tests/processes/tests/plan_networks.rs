//! Runs plans in networks with and without IPv6, and their scripts through SSH proxies.

use std::path::Path;
use std::process::{Command, Stdio};

use sim::process::{Apart, baton};
use sim::skip;

const HOSTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../hosts");

/// Moves a test into its own namespaces. Returns `false` if it has run there, or if `path` is missing.
fn is_inside(test: &str, capability: &str, path: &str) -> bool {
    if !Path::new(path).exists() {
        skip(test, capability, &format!("{path} is missing"));
        return false;
    }
    Apart::offline(&format!("plan_networks::{test}"), &[]) == Apart::Inside
}

fn assert_succeeds(command: &mut Command) {
    let output = command.stdin(Stdio::null()).output().expect("bash is installed");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
}

fn run_plan(test: &str, mode: &str) {
    if is_inside(test, "ipv6", "/proc/net/if_inet6") {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let script = format!("{HOSTS}/ipv6.sh");
        assert_succeeds(Command::new("bash").arg(script).arg(baton()).arg(directory.path()).arg(mode));
    }
}

#[test]
fn a_plan_runs_on_names_with_only_ipv6() {
    run_plan("a_plan_runs_on_names_with_only_ipv6", "names");
}

#[test]
fn a_plan_runs_on_ipv6_addresses() {
    run_plan("a_plan_runs_on_ipv6_addresses", "literals");
}

#[test]
fn a_plan_listens_on_both_families() {
    run_plan("a_plan_listens_on_both_families", "dual");
}

#[test]
fn a_plan_runs_where_ipv6_is_disabled() {
    run_plan("a_plan_runs_where_ipv6_is_disabled", "off");
}

#[test]
fn a_script_acts_only_on_the_named_host() {
    if is_inside("a_script_acts_only_on_the_named_host", "sshd", "/usr/sbin/sshd") {
        let directory = tempfile::tempdir().expect("a temporary directory");
        assert_succeeds(Command::new("bash").arg(format!("{HOSTS}/proxies.sh")).arg(directory.path()));
    }
}
