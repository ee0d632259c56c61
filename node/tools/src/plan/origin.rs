//! Finds the place from which a plan's chain can be copied.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use baton_runtime::backup::names;
use baton_runtime::config::{Env, Flags, Settings, config_file, table};

use super::{chain, draft};

pub(crate) enum Origin {
    /// The chain has not been launched. It has only the genesis files in this home.
    Draft(PathBuf),
    /// The settings of a host, which name the archive or else the peers.
    Launched { settings: Box<Settings>, genesis: Genesis },
}

/// Reads a plan, given its file or its directory. Returns `None` if `path` is neither.
pub(crate) fn read(path: &Path) -> Result<Option<Origin>, ExitError> {
    let out = if path.is_file() { path.with_extension("") } else { path.to_owned() };
    if !chain::exists(&out) {
        return Ok(None);
    }
    if draft::is_draft(&out) {
        return Ok(Some(Origin::Draft(chain::root(&out))));
    }
    let mut hosts = vec![];
    for name in names(&out.join("hosts"))? {
        let file = config_file(&out.join("hosts").join(name).join("home"));
        if file.exists() {
            hosts.push(Settings::gather(Some(&file), &Flags::default(), &Env::of_process())?);
        }
    }
    let best = hosts
        .into_iter()
        .max_by_key(|host| (host.archive_url().is_some(), host.value(table::P2P_PEERS).len()));
    let settings = best.ok_or_else(|| ExitError::config(format!("{} has no hosts", out.display())))?;
    let genesis = genesis::load(&Home::new(chain::root(&out)).genesis())?;
    Ok(Some(Origin::Launched { settings: Box::new(settings), genesis }))
}
