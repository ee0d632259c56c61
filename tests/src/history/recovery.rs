//! The recovery phase of a history: ends all faults, and checks the liveness promises (L1 to L5).

use std::time::Duration;

use baton_messages::cluster::HandOff;
use baton_messages::reads::Stage;
use baton_messages::types::Height;
use baton_transport::cluster::hello::Cause;

use super::deeds::{Action, RESUME_AGAIN_MS};
use super::drive::Driver;
use super::{DiskFault, EventKind, History, Left, Limits, Port, Situation};
use crate::app::Sender;
use crate::cluster::name;
use crate::moments;
use crate::net::Weather;

/// Time limit for two new blocks after the faults end: twenty election timeouts, plus the maximum backoff for
/// reopening a store.
const FIRST_BLOCK_MS: u64 = 3_000 + 2_000;
/// Time limit for all nodes to catch up, including reinstalled nodes.
pub(super) const CATCH_UP_MS: u64 = 30_000;
/// Grace period for elections that the faults caused: two maximum election timeouts. A member that missed
/// heartbeats during the faults may still start an election in this time.
const ELECTION_GRACE_MS: u64 = 300;
/// Time limit for a pause to end. The operator repeats the resume request while the pause lasts.
const RESUMED_MS: u64 = 2_000;
/// Time limit for all voters to become eligible again. A health check keeps reporting a past fault for at
/// most this long.
const ELIGIBLE_MS: u64 = 3_000;
/// Limit for the reason `slow`, in rounds. A former leader keeps it until its successor has kept the pace for 15.
const SLOW_ROUNDS: u64 = 17;
/// Time limit for every member to accept a client's transaction and report it as executed.
const SERVED_MS: u64 = 2_000;
/// Time limit for the outcomes of all accepted transactions, once the clients have stopped.
const OUTCOMES_MS: u64 = 10_000;
/// Time limit for DA to include all blocks.
const DRAINED_MS: u64 = 15_000;
/// Time limit for all forced transactions to be committed: one epoch, plus time for the backlog.
const FORCED_MS: u64 = 30_000;
/// Number of blocks that must be produced at the full rate.
const BLOCKS: u64 = 10;
/// How long to wait after breaking a connection. If the break wrongly causes an election, that election
/// starts within this time.
const BROKEN_MS: u64 = 50;
/// If a seed is a multiple of this number, its recovery phase includes a hand-off.
const HAND_OFF_EVERY: u64 = 4;

impl Driver {
    pub(super) fn recover(&mut self, history: &History) {
        self.faults_end();
        self.finish_rewind();
        let block_time = history.shape.block_time_ms;
        let before = self.cluster.reached_heights().0;
        // The first block may have been in flight already. Only the second block proves that a leader is
        // producing.
        let second = before.next().next();
        self.wait("L1: no new block", FIRST_BLOCK_MS, |drive| drive.cluster.reached_heights().0 >= second);
        self.wait("L1: not everybody has everything", CATCH_UP_MS, |drive| {
            let Self { operator, cluster, .. } = drive;
            operator.retire(cluster);
            !operator.is_busy() && drive.is_caught_up()
        });
        self.wait_for_engines(before);
        // An operator's pause is not a fault. The next checks need new blocks, however, so wait until the
        // pause has ended. The pause can outlast the first resume request, because a request has no effect
        // while the pause's log entry is still in flight.
        self.wait("L1: the pause does not end", RESUMED_MS, |drive| !drive.is_paused());
        self.wait_for_signatures();
        self.pass(self.slowed(ELECTION_GRACE_MS));
        self.full_rate(block_time);
        self.broken_connection();
        let drained = self.cluster.reached_heights().0;
        self.wait("L1: DA does not get everything", DRAINED_MS, |drive| {
            let leader = drive.cluster.leader().filter(|leader| drive.cluster.is_up(*leader));
            leader.is_some_and(|leader| drive.cluster.reader(leader).da_progress().included >= drained)
        });
        self.wait_for_full_node(drained);
        self.wait("L1: somebody is not fit to lead again", ELIGIBLE_MS, |drive| {
            // Also require that all nodes have caught up. A node whose store was reopened may be behind. It
            // reports itself as eligible until it learns of its lag.
            let is_fit = |index| {
                drive.cluster.host(index).is_witness() || drive.cluster.is_eligible_or_slow_leader(index)
            };
            drive.is_caught_up() && drive.voters_up().into_iter().all(is_fit)
        });
        self.wait("P7: included blocks do not become final on every member", ELIGIBLE_MS, |drive| {
            drive
                .serving_members()
                .into_iter()
                .all(|index| drive.cluster.host(index).executions().finalized() >= drained)
        });
        self.wait("I12: a membership change stays half done", ELIGIBLE_MS, |drive| {
            drive
                .cluster
                .membership()
                .is_some_and(|members| members.membership().get_joint_config().len() == 1)
        });
        self.wait("L1: a former leader stays slow", SLOW_ROUNDS * block_time.max(1_000), |drive| {
            drive.voters_up().into_iter().all(|index| drive.is_eligible_or_witness(index))
        });
        if self.command_versions.values().all(|version| *version >= self.newer_version) {
            self.wait("L1: a version that all voters support is not activated", ELIGIBLE_MS, |drive| {
                let leader = drive.cluster.leader().map(|leader| drive.cluster.reader(leader));
                leader.is_some_and(|reader| reader.command_version() >= drive.newer_version)
            });
        }
        // The next check needs every member to accept a transaction. If the queues are small, the history's
        // clients can keep them full, and a node then correctly refuses new transactions. So pause the
        // clients and let the queues drain first.
        let is_small = history.shape.limits.queue_txs < Limits::default().queue_txs;
        self.clients.set_paused(is_small);
        if is_small {
            self.wait("L1: queues do not become empty", CATCH_UP_MS, |drive| {
                drive.cluster.queued() == Some(0) && drive.all_outcomes_known()
            });
        }
        self.check_all_members_serve();
        self.check_all_members_read();
        self.clients.set_paused(false);
        self.users.end();
        self.wait("E7: not everything that was forced comes in", FORCED_MS, |drive| {
            let leader = drive.cluster.leader().filter(|leader| drive.cluster.is_up(*leader));
            let reader = leader.map(|leader| drive.cluster.reader(leader));
            reader.is_some_and(|reader| drive.users.are_in(&reader))
        });
        if history.seed.is_multiple_of(HAND_OFF_EVERY) {
            self.hand_off(block_time);
        }
        self.check_chain_time(history);
        self.key_trial(history);
        self.record_trial();
        self.trial(history);
        self.second_trial(history);
        self.cluster.readers().inspect(|readers| readers.end());
        self.clock_trial(history);
        self.rollout_trial(history);
        self.mistake_trial(history);
        self.repair_trial(history);
        self.wrong_root_trial(history);
        self.wait("L1: not everybody has everything in the end", CATCH_UP_MS, |drive| drive.is_caught_up());
        self.wait_for_engines(self.cluster.reached_heights().0);
        self.check_full_recovers();
        self.note_refusals();
        self.clients.set_paused(true);
        self.wait("P3: clients are still waiting for outcomes", OUTCOMES_MS, |drive| {
            drive.all_outcomes_known()
        });
        if let Some(pools) = self.pools.clone() {
            let members = self.serving_members();
            pools.settle(&mut self.cluster, &members);
        }
        let retired = self.operator.retired.clone();
        self.cluster.leave_out(retired);
        self.cluster.settle();
    }

    /// Waits until every engine has executed `tip`. A reinstalled member may still import a snapshot, and its pool keeps
    /// committed transactions until then. A test may have replaced the syncer of a chain without pools.
    fn wait_for_engines(&mut self, tip: Height) {
        if self.is_adjusted && self.pools.is_none() {
            return;
        }
        self.wait("L1: an engine does not catch up", CATCH_UP_MS, |drive| {
            let has_executed = |index| drive.cluster.host(index).executions().reached() >= tip;
            drive.serving_members().into_iter().all(has_executed)
        });
    }

    /// Cancels all scheduled faults, and ends all active faults.
    fn faults_end(&mut self) {
        self.pending_crashes.clear();
        self.triggers.armed.clear();
        moments::disarm();
        for index in 0..self.cluster.len() {
            self.cluster.freeze(index, false);
            self.cluster.host(index).power().disarm();
            self.cluster.machine(index).guard.fail(false);
            self.cluster.machine(index).key_service.set_fault(None);
        }
        for index in self.cluster.lost_power() {
            self.crash(index, Left::All, 0, "power lost at an effect");
        }
        self.add_keys();
        for (_, action) in std::mem::take(&mut self.scheduled) {
            match action {
                Action::Reinstall(index) => self.run_action(Action::Reinstall(index)),
                Action::SpaceFreed(index) => self.cluster.report_low_space(index, false),
                Action::Lie { id, lie, .. } => self.send_forgeries(id, lie, 0),
                Action::Guest(guest) | Action::WrongCluster(guest) => self.cluster.end_guest(guest),
                // The node may be in the middle of its shutdown.
                Action::Stopped(index, ..) => self.crash(index, Left::All, 0, "told to stop"),
                _ => {}
            }
        }
        self.full_faults_end();
        self.cluster.heal();
        self.cluster.net().set_weather(Weather::default());
        self.cluster.ledger().heal();
        self.heal_record();
        self.cluster.set_clocks();
        for index in 0..self.cluster.len() {
            self.heal_disk(index, DiskFault::Hang);
            self.heal_engine(index);
            self.cluster.cut_da(index, false);
            for port in Port::ALL {
                self.cluster.host(index).delay(port, Duration::ZERO);
            }
            if !self.cluster.is_up(index) && !self.operator.retired.contains(&index) {
                self.start(index);
            }
        }
        self.scheduled.clear();
        self.resume();
    }

    /// Advances time without deeds until `holds` returns true. Panics with `what` if that takes longer than
    /// `within_ms`.
    pub(super) fn wait(&mut self, what: &str, within_ms: u64, mut holds: impl FnMut(&mut Self) -> bool) {
        // A node with a slow clock needs more time, because its own timeouts and intervals last longer.
        // Extend the test's limit to suit the slowest clock.
        let within_ms = self.slowed(within_ms);
        let since = self.now_ms();
        let mut resumed = since;
        while !holds(self) {
            let waited = self.now_ms() - since;
            // Repeat the resume request. The previous request may have arrived while the pause's log entry
            // was still in flight.
            if self.now_ms() >= resumed + RESUME_AGAIN_MS && self.is_paused() {
                resumed = self.now_ms();
                self.resume();
            }
            if waited >= within_ms {
                let state = self.cluster.describe();
                panic!("{what} within {within_ms} ms; {state}; {}", self.cluster.obstacles());
            }
            self.turn(&mut [].iter().peekable(), since + within_ms);
        }
    }

    /// Returns whether every running node is at most one block behind the tip, and has no missing block
    /// bodies.
    pub(super) fn is_caught_up(&self) -> bool {
        let tip = self.cluster.reached_heights().0;
        self.cluster.up().all(|index| {
            let reader = self.cluster.host(index).node().map(|node| node.reader().clone());
            reader.is_some_and(|reader| reader.tip().height.0 + 1 >= tip.0 && reader.missing() == Ok(None))
        })
    }

    /// Advances time without deeds.
    pub(super) fn pass(&mut self, ms: u64) {
        let until = self.now_ms() + ms;
        self.wait("L1: time does not pass", ms + 1_000, |drive| drive.now_ms() >= until);
    }

    /// Returns whether no client waits for the outcome of a transaction.
    fn all_outcomes_known(&self) -> bool {
        self.serving_members().into_iter().all(|index| self.cluster.host(index).open_waits().get() == 0)
    }

    /// Returns the running members that have an engine.
    fn serving_members(&self) -> Vec<usize> {
        let Some(membership) = self.cluster.membership() else { return vec![] };
        let members = membership.nodes().filter_map(|(id, _)| self.cluster.index_of(*id));
        let serves = |index: &usize| self.cluster.is_up(*index) && !self.cluster.host(*index).is_witness();
        members.filter(serves).collect()
    }

    /// Checks that every member with an engine serves a client's transaction (L1).
    fn check_all_members_serve(&mut self) {
        let members = self.serving_members();
        let ask = |index: usize| {
            let app = self.cluster.machine(index).app;
            self.cluster.serve(index, app.tx(Sender::Asking(index), 0, format!("served{index}=1")))
        };
        let replies: Vec<_> = members.into_iter().map(ask).collect();
        self.wait("L1: a member does not serve its clients", SERVED_MS, |_| {
            replies.iter().all(|answer| answer.borrow().is_some())
        });
    }

    /// Checks that a consistent read succeeds on every member with an engine (L1).
    fn check_all_members_read(&mut self) {
        let members = if self.cluster.readers().is_some() { self.serving_members() } else { vec![] };
        let readings: Vec<_> =
            members.into_iter().map(|index| self.cluster.begin_read(index, Stage::Executed)).collect();
        self.wait("L1: a member does not serve reads", SERVED_MS, |_| {
            readings.iter().all(|reading| matches!(*reading.borrow(), Some(Ok(_))))
        });
    }

    /// Checks that blocks are produced at the full rate (L1).
    ///
    /// Production pauses by design while the leader has not read a due epoch. The measurement then begins again
    /// after the pause.
    fn full_rate(&mut self, block_time: u64) {
        let goal = |drive: &Self| Height(drive.cluster.reached_heights().0.0 + BLOCKS);
        let reads_epoch = |drive: &Self| {
            drive.cluster.leader().is_some_and(|leader| drive.cluster.metrics(leader).inbox.behind.get() == 1)
        };
        // Allow one more block time for the block in flight, and half a block time as a margin.
        let (what, within) = ("L1: no blocks at full rate", block_time * (BLOCKS + 1) + block_time / 2);
        let (wanted, until, mut has_paused) = (goal(self), self.now_ms() + self.slowed(within), false);
        self.wait(what, within, |drive| {
            has_paused |= reads_epoch(drive);
            drive.cluster.reached_heights().0 >= wanted || (has_paused && drive.now_ms() >= until)
        });
        if self.cluster.reached_heights().0 < wanted {
            self.wait("L1: the leader does not read a due epoch", FIRST_BLOCK_MS, |drive| {
                !reads_epoch(drive)
            });
            let wanted = goal(self);
            self.wait(what, within, |drive| drive.cluster.reached_heights().0 >= wanted);
        }
    }

    /// Checks that a broken connection between the leader and one voter causes no election (L5).
    fn broken_connection(&mut self) {
        let term = |drive: &Self| {
            drive
                .cluster
                .up()
                .filter_map(|index| drive.cluster.host(index).vote())
                .map(|vote| vote.leader_id.term)
                .max()
        };
        let Some(leader) = self.cluster.leader() else { return };
        let Some(other) = self.voters_up().into_iter().find(|index| *index != leader) else { return };
        let before = term(self);
        self.cluster.break_line(leader, other);
        self.pass(BROKEN_MS);
        assert_eq!(before, term(self), "L5: a broken line to n{other} ended the term of n{leader}");
    }

    /// Checks that a hand-off does not delay block production (L4).
    fn hand_off(&mut self, block_time: u64) {
        let block_time = self.slowed(block_time);
        // Start the measurement right after a block.
        let before = self.cluster.reached_heights().0;
        self.wait("L1: no new block", FIRST_BLOCK_MS, |drive| drive.cluster.reached_heights().0 > before);
        let Some(leader) = self.cluster.leader() else { return };
        let Some(membership) = self.cluster.membership() else { return };
        let voters: Vec<usize> =
            membership.membership().voter_ids().filter_map(|id| self.cluster.index_of(id)).collect();
        let able = |index: &usize| {
            *index != leader && self.cluster.is_up(*index) && !self.cluster.host(*index).is_witness()
        };
        let Some(to) = voters.into_iter().find(able) else { return };
        let request = HandOff { to: Some(name(to)), reason: "the end of a history".to_owned() };
        let answer = self.cluster.begin(leader, move |node| async move {
            node.ports().hand_off.send(request).timeout(Duration::from_secs(10)).await
        });
        let (from, mut tip) = (self.now_ms(), self.cluster.reached_heights().0);
        let mut last = from;
        // A block's execution delays its commit under any leader.
        let worked_ms = || super::drive::millis(crate::worked::take(to));
        worked_ms();
        let (until, mut longest) = (from + block_time * 8, 0);
        while self.now_ms() < until {
            self.turn(&mut [].iter().peekable(), until);
            let now = self.cluster.reached_heights().0;
            if now > tip {
                tip = now;
                let at = self.now_ms();
                longest = longest.max((at - last).saturating_sub(worked_ms()));
                last = at;
            }
        }
        longest = longest.max(self.now_ms() - last);
        let answer = answer.borrow_mut().take();
        let done = matches!(answer, Some(Ok(Ok(_))));
        let text = format!("{answer:?} after {} ms", self.now_ms() - from);
        let state = self.cluster.describe();
        assert!(done, "L4: n{to} is fit to lead, and a hand-off to it came to {text}; {state}");
        assert!(
            longest * 2 <= block_time * 3 + 20,
            "L4: {longest} ms between two blocks while leadership was handed over; {state}"
        );
        self.reached(Situation::HandedOff);
        self.note(None, EventKind::HandedOff { ok: done, text });
    }

    fn note_refusals(&mut self) {
        let net = self.cluster.net().clone();
        if net.refused(Cause::Clone) + net.refused(Cause::OlderBoot) > 0 {
            self.reached(Situation::OldDiskRefused);
        }
        if self.cluster.ledger().false_errors() > 0 {
            self.reached(Situation::FalseError);
        }
    }
}
