//! Reads `evnode.yaml`, including files written by older ev-node releases or edited on another operating
//! system.

use std::fmt;
use std::path::Path;

use baton_messages::text::decode;
use serde_yaml_ng::Value as Yaml;
use zeroize::Zeroizing;

use crate::config::key::Key;
use crate::config::old::{self, Now, Old};
use crate::config::settings::{Settings, Source, redacted};
use crate::config::table::{self, find, is_section};
use crate::config::value::{Kind, Rule, Value};
use crate::config::{ConfigError, SettingOrigin, Warning, text};

/// The reason why a YAML entry cannot be used as the value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum YamlValueError {
    /// A section was expected, but a value was found.
    #[error("must hold keys and values")]
    NoSection,
    /// The key appears twice.
    #[error("is set twice in the file")]
    Twice,
    /// A single value was expected, but a list or a section was found.
    #[error("must be a single value")]
    Several,
    /// YAML parsed the value as a floating-point number, which may have lost digits.
    #[error("must be in quotes, or a whole number")]
    Unquoted,
    /// A list item contains a comma.
    #[error("must be a list of texts without commas")]
    Comma,
}

/// Maximum size of the configuration file, in bytes.
const LONGEST_FILE: u64 = 1 << 20;

/// The settings that hold several values in one text, separated by commas.
const JOINED: [&str; 3] = [
    table::DA_TX_SIGNER_GRPC_ADDRESS.name,
    table::DA_TX_SIGNER_GRPC_AUTH_TOKEN.name,
    table::P2P_LISTEN_ADDRESS.name,
];

/// Stands for `0x` while YAML is parsed. Its first character is reserved for private use.
const ADDRESS_MARK: &str = "\u{e000}x";

/// Reads a YAML file, and returns its text and its contents.
pub fn read_yaml(path: &Path) -> Result<(String, Yaml), ConfigError> {
    let text = read_file(path)?;
    let mut yaml = serde_yaml_ng::from_str(&mark_addresses(&text)).map_err(|error| ConfigError::Syntax {
        path: path.to_owned(),
        line: error.location().map(|at| at.line()),
        reason: format!("{error}{}", suspect(&text)),
    })?;
    unmark_addresses(&mut yaml);
    Ok((text, yaml))
}

/// Replaces the `0x` of each Ethereum address that YAML would read as a number, because it fits into 128 bits.
fn mark_addresses(text: &str) -> String {
    let mut parts = text.split("0x");
    let mut marked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_address = part.bytes().take_while(u8::is_ascii_hexdigit).count() == 40;
        marked += if is_address && part.starts_with("00000000") { ADDRESS_MARK } else { "0x" };
        marked += part;
    }
    marked
}

fn unmark_addresses(yaml: &mut Yaml) {
    match yaml {
        Yaml::String(text) => *text = text.replace(ADDRESS_MARK, "0x"),
        Yaml::Sequence(items) => items.iter_mut().for_each(unmark_addresses),
        Yaml::Mapping(entries) => {
            for (mut key, mut value) in std::mem::take(entries) {
                unmark_addresses(&mut key);
                unmark_addresses(&mut value);
                entries.insert(key, value);
            }
        }
        Yaml::Null | Yaml::Bool(_) | Yaml::Number(_) | Yaml::Tagged(_) => {}
    }
}

impl Settings {
    /// Reads the file at `path` and applies its values.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let (text, yaml) = read_yaml(path)?;
        if yaml.is_null() {
            self.empty_file = Some(path.to_owned());
        }
        self.add_part(&File { path, text: &text, prefix: "" }, &yaml)
    }

    /// Applies the values in `yaml`, which is the whole `file` or the part at its prefix.
    pub fn add_part(&mut self, file: &File<'_>, yaml: &Yaml) -> Result<(), ConfigError> {
        let mut renamed = vec![];
        self.add_yaml(file, "", yaml, &mut renamed)?;
        for (old, key, value) in renamed {
            if !matches!(self.get(key.name).source, Source::File { .. }) {
                self.add_yaml_value(file, old.name, key, value)?;
            }
        }
        Ok(())
    }

    fn add_yaml<'a>(
        &mut self,
        file: &File<'_>,
        at: &str,
        yaml: &'a Yaml,
        renamed: &mut Vec<(&'static Old, &'static Key, &'a Yaml)>,
    ) -> Result<(), ConfigError> {
        let entries = match yaml {
            Yaml::Null => return Ok(()),
            Yaml::Mapping(entries) => entries,
            _ => return Err(file.bad(at, &shown_yaml(yaml), &YamlValueError::NoSection)),
        };
        for (name, value) in entries {
            let Yaml::String(name) = name else {
                return Err(file.unknown(at, &shown_yaml(name)));
            };
            let written = if at.is_empty() { name.clone() } else { format!("{at}.{name}") };
            // Keys are case-insensitive, as in ev-node.
            let path = written.to_lowercase();
            match (find(&path), old::find(&path)) {
                (Some(key), _) if matches!(self.get(key.name).source, Source::File { .. }) => {
                    return Err(file.bad(&path, &redacted(key, &shown_yaml(value)), &YamlValueError::Twice));
                }
                (Some(key), _) => self.add_yaml_value(file, key.name, key, value)?,
                (None, Some(old)) => match old.now {
                    Now::Called(name) => renamed.push((old, find(name).expect("a test finds it"), value)),
                    Now::Gone(why) => self.warn_of(file, old, value, why),
                },
                (None, None) if is_section(&path) => self.add_yaml(file, &path, value, renamed)?,
                // ev-node writes the section of each new feature into every file.
                (None, None)
                    if is_disabled(value)
                        || (find(&format!("{at}.enabled")).is_some() && is_disabled(yaml)) =>
                {
                    let said =
                        SettingOrigin { key: "unknown key", source: file.source(&path), value: written };
                    self.warnings.push(Warning { said, text: "the section has `enabled: false`".to_owned() });
                }
                (None, None) if self.is_from_evnode && is_zero(value) => {
                    let said =
                        SettingOrigin { key: "unknown key", source: file.source(&path), value: written };
                    self.warnings.push(Warning { said, text: "its value is empty or zero".to_owned() });
                }
                (None, None) => return Err(file.unknown("", &written)),
            }
        }
        Ok(())
    }

    /// Applies the value of `key`. `called` is the key's name in the file, which may be an older name.
    fn add_yaml_value(
        &mut self,
        file: &File<'_>,
        called: &str,
        key: &'static Key,
        value: &Yaml,
    ) -> Result<(), ConfigError> {
        // A key with nothing after the colon counts as unset.
        if value.is_null() {
            return Ok(());
        }
        let refused = |rule: &dyn fmt::Display| file.bad(called, &redacted(key, &shown_yaml(value)), rule);
        let text = scalar(key, value).map_err(|misfit| refused(&misfit))?;
        let source = file.source(called);
        if let Some(letter) = text::hidden(&text).filter(|_| key.rule == Rule::Name && !file.escapes(&source))
        {
            return Err(refused(&format!(
                "has the invisible character {}: remove it, or write it as \\u{:04x} in double quotes if the chain has always \
                 had it",
                text::name(letter),
                u32::from(letter)
            )));
        }
        if key.kind == Kind::Text
            && let Some(warning) = file.misread(key.name, value, |it| redacted(key, it))
        {
            self.warnings.push(warning.clone());
            self.misread.push(warning);
        }
        self.set(key, &text, source)
    }

    fn warn_of(&mut self, file: &File<'_>, old: &'static Old, value: &Yaml, why: &str) {
        let value = match value {
            Yaml::Null => return,
            Yaml::String(text) => text.clone(),
            other => shown_yaml(other),
        };
        let is_number = |text: &str| text.parse::<f64>().ok();
        let is_default =
            value == old.default || is_number(&value).is_some_and(|it| Some(it) == is_number(old.default));
        if !value.is_empty() && !is_default {
            let said = SettingOrigin { key: old.name, value, source: file.source(old.name) };
            self.warnings.push(Warning { said, text: why.to_owned() });
        }
    }
}

/// The file being read.
#[derive(Clone, Copy)]
pub struct File<'a> {
    pub path: &'a Path,
    pub text: &'a str,
    /// The keys above the settings, each followed by a dot. Empty if the settings are at the top level.
    pub prefix: &'a str,
}

impl File<'_> {
    /// Returns the position of `key`, which is below the prefix.
    pub fn source(&self, key: &str) -> Source {
        Source::File {
            path: self.path.to_owned(),
            line: line_of(self.text, &format!("{}{key}", self.prefix)),
        }
    }

    /// Returns a warning if YAML has turned the text of `key`, such as `0x0abc`, into a number with other digits.
    pub fn misread(
        &self,
        key: &'static str,
        value: &Yaml,
        shown: impl Fn(&str) -> String,
    ) -> Option<Warning> {
        let Yaml::Number(number) = value else { return None };
        let (digits, name) = (number.to_string(), key.rsplit('.').next()?);
        let lines = self.text.lines().filter_map(|line| line.split('#').next());
        let words =
            lines.flat_map(|line| line.split([' ', '\t', ':', ',', '{', '}'])).filter(|it| !it.is_empty());
        let (_, written) = words.clone().zip(words.skip(1)).find(|(before, word)| {
            before.trim_matches(['"', '\'']).to_lowercase().ends_with(name)
                && *word != digits
                && serde_yaml_ng::from_str::<Yaml>(word).is_ok_and(|read| read == *value)
        })?;
        let text = format!(
            "YAML reads it as the number {0}. Put it in quotes, or write \"{0}\" if the chain has run with it",
            shown(&digits)
        );
        Some(Warning { said: SettingOrigin { key, value: shown(written), source: self.source(key) }, text })
    }

    /// Returns whether the value's line contains a backslash escape. The caller then assumes that any
    /// invisible character in the value was written deliberately.
    fn escapes(&self, source: &Source) -> bool {
        let Source::File { line: Some(line), .. } = source else { return false };
        self.text.lines().nth(line - 1).is_some_and(|line| line.contains('\\'))
    }

    fn bad(&self, key: &str, value: &str, rule: &dyn fmt::Display) -> ConfigError {
        let shown = if key.is_empty() { "the file" } else { key };
        ConfigError::BadValue {
            key: shown.to_owned(),
            value: value.to_owned(),
            rule: rule.to_string(),
            from: self.source(key),
        }
    }

    fn unknown(&self, at: &str, name: &str) -> ConfigError {
        let key = if at.is_empty() { name.to_owned() } else { format!("{at}.{name}") };
        ConfigError::UnknownKey { from: self.source(&key), key }
    }
}

/// Returns whether `section` is a mapping with `enabled: false`.
fn is_disabled(section: &Yaml) -> bool {
    section.as_mapping().into_iter().flatten().any(|(name, value)| {
        let text = value.as_str().map_or_else(|| shown_yaml(value), str::to_owned);
        name.as_str().is_some_and(|name| name.eq_ignore_ascii_case("enabled"))
            && Value::parse(Kind::Bool, &text) == Ok(Value::Bool(false))
    })
}

/// Returns whether ev-node writes this value for a field that nobody has set.
fn is_zero(value: &Yaml) -> bool {
    match value {
        Yaml::Null => true,
        Yaml::Bool(is_on) => !is_on,
        Yaml::Number(number) => number.as_f64() == Some(0.0),
        Yaml::String(text) => matches!(text.as_str(), "" | "0" | "0s"),
        Yaml::Sequence(items) => items.is_empty(),
        Yaml::Mapping(entries) => entries.values().all(is_zero),
        Yaml::Tagged(_) => false,
    }
}

fn read_file(path: &Path) -> Result<String, ConfigError> {
    let unreadable =
        |reason: String| ConfigError::Unreadable { path: path.to_owned(), what: "the configuration", reason };
    let metadata = match std::fs::metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let others = ["evnode.yml", "rollkit.yaml"].map(|name| path.with_file_name(name));
            return Err(match others.into_iter().find(|other| other.exists()) {
                Some(found) => ConfigError::OtherName { path: path.to_owned(), found },
                None => ConfigError::Missing { path: path.to_owned(), what: "configuration" },
            });
        }
        Err(error) => return Err(unreadable(error.to_string())),
    };
    if !metadata.is_file() || metadata.len() > LONGEST_FILE {
        return Err(unreadable(format!("not a file of at most {LONGEST_FILE} bytes")));
    }
    let bytes = Zeroizing::new(std::fs::read(path).map_err(|error| unreadable(error.to_string()))?);
    Ok(decode(&bytes).map_err(|error| unreadable(error.to_string()))?.into_owned())
}

/// Returns a hint to append to a YAML syntax error. The hint names the first invisible character in `text`,
/// such as a tab, and is empty if there is none.
fn suspect(text: &str) -> String {
    let mut lines = text.lines().enumerate();
    let found = lines.find_map(|(index, line)| Some((index + 1, text::hidden(line)?)));
    found.map_or_else(String::new, |(line, letter)| {
        format!("; line {line} has the invisible character {}", text::name(letter))
    })
}

/// Converts a YAML value to the string that the equivalent flag would take.
fn scalar(key: &Key, value: &Yaml) -> Result<String, YamlValueError> {
    match value {
        Yaml::Bool(value) => Ok(value.to_string()),
        // YAML has parsed the value as a float, which may have lost digits. Refuse it, so that the operator
        // puts it in quotes.
        Yaml::Number(value) if value.is_f64() && key.kind != Kind::Fraction => Err(YamlValueError::Unquoted),
        Yaml::Number(value) => Ok(value.to_string()),
        Yaml::String(text) => Ok(text.clone()),
        Yaml::Mapping(_) if key.rule == Rule::Json => {
            serde_json::to_string(value).map_err(|_| YamlValueError::Several)
        }
        Yaml::Sequence(items) if key.kind == Kind::List || JOINED.contains(&key.name) => {
            let items: Result<Vec<_>, _> = items.iter().map(|item| scalar(key, item)).collect();
            let items = items?;
            if items.iter().any(|item| item.contains(',')) {
                return Err(YamlValueError::Comma);
            }
            Ok(items.join(","))
        }
        Yaml::Null | Yaml::Sequence(_) | Yaml::Mapping(_) | Yaml::Tagged(_) => Err(YamlValueError::Several),
    }
}

fn shown_yaml(yaml: &Yaml) -> String {
    let text = serde_yaml_ng::to_string(yaml).unwrap_or_default();
    text.trim().chars().take(80).collect::<String>().replace('\n', " ")
}

/// Returns the 1-based line number of a key in block-style YAML.
fn line_of(text: &str, key: &str) -> Option<usize> {
    let mut open: Vec<(usize, &str)> = vec![];
    for (number, line) in text.lines().enumerate() {
        let content = line.trim_start();
        let Some((name, _)) = content.split_once(':') else { continue };
        if content.starts_with(['#', '-']) {
            continue;
        }
        let indent = line.len() - content.len();
        open.retain(|(outer, _)| *outer < indent);
        open.push((indent, name.trim().trim_matches(['"', '\''])));
        let path: Vec<_> = open.iter().map(|(_, name)| *name).collect();
        if path.join(".").eq_ignore_ascii_case(key) {
            return Some(number + 1);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_on_its_line() {
        let text = "# log:\n#   level: x\nlog:\n  # how much\n  level: info\nnode:\n  level: 3\n";
        assert_eq!(line_of(text, "log.level"), Some(5));
        assert_eq!(line_of(text, "node.level"), Some(7));
        assert_eq!(line_of(text, "level"), None);
        assert_eq!(line_of("Log:\n  LEVEL: info\n", "log.level"), Some(2));
        assert_eq!(line_of("log.level: info\n", "log.level"), Some(1));
    }
}
