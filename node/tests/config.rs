//! Tests of the configuration: compatibility with ev-node's files, precedence and validation.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Strategy;
use baton_messages::genesis::Genesis;
use baton_runtime::config::settings::Source;
use baton_runtime::config::table::{KEYS, find};
use baton_runtime::config::{
    BootstrapMode, Config, ConfigError, Env, Flags, Warning, YamlValueError, config_file,
};

const EVNODE: &str = include_str!("data/evnode.yaml");

struct Home(tempfile::TempDir);

impl Home {
    fn with(yaml: &str) -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        std::fs::create_dir(home.path().join("config")).unwrap();
        std::fs::write(home.file(), yaml).unwrap();
        home
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn file(&self) -> PathBuf {
        config_file(self.path())
    }

    fn load(
        &self,
        flags: &[(&'static str, &str)],
        env: &[(&str, &str)],
    ) -> Result<(Config, Vec<Warning>), ConfigError> {
        let flags = Flags(flags.iter().map(|(key, value)| (*key, (*value).to_owned())).collect());
        let env = Env(env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
        Config::load(self.path(), &flags, &env)
    }

    fn refused(&self, flags: &[(&'static str, &str)]) -> ConfigError {
        self.load(flags, &[]).unwrap_err()
    }

    fn refusal(&self, flags: &[(&'static str, &str)]) -> String {
        self.refused(flags).to_string()
    }

    /// Returns the keys of the two conflicting settings.
    fn conflict(&self, flags: &[(&'static str, &str)]) -> [&'static str; 2] {
        match self.refused(flags) {
            ConfigError::Contradiction { one, other, .. } => [one.key, other.key],
            other => panic!("{flags:?}: {other}"),
        }
    }
}

/// Returns the validation error for an invalid value of a setting.
fn rule(key: &str, value: &str) -> String {
    find(key).unwrap().read(value).unwrap_err()
}

/// Returns the key of the missing setting that prevents a start.
fn missing(config: &Config) -> &'static str {
    let refused = match config.check_start() {
        Err(ConfigError::Empty { missing, .. }) => *missing,
        other => other.unwrap_err(),
    };
    match refused {
        ConfigError::NotSet { key, .. } => key,
        other => panic!("{other}"),
    }
}

fn aggregator() -> Home {
    Home::with("node:\n  aggregator: true\n")
}

#[test]
fn a_file_of_ev_node_loads_as_it_is() {
    let (config, warnings) = Home::with(EVNODE).load(&[], &[]).unwrap();
    assert_eq!(config.node.block_time, Duration::from_secs(1));
    assert_eq!(config.node.lazy_block_interval, Duration::from_secs(60));
    assert_eq!(config.node.max_pending, 100_000);
    assert_eq!(config.da.address, "http://localhost:7980");
    assert_eq!((&*config.da.namespace, &*config.da.data_namespace), ("kE3vB9xQzL", "kE3vB9xQzL"));
    assert_eq!(config.rpc.address, "127.0.0.1:7331");
    assert!(config.metrics.is_none());
    assert_eq!((config.da.batching.strategy, config.da.batching.min_items), (Strategy::Time, 1));
    assert_eq!(config.da.batching.max_delay, config.da.block_time, "zero is ev-node's word for that");
    assert_eq!((config.da.batching.enough_bytes, config.da.batching.most_waiting), (4_194_304, 50_000));
    assert!(warnings.is_empty(), "its own defaults mean here what they mean there: {warnings:?}");
}

#[test]
fn the_file_of_ev_node_has_every_key_that_is_not_flag_only() {
    let yaml: serde_yaml_ng::Value = serde_yaml_ng::from_str(EVNODE).unwrap();
    let flag_only = ["clear_cache", "da.start_height", "signer.passphrase_file"];
    // The file is that of v1.2.3. `unused_settings.rs` has the later section.
    let later = ["da.tx_signer.", "p2p.announce_addresses"];
    let released = KEYS.iter().filter(|key| !later.iter().any(|prefix| key.name.starts_with(*prefix)));
    for key in released.filter(|key| key.is_evnode() && !flag_only.contains(&key.name)) {
        let found = key.name.split('.').try_fold(&yaml, |at, part| at.get(part));
        assert!(found.is_some(), "{}", key.name);
    }
}

#[test]
fn a_genesis_of_ev_node_loads_as_it_is() {
    let genesis = Genesis::from_json(include_str!("data/genesis.json")).unwrap();
    assert_eq!(genesis.chain_id, "ev-test");
    assert_eq!(genesis.start_time.0 % 1_000_000_000, 123_456_789);
    assert_eq!(genesis.proposer_address.len(), 32);
}

#[test]
fn a_signing_address_that_would_break_the_metrics_is_refused() {
    for address in ["x\"y", "x\\y"] {
        let error = aggregator().load(&[("da.signing_addresses", address)], &[]).unwrap_err().to_string();
        assert!(error.contains("da.signing_addresses") && error.contains("cannot contain"), "{error}");
    }
}

#[test]
fn flags_win_over_environment_over_file_over_default() {
    let home = Home::with("node:\n  aggregator: true\n  block_time: 2s\n");
    let env = [("BATON_NODE_BLOCK_TIME", "3s")];
    let time = |flags: &[(&'static str, &str)], env: &[(&str, &str)]| {
        home.load(flags, env).unwrap().0.node.block_time
    };
    assert_eq!(time(&[("node.block_time", "4s")], &env), Duration::from_secs(4));
    assert_eq!(time(&[], &env), Duration::from_secs(3));
    assert_eq!(time(&[], &[]), Duration::from_secs(2));
    assert_eq!(aggregator().load(&[], &[]).unwrap().0.node.block_time, Duration::from_secs(1));
}

#[test]
fn a_refusal_names_key_value_rule_and_source() {
    let home = Home::with("node:\n  aggregator: true\n\n  block_time: soon\n");
    let said = home.refusal(&[]);
    for part in ["node.block_time", "\"soon\"", "evnode.yaml:4", &rule("node.block_time", "soon")] {
        assert!(said.contains(part), "{said}");
    }
    let said = aggregator().refusal(&[("node.block_time", "0")]);
    assert!(said.contains("--node.block_time") && said.contains(&rule("node.block_time", "0")), "{said}");
    let said = aggregator().load(&[], &[("BATON_RPC_ADDRESS", "x")]).unwrap_err().to_string();
    assert!(said.contains("BATON_RPC_ADDRESS") && said.contains(&rule("rpc.address", "x")), "{said}");
}

#[test]
fn a_bad_value_is_refused_also_when_another_source_overrides_it() {
    let home = Home::with("node:\n  aggregator: true\n  block_time: soon\n");
    assert!(home.load(&[("node.block_time", "1s")], &[]).is_err());
}

#[test]
fn certificates_are_set_together_or_not_at_all() {
    let (ca, cert, key) = ("raft.tls.ca", "raft.tls.cert", "raft.tls.key");
    let home = aggregator();
    let (config, _) =
        home.load(&[(ca, "config/ca.pem"), (cert, "/etc/n1.pem"), (key, "n1.key")], &[]).unwrap();
    let files = config.raft.tls.files().unwrap().unwrap();
    assert_eq!(files.ca, home.path().join("config/ca.pem"));
    assert_eq!(files.cert, Path::new("/etc/n1.pem"));
    let refused = home.refused(&[(ca, "a"), (key, "b")]);
    assert!(matches!(refused, ConfigError::NotSet { key: "raft.tls.cert", .. }), "{refused}");
    let both = [(ca, "a"), (cert, "b"), (key, "c"), ("raft.tls.insecure_loopback", "true")];
    assert_eq!(home.conflict(&both), ["raft.tls.insecure_loopback", ca]);
    assert!(home.load(&[], &[]).unwrap().0.raft.tls.files().unwrap().is_none());
}

#[test]
fn unknown_keys_are_refused_wherever_they_are() {
    let typo = Home::with("node:\n  aggregator: true\n  blocktime: 1s\n");
    let said = typo.refusal(&[]);
    assert!(said.contains("node.blocktime") && said.contains("evnode.yaml:3"), "{said}");
    assert_eq!(unknown(Home::with("nodes: 1\n").refused(&[])), "nodes");
    let said = aggregator().load(&[], &[("BATON_NODE_BLOCKTIME", "1s")]).unwrap_err();
    assert_eq!(unknown(said), "BATON_NODE_BLOCKTIME");
    assert!(aggregator().load(&[], &[("BATON_DA_SERVICE_HOST", "10.0.0.1")]).is_ok());
}

/// Returns the key from an `UnknownKey` error.
fn unknown(error: ConfigError) -> String {
    match error {
        ConfigError::UnknownKey { key, .. } => key,
        other => panic!("{other}"),
    }
}

#[test]
fn a_malformed_config_file_is_refused_with_its_location() {
    for (yaml, named) in [
        ("node: [", ""),
        ("\u{0}", ""),
        ("node:\n  aggregator: true\nnode:\n  light: false\n", "\"node\""),
        ("node:\n\taggregator: true\n", "U+0009"),
        ("node:\n  aggregator:\u{a0}true\n  light: false\n", "U+00A0"),
    ] {
        let home = Home::with(yaml);
        let error = home.refused(&[]);
        let ConfigError::Syntax { path, reason, .. } = &error else { panic!("{yaml:?}: {error}") };
        assert!(*path == home.file() && reason.contains(named), "{yaml:?}: {error}");
    }
    for (yaml, misfit) in [
        ("- a\n", YamlValueError::NoSection),
        ("node: 7\n", YamlValueError::NoSection),
        ("node:\n  block_time: [1s]\n", YamlValueError::Several),
        ("raft:\n  node_id: 1.50\n", YamlValueError::Unquoted),
    ] {
        let error = Home::with(yaml).refused(&[]);
        let ConfigError::BadValue { rule, from, .. } = &error else { panic!("{yaml:?}: {error}") };
        assert!(matches!(from, Source::File { .. }) && *rule == misfit.to_string(), "{yaml:?}: {error}");
    }
    assert_eq!(unknown(Home::with("1: 2\n").refused(&[])), "1");
    let home = aggregator();
    std::fs::remove_file(home.file()).unwrap();
    assert!(home.refusal(&[]).contains("baton init"));
    std::fs::create_dir(home.file()).unwrap();
    assert!(matches!(home.refused(&[]), ConfigError::Unreadable { .. }));
}

#[test]
fn an_empty_yaml_value_falls_back_to_the_default() {
    let home = Home::with("node:\n  aggregator: true\n  block_time:\nda:\n");
    assert_eq!(home.load(&[], &[]).unwrap().0.node.block_time, Duration::from_secs(1));
}

#[test]
fn unsupported_settings_are_refused() {
    for (key, value) in
        [("node.promotable", "true"), ("node.based_sequencer", "true"), ("pruning.pruning_mode", "all")]
    {
        let refused = aggregator().refused(&[(key, value)]);
        let is_named = matches!(refused, ConfigError::NotSupported { key: named, .. } if named == key);
        assert!(is_named, "{refused}");
    }
}

#[test]
fn forced_transactions_have_a_namespace_of_their_own() {
    let forced = [("da.namespace", "n"), ("da.forced_inclusion_namespace", "forced")];
    let (config, warnings) = aggregator().load(&forced, &[]).unwrap();
    assert_eq!((config.da.forced_namespace.as_deref(), warnings.len()), (Some("forced"), 0));
    assert_eq!(aggregator().load(&[], &[]).unwrap().0.da.forced_namespace, None);
    for other in ["da.namespace", "da.data_namespace"] {
        let same = [("da.namespace", "n"), (other, "same"), ("da.forced_inclusion_namespace", "same")];
        assert_eq!(aggregator().conflict(&same), ["da.forced_inclusion_namespace", other]);
    }
}

#[test]
fn a_non_aggregator_follows_da_and_cannot_join_a_cluster() {
    let (config, warnings) = Home::with("").load(&[], &[]).unwrap();
    assert!(!config.node.aggregator && warnings.is_empty());
    assert_eq!(missing(&config), "da.address");
    let da = [("da.address", "http://127.0.0.1:1"), ("da.namespace", "n")];
    let (config, _) = Home::with("").load(&da, &[]).unwrap();
    assert_eq!((config.check_start(), config.node.mode()), (Ok(()), "da"));
    for (key, value) in [("raft.enable", "true"), ("raft.witness", "true"), ("node.catchup_timeout", "1s")] {
        let flags = [(key, value), ("raft.raft_addr", "127.0.0.1:1")];
        assert_eq!(Home::with("").conflict(&flags), [key, "node.aggregator"]);
    }
}

#[test]
fn a_light_node_needs_peers_or_da_and_cannot_produce() {
    let light = ("node.light", "true");
    let (config, warnings) = Home::with("").load(&[light], &[]).unwrap();
    assert_eq!((config.node.mode(), warnings.len(), config.kv.listen.as_ref()), ("light", 0, None));
    assert_eq!(missing(&config), "da.address");
    assert!(config.check_start().unwrap_err().to_string().contains("p2p.peers"));
    let peer =
        ("p2p.peers", "/ip4/10.0.0.1/tcp/7676/p2p/12D3KooWEgvA1RN4LTLYkoUKHfpuzGWZ4ymBpZLjBTj4TeQ1Lqbr");
    let da = [("da.address", "http://127.0.0.1:1"), ("da.namespace", "n")];
    for place in [&[peer][..], &da, &[peer, da[0], da[1]]] {
        let (config, _) = Home::with("").load(&[&[light], place].concat(), &[]).unwrap();
        assert_eq!((config.check_start(), config.node.mode()), (Ok(()), "light"), "{place:?}");
    }
    assert_eq!(aggregator().conflict(&[light]), ["node.light", "node.aggregator"]);
    for other in ["raft.enable", "raft.witness"] {
        let flags = [light, (other, "true"), ("raft.raft_addr", "127.0.0.1:1")];
        assert_eq!(Home::with("").conflict(&flags), [other, "node.aggregator"]);
    }
}

#[test]
fn ev_nodes_raft_settings_configure_a_member_if_raft_is_on() {
    let ev_node = [
        ("raft.enable", "true"),
        ("raft.node_id", "node1"),
        ("raft.raft_addr", "10.0.0.1:5001"),
        ("raft.peers", "node2@10.0.0.2:5001,node3@10.0.0.3:5001"),
        ("raft.tls.ca", "ca.pem"),
        ("raft.tls.cert", "node.pem"),
        ("raft.tls.key", "node.key"),
    ];
    let (config, warnings) = aggregator().load(&ev_node, &[]).unwrap();
    assert_eq!(warnings, []);
    let cluster = config.raft.cluster.unwrap();
    assert_eq!((&*cluster.listen, &*cluster.advertise), ("10.0.0.1:5001", "10.0.0.1:5001"));
    let BootstrapMode::Peers(peers) = cluster.first else { panic!("the list was lost") };
    assert_eq!(peers.iter().map(|peer| &*peer.name).collect::<Vec<_>>(), ["node1", "node2", "node3"]);

    let (config, warnings) = aggregator().load(&ev_node[1..], &[]).unwrap();
    assert_eq!((config.raft.cluster, warnings), (None, vec![]));
}

#[test]
fn every_ignored_key_warns_when_it_is_changed() {
    use baton_runtime::config::key::Treatment;
    use baton_runtime::config::value::Kind;
    for key in KEYS.iter().filter(|key| matches!(key.treatment, Treatment::Ignored(_))) {
        let changed = match key.kind {
            Kind::Bool if key.default == "true" => "false",
            Kind::Bool => "true",
            Kind::Duration => "7s",
            Kind::Count | Kind::Bytes => "7",
            Kind::Fraction => "0.7",
            Kind::Text | Kind::List if key.name == "da.batching_strategy" => "size",
            Kind::Text | Kind::List => "else",
        };
        let mut flags = vec![(key.name, changed)];
        flags.extend(key.when.map(|other| (other, "true")));
        let (_, warnings) = aggregator().load(&flags, &[]).unwrap();
        assert!(warnings.iter().any(|warning| warning.said.key == key.name), "{}", key.name);
    }
    assert_eq!(aggregator().load(&[], &[]).unwrap().1, []);
}

#[test]
fn peers_are_addresses_that_end_in_an_id() {
    const ID: &str = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    let two = format!("/ip4/1.2.3.4/tcp/1/p2p/{ID}, /dns4/a.example/tcp/2/p2p/{ID}");
    let (config, warnings) = aggregator().load(&[("p2p.peers", &two)], &[]).unwrap();
    assert_eq!(warnings, []);
    let network = baton_transport::p2p::Config::of(&config.p2p).unwrap().expect("it is on");
    assert_eq!(network.peers.len(), 2);
    for wrong in ["x", "/ip4/1.2.3.4/tcp/1", "/ip4/1.2.3.4/tcp/1/p2p/x"] {
        let (config, _) = aggregator().load(&[("p2p.peers", wrong)], &[]).unwrap();
        let error = baton_transport::p2p::Config::of(&config.p2p).unwrap_err().to_string();
        assert!(error.contains("p2p.peers") && error.contains(wrong), "{error}");
    }
}

#[test]
fn an_empty_listen_address_turns_the_network_off() {
    let (config, _) = aggregator().load(&[("p2p.listen_address", "")], &[]).unwrap();
    assert!(baton_transport::p2p::Config::of(&config.p2p).unwrap().is_none());
}

#[test]
fn a_list_of_blocked_peers_always_applies() {
    const ONE: &str = "/ip4/1.2.3.4/tcp/1/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    const OTHER: &str = "/ip4/1.2.3.4/tcp/1/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";
    let both = format!("{ONE},{OTHER}");
    let blocked = |flags: &[(&'static str, &str)]| {
        let (config, _) = aggregator().load(flags, &[]).unwrap();
        baton_transport::p2p::Config::of(&config.p2p).unwrap().expect("it is on").blocked.len()
    };
    let list = ("p2p.blocked_peers", both.as_str());
    let [on, off] = ["false", "true"].map(|value| ("p2p.disable_connection_gater", value));
    assert_eq!([blocked(&[list]), blocked(&[list, on]), blocked(&[list, off])], [2; 3]);
    assert_eq!(blocked(&[list, ("p2p.allowed_peers", ONE)]), 1);
    let warnings = |flags: &[(&'static str, &str)]| aggregator().load(flags, &[]).unwrap().1.len();
    assert_eq!(
        [warnings(&[list]), warnings(&[list, on]), warnings(&[off]), warnings(&[list, off])],
        [0, 0, 0, 1]
    );
}

#[test]
fn election_timeouts_derive_from_heartbeat_timeout_and_are_validated() {
    let millis = |flags: &[(&'static str, &str)]| {
        let raft = aggregator().load(flags, &[]).unwrap().0.raft;
        [raft.heartbeat_interval, raft.election_timeout_min, raft.election_timeout_max]
            .map(|time| time.as_millis())
    };
    assert_eq!(millis(&[]), [50, 150, 250]);
    assert_eq!(millis(&[("raft.heartbeat_timeout", "350ms")]), [70, 210, 350]);
    assert_eq!(millis(&[("raft.heartbeat_timeout", "150ms")]), [30, 90, 150]);
    assert_eq!(millis(&[("raft.heartbeat_interval", "70ms")]), [70, 150, 250]);
    let (interval, min, max) =
        ("raft.heartbeat_interval", "raft.election_timeout_min", "raft.election_timeout_max");
    for (key, value, conflict) in [
        (interval, "150ms", [min, interval]),
        (interval, "90ms", [max, interval]),
        (min, "250ms", [max, min]),
        (max, "150ms", [max, min]),
    ] {
        assert_eq!(aggregator().conflict(&[(key, value)]), conflict);
    }
    let refused = aggregator().refused(&[("raft.heartbeat_timeout", "4ms")]);
    assert!(
        matches!(&refused, ConfigError::BadValue { key, .. } if key == "raft.heartbeat_timeout"),
        "{refused}"
    );
}

/// A leader steps down if no quorum acknowledges it during its lease, which lasts
/// `raft.election_timeout_max`. The lease must therefore outlast several heartbeats. With a shorter lease,
/// even a healthy leader could step down.
#[test]
fn hashicorp_raft_652_a_lease_must_exceed_three_heartbeats() {
    let flags = |lease| [("raft.heartbeat_interval", "50ms"), ("raft.election_timeout_min", "60ms"), lease];
    let short = flags(("raft.election_timeout_max", "150ms"));
    assert_eq!(aggregator().conflict(&short), ["raft.election_timeout_max", "raft.heartbeat_interval"]);
    assert!(aggregator().load(&flags(("raft.election_timeout_max", "151ms")), &[]).is_ok());
}

#[test]
fn conflicting_settings_are_refused_naming_both() {
    for (flags, parts) in [
        (
            &[("node.lazy_mode", "true"), ("node.lazy_block_interval", "1s")][..],
            ["node.lazy_block_interval", "node.block_time"],
        ),
        (&[("block.max_bytes", "5MiB")], ["block.max_bytes", "da.max_blob_bytes"]),
        (&[("block.max_bytes", "50331649"), ("da.max_blob_bytes", "64MiB")], ["block.max_bytes", "50331648"]),
        (&[("kv.listen", "127.0.0.1:7331")], ["kv.listen", "rpc.address"]),
        (
            &[("raft.enable", "true"), ("raft.raft_addr", "h:1"), ("node.catchup_timeout", "3s")],
            ["node.catchup_timeout", "raft.enable"],
        ),
        (&[("raft.enable", "true"), ("raft.raft_addr", "127.0.0.1:7331")], ["raft.raft_addr", "rpc.address"]),
    ] {
        let said = aggregator().refusal(flags);
        assert!(parts.iter().all(|part| said.contains(part)), "{said}");
    }
}

#[test]
fn secrets_are_hidden_in_errors_and_debug_output() {
    let home = Home::with("node:\n  aggregator: true\nda:\n  auth_token: [hunter2]\n");
    assert!(!home.refusal(&[]).contains("hunter2"));
    let (config, _) = aggregator().load(&[("da.auth_token", "hunter2")], &[]).unwrap();
    assert_eq!(config.da.auth_token.as_ref().unwrap().reveal(), "hunter2");
    assert!(!format!("{config:?}").contains("hunter2"));
}

#[test]
fn the_start_check_names_the_first_missing_setting() {
    let config = |flags: &[(&'static str, &str)]| aggregator().load(flags, &[]).unwrap().0;
    assert_eq!(missing(&config(&[])), "da.address");
    let da = ("da.address", "http://127.0.0.1:1");
    assert_eq!(missing(&config(&[da])), "da.namespace");
    assert_eq!(missing(&config(&[da, ("da.namespace", "n")])), "signer.passphrase_file");
    let all = [da, ("da.namespace", "n"), ("signer.passphrase_file", "/p")];
    assert_eq!(config(&all).check_start(), Ok(()));
}

#[test]
fn setting_names_map_to_environment_variables() {
    assert_eq!(find("node.block_time").unwrap().env(), "BATON_NODE_BLOCK_TIME");
    assert_eq!(find("signer.kms.aws.key_id").unwrap().env(), "BATON_SIGNER_KMS_AWS_KEY_ID");
}

#[test]
fn a_minimum_batch_that_the_backlog_limit_prevents_is_refused() {
    let home = Home::with(
        "node:\n  aggregator: true\n  max_pending_headers_and_data: 10\nda:\n  batching_strategy: time\n  batch_min_items: 6\n",
    );
    assert_eq!(home.conflict(&[]), ["da.batch_min_items", "node.max_pending_headers_and_data"]);
    assert!(home.load(&[("da.batch_min_items", "5")], &[]).is_ok());
}

#[test]
fn config_files_from_ev_nodes_2025_releases_are_accepted() {
    let defaults = "chain_id: rollkit-test\nnode:\n  aggregator: true\n  trusted_hash: \"\"\n  max_pending_blocks: 0\nda:\n  gas_price: -1\n  gas_multiplier: 0\n";
    assert_eq!(Home::with(defaults).load(&[], &[]).unwrap().1, [], "it says nothing");

    let said = "chain_id: mine\nnode:\n  aggregator: true\n  lazy_aggregator: true\n  lazy_block_time: 30s\n  max_pending_blocks: 7\n  trusted_hash: abc\nda:\n  gas_price: 0.02\n  gas_multiplier: 1.5\n  header_namespace: headers\n";
    let (config, warnings) = Home::with(said).load(&[], &[]).unwrap();
    assert!(config.node.lazy_mode && config.node.lazy_block_interval == Duration::from_secs(30));
    assert_eq!((config.node.max_pending, &*config.da.namespace), (7, "headers"));
    let keys: Vec<_> = warnings.iter().map(|warning| warning.said.key).collect();
    assert_eq!(keys, ["chain_id", "node.trusted_hash", "da.gas_price", "da.gas_multiplier"]);
    assert!(
        warnings[2].to_string().contains("evnode.yaml:9") && warnings[2].text.contains("da.submit_options")
    );

    let both = "node:\n  aggregator: true\n  max_pending_blocks: 7\n  max_pending_headers_and_data: 9\n";
    assert_eq!(Home::with(both).load(&[], &[]).unwrap().0.node.max_pending, 9, "the newer name counts");
    let wrong = Home::with("node:\n  max_pending_blocks: many\n").refusal(&[]);
    let rule = rule("node.max_pending_headers_and_data", "many");
    assert!(wrong.contains("evnode.yaml:2") && wrong.contains(&rule), "{wrong}");
}

#[test]
fn keys_are_case_insensitive_as_in_ev_node() {
    let (config, _) = Home::with("Node:\n  Aggregator: true\n  BLOCK_TIME: 3s\n").load(&[], &[]).unwrap();
    assert_eq!((config.node.aggregator, config.node.block_time), (true, Duration::from_secs(3)));
    let twice = Home::with("node:\n  block_time: 3s\nNode:\n  Block_Time: 4s\n").refusal(&[]);
    assert!(
        twice.contains("node.block_time") && twice.contains(&YamlValueError::Twice.to_string()),
        "{twice}"
    );
    assert_eq!(unknown(Home::with("node:\n  BlockTime: 3s\n").refused(&[])), "node.BlockTime");
}

#[test]
fn config_files_may_use_crlf_a_bom_or_utf16() {
    let clean = "# mine\nnode:\n  aggregator: true\n  block_time: 3s\nda:\n  namespace: my chain\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let marked = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
    for saved in
        [clean.into(), clean.replace('\n', "\r\n").into_bytes(), marked.clone().into(), utf16(&marked)]
    {
        let home = Home::with("");
        std::fs::write(home.file(), &saved).unwrap();
        let (config, warnings) = home.load(&[], &[]).unwrap();
        assert_eq!(
            (&*config.da.namespace, config.node.block_time, warnings.len()),
            ("my chain", Duration::from_secs(3), 0)
        );
    }
}

/// Environment values can contain stray characters. `docker run --env-file` keeps the quotes in
/// `NAME="value"`, and a file written on Windows adds a carriage return.
#[test]
fn quotes_and_whitespace_around_environment_values_are_stripped() {
    let load = |name: &str, value: &str| aggregator().load(&[], &[(name, value)]).unwrap().0;
    for value in ["t", "\"t\"", "'t'", "t\r", " t "] {
        assert_eq!(load("BATON_DA_NAMESPACE", value).da.namespace, "t", "{value:?}");
        assert_eq!(load("BATON_RAFT_NODE_ID", value).raft.node_id, "t", "{value:?}");
    }
    assert_eq!(load("BATON_NODE_BLOCK_TIME", "\"3s\"\r").node.block_time, Duration::from_secs(3));
    assert_eq!(load("BATON_RPC_ADDRESS", "\"127.0.0.1:1\"").rpc.address, "127.0.0.1:1");
    assert_eq!(load("BATON_DA_ADDRESS", "http://h:1\r").da.address, "http://h:1");
    assert_eq!(load("BATON_DA_BATCHING_STRATEGY", "Time").da.batching.strategy, Strategy::Time);
    assert_eq!(load("BATON_DA_SIGNING_ADDRESSES", "\"a\"; b\r\n,c ").da.signing_addresses, ["a", "b", "c"]);
    let path = load("BATON_SIGNER_PASSPHRASE_FILE", "\"/run/secrets/p\"").passphrase_file;
    assert_eq!(path.as_deref(), Some(Path::new("/run/secrets/p")));
}

/// A DA namespace is the hash of its configured name, so removing quotes from the name changes the namespace.
/// An existing chain may use a name with quotes. Quotes that are part of the name in the configuration file
/// must therefore be kept.
#[test]
fn a_namespace_keeps_its_quotes_if_the_config_file_has_them() {
    let home = Home::with("da:\n  namespace: \"\\\"t\\\"\"\n");
    for env in [&[][..], &[("BATON_DA_NAMESPACE", "\"t\"")]] {
        assert_eq!(home.load(&[], env).unwrap().0.da.namespace, "\"t\"");
    }
}

#[test]
fn an_invisible_character_in_a_name_or_address_is_named() {
    for (name, value) in [
        ("BATON_DA_NAMESPACE", "my\u{200b}chain"),
        ("BATON_RPC_ADDRESS", "127.0.0.1\u{200b}:1"),
        ("BATON_P2P_PEERS", "/ip4/1.2.3.4\u{200b}/tcp/1"),
        ("BATON_DA_ADDRESS", "http://h\u{200b}:1"),
    ] {
        let said = aggregator().load(&[], &[(name, value)]).unwrap_err().to_string();
        assert!(said.contains(name) && said.contains("U+200B"), "{said}");
    }
    let said = Home::with("da:\n  namespace: t\u{a0}\n").refusal(&[]);
    assert!(said.contains("evnode.yaml:2") && said.contains("U+00A0"), "{said}");
    let meant = Home::with("da:\n  namespace: \"t\\u00a0\"\n").load(&[], &[]).unwrap().0;
    assert_eq!(meant.da.namespace, "t\u{a0}", "an escape is no accident");
}

#[test]
fn credentials_in_addresses_are_hidden_in_errors_and_listings() {
    for address in
        ["https://user:hunter2@da.invalid/v2/hunter3", "https://da.invalid/?token=hunter2", "hunter2@da"]
    {
        let shown = match aggregator().load(&[("da.address", address)], &[]) {
            Ok((config, _)) => config.settings.get("da.address").shown(),
            Err(error) => error.to_string(),
        };
        assert!(!shown.contains("hunter") && shown.contains("da"), "{shown}");
    }
    let said = aggregator().refusal(&[("rpc.address", "http://user:hunter2@h/x")]);
    assert!(!said.contains("hunter"), "{said}");
}

/// celestia-node uses `gas_price` only if `is_gas_price_set` is true. Baton therefore sets `is_gas_price_set`
/// for a positive price, unless the operator has set that option explicitly.
#[test]
fn a_positive_gas_price_implies_is_gas_price_set() {
    let sent = |said: &str| {
        let options = aggregator().load(&[("da.submit_options", said)], &[]).unwrap().0.da.submit_options;
        serde_json::from_str::<baton_actors::availability::da::celestia::SubmitOptions>(&options).unwrap()
    };
    assert!(sent(r#"{"gas_price":0.02}"#).is_gas_price_set);
    assert_eq!(sent(r#"{"Gas_Price":0.02}"#).gas_price, 0.02);
    for automatic in
        [r#"{}"#, r#"{"gas_price":0}"#, r#"{"gas_price":-1}"#, r#"{"gas_price":1,"is_gas_price_set":false}"#]
    {
        assert!(!sent(automatic).is_gas_price_set, "{automatic}");
    }
    assert_eq!(aggregator().load(&[], &[]).unwrap().0.da.submit_options, "");
}

#[test]
fn an_empty_or_misnamed_config_file_is_reported() {
    let home = Home::with("# nothing\n");
    let (config, _) = home.load(&[], &[]).unwrap();
    let Err(ConfigError::Empty { path, missing }) = config.check_start() else { panic!("it is not empty") };
    assert_eq!(path, home.file());
    assert!(matches!(*missing, ConfigError::NotSet { key: "da.address", .. }), "{missing}");
    let other = aggregator();
    std::fs::rename(other.file(), other.file().with_extension("yml")).unwrap();
    let refused = other.refused(&[]);
    assert!(
        matches!(&refused, ConfigError::OtherName { found, .. } if found.ends_with("evnode.yml")),
        "{refused}"
    );
}

#[test]
fn one_setting_makes_an_archive_node() {
    // `baton init` writes the defaults into the file.
    let home =
        Home::with("node:\n  archive: true\neth:\n  keep_states: 90000\nsnapshot:\n  join_blocks: 2000\n");
    let states =
        |config: &Config| config.settings.history_limit(baton_runtime::config::table::ETH_KEEP_STATES);
    let limits = |flags: &[(&'static str, &str)]| {
        let (config, _) = home.load(flags, &[]).unwrap();
        (config.node.keep_blocks, states(&config), config.snapshot.join_blocks)
    };
    assert_eq!(limits(&[]), (None, 0, 0));
    assert_eq!(limits(&[("eth.keep_states", "0")]), (None, 0, 0));
    assert_eq!(limits(&[("node.archive", "false")]), (None, 90_000, 2_000));
    for key in ["node.keep_blocks", "eth.keep_states", "snapshot.join_blocks"] {
        assert_eq!(home.conflict(&[(key, "500000")]), ["node.archive", key]);
    }
    assert_eq!(home.conflict(&[("node.light", "true")]), ["node.archive", "node.light"]);
}
