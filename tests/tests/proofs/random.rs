//! Proves random old blocks between crashes, failed writes, rollbacks, pruning, restores and downgrades.

use baton_storage::StoreError;
use baton_storage::memory::{Effect, EffectOutcome, Keep};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// The number of the lowest account that is paid.
const PAYEES: u64 = 1 << 32;

struct History {
    rng: StdRng,
    node: Node,
    mode: Mode,
    config: checkpoints::Config,
    keep_states: u64,
    /// The lowest block whose proofs must be bounded.
    bounded_from: u64,
    /// It outlives every step, even those that replace the store.
    cache: TrieCache,
}

impl History {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut config = checkpoints::Config::keeping([0, 3, 20][rng.random_range(0..3_usize)]);
        config.max_changes = rng.random_range(0..150);
        let (mode, keep_states) = (Mode::Checkpoints(config), [0, 12][rng.random_range(0..2_usize)]);
        let node = Node::open(&Disk::new(), mode, keep_states);
        Self { rng, node, mode, config, keep_states, bounded_from: 0, cache: TrieCache::default() }
    }

    fn restart(&mut self, disk: &Disk, mode: Mode) {
        (self.node, self.mode) = (Node::open(disk, mode, self.keep_states), mode);
    }

    /// Returns the oldest block in the window for proofs.
    fn window(&self) -> u64 {
        let head = self.node.head();
        match self.config.keep_blocks {
            0 => head.oldest,
            keep => head.oldest.max(head.finalized.saturating_sub(keep)),
        }
    }

    /// Executes a block. A third of the writes are zeros, so storage tries also shrink and vanish.
    fn execute(&mut self, calls: usize) -> Result<(), EngineError> {
        let rng = &mut self.rng;
        let call = |_| match rng.random_range(0..3_u8) {
            0 => (PAYER, [PAYEES + rng.random_range(0..100_u64), 0], rng.random_range(100_000..500_000)),
            1 => (
                WRITERS[0],
                [rng.random_range(0..100), rng.random_range(0..3)],
                rng.random_range(80_000..300_000),
            ),
            _ => (WRITERS[1], [0, rng.random_range(0..3)], 100_000),
        };
        let (calls, parent): (Vec<Call>, _) = ((0..calls).map(call).collect(), self.node.head().number);
        let result = self.node.execute(&calls);
        self.bounded_from = match self.mode {
            Mode::Checkpoints(_) => self.bounded_from.min(parent).max(self.window()),
            Mode::Disabled | Mode::OldRelease => u64::MAX,
        };
        result
    }

    fn step(&mut self) {
        let (head, disk, choice) =
            (self.node.head(), self.node.disk.clone(), self.rng.random_range(0..30_u8));
        let (enabled, kept) = (Mode::Checkpoints(self.config), self.rng.random_range(0..=disk.unsynced()));
        tracing::debug!(choice, ?head, mode = ?self.mode, "next step");
        match choice {
            0 => {
                disk.crash(Keep::Torn(kept));
                self.restart(&disk, self.mode);
            }
            // A backup is a prefix of the writes.
            1 => self.restart(&disk.after_crash(Keep::Prefix(kept)), self.mode),
            2 => {
                disk.keep_at_reopen(Keep::Prefix(kept));
                disk.attach().reopen(&|_| Ok(())).unwrap();
            }
            3 | 4 => {
                let failing = if choice == 3 { Effect::BeforeWrite } else { Effect::AfterWrite };
                disk.set_hook(Some(Arc::new(move |effect: Effect| {
                    if effect == failing {
                        EffectOutcome::Fail(StoreError::Io("scripted".into()))
                    } else {
                        EffectOutcome::Continue
                    }
                })));
                self.execute(2).unwrap_err();
                disk.set_hook(None);
            }
            5 | 6 => self.roll_back(),
            7 => {
                let mode = if self.rng.random_bool(0.7) { Mode::OldRelease } else { Mode::Disabled };
                self.restart(&disk, mode);
                if self.rng.random_bool(0.6) {
                    self.roll_back();
                }
                for _ in 0..self.rng.random_range(0..4_u8) {
                    self.execute(1).unwrap();
                    assert!(mode == Mode::OldRelease || self.node.meter.recorded_blocks().is_empty());
                }
                self.restart(&disk, enabled);
            }
            8..=10 => self.node.finalize(self.rng.random_range(head.finalized..=head.number)),
            11 => block_on(self.node.engine.prune(Height(head.number))).unwrap(),
            _ => self.execute(usize::from(choice % 4)).unwrap(),
        }
    }

    fn roll_back(&mut self) {
        let head = self.node.head();
        let target = head.number.saturating_sub(self.rng.random_range(1..6)).max(head.oldest);
        block_on(self.node.engine.rollback(Height(target))).unwrap();
        self.node.meter.sync().unwrap();
        if self.mode == Mode::OldRelease {
            self.bounded_from = u64::MAX;
        }
    }

    /// Checks a random block's proofs and their cost. Then checks that a proof which overlaps the next step is right
    /// or fails.
    fn check_and_step(&mut self) {
        let (head, meter) = (self.node.head(), Arc::clone(&self.node.meter));
        let depth = if self.rng.random_bool(0.2) { u64::MAX } else { 15 };
        let number = self.rng.random_range(head.oldest.max(head.number.saturating_sub(depth))..=head.number);
        let header = self.node.header(number);
        let slots = [1, self.rng.random_range(0..120_u64), self.rng.random_range(0..120)].map(U256::from);
        let payee = numbered(PAYEES + self.rng.random_range(0..120_u64));
        let address = [payee, PAYER, WRITERS[0], WRITERS[1]][self.rng.random_range(0..4_usize)];
        meter.take();
        let tries = trees(&meter, &header);
        let reverted = meter.take().reverted;
        assert!(
            number < self.bounded_from || reverted <= self.config.max_changes,
            "block {number} reverts {reverted} changes with {:?} at {head:?}",
            self.config
        );
        verify(&header, address, &slots, &tries.prove(address, &slots, &|_| true).unwrap());
        let cache = self.cache.clone();
        let cached = cached_trees(&meter, &header, &cache);
        verify(&header, address, &slots, &cached.prove(address, &slots, &|_| true).unwrap());
        if number < head.number {
            let witness = |tries: &Trees<'_>| {
                tries.witness(&mut Keys::from([(address, slots.into())]), &|_| true).unwrap()
            };
            let plain = Meter::new(&self.node.disk, Mode::OldRelease);
            assert!(witness(&tries) == witness(&trees(&plain, &header)), "the witness after block {number}");
            assert!(witness(&tries) == witness(&cached), "the cached witness after block {number}");
        }
        self.step();
        for proof in [&tries, &cached].iter().flat_map(|tries| tries.prove(address, &slots, &|_| true)) {
            verify(&header, address, &slots, &proof);
        }
    }
}

#[test]
fn old_blocks_have_valid_and_bounded_proofs() {
    sim::listed_seeds("old_blocks_have_valid_and_bounded_proofs", 12, |seed| {
        let mut history = History::new(seed);
        // Only a chain of this length has blocks to prune.
        if seed % 6 == 0 {
            (0..records::HISTORY).for_each(|_| history.execute(0).unwrap());
        }
        (0..100).for_each(|_| history.check_and_step());

        let last = history.node.head().number;
        history.node.finalize(last);
        (0..last / 2 + 20).for_each(|_| history.execute(0).unwrap());
        let (recorded, needed) =
            (history.node.meter.recorded_blocks(), history.window() + 1..=history.node.head().number);
        assert!(
            recorded.iter().all(|block| needed.contains(block)),
            "records outside {needed:?}: {recorded:?}"
        );
    });
}
