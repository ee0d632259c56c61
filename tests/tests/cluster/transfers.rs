//! Tests snapshot downloads that outlast the snapshot's retention, or their source.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use baton_actors::execution::syncer::Syncer;
use baton_messages::holds::{ImportPhase, RetentionView};
use baton_messages::snapshot::{FetchChunk, NoChunk, SnapshotAnswer, SnapshotRequest};
use baton_messages::types::Height;
use baton_storage::snapshots::SnapshotFiles;
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, P2pNet, Sources, cluster_run, name};
use tokio::sync::watch;

use super::floor::{plan, until_all};
use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

/// Builds a state of several chunks, and waits until the blocks that made it are pruned.
fn grow_and_prune(cluster: &mut Cluster) {
    let leader = cluster.wait_for_leader();
    for number in 0..60 {
        cluster.submit(leader, &format!("key{number}={number:020}"));
        cluster.pass(SECOND / 25);
    }
    let last = Height(highest_tip(cluster).0 + 5);
    until_all(cluster, "pruning", |reader| reader.pruned() > last);
}

/// Delays each chunk. One of them takes longer than a source waits for the next request.
struct SlowLink {
    sources: Recipient<FetchChunk>,
    received: Rc<RefCell<Vec<(Height, u32)>>>,
}

impl Actor for SlowLink {
    type Context = Context<Self>;
}

impl Handler<FetchChunk> for SlowLink {
    type Result = ResponseFuture<Result<Bytes, NoChunk>>;

    fn handle(&mut self, request: FetchChunk, _: &mut Context<Self>) -> Self::Result {
        let (reply, received) = (self.sources.send(request), self.received.clone());
        Box::pin(async move {
            let chunk = reply.await.expect("the member runs")?;
            tokio::time::sleep(SECOND * if request.index == 1 { 20 } else { 1 }).await;
            received.borrow_mut().push((request.height, request.index));
            Ok(chunk)
        })
    }
}

#[test]
fn a_snapshot_outlives_its_retention_during_a_download() {
    cluster_run(1, |seed| {
        let received = Rc::new(RefCell::new(vec![]));
        let (feed, status) = watch::channel(RetentionView::default());
        let log = received.clone();
        let plan = ClusterPlan {
            adjust: Some(Rc::new(move |index, wiring| {
                if index != 3 {
                    return;
                }
                wiring.retention.feed = feed.clone();
                let received = log.clone();
                wiring.replace_syncer(move |mut setup| {
                    let source = setup.links.snapshots.as_mut().expect("the plan has snapshots");
                    source.fetch = SlowLink { sources: source.fetch.clone(), received }.start().recipient();
                    Syncer::from_setup(setup)
                });
            })),
            ..plan()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        grow_and_prune(&mut cluster);
        let new = cluster.join();
        cluster.until("a part of the download", |_| {
            status.borrow().import.is_some_and(|import| import.done == 3)
        });
        let import = status.borrow().import.expect("it runs");
        assert!(import.phase == ImportPhase::Download && import.seconds_left > Some(0), "{import:?}");
        let height = import.height;
        assert!(highest_tip(&cluster).0 > height.0 + 100, "five later snapshots were due");
        assert!(
            (0..3).all(|index| cluster.reader(index).pruned() <= height),
            "every source keeps the later blocks"
        );

        let tip = highest_tip(&cluster).0.cast_signed();
        cluster.until("the new member to execute", |cluster| cluster.metrics(new).syncer.height.get() > tip);
        let each_once: Vec<_> = (0..).take(import.chunks as usize).map(|index| (height, index)).collect();
        assert_eq!(*received.borrow(), each_once);

        until_all(&mut cluster, "the end of the holds", |reader| reader.pruned() > height);
        for index in 0..3 {
            let stored = cluster.machine(index).snapshots.heights().expect("memory can be read");
            assert!(!stored.contains(&height), "n{index} has {stored:?}");
        }
        assert_eq!(status.borrow().import, None);
    });
}

/// Starts a single sequencer that has pruned, and a full node that depends on its snapshots.
fn source_and_full_node(
    seed: u64,
    meddle: impl FnMut(SnapshotRequest, SnapshotAnswer) -> Option<SnapshotAnswer> + Send + 'static,
) -> Cluster {
    let net = P2pNet::new(seed);
    let mut cluster = Cluster::start_with(1, seed, ClusterPlan { p2p: Some(net.clone()), ..plan() });
    grow_and_prune(&mut cluster);
    // A running member serves the pruned blocks of so short a chain from its cache.
    let tip = highest_tip(&cluster);
    cluster.kill(0);
    cluster.restart(0);
    cluster.wait_for_leader();
    until_all(&mut cluster, "further pruning", |reader| reader.pruned() > tip);
    net.meddle(&name(0), meddle);
    cluster.add_full(Sources { peers: true, da: false }, false);
    cluster.start_full();
    cluster
}

fn until_the_full_node_follows(cluster: &mut Cluster) {
    let tip = highest_tip(cluster);
    cluster.until("the full node to follow", |cluster| {
        cluster.full_node().is_some_and(|node| node.tip().height > tip)
    });
}

#[test]
fn a_download_continues_after_a_restart_of_its_source() {
    #[derive(Default)]
    struct Served {
        /// The height of the first snapshot. So small a state is imported again instead of the blocks of the outage.
        height: AtomicU64,
        count: AtomicU32,
        last_index: AtomicU32,
        has_restarted: AtomicBool,
    }
    cluster_run(2, |seed| {
        let served = Arc::new(Served::default());
        let link = served.clone();
        let mut cluster = source_and_full_node(seed, move |request, answer| {
            let SnapshotRequest::Chunk { height, index, .. } = request else { return Some(answer) };
            if link.height.load(Relaxed) == 0 {
                link.height.store(height.0, Relaxed);
            }
            if height.0 == link.height.load(Relaxed) && matches!(answer, SnapshotAnswer::Chunk(Some(_))) {
                if index >= 4 && !link.has_restarted.load(Relaxed) {
                    return Some(SnapshotAnswer::Busy);
                }
                link.count.fetch_add(1, Relaxed);
                link.last_index.fetch_max(index, Relaxed);
            }
            Some(answer)
        });
        cluster.until("a part of the download", |_| served.count.load(Relaxed) == 4);
        // The source takes further snapshots meanwhile.
        cluster.pass(SECOND * 5);
        cluster.kill(0);
        cluster.pass(SECOND * 10);
        served.has_restarted.store(true, Relaxed);
        cluster.restart(0);
        cluster.wait_for_leader();
        assert!(cluster.reader(0).pruned().0 <= served.height.load(Relaxed), "the later blocks are held");
        until_the_full_node_follows(&mut cluster);
        assert!(served.count.load(Relaxed) > 4, "the download of the first snapshot continues");
        assert_eq!(
            served.count.load(Relaxed),
            served.last_index.load(Relaxed) + 1,
            "each chunk is sent once"
        );
    });
}

#[test]
fn a_node_leaves_a_snapshot_that_is_offered_but_withheld() {
    cluster_run(3, |seed| {
        let withheld = Arc::new(AtomicU64::new(0));
        let first = withheld.clone();
        let mut cluster = source_and_full_node(seed, move |request, answer| {
            let SnapshotRequest::Chunk { height, index, .. } = request else { return Some(answer) };
            if first.load(Relaxed) == 0 {
                first.store(height.0, Relaxed);
            }
            let is_withheld = index >= 2 && height.0 == first.load(Relaxed);
            Some(if is_withheld { SnapshotAnswer::Chunk(None) } else { answer })
        });
        until_the_full_node_follows(&mut cluster);
        let node = cluster.full_node().expect("it runs");
        assert_eq!(node.metrics.driver.snapshot.taken.get(), 1);
        let pruned = node.reader().pruned();
        assert!((1..pruned.0).contains(&withheld.load(Relaxed)), "it began at {pruned}");
    });
}
