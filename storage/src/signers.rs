//! The table of proposers' public keys.
//!
//! A stored header has only its proposer's address, but a published header also carries the public key. The table is
//! local to a node and grants no authority: the engine determines the proposer.

use baton_messages::chain::Signer;
use baton_messages::codec::encode;
use baton_messages::types::Hash;
use bytes::Bytes;

use crate::backend::{Backend, Batch, Family, StoreError};
use crate::chain::Chain;
use crate::reader::Reader;
use crate::records::{decode, meta};
use crate::store::{Inner, Store};
use crate::writer::Writer;

/// Maximum number of stored public keys. A further key replaces the oldest.
pub const MAX_SIGNERS: usize = 1024;

/// Loads the table, oldest key first.
pub(crate) fn load(backend: &dyn Backend) -> Result<Vec<Signer>, StoreError> {
    let found = backend.get(Family::Meta, meta::SIGNERS)?;
    Ok(found.map(|bytes| decode("public keys", &bytes)).transpose()?.unwrap_or_default())
}

pub(crate) fn put(batch: &mut Batch, table: &[Signer]) {
    batch.put(Family::Meta, meta::SIGNERS, encode(&table));
}

fn matches_address(signer: &Signer) -> bool {
    signer.raw_key().is_ok_and(|key| signer.address == Hash::of(&key).0[..])
}

impl Chain {
    /// Returns the table and the key of the follow record, which may be the only key that a store has.
    pub(crate) fn known_signers(&self) -> impl Iterator<Item = &Signer> {
        let followed = self.follow.iter().map(|record| &record.signer);
        followed
            .filter(|signer| !signer.pub_key.is_empty() && !self.signers.contains(signer))
            .chain(&self.signers)
    }
}

impl Inner {
    /// Adds keys to the table without a sync. Returns `true` if one of them is new.
    pub(crate) fn add_signers(&self, signers: &[Signer]) -> Result<bool, StoreError> {
        let chain = || self.chain.read();
        let is_new = |table: &[Signer], signer: &Signer| {
            table.iter().all(|known| known.address != signer.address) && matches_address(signer)
        };
        if !signers.iter().any(|signer| is_new(&chain().signers, signer)) {
            return Ok(false);
        }
        let _chain_lock = self.chain_lock.lock();
        if let Some(trouble) = self.jobs.trouble() {
            return Err(trouble);
        }
        let mut table = chain().signers.clone();
        for signer in signers {
            if is_new(&table, signer) {
                // Copy the bytes, which may be slices of a large message.
                let (address, pub_key) = (signer.address.to_vec().into(), signer.pub_key.to_vec().into());
                table.push(Signer { address, pub_key });
            }
        }
        table.drain(..table.len().saturating_sub(MAX_SIGNERS));
        let mut batch = Batch::default();
        put(&mut batch, &table);
        self.report_err(self.backend.write(batch))?;
        self.chain.write().signers = table;
        Ok(true)
    }
}

impl Reader {
    /// Returns the address of the tip's proposer, or that of the genesis if the chain is empty.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn tip_proposer(&self) -> Result<Bytes, StoreError> {
        let header = self.header(self.tip().height)?;
        Ok(header.map_or_else(|| self.genesis().proposer_address.clone(), |header| header.proposer_address))
    }

    /// Returns the signer with this address, if its public key is known.
    #[must_use]
    pub fn signer_of(&self, address: &[u8]) -> Option<Signer> {
        self.chain().known_signers().find(|signer| signer.address == address).cloned()
    }

    /// Returns all known public keys, in the order in which this node learned them.
    #[must_use]
    pub fn signers(&self) -> Vec<Signer> {
        self.chain().known_signers().cloned().collect()
    }
}

impl Store {
    /// Durably adds public keys to the table. Ignores known keys, and keys that do not hash to their address.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn remember_signers(&self, signers: Vec<Signer>) -> Result<(), StoreError> {
        if self.inner.add_signers(&signers)? { self.sync().await } else { Ok(()) }
    }
}

impl Writer {
    /// Like [`Store::remember_signers`], but without a sync. A crash that keeps a later write also keeps the key.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn note_signer(&self, signer: &Signer) -> Result<(), StoreError> {
        self.inner.add_signers(std::slice::from_ref(signer)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_the_table_is_stable() {
        let table = [Signer { address: Bytes::from_static(&[1, 2]), pub_key: Bytes::from_static(&[3]) }];
        let bytes = encode(&&table[..]);
        assert_eq!(bytes, [1, 1, 2, 1, 2, 1, 3]);
        assert_eq!(decode::<Vec<Signer>>("golden", &bytes), Ok(table.to_vec()));
    }
}
