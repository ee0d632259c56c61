//! The `baton` binary.

/// The global allocator. A node allocates many small buffers. With libc's allocator, these allocations take a
/// tenth of the node's CPU time.
///
/// mimalloc also replaces C's `malloc`, so that RocksDB reuses freed buffers instead of mapping new memory
/// for each buffer.
///
/// By default, mimalloc returns unused memory to the system ("purging"). This stays enabled, because
/// disabling it gives no measurable gain.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    baton::run_with(vec![]);
}
