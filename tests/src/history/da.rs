//! Histories in which each member has its own DA node, in a random state.
//!
//! Both oracles use only what the simulation knows:
//!
//! - **P13.** No height is signed again if a running member, or its DA node, could have shown it. Unless an
//!   operator overrules the check, none that is on DA is signed again.
//! - **L1, P7.** An intact majority with one current DA node makes a block within a minute, and finalizes it within
//!   another. A block counts as included only if the chain's own network has it.

mod run;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::faults::{Faults, variant_name};
use super::swarm::Swarm;
use super::{Broken, SeededRng, drive, panics};
use crate::cluster::{ClusterPlan, DaCall, DaState};
use crate::cluster_run;

/// The counted situations. A state of a DA node counts once a member has sent that node a request.
pub const SITUATIONS: [&str; 19] = [
    "Current",
    "Slow",
    "RateLimited",
    "Pruned",
    "LacksBlock",
    "Away",
    "Stuck",
    "Lagging",
    "CatchingUp",
    "Foreign",
    "Running",
    "PowerCut",
    "OldDisks",
    "PausedCopy",
    "Pause",
    "Halt",
    "Expiry",
    "Repair",
    "Marker",
];

/// Runs the history of a seed with the settings of `baton init`, and with further faults.
pub(crate) fn play(seed: u64, faults: &mut Faults) {
    let mut history = DaHistory::of(seed);
    let mut plan = super::background::with_extremes(ClusterPlan::recommended(), faults);
    let rng = &mut SeededRng::new(seed ^ 0x6861_7264_6572);
    let may_be_stale = Swarm::of(seed).is_none_or(|swarm| swarm.enables("stale majority"));
    if history.plot == Plot::OldDisks
        && history.voters == 3
        && history.members.len() == 3
        && rng.percent(60)
        && may_be_stale
    {
        history.plot = Plot::StaleMajority;
        history.is_paused = false;
        history.has_fast_clocks = false;
        history.members.pop();
        if faults.inject_optional(Duration::ZERO, "stale witness", "n2") {
            plan.witness = Some(2);
        }
        // Such a majority cannot know that it is stale, and forks.
        if history.may_overrule && !seed.is_multiple_of(2) {
            history.members.iter_mut().for_each(|member| member.da = DaState::Away);
        }
    }
    let shared_outage = [DaState::Away, DaState::Stuck, DaState::Foreign];
    let followers_state = if history.plot == Plot::OldDisks {
        faults.vary(Duration::ZERO, "DA nodes of all but one", &shared_outage)
    } else {
        None
    };
    for (place, member) in history.members.iter_mut().enumerate() {
        if rng.percent(20) {
            member.da = DaState::Fails(rng.pick(&DaCall::ALL));
        }
        if let Some(state) = followers_state.filter(|_| place > 0) {
            member.da = state;
        }
        let name = format!("DA node {}", variant_name(&member.da));
        if member.da != DaState::Current
            && !faults.inject(Duration::ZERO, &name, format!("{place}. {member:?}"))
        {
            member.da = DaState::Current;
        }
    }
    for (name, blocks) in [("DA halts", &mut history.halt), ("DA is congested", &mut history.congestion)] {
        if *blocks > 0 && !faults.inject(Duration::ZERO, name, format!("{blocks} blocks")) {
            *blocks = 0;
        }
    }
    for (name, is_on) in
        [("short log", &mut history.has_short_log), ("fast clocks", &mut history.has_fast_clocks)]
    {
        *is_on = *is_on && faults.inject(Duration::ZERO, name, "after a power cut");
    }
    if !faults.inject(
        Duration::ZERO,
        &format!("plot: {}", variant_name(&history.plot)),
        format!("{history:?}"),
    ) {
        history.plot = Plot::Running;
    }
    let mut run = run::Run::start(&history, plan);
    super::background::worsen_network(&mut run.sim.cluster, seed, faults);
    run.go();
    let at = run.sim.cluster.elapsed();
    match history.plot {
        Plot::OldDisks if !run.has_forked() => {
            let loss = rng.pick(&[Loss::Power, Loss::Links, Loss::DaNode]);
            if faults.inject(at, "informed member fails", variant_name(&loss)) {
                run.strike_informed_member(loss);
            }
        }
        Plot::Running if faults.inject_optional(at, "stolen key", "a second header on DA") => run.steal_key(),
        Plot::PausedCopy if faults.inject_optional(at, "DA returns to a copy", "on all members") => {
            run.show_copy_da()
        }
        Plot::StaleMajority
            if run.has_forked() && faults.inject(at, "forked members meet", "the intact one starts") =>
        {
            run.meet_after_fork(faults.inject_optional(at, "DA shows the fork", "before the members meet"));
        }
        _ => {}
    }
    if run.sim.cluster.has_resumed_checks() {
        faults.coverage.injected("old disks that agree again");
    }
}

/// The event that the DA nodes' faults accompany.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plot {
    /// No member stops.
    Running,
    /// All members lose power, and a majority returns.
    PowerCut,
    /// A majority returns from images, after which the chain had continued.
    OldDisks,
    /// The chain continues elsewhere during a pause.
    PausedCopy,
    /// The followers return from images, and the intact leader only later.
    StaleMajority,
}

/// The failure of a member that has learned of the newer blocks.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Power,
    Links,
    DaNode,
}

/// A member that runs during the faults.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member {
    pub(crate) da: DaState,
    /// Number of DA blocks between the previous member's start and this one's.
    pub(crate) delay: u64,
}

/// A history with a DA node per member. Durations are in DA blocks.
#[derive(Clone, Debug)]
pub struct DaHistory {
    seed: u64,
    pub(crate) plot: Plot,
    pub(crate) voters: usize,
    /// Whether an operator overrules the check of old disks that find no evidence.
    pub(crate) may_overrule: bool,
    /// At least a majority, beginning with the last leader.
    pub(crate) members: Vec<Member>,
    /// Whether the second member misses the last entries before the power cut.
    pub(crate) has_short_log: bool,
    /// Whether the first member keeps its disk while the others return from images.
    pub(crate) has_intact_disk: bool,
    is_paused: bool,
    /// Whether all clocks are hours fast after the power cut.
    pub(crate) has_fast_clocks: bool,
    /// Time from the mark of the DA nodes' faults to the chain's continuation, and from there to the members' return.
    pub(crate) before: u64,
    pub(crate) after: u64,
    /// The network halts when the members return, and is then congested. So it is before the faults, for half as long.
    pub(crate) halt: u64,
    congestion: u64,
}

impl DaHistory {
    /// Draws the history of a seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        use DaState::{
            Away, CatchingUp, Current, Foreign, LacksBlock, Lagging, Pruned, RateLimited, Slow, Stuck,
        };
        use Plot::{OldDisks, PausedCopy, PowerCut, Running};
        let rng = &mut SeededRng::new(seed ^ 0x6461_6e6f_6465_7300);
        let plot = rng.pick(&[
            Running, PowerCut, PowerCut, PowerCut, OldDisks, OldDisks, OldDisks, OldDisks, PausedCopy,
        ]);
        let voters: usize = rng.pick(&[1, 1, 3, 3, 3, 3, 3, 5]);
        let absent = if matches!(plot, PowerCut | OldDisks) { rng.index(voters / 2 + 1) } else { 0 };
        let member = |_| {
            let catching_up = CatchingUp(rng.log_uniform(50, 800));
            let states =
                [Current, Slow, RateLimited, Pruned, LacksBlock, Away, Stuck, Lagging, catching_up, Foreign];
            Member { da: rng.pick(&states), delay: rng.pick(&[0, 0, 1, 16]) }
        };
        let members = (absent..voters).map(member).collect();
        Self {
            seed,
            plot,
            voters,
            members,
            may_overrule: !rng.percent(50),
            has_short_log: rng.percent(50) && voters > 1,
            has_intact_disk: rng.percent(30) && voters - absent > voters / 2 + 1,
            is_paused: rng.percent(20) || plot == PausedCopy,
            has_fast_clocks: rng.percent(15) && matches!(plot, PowerCut | OldDisks),
            before: rng.pick(&[0, 8, 60, 300]),
            after: rng.pick(&[2, 40, 300]),
            halt: rng.pick(&[0, 0, 4, 20]),
            congestion: rng.pick(&[0, 0, 4, 24]),
        }
    }

    /// Returns whether the operator acts. Beside a DA node that serves only some requests, a search may still succeed.
    fn is_overruled(&self) -> bool {
        use DaState::{Away, Current, Foreign, Pruned, Stuck};
        let is_steady = |member: &Member| matches!(member.da, Current | Pruned | Away | Stuck | Foreign);
        self.may_overrule && self.members.iter().all(is_steady)
    }

    /// Runs the history, and returns the situations that it has reached.
    ///
    /// # Errors
    ///
    /// Returns the first broken promise.
    pub fn run(&self) -> Result<BTreeSet<String>, Broken> {
        let history = self.clone();
        cluster_run(self.seed, move |_| {
            panics::start_capture();
            let mut started = None;
            let ended = catch_unwind(AssertUnwindSafe(|| {
                started.insert(run::Run::start(&history, ClusterPlan::default())).go()
            }));
            let at = started.as_ref().map_or(Duration::ZERO, run::Run::elapsed);
            // Destructors may panic again after a failure.
            let _ = catch_unwind(AssertUnwindSafe(|| drop(started)));
            ended.map_err(|_| {
                let broken = drive::broken(at);
                Broken { text: format!("{}; {history:?}", broken.text), ..broken }
            })
        })
    }
}
