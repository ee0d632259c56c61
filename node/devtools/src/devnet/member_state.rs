//! The lifecycle of one devnet process, as a pure state machine.
//!
//! Each poll provides an observation (`Seen`) and may yield a `Change`. A child process moves from `Starting`
//! to `Up` to `Down`. If the user restarts the process by hand, it moves from `Down` to `Adopted`.

use std::process::ExitStatus;

use serde::Serialize;

/// The exit status of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Ending {
    /// The exit code, if the process exited normally.
    pub code: Option<i32>,
    /// The signal that terminated the process, if any.
    pub signal: Option<i32>,
}

impl From<ExitStatus> for Ending {
    fn from(status: ExitStatus) -> Self {
        use std::os::unix::process::ExitStatusExt;
        Self { code: status.code(), signal: status.signal() }
    }
}

/// The result of polling a process once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    /// The exit status, if the child process has exited.
    pub ended: Option<Ending>,
    /// Whether its HTTP ports accept connections.
    pub listening: bool,
    /// The id of a process that the user started by hand. It has the same command line as the devnet's own
    /// process, but is not a child of the devnet.
    pub stranger: Option<u32>,
}

/// A state change to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The process has started listening.
    Listens {
        pid: u32,
        /// Whether the user restarted the process by hand.
        again: bool,
    },
    /// The process exited before it started listening.
    NeverListened { pid: u32, ending: Ending },
    /// The process exited after it had started listening.
    Ended {
        pid: u32,
        /// The exit status. It is empty for a process that was started by hand, because the devnet can read
        /// only the status of its own children.
        ending: Ending,
    },
}

/// The known state of a process. Variants hold the process id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// A child process that is not listening yet.
    Starting(u32),
    /// A child process that is listening.
    Up(u32),
    /// A listening process that the user started by hand.
    Adopted(u32),
    /// No process is running.
    Down,
}

impl State {
    /// Returns the process id, unless the process is down.
    pub(crate) fn pid(self) -> Option<u32> {
        match self {
            Self::Starting(pid) | Self::Up(pid) | Self::Adopted(pid) => Some(pid),
            Self::Down => None,
        }
    }

    /// Applies an observation and returns the resulting change, if any.
    pub(crate) fn see(&mut self, seen: Seen) -> Option<Change> {
        let (next, change) = match (*self, seen) {
            (Self::Starting(pid), Seen { ended: Some(ending), .. }) => {
                (Self::Down, Change::NeverListened { pid, ending })
            }
            (Self::Up(pid), Seen { ended: Some(ending), .. }) => (Self::Down, Change::Ended { pid, ending }),
            (Self::Starting(pid), Seen { listening: true, .. }) => {
                (Self::Up(pid), Change::Listens { pid, again: false })
            }
            // Adopt a process only if it has the expected command line. Open ports are not enough, because an
            // unrelated process could hold them.
            (Self::Down, Seen { listening: true, stranger: Some(pid), .. }) => {
                (Self::Adopted(pid), Change::Listens { pid, again: true })
            }
            // If the process was restarted between two polls, report the exit now and the start on the next
            // poll.
            (Self::Adopted(pid), Seen { stranger, .. }) if stranger != Some(pid) => {
                (Self::Down, Change::Ended { pid, ending: Ending::default() })
            }
            _ => return None,
        };
        *self = next;
        Some(change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILLED: Ending = Ending { code: None, signal: Some(9) };

    fn ended() -> Seen {
        Seen { ended: Some(KILLED), ..Seen::default() }
    }

    fn stranger(pid: u32) -> Seen {
        Seen { listening: true, stranger: Some(pid), ..Seen::default() }
    }

    #[test]
    fn a_child_is_announced_once_when_it_listens() {
        let mut state = State::Starting(7);
        assert_eq!(state.see(Seen::default()), None);
        let listening = Seen { listening: true, ..Seen::default() };
        assert_eq!(state.see(listening), Some(Change::Listens { pid: 7, again: false }));
        assert_eq!(state.see(listening), None);
    }

    #[test]
    fn a_child_that_exits_before_listening_is_a_failed_start() {
        let mut state = State::Starting(7);
        assert_eq!(state.see(ended()), Some(Change::NeverListened { pid: 7, ending: KILLED }));
        assert_eq!(state.pid(), None);
    }

    #[test]
    fn a_killed_child_is_reported_once_and_its_restart_recognised() {
        let mut state = State::Up(7);
        assert_eq!(state.see(ended()), Some(Change::Ended { pid: 7, ending: KILLED }));
        assert_eq!(state.see(Seen::default()), None);
        assert_eq!(state.see(stranger(9)), Some(Change::Listens { pid: 9, again: true }));
        assert_eq!(state.see(stranger(9)), None);
        assert_eq!(state.pid(), Some(9));
    }

    #[test]
    fn ports_held_by_an_unknown_process_are_not_the_member() {
        let mut state = State::Down;
        assert_eq!(state.see(Seen { listening: true, ..Seen::default() }), None);
        assert_eq!(state, State::Down);
    }

    #[test]
    fn an_adopted_process_stays_adopted_through_a_short_outage() {
        let mut state = State::Adopted(9);
        assert_eq!(state.see(Seen { listening: false, ..stranger(9) }), None);
    }

    #[test]
    fn a_restart_of_an_adopted_process_is_reported_as_exit_and_start() {
        let mut state = State::Adopted(9);
        let gone = Change::Ended { pid: 9, ending: Ending::default() };
        assert_eq!(state.see(stranger(11)), Some(gone));
        assert_eq!(state.see(stranger(11)), Some(Change::Listens { pid: 11, again: true }));
    }
}
