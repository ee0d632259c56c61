//! The kinds of source of a sandbox, and the store and the rules that each one provides.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use baton_runtime::backup::{STORE, failed};
use baton_runtime::config::{Env, Flags, Settings, table};

use crate::backup::{archive_url, is_backup};
use crate::plan::origin::{self, Origin};

const ETH_GENESIS: &str = "config/eth-genesis.json";

pub(super) enum Source {
    /// An Ethereum genesis file.
    Genesis(PathBuf),
    /// A backup, which is read in place.
    Backup(PathBuf),
    /// An archive or peers, and the genesis that they must have.
    Remote { settings: Box<Settings>, genesis: Option<Genesis> },
}

/// The paths of a chain on this machine.
pub(super) struct Paths {
    pub(super) store: PathBuf,
    pub(super) eth_genesis: PathBuf,
    /// The home that may have a file with amendments.
    pub(super) home: Home,
}

impl Paths {
    pub(super) fn of(home: Home) -> Self {
        Self { store: home.store(), eth_genesis: home.root().join(ETH_GENESIS), home }
    }

    pub(super) fn of_backup(backup: &Path) -> Self {
        Self { store: backup.join(STORE), ..Self::of(Home::new(backup)) }
    }
}

impl Source {
    /// Recognises the value of `--fork`.
    pub(super) fn of(text: &str) -> Result<Self, ExitError> {
        let remote = |peers: &str, archive: &str| {
            let flags =
                [(table::P2P_PEERS.name, peers.to_owned()), (table::ARCHIVE_URL.name, archive.to_owned())];
            let settings = Settings::gather(None, &Flags(flags.into()), &Env::of_process())?;
            Ok(Self::Remote { settings: Box::new(settings), genesis: None })
        };
        if text.contains("/p2p/") && !Path::new(text).exists() {
            return remote(text, "");
        }
        if let Some(url) = archive_url(Path::new(text)) {
            return remote("", &url);
        }
        let path = std::fs::canonicalize(text)
            .map_err(|error| ExitError::usage(format!("--fork {text}: {error}")))?;
        if is_backup(&path) {
            if !path.join(ETH_GENESIS).exists() {
                return Err(ExitError::usage("only a chain with the engine evm can be forked"));
            }
            return Ok(Self::Backup(path));
        }
        if path.extension().is_some_and(|extension| extension == "json") {
            return Ok(Self::Genesis(path));
        }
        match origin::read(&path)? {
            Some(Origin::Draft(root)) => Ok(Self::Genesis(root.join(ETH_GENESIS))),
            Some(Origin::Launched { settings, genesis }) => {
                Ok(Self::Remote { settings, genesis: Some(genesis) })
            }
            None => Err(ExitError::usage(format!(
                "--fork {text}: name a plan, an archive, a backup, a peer or an Ethereum genesis. For a node's home, run \
                 `baton backup create` first"
            ))),
        }
    }

    /// Returns a text that changes when the files that an earlier start has derived from the source are outdated.
    pub(super) fn identity(&self) -> Result<String, ExitError> {
        let of_file = |path: &Path| {
            let file = path.metadata().map_err(failed("read", path))?;
            let changed = (file.ctime(), file.ctime_nsec());
            Ok::<_, ExitError>(format!("{} of {} bytes, changed at {changed:?}", path.display(), file.len()))
        };
        let source = match self {
            Self::Genesis(file) => format!("genesis {}", of_file(file)?),
            Self::Backup(backup) => format!("backup with {}", of_file(&backup.join(ETH_GENESIS))?),
            Self::Remote { settings, genesis } => {
                let archive =
                    [table::ARCHIVE_URL, table::ARCHIVE_ENDPOINT].map(|key| settings.setting(key).shown());
                let genesis = genesis.as_ref().map(|genesis| genesis.hash().to_string()).unwrap_or_default();
                format!("archive {archive:?} or peers {:?} {genesis}", settings.value(table::P2P_PEERS))
            }
        };
        Ok(format!("baton {}: {source}\n", baton_runtime::version()))
    }
}
