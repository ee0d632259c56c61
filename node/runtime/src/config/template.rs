//! Generates the commented configuration file of a new home.

use std::fmt::Write;

use serde_yaml_ng::Value as Yaml;

use crate::config::recommended::RECOMMENDED;
use crate::config::settings::{Setting, Settings, Source};
use crate::config::value::Value;
use crate::config::{signer, table};

/// Renders the configuration file. Loading it yields the same values, except for secrets that came from the
/// environment.
#[must_use]
pub fn template(settings: &Settings) -> String {
    partial_template(settings, |_| true)
}

/// Renders a configuration file with only the selected settings.
#[doc(hidden)]
pub fn partial_template(settings: &Settings, is_selected: impl Fn(&Setting) -> bool) -> String {
    let mut text = "# Settings of a Baton node. Paths are relative to the home; `baton config reference` has more details.\n".to_owned();
    let mut open: Vec<&str> = vec![];
    for setting in settings.iter().filter(|setting| is_selected(setting) && has_effect(settings, setting)) {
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
        // Keep secrets from the environment out of the file, because the file gets copied and backed up.
        let stays_out = setting.key.secret && matches!(setting.source, Source::Env(_));
        let value = if stays_out { setting.key.default_value() } else { setting.value.clone() };
        // An unset setting with a recommendation stays unset, so that `config check` still recommends it.
        let stays_unset = !setting.is_set() && RECOMMENDED.iter().any(|one| one.key == setting.key.name);
        // With an external client, an unset address has another default, because the client uses this one.
        let is_taken = !setting.is_set()
            && setting.key.name == table::ETH_ADDRESS.name
            && settings.value(table::ENGINE_KIND) == "engine-api";
        let comment = if stays_unset || is_taken { "# " } else { "" };
        let _ = writeln!(text, "{indent}{comment}{name}: {}", yaml(&value));
        open = path;
    }
    text
}

/// Returns whether the setting belongs in the file. Baton ignores some keys of ev-node, and does not support
/// some others. Such a key is omitted if it has its default value, and so is a key of another type of signer.
fn has_effect(settings: &Settings, setting: &Setting) -> bool {
    let is_used = setting.key.has_effect() && !signer::is_unused(settings, setting.key.name);
    is_used || setting.value != setting.key.default_value()
}

/// Formats a value as YAML.
#[doc(hidden)]
pub fn yaml(value: &Value) -> String {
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

    #[test]
    fn an_external_clients_port_is_not_written_as_the_nodes() {
        for (kind, is_written) in [("evm", true), ("engine-api", false)] {
            let flags = Flags([("engine.kind", kind.to_owned())].into_iter().collect());
            let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
            assert_eq!(template(&settings).contains("\n  address: \"127.0.0.1:8545\""), is_written, "{kind}");
        }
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
