//! The stored form of the cluster's facts (ADR 112).
//!
//! From command version 6 on, they are one record. Before that, they are derived from the idempotency keys and from
//! the record of the pause, and a store has nothing that 0.6.0 would not write.

use baton_messages::codec::encode;
use baton_messages::command::TYPED_VERSION;
use baton_messages::control::KeyTable;
use baton_messages::facts::Facts;
use baton_messages::legacy;
use baton_messages::pause::Pause;

use crate::backend::{Backend, Batch, Family, StoreError};
use crate::records::{decode, meta};

pub(crate) fn load(backend: &dyn Backend, command_version: u8, keys: &KeyTable) -> Result<Facts, StoreError> {
    if command_version >= TYPED_VERSION {
        let bytes = backend.get(Family::Meta, meta::FACTS)?;
        let bytes = bytes.ok_or_else(|| StoreError::Corrupt("the cluster's facts are missing".to_owned()))?;
        return decode("the cluster's facts", &bytes);
    }
    let reason = match backend.get(Family::Meta, meta::PAUSE)? {
        Some(bytes) => decode("pause", &bytes)?,
        None => None,
    };
    Ok(legacy::facts_in(keys, legacy::paused(reason)))
}

pub(crate) fn put(batch: &mut Batch, command_version: u8, facts: &Facts) {
    if command_version >= TYPED_VERSION {
        batch.put(Family::Meta, meta::FACTS, encode(facts));
    } else {
        batch.put(Family::Meta, meta::PAUSE, encode(&facts.pause.as_ref().map(Pause::from)));
    }
}
