//! Writes the table files of a staged state, and adds them to the database (ADR 95).
//!
//! Each staging area has a directory below the store's. It holds the tables, and a scratch database with hard links
//! to them, through which the staged state is read. The store's database later gets links too, so each table is
//! written once.

use std::fs::{self, File};
use std::io;
use std::ops::{Bound, Range};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use rocksdb::{
    BottommostLevelCompaction, Cache, ColumnFamilyDescriptor, CompactOptions, DB, IngestExternalFileOptions,
    IteratorMode, Options, SstFileWriter,
};
use tracing::warn;

use super::{MIB, Rocks, family_handle, family_options, get, store_error, within};
use crate::backend::{Backend, Direction, Family, Ingest, StoreError, Table};
use crate::memory::is_empty;
use crate::state::tag;

/// The name of the directory with all staging areas.
const DIRECTORY: &str = "staged";

/// Limits of the scratch database, which serves few reads.
const SCRATCH_CACHE_BYTES: usize = 8 * MIB;
const SCRATCH_OPEN_FILES: i32 = 32;

/// The number of the next area. A start removes the areas of earlier processes.
static NEXT_AREA: AtomicU64 = AtomicU64::new(0);

/// The tables of one area.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableSet {
    area: u64,
    /// The number of tables in each of [`Family::ENGINE`].
    pub(crate) counts: [u64; 4],
}

impl TableSet {
    /// Encodes the area and the counts as big-endian numbers.
    pub(crate) fn encode(&self) -> Vec<u8> {
        [self.area].into_iter().chain(self.counts).flat_map(u64::to_be_bytes).collect()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let ([area, counts @ ..], []) = bytes.as_chunks::<8>() else { return None };
        let counts = <[[u8; 8]; 4]>::try_from(counts).ok()?;
        Some(Self { area: u64::from_be_bytes(*area), counts: counts.map(u64::from_be_bytes) })
    }

    /// Returns the files of some tables. `root` is the directory of all areas.
    pub(crate) fn paths(&self, root: &Path, family: Family, numbers: Range<u64>) -> Vec<PathBuf> {
        let directory = root.join(self.area.to_string());
        numbers.map(|number| table_path(&directory, family, number)).collect()
    }
}

fn table_path(directory: &Path, family: Family, number: u64) -> PathBuf {
    directory.join(format!("{}-{number}.table", family.name()))
}

/// A directory that is removed on drop, unless it is kept.
struct Directory {
    path: PathBuf,
    is_kept: AtomicBool,
}

impl Drop for Directory {
    fn drop(&mut self) {
        if !*self.is_kept.get_mut() {
            remove(&self.path);
        }
    }
}

/// The files of one staging area.
pub(crate) struct Area {
    number: u64,
    counts: [AtomicU64; 4],
    scratch: DB,
    /// A file without a name, so that no crash leaves it behind.
    spill: File,
    spilled_bytes: AtomicU64,
    // This field is dropped after the database has closed.
    directory: Directory,
}

impl Area {
    /// Creates an empty area in `root`.
    pub(crate) fn create(root: &Path) -> Result<Self, StoreError> {
        let number = NEXT_AREA.fetch_add(1, Ordering::Relaxed);
        let directory = Directory { path: root.join(number.to_string()), is_kept: AtomicBool::default() };
        let create_spill = |path: PathBuf| -> io::Result<File> {
            fs::create_dir_all(&directory.path)?;
            let file = File::options().read(true).write(true).create_new(true).open(&path)?;
            fs::remove_file(path)?;
            Ok(file)
        };
        let spill = create_spill(directory.path.join("spill")).map_err(|error| io_error(root, &error))?;
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_max_open_files(SCRATCH_OPEN_FILES);
        let cache = Cache::new_lru_cache(SCRATCH_CACHE_BYTES);
        let families = Family::ENGINE.map(|family| {
            let mut options = family_options(family, &cache);
            options.set_disable_auto_compactions(true);
            ColumnFamilyDescriptor::new(family.name(), options)
        });
        let scratch = DB::open_cf_descriptors(&options, directory.path.join("scratch"), families);
        let scratch = scratch.map_err(table_error)?;
        Ok(Self {
            number,
            counts: Default::default(),
            scratch,
            spill,
            spilled_bytes: AtomicU64::new(0),
            directory,
        })
    }

    pub(crate) fn add_table(&self, family: Family, table: &Table) -> Result<(), StoreError> {
        let number = self.counts[usize::from(tag(family))].fetch_add(1, Ordering::Relaxed);
        let path = table_path(&self.directory.path, family, number);
        let options = family_options(family, &Cache::new_lru_cache(0));
        let mut writer = SstFileWriter::create(&options);
        writer.open(&path).map_err(table_error)?;
        table.records().try_for_each(|(key, value)| writer.put(key, value)).map_err(table_error)?;
        // This also syncs the file.
        writer.finish().map_err(table_error)?;
        link(&self.scratch, family, &[path])
    }

    pub(crate) fn spill(&self, bytes: &[u8]) -> Result<u64, StoreError> {
        let offset = self.spilled_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.spill.write_all_at(bytes, offset).map_err(|error| io_error(&self.directory.path, &error))?;
        Ok(offset)
    }

    pub(crate) fn read_spilled(&self, offset: u64, bytes: &mut [u8]) -> Result<(), StoreError> {
        self.spill.read_exact_at(bytes, offset).map_err(|error| io_error(&self.directory.path, &error))
    }

    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        get(&self.scratch, family, key).map_err(harmless)
    }

    pub(crate) fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        if is_empty(&range) {
            return Ok(vec![]);
        }
        let mode = match direction {
            Direction::Forward => IteratorMode::Start,
            Direction::Reverse => IteratorMode::End,
        };
        let found = self.scratch.iterator_cf_opt(family_handle(&self.scratch, family), within(&range), mode);
        let found = found.take(limit).map(|record| record.map_err(table_error));
        found.map(|record| record.map(|(key, value)| (Bytes::from(key), Bytes::from(value)))).collect()
    }

    /// Makes the tables durable. They then outlive this handle.
    pub(crate) fn keep(&self) -> Result<TableSet, StoreError> {
        // The directories of the area, of all areas, and of the store.
        for path in self.directory.path.ancestors().take(3) {
            File::open(path).and_then(|file| file.sync_all()).map_err(|error| io_error(path, &error))?;
        }
        self.directory.is_kept.store(true, Ordering::Relaxed);
        let counts = self.counts.each_ref().map(|count| count.load(Ordering::Relaxed));
        Ok(TableSet { area: self.number, counts })
    }
}

impl Ingest for Rocks {
    fn staging_directory(&self) -> PathBuf {
        self.path.join(DIRECTORY)
    }

    fn drop_deleted(&self, family: Family) -> Result<(), StoreError> {
        let db = self.db()?;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(family_handle(&db, family), None::<&[u8]>, None::<&[u8]>, &options);
        // The reclaimer would take the new tables for deleted data, and rewrite them all.
        if let Some(reclaimer) = &db.reclaimer {
            reclaimer.forget_deleted(family);
        }
        Ok(())
    }

    fn ingest(&self, family: Family, tables: &[PathBuf], generation: u64) -> Result<(), StoreError> {
        let db = self.db()?;
        if generation != self.generation() {
            return Err(StoreError::reopened());
        }
        link(&db, family, tables)
    }
}

/// Adds tables to a database. RocksDB removes the names that it is given, so it gets second ones.
fn link(db: &DB, family: Family, tables: &[PathBuf]) -> Result<(), StoreError> {
    let mut links = Vec::with_capacity(tables.len());
    for table in tables {
        let link = table.with_extension("link");
        // A crash may have left the name, and copying onto it would truncate the table.
        let removed = ignore_missing(fs::remove_file(&link));
        removed
            .and_then(|()| fs::hard_link(table, &link).or_else(|_| fs::copy(table, &link).map(drop)))
            .map_err(|error| io_error(table, &error))?;
        links.push(link);
    }
    let mut moving = IngestExternalFileOptions::default();
    moving.set_move_files(true);
    db.ingest_external_file_cf_opts(family_handle(db, family), &moving, links).map_err(table_error)
}

/// Removes a directory of staged files. The next start retries after a failure.
pub(crate) fn remove(directory: &Path) {
    if let Err(error) = ignore_missing(fs::remove_dir_all(directory)) {
        warn!(%error, path = %directory.display(), "cannot remove the files of a snapshot import");
    }
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Makes a damaged staged file a reason to import again. Neither the store nor the snapshot is damaged.
fn harmless(error: StoreError) -> StoreError {
    match error {
        StoreError::Corrupt(text) => StoreError::Io(text),
        other => other,
    }
}

fn table_error(error: rocksdb::Error) -> StoreError {
    harmless(store_error(&error))
}

fn io_error(path: &Path, error: &io::Error) -> StoreError {
    let text = format!("{}: {error}", path.display());
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StoreError::Full(text),
        _ => StoreError::Io(text),
    }
}
