//! Tests the sequencer's queue, replay window, forwarding and shutdown on an in-memory store.

use baton_actors::production::sequencer::{self, Sequencer};
use baton_messages::command::QueueEntry;
use baton_messages::sequencer::{FindTxs, HoldTxs, PostEach, QueueChanged};
use baton_messages::supervisor::Shutdown;

use super::*;

fn start(stage: &Stage, config: sequencer::Config) -> Addr<Sequencer> {
    start_linked(stage, config, sequencer::Links::default())
}

fn start_linked(stage: &Stage, config: sequencer::Config, links: sequencer::Links) -> Addr<Sequencer> {
    let (metrics, reader, store) = (sequencer::Metrics::default(), stage.reader(), stage.store.queue());
    Sequencer::new(config, links, metrics, &world(), reader, store).start()
}

fn small() -> sequencer::Config {
    sequencer::Config {
        max_txs: 3,
        max_bytes: 1_000,
        max_tx_bytes: 20,
        replay_window: 4,
        max_waiting: 2,
        longest_wait: REPLY,
        ..sequencer::Config::default()
    }
}

async fn submit(to: &Addr<Sequencer>, texts: &[&str]) -> Result<Vec<Receipt>, SubmitError> {
    to.send(SubmitTxs { txs: texts.iter().map(|text| tx(text)).collect() }).await.expect("alive")
}

async fn batch(from: &Addr<Sequencer>, height: u64) -> Batch {
    from.send(NextBatch { height: Height(height), max_bytes: 1_000 }).await.expect("alive")
}

/// Commits a block with these transactions, and notifies the sequencer.
async fn commit(stage: &Stage, to: &Addr<Sequencer>, texts: &[&str]) -> Arc<Block> {
    let block = stage.next_block(&root_of(stage.tip().height), texts);
    let tip = stage.committed(&block).tip;
    to.send(Applied { tip }).await.expect("alive");
    block
}

#[test]
fn what_is_accepted_is_durable_when_the_answer_comes() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        // The crash below drops all unsynced writes. The transactions therefore survive only if the sequencer
        // synced them before it replied.
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        stage.machine.disk.crash(Keep::None);
        let queued = stage.machine.open().queue().load().expect("readable");
        let queued: Vec<Tx> = queued.into_iter().map(|(_, tx)| tx).collect();
        assert_eq!(queued, [tx("a=1"), tx("b=1")], "P3: accepted and lost");
    });
}

#[test]
fn batched_posts_share_one_sync_but_get_separate_results() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, sequencer::Config { max_waiting: 10, ..small() });
        let posts = ["a=1", "", "b=1", "a=1", "c=1"].map(|text| PostTxs { txs: vec![tx(text)], since: None });
        let syncs = stage.machine.disk.syncs();
        let results = sequencer.send(PostEach(posts.into())).await.expect("alive");
        let results: Vec<_> = results.into_iter().map(|posted| Ok(posted?.receipts)).collect();
        let queued = |text| Ok(vec![Receipt::Queued(tx(text).hash())]);
        let full = Err(SubmitError::QueueFull { txs: 3, bytes: 9 });
        assert_eq!(results, [queued("a=1"), Err(SubmitError::Empty), queued("b=1"), queued("a=1"), full]);
        assert_eq!(stage.machine.disk.syncs() - syncs, 1);
        stage.machine.disk.crash(Keep::None);
        assert_eq!(stage.machine.open().queue().load(), Ok(vec![(0, tx("a=1")), (1, tx("b=1"))]), "P3");
    });
}

#[test]
fn startup_skips_blocks_that_a_full_replay_window_has_evicted() {
    sim_run(1, || async {
        let (stage, config) = (Stage::new(), sequencer::Config { replay_window: 100, ..small() });
        let sequencer = start(&stage, config.clone());
        let mut first = None;
        for block in 0..3 {
            let texts: Vec<String> =
                (0..sequencer::window::MAX_TXS * 2 / 5).map(|tx| format!("{block}={tx}")).collect();
            let block =
                commit(&stage, &sequencer, &texts.iter().map(String::as_str).collect::<Vec<_>>()).await;
            first.get_or_insert(block.hash());
        }
        let find = || FindTxs(["0=7", "1=7", "2=7"].map(|text| tx(text).hash()).into());
        let before = sequencer.send(find()).await.expect("alive");
        assert_eq!((before.window, before.seen), (Height(2), Height(3)));

        stage.machine.disk.crash(Keep::All);
        let body = [&1_u64.to_be_bytes()[..], &first.expect("three blocks").0].concat();
        stage.machine.disk.damage_record(baton_storage::backend::Family::Bodies, body);
        let store = stage.machine.open();
        let (links, metrics) = Default::default();
        let again = Sequencer::new(config, links, metrics, &world(), store.reader(), store.queue()).start();
        pass(10).await;
        assert_eq!(again.send(find()).await.expect("alive"), before);
        assert!(store.reader().block(Height(1)).is_err(), "reading the first block would have failed");
    });
}

#[test]
fn a_replay_window_start_stored_for_another_chain_is_ignored() {
    let stage = Stage::new();
    let (ours, other) =
        (stage.next_block(&root_of(Height(0)), &["a=1"]), stage.next_block(&root_of(Height(0)), &[]));
    let queue = stage.store.queue();
    queue.note_window(Height(1), &ours);
    assert_eq!(queue.window_begin(), Ok(None), "the chain is shorter");
    stage.committed(&ours);
    assert_eq!(queue.window_begin(), Ok(Some(Height(1))));
    queue.note_window(Height(1), &other);
    assert_eq!(queue.window_begin(), Ok(None));
}

#[test]
fn a_node_that_waits_for_its_cluster_accepts_nothing() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, sequencer::Config { awaits_cluster: true, ..small() });
        let refused = submit(&sequencer, &["a=1"]).await.expect_err("nobody would take it");
        assert_eq!(refused, SubmitError::NotReady(sequencer::NO_CLUSTER.to_owned()));
        commit(&stage, &sequencer, &[]).await;
        submit(&sequencer, &["a=1"]).await.expect("it is a member now");
    });
}

#[test]
fn a_tx_is_refused_if_its_disk_write_fails() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        let fail = |_| EffectOutcome::Fail(baton_storage::backend::StoreError::Io("scripted".to_owned()));
        stage.machine.disk.set_hook(Some(Arc::new(fail)));
        let refused = submit(&sequencer, &["a=1"]).await.expect_err("not durable");
        assert!(matches!(&refused, SubmitError::NotReady(why) if why.contains("scripted")), "{refused}");
        assert_eq!(batch(&sequencer, 1).await.txs, []);
    });
}

#[test]
fn queue_order_survives_a_restart_and_reading_removes_nothing() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["b=1", "a=1"]).await.expect("accepted");
        submit(&sequencer, &["c=1"]).await.expect("accepted");
        let shown = batch(&sequencer, 1).await;
        assert_eq!(shown, Batch { txs: ["b=1", "a=1", "c=1"].map(tx).to_vec(), current: true });
        assert_eq!(batch(&sequencer, 1).await, shown, "B3: shown, not taken");
        let again = start(&stage, small());
        assert_eq!(batch(&again, 1).await, shown);
    });
}

#[test]
fn committed_txs_leave_the_queue_and_repeats_get_their_place() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        let block = commit(&stage, &sequencer, &["a=1"]).await;
        assert_eq!(batch(&sequencer, 2).await.txs, [tx("b=1")]);
        let receipts = submit(&sequencer, &["a=1", "b=1"]).await.expect("known");
        let Receipt::InChain(_, place) = receipts[0] else { panic!("P3: {receipts:?}") };
        assert_eq!((place.height, place.index, place.header_hash), (Height(1), 0, block.hash()));
        assert_eq!(receipts[1], Receipt::Queued(tx("b=1").hash()));
        assert_eq!(batch(&sequencer, 2).await.txs, [tx("b=1")], "a duplicate is not queued again");
        assert!(!batch(&sequencer, 3).await.current, "it has not seen height 2");
    });
}

#[test]
fn the_replay_window_is_the_same_after_a_restart() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(6);
        let sequencer = start(&stage, small());
        for height in 3..=6 {
            let receipts = submit(&sequencer, &[&format!("k{height}=v")]).await.expect("known");
            let in_chain = |place: &baton_messages::types::Place| place.height == Height(height);
            assert!(matches!(&receipts[..], [Receipt::InChain(_, place)] if in_chain(place)));
        }
        assert_eq!(batch(&sequencer, 7).await.txs, []);
    });
}

#[test]
fn a_raised_replay_window_begins_after_pruned_blocks() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(10);
        assert_eq!(stage.store.filler().prune(Height(2)).await, Ok(Height(2)));
        let sequencer = start(&stage, sequencer::Config { replay_window: 100, ..small() });
        assert!(batch(&sequencer, 11).await.current, "the next block can be built");
        let known = post(&sequencer, "k3=v", 2).await.expect("known");
        assert!(matches!(known.receipts[0], Receipt::InChain(_, place) if place.height == Height(3)));
        let too_old = SubmitError::TooOld { since: Height(1), window: Height(3) };
        assert_eq!(post(&sequencer, "k2=v", 1).await, Err(too_old), "P3: it is in a pruned block");
    });
}

#[test]
fn a_submission_is_refused_whole_if_any_tx_is_invalid_or_has_no_room() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        let full = submit(&sequencer, &["c=1", "d=1"]).await;
        assert_eq!(full, Err(SubmitError::QueueFull { txs: 2, bytes: 6 }));
        let large = submit(&sequencer, &["c=1", &"x".repeat(21)]).await;
        assert_eq!(large, Err(SubmitError::TooLarge { bytes: 21, limit: 20 }));
        assert_eq!(submit(&sequencer, &["c=1", ""]).await, Err(SubmitError::Empty));
        assert_eq!(batch(&sequencer, 1).await.txs.len(), 2, "all or nothing");
        submit(&sequencer, &["a=1", "b=1"]).await.expect("what is known needs no room");
        submit(&sequencer, &["c=1"]).await.expect("there is room for one");
    });
}

#[test]
fn a_dropped_tx_leaves_the_queue_and_waiters_get_the_reason() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        let hash = tx("a=1").hash();
        let waiting = sequencer.send(AwaitTx { hash, level: Level::Committed });
        let waiting = tokio::task::spawn_local(waiting);
        pass(1).await;
        let reason = "invalid".to_owned();
        sequencer.send(DropTxs { hashes: vec![hash], reason }).await.expect("alive");
        let reply = waiting.await.expect("answered").expect("alive");
        assert_eq!(reply, Err(AwaitError::Dropped("invalid".to_owned())));
        assert_eq!(batch(&sequencer, 1).await.txs, [tx("b=1")]);
        let again = start(&stage, small());
        assert_eq!(batch(&again, 1).await.txs, [tx("b=1")]);
    });
}

#[test]
fn held_transactions_are_kept_even_when_they_fill_the_queue() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        let all = ["a=1", "b=1", "c=1"];
        submit(&sequencer, &all).await.expect("accepted");
        sequencer.send(HoldTxs(all.iter().map(|text| tx(text).hash()).collect())).await.expect("alive");
        assert_eq!(batch(&sequencer, 1).await.txs, all.map(tx), "P3: accepted and dropped");
        assert!(matches!(submit(&sequencer, &["d=1"]).await, Err(SubmitError::QueueFull { .. })));
    });
}

#[test]
fn waiting_for_a_tx_executed_before_a_restart_uses_no_slot() {
    sim_run(1, || async {
        let stage = Stage::new();
        let first = start(&stage, small());
        submit(&first, &["a=1"]).await.expect("accepted");
        commit(&stage, &first, &["a=1"]).await;
        drop(first);
        let sequencer = start(&stage, small());
        submit(&sequencer, &["b=2"]).await.expect("accepted");
        let wait = |text: &str| AwaitTx { hash: tx(text).hash(), level: Level::Executed };
        let early = tokio::task::spawn_local(sequencer.send(wait("a=1")));
        let other = tokio::task::spawn_local(sequencer.send(wait("b=2")));
        pass(1).await;
        assert!(!early.is_finished(), "nobody has said where the engine is");
        assert_eq!(sequencer.send(wait("b=2")).await.expect("alive"), Err(AwaitError::TooMany(2)));
        let followed = ExecutionFollowed { height: Height(1), root: root_of(Height(1)) };
        sequencer.send(followed).await.expect("alive");
        let outcome = early.await.expect("done").expect("alive").expect("executed");
        assert_eq!((outcome.place.height, outcome.result), (Height(1), None));
        let another = tokio::task::spawn_local(sequencer.send(wait("b=2")));
        pass(1).await;
        let late = sequencer.send(wait("a=1")).await.expect("alive").expect("known, so it need not wait");
        assert_eq!(late.place.height, Height(1));
        assert!(!other.is_finished() && !another.is_finished());
    });
}

#[test]
fn waiting_clients_are_notified_of_commit_and_execution() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        let hash = tx("a=1").hash();
        let wait = |level| tokio::task::spawn_local(sequencer.send(AwaitTx { hash, level }));
        let (committed, executed) = (wait(Level::Committed), wait(Level::Executed));
        pass(1).await;
        let too_many = sequencer.send(AwaitTx { hash, level: Level::Executed }).await.expect("alive");
        assert_eq!(too_many, Err(AwaitError::TooMany(2)));
        let block = commit(&stage, &sequencer, &["a=1"]).await;
        let Outcome { place, result } = committed.await.expect("done").expect("alive").expect("committed");
        assert_eq!((place.height, result), (Height(1), None));
        assert!(!executed.is_finished(), "not executed yet");
        let results = Arc::new(vec![TxResult::Applied(Bytes::from_static(b"ok"))]);
        let (height, hash) = (block.height(), block.hash());
        let done = Executed { height, hash, root: root_of(height), results: results.clone() };
        sequencer.send(BlockExecuted(done)).await.expect("alive");
        let outcome = executed.await.expect("done").expect("alive").expect("executed");
        assert_eq!(outcome.result, Some(results[0].clone()));
        let unknown = AwaitTx { hash: Hash::of(b"?"), level: Level::Committed };
        assert_eq!(sequencer.send(unknown).await.expect("alive"), Err(AwaitError::Unknown));
    });
}

const LEADER: MemberId = MemberId(9);

async fn post(to: &Addr<Sequencer>, text: &str, since: u64) -> Result<Posted, SubmitError> {
    to.send(PostTxs { txs: vec![tx(text)], since: Some(Height(since)) }).await.expect("alive")
}

async fn forwarded(to: &Addr<Sequencer>, texts: &[&str], checked: u64) -> Result<Vec<Receipt>, ForwardError> {
    let txs = texts.iter().map(|text| tx(text)).collect();
    to.send(ForwardedTxs { from: MemberId(5), txs, checked: Height(checked) }).await.expect("alive")
}

/// Starts a follower's sequencer. The function `answer` produces the leader's replies to forwarded batches.
/// Returns the sequencer and a probe that records these batches.
fn follower(
    stage: &Stage,
    config: sequencer::Config,
    answer: impl FnMut(&ForwardTxs) -> Result<Vec<Receipt>, ForwardError> + 'static,
) -> (Addr<Sequencer>, Probe<ForwardTxs>) {
    let (forward, sent) = probe(answer);
    let follower = start_linked(
        stage,
        config,
        sequencer::Links { forward: Some(forward), ..sequencer::Links::default() },
    );
    (follower, sent)
}

fn takes(request: &ForwardTxs) -> Result<Vec<Receipt>, ForwardError> {
    Ok(request.txs.iter().map(|tx| Receipt::Queued(tx.hash())).collect())
}

fn led_by(to: &Addr<Sequencer>, term: u64, leader: Option<MemberId>) {
    to.do_send(LeadershipChanged { term: Term(term), role: Role::Follower, leader, handed_over: false });
}

fn texts(sent: &[ForwardTxs]) -> Vec<Vec<String>> {
    let text = |tx: &Tx| String::from_utf8(tx.0.to_vec()).expect("a text");
    sent.iter().map(|request| request.txs.iter().map(text).collect()).collect()
}

fn witness(stage: &Stage, forward: Option<actix::Recipient<ForwardTxs>>) -> Addr<Sequencer> {
    let host = sequencer::Host { is_witness: true, ..Default::default() };
    start_linked(stage, small(), sequencer::Links { forward, host, ..Default::default() })
}

#[test]
fn a_witness_leaves_forwarded_transactions_with_their_member() {
    sim_run(1, || async {
        let stage = Stage::new();
        let refused = forwarded(&witness(&stage, None), &["a=1"], 0).await;
        assert!(matches!(refused, Err(ForwardError::NoLeader(_))), "{refused:?}");
        assert_eq!(stage.store.queue().load(), Ok(vec![]));
    });
}

#[test]
fn a_witness_keeps_its_queue_only_until_a_leader_has_it() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.store.queue().append(vec![tx("a=1")], Height(0)).await.expect("stored");
        let mut refusal = Some(Err(ForwardError::Full));
        let (forward, sent) =
            probe(move |request: &ForwardTxs| refusal.take().unwrap_or_else(|| takes(request)));
        let witness = witness(&stage, Some(forward));
        led_by(&witness, 1, Some(LEADER));
        pass(10_000).await;
        assert_eq!(texts(&sent.take()), [["a=1"], ["a=1"]]);
        assert_eq!(stage.store.queue().load(), Ok(vec![]));
    });
}

#[test]
fn a_repeat_from_before_the_replay_window_is_refused() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        let since = post(&sequencer, "a=1", 0).await.expect("accepted").since;
        assert_eq!(since, Height(0));
        commit(&stage, &sequencer, &["a=1"]).await;
        stage.grow(3);
        let known = post(&sequencer, "a=1", 0).await.expect("known");
        let Receipt::InChain(_, place) = known.receipts[0] else { panic!("P3: it is in the window") };
        assert_eq!((place.height, known.since), (Height(1), Height(0)), "it is in a block after that");
        stage.grow(1);
        sequencer.send(Applied { tip: stage.tip() }).await.expect("alive");
        let refused = post(&sequencer, "a=1", since.0).await;
        let too_old = SubmitError::TooOld { since: Height(0), window: Height(2) };
        assert_eq!(refused, Err(too_old), "P3: nobody knows here any more, and it was in block 1");
        assert_eq!(post(&sequencer, "b=1", 0).await.expect_err("nor of this one"), refused.unwrap_err());
        let posted = post(&sequencer, "b=1", 1).await.expect("block 1 was looked at by its sender");
        assert_eq!(posted, Posted { receipts: vec![Receipt::Queued(tx("b=1").hash())], since: Height(5) });
        post(&sequencer, "b=1", 0).await.expect("what is queued is known, however old it is");
        post(&sequencer, "c=1", u64::MAX).await.expect("from a node that is ahead of this one");
        assert_eq!(batch(&sequencer, 6).await.txs, [tx("b=1"), tx("c=1")]);
        post(&sequencer, "d=1", 1).await.expect("the last one that fits");
        assert!(matches!(post(&sequencer, "e=1", 1).await, Err(SubmitError::QueueFull { .. })));
        assert!(
            matches!(post(&sequencer, "a=1", 0).await, Err(SubmitError::TooOld { .. })),
            "P3: not later either"
        );
        post(&sequencer, "b=1", 1).await.expect("P3: what is queued needs no room");
    });
}

/// A client posts a transaction that is already in a block, but the sequencer has not seen that block yet.
/// The sequencer writes the transaction to disk, and checks for duplicates again after the write. During the
/// slow write, the node applies more blocks than the replay window holds. The second check must still find
/// the duplicate.
#[test]
fn a_tx_committed_during_its_disk_write_is_not_queued_again() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        assert!(batch(&sequencer, 1).await.current);
        stage.committed(&stage.next_block(&root_of(Height(0)), &["a=1"]));
        let held: Arc<Mutex<Vec<SyncContinuation>>> = Arc::default();
        let hold = held.clone();
        stage.machine.disk.set_sync_wait(Some(Arc::new(move |go| {
            hold.lock().push(go);
            None
        })));
        let posted = sequencer.send(PostTxs { txs: vec![tx("a=1")], since: Some(Height(0)) });
        let posted = tokio::task::spawn_local(posted);
        pass(10).await;
        stage.grow(8);
        sequencer.send(Applied { tip: stage.tip() }).await.expect("alive");
        stage.machine.disk.set_sync_wait(None);
        held.lock().drain(..).for_each(|go| go());
        let posted = posted.await.expect("it ends").expect("alive").expect("known");
        assert!(matches!(posted.receipts[0], Receipt::InChain(..)), "P3: it would run twice: {posted:?}");
        pass(2_000).await;
        assert_eq!(batch(&sequencer, 10).await, Batch { txs: vec![], current: true });
    });
}

/// A transaction is in the replay window when a client posts it again. The post waits behind a slow disk
/// write. During that wait, the transaction leaves the window. The post must still count as a duplicate.
#[test]
fn a_tx_leaving_the_window_while_queued_for_disk_is_not_new() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        commit(&stage, &sequencer, &["a=1"]).await;
        stage.grow(3);
        sequencer.send(Applied { tip: stage.tip() }).await.expect("alive");
        let held: Arc<Mutex<Vec<SyncContinuation>>> = Arc::default();
        let hold = held.clone();
        stage.machine.disk.set_sync_wait(Some(Arc::new(move |go| {
            hold.lock().push(go);
            None
        })));
        let other = tokio::task::spawn_local(sequencer.send(SubmitTxs { txs: vec![tx("b=1")] }));
        pass(10).await;
        let posted = sequencer.send(PostTxs { txs: vec![tx("a=1")], since: Some(Height(1)) });
        let posted = tokio::task::spawn_local(posted);
        pass(10).await;
        stage.grow(1);
        sequencer.send(Applied { tip: stage.tip() }).await.expect("alive");
        stage.machine.disk.set_sync_wait(None);
        held.lock().drain(..).for_each(|go| go());
        other.await.expect("it ends").expect("alive").expect("accepted");
        let posted = posted.await.expect("it ends").expect("alive").expect("known");
        assert!(matches!(posted.receipts[0], Receipt::InChain(..)), "P3: it would run twice: {posted:?}");
        assert_eq!(batch(&sequencer, 6).await.txs, [tx("b=1")]);
    });
}

#[test]
fn a_queue_older_than_the_window_is_checked_before_it_is_used() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        drop(sequencer);
        pass(10).await;
        stage.committed(&stage.next_block(&root_of(Height(0)), &["a=1"]));
        stage.grow(8);
        let again = start(&stage, small());
        assert_eq!(batch(&again, 10).await, Batch { txs: vec![tx("b=1")], current: true }, "P3: run twice");
        assert_eq!(stage.store.queue().checked(), Ok(Some(Height(9))), "the next start begins here");
    });
}

#[test]
fn an_old_store_without_a_checked_height_keeps_its_queue() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(9);
        let backend = stage.store.backend();
        let mut batch_of_old = baton_storage::Batch::default();
        let value = baton_messages::codec::encode(&tx("a=1"));
        batch_of_old.put(baton_storage::Family::Queue, Bytes::copy_from_slice(&0u64.to_be_bytes()), value);
        backend.write(batch_of_old).expect("no hook");
        assert_eq!(stage.store.queue().checked(), Ok(None));
        let sequencer = start(&stage, small());
        assert_eq!(batch(&sequencer, 10).await, Batch { txs: vec![tx("a=1")], current: true });
    });
}

#[test]
fn a_follower_forwards_in_order_and_keeps_txs_until_committed() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(2);
        let (sequencer, sent) = follower(&stage, small(), takes);
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted without a leader");
        pass(10_000).await;
        assert_eq!(sent.count(), 0, "nobody leads");
        led_by(&sequencer, 1, Some(LEADER));
        pass(1).await;
        submit(&sequencer, &["c=1"]).await.expect("accepted");
        pass(1).await;
        let batches = sent.take();
        assert_eq!(texts(&batches), [vec!["a=1", "b=1"], vec!["c=1"]]);
        assert!(batches.iter().all(|batch| batch.checked == Height(2)), "it has looked at two blocks");
        let hash = tx("a=1").hash();
        let waiting = tokio::task::spawn_local(sequencer.send(AwaitTx { hash, level: Level::Committed }));
        assert_eq!(batch(&sequencer, 3).await.txs.len(), 3, "E23: it is kept");
        commit(&stage, &sequencer, &["a=1", "b=1", "c=1"]).await;
        let outcome = waiting.await.expect("done").expect("alive").expect("its own chain says so");
        assert_eq!(outcome.place.height, Height(3));
        pass(10_000).await;
        assert_eq!(sent.count(), 0, "and gone once a block holds it");
    });
}

#[test]
fn a_new_leader_gets_the_whole_queue_and_a_leader_forwards_none() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, sent) = follower(&stage, small(), takes);
        led_by(&sequencer, 1, Some(LEADER));
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        submit(&sequencer, &["b=1"]).await.expect("accepted");
        pass(1).await;
        assert_eq!(texts(&sent.take()), [["a=1"], ["b=1"]]);
        led_by(&sequencer, 2, None);
        pass(10_000).await;
        assert_eq!(sent.count(), 0);
        led_by(&sequencer, 2, Some(MemberId(8)));
        pass(1).await;
        assert_eq!(texts(&sent.take()), [["a=1", "b=1"]], "B6: at once, in order");
        let role = Role::Leader;
        sequencer.do_send(LeadershipChanged {
            term: Term(3),
            role,
            leader: Some(MemberId(1)),
            handed_over: false,
        });
        submit(&sequencer, &["c=1"]).await.expect("accepted");
        pass(10_000).await;
        assert_eq!(sent.count(), 0, "it puts them into blocks itself");
        assert_eq!(batch(&sequencer, 1).await.txs.len(), 3);
    });
}

#[test]
fn a_failed_batch_is_retried_after_a_pause_before_later_ones() {
    sim_run(1, || async {
        let stage = Stage::new();
        let mut failures = 3;
        let config = sequencer::Config {
            forward: sequencer::forward::Config { max_txs: 1, ..Default::default() },
            ..small()
        };
        let (sequencer, sent) = follower(&stage, config, move |request| {
            failures -= 1;
            match failures {
                2 => Err(ForwardError::Full),
                1 => Err(ForwardError::NoLeader("it went away".to_owned())),
                0 => Err(ForwardError::TooOld { checked: Height(0), window: Height(4) }),
                _ => takes(request),
            }
        });
        led_by(&sequencer, 1, Some(LEADER));
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        pass(1).await;
        submit(&sequencer, &["b=1"]).await.expect("accepted");
        pass(1).await;
        assert_eq!(texts(&sent.take()), [["a=1"]], "not again before the pause is over");
        pass(1_000).await;
        assert_eq!(texts(&sent.take()), [["a=1"], ["a=1"], ["a=1"], ["b=1"]], "B7");
    });
}

#[test]
fn a_refusal_by_the_leaders_engine_drops_the_tx_on_followers() {
    sim_run(1, || async {
        let stage = Stage::new();
        let mut asks = 0;
        let (sequencer, sent) = follower(&stage, small(), move |request| {
            asks += 1;
            let refuses = |tx: &Tx| asks > 1 && *tx == super::tx("a=1");
            let receipt = |tx: &Tx| {
                if refuses(tx) {
                    Receipt::Dropped(tx.hash(), "no money".to_owned())
                } else {
                    Receipt::Queued(tx.hash())
                }
            };
            Ok(request.txs.iter().map(receipt).collect())
        });
        led_by(&sequencer, 1, Some(LEADER));
        submit(&sequencer, &["a=1", "b=1"]).await.expect("accepted");
        pass(1).await;
        let hash = tx("a=1").hash();
        let waiting = tokio::task::spawn_local(sequencer.send(AwaitTx { hash, level: Level::Executed }));
        assert_eq!(sent.take().len(), 1);
        pass(3_100).await;
        let reply = waiting.await.expect("answered").expect("alive");
        assert_eq!(reply, Err(AwaitError::Dropped("no money".to_owned())));
        assert_eq!(batch(&sequencer, 1).await.txs, [tx("b=1")]);
        assert_eq!(texts(&sent.take())[0], ["a=1", "b=1"], "it was sent again to learn that");
        let again = start(&stage, small());
        assert_eq!(batch(&again, 1).await.txs, [tx("b=1")], "gone from the disk too");
    });
}

#[test]
fn a_tx_one_leader_refuses_is_kept_and_delays_no_other() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, sent) = follower(&stage, small(), |request| {
            if request.txs.contains(&tx("b=1")) {
                return Err(ForwardError::Refused("too large here".to_owned()));
            }
            takes(request)
        });
        submit(&sequencer, &["a=1", "b=1", "c=1"]).await.expect("accepted");
        led_by(&sequencer, 1, Some(LEADER));
        pass(100).await;
        assert_eq!(texts(&sent.take()), [vec!["a=1", "b=1", "c=1"], vec!["a=1"], vec!["b=1"], vec!["c=1"]]);
        assert_eq!(batch(&sequencer, 1).await.txs.len(), 3, "P3: accepted is kept");
    });
}

#[test]
fn forwarded_txs_are_durable_when_acknowledged_and_queued_once() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        commit(&stage, &sequencer, &["a=1"]).await;
        let receipts =
            forwarded(&sequencer, &["a=1", "b=1", "c=1"], 0).await.expect("the window reaches down");
        assert!(matches!(receipts[0], Receipt::InChain(_, place) if place.height == Height(1)), "B5");
        let hashes = ["b=1", "c=1"].map(|text| tx(text).hash());
        assert_eq!(receipts[1..], hashes.map(Receipt::Queued));
        let again = forwarded(&sequencer, &["c=1", "b=1"], 1).await.expect("known");
        assert_eq!(again, [Receipt::Queued(hashes[1]), Receipt::Queued(hashes[0])]);
        stage.machine.disk.crash(Keep::None);
        let queued = stage.machine.open().queue().load().expect("readable");
        let queued: Vec<Tx> = queued.into_iter().map(|(_, tx)| tx).collect();
        assert_eq!(queued, [tx("b=1"), tx("c=1")], "B6: in the order of their sender, once");
        let full = forwarded(&sequencer, &["d=1", "e=1"], 1).await;
        assert_eq!(full, Err(ForwardError::Full));
        let refused = forwarded(&sequencer, &[&"x".repeat(21)], 1).await;
        assert!(matches!(refused, Err(ForwardError::Refused(why)) if why.contains("21 bytes")));
    });
}

#[test]
fn forwarded_txs_not_checked_up_to_the_window_are_refused() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(6);
        let sequencer = start(&stage, small());
        let too_old = ForwardError::TooOld { checked: Height(1), window: Height(3) };
        assert_eq!(forwarded(&sequencer, &["k1=v"], 1).await, Err(too_old), "P3: it is in block 1");
        assert_eq!(batch(&sequencer, 7).await.txs, []);
        let receipts = forwarded(&sequencer, &["a=1"], 2).await.expect("from block 3 on this node looks");
        assert_eq!(receipts, [Receipt::Queued(tx("a=1").hash())]);
    });
}

#[test]
fn an_engine_refusal_is_reported_once_and_a_retry_is_queued() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        let hash = tx("a=1").hash();
        forwarded(&sequencer, &["a=1", "b=1"], 0).await.expect("taken");
        sequencer.send(DropTxs { hashes: vec![hash], reason: "no money".to_owned() }).await.expect("alive");
        let receipts = forwarded(&sequencer, &["a=1", "b=1"], 0).await.expect("taken");
        let queued = Receipt::Queued(tx("b=1").hash());
        assert_eq!(receipts, [Receipt::Dropped(hash, "no money".to_owned()), queued]);
        assert_eq!(batch(&sequencer, 1).await.txs, [tx("b=1")]);
        let receipts = forwarded(&sequencer, &["a=1"], 0).await.expect("taken");
        assert_eq!(receipts, [Receipt::Queued(hash)], "it may have money by now");
    });
}

#[test]
fn txs_queued_across_a_body_gap_are_checked_once_it_is_filled() {
    sim_run(1, || async {
        let (stage, whole) = with_a_gap().await;
        let numbers = stage.store.queue().append(vec![tx("k5=v"), tx("a=1")], Height(3)).await;
        assert_eq!(numbers, Ok(vec![0, 1]));
        let (sequencer, sent) = follower(&stage, small(), takes);
        led_by(&sequencer, 1, Some(LEADER));
        pass(1).await;
        assert_eq!(sent.take()[0].checked, Height(3), "P3: block 5 was not looked at yet");
        assert!(!batch(&sequencer, 11).await.current);
        fill(&stage, &whole, 6..=10).await;
        pass(2_000).await;
        assert!(!batch(&sequencer, 11).await.current, "the window's blocks are here, the others are not");
        fill(&stage, &whole, 4..=5).await;
        pass(2_000).await;
        assert_eq!(batch(&sequencer, 11).await, Batch { txs: vec![tx("a=1")], current: true });
        let _ = sent.take();
        led_by(&sequencer, 2, Some(LEADER));
        pass(1).await;
        assert_eq!(texts(&sent.take()), [["a=1"]]);
    });
}

#[test]
fn an_empty_queue_needs_only_the_block_bodies_of_the_window() {
    sim_run(1, || async {
        let (whole, stage) = (Stage::new(), Stage::new());
        whole.grow(10);
        stage.grow(3);
        let (sequencer, sent) = follower(&stage, small(), takes);
        assert!(batch(&sequencer, 4).await.current);
        install(&stage, &whole).await;
        assert!(!batch(&sequencer, 11).await.current);
        fill(&stage, &whole, 7..=10).await;
        pass(2_000).await;
        assert!(batch(&sequencer, 11).await.current);
        let receipts = submit(&sequencer, &["k7=v", "a=1"]).await.expect("accepted");
        assert!(matches!(receipts[0], Receipt::InChain(_, place) if place.height == Height(7)));
        led_by(&sequencer, 1, Some(LEADER));
        pass(1).await;
        assert_eq!(sent.take()[0].checked, Height(10));
    });
}

#[test]
fn scanning_many_new_blocks_does_not_block_other_requests() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        stage.grow(700);
        let tip = stage.tip();
        sequencer.send(Applied { tip }).await.expect("alive");
        assert!(!batch(&sequencer, 701).await.current, "others had their turn meanwhile");
        pass(10).await;
        assert_eq!(batch(&sequencer, 701).await, Batch { txs: vec![tx("a=1")], current: true });
    });
}

/// Shuts the sequencer down, waiting at most `within` milliseconds.
async fn stop(sequencer: &Addr<Sequencer>, within: u64) -> Result<(), actix::MailboxError> {
    sequencer.send(Shutdown).timeout(Duration::from_millis(within)).await
}

#[test]
fn a_stopping_leaders_clients_get_results_from_its_successor() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, sent) = follower(&stage, small(), takes);
        let (term, role, leader) = (Term(1), Role::Leader, Some(MemberId(1)));
        sequencer.do_send(LeadershipChanged { term, role, leader, handed_over: false });
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        let wait = AwaitTx { hash: tx("a=1").hash(), level: Level::Committed };
        let waiting = tokio::task::spawn_local(sequencer.send(wait));
        pass(1).await;
        let stopped = tokio::task::spawn_local({
            let sequencer = sequencer.clone();
            async move { stop(&sequencer, 5_000).await }
        });
        // The sequencer learns of the new leader only after its shutdown has begun.
        pass(50).await;
        led_by(&sequencer, 2, Some(LEADER));
        pass(500).await;
        assert_eq!(sent.count(), 1, "its transactions go to the new leader");
        assert!(!stopped.is_finished(), "the next block is on its way");
        let refused = submit(&sequencer, &["b=1"]).await;
        assert!(matches!(refused, Err(SubmitError::NotReady(_))), "{refused:?}");
        commit(&stage, &sequencer, &["a=1"]).await;
        let outcome = waiting.await.expect("done").expect("alive").expect("committed");
        assert_eq!(outcome.place.height, Height(1));
        stopped.await.expect("done").expect("it ends at once");
    });
}

#[test]
fn a_node_stopping_without_a_successor_replies_to_its_clients() {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, small());
        stop(&sequencer, 1).await.expect("nothing is open: it ends at once");
        let sequencer = start(&stage, small());
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        let wait = AwaitTx { hash: tx("a=1").hash(), level: Level::Executed };
        let waiting = tokio::task::spawn_local(sequencer.send(wait));
        pass(1).await;
        stop(&sequencer, 1_000).await.expect("no leader takes it");
        assert_eq!(waiting.await.expect("done").expect("alive"), Err(AwaitError::Stopping));
        assert_eq!(sequencer.send(wait).await.expect("alive"), Err(AwaitError::Stopping));
    });
}

fn with_pool(stage: &Stage) -> (Addr<Sequencer>, Probe<QueueChanged>) {
    let (pool, changes) = probe(|_: &QueueChanged| ());
    (start_linked(stage, small(), sequencer::Links { pool: Some(pool), ..Default::default() }), changes)
}

fn change_shared(stage: &Stage, added: Vec<Tx>, dropped: Vec<(Hash, String)>) {
    let entry = QueueEntry { after: stage.tip().hash, added_before: 0, dropped, added };
    stage.apply(baton_messages::command::Command::Queue(entry));
}

/// Starts a follower whose drop of the shared transaction `a=1` is unconfirmed.
async fn dropping(stage: &Stage) -> (Addr<Sequencer>, Probe<QueueChanged>) {
    change_shared(stage, vec![tx("a=1")], vec![]);
    let (sequencer, changes) = with_pool(stage);
    led_by(&sequencer, 1, Some(LEADER));
    sequencer.do_send(DropTxs { hashes: vec![tx("a=1").hash()], reason: "expired".to_owned() });
    pass(10).await;
    assert_eq!(changes.take()[0], QueueChanged::Loaded(vec![tx("a=1")]));
    (sequencer, changes)
}

#[test]
fn a_follower_undoes_its_drops_when_the_leader_changes() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, changes) = dropping(&stage).await;
        led_by(&sequencer, 2, Some(MemberId(8)));
        pass(10).await;
        assert_eq!(changes.take(), [QueueChanged::Added(vec![(tx("a=1").hash(), tx("a=1"))])]);
    });
}

#[test]
fn the_pool_learns_of_a_block_that_overtakes_a_drop() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, changes) = dropping(&stage).await;
        commit(&stage, &sequencer, &["a=1"]).await;
        pass(10).await;
        assert_eq!(
            changes.take()[0],
            QueueChanged::Scanned { height: Height(1), committed: vec![tx("a=1").hash()] }
        );
    });
}

#[test]
fn a_confirmed_drop_leaves_no_local_copy_on_disk() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (sequencer, _changes) = dropping(&stage).await;
        submit(&sequencer, &["a=1"]).await.expect("accepted");
        change_shared(&stage, vec![], vec![(tx("a=1").hash(), "expired".to_owned())]);
        pass(1_500).await;
        assert_eq!(stage.store.queue().load(), Ok(vec![]));
    });
}

#[test]
fn the_first_report_after_a_snapshot_waits_for_the_bodies() {
    sim_run(1, || async {
        let (leader, stage) = (Stage::new(), Stage::new());
        let writer = |stage: &Stage| stage.store.writer(Box::new(|_| {}));
        leader.grow(3);
        writer(&stage).install_head(writer(&leader).build_head().expect("built")).await.expect("installed");
        let (_sequencer, changes) = with_pool(&stage);
        pass(1_500).await;
        assert_eq!(changes.take(), [QueueChanged::Loaded(vec![])]);
        while let Some((height, _)) = stage.reader().missing().expect("readable") {
            let block = leader.reader().block(height).expect("readable").expect("committed");
            let body = baton_storage::Backfill { block, signature: None, da: None };
            writer(&stage).backfill(&[body]).await.expect("stored");
        }
        pass(1_500).await;
        assert_eq!(changes.take(), [QueueChanged::Scanned { height: Height(3), committed: vec![] }]);
    });
}

#[test]
fn a_member_that_lacks_bodies_keeps_its_queue_bounded() {
    sim_run(1, || async {
        let (leader, stage) = (Stage::new(), Stage::new());
        let writer = |stage: &Stage| stage.store.writer(Box::new(|_| {}));
        leader.grow(3);
        writer(&stage).install_head(writer(&leader).build_head().expect("built")).await.expect("installed");
        let (pool, changes) = probe(|_: &QueueChanged| ());
        let config = sequencer::Config { max_txs: 2, replay_window: 100, ..small() };
        let _sequencer =
            start_linked(&stage, config, sequencer::Links { pool: Some(pool), ..Default::default() });
        pass(10).await;
        for (added_before, text) in (0..).zip(["a=1", "b=1", "c=1"]) {
            let entry =
                QueueEntry { after: stage.tip().hash, added_before, dropped: vec![], added: vec![tx(text)] };
            stage.apply(baton_messages::command::Command::Queue(entry));
            if text != "c=1" {
                let block = leader.next_block(&sim::root_of(leader.tip().height), &[text]);
                leader.committed(&block);
                stage.committed(&block);
            }
            pass(1_500).await;
        }
        assert_eq!(changes.take().pop(), Some(QueueChanged::Loaded(vec![tx("c=1")])));
    });
}
