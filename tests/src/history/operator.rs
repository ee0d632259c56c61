//! A simulated operator that reinstalls lost nodes and repairs the membership.
//!
//! A reinstalled node has a new identity. The operator removes the old identity, waits until the node has
//! joined as a learner, and promotes it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::cluster::{ChangeMembers, MemberChange};
use baton_storage::memory::Keep;

use crate::cluster::{Cluster, address, name};

/// Interval between the operator's checks.
const CHECK_INTERVAL_MS: u64 = 100;

/// A membership change that awaits its reply.
struct Changing {
    at: usize,
    /// How often the node had been started when the request was sent. If this number changes, the node has
    /// restarted and will never reply.
    starts: u64,
    answered: Rc<RefCell<Option<()>>>,
}

/// The operator's pending work.
#[derive(Default)]
pub(super) struct Operator {
    /// Reinstalled machines that are not yet voters again.
    reinstalled: BTreeSet<usize>,
    /// Machines that were removed from the cluster, and are never restarted.
    pub(super) retired: BTreeSet<usize>,
    changing: Option<Changing>,
    next_ms: u64,
}

impl Operator {
    /// Returns whether any work is pending.
    pub(super) fn is_busy(&self) -> bool {
        !self.reinstalled.is_empty() || self.changing.is_some()
    }

    /// Returns the time of the next check.
    pub(super) const fn next_ms(&self) -> u64 {
        self.next_ms
    }

    /// Wipes the disk of a stopped node, and schedules the node's promotion to voter.
    pub(super) fn wipe_and_readmit(&mut self, index: usize, cluster: &mut Cluster) {
        cluster.write_off(index);
        cluster.expect_damage(index, false);
        cluster.wipe(index);
        self.reinstalled.insert(index);
    }

    /// Requests a membership change from the node `at`, without waiting. Does nothing while another change is
    /// pending.
    pub(super) fn change(&mut self, at: usize, change: MemberChange, force: bool, cluster: &mut Cluster) {
        if self.changing.is_some() {
            return;
        }
        let starts = cluster.host(at).starts();
        let answered = cluster.begin(at, move |node| async move {
            let message = ChangeMembers { change, version: None, force };
            // The next check retries a refused change if it is still needed.
            let _ = node.ports().cluster.change.send(message).timeout(Duration::from_secs(10)).await;
        });
        self.changing = Some(Changing { at, starts, answered });
    }

    pub(super) fn step(&mut self, now_ms: u64, cluster: &mut Cluster) {
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + CHECK_INTERVAL_MS;
        if let Some(Changing { at, starts, answered }) = &self.changing {
            let remembers = cluster.is_up(*at) && cluster.host(*at).starts() == *starts;
            if answered.borrow().is_none() && remembers {
                return;
            }
            self.changing = None;
        }
        let (Some(leader), Some(membership)) = (cluster.leader(), cluster.membership()) else { return };
        let voters: BTreeSet<_> = membership.membership().voter_ids().collect();
        for index in self.reinstalled.clone() {
            let id = cluster.id_of(index);
            let old = membership.nodes().find(|(other, member)| **other != id && member.name == name(index));
            if old.is_some() {
                return self.change(leader, MemberChange::Remove(name(index)), true, cluster);
            }
            if voters.contains(&id) {
                self.reinstalled.remove(&index);
            } else if membership.nodes().any(|(other, _)| *other == id) {
                return self.change(leader, MemberChange::Promote(vec![name(index)]), true, cluster);
            } else if !membership.nodes().any(|(_, member)| cluster.host(index).has_contact(&member.address))
            {
                // The node cannot request to join, because every contact in its settings has left the
                // cluster. The operator therefore adds the node.
                let change = MemberChange::Add { name: name(index), address: address(index) };
                return self.change(leader, change, false, cluster);
            }
        }
    }

    /// Stops the machines that were removed from the membership.
    pub(super) fn retire(&mut self, cluster: &mut Cluster) {
        let Some(membership) = cluster.membership() else { return };
        for index in 0..cluster.len() {
            let id = cluster.id_of(index);
            let is_member = membership.nodes().any(|(other, _)| *other == id);
            if is_member || self.reinstalled.contains(&index) || !cluster.was_member(index) {
                continue;
            }
            if cluster.is_up(index) {
                cluster.crash(index, Keep::All);
            }
            cluster.write_off(index);
            self.retired.insert(index);
        }
    }
}
