//! Merges settings from their sources. In order of precedence, these are flags, the environment, the file and
//! the defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use baton_base::home::Home;
use baton_base::logging::Log;
use baton_ports::address::Address;

use crate::config::key::{Key, Treatment, TypedKey};
use crate::config::table::{self, KEYS, find, is_section};
use crate::config::value::{FromValue, Rule, Value};
use crate::config::{ConfigError, SettingOrigin, Warning, text};

/// Values from command-line flags, by key name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags(pub BTreeMap<&'static str, String>);

/// The environment variables that may hold settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Env(pub BTreeMap<String, String>);

impl Env {
    /// Collects this process's variables that start with `BATON_`.
    ///
    /// Invalid UTF-8 is converted to replacement characters. Validation later rejects these characters in any
    /// setting where they matter.
    #[must_use]
    pub fn of_process() -> Self {
        let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let all = std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value)));
        Self(all.filter(|(name, _)| name.starts_with("BATON_")).collect())
    }
}

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    Default,
    /// The configuration file.
    File {
        path: PathBuf,
        /// The line number, if it could be determined.
        line: Option<usize>,
    },
    /// An environment variable.
    Env(String),
    Flag(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line: Some(line) } => write!(f, "{}:{line}", path.display()),
            Self::File { path, line: None } => write!(f, "{}", path.display()),
            Self::Env(name) => write!(f, "environment variable {name}"),
            Self::Flag(name) => write!(f, "flag --{name}"),
        }
    }
}

/// The value of one key and its source.
#[derive(Clone)]
pub struct Setting {
    pub key: &'static Key,
    pub value: Value,
    pub source: Source,
}

impl Setting {
    /// Returns the value with secrets redacted.
    #[must_use]
    pub fn shown(&self) -> String {
        redacted(self.key, &self.value.to_string())
    }

    /// Returns the value by which the node acts. For a retired key, that is its default.
    pub(crate) fn in_effect(&self) -> Value {
        match self.key.treatment {
            Treatment::Retired(_) => self.key.default_value(),
            _ => self.value.clone(),
        }
    }

    /// Returns the key, the redacted value and the source, for use in messages.
    #[must_use]
    pub fn said(&self) -> SettingOrigin {
        SettingOrigin { key: self.key.name, value: self.shown(), source: self.source.clone() }
    }

    /// Returns whether a flag, the environment or the file sets this key.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.source != Source::Default
    }

    /// Returns the error for a value that violates `rule`.
    pub fn bad_value(&self, rule: &str) -> ConfigError {
        ConfigError::BadValue {
            key: self.key.name.to_owned(),
            value: self.shown(),
            rule: rule.to_owned(),
            from: self.source.clone(),
        }
    }

    /// Returns the value, and panics if it is not a `T`.
    fn typed<T: FromValue>(&self) -> T {
        let Key { name, kind, .. } = self.key;
        T::from_value(self.value.clone()).unwrap_or_else(|| panic!("{name} has the type {}", kind.unit()))
    }
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {:?} ({})", self.key.name, self.shown(), self.source)
    }
}

/// The values of all keys.
#[derive(Clone, Debug)]
pub struct Settings {
    values: BTreeMap<&'static str, Setting>,
    pub(super) warnings: Vec<Warning>,
    /// The warnings about texts that YAML has read as other numbers.
    pub(super) misread: Vec<Warning>,
    pub(super) empty_file: Option<PathBuf>,
    pub(super) is_engine_inferred: bool,
    /// Whether ev-node wrote the file. It lists all its keys, also those that nobody has set.
    pub(super) is_from_evnode: bool,
    /// The key that `da.tx_signer` names, once a start has decrypted it.
    pub(crate) da_account: Option<super::tx_signer::Unlocked>,
}

impl Settings {
    /// Reads and merges all sources. Every value is validated, even if another source overrides it.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, a key is unknown or a value is invalid.
    pub fn gather(file: Option<&Path>, flags: &Flags, env: &Env) -> Result<Self, ConfigError> {
        Self::defaults().merge(file, flags, env)
    }

    /// Like [`Settings::gather`], for an import of ev-node's file. An unknown key with an empty or zero value causes
    /// only a warning.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, an unknown key has another value, or a value is invalid.
    pub fn gather_from_evnode(file: &Path, flags: &Flags, env: &Env) -> Result<Self, ConfigError> {
        Self { is_from_evnode: true, ..Self::defaults() }.merge(Some(file), flags, env)
    }

    fn merge(self, file: Option<&Path>, flags: &Flags, env: &Env) -> Result<Self, ConfigError> {
        let mut settings = self;
        if let Some(path) = file {
            settings.add_file(path)?;
        }
        settings.add_env(env)?;
        for (name, text) in &flags.0 {
            let key = find(name).expect("flags are made from the table");
            settings.set(key, text, Source::Flag((*name).to_owned()))?;
        }
        Ok(settings)
    }

    pub fn defaults() -> Self {
        let default =
            |key: &'static Key| Setting { key, value: key.default_value(), source: Source::Default };
        let values = KEYS.iter().map(|key| (key.name, default(key))).collect();
        Self {
            values,
            warnings: vec![],
            misread: vec![],
            empty_file: None,
            is_engine_inferred: false,
            is_from_evnode: false,
            da_account: None,
        }
    }

    /// Replaces the value and the source of one key.
    pub fn put(&mut self, setting: Setting) {
        self.values.insert(setting.key.name, setting);
    }

    pub fn set(&mut self, key: &'static Key, text: &str, source: Source) -> Result<(), ConfigError> {
        let cleaned = self.clean_name(key, text, &source);
        let value = cleaned.and_then(|text| key.read(text)).map_err(|rule| ConfigError::BadValue {
            key: key.name.to_owned(),
            value: redacted(key, text),
            rule,
            from: source.clone(),
        })?;
        self.values.insert(key.name, Setting { key, value, source });
        Ok(())
    }

    /// Cleans up the value of a key with `Rule::Name`.
    ///
    /// A value from the file is used verbatim. So is a value that equals the key's current value. Any other
    /// value is stripped of surrounding quotes and white space.
    fn clean_name<'a>(&self, key: &Key, written: &'a str, source: &Source) -> Result<&'a str, String> {
        let is_from_file = matches!(source, Source::File { .. });
        if key.rule != Rule::Name || is_from_file || self.get(key.name).typed::<String>() == written {
            return Ok(written);
        }
        let tidy = text::tidy(written);
        match text::hidden(tidy) {
            Some(letter) => Err(format!("has the invisible character {}: remove it", text::name(letter))),
            None => Ok(tidy),
        }
    }

    fn add_env(&mut self, env: &Env) -> Result<(), ConfigError> {
        for (name, text) in &env.0 {
            match KEYS.iter().find(|key| key.env() == *name) {
                Some(key) => self.set(key, text, Source::Env(name.clone()))?,
                None if looks_like_a_key(name) || has_mistyped_section(name) => {
                    return Err(ConfigError::UnknownKey {
                        key: name.clone(),
                        from: Source::Env(name.clone()),
                    });
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Iterates over all settings, in table order.
    pub fn iter(&self) -> impl Iterator<Item = &Setting> {
        KEYS.iter().map(|key| self.get(key.name))
    }

    /// Returns the value of a setting.
    #[must_use]
    pub fn value<T: FromValue>(&self, key: TypedKey<T>) -> T {
        self.setting(key).typed()
    }

    /// Returns the value of a text setting, or `None` if it is empty.
    #[must_use]
    pub fn non_empty(&self, key: TypedKey<String>) -> Option<String> {
        Some(self.value(key)).filter(|text| !text.is_empty())
    }

    pub(super) fn size(&self, key: TypedKey<u64>) -> usize {
        usize::try_from(self.value(key)).unwrap_or(usize::MAX)
    }

    /// Returns a setting with its source.
    #[must_use]
    pub fn setting<T>(&self, key: TypedKey<T>) -> &Setting {
        self.get(key.name)
    }

    /// Returns the warnings about legacy ev-node keys in the file that no longer have an effect.
    #[must_use]
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// Returns the warnings about texts that YAML has read as other numbers. A new chain must have none.
    #[must_use]
    pub fn misread(&self) -> &[Warning] {
        &self.misread
    }

    /// Returns the path of the configuration file if that file is empty.
    #[must_use]
    pub(crate) fn empty_file(&self) -> Option<&Path> {
        self.empty_file.as_deref()
    }

    /// Returns the logging settings. They can be used before the other settings are validated.
    #[must_use]
    pub fn log(&self) -> Log {
        Log {
            level: self.value(table::LOG_LEVEL),
            json: self.value(table::LOG_FORMAT) == "json",
            filter: self.value(table::LOG_FILTER),
        }
    }

    /// Returns the paths of the files in `home`.
    #[must_use]
    pub fn files(&self, home: &Path) -> Home {
        let path = |key: TypedKey<String>| text::path(&self.value(key));
        Home::new(home)
            .with_signer_path(path(table::SIGNER_SIGNER_PATH))
            .with_db_path(path(table::DB_PATH))
            .with_audit_path(path(table::AUDIT_PATH))
            .with_events_path(path(table::AUDIT_EVENTS_PATH))
    }

    /// Returns the node's name in the cluster.
    #[must_use]
    pub fn node_id(&self) -> String {
        self.non_empty(table::RAFT_NODE_ID).unwrap_or_else(|| "baton".to_owned())
    }

    /// Returns the path of the passphrase file, if it is set.
    #[must_use]
    pub fn passphrase_file(&self) -> Option<PathBuf> {
        let configured = text::path(&self.value(table::SIGNER_PASSPHRASE_FILE));
        Some(configured).filter(|path| !path.as_os_str().is_empty())
    }
}

/// Lookups by a name that is known only at run time.
///
/// They panic on an unknown name, so check user input with [`find`] first. [`Settings::value`] and
/// [`Settings::setting`] are checked at compile time.
impl Settings {
    /// Returns the setting with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> &Setting {
        self.values.get(name).unwrap_or_else(|| panic!("{name} is not in the table of settings"))
    }

    /// Returns the value of a text setting, and panics for any other type.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        self.get(name).typed()
    }
}

/// Redacts secrets and URL credentials from a value, for errors, warnings and listings.
pub(super) fn redacted(key: &Key, text: &str) -> String {
    match key.rule {
        _ if key.secret && !text.is_empty() => "(secret)".to_owned(),
        _ if is_address(key, text) => Address::new(text).to_string(),
        // A valid location has no credentials, and its path is the name of the record.
        _ if text.parse::<crate::record::Location>().is_ok() => text.to_owned(),
        _ if key.name == "archive.url" && text.parse::<super::archive_url::ArchiveUrl>().is_ok() => {
            text.to_owned()
        }
        // A URL may carry credentials even in a setting that expects no URL.
        _ if text.contains("://") || has_bare_addresses(key, text) => {
            split_urls(text).map(|url| url.to_string()).collect::<Vec<_>>().join(",")
        }
        _ => text.to_owned(),
    }
}

/// Returns the addresses in the value of a setting for addresses, valid or not.
pub(crate) fn addresses(key: &Key, text: &str) -> Vec<Address> {
    if is_address(key, text) {
        vec![Address::new(text)]
    } else if has_bare_addresses(key, text) {
        split_urls(text).collect()
    } else {
        vec![]
    }
}

/// Returns whether a value holds addresses even if it lacks a scheme. A key may then follow a host, as its path.
fn has_bare_addresses(key: &Key, text: &str) -> bool {
    if key.name == table::ENGINE_OPTIONS.name {
        // An app's options are free text, so only the form `host:port/…` counts.
        let authority =
            text.split_once(['/', '?', '#']).and_then(|(authority, _)| authority.rsplit_once(':'));
        return authority.is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    }
    let endings = ["address", "addr", "advertise", "endpoint", "forward", "join", "listen", "url"];
    // The slashes of a multiaddr or a directory separate no key.
    let is_path = key.rule == Rule::MultiaddrOrOff || text.starts_with('/');
    !is_path && endings.iter().any(|ending| key.name.ends_with(ending))
}

/// Returns whether a value is one address that may have credentials, with or without a scheme.
fn is_address(key: &Key, text: &str) -> bool {
    // A list of members has the form `name@host:port`, where no colon precedes the first `@` of an entry.
    let has_password = |entry: &str| entry.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
    let names_address =
        ["address", "addr", "endpoint", "forward"].iter().any(|ending| key.name.ends_with(ending));
    matches!(key.rule, Rule::Url | Rule::DaUrl | Rule::HttpUrl)
        || key.name == super::table::INSTRUMENTATION_TRACING_ENDPOINT.name
        || (!text.contains("://")
            && (text.split(',').any(has_password) || (names_address && text.contains('@'))))
}

/// Splits a list of URLs. A comma may also be part of a password, so it separates only before a scheme.
fn split_urls(text: &str) -> impl Iterator<Item = Address> {
    let mut urls: Vec<String> = vec![];
    for part in text.split(',') {
        match urls.last_mut() {
            Some(url) if !part.contains("://") && text.contains('@') => url.extend([",", part]),
            _ => urls.push(part.to_owned()),
        }
    }
    urls.into_iter().map(|url| Address::new(&url))
}

/// Returns whether an unknown environment variable is probably a misspelt key.
///
/// Orchestrators such as Kubernetes set their own `BATON_` variables for a service named `baton…`. Those
/// variables do not count as misspelt keys.
fn looks_like_a_key(name: &str) -> bool {
    let Some(rest) = name.strip_prefix("BATON_") else { return false };
    let foreign = rest.contains("_SERVICE_") || rest.ends_with("_PORT") || rest.contains("_PORT_");
    let section = rest.split_once('_').map(|(section, _)| section.to_lowercase());
    !foreign && section.is_some_and(|section| is_section(&section))
}

/// Returns whether a variable names a key under another section, which begins alike and is about as long.
fn has_mistyped_section(name: &str) -> bool {
    let Some((section, rest)) = name.strip_prefix("BATON_").and_then(|name| name.split_once('_')) else {
        return false;
    };
    KEYS.iter().any(|key| {
        let own = key.section().to_uppercase();
        own.get(..1) == section.get(..1)
            && own.len().abs_diff(section.len()) <= 1
            && key.env() == format!("BATON_{own}_{rest}")
    })
}

/// Returns the error for two values whose combination violates `rule`.
pub(super) fn contradiction<A, B>(
    settings: &Settings,
    one: TypedKey<A>,
    other: TypedKey<B>,
    rule: &str,
) -> ConfigError {
    let (one, other) = (settings.setting(one).said(), settings.setting(other).said());
    ConfigError::Contradiction { one: Box::new(one), other: Box::new(other), rule: rule.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_keys_and_names_return_the_same_values() {
        let flags = Flags([("p2p.peers", "a,b".to_owned())].into());
        let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
        assert_eq!(settings.value(table::P2P_PEERS), ["a", "b"]);
        assert_eq!(settings.value(table::NODE_BLOCK_TIME).as_secs(), 1);
        assert_eq!(settings.get("db_path").value, Value::Text(settings.value(table::DB_PATH)));
        assert!(settings.setting(table::P2P_PEERS).is_set() && !settings.setting(table::DB_PATH).is_set());
    }

    #[test]
    fn an_address_without_a_scheme_hides_its_key() {
        const KEY: &str = "5f1c9a77b3e04d21c8a6";
        for name in [
            "da.tx_signer.grpc_address",
            "signer.grpc.address",
            "eth.forward",
            "archive.url",
            "raft.record.url",
            "raft.join",
            "rpc.advertise",
            "kv.listen",
            "engine.options",
        ] {
            let key = find(name).unwrap();
            for text in [format!("a:1/{KEY}"), format!("a:1?token={KEY}"), format!("b:2,a:1/{KEY}")] {
                let shown = redacted(key, &text);
                assert!(shown.ends_with("a:1/…") && !shown.contains(KEY), "{name}: {shown}");
                let found: Vec<_> = addresses(key, &text).iter().flat_map(Address::credentials).collect();
                assert!(found.iter().any(|secret| secret.as_str() == KEY), "{name}: {text}");
            }
        }
    }

    /// A backup leaves out every value that is shown with a change.
    #[test]
    fn a_value_without_credentials_is_shown_whole() {
        for (name, text) in [
            ("da.tx_signer.grpc_address", "a:1/, [::1]:2"),
            ("p2p.listen_address", "/ip4/0.0.0.0/tcp/7676"),
            ("archive.url", "/srv/archive"),
            ("archive.url", "s3://bucket/chain"),
            ("raft.record.url", "kubernetes://chain/record"),
            ("raft.peers", "b@10.0.0.2:5001"),
            ("engine.options", "data/app.json"),
        ] {
            assert_eq!(redacted(find(name).unwrap(), text), text);
        }
    }

    #[test]
    fn orchestrator_variables_are_not_treated_as_misspelt_keys() {
        for name in
            ["BATON_DA_SERVICE_HOST", "BATON_DA_PORT", "BATON_DA_PORT_80_TCP", "BATON_HOME", "BATON_X_Y"]
        {
            assert!(!looks_like_a_key(name), "{name}");
        }
        assert!(looks_like_a_key("BATON_NODE_BLOCKTIME"));
    }

    #[test]
    fn a_variable_with_a_mistyped_section_is_refused() {
        let gather = |name: &str| {
            Settings::gather(None, &Flags::default(), &Env([(name.to_owned(), "9s".to_owned())].into()))
        };
        let refused = gather("BATON_NOED_BLOCK_TIME").unwrap_err();
        assert!(matches!(&refused, ConfigError::UnknownKey { key, .. } if key == "BATON_NOED_BLOCK_TIME"));
        assert_eq!(gather("BATON_GO_ENGINE").unwrap().warnings(), []);
    }
}
