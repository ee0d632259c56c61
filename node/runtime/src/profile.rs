//! A chain's profile: the genesis, settings and engine file that a new node takes from a running one.
//!
//! ```text
//! running node: publish ──inquiry──▶ fetch ─▶ judge ─▶ `baton init` adopts it; a first start compares with it
//! ```
//!
//! The profile is a JSON text, and its SHA-256 is the hash that an operator can pin. Readers ignore unknown fields,
//! so later versions may add some.

mod archived;
mod chain_end;
pub mod fetch;
pub mod judge;
pub mod keys;
pub mod provider;
pub(crate) mod publish;

use std::collections::BTreeMap;

use baton_messages::types::Hash;
use serde::{Deserialize, Serialize};

use crate::app;
pub use crate::app::ChainFile;
pub use crate::config::scope::Role;
use crate::config::{Config, table};

/// Maximum size of an engine's file, in bytes.
pub const MAX_FILE_BYTES: u64 = 1 << 30;

/// Returns the file of the configured engine, or `None` if the node needs none.
pub fn chain_file(config: &Config) -> Option<&'static dyn ChainFile> {
    let app = app::find(&config.settings.value(table::ENGINE_KIND));
    app.filter(|_| Role::of(config).has_engine())?.chain_file()
}

/// The contents of a profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The text of `genesis.json`.
    pub genesis: String,
    /// Settings by name, in the syntax of flags.
    pub settings: BTreeMap<String, String>,
    /// The engine's [`ChainFile`], if it has one.
    pub file: Option<FileDigest>,
    /// The chain's amendments in the form of `config/amendments.json`, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amendments: Option<FileDigest>,
    /// [`Reply::proposer`] under the hash, so that a pin also names the key whose snapshots a new node trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposer: Option<String>,
}

/// The size and hash of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileDigest {
    pub bytes: u64,
    /// The SHA-256, in hex.
    pub sha256: String,
}

impl FileDigest {
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self { bytes: bytes.len() as u64, sha256: Hash::of(bytes).to_string() }
    }
}

/// A request in an inquiry, sent as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Requests a [`Reply`].
    Profile,
    /// Requests as much of the engine's file as fits into a reply.
    File { offset: u64 },
    /// Requests as much of the amendments as fits into a reply.
    Amendments { offset: u64 },
}

/// The reply to [`Request::Profile`], sent as JSON. The hash covers only `profile`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The JSON text of a [`Profile`].
    pub profile: String,
    pub standing: Standing,
    pub history: History,
    /// The address of the last block's proposer in hex, if it is not that of the genesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposer: Option<String>,
}

/// A [`Reply`] with the id of the chain's DA network. The id is outside the hash, which a move must not change.
#[derive(Debug, Serialize)]
struct ReplyWithNetwork {
    #[serde(flatten)]
    reply: Reply,
    #[serde(skip_serializing_if = "Option::is_none")]
    da_network: Option<String>,
    /// The highest block that DA may lack because the chain has moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_moved: Option<u64>,
}

/// A node's authority on the settings of its chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// The node has not joined its cluster or executed blocks yet, so its settings may be wrong.
    New,
    /// The chain was created in this node's home, and its cluster has not formed yet.
    Founder,
    /// The node belongs to a cluster, or follows the chain.
    Established,
}

/// The blocks that a node can serve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    pub tip: u64,
    /// The highest block whose body is permanently unavailable on the node, or zero.
    pub pruned: u64,
    /// The height of the newest complete state snapshot.
    pub snapshot: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_with_a_network_is_still_a_reply() {
        let history = History::default();
        let reply = Reply { profile: "p".to_owned(), standing: Standing::New, history, proposer: None };
        let named = ReplyWithNetwork {
            reply: reply.clone(),
            da_network: Some("mocha-4".to_owned()),
            last_moved: Some(9),
        };
        let text = serde_json::to_string(&named).unwrap();
        assert!(text.ends_with(r#"},"da_network":"mocha-4","last_moved":9}"#), "{text}");
        assert_eq!(serde_json::from_str::<Reply>(&text).unwrap(), reply);
    }

    #[test]
    fn messages_keep_their_encoding() {
        assert_eq!(serde_json::to_string(&Request::Profile).unwrap(), r#""profile""#);
        assert_eq!(serde_json::to_string(&Request::File { offset: 7 }).unwrap(), r#"{"file":{"offset":7}}"#);
        let file = Some(FileDigest { bytes: 2, sha256: "ab".to_owned() });
        let profile = Profile {
            genesis: "g".to_owned(),
            settings: [("k".into(), "v".into())].into(),
            file,
            amendments: None,
            proposer: None,
        };
        assert_eq!(
            serde_json::to_string(&profile).unwrap(),
            r#"{"genesis":"g","settings":{"k":"v"},"file":{"bytes":2,"sha256":"ab"}}"#
        );
        let history = History { tip: 9, pruned: 3, snapshot: Some(5) };
        assert_eq!(
            serde_json::to_string(&Reply {
                profile: "p".to_owned(),
                standing: Standing::Founder,
                history,
                proposer: None
            })
            .unwrap(),
            r#"{"profile":"p","standing":"founder","history":{"tip":9,"pruned":3,"snapshot":5}}"#
        );
    }
}
