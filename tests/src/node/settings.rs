//! The settings of a simulated node. They go through the binary's own derivation ([`Options`]).

use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Batching;
use baton_actors::execution::driver;
use baton_actors::leadership::supervisor::peers::Times;
use baton_actors::production::executor;
use baton_messages::types::{DaHeight, Hash, Height, Member};
use baton_storage::Store;
use baton_wiring::options::{Identity, Options};
use baton_wiring::wiring::Settings;
use uuid::Uuid;

use super::{Plan, QUEUE_BYTES, QUEUE_TXS, REPLAY_WINDOW};

/// Returns a member's built-in values, with times and sizes that suit a run of seconds.
#[must_use]
pub fn recommended() -> Options {
    Options {
        has_consistent_reads: true,
        trusted_tip: String::new(),
        times: Times::default(),
        snapshot_threshold: 50,
        trailing_logs: 20,
        block_time: Duration::from_millis(100),
        lazy_mode: false,
        lazy_block_interval: Duration::from_secs(10),
        max_block_bytes: 10_000,
        max_pending: 100,
        max_unsigned: executor::MAX_UNSIGNED,
        data_key_from: None,
        keep_blocks: None,
        prunes_headers: false,
        call_timeout: Duration::from_secs(2),
        scrape_interval: None,
        queue_txs: QUEUE_TXS,
        queue_bytes: QUEUE_BYTES,
        max_tx_bytes: 9_900,
        max_waiting: 1_000,
        longest_wait: Duration::from_secs(60),
        replay_window: REPLAY_WINDOW,
        namespace: "headers".to_owned(),
        data_namespace: "data".to_owned(),
        forced_namespace: None,
        da_block_time: Duration::from_millis(200),
        da_request_timeout: Duration::from_secs(2),
        da_start_height: DaHeight(0),
        mempool_ttl: 0,
        max_blob_bytes: 20_000,
        batching: Batching::default(),
    }
}

pub(super) fn options(plan: &Plan) -> Options {
    Options {
        snapshot_threshold: plan.snapshot_after,
        trailing_logs: plan.keep_entries,
        block_time: plan.block_time,
        lazy_mode: plan.lazy,
        max_pending: plan.max_da_backlog,
        data_key_from: plan.machine.keys.plan().data_key_from.map(Height),
        keep_blocks: plan.keep_blocks,
        prunes_headers: plan.machine.prunes_headers(),
        scrape_interval: plan.pool.then_some(Duration::from_millis(100)),
        queue_txs: plan.queue_txs,
        replay_window: plan.replay_window,
        forced_namespace: plan.forced.then(|| "forced".to_owned()),
        ..recommended()
    }
}

pub(super) fn derive(options: &Options, plan: &Plan, store: &Store) -> Settings {
    let identity = store.identity();
    let alone = || Member { name: "one".to_owned(), storage: identity.storage, ..Member::default() };
    let mut settings = options.settings(Identity {
        genesis: &plan.machine.genesis,
        signer: plan.machine.own_signer(),
        member: Member { witness: plan.witness, ..plan.member.clone().unwrap_or_else(alone) },
        bootstrap: plan.bootstrap.clone(),
        fresh_cluster: Uuid::from_u64_pair(identity.storage.as_u64_pair().0, 1 + identity.boot),
    });
    scale_down(&mut settings, options);
    if plan.witness {
        // A witness uses none of the settings that members compare, so its hash differs from theirs.
        settings.supervisor.settings.hash = Hash::of(b"no settings");
    }
    settings.p2p = plan.peering.as_ref().map(|peering| peering.config(plan.machine.own_signer()));
    settings.snapshots = plan.snapshots_every.map(|every| driver::snapshots::Config {
        min_gain: every,
        reply_within: settings.syncer.reply_within,
        look_every: Duration::from_secs(1),
        attempts: 5,
        together: 1,
    });
    settings
}

/// Replaces the derived timeouts and limits that do not suit twenty seconds of faults. Histories of the kind
/// `lasting` run without this.
fn scale_down(settings: &mut Settings, options: &Options) {
    let reply_within = Duration::from_secs(5);
    let retry_after = Duration::from_millis(100);

    settings.raft.keep_bytes = 1 << 20;
    settings.raft.question_within = Duration::from_secs(2);
    settings.raft.reopen_after = retry_after;
    settings.raft.longest_pause = Duration::from_secs(2);
    settings.sequencer.quorum_within = Duration::from_millis(1_500);
    settings.syncer.reply_within = reply_within;
    settings.syncer.retry_after = retry_after;
    settings.supervisor.stalled_after = options.block_time * 50;
    settings.supervisor.da_limit = options.da_block_time * 25;

    // The executor often stops waiting for a proposal while it still has its grant. The checks verify that it then
    // proposes no second block for that height (A6).
    settings.executor.reply_within = Duration::from_secs(2);
    settings.executor.retry_after = retry_after;
    settings.executor.record_signature_after = options.block_time * 3;
    settings.executor.signs_ahead = false;

    // The fake DA layer makes no blocks by itself, so waits for them are short.
    settings.da.block_time = Duration::ZERO;
    settings.da_submitter.da_block_time = Duration::from_millis(50);
    settings.da_submitter.pool_blocks = 2;
    settings.da_submitter.batching = options.batching;
    settings.da_submitter.max_blobs = 16;
    settings.da_submitter.submit_within = Duration::from_secs(3);
    settings.da_submitter.reply_within = reply_within;

    if let Some(reaper) = &mut settings.reaper {
        reaper.longest_pause = Duration::from_secs(2);
        reaper.reply_within = reply_within;
        reaper.max_bytes = 20_000;
    }
    if let Some(inbox) = &mut settings.inbox {
        inbox.max_tx_bytes = 15_000;
        inbox.max_bytes = 40_000;
        inbox.max_txs = 1_000;
        inbox.reply_within = reply_within;
    }
}
