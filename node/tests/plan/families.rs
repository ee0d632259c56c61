//! The address families on which the hosts of a plan listen.

use std::fs;

use super::{HEAD, Site};

const HOSTS: &str = "hosts:\n  name: { address: a.example, settings: { rpc.address: ':7331' } }\n  v4: 10.0.0.2\n  v6: '[fd00::3]'\n";
const SETTINGS: &str = "control.address: ':7000'\ninstrumentation.prometheus: true\n";
const IPV4_ONLY: &str = "0.0.0.0:5001 :7331 0.0.0.0:9090 :7000 :26660 /ip4/0.0.0.0/tcp/7676";

fn listeners(site: &Site, host: &str) -> String {
    let keys = [
        "raft.raft_addr",
        "rpc.address",
        "kv.listen",
        "control.address",
        "instrumentation.prometheus_listen_addr",
        "p2p.listen_address",
    ];
    keys.map(|key| site.setting(&format!("out/hosts/{host}/home"), key)).join(" ")
}

fn read(site: &Site, name: &str) -> String {
    fs::read_to_string(site.path("out").join(name)).unwrap()
}

#[test]
fn a_new_chain_listens_wherever_a_host_may_be_dialled() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}{SETTINGS}"));
    for (host, expected) in [
        ("name", "[::]:5001 [::]:7331 [::]:9090 [::]:7000 [::]:26660 /ip4/0.0.0.0/tcp/7676,/ip6/::/tcp/7676"),
        ("v4", "10.0.0.2:5001 10.0.0.2:7331 10.0.0.2:9090 :7000 :26660 /ip4/10.0.0.2/tcp/7676"),
        ("v6", "[fd00::3]:5001 [fd00::3]:7331 [fd00::3]:9090 [::]:7000 [::]:26660 /ip6/fd00::3/tcp/7676"),
    ] {
        assert_eq!(listeners(&site, host), expected);
    }
    assert_eq!(site.setting("out/hosts/v4/home", "raft.join"), "a.example:5001,[fd00::3]:5001");
    let peers = site.setting("out/hosts/v4/home", "p2p.peers");
    assert!(peers.contains("/dns/a.example/tcp/7676/p2p/") && peers.contains("/ip6/fd00::3/tcp/7676/p2p/"));
    let haproxy = read(&site, "haproxy.cfg");
    assert!(haproxy.contains("bind \"[::]:8545\"") && haproxy.contains("server v6 [fd00::3]:9090 port 7331"));
}

#[test]
fn an_existing_chain_listens_on_no_further_address() {
    let plan = format!("{HEAD}{HOSTS}{SETTINGS}");
    let site = Site::planned(&plan);
    // The files of a chain whose first release listened only on IPv4.
    for name in ["hosts/name/home/config/evnode.yaml", "hosts/v6/home/config/evnode.yaml", "haproxy.cfg"] {
        let mut text = read(&site, name).replace(",/ip6/::/tcp/7676", "");
        for port in [7000, 7331, 8545, 26660] {
            text = text.replace(&format!("[::]:{port}"), &format!(":{port}"));
        }
        fs::write(site.path("out").join(name), text.replace("[::]", "0.0.0.0")).unwrap();
    }
    let grown = format!(
        "{HEAD}{HOSTS}  later: {{ address: b.example, settings: {{ rpc.address: ':7331' }} }}\n{SETTINGS}"
    );
    for plan in [&plan, &grown] {
        site.plan(plan).unwrap();
        assert_eq!(listeners(&site, "name"), IPV4_ONLY);
        assert_eq!(site.setting("out/hosts/v6/home", "control.address"), ":7000");
        assert!(read(&site, "haproxy.cfg").contains("bind \":8545\""));
    }
    assert_eq!(listeners(&site, "later"), IPV4_ONLY);
}

#[test]
fn an_existing_chain_keeps_listening_on_ipv6() {
    let site = Site::planned(&format!("{HEAD}{}", HOSTS.replace(":7331", "0.0.0.0:7331")));
    site.plan(&format!("{HEAD}{HOSTS}{SETTINGS}")).unwrap();
    assert!(listeners(&site, "name").starts_with("[::]:5001 [::]:7331 [::]:9090 [::]:7000 [::]:26660"));
    assert!(read(&site, "haproxy.cfg").contains("bind \"[::]:8545\""));
}

#[test]
fn an_explicit_ipv4_wildcard_is_kept() {
    let site = Site::planned(&format!("{HEAD}{}", HOSTS.replace(":7331", "0.0.0.0:7000")));
    assert_eq!(site.setting("out/hosts/name/home", "rpc.address"), "0.0.0.0:7000");
}

#[test]
fn the_status_port_binds_a_public_address_only_on_request() {
    let plan = |entry: &str| format!("{HEAD}{HOSTS}  x: {entry}\n");
    let site = Site::new();
    for address in ["203.0.113.7", "100.128.0.1", "'[2001:db8::7]'"] {
        site.refuses(&plan(address), &["hosts.x", "public address", "rpc.address"]);
    }
    site.refuses(&plan("x.example"), &["hosts.x", "all interfaces", "rpc.address"]);
    for (plan, bound) in [
        (plan("x.example\nrpc.address: ':7331'"), "[::]:7331"),
        (plan("100.64.0.1"), "100.64.0.1:7331"),
        (plan("203.0.113.7\nrpc.address: ':7331'"), ":7331"),
        (plan("{ address: 203.0.113.7, settings: { rpc.address: '10.0.0.7:7331' } }"), "10.0.0.7:7331"),
    ] {
        site.plan(&plan).unwrap();
        assert_eq!(site.setting("out/hosts/x/home", "rpc.address"), bound);
    }
}
