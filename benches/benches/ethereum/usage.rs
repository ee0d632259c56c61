//! Reads the CPU time and the written bytes of a node, also of one that has exited.

use std::fs;
use std::time::Duration;

use crate::counts;
use crate::network::Node;
use crate::process;

/// Position of the times of the awaited children in `/proc/*/stat`.
const CHILDREN_TIMES: usize = process::OWN_TIMES + 2;

#[derive(Clone, Copy)]
pub struct Usage {
    pub cpu: Duration,
    /// Bytes passed to the kernel. Unlike the bytes that reach the disk, they do not depend on the page cache.
    pub written: f64,
}

impl Usage {
    /// Returns the usage since the node's start.
    pub fn of(node: &Node) -> Self {
        Self { cpu: process::cpu(node.pid()), written: written(&node.pid().to_string()) }
    }

    /// Stops a node cleanly, and returns the usage from its start to its exit.
    pub fn until_exit(node: Node) -> Self {
        Self::of_children(|| drop(node))
    }

    /// Returns the usage of the processes whose exit `work` awaits.
    pub fn of_children(work: impl FnOnce()) -> Self {
        let before = Self::of_exited_children();
        work();
        Self::of_exited_children().since(before)
    }

    /// The kernel adds the counters of a child to those of the parent that awaits it. `written` also has the
    /// benchmark's own writes.
    fn of_exited_children() -> Self {
        Self { cpu: process::stat_times("self", CHILDREN_TIMES), written: written("self") }
    }

    pub fn since(self, earlier: Self) -> Self {
        Self { cpu: self.cpu.saturating_sub(earlier.cpu), written: self.written - earlier.written }
    }
}

fn written(process: &str) -> f64 {
    let io = fs::read_to_string(format!("/proc/{process}/io")).expect("the process runs");
    counts::sum(&io, &["wchar:"]).expect("the kernel counts the bytes of a process")
}
