//! Runs the trials of `tests/hosts/scripts.sh`.

use sim::process::{Apart, Haproxy};
use sim::skip;

use super::{ROOT, Stage};

fn trial(test: &str, stage: fn() -> Stage, command: &str) {
    if Apart::of(&format!("production::scripts::{test}")) == Apart::Done {
        return;
    }
    let stage = stage();
    stage.write("after.sh", &format!(". '{ROOT}/tests/hosts/scripts.sh'\n{command}"));
    // The guide only provides its three hosts.
    println!("{}", stage.follow("cluster-plan.md", "Three hosts"));
}

#[test]
fn an_upgrade_shows_its_changes_or_changes_nothing() {
    trial("an_upgrade_shows_its_changes_or_changes_nothing", Stage::new, "upgrades");
}

#[test]
fn a_plan_schedules_forks_and_restarts_only_for_a_change() {
    trial("a_plan_schedules_forks_and_restarts_only_for_a_change", Stage::new, "forks");
}

#[test]
fn a_program_that_fails_the_replay_reaches_no_host() {
    trial("a_program_that_fails_the_replay_reaches_no_host", Stage::new, "replays");
}

#[test]
fn drill_and_restore_agree_on_a_damaged_plan() {
    trial("drill_and_restore_agree_on_a_damaged_plan", Stage::new, "damaged_plans ${SEED:-0} 1");
}

#[test]
#[ignore = "takes several minutes"]
fn drill_and_restore_agree_on_every_damage() {
    trial(
        "drill_and_restore_agree_on_every_damage",
        Stage::real,
        "damaged_plans ${SEED:-$RANDOM} ${#harmful[@]}",
    );
}

#[test]
fn a_thief_who_signs_loses_key_users_and_new_homes() {
    let test = "a_thief_who_signs_loses_key_users_and_new_homes";
    if Haproxy::program().is_none() {
        return skip(test, "haproxy", "haproxy is not installed");
    }
    trial(test, Stage::new, "theft");
}

#[test]
#[ignore = "boots systemd"]
fn checks_have_the_units_variables_and_sandbox() {
    trial("checks_have_the_units_variables_and_sandbox", Stage::real, "real_units");
}

#[test]
#[ignore = "takes several minutes"]
fn celestia_accounts_outlive_every_script() {
    trial("celestia_accounts_outlive_every_script", Stage::new, "celestia_accounts");
}

#[test]
#[ignore = "takes two minutes"]
fn a_planned_chain_moves_to_another_namespace_and_network() {
    trial("a_planned_chain_moves_to_another_namespace_and_network", Stage::new, "moves");
}

#[test]
#[ignore = "takes several minutes, and needs haproxy"]
fn the_url_keeps_the_history_that_members_prune() {
    trial("the_url_keeps_the_history_that_members_prune", Stage::new, "pruned_members");
}

#[test]
#[ignore = "takes a minute"]
fn an_empty_treasury_does_not_stop_a_rotation() {
    trial("an_empty_treasury_does_not_stop_a_rotation", Stage::new, "empty_treasury");
}
