//! Keeps a home out of Git repositories.

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::keys::KeysError;

/// Keeps `git add` from staging a home's keys. An existing `.gitignore` is the operator's, and stays.
pub(crate) fn hide_from_git(home: &Home) -> Result<(), ExitError> {
    let path = home.root().join(".gitignore");
    if !path.exists() {
        files::write_private(&path, b"*\n", Overwrite::Refuse).map_err(KeysError::from)?;
    }
    Ok(())
}
