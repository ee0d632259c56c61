//! Tunes glibc's allocator so that it returns freed memory to the system.

/// Minimum size of an allocation that gets its own memory mapping, which `free` returns to the system.
#[cfg(target_env = "gnu")]
const MMAP_THRESHOLD: libc::c_int = 128 << 10;
/// Free memory at the top of a heap beyond this size is returned to the system.
#[cfg(target_env = "gnu")]
const TRIM_THRESHOLD: libc::c_int = 256 << 10;

/// Limits the memory that the allocator retains. Call this before the first thread starts.
///
/// Transactions are allocated by request threads and freed by block-writing threads. By default, glibc
/// creates up to eight arenas per core, and memory freed in one arena is not reused by another. Two arenas
/// are enough for the node's ten or so threads.
///
/// glibc also raises its mmap threshold, up to 32 MiB, whenever a large allocation is freed. Blocks, batches
/// and write buffers then fragment the heap between small, long-lived objects. Under overload, resident
/// memory kept growing in every measurement (`docs/testing.md`). A fixed threshold prevents this.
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

#[doc(hidden)]
pub use self::tune_allocator as hold_little;
