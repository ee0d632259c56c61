//! Tests of settings that have no effect.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use baton_runtime::config::{Config, ConfigError, Env, Flags};

/// Loads a configuration file, and returns its warnings.
fn warnings(yaml: &str) -> Result<Vec<String>, ConfigError> {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("evnode.yaml");
    std::fs::write(&file, yaml).unwrap();
    let (_, warnings) = Config::load_file(&file, home.path(), &Flags::default(), &Env::default())?;
    Ok(warnings.iter().map(ToString::to_string).collect())
}

#[test]
fn the_da_signer_needs_an_address_only_while_it_is_on() {
    let yaml = "da:\n  tx_signer: {enabled: false, grpc_address: '', grpc_auth_token: '', grpc_tls: true, \
                keyring_dir: keys, keyring_backend: file, key_name: '', passphrase_file: ''}";
    assert_eq!(warnings(yaml), Ok(vec![]));
    let refusal = warnings(&yaml.replace("false", "true")).unwrap_err();
    assert!(refusal.to_string().contains("da.tx_signer.grpc_address"), "{refusal}");
    assert_eq!(warnings("da: {tx_signer: {enabled: true, grpc_address: 'node:9090'}}"), Ok(vec![]));
}

#[test]
fn a_disabled_section_gets_a_warning_without_its_secrets() {
    for (yaml, name) in [
        ("da: {future: {token: hidden, enabled: false}}", "da.future"),
        ("future: {token: hidden, Enabled: 'false'}", "future"),
        ("da: {tx_signer: {token: hidden, enabled: false}}", "da.tx_signer.token"),
        ("da: {tx_signer: {grpc_auth_token: hidden, enabled: false}}", "da.tx_signer.grpc_auth_token"),
    ] {
        let [warning] = &warnings(yaml).unwrap()[..] else { panic!("{yaml}") };
        assert!(warning.contains(name) && !warning.contains("hidden"), "{warning}");
    }
}

#[test]
fn a_retired_key_is_named_if_its_value_no_longer_holds() {
    for (key, holds, former) in [
        ("node.confirm_tip", "wait", "try"),
        ("node.strict_env", "true", "false"),
        ("control.strict_access", "true", "false"),
        ("raft.detect_silence", "true", "false"),
        ("da.forced_omission", "wait", "stop"),
        ("sequencer.acknowledge", "quorum", "local"),
        ("engine.kv_pool", "false", "true"),
    ] {
        assert_eq!(warnings(&format!("{key}: {holds}")), Ok(vec![]));
        let [warning] = &warnings(&format!("{key}: {former}")).unwrap()[..] else { panic!("{key}") };
        assert!(warning.starts_with(key) && warning.contains("has no effect"), "{warning}");
    }
}

#[test]
fn other_unknown_keys_are_refused() {
    for yaml in ["future: {enabled: true}", "future: {size: 1}", "raft: {enabled: false}", "enabled: false"] {
        assert!(matches!(warnings(yaml), Err(ConfigError::UnknownKey { .. })), "{yaml}");
    }
}

#[test]
fn an_import_accepts_unknown_keys_that_nobody_has_set() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("evnode.yaml");
    let import = |yaml: &str| {
        std::fs::write(&file, yaml).unwrap();
        Config::load_evnode_file(&file, home.path(), &Flags::default(), &Env::default())
    };
    for zero in ["''", "0", "0.0", "0s", "false", "[]", "null", "{size: 0, name: ''}"] {
        let yaml = format!("p2p: {{future: {zero}}}");
        let (_, notes) = import(&yaml).unwrap();
        assert!(matches!(&notes[..], [note] if note.to_string().contains("p2p.future")), "{yaml}: {notes:?}");
        assert!(matches!(warnings(&yaml), Err(ConfigError::UnknownKey { .. })), "a start refuses {yaml}");
    }
    for chosen in ["a", "1", "1s", "true", "[a]", "{size: 0, name: a}"] {
        let refusal = import(&format!("p2p: {{future: {chosen}}}")).err();
        assert!(matches!(refusal, Some(ConfigError::UnknownKey { .. })), "{chosen}");
    }
}

#[test]
fn each_chosen_setting_of_another_engine_gets_a_warning() {
    let yaml = "engine: {options: x, kv_roots: testapp}\neth: {address: '', order: tip, min_tip: 2}\nevm: {dialect: testing}";
    let warnings = warnings(yaml).unwrap();
    let keys: Vec<_> = warnings.iter().filter_map(|warning| warning.split(' ').next()).collect();
    assert_eq!(keys, ["engine.options", "eth.min_tip", "evm.dialect"]);
}
