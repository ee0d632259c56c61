//! A node's part of `baton bundle`: its settings as text, and the secrets that must not leave its machine.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use baton_base::logging::recent;
use baton_base::secrets::{Secrets, is_secret_name};
use baton_web::admin::diagnostics::{self, Report};
use zeroize::Zeroizing;

use crate::config::settings::addresses;
use crate::config::{Settings, config_file, text};

/// The endings of the settings that name a file with a secret.
const SECRET_FILES: [&str; 8] = [
    "passphrase_file",
    "secret_file",
    "token_file",
    "pin_file",
    "credentials_file",
    "key_file",
    "tls.key",
    "record.key",
];

/// A larger file is no key file and no configuration.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Lets the admin socket and the control API report on this process.
pub(crate) fn offer(settings: Settings, root: &Path, version: &str) {
    let (root, version) = (root.to_owned(), version.to_owned());
    diagnostics::offer(Arc::new(move || {
        // Read for each report, so that no passphrase stays in memory and a renewed token is known.
        let secrets = secrets(&settings, Some(&root));
        Report {
            version: version.clone(),
            settings: secrets.remove_from(&(listing(&settings) + &cloud_variables())),
            warnings: recent::lines().iter().map(|line| secrets.remove_from(line)).collect(),
        }
    }));
}

/// Formats one line per setting, with the value's source as a comment.
#[must_use]
pub fn listing(settings: &Settings) -> String {
    let mut text = String::new();
    for setting in settings.iter() {
        let (name, value, source) = (setting.key.name, setting.shown(), &setting.source);
        let _ = writeln!(text, "{name}: {value:?} # {source}");
    }
    text
}

/// Names the variables that stand in for empty settings, so that a key of the archive does not appear to be missing.
fn cloud_variables() -> String {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let mut names: Vec<_> =
        names.filter(|name| name.starts_with("AWS_") || name.starts_with("VAULT_")).collect();
    names.sort();
    names.iter().map(|name| format!("# The environment has {name}\n")).collect()
}

/// Collects the secrets of this process's environment, of the settings, and of the files of the home at `root`.
#[must_use]
pub fn secrets(settings: &Settings, root: Option<&Path>) -> Secrets {
    let mut secrets = Secrets::default();
    for (name, value) in std::env::vars_os() {
        let value = value.to_string_lossy();
        if is_secret_name(&name.to_string_lossy()) {
            secrets.add(&value);
        }
        secrets.add_found_in(&value);
    }
    for setting in settings.iter().filter(|setting| setting.is_set()) {
        let value = Zeroizing::new(setting.value.to_string());
        if setting.key.secret || is_secret_name(setting.key.name) {
            secrets.add(&value);
        }
        for address in addresses(setting.key, &value) {
            secrets.add_address(&address);
        }
        secrets.add_found_in(&value);
        add_named_file(&mut secrets, setting.key.name, &value, root);
    }
    let Some(root) = root else { return secrets };
    let files = settings.files(root);
    for path in [files.signer(), files.node_key(), files.old_node_key()] {
        add_file(&mut secrets, &path);
    }
    // The settings lack the values that are overridden, and all values of an invalid file.
    if let Some(file) = read(&config_file(root)) {
        let is_setting = |line: &&str| !line.trim_start().starts_with('#');
        for line in file.lines().filter(is_setting) {
            secrets.add_found_in(line);
            if let Some((name, value)) = line.split_once(':') {
                add_named_file(&mut secrets, name, value.trim().trim_matches(['"', '\'']), Some(root));
            }
        }
    }
    secrets
}

/// Adds the file at `value`, if the setting `name` is one for a secret's file.
fn add_named_file(secrets: &mut Secrets, name: &str, value: &str, root: Option<&Path>) {
    if !SECRET_FILES.iter().any(|ending| name.ends_with(ending)) {
        return;
    }
    let path = text::path(value);
    add_file(secrets, &path);
    if let Some(root) = root {
        add_file(secrets, &root.join(path));
    }
}

fn add_file(secrets: &mut Secrets, path: &Path) {
    let Some(content) = read(path) else { return };
    secrets.add(&content);
    secrets.add_found_in(&content);
}

/// Reads a small regular file. A pipe would block, or lose its content.
fn read(path: &Path) -> Option<Zeroizing<String>> {
    fs::metadata(path).ok().filter(|metadata| metadata.is_file() && metadata.len() <= MAX_FILE_BYTES)?;
    let bytes = Zeroizing::new(fs::read(path).ok()?);
    Some(Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()))
}
