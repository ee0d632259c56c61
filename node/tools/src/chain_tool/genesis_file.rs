//! Finds, locks and replaces the Ethereum genesis of a home or a plan.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_messages::text::decode;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::app;
use baton_runtime::backup::failed;
use baton_runtime::config::{Flags, table};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::profile::MAX_FILE_BYTES;

use super::ChainArgs;
use crate::plan::PlanArgs;
use crate::plan::amendment::PlannedChain;

/// The home or the plan whose genesis a command changes.
pub(super) enum Owner {
    Home(Box<StoppedNode>),
    Plan(Box<PlannedChain>),
}

impl Owner {
    pub(super) fn of(chain: &ChainArgs, plan: Option<&Path>, out: Option<&Path>) -> Result<Self, ExitError> {
        if chain.rpc_url.is_some() || (plan.is_some() && chain.home.is_some()) {
            return Err(ExitError::usage("this command changes a file: name either --home or --plan"));
        }
        if let Some(file) = plan {
            let args =
                PlanArgs { file: file.to_owned(), out: out.map(Path::to_owned), insecure_fast_kdf: false };
            return Ok(Self::Plan(Box::new(PlannedChain::read(args)?)));
        }
        let node = StoppedNode::to_write(&NodeArgs { home: chain.home.clone(), flags: Flags::default() })?;
        Ok(Self::Home(Box::new(node)))
    }

    /// Returns the path of the genesis.
    pub(super) fn genesis(&self) -> Result<PathBuf, ExitError> {
        let node = match self {
            Self::Plan(plan) => return Ok(plan.genesis()),
            Self::Home(node) => node,
        };
        let kind = node.settings.value(table::ENGINE_KIND);
        let Some(genesis) = app::find(&kind).and_then(|app| app.chain_file()).filter(|_| kind == "evm")
        else {
            let home = node.files.root().display();
            return Err(ExitError::usage(format!(
                "{home} is not the home of an evm node: set --home or --plan"
            )));
        };
        Ok(genesis.path(&node.files, &node.settings))
    }
}

/// A genesis that no other command can change while this value exists.
pub(super) struct GenesisFile {
    pub(super) path: PathBuf,
    pub(super) text: String,
    _lock: File,
}

impl GenesisFile {
    pub(super) fn open(genesis: &Path) -> Result<Self, ExitError> {
        // A link must keep leading to the file.
        let path = genesis.canonicalize().map_err(failed("read", genesis))?;
        let directory = path.parent().unwrap_or(&path);
        let lock = File::open(directory).map_err(failed("open", directory))?;
        lock.try_lock().map_err(|_| {
            ExitError::retry_later(format!("another command is writing {}", directory.display()))
        })?;
        let bytes = files::read_public(&path, MAX_FILE_BYTES).map_err(ExitError::config)?;
        let text =
            decode(&bytes).map_err(|error| ExitError::config(format!("{}: {error}", path.display())))?;
        Ok(Self { text: text.into_owned(), path, _lock: lock })
    }

    /// Replaces the file atomically, and keeps its owner and its mode.
    pub(super) fn replace(&self, text: &str) -> Result<(), ExitError> {
        let path = self.path.as_path();
        let before = path.metadata().map_err(failed("read", path))?;
        files::write_private(path, text.as_bytes(), Overwrite::Replace).map_err(ExitError::other)?;
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(path, Some(before.uid()), Some(before.gid()))
                .map_err(failed("restore the owner of", path))?;
        }
        std::fs::set_permissions(path, before.permissions()).map_err(failed("restore the mode of", path))
    }
}
