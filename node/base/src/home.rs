//! The layout of a node's home directory: ev-node's files, plus Baton's own.

use std::path::{Path, PathBuf};

use baton_messages::genesis::Genesis;
use baton_storage::{Completion, OpenOptions};

/// A node's home directory.
///
/// ```text
/// config/evnode.yaml     the operator's settings
/// config/genesis.json    the chain's genesis
/// config/amendments.json a full node's amendments of the chain's rules
/// config/node_key.json   the peer-to-peer identity key
/// config/signer.json     the sequencer's key, encrypted
/// config/signer.pub      the public key, if the key is external or retired
/// config/keys/           keys added for a rotation, one directory per address
/// config/guard           the double-sign guard, always in the same directory as the key
/// config/import.json     the origin of an imported chain
/// config/lives.json      the latest known boot of each other member's storage
/// data/baton/            the store
/// data/snapshots/        snapshots of the engine's state, one directory per height
/// data/checkpoint/       a checkpoint of the store, while `baton backup create` copies it
/// data/member            marks a home created for a member of a multi-node cluster
/// audit.jsonl            audit log of signatures and refusals to sign
/// audit-events.jsonl     audit log of commits, leadership changes and operator commands
/// .gitignore             `*`, so that `git add` stages no key
/// admin.sock             the socket for operator commands, while the node runs
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home {
    root: PathBuf,
    signer: PathBuf,
    data: PathBuf,
    audit: PathBuf,
    events: PathBuf,
}

impl Home {
    /// Creates a home at `root` with the default layout.
    #[must_use]
    pub fn new(root: impl Into<PathBuf>) -> Self {
        let root = root.into();
        Self {
            signer: root.join("config"),
            data: root.join("data"),
            audit: root.join("audit.jsonl"),
            events: root.join("audit-events.jsonl"),
            root,
        }
    }

    /// Sets the directory of the signing key (`signer.signer_path`), relative to the home.
    #[must_use]
    pub fn with_signer_path(mut self, directory: impl AsRef<Path>) -> Self {
        self.signer = self.root.join(directory);
        self
    }

    /// Sets the data directory (`db_path`), relative to the home.
    #[must_use]
    pub fn with_db_path(mut self, directory: impl AsRef<Path>) -> Self {
        self.data = self.root.join(directory);
        self
    }

    /// Sets the path of the signature audit log (`audit.path`), relative to the home.
    #[must_use]
    pub fn with_audit_path(mut self, file: impl AsRef<Path>) -> Self {
        self.audit = self.root.join(file);
        self
    }

    /// Sets the path of the event audit log (`audit.events_path`), relative to the home.
    #[must_use]
    pub fn with_events_path(mut self, file: impl AsRef<Path>) -> Self {
        self.events = self.root.join(file);
        self
    }

    /// The home directory.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// `config/evnode.yaml`.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.root.join("config/evnode.yaml")
    }

    /// `config/genesis.json`.
    #[must_use]
    pub fn genesis(&self) -> PathBuf {
        self.root.join("config/genesis.json")
    }

    /// `config/amendments.json`.
    #[must_use]
    pub fn amendments(&self) -> PathBuf {
        self.root.join("config/amendments.json")
    }

    /// `config/node_key.json`.
    #[must_use]
    pub fn node_key(&self) -> PathBuf {
        self.root.join("config/node_key.json")
    }

    /// The directory of the keys and the guard.
    #[must_use]
    pub fn signer_directory(&self) -> &Path {
        &self.signer
    }

    /// `signer.json` in the signer's directory.
    #[must_use]
    pub fn signer(&self) -> PathBuf {
        self.signer.join("signer.json")
    }

    /// The double-sign guard. It is stored next to the key, so that the two are moved together.
    #[must_use]
    pub fn guard(&self) -> PathBuf {
        self.signer.join("guard")
    }

    /// `config/lives.json`: the latest boot counter seen from each other member. A member that reports an
    /// older boot has had its disk rolled back.
    #[must_use]
    pub fn lives(&self) -> PathBuf {
        self.root.join("config/lives.json")
    }

    /// `config/import.json`: records where an imported chain came from, and the last block before this node
    /// took over.
    #[must_use]
    pub fn import_record(&self) -> PathBuf {
        self.root.join("config/import.json")
    }

    /// `config/import-node_key.json`: the P2P key of the ev-node sequencer whose chain is being imported. It
    /// is kept here until this node takes over.
    #[must_use]
    pub fn old_node_key(&self) -> PathBuf {
        self.root.join("config/import-node_key.json")
    }

    /// The data directory. ev-node's own database may be in the same directory.
    #[must_use]
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// The store, in the data directory.
    #[must_use]
    pub fn store(&self) -> PathBuf {
        self.data.join("baton")
    }

    /// The directory of engine state snapshots, next to the store.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        self.data.join("snapshots")
    }

    /// The directory in which a checkpoint of the store waits to be copied. It is next to the store, so that the two
    /// can share files.
    #[must_use]
    pub fn checkpoint(&self) -> PathBuf {
        self.data.join("checkpoint")
    }

    /// The audit log of all signing requests, both granted and refused.
    #[must_use]
    pub fn audit(&self) -> PathBuf {
        self.audit.clone()
    }

    /// The audit log of commits, leadership changes and operator actions.
    #[must_use]
    pub fn events(&self) -> PathBuf {
        self.events.clone()
    }

    /// The socket for admin commands. It is directly in the home directory, which only its owner can access.
    #[must_use]
    pub fn admin_socket(&self) -> PathBuf {
        self.root.join("admin.sock")
    }

    /// Marker file for a home that belongs to a multi-member cluster. If the file exists, the node must not
    /// form a cluster alone.
    #[must_use]
    pub fn member_mark(&self) -> PathBuf {
        self.data.join("member")
    }

    /// Marker file for a full node's home that was created before its chain was known. `baton start` creates its store.
    #[must_use]
    pub fn bare_mark(&self) -> PathBuf {
        self.root.join("config/bare")
    }

    /// On a devnet, a JSON object with the command that starts each of its processes.
    #[must_use]
    pub fn devnet_commands(&self) -> PathBuf {
        self.root.join("devnet.json")
    }

    /// Marker file that names the key created by `baton init`. The file shows that the key is new and has
    /// signed nothing. The marker is needed only until the guard exists.
    #[must_use]
    pub fn beginning_mark(&self) -> PathBuf {
        self.data.join("beginning")
    }

    /// File with the hash of the engine's genesis that `baton init` has checked for a new chain.
    #[must_use]
    pub fn checked_genesis(&self) -> PathBuf {
        self.data.join("checked_genesis")
    }

    /// Marker file for a home that was created to restore a sequencer. If the file exists, the node must not
    /// start the chain from scratch.
    #[must_use]
    pub fn restored_mark(&self) -> PathBuf {
        self.data.join("restored")
    }
}

/// Returns the options for opening the store of a home.
#[must_use]
pub fn open_options(files: &Home, genesis: &Genesis) -> OpenOptions {
    OpenOptions {
        path: files.store(),
        chain_id: genesis.chain_id.clone(),
        genesis: genesis.clone(),
        completion: Completion::Thread,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_layout_matches_ev_node() {
        let home = Home::new("/h");
        let paths = [
            home.config(),
            home.genesis(),
            home.node_key(),
            home.signer(),
            home.guard(),
            home.lives(),
            home.store(),
            home.audit(),
        ];
        let expected = [
            "/h/config/evnode.yaml",
            "/h/config/genesis.json",
            "/h/config/node_key.json",
            "/h/config/signer.json",
            "/h/config/guard",
            "/h/config/lives.json",
            "/h/data/baton",
            "/h/audit.jsonl",
        ];
        assert_eq!(paths.map(|path| path.display().to_string()), expected);
    }

    #[test]
    fn the_guard_is_in_the_directory_of_the_key() {
        let home = Home::new("/h").with_signer_path("keys").with_db_path("/var/chain");
        assert_eq!(home.signer(), Path::new("/h/keys/signer.json"));
        assert_eq!(home.guard(), Path::new("/h/keys/guard"));
        assert_eq!(home.store(), Path::new("/var/chain/baton"));
    }
}
