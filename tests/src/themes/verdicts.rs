//! Histories in which an operator acts on each good verdict (`history/verdicts.rs`), as soon as a member gives it.
//!
//! Each history begins with a rolling restart, whose first member returns far behind. Further rounds ask for one verdict
//! while one voter is in trouble.
//!
//! - **P14.** The action has the effect that the verdict has promised (`acts.rs`).
//! - **L1.** A verdict that is withheld is given once the trouble has ended.

mod acts;
mod site;

use std::time::Duration;

use baton_storage::memory::Keep;

use self::site::{Site, Trouble};
use super::firewall::Voters;
use crate::history::faults::{Faults, variant_name};
use crate::history::{SeededRng, Verdict};

const ROUNDS: u64 = 2;
const VOTERS: [Voters; 6] =
    [Voters::Three, Voters::Three, Voters::Three, Voters::Five, Voters::Witness, Voters::Record];
const TROUBLES: [Trouble; 6] = [
    Trouble::FarBehind,
    Trouble::FarBehind,
    Trouble::Down,
    Trouble::Isolated,
    Trouble::HungDisk,
    Trouble::NoEngine,
];

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x7665_7264_6963_7473);
    // With a short log, a member that is far behind gets a Raft snapshot, and lacks blocks instead of entries.
    let has_short_log = rng.percent(25) && faults.inject(Duration::ZERO, "few log entries", "the default");
    let mut site = Site::start(seed, rng.pick(&VOTERS), has_short_log);
    restart_all(&mut site, rng, faults);
    for round in 0..ROUNDS {
        // Consecutive seeds cover all verdicts.
        let number = usize::try_from(seed.wrapping_mul(ROUNDS) + round).unwrap_or_default();
        let verdict = Verdict::ALL[number % Verdict::ALL.len()];
        let (trouble, sick) = (rng.pick(&TROUBLES), rng.pick(&site.members));
        let lasts = Duration::from_millis(rng.between(500, 4_000));
        let mut choices = SeededRng::new(rng.below(u64::MAX));
        let detail = format!("n{sick} of {:?}, before {verdict:?}", site.voters);
        if faults.inject(site.cluster.elapsed(), &variant_name(&trouble), detail) {
            site.afflict(sick, trouble, lasts);
        }
        site.act_on(verdict, &mut choices);
        faults.coverage.confirmed(verdict);
        site.recover();
    }
    site.cluster.settle();
}

/// Restarts the members one by one, and waits only for "can stop", as the Helm chart does.
fn restart_all(site: &mut Site, rng: &mut SeededRng, faults: &mut Faults) {
    let mut members = site.members.clone();
    members.sort_by_cached_key(|_| rng.below(100));
    let lasts = Duration::from_millis(rng.between(500, 12_000));
    // Five voters would not miss the one that is behind.
    if site.voters == Voters::Five
        && let Some(lost) = members.pop()
        && faults.inject(site.cluster.elapsed(), "lost voter", format!("n{lost}"))
    {
        site.cluster.crash(lost, Keep::None);
        site.settle();
    }
    for (position, index) in members.into_iter().enumerate() {
        site.stop_when_allowed(index, rng);
        faults.coverage.confirmed(Verdict::CanStop);
        let detail = format!("n{index} of {:?}, in a rolling restart", site.voters);
        if position == 0 && faults.inject(site.cluster.elapsed(), "far behind", detail) {
            site.return_far_behind(index, lasts);
        } else {
            site.cluster.restart(index);
        }
    }
    site.recover();
}
