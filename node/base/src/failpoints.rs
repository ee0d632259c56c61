//! Failpoints: places where a test can kill the process or make a call fail. Release builds have none.

#[cfg(all(feature = "failpoints", not(debug_assertions)))]
compile_error!("the feature `failpoints` is for tests: release builds refuse it");

/// Configures failpoints from environment variables:
///
/// - `FAILPOINTS`: uses the syntax of the `fail` crate.
/// - `BATON_KILL_AT=name:count`: kills the process with SIGKILL when the failpoint has been reached `count`
///   times.
/// - `BATON_HANG_AT=name:path`: blocks at the failpoint while the file `path` exists.
#[cfg(feature = "failpoints")]
pub fn arm() {
    use std::sync::atomic::{AtomicU64, Ordering};

    // Leak the `FailScenario` deliberately, so that the failpoints stay active until the process exits.
    std::mem::forget(fail::FailScenario::setup());
    if let Ok(hang) = std::env::var("BATON_HANG_AT") {
        let (name, path) = hang.split_once(':').expect("BATON_HANG_AT is name:path");
        let path = std::path::PathBuf::from(path);
        let hang = move || {
            while path.exists() {
                // Block the calling thread, as a hung disk would.
                #[allow(clippy::disallowed_methods)]
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        };
        fail::cfg_callback(name, hang).expect("the place can be armed");
    }
    let Ok(kill) = std::env::var("BATON_KILL_AT") else { return };
    let (name, count) = kill.split_once(':').expect("BATON_KILL_AT is name:count");
    let count: u64 = count.parse().expect("BATON_KILL_AT is name:count");
    let passed = AtomicU64::new(0);
    let at = name.to_owned();
    let end = move || {
        if passed.fetch_add(1, Ordering::SeqCst) + 1 == count {
            eprintln!("BATON_KILL_AT: {at} was passed for the {count}th time");
            let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
        }
    };
    fail::cfg_callback(name, end).expect("the place can be armed");
}

/// Does nothing, because failpoints are disabled.
#[cfg(not(feature = "failpoints"))]
pub const fn arm() {}

/// Evaluates the failpoint `name`, which may kill the process.
#[cfg(feature = "failpoints")]
pub fn pass(name: &str) {
    fail::fail_point!(name);
}

/// Does nothing, because failpoints are disabled.
#[cfg(not(feature = "failpoints"))]
pub const fn pass(_: &str) {}

/// Returns the wall clock offset set by `BATON_CLOCK_OFFSET_MS`, in nanoseconds.
#[cfg(feature = "failpoints")]
#[must_use]
pub fn clock_offset() -> i64 {
    let milliseconds = std::env::var("BATON_CLOCK_OFFSET_MS").ok();
    milliseconds.map_or(0, |text| text.parse::<i64>().expect("BATON_CLOCK_OFFSET_MS is a number") * 1_000_000)
}

/// Returns zero, because only test builds can offset the wall clock.
#[cfg(not(feature = "failpoints"))]
#[must_use]
pub const fn clock_offset() -> i64 {
    0
}
