//! Histories of a pruning cluster with an archive. Members crash, the store fails, and objects expire or change.
//!
//! They check P14: no member prunes a block that the archive had lost before it was due, and after a complete check
//! the archive restores the chain, with every loss reported.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::retention::archive::{HEAD, HEAD_COPY, NEWEST, PROFILE, file_name};
use baton_actors::retention::archiver::{Retention, Setup};
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use tracing::info;

use super::clients::padded;
use super::draw::SeededRng;
use super::faults::{self, Faults, variant_name};
use super::{Broken, background};
use crate::node::CHUNK;
use crate::{Bucket, Cluster, ClusterPlan, FollowPlan, FollowingNode, Machine, Power};

const GENESIS: &[u8] = b"the engine's genesis";
const FAULTS_FOR: Duration = Duration::from_secs(24);
const RECOVER_WITHIN: Duration = Duration::from_secs(120);

/// Runs the history of a seed with all faults enabled, and returns the promise that it breaks.
#[must_use]
pub fn run(seed: u64) -> Option<Broken> {
    faults::run(seed, Faults::default(), play).broken
}

pub(crate) fn play(seed: u64, faults: &mut Faults) {
    let mut history = Driver::new(seed, faults);
    background::worsen_network(&mut history.cluster, seed, faults);
    while history.cluster.elapsed() < FAULTS_FOR {
        history.deed(faults);
    }
    if seed.is_multiple_of(2)
        && faults.inject(history.cluster.elapsed(), "archive expires", "the oldest objects")
    {
        history.damage(|name| name.starts_with("files/"));
        history.damage(|name| first_block_in(name) == Some(Height(1)));
    }
    history.recover();
    let (chain, bucket) = (history.cluster.machine(0), history.bucket.clone());
    drop(history);
    crate::run::block_on(seed, || check_restore(chain, bucket));
}

#[derive(Clone, Copy, Debug)]
enum Deed {
    Kill,
    Partition,
    DeadConnections,
    DaOf,
    ArchiveFails,
    ArchiveDelaysWrite,
    ArchiveAppliesLateWrite,
    ArchiveLosesSnapshot,
    ArchiveLosesFile,
    ArchiveLosesHead,
    ArchiveLosesBlocks,
    ArchiveLosesRecentBlocks,
}

/// The deeds, each as often as it is likely.
const DEEDS: [Deed; 16] = [
    Deed::Kill,
    Deed::Partition,
    Deed::DeadConnections,
    Deed::DaOf,
    Deed::ArchiveFails,
    Deed::ArchiveDelaysWrite,
    Deed::ArchiveAppliesLateWrite,
    Deed::ArchiveLosesSnapshot,
    Deed::ArchiveLosesSnapshot,
    Deed::ArchiveLosesFile,
    Deed::ArchiveLosesHead,
    Deed::ArchiveLosesBlocks,
    Deed::ArchiveLosesRecentBlocks,
    Deed::ArchiveLosesRecentBlocks,
    Deed::ArchiveLosesRecentBlocks,
    Deed::ArchiveLosesRecentBlocks,
];

struct Driver {
    cluster: Cluster,
    bucket: Bucket,
    rng: SeededRng,
    retention: Retention,
    /// The contents of every sealed run before its first fault.
    originals: BTreeMap<String, Bytes>,
    /// The runs that were lost before they were due for pruning, and are not repaired yet.
    owed: BTreeMap<String, Height>,
    /// The blocks of the runs that were lost after they were due. Members have read them back, so they need not read
    /// the shorter runs that replace them.
    released: Vec<Range<Height>>,
}

impl Driver {
    fn new(seed: u64, faults: &mut Faults) -> Self {
        let mut rng = SeededRng::new(seed ^ 0x6172_6368_6976);
        let keep = rng.between(70, 110);
        let plan = ClusterPlan {
            snapshots_every: Some(40),
            keep_blocks: Some(keep),
            replay_window: 10,
            snapshot_after: 20,
            keep_entries: 10,
            ..ClusterPlan::recommended()
        };
        let plan = background::with_extremes(plan, faults);
        let (cluster, bucket) = (Cluster::start_initialised(3, seed, plan), Bucket::default());
        let retention =
            Retention { snapshots: 2, blocks: if seed % 4 == 3 { 120 } else { 0 }, member_blocks: keep };
        let snapshot_seconds = faults.vary(Duration::ZERO, "rare snapshots", &[15]).unwrap_or(0);
        cluster.machine(0).use_archive(Setup {
            snapshot_interval: Duration::from_secs(snapshot_seconds),
            check_interval: Duration::from_secs(rng.pick(&[7, 30])),
            check_rate: rng.pick(&[256 << 10, 4 << 20]),
            profile: Arc::new(|| Ok(("{}".to_owned(), vec![Bytes::from_static(GENESIS)]))),
            ..bucket.setup(retention)
        });
        let (originals, owed) = Default::default();
        let mut this = Self { cluster, bucket, rng, retention, originals, owed, released: vec![] };
        if let Some(chunks) = faults.vary(Duration::ZERO, "large state", &[12, 24]) {
            let leader = this.cluster.wait_for_leader();
            for chunk in 0..chunks {
                this.cluster.submit(leader, &padded(format!("large{chunk}="), CHUNK as u64));
            }
        }
        this.until("a first upload", |bucket| bucket.head().last > Height(0));
        this
    }

    /// Passes time under load, and watches the members' pruning.
    fn pass(&mut self, millis: u64) {
        if let Some(leader) = self.cluster.leader() {
            self.cluster.submit(leader, &format!("key={:?}", self.cluster.elapsed()));
        }
        for _ in 0..millis.div_ceil(100) {
            self.cluster.advance(Duration::from_millis(100));
            self.owed.retain(|name, _| self.bucket.lock().objects.get(name) != self.originals.get(name));
            for (index, (name, first)) in
                self.cluster.up().flat_map(|index| self.owed.iter().map(move |it| (index, it)))
            {
                assert!(self.cluster.reader(index).pruned() < *first, "P14: n{index} pruned the lost {name}");
            }
        }
    }

    fn until(&mut self, what: &str, holds: impl Fn(&Bucket) -> bool) {
        let deadline = self.cluster.elapsed() + RECOVER_WITHIN;
        while !holds(&self.bucket) {
            assert!(
                self.cluster.elapsed() < deadline,
                "no progress: waited for {what}: {:?}",
                self.bucket.head()
            );
            self.pass(500);
        }
    }

    fn deed(&mut self, faults: &mut Faults) {
        let (kind, millis) = (self.rng.pick(&faults.subset(&DEEDS)), self.rng.between(100, 1_200));
        let member = self.cluster.leader().filter(|_| self.rng.percent(60)).unwrap_or(self.rng.index(3));
        if !faults.inject_optional(
            self.cluster.elapsed(),
            &variant_name(&kind),
            format!("n{member}, {millis} ms"),
        ) {
            return self.pass(millis);
        }
        match kind {
            Deed::Kill => self.cluster.kill(member),
            Deed::Partition => self.cluster.partition(&[member]),
            Deed::DeadConnections => self.cluster.silence(member, (member + 1) % 3),
            Deed::DaOf => self.cluster.cut_da(member, true),
            Deed::ArchiveFails => self.bucket.lock().fails = true,
            Deed::ArchiveDelaysWrite => self.bucket.lock().delays_after = Some(self.rng.below(6)),
            Deed::ArchiveAppliesLateWrite => self.bucket.land(),
            Deed::ArchiveLosesSnapshot => self.damage(|name| name.starts_with("snapshots/")),
            Deed::ArchiveLosesFile => self.damage(|name| name == PROFILE || name.starts_with("files/")),
            Deed::ArchiveLosesHead => self.damage(|name| [HEAD, HEAD_COPY, NEWEST].contains(&name)),
            Deed::ArchiveLosesBlocks => self.damage(|name| first_block_in(name).is_some()),
            Deed::ArchiveLosesRecentBlocks => {
                let due = self.due();
                self.damage(|name| first_block_in(name) > Some(due));
            }
        }
        self.pass(millis);
        match kind {
            Deed::Kill => self.cluster.restart(member),
            Deed::Partition => self.cluster.heal(),
            Deed::DaOf => self.cluster.cut_da(member, false),
            _ => self.bucket.lock().fails = false,
        }
    }

    /// Returns the last block that a member may have read back.
    fn due(&self) -> Height {
        let tip = self.cluster.heights().into_iter().max().unwrap_or_default();
        Height(tip.0.saturating_sub(self.retention.member_blocks))
    }

    /// Removes or changes one of these objects.
    fn damage(&mut self, is_target: impl Fn(&str) -> bool) {
        let (due, contents) = (self.due(), &mut *self.bucket.lock());
        let names: Vec<_> = contents.objects.keys().filter(|name| is_target(name)).cloned().collect();
        let Some(name) = names.get(self.rng.index(names.len())) else { return };
        let before = contents.objects[name].clone();
        if contents.damage.contains(&before) {
            return;
        }
        if let Some(first) = first_block_in(name) {
            self.originals.insert(name.clone(), before.clone());
            // After the loss of both heads, the leader uploads shorter runs beside one that members have read back.
            let is_duplicate = contents.objects.iter().any(|(name, run)| {
                first_block_in(name).is_some_and(|start| start <= due)
                    && !contents.damage.contains(run)
                    && holds_blocks_of(run, &before)
            });
            if first <= due {
                let names = contents.objects.keys().chain(self.originals.keys());
                let next_run =
                    names.filter_map(|name| first_block_in(name)).filter(|next| *next > first).min();
                // A run's length divides its first height.
                let longest_end = Height(first.0 + (1 << first.0.trailing_zeros()));
                self.released.push(first..next_run.map_or(longest_end, |next| next.min(longest_end)));
            } else if !self.released.iter().any(|blocks| blocks.contains(&first)) && !is_duplicate {
                self.owed.insert(name.clone(), first);
            }
        }
        let after = match self.rng.below(3) {
            // Deleting the head is the operator's way to give blocks up.
            0 if name != HEAD => None,
            // Another header with a matching checksum.
            1 if first_block_in(name).is_some() => {
                let mut bytes = before[..before.len() - size_of::<Hash>()].to_vec();
                bytes[30] ^= 1;
                bytes.extend(Hash::of(&bytes).0);
                Some(Bytes::from(bytes))
            }
            _ => Some(before.slice(..before.len() / 2)),
        };
        info!(name, bytes = after.as_ref().map(Bytes::len), due = due.0, "damaged an object");
        contents.damage.extend(after.clone());
        contents.objects.remove(name);
        contents.objects.extend(after.map(|bytes| (name.clone(), bytes)));
    }

    /// Ends the faults, and waits for a check that begins afterwards. In some histories the operator then puts the
    /// lost runs back.
    fn recover(&mut self) {
        self.bucket.lock().delays_after = None;
        self.bucket.land();
        self.pass(1_000);
        let leader = self.cluster.wait_for_leader();
        let now = self.cluster.reader(leader).tip().time;
        self.until("a complete check", |bucket| bucket.head().check.completed > Some(now));
        if self.retention.blocks == 0 {
            let head = self.bucket.head();
            assert!(head.first == Height(1) || head.lost().is_some(), "P14: an unreported loss: {head:?}");
            if self.released.is_empty() || (head.lost().is_some() && self.rng.percent(50)) {
                self.bucket
                    .lock()
                    .objects
                    .extend(self.originals.clone().into_iter().filter(|_| !self.released.is_empty()));
                self.until("the return of all blocks", |bucket| {
                    let head = bucket.head();
                    head.first == Height(1) && head.lost().is_none() && head.check.pass.is_none()
                });
            }
        }
        self.until("a snapshot", |bucket| !bucket.head().snapshots.is_empty());
        // A member may still be catching up after the last fault.
        let deadline = self.cluster.elapsed() + RECOVER_WITHIN;
        let least_pruned = |cluster: &Cluster| cluster.up().map(|index| cluster.reader(index).pruned()).min();
        while let Some(pruned) = least_pruned(&self.cluster).filter(|pruned| *pruned < Height(64)) {
            assert!(self.cluster.elapsed() < deadline, "no progress: a member has pruned only to {pruned}");
            self.pass(500);
        }
    }
}

fn first_block_in(name: &str) -> Option<Height> {
    name.strip_prefix("blocks/000000/")?.parse().ok().map(Height)
}

/// Returns whether an encoded run contains all blocks of another one.
fn holds_blocks_of(run: &[u8], other: &[u8]) -> bool {
    let blocks = &other[size_of::<Height>()..other.len() - size_of::<Hash>()];
    run.windows(blocks.len()).any(|window| window == blocks)
}

/// Reads everything that the head lists, and starts a node from the archive alone.
async fn check_restore(chain: Machine, bucket: Bucket) {
    let (archive, head) = (bucket.archive(), bucket.head());
    for (name, content) in [(PROFILE.to_owned(), &b"{}"[..]), (file_name(Hash::of(GENESIS)), GENESIS)] {
        assert!(archive.get(&name, 100).await.is_ok_and(|found| found == content), "P14: {name} is lost");
    }
    assert!(archive.head_in(HEAD_COPY).await.is_ok(), "P14: {HEAD_COPY} is lost");
    for listed in &head.snapshots {
        assert_eq!(archive.check_snapshot(listed.height).await, Ok(()), "P14: {head:?}");
    }
    let (mut height, mut parent) = (head.first, None);
    while height <= head.last {
        let run =
            archive.run_with(height, &head).await.unwrap_or_else(|error| panic!("P14: {error}: {head:?}"));
        while run.has(height) {
            parent = run.verified(height, parent.as_ref());
            assert!(parent.is_some(), "P14: block {height} is false: {head:?}");
            height = height.next();
        }
    }
    let plan = FollowPlan {
        reads_da: false,
        snapshots_every: Some(40),
        clock_offset: 1_000_000_000_000,
        ..FollowPlan::on(chain.another(9), Power::default())
    };
    let node = FollowingNode::start(&plan).await.expect("it has power");
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(
        node.tip().height >= head.last && node.alarms().is_empty(),
        "P14: restored {:?} of {head:?}",
        node.tip()
    );
}
