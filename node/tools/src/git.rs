//! Keeps keys out of Git repositories.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::keys::KeysError;

/// Keeps `git add` from staging a home's keys.
pub(crate) fn hide_from_git(home: &Home) -> Result<(), ExitError> {
    ignore(home.root(), "*")
}

/// Gives `directory` a `.gitignore` with this pattern. An existing one is the operator's, and stays.
pub(crate) fn ignore(directory: &Path, pattern: &str) -> Result<(), ExitError> {
    let path = directory.join(".gitignore");
    if !path.exists() {
        let line = format!("{pattern}\n");
        files::write_private(&path, line.as_bytes(), Overwrite::Refuse).map_err(KeysError::from)?;
    }
    Ok(())
}
