//! Simulated readers, which check that reads never go back (P12).
//!
//! Each member has one reader. When a read passes the barrier, the member must have every entry that any member
//! could have shown when the read began.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baton_actors::execution::barrier;
use baton_messages::reads::{ReadError, Stage};
use baton_messages::reason::Kind;
use baton_messages::types::{Height, LogIndex};

use super::{Cluster, Host};
use crate::node::Node;

/// The read barrier's configuration. The timeout spans a few simulated elections.
pub(super) const BARRIER: barrier::Config =
    barrier::Config { timeout: Duration::from_secs(1), max_waiting: 100 };

/// The readers of a cluster. Clones share their state.
#[derive(Clone, Debug)]
pub struct Readers {
    interval: Duration,
    /// The last log entry and block that any member could have shown. `None` once the checks have ended.
    shown: Rc<Cell<Option<(LogIndex, Height)>>>,
}

impl Readers {
    /// Creates readers that each begin one read per `interval`. With a zero interval, members have consistent
    /// reads, but only the test reads.
    #[must_use]
    pub fn every(interval: Duration) -> Self {
        Self { interval, shown: Rc::new(Cell::new(Some((LogIndex(0), Height(0))))) }
    }

    /// Ends the checks, before an operator deliberately starts a sole voter on an old store.
    pub(crate) fn end(&self) {
        self.shown.set(None);
    }

    /// Reads from one boot of a member until it ends. A read does not wait for the previous one.
    pub(super) fn start(&self, host: &Rc<Host>, node: &Rc<Node>) {
        if self.interval.is_zero() {
            return;
        }
        let (this, host, node) = (self.clone(), host.clone(), node.clone());
        tokio::task::spawn_local(async move {
            for stage in [Stage::Executed, Stage::Applied].into_iter().cycle() {
                let (readers, host, node) = (this.clone(), host.clone(), node.clone());
                tokio::task::spawn_local(async move { readers.read(&host, &node, stage).await });
                tokio::time::sleep(this.interval).await;
            }
        });
    }

    /// Counts a member's state as shown. Receipts, acknowledgements and subscriptions do not pass the barrier.
    pub(super) fn show(&self, host: &Host, node: &Node) {
        if !host.power().is_off() {
            self.shown.set(self.shown.get().map(|shown| shown.max((applied(node), node.tip().height))));
        }
    }

    /// Performs and checks one read. Returns the height that it shows.
    async fn read(&self, host: &Host, node: &Node, stage: Stage) -> Result<Height, ReadError> {
        self.show(host, node);
        let (power, floor) = (host.power(), self.shown.get());
        let is_disputed = || {
            host.script().has_wrong_state()
                && (host.has_reason(Kind::WrongRoot) || host.has_reason(Kind::RootTie))
        };
        let disputed_at = is_disputed().then(|| host.executions().reached());
        node.ports().reads.wait(stage).await?;
        assert!(
            !host.script().has_wrong_state() || disputed_at != Some(host.executions().reached()),
            "P17: n{} answered a read from a state that was disputed before the read began",
            host.index()
        );
        let height = match stage {
            Stage::Executed if !host.is_witness() => node.tip().height.min(host.executions().reached()),
            Stage::Executed | Stage::Applied => node.tip().height,
        };
        if let Some((index, floor)) = floor.filter(|_| !power.is_off()) {
            assert!(
                height >= floor && applied(node) >= index,
                "P12: n{} answered a read at height {height} and entry {}, but height {floor} and entry {index} were \
                 shown before it began",
                host.index(),
                applied(node)
            );
        }
        Ok(height)
    }
}

fn applied(node: &Node) -> LogIndex {
    node.reader().applied().map(|(index, _)| index).unwrap_or_default()
}

/// A cell that receives the height that a read shows.
pub type Reading = Rc<std::cell::RefCell<Option<Result<Height, ReadError>>>>;

impl Cluster {
    pub(crate) const fn readers(&self) -> Option<&Readers> {
        self.plan.readers.as_ref()
    }

    /// Begins a checked read on a node, without advancing time.
    ///
    /// # Panics
    ///
    /// Panics if the cluster's plan has no readers.
    pub fn begin_read(&mut self, index: usize, stage: Stage) -> Reading {
        let (readers, host) =
            (self.readers().expect("the plan has readers").clone(), self.hosts[index].clone());
        self.begin(index, move |node| async move { readers.read(&host, &node, stage).await })
    }
}
