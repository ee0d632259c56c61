//! The node's own account on Celestia, which signs its submissions if `da.tx_signer.enabled` is set.

use std::path::{Path, PathBuf};

use baton_actors::availability::da::celestia::Celestia;
use baton_actors::signing::signer::key_file::{Kdf, Passphrase, account};
use baton_base::exit::ExitError;
pub use baton_celestia::address::Address;
pub use baton_celestia::key::AccountKey;
use baton_celestia::poster::Poster;

use crate::config::tx_signer::{Unlocked, poster_config};
use crate::config::{Settings, table, text};
use crate::keys::{read_passphrase, system_random};

const DEFAULT_KEY_NAME: &str = "celestia";

/// Returns the path of the account file for the home at `root`.
#[must_use]
pub fn file(root: &Path, settings: &Settings) -> PathBuf {
    let name = settings.non_empty(table::DA_TX_SIGNER_KEY_NAME);
    let directory = root.join(text::path(&settings.value(table::DA_TX_SIGNER_KEYRING_DIR)));
    directory.join(format!("{}.json", name.as_deref().unwrap_or(DEFAULT_KEY_NAME)))
}

/// Returns the path of the account's passphrase; `-` means stdin.
///
/// # Errors
///
/// Returns an error if neither the account nor the sequencer's key has a passphrase file.
pub fn passphrase_file(root: &Path, settings: &Settings) -> Result<PathBuf, ExitError> {
    match settings.value(table::DA_TX_SIGNER_PASSPHRASE_FILE).as_str() {
        "" => settings.passphrase_file().ok_or_else(|| {
            ExitError::config("the DA account needs a passphrase: set da.tx_signer.passphrase_file or signer.passphrase_file")
        }),
        "-" => Ok("-".into()),
        path => Ok(root.join(text::path(path))),
    }
}

/// Reads the account's address. No passphrase is needed.
///
/// # Errors
///
/// Returns an error if the file is missing, damaged or accessible to other users.
pub fn address(file: &Path) -> Result<Address, ExitError> {
    if matches!(file.try_exists(), Ok(false)) {
        return Err(ExitError::config(format!(
            "the DA account {} does not exist: run `baton da account create` or `baton da account import`",
            file.display()
        )));
    }
    account::read_address(file).map_err(ExitError::config)?.parse().map_err(|_| damaged(file))
}

/// Generates a key and stores it.
///
/// # Errors
///
/// Returns the errors of [`import`].
pub fn create(file: &Path, passphrase: &Passphrase, kdf: Kdf) -> Result<Address, ExitError> {
    import(file, &AccountKey::generate(&mut system_random()), passphrase, kdf)
}

/// Encrypts a key and stores it durably.
///
/// # Errors
///
/// Returns an error if the file cannot be written, or if it exists: its account may have funds.
pub fn import(
    file: &Path,
    key: &AccountKey,
    passphrase: &Passphrase,
    kdf: Kdf,
) -> Result<Address, ExitError> {
    if file.exists() {
        return Err(ExitError::config(format!(
            "{} already exists, and its account may have funds: move it away, or set another da.tx_signer.key_name",
            file.display()
        )));
    }
    let address = key.address();
    account::write(file, &address.to_string(), &key.reveal(), passphrase, kdf, &mut system_random())
        .map_err(ExitError::config)?;
    Ok(address)
}

/// Reads the passphrase and decrypts the key, unless the start with these settings has done so.
///
/// # Errors
///
/// Returns the errors of [`address`], or an error if the passphrase is missing or wrong.
pub fn open(root: &Path, settings: &Settings) -> Result<AccountKey, ExitError> {
    let file = file(root, settings);
    let address = address(&file)?;
    match settings.da_account.as_ref().filter(|Unlocked(key)| key.address() == address) {
        Some(Unlocked(key)) => Ok(key.clone()),
        None => decrypt(&file, &read_passphrase(&passphrase_file(root, settings)?)?),
    }
}

/// Makes a client post from the account, if `da.tx_signer.enabled` is set.
///
/// # Errors
///
/// Returns the errors of [`open`], or an error if a setting is invalid.
pub fn attach(client: Celestia, root: &Path, settings: &Settings) -> Result<Celestia, ExitError> {
    let Some(config) = poster_config(settings)? else { return Ok(client) };
    Ok(client.with_signer(Box::new(Poster::new(config, open(root, settings)?))))
}

/// Decrypts a member's key at its start. `of_signer` is the content of `signer.passphrase_file`, if that has been read.
/// A rehearsal does not read stdin, and keeps no key.
pub(crate) fn unlock(
    root: &Path,
    settings: &mut Settings,
    of_signer: Option<&Passphrase>,
    is_rehearsal: bool,
) -> Result<(), ExitError> {
    if !settings.value(table::DA_TX_SIGNER_ENABLED) {
        return Ok(());
    }
    let file = file(root, settings);
    let address = address(&file)?;
    let source = passphrase_file(root, settings)?;
    let key = match of_signer {
        Some(passphrase) if settings.passphrase_file().as_ref() == Some(&source) => {
            decrypt(&file, passphrase)?
        }
        _ if is_rehearsal && source == Path::new("-") => return Ok(()),
        _ => open(root, settings)?,
    };
    if !is_rehearsal {
        tracing::info!(%address, "opened the DA account");
        settings.da_account = Some(Unlocked(key));
    }
    Ok(())
}

/// Decrypts the key.
///
/// # Errors
///
/// Returns an error if the passphrase is wrong, or the file is missing, damaged or accessible to other users.
pub fn decrypt(file: &Path, passphrase: &Passphrase) -> Result<AccountKey, ExitError> {
    let bytes = account::read(file, passphrase).map_err(ExitError::config)?;
    AccountKey::from_bytes(&bytes).ok_or_else(|| damaged(file))
}

fn damaged(file: &Path) -> ExitError {
    ExitError::config(format!("{} holds no Celestia account: restore it from a backup", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_changed_byte_of_an_account_file_goes_unnoticed() {
        let home = tempfile::tempdir().unwrap();
        let file = file(home.path(), &Settings::defaults());
        let passphrase = Passphrase::new(b"right").unwrap();
        let created = create(&file, &passphrase, Kdf::INSECURE).unwrap();
        assert!(create(&file, &passphrase, Kdf::INSECURE).is_err());
        assert_eq!(decrypt(&file, &passphrase).unwrap().address(), created);
        assert!(decrypt(&file, &Passphrase::new(b"wrong").unwrap()).is_err());
        let bytes = std::fs::read(&file).unwrap();
        for place in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[place] ^= 1;
            std::fs::write(&file, changed).unwrap();
            assert!(decrypt(&file, &passphrase).is_err(), "{place}");
            assert!(address(&file).ok().is_none_or(|shown| shown == created), "{place}");
        }
    }
}
