//! Divides a node's memory for its store (ADR 97).
//!
//! The node's memory -> [`Budget`] -> RocksDB's block cache, write buffers and open files.

use std::sync::OnceLock;

const MIB: usize = 1 << 20;

/// The store takes one part in this many of the node's memory. The rest is for requests, the queue, the engine, and
/// the system's page cache, which serves the store's misses.
const PARTS: u64 = 8;

/// Smallest total of the block cache and the write buffers.
const MIN_BYTES: usize = 64 * MIB;

/// Range of the write buffers' total. Larger buffers would not fill, because the write-ahead log has a limit too.
const MIN_WRITE_BUFFER_BYTES: usize = 48 * MIB;
const MAX_WRITE_BUFFER_BYTES: usize = 192 * MIB;

/// Range of the number of open table and blob files, unless the process's limit is too low for it.
const MIN_OPEN_FILES: usize = 512;
const MAX_OPEN_FILES: usize = 8_192;

/// The budget that permits one open file. An open table pins the top of its index and of its filter.
const BYTES_PER_OPEN_FILE: usize = 256 << 10;

static OF_PROCESS: OnceLock<Budget> = OnceLock::new();

/// The memory of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Capacity of the block cache, which also holds indices and filters.
    pub cache_bytes: usize,
    /// Total size of the write buffers.
    pub write_buffer_bytes: usize,
}

impl Budget {
    /// Returns the budget of a node that has `memory_bytes` in all.
    #[must_use]
    pub fn of(memory_bytes: u64) -> Self {
        let total = usize::try_from(memory_bytes / PARTS).unwrap_or(usize::MAX).max(MIN_BYTES);
        let write_buffer_bytes = (total / 4).clamp(MIN_WRITE_BUFFER_BYTES, MAX_WRITE_BUFFER_BYTES);
        Self { cache_bytes: total - write_buffer_bytes, write_buffer_bytes }
    }

    /// Sets the budget of each store that this process opens from now on. Only the first call has an effect.
    pub fn install(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    /// Returns the installed budget. A process without one, such as a command beside a running node, has the smallest.
    #[must_use]
    pub(crate) fn of_process() -> Self {
        OF_PROCESS.get().copied().unwrap_or_else(|| Self::of(0))
    }

    /// Returns the number of files that the store keeps open, given the process's limit of open files.
    #[must_use]
    pub(crate) fn open_files(self, limit: u64) -> usize {
        let affordable = (self.cache_bytes + self.write_buffer_bytes) / BYTES_PER_OPEN_FILE;
        affordable.max(MIN_OPEN_FILES).min(max_open_files(limit))
    }
}

/// Returns the descriptors that are reserved for the store's table and blob files, given the process's limit of open
/// files. No budget exceeds them.
#[must_use]
pub fn max_open_files(limit: u64) -> usize {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    (limit / 16).clamp(MIN_OPEN_FILES, MAX_OPEN_FILES).min(limit / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_takes_an_eighth_of_the_memory() {
        for (memory_mib, cache_mib, write_buffer_mib, files) in [
            (0_u64, 16, 48, 512),
            (512, 16, 48, 512),
            (1_024, 80, 48, 512),
            (2_048, 192, 64, 1_024),
            (8_192, 832, 192, 4_096),
            (65_536, 8_000, 192, 8_192),
        ] {
            let budget = Budget::of(memory_mib << 20);
            assert_eq!(
                (budget.cache_bytes / MIB, budget.write_buffer_bytes / MIB, budget.open_files(u64::MAX)),
                (cache_mib, write_buffer_mib, files),
                "{memory_mib} MiB"
            );
        }
    }

    #[test]
    fn no_memory_lets_the_store_exceed_its_reserved_descriptors() {
        for (limit, reserved) in [(1_024, 256), (2_048, 512), (8_192, 512), (65_536, 4_096), (1 << 20, 8_192)]
        {
            assert_eq!(max_open_files(limit), reserved);
            assert_eq!(Budget::of(u64::MAX).open_files(limit), reserved);
        }
    }
}
