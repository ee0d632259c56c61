//! Runs the chart's script against recorded replies.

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

/// Returns the listen addresses with which a member starts: RPC, Raft, control, Ethereum, metrics and P2P.
fn listeners(pod_ip: &str, families: &str) -> String {
    let script = include_str!("../../../../contrib/helm/baton/files/pod.sh");
    let node = r#"baton() {
        [ "$1" = start ] || { printf '%s\n' 'engine.kind: "evm"' 'instrumentation.prometheus_listen_addr: ":26660"'; return; }
        echo "$BATON_RPC_ADDRESS $BATON_RAFT_RAFT_ADDR $BATON_CONTROL_ADDRESS $BATON_ETH_ADDRESS" \
            "${BATON_INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR:-default} $BATON_P2P_LISTEN_ADDRESS"
    }"#;
    let mut start = Command::new("sh");
    start.args(["-c", &format!("{node}\n{script}"), "pod.sh", "start"]).envs([
        ("POD_PRIMARY_IP", pod_ip),
        ("IP_FAMILIES", families),
        ("BATON_HOME", "."),
        ("POD_NAME", "m-0"),
        ("MEMBER_PREFIX", "m"),
        ("MEMBER_DOMAIN", "invalid"),
        ("MEMBER_REPLICAS", "3"),
        ("API_PORT", "8545"),
        ("BATON_NODE_AGGREGATOR", "true"),
        ("BATON_RPC_ADDRESS", ":7331"),
        ("BATON_RAFT_RAFT_ADDR", ":5001"),
        ("BATON_CONTROL_ADDRESS", ":7332"),
        ("BATON_P2P_LISTEN_ADDRESS", "/ip4/0.0.0.0/tcp/7676"),
    ]);
    String::from_utf8_lossy(&start.output().expect("a shell runs").stdout).trim().to_owned()
}

#[test]
fn a_pod_listens_on_ipv6_only_if_it_is_dialled_there() {
    let (ipv4, both) =
        (":7331 :5001 :7332 0.0.0.0:8545 default", "[::]:7331 [::]:5001 [::]:7332 [::]:8545 [::]:26660");
    for (pod_ip, families, servers, p2p) in [
        ("10.0.0.1", "", ipv4, "/ip4/0.0.0.0"),
        ("10.0.0.1", "IPv4", ipv4, "/ip4/0.0.0.0"),
        ("fd00::1", "", both, "/ip6/::"),
        ("fd00::1", "IPv4", both, "/ip4/0.0.0.0"),
        ("10.0.0.1", "IPv4 IPv6", both, "/ip4/0.0.0.0"),
        ("10.0.0.1", "IPv6 IPv4", both, "/ip6/::"),
    ] {
        assert_eq!(listeners(pod_ip, families), format!("{servers} {p2p}/tcp/7676"), "{pod_ip} {families}");
    }
}
