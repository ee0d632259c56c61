//! Process exit: an exit code for the service manager, and a final message for the operator.

use std::fmt;
use std::io::{self, Write};
use std::time::Duration;

use baton_messages::engine::EngineError;
use baton_ports::engine::kv;
use baton_storage::{OpenError, StoreError};

/// The exit codes. `contrib/baton.service` acts on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ExitCode {
    /// A clean stop, including one caused by SIGTERM or SIGINT.
    Clean = 0,
    /// Any other failure.
    Other = 1,
    /// Invalid command line.
    Usage = 64,
    /// Stored, signed or committed data is inconsistent. Do not restart: manual intervention is required.
    Integrity = 70,
    /// A temporary failure, such as a port or store in use, or a full disk.
    RetryLater = 75,
    /// Invalid configuration, genesis or key. Restarting does not help.
    Config = 78,
}

/// Time allowed for the final output, which can block if its reader has stalled.
pub const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Flushes stdout and exits the process immediately.
///
/// The function does not wait for other threads, because a thread may be stuck in disk I/O, a DNS lookup or a
/// compaction. Exiting at once is safe, because the store is already closed.
pub fn leave(code: ExitCode) -> ! {
    let _ = io::stdout().flush();
    end(code)
}

/// Exits without flushing stdout. Flushing could hang, because another thread may hold the stdout lock while
/// it is blocked in a write.
fn end(code: ExitCode) -> ! {
    #[allow(unsafe_code)]
    // SAFETY: `_exit` takes only an integer and does not return.
    unsafe {
        libc::_exit(i32::from(code as u8))
    }
}

/// Starts a watchdog thread that exits the process after a few seconds, in case the normal exit hangs.
pub fn leave_soon(code: ExitCode) {
    #[allow(clippy::disallowed_methods)] // Sleeping on a dedicated thread blocks no other work.
    let leave = move || {
        std::thread::sleep(EXIT_TIMEOUT);
        end(code)
    };
    drop(std::thread::Builder::new().name("leave".to_owned()).spawn(leave));
}

/// An error that terminates the process.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ExitError {
    pub code: ExitCode,
    /// The cause and the remedy, printed as the last line on stderr.
    pub message: String,
}

impl ExitError {
    /// Creates an error with the given exit code.
    #[must_use]
    pub fn new(code: ExitCode, message: impl fmt::Display) -> Self {
        Self { code, message: one_line(&message.to_string()) }
    }

    /// Creates an error for an invalid command line.
    #[must_use]
    pub fn usage(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::Usage, message)
    }

    /// Creates an error for an invalid configuration, genesis or key.
    #[must_use]
    pub fn config(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::Config, message)
    }

    /// Creates an error for inconsistent stored data.
    #[must_use]
    pub fn integrity(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::Integrity, message)
    }

    /// Creates an error for a temporary failure.
    #[must_use]
    pub fn retry_later(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::RetryLater, message)
    }

    /// Creates an error for any other failure.
    #[must_use]
    pub fn other(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::Other, message)
    }
}

impl From<OpenError> for ExitError {
    fn from(error: OpenError) -> Self {
        let code = match &error {
            OpenError::NotInitialised(_)
            | OpenError::AlreadyInitialised(_)
            | OpenError::Checkpoint(_)
            | OpenError::OtherChain { .. }
            | OpenError::NewerFormat { .. } => ExitCode::Config,
            OpenError::InUse(_) | OpenError::Io(_) => ExitCode::RetryLater,
            OpenError::Damaged(_) | OpenError::NewerEntries(_) => ExitCode::Integrity,
        };
        Self::new(code, error)
    }
}

impl From<StoreError> for ExitError {
    fn from(error: StoreError) -> Self {
        let code = match &error {
            StoreError::Io(_) | StoreError::Down(_) | StoreError::Full(_) => ExitCode::RetryLater,
            StoreError::Corrupt(_) | StoreError::Newer(_) => ExitCode::Integrity,
        };
        Self::new(code, error)
    }
}

impl From<EngineError> for ExitError {
    fn from(error: EngineError) -> Self {
        let code = match &error {
            EngineError::Unavailable(_) => ExitCode::RetryLater,
            EngineError::NotNext { .. } | EngineError::CannotRollBack { .. } => ExitCode::Other,
            EngineError::OtherBlock { .. } | EngineError::Poison { .. } | EngineError::Corrupt(_) => {
                ExitCode::Integrity
            }
        };
        Self::new(code, error)
    }
}

impl From<kv::OpenError> for ExitError {
    fn from(error: kv::OpenError) -> Self {
        match error {
            kv::OpenError::Engine(error) => error.into(),
            kv::OpenError::Roots { .. } => Self::config(error),
        }
    }
}

/// Joins a multi-line message, so that the last line on stderr contains all of it.
fn one_line(text: &str) -> String {
    let lines: Vec<_> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    lines.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_of_several_lines_becomes_one() {
        assert_eq!(ExitError::other("a\n  b\n\nc\n").message, "a b c");
    }
}
