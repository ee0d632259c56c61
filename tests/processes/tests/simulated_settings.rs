//! Compares the simulation's settings with the binary's table.

use baton_runtime::config::key::Treatment;
use baton_runtime::config::table::KEYS;
use sim::themes::lasting::settings::{EXCLUDED, VARIED};

fn covers(pattern: &str, key: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == key, |prefix| key.starts_with(prefix))
}

#[test]
fn each_setting_is_varied_or_excluded_with_a_reason() {
    let excluded = EXCLUDED.iter().flat_map(|(_, keys)| keys.split_whitespace());
    let patterns: Vec<&str> = VARIED.iter().map(|(key, _)| *key).chain(excluded).collect();
    for key in KEYS {
        let has_effect = !matches!(key.treatment, Treatment::Ignored(_) | Treatment::Unsupported(..));
        let count = patterns.iter().filter(|pattern| covers(pattern, key.name)).count();
        assert!(!has_effect || count == 1, "list {} once in tests/src/themes/lasting/settings.rs", key.name);
    }
    for pattern in patterns {
        assert!(KEYS.iter().any(|key| covers(pattern, key.name)), "{pattern} is no setting");
    }
}

#[test]
fn simulated_members_have_the_guarantees_of_the_defaults() {
    let is_default = |key, value| KEYS.iter().any(|one| one.name == key && one.default == value);
    let options = sim::recommended_options();
    assert_eq!(options.has_consistent_reads, is_default("rpc.reads", "consistent"));
}
