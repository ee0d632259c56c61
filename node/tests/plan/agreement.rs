//! Compares the settings of `baton init`, `baton import`, a plan and the Helm chart with the built-in values.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use baton_runtime::config::{Env, Flags, Settings, config_file, table};

use super::{HEAD, HOSTS, Site, chart};

const CHART_VALUES: &str = include_str!("../../../contrib/helm/baton/values.yaml");
/// The files in which the chart sets variables.
const CHART_SOURCES: [&str; 2] = [
    include_str!("../../../contrib/helm/baton/templates/_settings.tpl"),
    include_str!("../../../contrib/helm/baton/files/pod.sh"),
];

const OWNER: &str = "0x1111111111111111111111111111111111111111";

/// Settings that describe the deployment, so that no built-in value can fit: its chain, roles, addresses and files.
const DEPLOYMENT: &str = "engine.kind da.address da.namespace da.auth_token node.aggregator signer.passphrase_file \
    da.tx_signer.enabled da.tx_signer.keyring_dir da.tx_signer.key_name da.tx_signer.passphrase_file \
    da.tx_signer.grpc_auth_token rpc.address eth.address eth.forward kv.listen control.address control.access \
    instrumentation.prometheus_listen_addr p2p.listen_address p2p.peers raft.enable raft.node_id raft.witness \
    raft.raft_addr raft.advertise raft.join raft.peers raft.record.url raft.tls.ca raft.tls.cert raft.tls.key";

/// Every other setting that leaves its built-in value, with the tools that change it, and the reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("da.batching_strategy", "init plan chart", "the built-in value has ev-node's meaning, and costs more"),
    ("da.batch_max_delay", "init plan chart", "it belongs to the strategy"),
    (
        "raft.roster",
        "init plan",
        "an import has no members yet, and the chart admits its pods until a removal",
    ),
    ("engine.kv_roots", "import", "the imported chain has ev-node's state roots"),
    ("eth.exempt_clients", "plan", "a plan knows its full nodes, so it exempts no private range"),
    ("raft.heartbeat_timeout", "chart", "the chart cannot know the network between the pods"),
    ("node.memory", "chart", "a pod without a limit would size its cache by the whole machine"),
];

/// Returns the keys whose values in a file differ from the built-in ones.
fn changed_in(file: &Path) -> Vec<&'static str> {
    assert!(file.exists(), "{}", file.display());
    let settings = Settings::gather(Some(file), &Flags::default(), &Env::default()).unwrap();
    let changed = settings.iter().filter(|setting| setting.value != setting.key.default_value());
    changed.map(|setting| setting.key.name).collect()
}

/// Returns the keys that the chart's values and variables set.
fn changed_by_chart(site: &Site) -> Vec<&'static str> {
    let values: serde_yaml_ng::Value = serde_yaml_ng::from_str(CHART_VALUES).unwrap();
    for group in ["members", "fullNodes"] {
        assert!(values[group]["settings"].as_mapping().unwrap().is_empty(), "{group}");
    }
    let file = site.path("values.yaml");
    fs::write(&file, serde_yaml_ng::to_string(&values["settings"]).unwrap()).unwrap();
    let is_separator =
        |letter: char| !letter.is_ascii_uppercase() && !letter.is_ascii_digit() && letter != '_';
    let words: BTreeSet<_> = CHART_SOURCES.iter().flat_map(|text| text.split(is_separator)).collect();
    let variables = table::KEYS.iter().filter(|key| words.contains(key.env().as_str()));
    variables.map(|key| key.name).chain(changed_in(&file)).collect()
}

#[test]
fn every_tool_keeps_the_built_in_values_or_has_a_reason() {
    let head = HEAD.replace("one", &format!("one\n  eth_chain_id: 726001\n  fund: ['{OWNER}=1']"));
    let site =
        Site::planned(&format!("{head}engine: evm\n{HOSTS}  f: {{ address: 10.0.0.9, role: full }}\n"));
    let ethereum = format!("--engine.kind evm --fund {OWNER}=1");
    chart::upload(&site, &ethereum).unwrap();
    fs::create_dir_all(site.path("old/config")).unwrap();
    fs::write(config_file(&site.path("old")), "node: {aggregator: true}\nda: {namespace: ns}\n").unwrap();
    let da = site.1.local_addr().unwrap();
    for command in [
        format!("init --home new --insecure-fast-kdf {ethereum}"),
        "init --home old --insecure-fast-kdf".to_owned(),
        format!("import --home imported --from old --da.address http://{da}"),
    ] {
        let line = format!("baton {command} --signer.passphrase_file out/chain/passphrase");
        site.run("sh", &["-c", &line]).unwrap();
    }

    let home = |name: &str| changed_in(&config_file(&site.path(name)));
    let plan = ["a", "w", "f"].map(|host| home(&format!("out/hosts/{host}/home"))).concat();
    let chart = [home("uploaded"), changed_by_chart(&site)].concat();
    let mut found = BTreeSet::new();
    for (tool, keys) in
        [("init", home("new")), ("import", home("imported")), ("plan", plan), ("chart", chart)]
    {
        found.extend(keys.into_iter().map(|key| (key, tool)));
    }
    found.retain(|(key, _)| DEPLOYMENT.split_whitespace().all(|known| known != *key));
    let explained = EXCEPTIONS.iter().flat_map(|(key, tools, _)| tools.split(' ').map(|tool| (*key, tool)));
    assert_eq!(found, explained.collect::<BTreeSet<_>>());
}
