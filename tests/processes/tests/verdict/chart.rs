//! Runs the chart's readiness probe against recorded replies.

use std::process::Command;

/// Returns whether pod `m-0` is ready. Each member's reply is its role and its eligibility, or empty if it is down.
fn is_ready(members: [&str; 3]) -> bool {
    let script = include_str!("../../../../contrib/helm/baton/files/pod.sh");
    // Takes the place of `timeout 2 wget … URL`.
    let replies = r#"timeout() {
        case $* in */health/ready) return ;; *//m-1.*) set -- $M1 ;; *//m-2.*) set -- $M2 ;; *) set -- $M0 ;; esac
        [ $# = 2 ] && printf '{"eligible":%s,"role":"%s"}' "$2" "$1"
    }"#;
    let mut probe = Command::new("sh");
    probe
        .args(["-c", &format!("{replies}\n{script}"), "pod.sh", "ready"])
        .envs(["M0", "M1", "M2"].into_iter().zip(members));
    probe.envs([
        ("BATON_HOME", "."),
        ("POD_NAME", "m-0"),
        ("MEMBER_PREFIX", "m"),
        ("MEMBER_DOMAIN", "invalid"),
        ("MEMBER_REPLICAS", "3"),
    ]);
    probe.output().expect("a shell runs").status.success()
}

#[test]
fn only_a_cause_of_its_own_makes_a_pod_unready() {
    assert!(is_ready(["follower true", "leader true", "follower false"]));
    assert!(!is_ready(["follower false", "", "leader true"]));
    assert!(!is_ready(["learner true", "leader true", "follower true"]));
    assert!(is_ready(["follower false", "leader false", ""]));
    assert!(is_ready(["follower false", "leader false", "learner true"]));
}
