//! Histories in which a minority of the engines computes a wrong state, while a member crashes or the lead moves.
//!
//! - **P17.** No committed header has a wrong root, and a member in a dispute answers no read. The cluster's checks
//!   verify both.
//! - The chain continues. It needs an operator only for a lasting tie of two engines.
//! - A member repairs itself unless its fault lasts. It then reports `wrong_root`, and does not lead.
//!
//! A leader without a second working engine continues unchecked. So each round begins with a healthy cluster, and
//! keeps a sound engine running.

mod site;

use std::time::Duration;

use baton_messages::reason::Kind;
use baton_storage::memory::Keep;

pub use self::site::{App, Site};
use super::firewall::Voters;
use crate::history::faults::{Faults, variant_name};
use crate::history::{SeededRng, background};
use crate::{ClusterPlan, RootFault, Sources};

/// Time that a wrong root may cost the chain, after the other faults have ended.
const MAX_GAP: Duration = Duration::from_secs(5);

/// A further fault, which strikes during the dispute.
#[derive(Clone, Copy, Debug)]
enum Disturbance {
    Crash(usize, Keep),
    Isolation(usize),
    /// All links are cut. The same member may lead afterwards.
    Apart,
    Transfer(usize),
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x0072_6f6f_7473);
    let voters = rng.pick(&[Voters::Three, Voters::Three, Voters::Five, Voters::Witness, Voters::Record]);
    let app = if seed % 3 == 2 { App::Ethereum } else { App::KeyValue };
    // With snapshots, the engine's state is in the node's store, and a power cut can take it back.
    let snapshots_every = faults.vary(Duration::ZERO, "state snapshots", &[3, 20]);
    let plan = ClusterPlan { snapshots_every, fsync: Duration::from_millis(2), ..ClusterPlan::recommended() };
    let mut site = Site::start_with(seed, voters, app, background::with_extremes(plan, faults));
    background::worsen_network(&mut site.cluster, seed, faults);
    site.cluster.add_full(Sources { peers: false, da: true }, false);
    site.cluster.start_full();
    // Consecutive seeds of an app begin with different faults.
    for fault in [RootFault::ALL[(seed / 3 % 3) as usize], rng.pick(&RootFault::ALL)] {
        play_round(&mut site, fault, &mut SeededRng::new(rng.below(u64::MAX)), faults);
    }
    let goal = site.cluster.highest_tip();
    site.until("L1: the full node follows", |site| site.cluster.full_is_level(goal));
    site.finish();
}

fn play_round(site: &mut Site, fault: RootFault, rng: &mut SeededRng, faults: &mut Faults) {
    let leader = site.await_health();
    let mut engines = site.engines();
    let is_leader_wrong = fault == RootFault::WhileBuilding || rng.percent(70);
    engines.sort_by_key(|index| (*index == leader) != is_leader_wrong);
    let count = if engines.len() == 5 && rng.percent(60) { 2 } else { 1 };
    let (victims, sound) = engines.split_at(count);
    let name = format!("wrong root {}", variant_name(&fault));
    if !faults.inject(site.cluster.elapsed(), &name, format!("{victims:?}, with n{leader} as leader")) {
        return;
    }
    if rng.percent(50) && faults.inject(site.cluster.elapsed(), "late reports", format!("{sound:?}")) {
        site.delay_reports(sound);
    }
    site.strike(victims, fault);

    let delay = Duration::from_millis(if rng.percent(50) { rng.below(10) } else { rng.below(600) });
    let duration = Duration::from_millis(rng.pick(&[20, 400, 1_500, 3_000]));
    let disturbance = draw_disturbance(site, victims, sound, rng);
    site.pass(delay);
    let detail = format!("{disturbance:?} for {duration:?}");
    if rng.percent(75) && faults.inject(site.cluster.elapsed(), &variant_name(&disturbance), detail) {
        disturb(site, disturbance, duration);
    }

    let goal = site.cluster.highest_tip().0 + 5;
    if let (RootFault::Lasting, &[right]) = (fault, sound) {
        // A crash may have ended the tie, because ballots are not stored.
        site.within(MAX_GAP, "P17: neither blocks nor a tie", |site| {
            site.cluster.highest_tip().0 >= goal || site.has(right, Kind::RootTie)
        });
        site.trust_if_tied(right);
    }
    site.within(MAX_GAP, "P17: the chain does not continue", |site| site.cluster.highest_tip().0 >= goal);
    for victim in victims {
        if fault == RootFault::Lasting {
            site.within(MAX_GAP, "P17: a wrong member is not named", |site| {
                site.has(*victim, Kind::WrongRoot)
            });
            site.require_outvoted(*victim);
            site.repair(*victim);
        } else {
            site.cluster.script(*victim).miscalculate(None);
        }
    }
    site.await_health();
}

fn draw_disturbance(site: &Site, victims: &[usize], sound: &[usize], rng: &mut SeededRng) -> Disturbance {
    let keep = rng.pick(&[Keep::All, Keep::None]);
    if let [right] = sound {
        let others: Vec<usize> = site.cluster.up().filter(|index| index != right).collect();
        return match rng.below(3) {
            0 => Disturbance::Transfer(rng.pick(&[*right, victims[0]])),
            _ => Disturbance::Crash(rng.pick(&others), keep),
        };
    }
    let target = if rng.percent(50) { rng.pick(victims) } else { rng.pick(sound) };
    match rng.below(6) {
        0 => Disturbance::Transfer(target),
        1 => Disturbance::Isolation(target),
        2 => Disturbance::Apart,
        _ => Disturbance::Crash(target, keep),
    }
}

fn disturb(site: &mut Site, disturbance: Disturbance, duration: Duration) {
    match disturbance {
        Disturbance::Crash(index, keep) => site.cluster.crash(index, keep),
        Disturbance::Isolation(index) => site.cluster.partition(&[index]),
        Disturbance::Apart => (0..site.cluster.len()).for_each(|index| site.cluster.partition(&[index])),
        Disturbance::Transfer(to) => {
            if let Some(leader) = site.cluster.leader().filter(|leader| *leader != to) {
                drop(site.cluster.begin_transfer(leader, to));
            }
        }
    }
    site.pass(duration);
    site.cluster.heal();
    if let Disturbance::Crash(index, _) = disturbance {
        site.cluster.restart(index);
    }
}
