//! Runs the themed histories. Each theme gets the same CPU time, after its seeds from `tests/seeds.txt`.

use std::time::Duration;

use parking_lot::Mutex;
use sim::history::Coverage;
use sim::themes::Theme;
use sim::{is_sampling, listed, listed_seeds, sample};

const SHARE: Duration = Duration::from_secs(30);

/// Runs a theme's share of seeds. One that is listed as `known/THEME` must still fail.
fn run(theme: Theme) -> Coverage {
    let coverage = Mutex::new(Coverage::default());
    let known = listed(&format!("known/{theme}"));
    for seed in &known {
        let report = theme.history(*seed).run();
        assert!(report.broken.is_some(), "seed {seed} passes: list it as `{theme}` in tests/seeds.txt");
    }
    listed_seeds(&theme.to_string(), sample(theme.seeds_in(SHARE)), |seed| {
        if !known.contains(&seed) {
            let report = theme.history(seed).run();
            assert!(report.broken.is_none(), "`{}` fails:\n{report}", theme.replay_command(seed));
            coverage.lock().merge(&report.coverage);
        }
    });
    coverage.into_inner()
}

/// Returns whether a theme runs its whole share of seeds.
fn is_whole_share() -> bool {
    !is_sampling() && ["BATON_SEED", "BATON_SEEDS"].iter().all(|name| std::env::var_os(name).is_none())
}

#[test]
fn faulty_da_nodes_and_old_disks_break_no_promise() {
    run(Theme::Da);
}

#[test]
fn hiccups_of_da_cost_one_wait_and_no_second_fee() {
    run(Theme::Posting);
}

#[test]
fn the_chain_recovers_beside_a_sick_minority() {
    run(Theme::Sick);
}

#[test]
fn with_a_spare_the_chain_then_survives_another_loss() {
    run(Theme::Spare);
}

#[test]
fn an_overloaded_cluster_keeps_its_leader_and_its_voters() {
    run(Theme::Overload);
}

#[test]
fn random_faults_leave_an_archive_that_restores() {
    run(Theme::Archive);
}

#[test]
fn blocks_follow_da_through_floods_and_failovers() {
    run(Theme::Flood);
}

#[test]
fn a_lazy_chain_keeps_its_promises_under_random_faults() {
    run(Theme::Lazy);
}

#[test]
fn a_majority_that_could_serve_does() {
    run(Theme::Lasting);
}

#[test]
fn the_floor_strands_no_member_and_keeps_rising() {
    run(Theme::Floor);
}

#[test]
fn finality_survives_lost_and_pruned_blobs() {
    run(Theme::Forgetful);
}

#[test]
fn overlapping_requests_keep_their_promises() {
    run(Theme::Busy);
}

#[test]
fn clients_are_served_while_ports_are_closed() {
    run(Theme::Firewall);
}

#[test]
fn a_wrong_minority_neither_decides_nor_stops_the_chain() {
    run(Theme::Roots);
}

#[test]
fn all_nodes_bar_the_same_senders_and_apply_the_same_changes() {
    run(Theme::Exploit);
}

#[test]
fn every_good_verdict_is_given_and_proves_true() {
    let missing = run(Theme::Verdicts).missing_verdicts();
    assert!(missing.is_empty() || !is_whole_share(), "no history acted on {missing:?}");
}

#[test]
fn the_chain_survives_every_reply_of_engines_and_da() {
    let missing = run(Theme::Replies).missing_replies();
    assert!(missing.is_empty() || !is_whole_share(), "no history had {missing:?}");
}

#[test]
fn an_upgrade_keeps_its_way_back_and_its_facts() {
    run(Theme::Upgrade);
}

#[test]
fn a_seed_repeats_its_run() {
    for theme in [Theme::Da, Theme::Lasting] {
        for seed in 0..3 {
            assert_eq!(theme.history(seed).run(), theme.history(seed).run());
        }
    }
}

#[test]
fn the_default_batch_has_every_theme_and_lists_of_deeds() {
    let drawn: Vec<_> = (0..1_000).map(Theme::mixed).collect();
    assert!(drawn.contains(&None));
    for theme in Theme::ALL {
        assert!(drawn.contains(&Some(*theme)), "{theme}");
        assert_eq!(theme.to_string().parse(), Ok(*theme));
    }
}

#[cfg(feature = "mutations")]
#[test]
fn shrinking_keeps_only_the_fault_that_matters() {
    use baton_messages::mutation::{Mutation, plant};
    plant(Some(Mutation::ResumeUnchecked));
    let (shortest, report) = (0..100).find_map(|seed| Theme::Da.history(seed).shrink(|_| {})).unwrap();
    assert!(!shortest.omitted.is_empty());
    assert!(matches!(&report.faults[..], [fault] if fault.text.contains("paused copy")), "{report}");
    assert_eq!(shortest.run(), report);
    plant(None);
}
