//! The nodes behind the public URL: their methods and their history, in the guide's plan and in others.

use std::fs;

use super::{HEAD, HOSTS, Site};

const GUIDE: &str = include_str!("../../../docs/operate/deploy.md");
const OWNER: &str = "0x1111111111111111111111111111111111111111";
const PEM: &str = "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n";
const FULL_NODES: &str = "  f: { address: 10.0.0.8, role: full }\n  g: { address: 10.0.0.9, role: full }\n";

/// Returns the plan that the guide's commands write.
fn guide_plan(site: &Site) -> String {
    let (_, rest) = GUIDE.split_once("```sh\nbaton cluster new").unwrap();
    let (flags, _) = rest.split_once("\nbaton cluster plan").unwrap();
    fs::write(site.path("site.pem"), PEM).unwrap();
    let variables = format!("OWNERS={OWNER} DA=http://DA_NODE ARCHIVE=/mnt/archive ALERTS=http://pager/hook");
    site.run("sh", &["-ec", &format!("{variables}\nbaton cluster new{flags}\ncat cluster.yaml")]).unwrap()
}

fn ethereum_plan(more: &str) -> String {
    let head = HEAD.replace("one", &format!("one\n  eth_chain_id: 726001\n  fund: ['{OWNER}=1']"));
    format!("{head}engine: evm\n{HOSTS}{more}")
}

fn settings<const N: usize>(site: &Site, host: &str, keys: [&str; N]) -> [String; N] {
    keys.map(|key| site.setting(&format!("out/hosts/{host}/home"), key))
}

/// Returns the lines of `haproxy.cfg` that choose a server, for HTTP and then for web sockets.
fn backends(site: &Site) -> Vec<String> {
    let text = fs::read_to_string(site.path("out/haproxy.cfg")).unwrap();
    let lines = text.lines().map(str::trim).skip_while(|line| *line != "backend members");
    let is_choice =
        |line: &&str| ["server ", "balance ", "hash-type "].iter().any(|word| line.starts_with(word));
    lines.filter(is_choice).map(str::to_owned).collect()
}

fn warnings(site: &Site, plan: &str) -> String {
    site.write(plan);
    site.run("sh", &["-c", "baton cluster plan out.yaml --insecure-fast-kdf 2>&1"]).unwrap()
}

#[test]
fn the_guide_keeps_all_blocks_and_traces_only_without_the_key() {
    let site = Site::new();
    let plan = guide_plan(&site);
    site.plan(&plan).unwrap();
    let keys = ["eth.namespaces", "node.keep_blocks", "node.prune_headers", "da.block_time"];
    for member in ["node1", "node6"] {
        assert_eq!(settings(&site, member, keys), ["eth,net,web3,baton,evolve", "0", "false", "2s600ms"]);
    }
    assert_eq!(settings(&site, "full1", keys), ["*", "0", "false", "2s600ms"]);
    assert_eq!(settings(&site, "node1", ["da.batching_strategy"]), ["adaptive"]);
}

#[test]
fn the_guide_has_tls_alerts_and_a_forced_port() {
    let site = Site::new();
    let plan = guide_plan(&site);
    site.plan(&plan).unwrap();
    for (file, expected) in [
        ("haproxy.cfg", "bind \":8545\" ssl crt /etc/haproxy/baton.pem\n"),
        ("stored-plan.certificate.pem", PEM),
        ("prometheus.yml", "[\"127.0.0.1:9093\"]"),
        ("prometheus.yml", "baton-force\n    static_configs: [{ targets: [\"10.0.0.9:8547\"]"),
        ("alertmanager.yml", "http://pager/hook"),
        ("hosts/full1/baton-force.service", "--listen 10.0.0.9:8547\n"),
    ] {
        let text = fs::read_to_string(site.path("out").join(file)).unwrap();
        assert!(text.contains(expected), "{file}: {text}");
    }
    assert!(warnings(&site, &plan.replace("  receiver:", "  # receiver:")).contains("no alert reaches you"));
    for (from, to, words) in [
        ("site.pem", "cluster.yaml", "their private key"),
        ("site.pem", "none.pem", "balancer.certificate"),
        ("  receiver:", "  alertmanagers: ['http://a:1']\n  receiver:", "must list host:port"),
        (
            "  forced_inclusion_namespace",
            "  # forced_inclusion_namespace",
            "needs da.forced_inclusion_namespace",
        ),
        ("spare: true", "spare: true, forced_port: 1", "needs a full node"),
        ("forced_port: 8547", "forced_port: 8547, forced_budget: 0", "positive forced_budget"),
    ] {
        site.refuses(&plan.replace(from, to), &[words]);
    }
}

#[test]
fn a_forced_port_has_an_account_without_the_chains_passphrase() {
    let site = Site::new();
    let plan =
        format!("{}da.tx_signer: {{ enabled: true, grpc_address: 'localhost:1' }}\n", guide_plan(&site));
    let shown = warnings(&site, &plan);
    let open = "cd out/hosts/full1; set -a; . ./baton-force.env; baton da account show --home home
                baton da account export --home home --da.tx_signer.passphrase_file $PWD/baton-force.passphrase >/dev/null";
    let address = site.run("sh", &["-ec", open]).unwrap();
    assert!(shown.contains(&format!("full1 forces transactions from {}", address.trim())), "{shown}");
    let passphrase = fs::read(site.path("out/chain/passphrase")).unwrap();
    assert!(site.files("out/hosts/full1").values().all(|bytes| *bytes != passphrase));
    assert_eq!(settings(&site, "full1", ["da.tx_signer.enabled"]), ["false"]);
}

#[test]
fn a_plan_without_the_keys_has_all_methods_and_its_members_behind_the_url() {
    let more = format!("{FULL_NODES}balancer: {{ addresses: [10.0.0.10] }}\nnode.keep_blocks: 5000\n");
    let site = Site::planned(&ethereum_plan(&more));
    let keys = ["eth.namespaces", "eth.proxies", "node.keep_blocks", "snapshot.join_blocks"];
    assert_eq!(settings(&site, "a", keys), ["*", "10.0.0.10", "5000", "2000"]);
    assert_eq!(settings(&site, "f", keys), ["*", "", "5000", "2000"]);
    let backend = ["balance roundrobin", "server a 10.0.0.1:8545", "server b 10.0.0.2:8545"];
    assert_eq!(backends(&site), backend.repeat(2));
    assert!(
        warnings(&site, &ethereum_plan(&more)).contains("receipts and logs that are over 5000 blocks old")
    );
}

#[test]
fn full_nodes_behind_the_url_keep_what_the_members_prune() {
    let more = "balancer: { addresses: [10.0.0.10], role: full }\nnode.keep_blocks: 5000\n\
                node.prune_headers: true\nsnapshot.join_blocks: 100\n";
    let plan = ethereum_plan(&format!("{FULL_NODES}{more}"));
    let site = Site::new();
    assert!(warnings(&site, &plan).contains("f cannot get pruned blocks from the members"));
    let plan = format!("{plan}archive.url: /mnt/archive\n");
    let shown = warnings(&site, &plan);
    assert!(
        !shown.contains("public URL") && !shown.contains("4444") && !shown.contains("pruned blocks"),
        "{shown}"
    );

    let keys = ["eth.proxies", "node.keep_blocks", "node.prune_headers", "snapshot.join_blocks"];
    assert_eq!(settings(&site, "a", keys), ["10.0.0.10", "5000", "true", "100"]);
    assert_eq!(settings(&site, "g", keys), ["10.0.0.10", "0", "false", "0"]);
    assert_eq!(settings(&site, "g", ["eth.forward"]), ["http://10.0.0.1:8545,http://10.0.0.2:8545"]);
    let backend = [
        "balance hdr(X-Forwarded-For)",
        "hash-type consistent",
        "server f 10.0.0.8:8545",
        "server g 10.0.0.9:8545",
    ];
    assert_eq!(backends(&site), backend.repeat(2));

    let own = plan.replace("10.0.0.9,", "10.0.0.9, settings: { node.keep_blocks: 9000 },");
    assert!(warnings(&site, &own).contains("g serves the public URL, but its node.keep_blocks"));
    fs::write(site.path("out/chain/stolen"), "f\n").unwrap();
    assert!(warnings(&site, &plan).contains("the public URL is down whenever g is"));
    fs::write(site.path("out/chain/stolen"), "f\ng\n").unwrap();
    assert!(warnings(&site, &plan).contains("haproxy.cfg lists the members"));
    assert!(backends(&site).contains(&"server a 10.0.0.1:8545".to_owned()));
}

#[test]
fn a_later_full_node_is_told_how_to_get_all_blocks() {
    let (site, more) = (Site::new(), "node.keep_blocks: 5000\narchive.url: /mnt/archive\n");
    warnings(&site, &ethereum_plan(more));
    let explorers = "  f: { address: 10.0.0.8, role: full, settings: { node.keep_blocks: 0, snapshot.join_blocks: 100 } }\n  \
                     g: { address: 10.0.0.9, role: full, settings: { node.keep_blocks: 0 } }\n";
    let shown = warnings(&site, &ethereum_plan(&format!("{explorers}{more}")));
    assert!(shown.contains("f will start from a snapshot") && !shown.contains("g will start"), "{shown}");
}

#[test]
fn a_url_that_no_host_can_serve_is_refused() {
    let site = Site::new();
    for (plan, words) in [
        (ethereum_plan("balancer: { role: full }\n"), "no host has that role"),
        (ethereum_plan("balancer: { role: witness }\n"), "must be member or full"),
        (format!("{HEAD}{HOSTS}{FULL_NODES}balancer: {{ role: full }}\n"), "Ethereum chain"),
    ] {
        site.refuses(&plan, &["balancer.role", words]);
    }
}
