//! A client behind the one URL, and the check of P16.
//!
//! The balancer may choose any ready member. So the cluster serves if at least one member is ready, and each ready member
//! mines a transaction and then shows it in a read.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr};
use baton_messages::reads::Stage;
use baton_messages::types::Tx;
use baton_ports::world::Clock;
use baton_web::rpc::Condition;
use baton_web::status::{Board, Config, Links};

use super::Cluster;
use crate::node::Node;

/// Time in which a ready member must mine and show a transaction.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Interval between the balancer's checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Time that a fault of the network may cost clients.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_secs(5);
/// Time for which the service must then be steady.
const STEADY_FOR: Duration = Duration::from_secs(3);

/// Starts a status board for a node.
pub(super) fn board(node: &Node) -> Addr<Board> {
    let ports = node.ports();
    let links = Links {
        raft_view: ports.raft.view.clone(),
        supervisor_view: ports.supervisor.clone(),
        queue_view: ports.sequencer.view.clone(),
        signer_view: None,
        cluster_view: Some(ports.cluster.view.clone()),
        reads_view: ports.reads_view.clone(),
    };
    Board::new(Config::default(), links, node.store().clone()).start()
}

/// Returns the reasons for which `/health/ready` would reply 503.
async fn unready(node: &Node, stale_after: Duration) -> Vec<String> {
    let clock = node.clock().clone();
    let condition = Condition {
        node_status: board(node).recipient(),
        now: Arc::new(move || clock.now()),
        stale_after: Some(stale_after),
    };
    condition.ask().await.map_or_else(|| vec!["no status".to_owned()], |report| report.reasons)
}

impl Cluster {
    /// Returns the reasons why a member is not ready.
    pub fn unready(&mut self, index: usize) -> Vec<String> {
        let stale_after = self.plan.block_time * 5;
        let reasons = self.ask(index, move |node| async move { unready(&node, stale_after).await });
        reasons.unwrap_or_else(|| vec!["it is down".to_owned()])
    }

    /// Sends requests to the ready ones among `backends` for a while. Returns the time until the last failure ended.
    ///
    /// Each transaction has `padding` further bytes.
    ///
    /// # Errors
    ///
    /// Describes a failure or a change of the leader after [`MAX_OUTAGE`].
    pub(crate) fn outage(&mut self, backends: &[usize], padding: usize) -> Result<Duration, String> {
        let began = self.elapsed();
        let mut outage = Duration::ZERO;
        while self.elapsed() - began < outage + STEADY_FOR {
            let leader = self.leader();
            match self.serve_round(backends, padding) {
                Ok(()) if self.leader() == leader => {}
                Ok(()) if self.elapsed() - began > MAX_OUTAGE => {
                    return Err("the lead keeps moving".to_owned());
                }
                Err(failure) if self.elapsed() - began > MAX_OUTAGE => return Err(failure),
                Ok(()) | Err(_) => outage = self.elapsed() - began,
            }
            self.advance(CHECK_INTERVAL);
        }
        Ok(outage)
    }

    fn serve_round(&mut self, backends: &[usize], padding: usize) -> Result<(), String> {
        let checks: Vec<_> = backends.iter().map(|index| (*index, self.unready(*index))).collect();
        let ready: Vec<usize> =
            checks.iter().filter(|(_, reasons)| reasons.is_empty()).map(|(index, _)| *index).collect();
        if ready.is_empty() {
            return Err(format!("no member is ready: {checks:?}"));
        }
        let deadline = self.elapsed() + REQUEST_TIMEOUT;
        let stamp = self.elapsed().as_millis();
        let tx = |index: usize| Tx(format!("balanced{index}={stamp}{}", "v".repeat(padding)).into());
        let posts: Vec<_> = ready.iter().map(|index| (*index, self.serve(*index, tx(*index)))).collect();
        for (index, place) in posts {
            if !self.holds_before(deadline, || place.borrow().is_some()) {
                return Err(format!("n{index} is ready, but mines no transaction"));
            }
            let height = place.take().expect("the wait has ended").height;
            let read = self.begin_read(index, Stage::Executed);
            self.holds_before(deadline, || read.borrow().is_some());
            match read.take() {
                Some(Ok(shown)) if shown >= height => {}
                read => return Err(format!("n{index} is ready, but does not show block {height}: {read:?}")),
            }
        }
        Ok(())
    }

    fn holds_before(&mut self, deadline: Duration, holds: impl Fn() -> bool) -> bool {
        while !holds() && self.elapsed() < deadline {
            self.step();
        }
        holds()
    }
}
