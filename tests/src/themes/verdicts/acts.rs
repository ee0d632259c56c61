//! The operator's action after each verdict, and the check of its effect (P14).

use std::collections::BTreeSet;

use baton_messages::types::Height;
use baton_storage::memory::Keep;
use baton_web::admin::protocol::{Answer, Change, Command};

use super::site::{Site, Trouble};
use crate::history::{SeededRng, Verdict};
use crate::name;

impl Site {
    /// Waits for a verdict, and acts on it.
    pub(super) fn act_on(&mut self, verdict: Verdict, rng: &mut SeededRng) {
        match verdict {
            Verdict::CanStop => self.stop_when_allowed(rng.pick(&self.members), rng),
            Verdict::HasSpareVoters => self.lose_spare_voters(rng),
            Verdict::CaughtUp => self.take_over_when_caught_up(self.subject(rng)),
            Verdict::Ready => self.use_ready_members(),
            Verdict::CanHandOff => self.hand_off_after_dry_run(self.subject(rng)),
            Verdict::CanReplace => self.replace_after_dry_run(rng),
            Verdict::Paused | Verdict::Resumed => self.pause_and_resume(),
            Verdict::Reposting => self.repost(),
        }
    }

    /// Returns the members other than the one in trouble.
    fn healthy(&self) -> Vec<usize> {
        let sick = self.sick.map(|(index, _)| index);
        self.members.iter().copied().filter(|index| Some(*index) != sick).collect()
    }

    /// Returns a member with an engine, mostly the one in trouble.
    fn subject(&self, rng: &mut SeededRng) -> usize {
        let engines = Vec::from_iter(self.members.iter().copied().filter(|index| self.has_engine(*index)));
        match self.sick {
            Some((index, _)) if self.has_engine(index) && rng.percent(75) => index,
            Some(_) | None => rng.pick(&engines),
        }
    }

    fn await_leaders_verdict(&mut self, verdict: Verdict, command: &Command) -> Answer {
        self.await_verdict(verdict, |site| Some((site.cluster.leader()?, command.clone())))
    }

    /// Stops a member as `systemctl stop` does, after `baton cluster wait --can-stop` or `baton stop`.
    pub(super) fn stop_when_allowed(&mut self, index: usize, rng: &mut SeededRng) {
        let command = if rng.percent(50) { Command::CanStop } else { Command::Stop { force: false } };
        self.await_verdict(Verdict::CanStop, |_| Some((index, command.clone())));
        let stopping = self.cluster.begin_shutdown(index);
        self.cluster.until("the end of a shutdown", |_| stopping.borrow().is_some());
        self.cluster.kill(index);
        self.require_blocks(&format!("P14: n{index} could stop"));
    }

    /// Cuts the power of as many healthy voters as the status calls spare.
    fn lose_spare_voters(&mut self, rng: &mut SeededRng) {
        let mut voters = self.healthy();
        let asked = rng.pick(&voters);
        let answer = self.await_verdict(Verdict::HasSpareVoters, |_| Some((asked, Command::Status)));
        let Answer::Status(status) = answer else { unreachable!("only a status has this verdict") };
        voters.sort_by_cached_key(|_| rng.below(100));
        voters.truncate(status.spare_voters.unwrap_or(0));
        for index in &voters {
            self.cluster.crash(*index, Keep::None);
        }
        self.require_blocks(&format!("P14: n{asked} counted the voters {voters:?} as spare"));
    }

    /// Requests a hand-off unless the target leads. Returns whether it has led by now.
    fn hand_off(&mut self, to: usize) -> bool {
        let Some(leader) = self.cluster.leader() else { return false };
        leader == to
            || matches!(
                self.cluster.command(leader, Command::HandOff { to: Some(name(to)) }),
                Some(Answer::HandedOff { to: successor, .. }) if successor == name(to)
            )
    }

    fn take_over_when_caught_up(&mut self, index: usize) {
        self.await_verdict(Verdict::CaughtUp, |_| Some((index, Command::Status)));
        // The leader may not have the member's latest report yet.
        self.require(&format!("P14: n{index} has caught up, but cannot take over"), |site| {
            site.hand_off(index)
        });
        self.require_blocks(&format!("P14: n{index} had caught up"));
    }

    fn hand_off_after_dry_run(&mut self, to: usize) {
        self.await_leaders_verdict(Verdict::CanHandOff, &Command::PrepareHandOff { to: Some(name(to)) });
        // The dry run does not promise that a target catches up in time. The leader produces while it waits.
        if !self.hand_off(to) && self.sick != Some((to, Trouble::FarBehind)) {
            self.fail(&format!("P14: a hand-off to n{to} has passed its dry run, but fails"));
        }
        self.require_blocks(&format!("P14: a hand-off to n{to} has passed its dry run"));
    }

    fn use_ready_members(&mut self) {
        let backends = Vec::from_iter(self.cluster.up().filter(|index| self.has_engine(*index)));
        if let Err(failure) = self.cluster.outage(&backends, 0) {
            self.fail(&format!("P14: {failure}"));
        }
    }

    /// Replaces a follower by a new machine, and destroys the old one.
    fn replace_after_dry_run(&mut self, rng: &mut SeededRng) {
        let leader = self.cluster.wait_for_leader();
        let old = rng.pick(&Vec::from_iter(self.members.iter().copied().filter(|index| *index != leader)));
        let new = self.cluster.join();
        let change = Change::Replace { old: name(old), new: name(new) };
        let command =
            |dry_run| Command::Change { change: change.clone(), version: None, force: false, dry_run };
        let planned = self.await_verdict(Verdict::CanReplace, |site| {
            let leader = site.cluster.leader()?;
            // A leader cannot be replaced, and the lead may have moved.
            let hand_off = Command::HandOff { to: None };
            Some((leader, if leader == old { hand_off } else { command(true) }))
        });
        let Answer::WouldChange(planned) = planned else { unreachable!("this was a dry run") };
        let answer = self.cluster.leader().and_then(|leader| self.cluster.command(leader, command(false)));
        if !matches!(answer, Some(Answer::Changed { .. })) {
            self.fail(&format!("P14: a replacement has passed its dry run, but gets {answer:?}"));
        }
        self.cluster.crash(old, Keep::None);
        self.cluster.write_off(old);
        self.members.retain(|index| *index != old);
        self.members.push(new);
        let removed = (0..self.cluster.len()).filter(|index| !self.members.contains(index));
        self.cluster.leave_out(removed.collect());
        self.require_blocks(&format!("P14: n{old} was safe to remove"));
        self.cluster.wait_for_leader();
        for index in 0..self.cluster.len() {
            let is_planned = planned.after.voters.contains(&name(index));
            assert!(
                self.cluster.votes(index) == is_planned,
                "P14: the dry run was wrong about n{index}'s vote"
            );
        }
    }

    fn pause_and_resume(&mut self) {
        self.await_leaders_verdict(Verdict::Paused, &Command::Pause { reason: "a drill".to_owned() });
        let in_flight = self.cluster.highest_tip().next();
        self.settle();
        if self.cluster.highest_tip() > in_flight {
            self.fail(&format!("P14: the chain was paused, but has passed block {in_flight}"));
        }
        self.await_leaders_verdict(Verdict::Resumed, &Command::Resume);
        self.require_blocks("P14: the chain was resumed");
    }

    fn repost(&mut self) {
        let blocks = 2..=4;
        let ledger = self.cluster.ledger();
        let before = ledger.head();
        self.await_leaders_verdict(
            Verdict::Reposting,
            &Command::Repost { from: *blocks.start(), to: *blocks.end() },
        );
        self.require("P14: a repost was accepted, but does not reach DA", |_| {
            let copies = ledger.header_copies().into_iter().filter(|(_, place)| *place > before);
            let reposted: BTreeSet<Height> = copies.map(|(height, _)| height).collect();
            blocks.clone().all(|height| reposted.contains(&Height(height)))
        });
    }
}
