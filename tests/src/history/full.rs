//! Applies faults to a history's full node, and checks that the node recovers.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::engine::GetPosition;
use baton_messages::p2p::PeerId;
use baton_messages::types::{Height, Timestamp};
use serde::{Deserialize, Serialize};

use super::deeds::{Action, fail, keep};
use super::drive::Driver;
use super::forced::Rule;
use super::forgeries::{Forger, Lie};
use super::{DiskFault, EventKind, Left, Situation};
use crate::cluster::{FULL, FULL_NAME, Sources};
use crate::key::Keys;
use crate::node::START;
use crate::p2p_net::P2pNet;

/// The configuration of a full node that follows the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FullNode {
    /// The sources from which the node gets blocks.
    pub sources: Sources,
    /// The time of the first start, in virtual milliseconds.
    pub from_ms: u64,
    /// Whether the node is a light node, which follows only headers.
    #[serde(default)]
    pub light: bool,
}

/// A fault that affects the full node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FullDeed {
    /// The node crashes, and restarts later.
    Crash { left: Left, down_ms: u64 },
    /// The node crashes just before an upcoming disk operation, and restarts later. `after` selects the
    /// operation: 1 is the next one.
    CrashAt { after: u64, left: Left, down_ms: u64 },
    /// The node's connections to these sources are cut.
    Cut { ways: Sources, for_ms: u64 },
    /// The node is suspended, as by SIGSTOP.
    Freeze { for_ms: u64 },
    /// The disk that the node shares with its engine has a temporary fault. `left` selects the unsynced
    /// writes that survive when the store is reopened.
    Disk { fault: DiskFault, left: Left, for_ms: u64 },
    /// A hostile peer connects to the node.
    Lie { lie: Lie, for_ms: u64 },
    /// A third party posts forged and invalid blobs to the chain's DA namespaces.
    Scribble,
}

/// Interval between two rounds of gossip from a hostile peer.
const GOSSIP_INTERVAL_MS: u64 = 150;
/// Time limit for the full node to catch up with the members and with DA.
const CATCH_UP_MS: u64 = 30_000;

/// The state of the full node's active faults.
pub(super) struct FullFaults {
    pub(super) forger: Forger,
    pub(super) net: Option<P2pNet>,
    hostile_peers: usize,
    /// Set while a power failure is scheduled. Holds the unsynced writes that will survive, and the downtime
    /// in milliseconds.
    pending_crash: Option<(Left, u64)>,
    /// Whether the node is cut off from its peers.
    away: bool,
}

impl FullFaults {
    pub(super) fn new(seed: u64, keys: Arc<Keys>, net: Option<P2pNet>) -> Self {
        Self { forger: Forger::new(seed, keys), net, hostile_peers: 0, pending_crash: None, away: false }
    }
}

impl Driver {
    /// Applies a deed to the full node. Returns `None` if the deed does not apply in the current state.
    pub(super) fn full_deed(&mut self, deed: &FullDeed) -> Option<()> {
        let full = self.cluster.full()?;
        if !full.is_up() && !matches!(deed, FullDeed::Lie { .. } | FullDeed::Scribble) {
            return None;
        }
        match deed {
            FullDeed::Crash { left, down_ms } => self.crash_full(*left, *down_ms, "crash"),
            FullDeed::CrashAt { after, left, down_ms } => {
                full.power().cut_at("disk.", *after);
                self.full_faults.pending_crash = Some((*left, *down_ms));
            }
            FullDeed::Cut { ways, for_ms } => {
                self.cut_full(*ways, true);
                self.schedule(*for_ms, Action::FullJoins(*ways));
            }
            FullDeed::Freeze { for_ms } => {
                self.cluster.freeze_full(true);
                self.schedule(*for_ms, Action::FullThaws);
            }
            FullDeed::Disk { fault, left, for_ms } => {
                full.machine().disk.keep_at_reopen(keep(*left));
                fail(&full.power(), *fault);
                self.schedule(*for_ms, Action::FullDisk);
            }
            FullDeed::Lie { lie, for_ms } => {
                let net = self.full_faults.net.clone()?;
                self.full_faults.hostile_peers += 1;
                let (id, forger, lie) = (
                    format!("liar{}", self.full_faults.hostile_peers),
                    self.full_faults.forger.clone(),
                    *lie,
                );
                net.script(&id, move |service, request| forger.answer(lie, service, request));
                let until_ms = self.now_ms() + for_ms;
                self.schedule(0, Action::Lie { id, lie, until_ms });
            }
            FullDeed::Scribble => {
                self.learn();
                let blobs = self.full_faults.forger.forged_blobs();
                self.cluster.ledger().append(blobs);
                let signed = self.full_faults.forger.validly_signed_blobs(&full.machine().genesis);
                if !signed.is_empty() {
                    self.cluster.ledger().append_forged(signed);
                }
            }
        }
        Some(())
    }

    /// Updates the hostile peers' copy of the chain from the leader.
    fn learn(&self) {
        let Some(leader) = self.cluster.leader().filter(|leader| self.cluster.is_up(*leader)) else { return };
        self.full_faults.forger.learn(&self.cluster.reader(leader));
    }

    /// Sends a hostile peer's next round of gossip, or disconnects the peer once `until_ms` is reached.
    pub(super) fn send_forgeries(&mut self, id: String, lie: Lie, until_ms: u64) {
        let Some(net) = self.full_faults.net.clone() else { return };
        if self.now_ms() >= until_ms {
            return net.leave(&id);
        }
        self.learn();
        let gossip = self.full_faults.forger.gossip(lie);
        if let Some(full) = self.cluster.full().filter(|full| full.node().is_some()) {
            let banned = net.bans().contains(&(PeerId::from(FULL_NAME), PeerId::from(id.as_str())));
            if !banned && !self.full_faults.away && !net.are_connected(&id, FULL_NAME) {
                net.connect(&id, FULL_NAME);
            }
            let from = id.clone();
            full.send(move |_| async move {
                for (service, bytes) in gossip {
                    net.gossip(&from, FULL_NAME, service, bytes);
                }
            });
        }
        self.schedule(GOSSIP_INTERVAL_MS, Action::Lie { id, lie, until_ms });
    }

    pub(super) fn cut_full(&mut self, ways: Sources, cut: bool) {
        self.cluster.cut_full(ways, cut);
        if ways.peers {
            self.full_faults.away = cut;
        }
    }

    fn crash_full(&mut self, left: Left, down_ms: u64, reason: &str) {
        if self.cluster.full().is_none_or(|full| !full.is_up()) {
            return;
        }
        self.full_faults.pending_crash = None;
        self.cluster.crash_full(keep(left));
        self.note(Some(FULL), EventKind::Ended { reason: reason.to_owned() });
        self.schedule(down_ms, Action::FullStarts);
    }

    /// Ends the full node's disk fault.
    pub(super) fn heal_full_disk(&mut self) {
        if let Some(full) = self.cluster.full() {
            full.power().heal();
        }
    }

    /// Crashes the full node if a scheduled power loss has occurred.
    pub(super) fn crash_full_if_unpowered(&mut self) {
        let off = self.cluster.full().is_some_and(|full| full.is_up() && full.power().is_off());
        if off && let Some((left, down_ms)) = self.full_faults.pending_crash {
            self.crash_full(left, down_ms, "power lost at an effect");
        }
    }

    /// Ends all faults of the full node, and starts the node if it is down.
    pub(super) fn full_faults_end(&mut self) {
        let Some(full) = self.cluster.full() else { return };
        full.power().disarm();
        self.crash_full_if_unpowered();
        self.full_faults.pending_crash = None;
        self.cluster.freeze_full(false);
        self.heal_full_disk();
        self.cut_full(Sources { peers: true, da: true }, false);
        self.cluster.start_full();
    }

    /// Waits until the full node has caught up to `goal` (L1).
    pub(super) fn wait_for_full_node(&mut self, goal: Height) {
        if self.cluster.full().is_none() {
            return;
        }
        self.wait("L1: the full node does not have everything", CATCH_UP_MS, |drive| {
            drive.cluster.full_is_level(drive.past(goal))
        });
    }

    /// Returns the highest height up to `goal` whose block time is not in the future.
    ///
    /// A leader with a fast clock produces blocks with future timestamps, and a full node does not accept
    /// those blocks yet.
    fn past(&self, goal: Height) -> Height {
        let now = START.plus(self.cluster.elapsed());
        let readers: Vec<_> = self.cluster.up().map(|index| self.cluster.reader(index)).collect();
        let time = |height: u64| {
            let headers = readers.iter().filter_map(|reader| reader.header(Height(height)).ok().flatten());
            headers.map(|header| header.time).next().unwrap_or(Timestamp(0))
        };
        let (mut past, mut future) = (0, goal.0 + 1);
        while past + 1 < future {
            let middle = past.midpoint(future);
            if time(middle) <= now {
                past = middle;
            } else {
                future = middle;
            }
        }
        Height(past)
    }

    /// Checks that the full node stops if, and only if, a block omits a forced transaction (E7).
    ///
    /// Even an honest cluster can violate ev-node's forced inclusion rule. This happens if an outage lasts
    /// longer than the rule's grace period. Once the outage ends, the leader posts blocks to DA that it built
    /// earlier. These blocks lack the transactions that were forced in the meantime. See
    /// `docs/adr/0018-forced-inclusion-after-an-outage.md`.
    fn check_full_forced_inclusion(&mut self) {
        let Some(full) = self.cluster.full().filter(|full| full.judges_forced()) else { return };
        let Some(leader) = self.cluster.leader().filter(|leader| self.cluster.is_up(*leader)) else { return };
        let (reader, da_start) = (self.cluster.reader(leader), full.machine().genesis.da_start_height);
        let rule = Rule::of(&reader, &self.cluster.ledger(), da_start);
        // A node that has reported an omission continues once its own chain has the transactions.
        let amended_by = full.left_out().map_or(Height(0), |_| full.tip().height);
        if let Some(found) = full.left_out() {
            let is_amended = found.txs.iter().all(|tx| rule.is_in_by(tx, amended_by));
            assert!(
                full.included() < found.height || is_amended,
                "P7: a block that leaves something out is final"
            );
            rule.check_found(&found);
            self.reached(Situation::FullStopped);
        }
        rule.check_final(full.included(), amended_by);
    }

    /// Checks that the full node catches up with its sources (L1), and that its state root matches the next
    /// header (P5).
    pub(super) fn check_full_recovers(&mut self) {
        let Some(full) = self.cluster.full() else { return };
        let goal =
            if full.sources().peers { self.cluster.reached_heights().1 } else { self.cluster.ledger().tip() };
        self.wait_for_full_node(goal);
        if full.is_light() {
            return;
        }
        self.check_full_forced_inclusion();
        let found = Rc::new(RefCell::new(None));
        let slot = found.clone();
        full.send(move |node| async move {
            let reply = node.wired.engine.position.send(GetPosition).timeout(Duration::from_secs(5)).await;
            *slot.borrow_mut() = Some(reply);
        });
        self.wait("L1: the full node's engine does not answer", CATCH_UP_MS, |_| found.borrow().is_some());
        let position = match found.borrow_mut().take() {
            Some(Ok(Ok(position))) => position,
            other => panic!("L1: the full node's engine says {other:?}"),
        };
        self.wait("L1: no block after the full node's", CATCH_UP_MS, |drive| {
            drive.cluster.reached_heights().0 > position.height
        });
        let above = self.cluster.up().find_map(|index| {
            let header = self.cluster.reader(index).header(position.height.next());
            header.ok().flatten()
        });
        let above = above.expect("somebody has what was committed last");
        let at = position.height;
        assert_eq!(position.root.0, above.app_hash, "P5: the full node has another state after {at}");
    }
}
