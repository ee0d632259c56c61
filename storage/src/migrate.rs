//! Migrates a store from an older format to the current format at startup.
//!
//! Each step raises the format version by one. A step is split into small *pieces*. Each piece is written in
//! one batch together with the step's progress, so an interrupted migration resumes where it stopped.
//! Repeating a piece has no further effect.

use baton_messages::codec::encode;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tracing::info;

use crate::backend::{Backend, Batch, Family, StoreError};
use crate::records::{decode, meta};

/// The format that this version of baton writes.
pub(crate) const FORMAT: u32 = 1;

/// The result of one piece of a step.
#[cfg_attr(not(test), expect(dead_code, reason = "format 1 is the first; the tests have a step"))]
pub(crate) enum Piece {
    /// The piece's changes, and the cursor for the next piece.
    More(Batch, Bytes),
    /// The final changes of the step.
    Last(Batch),
}

/// A function that computes one piece of a step. It receives the previous piece's cursor, which is empty at
/// the start.
pub(crate) type Run = fn(&dyn Backend, &[u8]) -> Result<Piece, StoreError>;

/// A migration from one format to the next.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    /// The source format. The step produces format `from + 1`.
    pub(crate) from: u32,
    /// Computes one piece.
    pub(crate) run: Run,
}

/// All migration steps, starting at the oldest supported format.
pub(crate) const STEPS: &[Step] = &[];

/// The stored cursor of an unfinished step.
#[derive(Serialize, Deserialize)]
struct Progress {
    from: u32,
    #[serde(with = "serde_bytes")]
    at: Vec<u8>,
}

/// Reads the store's format. Returns `None` if the backend holds no store.
pub(crate) fn format(backend: &dyn Backend) -> Result<Option<u32>, StoreError> {
    let Some(bytes) = backend.get(Family::Meta, meta::FORMAT)? else { return Ok(None) };
    let number = <[u8; 4]>::try_from(&bytes[..])
        .map_err(|_| StoreError::Corrupt(format!("the format number has {} bytes", bytes.len())))?;
    Ok(Some(u32::from_be_bytes(number)))
}

/// Adds the format record to a batch.
pub(crate) fn set_format(batch: &mut Batch, format: u32) {
    batch.put(Family::Meta, meta::FORMAT, Bytes::copy_from_slice(&format.to_be_bytes()));
}

/// Migrates a store from format `from` to format `to`. The result is durable on return.
pub(crate) fn migrate(backend: &dyn Backend, from: u32, to: u32, steps: &[Step]) -> Result<(), StoreError> {
    let mut format = from;
    while format < to {
        let step = steps.iter().find(|step| step.from == format).ok_or_else(|| {
            StoreError::Corrupt(format!("format {format} cannot be migrated by this version of baton"))
        })?;
        info!(from = format, to = format + 1, "migrating the store");
        run(backend, *step)?;
        format += 1;
    }
    Ok(())
}

fn run(backend: &dyn Backend, step: Step) -> Result<(), StoreError> {
    let mut at = match backend.get(Family::Meta, meta::MIGRATION)? {
        Some(bytes) => {
            let progress: Progress = decode("migration progress", &bytes)?;
            if progress.from == step.from { progress.at } else { vec![] }
        }
        None => vec![],
    };
    loop {
        match (step.run)(backend, &at)? {
            Piece::More(mut batch, next) => {
                at = next.to_vec();
                batch.put(
                    Family::Meta,
                    meta::MIGRATION,
                    encode(&Progress { from: step.from, at: at.clone() }),
                );
                backend.write(batch)?;
            }
            Piece::Last(mut batch) => {
                batch.delete(Family::Meta, meta::MIGRATION);
                set_format(&mut batch, step.from + 1);
                backend.write(batch)?;
                return backend.sync();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use baton_messages::command::COMMAND_VERSION;
    use baton_messages::types::Tx;
    use uuid::Uuid;

    use super::*;
    use crate::backend::Direction;
    use crate::memory::{Disk, EffectOutcome, Keep, options};
    use crate::records::number_key;
    use crate::{OpenError, Store};

    const TXS: u64 = 10;

    /// Migrates from a fictitious format 0, in which the queue held raw transaction bytes.
    fn wrap_queue(backend: &dyn Backend, at: &[u8]) -> Result<Piece, StoreError> {
        let from = if at.is_empty() { Bound::Unbounded } else { Bound::Excluded(at) };
        let found = backend.scan(Family::Queue, (from, Bound::Unbounded), Direction::Forward, 3)?;
        let mut batch = Batch::default();
        for (key, value) in &found {
            batch.put(Family::Queue, key.clone(), encode(&Tx(value.clone())));
        }
        Ok(match found.last() {
            Some((last, _)) => Piece::More(batch, last.clone()),
            None => Piece::Last(batch),
        })
    }

    const OLD: &[Step] = &[Step { from: 0, run: wrap_queue }];

    fn old_store() -> Disk {
        let disk = Disk::new();
        Store::create_in_memory(&disk, options("old"), Uuid::nil()).expect("an empty disk").close();
        let backend = disk.attach();
        let mut batch = Batch::default();
        set_format(&mut batch, 0);
        for number in 0..TXS {
            batch.put(Family::Queue, number_key(number), tx(number).0);
        }
        backend.write(batch).expect("no hook");
        backend.sync().expect("no hook");
        disk
    }

    fn tx(number: u64) -> Tx {
        Tx(format!("transaction {number}").into())
    }

    fn open(disk: &Disk, steps: &[Step]) -> Result<Store, OpenError> {
        Store::start(Arc::new(disk.attach()), options("old"), false, steps, COMMAND_VERSION)
    }

    fn assert_migrated(store: &Store) {
        let expected: Vec<_> = (0..TXS).map(|number| (number, tx(number))).collect();
        assert_eq!(store.queue().load(), Ok(expected));
        let backend = store.backend();
        assert_eq!(format(&*backend), Ok(Some(1)));
        assert_eq!(backend.get(Family::Meta, meta::MIGRATION), Ok(None));
    }

    #[test]
    fn an_older_format_is_migrated_at_start_and_stays_migrated() {
        let disk = old_store();
        assert_migrated(&open(&disk, OLD).expect("a step for its format"));
        disk.crash(Keep::None);
        assert_migrated(&open(&disk, &[]).expect("the current format"));
    }

    #[test]
    fn a_migration_goes_on_where_a_crash_stopped_it() {
        for (effect, keep) in (1..16).flat_map(|effect| (0..4).map(move |keep| (effect, keep))) {
            let disk = old_store();
            let effect_count = AtomicUsize::new(0);
            disk.set_hook(Some(Arc::new(move |_| {
                if effect_count.fetch_add(1, Ordering::Relaxed) + 1 == effect {
                    EffectOutcome::PowerOff
                } else {
                    EffectOutcome::Continue
                }
            })));
            let interrupted = open(&disk, OLD);
            assert!(matches!(interrupted, Err(OpenError::Io(_))), "effect {effect}: {interrupted:?}");
            disk.set_hook(None);
            disk.crash(Keep::Prefix(keep));
            assert_migrated(&open(&disk, OLD).expect("the power is on"));
        }
    }

    #[test]
    fn a_format_without_a_migration_step_is_refused_without_writes() {
        let disk = old_store();
        let writes = disk.writes();
        let error = open(&disk, STEPS).expect_err("no step for format 0");
        assert!(matches!(&error, OpenError::Damaged(reason) if reason.contains("format 0")), "{error}");
        assert_eq!(disk.writes(), writes);
    }
}
