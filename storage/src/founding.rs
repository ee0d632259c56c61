//! The mark in the ID of a cluster whose founders all support the shared queue and consistent reads.
//!
//! Every log begins at the first command version, and a member may be cut off before it applies the activation of a
//! later one. But it stores the cluster ID before any entry. Releases that do not know the mark ignore it.

use std::sync::PoisonError;

use baton_messages::command::SHARED_VERSION;
use baton_messages::types::Hash;
use uuid::{Builder, Uuid};

use crate::reader::Reader;

/// The UUID version for custom formats. Unmarked IDs are random, which is version 4.
const CUSTOM_UUID: usize = 8;
/// The last bytes of a marked ID.
const MARK: [u8; 3] = [0xba, 0x70, SHARED_VERSION];

/// Derives from a random ID that of a new cluster whose founders all support [`SHARED_VERSION`].
#[must_use]
pub fn marked_cluster_id(fresh: Uuid) -> Uuid {
    let Hash(hash) = Hash::of(fresh.as_bytes());
    let mut bytes: [u8; 16] = std::array::from_fn(|at| hash[at]);
    bytes[16 - MARK.len()..].copy_from_slice(&MARK);
    Builder::from_custom_bytes(bytes).into_uuid()
}

fn is_marked(cluster: Uuid) -> bool {
    cluster.get_version_num() == CUSTOM_UUID && cluster.as_bytes().ends_with(&MARK)
}

impl Reader {
    /// Returns whether every voter is known to support [`SHARED_VERSION`], even if the log has not activated it yet.
    #[must_use]
    pub fn voters_support_sharing(&self) -> bool {
        self.command_version() >= SHARED_VERSION
            || self.inner.cluster.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(is_marked)
    }
}
