//! Starts an openraft instance on the open store.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::raft::{Applied, BlocksApplied};
use baton_messages::types::MemberId;
use openraft::{SnapshotPolicy, StepDownPolicy};
use tracing::debug;

use super::joining;
use super::network::Network;
use super::{Bootstrap, Config, Error, Openraft};
use crate::consensus::members::shared::ClusterState;
use crate::consensus::members::voter::MAX_ENTRIES;

/// Waits until the previous instance's state machine has been dropped.
///
/// The old state machine may still be applying entries. The wait keeps a new state machine from applying the
/// same entries a second time.
pub(crate) async fn released(machine: &Arc<()>) {
    // Once the state machine has dropped its reference, only two remain: the caller's and the actor's.
    while Arc::strong_count(machine) > 2 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Starts openraft on the store.
///
/// A standalone node without a membership forms a single-node cluster here. A node with peers forms or joins
/// a cluster later, in `joining`.
pub(crate) async fn open(
    config: Config,
    (applied, records): (Vec<Recipient<Applied>>, Vec<Recipient<BlocksApplied>>),
    shared: Arc<ClusterState>,
    network: Network,
    machine: Arc<()>,
) -> Result<Openraft, Error> {
    released(&machine).await;
    let id = MemberId::of(config.member.storage);
    let settings = settings(&config).map_err(|error| Error::Start(error.to_string()))?;
    let log = shared.store.log();
    let state_machine = shared.store.state_machine(Box::new(move |event| {
        // The state machine owns this closure. Capturing the `machine` token here ties the token to the state
        // machine's lifetime, so `released` can detect when the state machine is dropped.
        let _alive = &machine;
        for link in &applied {
            link.do_send(Applied { tip: event.tip });
        }
        if !event.blocks.is_empty() {
            for link in &records {
                if link.try_send(BlocksApplied { blocks: event.blocks.clone() }).is_err() {
                    debug!(tip = event.tip.height.0, "the journal is busy: it skips these blocks");
                }
            }
        }
    }));
    let raft = Openraft::new(id, settings, network, log, state_machine)
        .await
        .map_err(|error| Error::Start(error.to_string()))?;
    let initialised = raft.is_initialized().await.map_err(|error| Error::Start(error.to_string()))?;
    // A store that was created before cluster ids were introduced has a membership but no cluster id. Such a
    // store gets an id below. Check the membership too, because a new node that has only voted also lacks an
    // id. That new node has no membership yet. It receives the id and the membership from its leader.
    let legacy = shared.reader().is_sole_voter() && shared.store.cluster().is_none();
    // If a leader has already added this node to a cluster, the node must wait for that leader instead of
    // forming its own cluster. `joining` reports that the node is waiting.
    let given = shared.store.was_given().map_err(|error| Error::Start(error.to_string()))?;
    if legacy || (!initialised && !given && config.bootstrap == Bootstrap::Sole) {
        joining::initialise(&shared, &raft, config.fresh_cluster, [(id, config.member)].into())
            .await
            .map_err(Error::Start)?;
    }
    Ok(raft)
}

fn settings(config: &Config) -> Result<Arc<openraft::Config>, openraft::ConfigError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let settings = openraft::Config {
        cluster_name: "baton".to_owned(),
        heartbeat_interval: millis(config.heartbeat_interval),
        election_timeout_min: millis(config.election_timeout_min),
        election_timeout_max: millis(config.election_timeout_max),
        install_snapshot_timeout: millis(config.question_within),
        max_payload_entries: MAX_ENTRIES,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_after),
        // The `retention` module decides when to purge the log.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A restarted leader must win a new election, because the cluster may have changed while it was down.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // Baton transfers leadership before it removes a leader, so openraft never needs to make a leader
        // step down.
        removed_leader_step_down: StepDownPolicy::Never,
        ..openraft::Config::default()
    };
    Ok(Arc::new(settings.validate()?))
}
