//! Tunes glibc's allocator so that it returns freed memory to the system.

/// Allocations of at least this size get their own memory mapping. `free` returns such a mapping to the
/// system.
#[cfg(target_env = "gnu")]
const MMAP_THRESHOLD: libc::c_int = 128 << 10;
/// Free memory at the top of a heap beyond this size is returned to the system.
#[cfg(target_env = "gnu")]
const TRIM_THRESHOLD: libc::c_int = 256 << 10;

/// Limits the memory that the allocator retains. Call this before the first thread starts.
///
/// The function limits the number of arenas. By default, glibc creates up to eight arenas per core, and
/// memory freed in one arena is not reused by another. That default wastes memory in a node: the threads that
/// serve requests allocate transactions, and the threads that write blocks free them. Two arenas are enough
/// for the node's ten or so threads.
///
/// The function also sets a constant mmap threshold. By default, glibc raises the threshold, up to 32 MiB,
/// whenever a large allocation is freed. Blocks, batches and write buffers are then placed on the heap among
/// small, long-lived objects, which fragments the heap. With that default, resident memory kept growing in
/// every overload measurement (`docs/internals/testing.md`).
pub fn tune_allocator() {
    #[cfg(target_env = "gnu")]
    #[allow(unsafe_code)]
    // SAFETY: `mallopt` only sets a parameter of the allocator; no other thread runs yet.
    unsafe {
        // Ignore failures, which only make memory use less efficient.
        let _ = libc::mallopt(libc::M_ARENA_MAX, 2);
        let _ = libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD);
        let _ = libc::mallopt(libc::M_TRIM_THRESHOLD, TRIM_THRESHOLD);
    }
}
