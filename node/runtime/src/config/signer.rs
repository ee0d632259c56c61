//! The settings that locate the sequencer's key, and their rules.

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_messages::types::{Hash, Height};
use baton_messages::wrong_roots::{InvalidRanges, WrongRoots};
use baton_signers::{Aws, Gcp, Grpc, Limits, Pkcs11, Provider, Vault};

use super::key::TypedKey;
use super::settings::{Setting, Settings};
use super::{ConfigError, Warning, table, text};

/// The default of `signer.max_unsigned_blocks` with an external key.
const MAX_UNSIGNED_EXTERNAL: usize = 100;

/// The settings that select one key of a service, as opposed to credentials and limits.
const KEY_NAMES: [&str; 9] = [
    table::SIGNER_KMS_AWS_KEY_ID.name,
    table::SIGNER_KMS_GCP_KEY_NAME.name,
    table::SIGNER_VAULT_MOUNT.name,
    table::SIGNER_VAULT_KEY.name,
    table::SIGNER_VAULT_KEY_VERSION.name,
    table::SIGNER_PKCS11_TOKEN_LABEL.name,
    table::SIGNER_PKCS11_KEY_LABEL.name,
    table::SIGNER_PKCS11_KEY_ID.name,
    table::SIGNER_GRPC_ADDRESS.name,
];

/// The location of a private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// An encrypted `signer.json`.
    File,
    /// An external signer.
    Service(Box<baton_signers::Settings>),
}

impl Source {
    /// Reads the location from the settings. Relative paths are resolved against `home`.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting that `signer.signer_type` requires is missing or invalid.
    pub fn of(settings: &Settings, home: &Path) -> Result<Self, ConfigError> {
        let values = Values { settings, home };
        let service = match settings.value(table::SIGNER_SIGNER_TYPE).as_str() {
            "kms" => match settings.value(table::SIGNER_KMS_PROVIDER).as_str() {
                "aws" => values.aws(),
                "gcp" => values.gcp(),
                _ => Err(settings.setting(table::SIGNER_KMS_PROVIDER).bad_value("must be aws or gcp")),
            },
            "vault" => values.vault(),
            "pkcs11" => values.pkcs11(),
            "grpc" => values.grpc(),
            _ => return Ok(Self::File),
        };
        Ok(Self::Service(Box::new(service?)))
    }
}

/// Converts settings to those of one service.
struct Values<'a> {
    settings: &'a Settings,
    home: &'a Path,
}

impl Values<'_> {
    fn aws(&self) -> Result<baton_signers::Settings, ConfigError> {
        let aws = Aws {
            key_id: self.required(table::SIGNER_KMS_AWS_KEY_ID)?,
            region: self.text(table::SIGNER_KMS_AWS_REGION),
            profile: self.text(table::SIGNER_KMS_AWS_PROFILE),
            endpoint: self.text(table::SIGNER_KMS_AWS_ENDPOINT),
        };
        self.limited(Provider::Aws(aws), table::SIGNER_KMS_AWS_TIMEOUT, table::SIGNER_KMS_AWS_MAX_RETRIES)
    }

    fn gcp(&self) -> Result<baton_signers::Settings, ConfigError> {
        let gcp = Gcp {
            key_name: self.required(table::SIGNER_KMS_GCP_KEY_NAME)?,
            // Relative to the working directory, as in ev-node.
            credentials_file: self.text(table::SIGNER_KMS_GCP_CREDENTIALS_FILE).map(|file| text::path(&file)),
            endpoint: self.text(table::SIGNER_KMS_GCP_ENDPOINT),
        };
        self.limited(Provider::Gcp(gcp), table::SIGNER_KMS_GCP_TIMEOUT, table::SIGNER_KMS_GCP_MAX_RETRIES)
    }

    fn vault(&self) -> Result<baton_signers::Settings, ConfigError> {
        let vault = Vault {
            address: self.text(table::SIGNER_VAULT_ADDRESS),
            mount: self.required(table::SIGNER_VAULT_MOUNT)?,
            key: self.required(table::SIGNER_VAULT_KEY)?,
            key_version: Some(self.count(table::SIGNER_VAULT_KEY_VERSION)).filter(|version| *version > 0),
            token_file: self.path(table::SIGNER_VAULT_TOKEN_FILE),
            namespace: self.text(table::SIGNER_VAULT_NAMESPACE),
            ca_file: self.path(table::SIGNER_VAULT_CA_FILE),
        };
        self.limited(Provider::Vault(vault), table::SIGNER_VAULT_TIMEOUT, table::SIGNER_VAULT_MAX_RETRIES)
    }

    fn pkcs11(&self) -> Result<baton_signers::Settings, ConfigError> {
        let file = |key| self.path(key).ok_or_else(|| not_set(key));
        let hsm = Pkcs11 {
            module: file(table::SIGNER_PKCS11_MODULE)?,
            token_label: self.required(table::SIGNER_PKCS11_TOKEN_LABEL)?,
            key_label: self.text(table::SIGNER_PKCS11_KEY_LABEL),
            key_id: self.text(table::SIGNER_PKCS11_KEY_ID),
            pin_file: file(table::SIGNER_PKCS11_PIN_FILE)?,
        };
        if hsm.key_label.is_none() && hsm.key_id.is_none() {
            return Err(not_set(table::SIGNER_PKCS11_KEY_LABEL));
        }
        self.limited(Provider::Pkcs11(hsm), table::SIGNER_PKCS11_TIMEOUT, table::SIGNER_PKCS11_MAX_RETRIES)
    }

    fn grpc(&self) -> Result<baton_signers::Settings, ConfigError> {
        let file = |key, default| self.path(key).or_else(|| self.path(default)).ok_or_else(|| not_set(key));
        let grpc = Grpc {
            address: self.required(table::SIGNER_GRPC_ADDRESS)?,
            ca_file: file(table::SIGNER_GRPC_CA_FILE, table::RAFT_TLS_CA)?,
            cert_file: file(table::SIGNER_GRPC_CERT_FILE, table::RAFT_TLS_CERT)?,
            key_file: file(table::SIGNER_GRPC_KEY_FILE, table::RAFT_TLS_KEY)?,
        };
        self.limited(Provider::Grpc(grpc), table::SIGNER_GRPC_TIMEOUT, table::SIGNER_GRPC_MAX_RETRIES)
    }

    fn limited(
        &self,
        provider: Provider,
        timeout: TypedKey<Duration>,
        retries: TypedKey<u64>,
    ) -> Result<baton_signers::Settings, ConfigError> {
        let limits = Limits { timeout: self.settings.value(timeout), max_retries: self.count(retries) };
        // Not a rule of the table, because ev-node accepts zero for a provider that is not in use.
        if limits.timeout.is_zero() {
            return Err(self.settings.setting(timeout).bad_value("must be greater than zero"));
        }
        Ok(baton_signers::Settings { provider, limits })
    }

    fn text(&self, key: TypedKey<String>) -> Option<String> {
        Some(text::tidy(&self.settings.value(key)).to_owned()).filter(|text| !text.is_empty())
    }

    fn required(&self, key: TypedKey<String>) -> Result<String, ConfigError> {
        self.text(key).ok_or_else(|| not_set(key))
    }

    fn path(&self, key: TypedKey<String>) -> Option<PathBuf> {
        let written = self.settings.non_empty(key)?;
        Some(self.home.join(text::path(&written)))
    }

    fn count(&self, key: TypedKey<u64>) -> u32 {
        u32::try_from(self.settings.value(key)).unwrap_or(u32::MAX)
    }
}

fn not_set<T>(key: TypedKey<T>) -> ConfigError {
    ConfigError::NotSet { key: key.name, rule: "this signer.signer_type requires it" }
}

/// Returns whether the settings name an external signer instead of a key file.
#[must_use]
pub fn is_external(settings: &Settings) -> bool {
    settings.value(table::SIGNER_SIGNER_TYPE) != "file"
}

/// Parses the address of a key.
///
/// # Errors
///
/// Returns the violated rule.
pub fn parse_address(text: &str) -> Result<Hash, &'static str> {
    let (digits, mut address) = (text::tidy(text), Hash::default());
    hex::decode_to_slice(digits.strip_prefix("0x").unwrap_or(digits), &mut address.0)
        .map_err(|_| "must be 64 hexadecimal digits, as `baton keys list` prints them")?;
    Ok(address)
}

/// Returns whether a setting is the signer's type, or belongs to one type.
pub fn locates_key(name: &str) -> bool {
    name == table::SIGNER_SIGNER_TYPE.name
        || name.strip_prefix("signer.").is_some_and(|rest| rest.contains('.'))
}

/// Returns whether a setting is a flag for the access to a signer, as opposed to the choice of a key.
pub fn is_access_flag(setting: &Setting) -> bool {
    let name = setting.key.name;
    let is_type = [table::SIGNER_SIGNER_TYPE.name, table::SIGNER_KMS_PROVIDER.name].contains(&name);
    matches!(setting.source, super::Source::Flag(_))
        && locates_key(name)
        && !is_type
        && !KEY_NAMES.contains(&name)
}

/// Returns whether a setting is the path of a file that an external signer needs.
pub fn is_path(name: &str) -> bool {
    locates_key(name) && (name.ends_with("_file") || name == table::SIGNER_PKCS11_MODULE.name)
}

/// Returns whether a setting belongs to another type of signer than the configured one.
pub fn is_unused(settings: &Settings, name: &str) -> bool {
    let section = match settings.value(table::SIGNER_SIGNER_TYPE).as_str() {
        "kms" if name == table::SIGNER_KMS_PROVIDER.name => return false,
        "kms" => format!("signer.kms.{}.", settings.value(table::SIGNER_KMS_PROVIDER)),
        kind => format!("signer.{kind}."),
    };
    locates_key(name) && name != table::SIGNER_SIGNER_TYPE.name && !name.starts_with(&section)
}

/// Returns the settings that locate the configured key and differ from their defaults.
pub fn location(settings: &Settings) -> impl Iterator<Item = &Setting> {
    let used = settings.iter().filter(|one| locates_key(one.key.name) && !is_unused(settings, one.key.name));
    used.filter(|one| one.value != one.key.default_value())
}

/// Returns a text that changes when the settings name another key. It is stored, so its format is fixed.
pub fn key_name(settings: &Settings) -> String {
    let names = location(settings).filter(|one| KEY_NAMES.contains(&one.key.name));
    names.map(|one| format!("{}={}", one.key.name, one.shown())).collect::<Vec<_>>().join(" ")
}

/// Returns the first height whose data is signed with the data key.
pub fn data_key_from(settings: &Settings) -> Option<Height> {
    Some(Height(settings.value(table::SIGNER_DATA_KEY_FROM))).filter(|height| height.0 > 0)
}

/// Returns the number of unsigned blocks above which production pauses.
pub(crate) fn max_unsigned(settings: &Settings, has_external_key: bool) -> usize {
    match settings.size(table::SIGNER_MAX_UNSIGNED_BLOCKS) {
        0 if has_external_key => MAX_UNSIGNED_EXTERNAL,
        0 => baton_actors::production::executor::MAX_UNSIGNED,
        blocks => blocks,
    }
}

/// Validates the signer's settings, and returns warnings for those of other signer types.
pub(super) fn check(settings: &Settings, home: &Path) -> Result<Vec<Warning>, ConfigError> {
    settings.trusted_proposer()?;
    settings.trusted_block()?;
    settings.wrong_roots()?;
    for key in [table::SIGNER_ROTATED_ADDRESS, table::ETH_ANNOUNCED_PROPOSER] {
        if let Some(address) = settings.non_empty(key) {
            parse_address(&address).map_err(|rule| settings.setting(key).bad_value(rule))?;
        }
    }
    if settings.value(table::NODE_AGGREGATOR) && !settings.value(table::RAFT_WITNESS) {
        Source::of(settings, home)?;
    }
    let unused = settings.iter().filter(|one| is_unused(settings, one.key.name));
    let text = "signer.signer_type or signer.kms.provider selects another signer";
    let changed = unused.filter(|one| one.value != one.key.default_value());
    Ok(changed.map(|one| Warning { said: one.said(), text: text.to_owned() }).collect())
}

impl Settings {
    /// Returns the address in `snapshot.trusted_proposer`, if it is set.
    ///
    /// # Errors
    ///
    /// Returns an error if the value is not an address.
    pub fn trusted_proposer(&self) -> Result<Option<Hash>, ConfigError> {
        let key = table::SNAPSHOT_TRUSTED_PROPOSER;
        let address = self.non_empty(key).map(|text| parse_address(&text));
        address.transpose().map_err(|rule| self.setting(key).bad_value(rule))
    }

    /// Returns the blocks in `node.wrong_roots`.
    ///
    /// # Errors
    ///
    /// Returns an error if the value is not a list of ranges.
    pub fn wrong_roots(&self) -> Result<WrongRoots, ConfigError> {
        let key = table::NODE_WRONG_ROOTS;
        self.value(key).parse().map_err(|rule: InvalidRanges| self.setting(key).bad_value(&rule.to_string()))
    }

    /// Returns the height and the hash in `node.trusted_block`, if it is set.
    ///
    /// # Errors
    ///
    /// Returns an error if the value has another form.
    pub fn trusted_block(&self) -> Result<Option<(Height, Hash)>, ConfigError> {
        let key = table::NODE_TRUSTED_BLOCK;
        let parse = |text: String| {
            let (height, hash) = text.split_once(':')?;
            Some((Height(height.trim().parse().ok()?), parse_address(hash).ok()?))
        };
        let refusal = || self.setting(key).bad_value("must be a height, a colon and 64 hexadecimal digits");
        self.non_empty(key).map(|text| parse(text).ok_or_else(refusal)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::template::template;
    use crate::config::{Env, Flags};

    /// Returns a member's settings. `pairs` has the names without `signer.`.
    fn given(pairs: &str) -> Settings {
        let flag = |(name, value): (&str, &str)| {
            let key = table::find(name).or_else(|| table::find(&format!("signer.{name}")));
            (key.unwrap().name, value.to_owned())
        };
        let pairs = pairs.split(' ').chain(["node.aggregator=true"]).filter_map(|pair| pair.split_once('='));
        Settings::gather(None, &Flags(pairs.map(flag).collect()), &Env::default()).unwrap()
    }

    #[test]
    fn an_incomplete_signer_names_the_setting() {
        for (pairs, name) in [
            ("signer_type=kms", "kms.provider"),
            ("signer_type=kms kms.provider=aws", "kms.aws.key_id"),
            ("signer_type=kms kms.provider=gcp kms.gcp.key_name=k kms.gcp.timeout=0s", "kms.gcp.timeout"),
            ("signer_type=vault", "vault.key"),
            ("signer_type=pkcs11 pkcs11.module=m pkcs11.token_label=t pkcs11.pin_file=p", "pkcs11.key_label"),
            ("signer_type=grpc grpc.address=a:1", "grpc.ca_file"),
            ("rotated_address=abc", "rotated_address"),
        ] {
            let error = check(&given(pairs), Path::new("/h")).unwrap_err().to_string();
            assert!(error.starts_with(&format!("signer.{name} ")), "{error}");
        }
        assert_eq!(check(&given("signer_type=vault raft.witness=true"), Path::new("/h")), Ok(vec![]));
    }

    #[test]
    fn a_signer_service_defaults_to_the_clusters_certificates() {
        let pairs = "signer_type=grpc grpc.address=a:1 grpc.ca_file=/ca raft.tls.cert=c raft.tls.key=k";
        let Ok(Source::Service(service)) = Source::of(&given(pairs), Path::new("/h")) else {
            panic!("no service")
        };
        let Provider::Grpc(grpc) = service.provider else { panic!("another provider") };
        assert_eq!([grpc.ca_file, grpc.cert_file, grpc.key_file], ["/ca", "/h/c", "/h/k"].map(PathBuf::from));
        assert_eq!(service.limits, Limits::default());
    }

    #[test]
    fn settings_of_another_signer_only_cause_a_warning() {
        let settings = given("signer_type=vault vault.key=k vault.token_file=t kms.aws.key_id=x");
        let warnings = check(&settings, Path::new("/h")).unwrap();
        assert_eq!(warnings.iter().map(|one| one.said.key).collect::<Vec<_>>(), ["signer.kms.aws.key_id"]);
        assert_eq!(key_name(&settings), "signer.vault.key=k");
        let file = template(&settings);
        assert!(file.contains("  vault:") && !file.contains("  pkcs11:"), "{file}");
    }

    #[test]
    fn an_external_key_raises_the_default_of_unsigned_blocks() {
        assert_eq!([false, true].map(|external| max_unsigned(&given(""), external)), [4, 100]);
        assert_eq!(max_unsigned(&given("max_unsigned_blocks=7"), true), 7);
        assert!(table::find("signer.max_unsigned_blocks").unwrap().read("1001").is_err());
    }
}
