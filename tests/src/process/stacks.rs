//! Saves the stacks of a node that still runs when its test or benchmark fails.

use std::process::Command;

const SCRIPT: &str = include_str!("../../../scripts/stacks.sh");

/// A guard that saves the stacks of the child process with this ID, if a panic drops it.
///
/// It must be dropped before the process is killed.
#[derive(Debug)]
pub struct StacksOnPanic(pub Option<u32>);

impl Drop for StacksOnPanic {
    fn drop(&mut self) {
        let Some(pid) = self.0.filter(|_| std::thread::panicking()) else { return };
        match Command::new("bash").args(["-c", SCRIPT, "stacks.sh", &pid.to_string()]).output() {
            Ok(output) => eprint!("{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat())),
            Err(error) => eprintln!("cannot save the stacks of process {pid}: {error}"),
        }
    }
}
