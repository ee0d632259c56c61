//! Relates settings to engines: infers `engine.kind`, and finds the settings that the engine does not read.
//!
//! ev-node has one program per engine, so its scripts name an engine only through that engine's settings.

use std::path::{Path, PathBuf};

use baton_base::engines::KV;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_storage::Family;
use baton_storage::rocks::Rocks;

use crate::config::settings::{Setting, Settings, Source};
use crate::config::value::Value;
use crate::config::{Warning, config_file, table};
use crate::engines;

/// The engines whose settings are known. A compiled-in app may read any setting.
const BUILT_IN: &[&str] = &["kv", "evm", "engine-api", "grpc"];

/// The file beside `evnode.yaml` that marks a chain of the key-value app. Unlike the store, it outlives a wipe.
const KEY_VALUE_MARK: &str = "key-value";

/// The beginnings of keys, with the engines that read them. The first match counts.
const READERS: &[(&str, &[&str])] = &[
    ("engine.kv_roots", &["kv"]),
    ("engine.options", &["grpc"]),
    ("evm.fee_recipient", &["evm", "engine-api"]),
    ("evm.", &["engine-api"]),
    (
        "eth.address_index eth.allow_unprotected_txs eth.call_ eth.client_filters eth.coin_symbol eth.forward \
         eth.genesis eth.keep_states eth.log_blocks eth.proof_ eth.public_url eth.trace_bytes",
        &["evm"],
    ),
    ("eth.", &["evm", "engine-api"]),
];

/// Returns whether a setting asks for something. Generated files also hold defaults, and an empty value means off.
fn is_chosen(setting: &Setting) -> bool {
    setting.value != setting.key.default_value() && !setting.value.to_string().is_empty()
}

fn has_engine(settings: &Settings) -> bool {
    !settings.value(table::RAFT_WITNESS) && !settings.value(table::NODE_LIGHT)
}

/// Returns a warning for each chosen setting that belongs to another engine.
#[must_use]
pub(super) fn unused(settings: &Settings) -> Vec<Warning> {
    let kind = settings.value(table::ENGINE_KIND);
    if !has_engine(settings) || !BUILT_IN.contains(&kind.as_str()) {
        return vec![];
    }
    let warning = |setting: &Setting| {
        let matches = |prefix: &str| setting.key.name.starts_with(prefix);
        let (_, readers) = READERS.iter().find(|(prefixes, _)| prefixes.split(' ').any(matches))?;
        if readers.contains(&kind.as_str()) || !is_chosen(setting) {
            return None;
        }
        Some(Warning {
            said: setting.said(),
            text: format!("engine.kind is {kind}, not {}", readers.join(" or ")),
        })
    };
    settings.iter().filter_map(warning).collect()
}

/// Returns the engine that the settings or the files in `home` indicate, and the source of that indication.
fn indicated(settings: &Settings, home: &Path) -> Option<(&'static str, Source)> {
    for (key, kind) in [
        (table::EVM_JWT_SECRET_FILE, "engine-api"),
        (table::EVM_GENESIS_HASH, "engine-api"),
        (table::EVM_ENGINE_URL, "engine-api"),
        (table::EVM_ETH_URL, "engine-api"),
        (table::ETH_GENESIS, "evm"),
    ] {
        if is_chosen(settings.setting(key)) {
            return Some((kind, settings.setting(key).source.clone()));
        }
    }
    let path = home.join("config/eth-genesis.json");
    path.exists().then_some(("evm", Source::File { path, line: None }))
}

/// Records that the chain of `home` uses the key-value app, so that no other engine is inferred there.
///
/// # Errors
///
/// Returns an error if the file cannot be written.
pub fn mark_key_value(home: &Path) -> Result<(), FileError> {
    let path = config_file(home).with_file_name(KEY_VALUE_MARK);
    if path.exists() {
        return Ok(());
    }
    files::write_private(&path, b"This chain uses the key-value app.\n", Overwrite::Replace)
}

impl Settings {
    /// Returns the engine that the home with the configuration `file` has on record, and the place of that record.
    #[must_use]
    pub fn recorded_engine(&self, file: &Path) -> Option<(String, PathBuf)> {
        // A file that was copied to another directory has no store.
        let home = file.ancestors().nth(2).filter(|home| config_file(home) == file);
        // An unreadable store needs no error here: opening the engine checks the owner again.
        if let Some(store) = home.map(|home| self.files(home).store())
            && Rocks::exists(&store)
            && let Ok(Some(owner)) = engines::owner(|key| Rocks::peek(&store, Family::KvMeta, key))
        {
            return Some((owner, store));
        }
        let mark = file.with_file_name(KEY_VALUE_MARK);
        mark.exists().then(|| (KV.to_owned(), mark))
    }

    /// Marks a key-value chain whose settings would select another engine once its store is gone.
    pub(crate) fn keep_key_value_engine(&self, home: &Path) -> Result<(), FileError> {
        if self.setting(table::ENGINE_KIND).is_set() || indicated(self, home).is_none() {
            return Ok(());
        }
        match self.recorded_engine(&config_file(home)) {
            Some((engine, _)) if engine == KV => mark_key_value(home),
            Some(_) | None => Ok(()),
        }
    }

    /// Infers `engine.kind`, unless it is set, or `home` has the chain's engine on record.
    #[must_use]
    pub fn with_inferred_engine(mut self, home: &Path) -> Self {
        if self.setting(table::ENGINE_KIND).is_set() || !has_engine(&self) {
            return self;
        }
        let Some((mut kind, mut source)) = indicated(&self, home) else { return self };
        if let Some((recorded, path)) = self.recorded_engine(&config_file(home))
            && recorded != kind
        {
            let Some(engine) = engines::find(&recorded) else { return self };
            kind = engine.name;
            source = Source::File { path, line: None };
        }
        let key = self.setting(table::ENGINE_KIND).key;
        self.put(Setting { key, value: Value::Text(kind.to_owned()), source });
        self.is_engine_inferred = true;
        self
    }

    /// Returns `engine.kind` if it was inferred. Its source is that of the indication.
    #[must_use]
    pub fn inferred_engine(&self) -> Option<&Setting> {
        self.is_engine_inferred.then(|| self.setting(table::ENGINE_KIND))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marked_home_infers_no_engine() {
        let home = tempfile::tempdir().unwrap();
        let flags = crate::config::Flags([(table::EVM_JWT_SECRET_FILE.name, "jwt".to_owned())].into());
        let settings = Settings::gather(None, &flags, &crate::config::Env::default()).unwrap();
        let kind = || settings.clone().with_inferred_engine(home.path()).value(table::ENGINE_KIND);
        assert_eq!(kind(), "engine-api");
        mark_key_value(home.path()).unwrap();
        assert_eq!(kind(), KV);
    }

    #[test]
    fn each_prefix_matches_a_key() {
        for prefix in READERS.iter().flat_map(|(prefixes, _)| prefixes.split(' ')) {
            assert!(
                !prefix.is_empty() && table::KEYS.iter().any(|key| key.name.starts_with(prefix)),
                "{prefix}"
            );
        }
    }
}
