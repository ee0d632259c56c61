//! Generates the commented configuration file of a new home. It omits the settings that are left at their default.

use std::fmt::Write;

use serde_yaml_ng::Value as Yaml;

use crate::config::settings::{Setting, Settings, Source};
use crate::config::value::Value;
use crate::config::{signer, table};

const HEAD: &str =
    "# Settings of a Baton node; all others have their default. Paths are relative to the home.
# `baton config show` prints every value, and `baton config reference` explains them.
";

/// Renders the configuration file. Loading it yields the same values, except for secrets that came from the
/// environment.
#[must_use]
pub fn template(settings: &Settings) -> String {
    partial_template(settings, |_| true)
}

/// Renders a configuration file with only the selected settings.
pub fn partial_template(settings: &Settings, is_selected: impl Fn(&Setting) -> bool) -> String {
    let mut text = HEAD.to_owned();
    let mut open: Vec<&str> = vec![];
    for setting in settings.iter().filter(|setting| is_selected(setting) && is_written(settings, setting)) {
        let mut path: Vec<_> = setting.key.name.split('.').collect();
        let name = path.pop().expect("a name has a last part");
        let shared = open.iter().zip(&path).take_while(|(one, two)| one == two).count();
        for (depth, section) in path.iter().enumerate().skip(shared) {
            if depth == 0 {
                text.push('\n');
            }
            let _ = writeln!(text, "{}{section}:", "  ".repeat(depth));
        }
        let indent = "  ".repeat(path.len());
        let _ = writeln!(text, "{indent}# {}", setting.key.doc);
        let _ = writeln!(text, "{indent}{name}: {}", yaml(&setting.value));
        open = path;
    }
    text
}

/// Returns whether the setting belongs in the file.
///
/// A chosen default is written, because the presence of a key can matter: a plan and `baton init` fill in only unset ones.
fn is_written(settings: &Settings, setting: &Setting) -> bool {
    let key = setting.key;
    // Keep secrets from the environment out of the file, because the file gets copied and backed up.
    if key.secret && matches!(setting.source, Source::Env(_)) {
        return false;
    }
    // `baton import` assumes ev-node's state roots for a key-value chain whose file names none.
    let names_roots = key.name == table::ENGINE_KV_ROOTS.name && settings.value(table::ENGINE_KIND) == "kv";
    // The address must be filled in. If a backup lacks this line, `backup verify` assumes that it was withheld.
    let is_required = key.name == table::DA_ADDRESS.name;
    let is_used = key.is_listed() && !signer::is_unused(settings, key.name);
    names_roots || is_required || (setting.is_set() && is_used) || setting.value != key.default_value()
}

/// Formats a value as YAML.
pub(crate) fn yaml(value: &Value) -> String {
    let value = match value {
        Value::Bool(value) => Yaml::from(*value),
        Value::Number(value) => Yaml::from(*value),
        Value::Fraction(value) => Yaml::from(*value),
        Value::List(values) => {
            return format!("[{}]", values.iter().map(|one| quoted(one)).collect::<Vec<_>>().join(", "));
        }
        Value::Duration(_) => Yaml::from(value.to_string()),
        // The value `-` means stdin. A later command cannot read this command's stdin, so write an empty
        // value instead.
        Value::Text(text) if text == "-" => return quoted(""),
        Value::Text(text) => return quoted(text),
    };
    serde_yaml_ng::to_string(&value).unwrap_or_default().trim_end().to_owned()
}

/// Quotes `text` as a JSON string, which is also a valid YAML string.
fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("text is valid JSON")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn a_secret_from_the_environment_is_not_written_to_the_file() {
        let env = Env([("BATON_DA_AUTH_TOKEN".to_owned(), "token-1".to_owned())].into());
        let settings = Settings::gather(None, &Flags::default(), &env).unwrap();
        assert!(settings.iter().any(|setting| setting.value.to_string() == "token-1"), "it counts");
        assert!(!template(&settings).contains("token-1"));
    }

    /// Returns the sorted keys of the file that these flags generate.
    fn written(given: &[(&'static str, &str)]) -> Vec<&'static str> {
        let flags = Flags(given.iter().map(|(key, value)| (*key, (*value).to_owned())).collect());
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, template(&Settings::gather(None, &flags, &Env::default()).unwrap())).unwrap();
        let read = Settings::gather(Some(file.path()), &Flags::default(), &Env::default()).unwrap();
        let mut keys: Vec<_> = read.iter().filter(|one| one.is_set()).map(|one| one.key.name).collect();
        keys.sort_unstable();
        keys
    }

    #[test]
    fn only_chosen_values_with_an_effect_are_written() {
        let given = [("engine.kind", "evm"), ("node.block_time", "1s"), ("clear_cache", "false")];
        assert_eq!(written(&given), ["da.address", "engine.kind", "node.block_time"]);
    }

    #[test]
    fn a_key_value_chain_always_names_its_state_roots() {
        assert_eq!(written(&[]), ["da.address", "engine.kv_roots"]);
    }

    #[test]
    fn an_external_clients_port_is_not_written_as_the_nodes() {
        let external = ("engine.kind", "engine-api");
        assert_eq!(written(&[external]), ["da.address", "engine.kind"]);
        assert_eq!(
            written(&[external, ("eth.address", "127.0.0.1:8545")]),
            ["da.address", "engine.kind", "eth.address"]
        );
    }

    #[test]
    fn what_is_written_is_read_again() {
        let given = [
            ("node.aggregator", "true"),
            ("da.auth_token", "to\"ken: #1"),
            ("da.signing_addresses", "a,b"),
            ("node.block_time", "1h30m"),
            ("signer.passphrase_file", "/a b/c"),
            ("raft.node_id", "007"),
        ];
        let flags = Flags(given.into_iter().map(|(key, value)| (key, value.to_owned())).collect());
        let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("evnode.yaml");
        std::fs::write(&path, template(&settings)).unwrap();
        let read = Settings::gather(Some(&path), &Flags::default(), &Env::default()).unwrap();
        for (one, two) in settings.iter().zip(read.iter()) {
            assert_eq!(one.value, two.value, "{}", one.key.name);
        }
    }
}
