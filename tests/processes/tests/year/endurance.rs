//! An endurance run: a year with steady traffic and one fault per minute, in which no resource may keep growing.
//!
//! A restart hides a leak. So two members and the full node are *spared*: they lead, freeze and lose services like the
//! others, but their processes never end.

mod disruptions;
mod gauges;
mod listeners;
mod traffic;

use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub use self::disruptions::{Disruptions, RECOVERY};
use self::gauges::Gauges;
use self::traffic::Traffic;
pub use self::traffic::WRITERS;
use crate::hosts::Host;
use crate::script::Script;
use crate::year::Year;

const DEPLOYMENT: &str = "five file pruning headers archive accounts forced control endurance";
/// The steps that can be repeated, and that end no spared process.
pub const FAULTS: [&str; 12] = [
    "fail-over",
    "lose-two",
    "freeze",
    "close-port",
    "wrong-mtu",
    "wrong-root",
    "damaged-state",
    "node-away",
    "da-away",
    "archive-away",
    "account-empty",
    "disk-full",
];
const FAULT_INTERVAL: Duration = Duration::from_secs(60);
pub const FAULTS_PER_HOUR: usize = 60;

/// Returns a script that repeats all faults, each time in a new order.
pub fn script(seed: u64, minutes: usize) -> Script {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut steps = vec![];
    while steps.len() < minutes {
        let mut round = FAULTS;
        round.shuffle(&mut rng);
        steps.extend(round);
    }
    steps.truncate(minutes);
    Script::parse(seed, &format!("{DEPLOYMENT}: {}", steps.join(" ")))
}

pub struct Endurance {
    began: Instant,
    traffic: Arc<Traffic>,
    gauges: Arc<Gauges>,
    /// These tasks end only by a panic.
    tasks: JoinSet<()>,
}

impl Endurance {
    /// Chooses the spared hosts of a healthy deployment, and starts the traffic and the measurements.
    pub async fn start(year: &mut Year) -> Self {
        year.spared = year.voters.iter().rev().take(2).copied().chain([Host::FULL]).collect();
        let mut tasks = JoinSet::new();
        let traffic = Traffic::start(year, &mut tasks).await;
        listeners::start(year, &traffic, &mut tasks);
        let gauges = Gauges::start(year, &mut tasks);
        Self { began: Instant::now(), traffic, gauges, tasks }
    }

    /// Checks the traffic after a step, and waits until the next one is due.
    pub async fn end_step(&mut self, year: &mut Year) {
        self.check_tasks();
        self.traffic.check(year).await;
        self.gauges.record_blocks(year.headers.take_times());
        if year.step.is_multiple_of(FAULTS_PER_HOUR) {
            // Porcupine's memory grows with the square of a history's length.
            let history = year.clients.take_history().await;
            println!("{}", year.check_history(&history).await);
        }
        let name = year.script.steps[year.step - 1].0.name;
        println!("{:6} s  fault {}, {name}: {}", self.began.elapsed().as_secs(), year.step, self.traffic);
        sleep_until(self.began + FAULT_INTERVAL * year.step as u32).await;
    }

    /// Stops the traffic, and reports every resource that keeps growing.
    pub async fn finish(mut self, year: &Year) {
        self.check_tasks();
        self.tasks.shutdown().await;
        year.scan_da().await;
        self.gauges.record_blocks(year.headers.take_times());
        self.gauges.check_growth(year);
    }

    fn check_tasks(&mut self) {
        if let Some(Err(error)) = self.tasks.try_join_next() {
            std::panic::resume_unwind(error.into_panic());
        }
    }
}

#[test]
fn an_endurance_run_has_one_fault_per_minute_and_every_kind() {
    let hour = script(1, 60);
    assert_eq!(hour.steps.len(), 60);
    assert!(FAULTS.iter().all(|fault| hour.has_step(fault)));
    assert_eq!(Script::parse(1, &hour.to_string()).to_string(), hour.to_string());
}
