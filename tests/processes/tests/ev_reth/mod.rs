//! Tests with the real ev-reth, which `BATON_EV_RETH` names. Each runs in a network namespace that has only loopback.

mod amsterdam;
mod dialect;
mod extensions;
pub mod unreadable;

use std::path::PathBuf;

use baton_evm_engine::remote::Dialect;
use sim::process::{Apart, EvNode, Geth};

use super::engine_api::{Client, kill_leaders, makes_the_blocks_of_the_built_in_evm};

const EV_RETH: (&str, &str) = ("BATON_EV_RETH", "ev-reth");

/// Returns ev-reth inside the namespace. `None` means that the test has passed or was skipped.
fn ev_reth(test: &str, more: &[(&str, &str)]) -> Option<Client> {
    let apart = Apart::offline(&format!("ev_reth::{test}"), &[&[EV_RETH], more].concat());
    std::env::var_os(EV_RETH.0).filter(|_| apart == Apart::Inside).map(PathBuf::from).map(Client::EvReth)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_reth_executes_rolls_back_and_replays() {
    if let Some(client) = ev_reth("ev_reth_executes_rolls_back_and_replays", &[]) {
        makes_the_blocks_of_the_built_in_evm(&client, Dialect::Evolve).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_are_killed_with_their_ev_reth() {
    if let Some(client) = ev_reth("leaders_are_killed_with_their_ev_reth", &[]) {
        kill_leaders(&client, 2).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ev_node_chain_is_taken_over_with_its_ev_reth() {
    let test = "an_ev_node_chain_is_taken_over_with_its_ev_reth";
    if let Some(client) = ev_reth(test, &[("BATON_EVNODE_EVM", "ev-node-evm")]) {
        super::import::follow_and_take_over(&EvNode::evm_program().expect("it is named"), &client).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_reth_speaks_the_dialect() {
    if let Some(client) = ev_reth("ev_reth_speaks_the_dialect", &[]) {
        check_dialect(&client).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stand_in_speaks_ev_reths_dialect() {
    match Geth::program() {
        Some(program) => check_dialect(&Client::Geth(program)).await,
        None => sim::skip("the_stand_in_speaks_ev_reths_dialect", "geth", "BATON_GETH does not name geth"),
    }
}

async fn check_dialect(client: &Client) {
    dialect::check(client).await;
    unreadable::check(client).await;
}
