//! Checks the full node after every effect.
//!
//! The node must store only committed blocks that are signed with the due key. Its tip must not decrease
//! unless it restarts or reopens its store.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use baton_actors::following::follower::{Refused, Source};
use baton_messages::types::{Hash, Height};

use super::notes::Recorder;
use crate::cluster::ALARM;
use crate::cluster::full::{FULL, Full};
use crate::cluster::host::Host;
use crate::history::{EventKind, Situation};

/// Minimum lag of the full node at startup, in blocks. With a smaller lag, catching up is not counted as a
/// situation.
const MIN_CATCH_UP_BLOCKS: u64 = 10;
/// How long the full node may have a block that the checks have not seen committed on any member.
///
/// A member can commit a block, gossip it and lose power, all between two checks. For a short time, the
/// checks then see the block only on the full node.
const COMMIT_OBSERVED_MS: u64 = 5_000;

/// The state of the full node at its last check.
#[derive(Debug, Default)]
pub(super) struct FullNodeChecks {
    starts: u64,
    tip: Height,
    included: Height,
    /// The highest block below a snapshot. Such blocks arrive later, with the history.
    skipped: Height,
    executed: u64,
    /// Heights whose blocks have not yet been compared with the cluster's blocks. Each value is the time at
    /// which the full node first had the block.
    open: BTreeMap<Height, u64>,
    /// Whether the node has lost blocks in a crash or when its store was reopened.
    lost: bool,
    /// Number of times that the store was reopened.
    generation: u64,
    /// The durable tip at the time when the store was opened.
    floor: Height,
    /// The value of the engine's height metric when the store was opened. That value may be too high, because
    /// the engine may have lost blocks. The metric is therefore ignored until it changes.
    stale: Option<u64>,
    /// The progress of the catch-up, if the node started behind the cluster.
    behind: Option<CatchUp>,
    invalid: u64,
    banned: u64,
}

#[derive(Clone, Copy, Debug)]
struct CatchUp {
    from_da: u64,
    from_peers: u64,
    crashed: bool,
}

/// The cluster's chain, against which the full node is compared.
pub(super) struct Chain<'a> {
    pub(super) committed: &'a BTreeMap<Height, Hash>,
    pub(super) hosts: &'a [Rc<Host>],
}

impl FullNodeChecks {
    /// Checks the full node.
    ///
    /// # Panics
    ///
    /// Panics if a promise is broken.
    pub(super) fn step(&mut self, full: &Full, chain: &Chain<'_>, notes: &mut Recorder) {
        let Some(node) = full.node() else { return };
        let reader = node.reader();
        let tip = reader.tip().height;
        let generation = full.machine().disk.generation();
        if self.starts != full.starts() {
            self.reset(full, chain, generation);
            notes.note(Some(FULL), || EventKind::Started { boot: full.starts() });
        } else if self.generation != generation {
            // A store that is reopened after a failure may have lost unsynced blocks.
            let (before, floor, invalid, banned) = (self.tip, self.floor, self.invalid, self.banned);
            assert!(tip >= floor, "P4: the full node had {floor} when its store was opened, and has {tip}");
            self.reset(full, chain, generation);
            (self.invalid, self.banned) = (invalid, banned);
            if tip < before {
                notes.reached(Situation::FullReopened);
                notes.note(Some(FULL), || EventKind::Trouble { text: Some(format!("back at {tip}")) });
            }
        }
        assert!(tip >= self.tip, "P1: the full node had {}, and has {tip} in the same life", self.tip);
        // A node that started from a snapshot has no blocks below the snapshot.
        let mut grown = self.tip.max(reader.initial_height().previous()).max(reader.pruned());
        self.skipped = self.skipped.max(reader.pruned());
        while grown < tip {
            grown = grown.next();
            self.open.insert(grown, notes.now_ms);
        }
        if tip > self.tip {
            notes.note(Some(FULL), || EventKind::Applied { height: tip.0 });
        }
        self.tip = tip;
        self.compare(full, chain, notes.now_ms);
        let executed = u64::try_from(node.metrics.engine.height.get()).unwrap_or_default();
        self.stale = self.stale.filter(|stale| *stale == executed);
        if self.stale.is_none() {
            let base = reader.expected_base().map_or(tip, |base| base.height);
            assert!(
                executed <= base.max(tip).0,
                "P5: the full node's engine is at {executed}, its chain at {tip}"
            );
            assert!(executed >= self.executed, "P5: the full node's engine was at {}", self.executed);
            self.executed = executed;
        }
        self.finality(full);
        let forks = reader.evidence();
        assert!(forks.is_empty(), "I1: the full node found a fork where nobody signed two chains: {forks:?}");
        let alarms = node.alarms();
        assert!(alarms.is_empty(), "the full node {ALARM}: {alarms:?}");
        self.situations(full, chain, notes);
    }

    /// Resets the tracked state after a restart or a reopened store.
    fn reset(&mut self, full: &Full, chain: &Chain<'_>, generation: u64) {
        let Some(node) = full.node() else { return };
        let starts = full.starts();
        let tip = node.tip().height;
        let crashed = self.starts > 0;
        let lost = crashed && tip < self.tip;
        let ahead = chain.committed.last_key_value().map_or(0, |(height, _)| height.0);
        let behind = CatchUp { from_da: 0, from_peers: 0, crashed: self.lost || lost };
        *self = Self {
            starts,
            lost: self.lost || lost,
            behind: (ahead >= tip.0 + MIN_CATCH_UP_BLOCKS).then_some(behind),
            generation,
            // Use the durable tip, because blocks that arrived since the store was opened are not durable
            // yet.
            floor: full.machine().disk.durable_tip(),
            stale: u64::try_from(node.metrics.engine.height.get()).ok(),
            // All blocks are checked again, because the disk may now hold different data.
            ..Self::default()
        };
    }

    /// Checks that each new block has the cluster's header and data, and a valid signature (P1, I6).
    fn compare(&mut self, full: &Full, chain: &Chain<'_>, now_ms: u64) {
        let Some(node) = full.node().filter(|_| !self.open.is_empty()) else { return };
        let reader = node.reader();
        let signer = full.machine().signer();
        let mut done = BTreeSet::new();
        for (height, since) in &self.open {
            // Reads fail while the node has no power or its store has failed.
            let Ok(Some(header)) = reader.header(*height) else { continue };
            let Some(committed) = chain.committed.get(height) else {
                assert!(
                    now_ms - since < COMMIT_OBSERVED_MS,
                    "P1: the full node has {} at height {height}, where nothing is committed",
                    header.hash()
                );
                continue;
            };
            assert_eq!(*committed, header.hash(), "P1: the full node has another block at height {height}");
            let Ok(signed) = reader.signed_header(*height, &signer) else { continue };
            let signed =
                signed.unwrap_or_else(|| panic!("P2: the full node has {height} without a signature"));
            full.machine().keys.check_header(&signed, "of the full node");
            let Ok(block) = reader.block(*height) else { continue };
            assert_eq!(block.is_none(), full.is_light(), "P1: a light node has no bodies, a full node all");
            let others = chain.hosts.iter().filter_map(|host| host.node());
            let theirs = others.filter_map(|node| node.reader().block(*height).ok().flatten()).next();
            // Skip the comparison if no member has the block. Members may be down, or may have skipped the
            // block by installing a snapshot.
            if let (Some(theirs), Some(block)) = (theirs, block) {
                // An empty block's data may differ from the members' copy if the full node started from a
                // snapshot. Such a node reads its first blocks from DA. DA holds no data for an empty block,
                // so the node builds that data itself.
                let is_same = *theirs == *block
                    || (reader.has_lacked_blocks() != Ok(false)
                        && block.txs().is_empty()
                        && theirs.txs().is_empty());
                assert!(is_same, "P1: the full node has other data at height {height}");
            }
            done.insert(*height);
        }
        self.open.retain(|height, _| !done.contains(height));
    }

    /// Checks that every block that the full node considers final is on DA (P7).
    fn finality(&mut self, full: &Full) {
        let included = full.included();
        assert!(
            !full.is_light() || included == Height(0),
            "P7: a light node does not see that data are there"
        );
        assert!(included <= self.tip, "P7: {included} is final for the full node, its tip is {}", self.tip);
        assert!(
            included >= self.included,
            "P7: {} was final for the full node, now {included}",
            self.included
        );
        while self.included < included {
            self.included = self.included.next();
            let there = full.machine().ledger.header(self.included);
            assert!(there.is_some(), "P7: {} is final for the full node and not on DA", self.included);
        }
    }

    fn situations(&mut self, full: &Full, chain: &Chain<'_>, notes: &mut Recorder) {
        let Some(node) = full.node() else { return };
        let ahead = chain.committed.last_key_value().map_or(0, |(height, _)| height.0);
        if let Some(behind) = &mut self.behind {
            let blocks = &node.metrics.follow.blocks;
            let of = |source| blocks.get(&Source { source }).map_or(0, |count| count.get());
            (behind.from_da, behind.from_peers) = (of("da"), of("p2p"));
            let is_caught_up =
                self.tip.0 + 2 >= ahead || (!full.sources().peers && self.tip == full.machine().ledger.tip());
            if is_caught_up && self.tip > Height(0) {
                let (most, crashed) = (behind.from_da > behind.from_peers, behind.crashed);
                self.behind = None;
                notes.reached(match (full.is_light(), most) {
                    (true, _) => Situation::LightLevel,
                    (false, true) => Situation::FullFromDa,
                    (false, false) => Situation::FullFromPeers,
                });
                if crashed {
                    notes.reached(Situation::FullAfterLoss);
                }
                notes.note(Some(FULL), || EventKind::Level { height: self.tip.0 });
            }
        }
        let refused =
            |reason| node.metrics.follow.refused.get(&Refused { reason }).map_or(0, |count| count.get());
        let invalid = node.metrics.gatherer.wrong.get() + refused("invalid") + refused("foreign");
        if invalid > self.invalid {
            self.invalid = invalid;
            notes.reached(Situation::FullRefused);
            notes.note(Some(FULL), || EventKind::Refused {
                by: "full".to_owned(),
                text: "what a peer gave".to_owned(),
            });
        }
        let banned = node.metrics.p2p.bans.get();
        if banned > self.banned {
            notes.reached(Situation::FullBanned);
            notes
                .note(Some(FULL), || EventKind::Refused { by: "full".to_owned(), text: "a peer".to_owned() });
        }
        self.banned = banned;
    }

    /// Checks the full node's disk at the end of a run (P1, P7). The disk must hold the committed chain
    /// without gaps, and the data of every final block must be on DA.
    pub(super) fn check_disk(&self, full: &Full, committed: &BTreeMap<Height, Hash>) {
        let open: Vec<_> = self.open.keys().collect();
        assert!(open.is_empty(), "P1: the full node has {open:?}, of which nobody knows");
        let machine = full.machine();
        machine.disk.set_hook(None);
        let reader = machine.open().reader();
        let (tip, included) = (reader.tip().height, reader.da_progress().included);
        let data = machine.ledger.data();
        let mut height = reader.initial_height().max(reader.pruned().next());
        while height <= tip {
            let header = reader.header(height).ok().flatten();
            let header = header.unwrap_or_else(|| panic!("P1: the full node's chain has a gap at {height}"));
            assert_eq!(committed.get(&height), Some(&header.hash()), "P1: another block at {height}");
            if !full.is_light() {
                let block = reader.block(height).ok().flatten();
                let block = block.unwrap_or_else(|| panic!("P1: the full node lacks the body of {height}"));
                let is_true = data.get(&height).is_none_or(|posted| posted.data.txs == block.txs());
                assert!(is_true, "P1: the full node has other transactions at {height}");
                if height <= self.skipped
                    && let Ok(Some(signed)) = reader.signed_header(height, &machine.signer())
                {
                    machine.keys.check_header(&signed, "in the full node's history");
                }
                let there = block.txs().is_empty() || data.contains_key(&height);
                assert!(
                    height > included || there,
                    "P7: the data of {height}, which is final, are not on DA"
                );
            }
            height = height.next();
        }
    }
}
