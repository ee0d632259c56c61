//! Setups for a core actor outside a node. Optional parts are absent, and probes stand in for the other actors.

use std::sync::Arc;

use baton_actors::availability::da_submitter;
use baton_actors::execution::syncer;
use baton_actors::production::executor;
use baton_actors::retention::keeping::Retention;
use baton_actors::support::patience::Patience;
use baton_messages::chain::Signer;
use baton_messages::clock::CheckClock;
use baton_messages::da::MempoolWaitChanged;
use baton_messages::settings::Rules;
use baton_ports::world::World;
use baton_storage::Reader;

use crate::probe;

/// Returns the setup of an executor whose clock passes every check.
#[must_use]
pub fn executor(
    config: executor::Config,
    links: executor::Links,
    world: World,
    reader: Reader,
    signer: Signer,
) -> executor::Setup {
    executor::Setup {
        config,
        links,
        metrics: executor::Metrics::default(),
        world,
        reader,
        signer,
        check_clock: probe(|_: &CheckClock| ()).0,
        confirm_root: None,
        check_backlog: None,
        da_limit: None,
        disk_budget: None,
        info: None,
        patience: Patience::default(),
        key_limits: executor::KeyLimits::default(),
        rules: Arc::default(),
    }
}

/// Returns the setup of a DA submitter for a layer without a mempool.
#[must_use]
pub fn da_submitter(
    config: da_submitter::Config,
    links: da_submitter::Links,
    world: World,
    reader: Reader,
) -> da_submitter::Setup {
    da_submitter::Setup {
        config,
        links,
        metrics: da_submitter::Metrics::default(),
        world,
        reader,
        patience: Patience::default(),
        mempool: None,
        submit_until: None,
        tracking: None,
        fee_metrics: da_submitter::fees::Metrics::default(),
        wait_changed: probe(|_: &MempoolWaitChanged| ()).0,
        da_limit: None,
    }
}

/// Returns the setup of a member's syncer that keeps all blocks.
#[must_use]
pub fn syncer(config: syncer::Config, links: syncer::Links, reader: Reader) -> syncer::Setup {
    syncer::Setup {
        config,
        links,
        metrics: syncer::Metrics::default(),
        reader,
        rules: Rules::default(),
        patience: Patience::default(),
        retention: Retention::default(),
    }
}
