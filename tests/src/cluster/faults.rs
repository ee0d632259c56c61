//! Injects faults into individual machines, their disks, engines and clocks, and inspects their state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::MailboxError;
use baton_actors::consensus::raft::Bootstrap;
use baton_actors::leadership::supervisor::ByPart;
use baton_actors::signing::signer::guard::Guard;
use baton_messages::cluster::DiskSpace;
use baton_messages::reason::Kind;
use baton_messages::supervisor::{DiskHealthChanged, LOW_DISK_MARKER, Shutdown};
use baton_messages::types::{Hash, Height, MemberId, Term};
use baton_ports::signer::slot::ChainId;
use baton_storage::memory::Disk;
use baton_storage::raft_types::StoredMembership;

use super::checks::Elected;
use super::{Cluster, Host, HostRuntime, Rc, Recorder, RefCell, address, name};
use crate::da::Ledger;
use crate::engine::Script;
use crate::node::Machine;
use crate::power::Power;

/// The first index for guests, which are machines that are not members.
pub(super) const FIRST_GUEST: usize = 100;

impl Cluster {
    /// Returns the recorder of events and situations.
    pub(crate) fn notes(&mut self) -> &mut Recorder {
        &mut self.checks.notes
    }

    pub(crate) fn host(&self, index: usize) -> Rc<Host> {
        self.hosts[index].clone()
    }

    pub(crate) fn is_up(&self, index: usize) -> bool {
        self.hosts[index].is_up()
    }

    /// Suspends or resumes a node, like SIGSTOP and SIGCONT.
    pub fn freeze(&mut self, index: usize, frozen: bool) {
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.sleep(index, frozen);
        }
    }

    /// Shifts a node's wall clock by `by_ms`.
    pub fn jump_clock(&mut self, index: usize, by_ms: i64) {
        self.hosts[index].jump(by_ms.saturating_mul(1_000_000));
    }

    /// Corrects the wall clock of every node.
    pub(crate) fn set_clocks(&mut self) {
        let elapsed = self.elapsed();
        for host in &self.hosts {
            host.set_clock(elapsed);
        }
    }

    /// Holds back all messages from `from` to `to`.
    pub fn hold(&self, from: usize, to: usize) {
        self.net.hold(&address(from), &address(to));
    }

    /// Delivers the messages that `hold` has held back, and ends the hold.
    pub fn release(&self, from: usize, to: usize) {
        self.net.release(&address(from), &address(to));
    }

    /// Restores the links between the nodes in `away` and all other nodes.
    pub fn rejoin(&self, away: &[usize]) {
        self.cut_from_peers(away, false);
        for inside in away {
            for outside in (0..self.hosts.len()).filter(|other| !away.contains(other)) {
                self.net.join(&address(*inside), &address(outside));
                self.net.join(&address(outside), &address(*inside));
            }
        }
    }

    /// Cuts or restores the peer-to-peer links of `members`, if `ClusterPlan::partitions_cut_peers` is set.
    pub(super) fn cut_from_peers(&self, members: &[usize], cut: bool) {
        let Some(net) = self.plan.p2p.as_ref().filter(|_| self.plan.partitions_cut_peers) else { return };
        for member in members {
            net.set_away(&name(*member), cut);
        }
    }

    /// Closes the Raft port of `to` to the connections of `from`.
    pub(crate) fn close_port(&self, from: usize, to: usize, firewall: crate::net::Firewall) {
        self.net.close_port(&address(from), &address(to), firewall);
    }

    /// Loses the large requests and replies from `from` to `to`.
    pub(crate) fn lose_large_messages(&self, from: usize, to: usize) {
        self.net.lose_large_messages(&address(from), &address(to));
    }

    /// Ends a one-way cut.
    pub fn rejoin_one_way(&self, from: usize, to: usize) {
        self.net.join(&address(from), &address(to));
    }

    /// Limits each link of a node to this rate, or with `None` lifts the limit.
    pub fn limit_bandwidth(&self, index: usize, bytes_per_second: Option<u64>) {
        let _clock = self.enter_runtime();
        self.net.limit_bandwidth(&address(index), bytes_per_second);
    }

    /// Lets the open connections between two nodes die without closing.
    pub fn silence(&self, one: usize, other: usize) {
        let _clock = self.enter_runtime();
        self.net.silence(&address(one), &address(other));
    }

    /// Makes the virtual clock readable outside the nodes.
    fn enter_runtime(&self) -> Option<tokio::runtime::EnterGuard<'_>> {
        match &self.runtime {
            HostRuntime::Shared(shared) => Some(shared.runtime().enter()),
            HostRuntime::Turmoil(_) => None,
        }
    }

    /// Like [`Self::pass`], but skips idle time.
    pub(crate) fn advance(&mut self, time: Duration) {
        let until = self.elapsed() + time;
        while self.elapsed() < until {
            self.run_until(until);
        }
    }

    /// Checks each claim that a block is on DA against the ledger. The nodes must use no other DA layer.
    pub(crate) fn verify_inclusions(&mut self) {
        self.checks.verifies_inclusions = true;
    }

    /// Records the place of each transaction at its commit, for a chain whose nodes prune. Call it before any block.
    pub(crate) fn record_places(&mut self) {
        self.checks.places = Some(BTreeMap::new());
    }

    /// Returns whether a transaction is in a block that was applied after [`Self::record_places`].
    pub(crate) fn has_place(&self, hash: &Hash) -> bool {
        self.checks.places.as_ref().is_some_and(|places| places.contains_key(hash))
    }

    /// Checks that each acknowledged transaction is in the chain once (P3). The queues must be empty.
    pub(crate) fn check_places(&self) {
        let places = self.checks.places.as_ref().expect("the places are recorded");
        self.hosts[0].with_machine(|machine| machine.oracle.check(places));
    }

    /// Returns whether the checks have resumed after [`Self::restore_image`].
    pub(crate) fn has_resumed_checks(&self) -> bool {
        self.checks.agreeing.as_ref().is_some_and(|members| !members.is_empty())
    }

    /// Cuts or restores one node's connection to DA.
    pub fn cut_da(&self, index: usize, cut: bool) {
        self.hosts[index].cut_da(cut);
    }

    /// Makes the syncs of a node's disk hang.
    pub fn hang_disk(&self, index: usize) {
        self.hosts[index].gate().hang();
    }

    /// Sets the duration of each sync of a node's disk. `None` restores the normal duration.
    pub fn slow_disk(&self, index: usize, each: Option<Duration>) {
        self.hosts[index].gate().slow(each);
    }

    /// Ends a disk hang, and completes the hanging syncs.
    pub fn release_disk(&mut self, index: usize) {
        let waiting = self.hosts[index].gate().release();
        if waiting.is_empty() {
            return;
        }
        drop(self.begin(index, move |_| async move {
            for go in waiting {
                go();
            }
        }));
    }

    /// Returns the number of a node's syncs that have hung.
    pub(crate) fn hung(&self, index: usize) -> u64 {
        self.hosts[index].gate().hung()
    }

    /// Runs all nodes until the time `until` or the next effect. After an effect, checks every promise.
    pub(crate) fn run_until(&mut self, until: Duration) {
        match &mut self.runtime {
            HostRuntime::Shared(shared) => {
                let reached = shared.run(until);
                let now = u64::try_from(shared.elapsed().as_millis()).unwrap_or(u64::MAX);
                self.checks.notes.now_ms = now;
                if !reached {
                    self.checks.step(now, &self.hosts);
                    self.checks.full(self.full.as_deref(), &self.hosts);
                    self.checks.followers(&self.followers, &self.hosts);
                    self.checks.guests(&self.guests);
                    if let Some(net) = &self.plan.p2p {
                        self.checks.gossip(&net.published(), &self.hosts);
                    }
                }
            }
            HostRuntime::Turmoil(_) => self.step(),
        }
    }

    /// Excludes these former members from the final checks.
    pub(crate) fn leave_out(&mut self, machines: BTreeSet<usize>) {
        self.left_out = machines;
    }

    /// Returns whether a running node has ever been a member, according to its own store.
    ///
    /// A node can be missing from the membership for two reasons: it was removed, or it is still joining. The
    /// result tells these cases apart, because a joining node has not yet received the log entry that adds
    /// it.
    pub(crate) fn was_member(&self, index: usize) -> bool {
        let node = self.hosts[index].node();
        node.is_some_and(|node| node.reader().has_belonged() == Ok(true))
    }

    fn start_guest(&mut self, machine: Machine, bootstrap: Bootstrap, named_as: Option<usize>) -> usize {
        let index = FIRST_GUEST + self.guests.len();
        let host = self.make_host(index, machine, bootstrap);
        let host = Rc::new(match named_as {
            Some(named_as) => host.named_as(named_as),
            None => host,
        });
        host.prepare(Power::default());
        self.guests.insert(index, host.clone());
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.start(index, super::host::run_node(host));
        }
        index
    }

    /// Starts a second machine from a copy of a node's disk, taken before the node's current boot. Returns
    /// `None` if no usable copy exists.
    pub(crate) fn start_twin(&mut self, index: usize) -> Option<usize> {
        let host = self.hosts[index].clone();
        let machine = host.machine().twin(host.image()?);
        let addresses = (0..self.hosts.len()).map(address).collect();
        // Skip an empty copy. The second machine must have the original's identity, and an empty disk stores
        // no identity.
        let holds = machine.disk.holds_anything();
        self.checks.expect_rollback(index);
        holds.then(|| self.start_guest(machine, Bootstrap::Join(addresses), Some(index)))
    }

    /// Starts a standalone node that has the chain's key and a copy of node `like`'s guard. Returns `None` if
    /// that guard is still empty.
    pub(crate) fn start_stray(&mut self, like: usize) -> Option<usize> {
        let model = self.hosts[like].machine();
        let chain = ChainId { name: model.genesis.chain_id.clone(), genesis: model.genesis.hash() };
        // Skip a guard that records no header yet. The test expects the guard to stop the standalone node
        // from signing, and an empty guard cannot do that.
        Guard::open(&model.guard.slots(), &chain).ok()??.guarded()?;
        let machine = model.another(FIRST_GUEST + self.guests.len());
        machine.guard.replace(model.guard.slots());
        Some(self.start_guest(machine, Bootstrap::Sole, None))
    }

    /// Starts a second machine from `disk` and a copy of a node's current guard. No member can reach it.
    pub(crate) fn start_isolated_copy(&mut self, index: usize, disk: Disk) -> usize {
        let guest = self.start_guest(self.hosts[index].machine().twin(disk), Bootstrap::Sole, Some(index));
        for member in 0..self.hosts.len() {
            self.net.cut(&address(guest), &address(member));
        }
        guest
    }

    /// Sends a node's actors a report in the name of the disk watch, which monitors free space. `is_low`
    /// selects whether the report is of low or of sufficient space.
    pub(crate) fn report_low_space(&mut self, index: usize, is_low: bool) {
        let trouble = is_low.then(|| format!("7 {LOW_DISK_MARKER}"));
        let space = if is_low { DiskSpace::Low } else { DiskSpace::Enough };
        drop(self.begin(index, move |node| async move {
            for port in &node.ports().disk {
                port.do_send(DiskHealthChanged { trouble: trouble.clone(), space });
            }
        }));
    }

    /// Stops a guest.
    pub(crate) fn end_guest(&mut self, index: usize) {
        let Some(host) = self.guests.get(&index).cloned().filter(|host| host.is_up()) else { return };
        self.checks.guests(&self.guests);
        host.ended();
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.end(index);
        }
        self.net.gone(&address(index));
    }

    /// Returns the script that injects faults into a node's engine. The script works only if
    /// `ClusterPlan::observed` is set.
    #[must_use]
    pub fn script(&self, index: usize) -> Script {
        self.hosts[index].script().clone()
    }

    /// Makes the next block take this long on every engine. Needs `ClusterPlan::observed`.
    pub(crate) fn slow_down_next_block(&self, time: Duration) {
        let height = self.highest_tip().next();
        for host in &self.hosts {
            host.script().slow_block(Some((height, time)));
        }
    }

    /// Starts or stops holding back the leadership notifications to a node's supervisor. When the hold ends,
    /// only the last notification is delivered.
    pub(crate) fn hold_leadership_events(&self, index: usize, late: bool) {
        self.hosts[index].hold_leadership_events(late);
    }

    /// Returns the fake DA layer.
    pub(crate) fn ledger(&self) -> Ledger {
        self.hosts[0].with_machine(|machine| machine.ledger.clone())
    }

    /// Replaces the disk of a stopped node.
    pub fn replace_disk(&mut self, index: usize, disk: Disk) {
        self.hosts[index].replace_disk(disk);
    }

    /// Restores a stopped machine of a majority from its image, and suspends the checks that rely on Raft until
    /// the running members agree.
    pub fn restore_image(&mut self, index: usize, image: Machine) {
        self.checks.agreeing = Some(BTreeSet::new());
        if let Some(readers) = &self.plan.readers {
            readers.end();
        }
        self.hosts[index].replace_machine(image);
    }

    /// Declares a node's disk lost, so that the checks no longer rely on its contents.
    pub(crate) fn write_off(&mut self, index: usize) {
        let host = self.hosts[index].clone();
        self.checks.lost(host.storage());
        self.checks.expect_rollback(index);
        host.with_machine(|machine| machine.oracle.lost(index));
    }

    /// Sets whether the node may find its store damaged, in this boot and in later ones.
    pub fn expect_damage(&self, index: usize, expected: bool) {
        self.hosts[index].expect_damage(expected);
    }

    /// Checks the last signatures of a stopped node now, instead of at its next start.
    pub(crate) fn check_signatures(&mut self, index: usize) {
        self.checks.signatures(&self.hosts[index], usize::MAX);
    }

    /// Returns the state of a term's leader at its election.
    pub(crate) fn elected_in(&self, term: Term) -> Option<Elected> {
        self.checks.elected_in(term)
    }

    /// Returns the newest term that a node's guard has seen in the current boot.
    pub(crate) fn signed_under(&self, index: usize) -> Term {
        self.checks.signed_under(&self.hosts[index])
    }

    /// Returns whether a running node's supervisor reports the node as eligible (P6).
    pub(crate) fn is_eligible(&self, index: usize) -> bool {
        self.is_eligible_but_for(None, index)
    }

    /// Like `is_eligible`, but a node that has led may still be `slow`.
    pub(crate) fn is_eligible_or_slow_leader(&self, index: usize) -> bool {
        self.is_eligible_but_for(self.checks.has_led(&self.hosts[index]).then_some(Kind::Slow), index)
    }

    fn is_eligible_but_for(&self, ignored: Option<Kind>, index: usize) -> bool {
        let Some(metrics) = self.hosts[index].metrics() else { return false };
        let ineligible = &metrics.supervisor.ineligible;
        !Kind::ALL.iter().filter(|kind| kind.refuses_hand_off() && Some(**kind) != ignored).any(|part| {
            let gauge = ineligible.get(&ByPart { part: part.name() });
            // A part is one condition of eligibility, such as a healthy disk. A missing gauge means that the
            // supervisor has not yet assessed this part.
            gauge.is_none_or(|gauge| gauge.get() != 0)
        })
    }

    /// Returns whether the node refused to start because its store is damaged.
    pub(crate) fn refused_to_start(&self, index: usize) -> bool {
        self.hosts[index].refused_to_start()
    }

    /// Returns the membership that the leader has applied.
    pub(crate) fn membership(&self) -> Option<StoredMembership> {
        let leader = self.leader()?;
        Some(self.reader(leader).membership())
    }

    /// Returns the index of the machine with this member ID.
    pub(crate) fn index_of(&self, id: MemberId) -> Option<usize> {
        self.hosts.iter().find(|host| host.id() == id).map(|host| host.index())
    }

    /// Returns the current member ID of a machine.
    pub(crate) fn id_of(&self, index: usize) -> MemberId {
        self.hosts[index].id()
    }

    /// Returns whether the node `who` has seen the current boot of the node `other`. Before that, `who`
    /// cannot distinguish `other` from a machine that runs on a copy of `other`'s disk.
    pub(crate) fn has_met(&self, who: usize, other: usize) -> bool {
        let (storage, life) = (self.hosts[other].storage(), self.hosts[other].boot());
        let seen = self.hosts[who].with_machine(|machine| {
            let lives = machine.lives.lock();
            lives.get(&storage).map(|life| life.boot)
        });
        seen == Some(life)
    }

    /// Returns whether the cluster can afford to lose a node's disk.
    ///
    /// Every other voter must be running, must have seen the node's current boot, and must have durably
    /// stored the last committed log entry.
    pub(crate) fn can_spare(&self, index: usize) -> bool {
        let Some(membership) = self.membership() else { return false };
        let voters: BTreeSet<MemberId> = membership.membership().voter_ids().collect();
        // At least three voters are needed. With two voters, the remaining voter has no quorum to remove the
        // lost one.
        if voters.len() < 3
            || !voters.contains(&self.id_of(index))
            || membership.membership().get_joint_config().len() > 1
        {
            return false;
        }
        voters.iter().filter(|id| **id != self.id_of(index)).all(|id| {
            let other = self.index_of(*id).map(|other| &self.hosts[other]);
            other.is_some_and(|other| {
                other.is_up() && self.has_met(other.index(), index) && self.checks.holds_decided(other)
            })
        })
    }

    /// Returns the highest applied height and the highest signed height, across all nodes.
    pub(crate) fn reached_heights(&self) -> (Height, Height) {
        (self.checks.tip(), self.checks.signed())
    }

    /// Returns the number of queued transactions on all running members, or `None` if there is no leader.
    pub(crate) fn queued(&self) -> Option<i64> {
        let members = self.membership()?;
        let is_member = |host: &&Rc<Host>| members.membership().get_node(&host.id()).is_some();
        let metrics = self.hosts.iter().filter(is_member).filter_map(|host| host.metrics());
        Some(metrics.map(|metrics| metrics.sequencer.txs.get()).sum())
    }

    /// Returns the highest gossiped block, or `None` if there is no peer-to-peer network.
    pub(crate) fn gossiped(&self) -> Option<Height> {
        self.plan.p2p.as_ref().map(|_| self.checks.gossiped())
    }

    /// Starts a clean shutdown of a node, like SIGTERM. The returned cell receives the result.
    pub(crate) fn begin_shutdown(&mut self, index: usize) -> Rc<RefCell<Option<Result<(), MailboxError>>>> {
        self.begin(index, |node| async move {
            for part in &node.ports().shutdown {
                part.send(Shutdown).timeout(Duration::from_secs(10)).await?;
            }
            Ok(())
        })
    }
}
