//! Stores for checks. They run the code of a start or a restore, but keep all writes in memory.

mod forked;
mod overlay;
mod read_cache;

use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use baton_messages::chain::Signer;
use baton_messages::command::COMMAND_VERSION;
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use uuid::Uuid;

pub use self::forked::{ForkedStore, Savepoint};
use self::overlay::Overlay;
use crate::backend::{Direction, Family, StoreError};
use crate::log::block_of;
use crate::migrate::STEPS;
use crate::rocks::Rocks;
use crate::store::{OpenError, OpenOptions, Store, expect_startable};

/// Limits of [`Store::read_last_records`] in each family.
const LAST_RECORDS: usize = 2048;
const LAST_BYTES: usize = 16 << 20;

impl Store {
    /// Like [`Store::open`], but changes no file, and takes no lock.
    ///
    /// # Errors
    ///
    /// Fails like [`Store::open`], except for a store in use.
    pub fn rehearse_open(options: OpenOptions) -> Result<Self, OpenError> {
        expect_startable(&options.path)?;
        let backend = Arc::new(Overlay::new(Rocks::open_read_only(&options.path)?));
        Self::start(backend, options, false, STEPS, COMMAND_VERSION)
    }

    /// Returns the store that a restore makes of a checkpoint, without the signatures that it adds. Changes no file.
    ///
    /// # Errors
    ///
    /// Fails like [`Store::open_checkpoint`] and [`Store::leave_cluster`].
    pub async fn rehearse_restore(options: OpenOptions, signed: Option<Hash>) -> Result<Self, OpenError> {
        let backend = Arc::new(Overlay::new(Rocks::open_read_only(&options.path)?));
        let checkpoint = Self::start_checkpoint(backend.clone(), options.clone(), false, signed)?;
        checkpoint.leave_cluster(Uuid::nil(), Signer::default(), vec![]).await?;
        Self::start(backend, options, false, STEPS, COMMAND_VERSION)
    }

    /// Reads every record, which verifies its checksum.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn read_all_records(&self) -> Result<(), StoreError> {
        self.inner.backend.freeze(&mut |view| {
            for family in Family::ALL {
                view.each(family, (Bound::Unbounded, Bound::Unbounded), &mut |_, _| {
                    ControlFlow::Continue(())
                })?;
            }
            Ok(())
        })
    }

    /// Reads the last records of each family, such as the newest blocks and log entries, at a bounded cost.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn read_last_records(&self) -> Result<(), StoreError> {
        for family in Family::ALL {
            let mut lowest: Option<Bytes> = None;
            let mut bytes = 0;
            for _ in 0..LAST_RECORDS {
                let range = (Bound::Unbounded, lowest.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
                let Some((key, value)) = self.inner.backend.scan(family, range, Direction::Reverse, 1)?.pop()
                else {
                    break;
                };
                lowest = Some(key);
                bytes += value.len();
                if bytes >= LAST_BYTES {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the highest block in the chain, or in the part of the log that is not applied yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the log cannot be read.
    pub fn last_logged_block(&self) -> Result<Height, StoreError> {
        let entries = self.unapplied()?;
        let heights = entries.iter().filter_map(block_of).map(|block| block.height());
        Ok(heights.fold(self.reader().tip().height, Ord::max))
    }
}
