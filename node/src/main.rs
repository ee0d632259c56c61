//! The `baton` binary.

/// A node makes and drops small buffers all the time: with libc's allocator that is a tenth of its processor time.
/// It also replaces `malloc`, so that RocksDB reuses its buffers instead of mapping each anew.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    baton::run_with(vec![]);
}
