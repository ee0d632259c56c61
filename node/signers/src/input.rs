//! Reads the files and environment variables that settings refer to.

use std::io::ErrorKind;
use std::path::Path;

use baton_messages::text::decode;
use baton_ports::signer::files::{self, FileError};
use zeroize::Zeroizing;

use crate::Error;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns the explicit value, or the first variable that is set. Empty values count as unset.
pub(crate) fn or_env(explicit: Option<&str>, variables: &[&str]) -> Option<String> {
    let from_env = variables.iter().filter_map(|name| std::env::var(name).ok());
    explicit.map(str::to_owned).into_iter().chain(from_env).find(|value| !value.trim().is_empty())
}

/// Reads a text file of any owner and mode, because other programs, such as Vault Agent, write these files.
pub(crate) fn read(setting: &str, path: &Path) -> Result<Zeroizing<String>, Error> {
    read_text(setting, path, || files::read_public(path, MAX_FILE_BYTES).map(Zeroizing::new))
}

/// Reads a text file that must be inaccessible to other users.
pub(crate) fn read_private(setting: &str, path: &Path) -> Result<Zeroizing<String>, Error> {
    read_text(setting, path, || files::read_private(path, MAX_FILE_BYTES))
}

fn read_text(
    setting: &str,
    path: &Path,
    read: impl FnOnce() -> Result<Zeroizing<Vec<u8>>, FileError>,
) -> Result<Zeroizing<String>, Error> {
    let invalid = |flaw: &str| Error::Settings(format!("`{setting}`: {} {flaw}", path.display()));
    // The value may be a secret that was given in place of its file, so only the part that exists is shown.
    if path
        .symlink_metadata()
        .is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename))
    {
        let directory = path.ancestors().find(|parent| parent.is_dir()).unwrap_or(Path::new("."));
        return Err(Error::Settings(format!(
            "`{setting}`: the file does not exist below {}; give its path, not its contents",
            directory.display()
        )));
    }
    // Opening a pipe would block the key's thread.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(invalid("is not a regular file"));
    }
    let bytes = read().map_err(|error| Error::Settings(format!("`{setting}`: {error}")))?;
    let text = Zeroizing::new(decode(&bytes).map_err(|error| invalid(&format!("is {error}")))?.into_owned());
    if text.trim().is_empty() {
        return Err(invalid("is empty"));
    }
    Ok(text)
}

/// Returns whether the text can be one segment of a URL's path without escaping.
pub(crate) fn is_segment(text: &str) -> bool {
    !matches!(text, "" | "." | "..")
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:@".contains(&byte))
}
