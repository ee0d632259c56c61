//! Measures the size of a database without its obsolete records, for benchmarks.

use rocksdb::{BottommostLevelCompaction, CompactOptions};

use super::{Rocks, family_handle, store_error};
use crate::backend::{Family, StoreError};

impl Rocks {
    /// Rewrites a whole column family, and returns the bytes in its table and blob files. Blocks until done.
    ///
    /// # Errors
    ///
    /// Returns an error if the database is closed or cannot be flushed.
    #[doc(hidden)]
    pub fn compacted_bytes(&self, family: Family) -> Result<u64, StoreError> {
        let db = self.db()?;
        let handle = family_handle(&db, family);
        db.flush_cf(handle).map_err(|error| store_error(&error))?;
        let mut options = CompactOptions::default();
        // Otherwise RocksDB only moves a lone file down, with its deleted records.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        db.compact_range_cf_opt(handle, None::<&[u8]>, None::<&[u8]>, &options);
        let mut bytes = 0;
        for property in ["rocksdb.live-sst-files-size", "rocksdb.live-blob-file-size"] {
            let value = db.property_int_value_cf(handle, property).map_err(|error| store_error(&error))?;
            bytes += value.unwrap_or_default();
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Tx;

    use super::*;
    use crate::backend::{Backend, Batch};

    #[test]
    fn the_size_counts_blobs_and_omits_deleted_records() {
        let directory = tempfile::tempdir().unwrap();
        let rocks = Rocks::open(directory.path()).unwrap();
        let incompressible: Vec<u8> =
            (0..=u8::MAX).flat_map(|byte| Tx(vec![byte].into()).hash().to_bytes()).collect();
        let mut batch = Batch::default();
        batch.put(Family::Bodies, &b"kept"[..], incompressible.clone());
        batch.put(Family::Queue, &b"deleted"[..], incompressible);
        batch.delete(Family::Queue, &b"deleted"[..]);
        rocks.write(batch).unwrap();
        let kept = rocks.compacted_bytes(Family::Bodies).unwrap();
        assert!((8_192..12_000).contains(&kept), "{kept}");
        assert_eq!(rocks.compacted_bytes(Family::Queue), Ok(0));
    }
}
