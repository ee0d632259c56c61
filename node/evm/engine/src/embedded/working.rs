//! Notes the engine's work on a block, so that the node does not take a slow block for a hang.
//!
//! Gas bounds the work, so an engine that uses CPU time will finish. One that waits for a dead disk uses none.

use std::cell::Cell;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height};
use baton_ports::engine::Activity;
use baton_storage::StoreError;
use tokio::time::Instant;

use super::Evm;
use crate::execution::block::{MayRotate, OpenBlock};
use crate::rules::envelope::Sent;
use crate::rules::tx::Refusal;

/// Returns the time that a transaction takes in a simulation, given the gas that it has used.
type VirtualTime = Box<dyn Fn(&Sent, u64) -> Duration + Send + Sync>;

/// Observes the transactions that the engine executes.
#[derive(Default)]
pub(super) struct Observer {
    pub(super) activity: Activity,
    /// The name of the engine's thread, which its workers inherit.
    pub(super) thread: Arc<str>,
    virtual_time: Option<VirtualTime>,
    /// The virtual time of the running call, which passes when the call ends.
    owed: Cell<Duration>,
}

impl Evm {
    /// Makes each transaction take the time that `time` returns for it and its used gas. In a simulation, computing
    /// takes no time otherwise.
    #[must_use]
    pub fn with_virtual_time(
        mut self,
        time: impl Fn(&Sent, u64) -> Duration + Send + Sync + 'static,
    ) -> Self {
        self.observer.virtual_time = Some(Box::new(time));
        self
    }

    /// Runs `work` on the block after the last executed one.
    pub(super) async fn working<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let height = Height(self.at.as_ref().map_or(0, |at| at.head.number) + 1);
        let (is_virtual, last) = (self.observer.virtual_time.is_some(), AtomicU64::new(0));
        let thread = Arc::clone(&self.observer.thread);
        let has_run = move || {
            // Without `/proc`, waiting for a hung engine is better than abandoning every slow block.
            processor_ticks(&thread).is_none_or(|ticks| last.swap(ticks, Ordering::Relaxed) != ticks)
        };
        let is_alive = move || ready((is_virtual || has_run()) && !planted(Mutation::WorkLooksHung));
        let _working = self.observer.activity.begin(height, is_alive);
        let result = work(self);
        if !self.observer.owed.get().is_zero() {
            tokio::time::sleep(self.observer.owed.take()).await;
        }
        result
    }
}

/// Returns the name of the calling thread, as the kernel has it.
pub(super) fn thread_name() -> Arc<str> {
    std::fs::read_to_string("/proc/thread-self/comm").unwrap_or_default().trim_end_matches('\n').into()
}

/// Returns the CPU time of this process's threads with this name, or `None` if none can be read.
fn processor_ticks(name: &str) -> Option<u64> {
    let ticks = |thread: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).ok()?;
        // proc_pid_stat(5): the name is field 2, and the user and system times are fields 14 and 15.
        let (found, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        let times = fields.split_whitespace().skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok());
        (found == name).then(|| times.sum::<u64>())
    };
    std::fs::read_dir("/proc/self/task").ok()?.flatten().filter_map(ticks).reduce(u64::wrapping_add)
}

/// A block whose transactions an [`Observer`] sees.
pub(super) struct Observed<'a>(pub(super) &'a mut dyn OpenBlock, pub(super) &'a Observer);

impl OpenBlock for Observed<'_> {
    fn execute_if(
        &mut self,
        tx: &Sent,
        may_rotate: MayRotate<'_>,
    ) -> Result<Result<(), Refusal>, StoreError> {
        let Self(block, Observer { activity, virtual_time, owed, .. }) = self;
        let before = block.gas_used();
        activity.set_tx(Some(Hash(tx.tx_hash().0)));
        let result = block.execute_if(tx, may_rotate);
        match virtual_time {
            Some(time) => owed.set(owed.get() + time(tx, block.gas_used() - before)),
            None => activity.set_tx(None),
        }
        result
    }

    fn gas_used(&self) -> u64 {
        self.0.gas_used()
    }

    fn changes(&self) -> usize {
        self.0.changes()
    }

    fn now(&self) -> Instant {
        self.0.now() + self.1.owed.get()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn only_a_thread_that_computes_uses_processor_time() {
        let (release, released) = channel::<()>();
        let (start, started) = channel();
        let blocked = std::thread::Builder::new().name("blocked) 1 2".into()).spawn(move || {
            start.send(thread_name()).unwrap();
            released.recv().unwrap_err();
        });
        let (other, own) = (started.recv().unwrap(), thread_name());
        let before = [&other, &own].map(|name| processor_ticks(name).unwrap());
        while processor_ticks(&own).unwrap() < before[1] + 10 {}
        assert!(processor_ticks(&other).unwrap() <= before[0] + 1);
        drop(release);
        blocked.unwrap().join().unwrap();
    }
}
