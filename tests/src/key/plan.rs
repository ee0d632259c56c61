//! The keys of a simulated chain, and the key that is due at each height.
//!
//! The checks take the due key from the plan, never from a node.

use baton_messages::chain::{SignedData, SignedHeader, Signer};
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_ports::key::{Key, data_key};
use serde::{Deserialize, Serialize};

use super::SimKey;

/// The signing configuration of a chain. The default is one key in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyPlan {
    /// Normal latency of the key service. With `None`, the keys are in memory and never fail.
    pub external_ms: Option<u64>,
    /// Size limit of a message at the key service.
    pub max_message_bytes: Option<usize>,
    /// The first height whose data is signed with the data key.
    pub data_key_from: Option<u64>,
    /// The changes of the proposer, by rising height.
    pub rotations: Vec<Rotation>,
    /// Whether the engine names the proposer after every block, and not only at a change.
    pub repeats_proposer: bool,
}

/// A change of the proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// The first height of the new key, at least 2.
    pub from: u64,
    /// The number of the new key. Key 0 is the genesis proposer's.
    pub key: usize,
}

impl KeyPlan {
    /// Returns the number of the key that must sign the header at `height`.
    fn due(&self, height: Height) -> usize {
        self.rotations.iter().rfind(|rotation| rotation.from <= height.0).map_or(0, |rotation| rotation.key)
    }
}

/// A [`KeyPlan`] with its keys.
#[derive(Debug)]
pub struct Keys {
    plan: KeyPlan,
    keys: Vec<SimKey>,
    /// The encoded public data key, if the plan uses it.
    data_public: Option<bytes::Bytes>,
}

impl Keys {
    pub(crate) fn new(seed: u64, plan: KeyPlan, genesis: &Genesis) -> Self {
        let last = plan.rotations.iter().map(|rotation| rotation.key as u64).max().unwrap_or_default();
        let keys = (0..=last).map(|number| SimKey::of(seed ^ (number << 56))).collect();
        let data_public = plan.data_key_from.map(|_| Signer::ed25519(&data_key(genesis).public()).pub_key);
        Self { plan, keys, data_public }
    }

    pub(crate) const fn plan(&self) -> &KeyPlan {
        &self.plan
    }

    pub(crate) fn all(&self) -> &[SimKey] {
        &self.keys
    }

    /// Returns the key that must sign the header at `height`.
    #[must_use]
    pub fn due(&self, height: Height) -> &SimKey {
        &self.keys[self.plan.due(height)]
    }

    /// Returns the proposer of the block at `height`.
    #[must_use]
    pub fn proposer_at(&self, height: Height) -> Signer {
        Signer::ed25519(&self.due(height).public())
    }

    /// Returns whether the block at `height` has another proposer than its parent.
    pub(crate) fn changes_at(&self, height: Height) -> bool {
        self.plan.due(height) != self.plan.due(height.previous())
    }

    /// Returns the key that the last rotation up to `height` has replaced.
    pub(crate) fn retired_at(&self, height: Height) -> Option<&SimKey> {
        let mut changes = self.plan.rotations.iter().map(|rotation| Height(rotation.from));
        changes.rfind(|from| *from <= height && self.changes_at(*from)).map(|from| self.due(from.previous()))
    }

    /// Checks that a header has a valid signature of the due key (P2). `place` names its origin.
    ///
    /// # Panics
    ///
    /// Panics if the promise is broken.
    pub fn check_header(&self, signed: &SignedHeader, place: &str) {
        let height = signed.header.height;
        assert_eq!(
            signed.signer,
            self.proposer_at(height),
            "P2: header {height} {place} has the wrong signer"
        );
        let verified = signed.verify_signer();
        assert!(verified.is_ok(), "P2: header {height} {place} has a bad signature: {verified:?}");
    }

    /// Checks that a data blob names the due proposer, and has a valid signature of the right key (P7).
    pub(crate) fn check_data(&self, signed: &SignedData, height: Height) {
        let mut expected = self.proposer_at(height);
        if let Some((from, public)) = self.plan.data_key_from.zip(self.data_public.clone())
            && from <= height.0
        {
            expected.pub_key = public;
        }
        assert_eq!(signed.signer, expected, "P7: data {height} on DA has the wrong signer");
        let verified = signed.verify();
        assert!(verified.is_ok(), "P7: data {height} on DA has a bad signature: {verified:?}");
    }
}
