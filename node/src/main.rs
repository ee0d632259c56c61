//! The `baton` binary.

/// The global allocator. A node allocates many small buffers, which costs a tenth of its CPU time with libc's
/// allocator.
///
/// mimalloc also replaces `malloc`, so that RocksDB reuses buffers instead of mapping new memory for each.
/// mimalloc still returns unused memory to the system (purging), because disabling that gives no measurable
/// gain.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    baton::run_with(vec![]);
}
