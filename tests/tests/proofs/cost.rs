//! The cost of proofs and of blocks, counted in accesses to the store.

use baton_storage::memory::Keep;

use super::*;

const ARCHIVE: Mode = Mode::Checkpoints(checkpoints::Config::keeping(4_096));

impl Node {
    /// Executes blocks that create about 430 accounts and change some slots, until `accounts` have changed.
    fn traffic(&mut self, mut accounts: usize) {
        while accounts > 0 {
            let number = self.head().number + 1;
            self.execute(&[
                (PAYER, [number << 32, 0], 15_000_000),
                (WRITERS[0], [number * 20, number], 700_000),
            ])
            .unwrap();
            accounts =
                accounts.saturating_sub(state::undo(&self.disk.attach(), number).unwrap().accounts.len());
        }
    }
}

/// Returns the reads of a proof after a block, and of the next block's witness.
fn reads(meter: &Meter, header: &Header) -> [usize; 2] {
    let slots = [25_u64, 70, 5_000].map(U256::from);
    meter.take();
    verify(header, WRITERS[0], &slots, &trees(meter, header).prove(WRITERS[0], &slots, &|_| true).unwrap());
    let proof = meter.take().reads;
    trees(meter, header).witness(&mut Keys::new(), &|_| true).unwrap();
    [proof, meter.take().reads]
}

#[test]
fn tenfold_later_changes_at_most_double_a_proofs_reads() {
    let few: usize = std::env::var("BATON_PROOF_CHANGES").map_or(2_900, |count| count.parse().unwrap());
    let disk = Disk::new();
    let mut node = Node::open(&disk, ARCHIVE, 0);
    // These blocks have every distance to a checkpoint.
    node.traffic(2_500);
    let old: Vec<Header> = (1..=node.head().number).map(|number| node.header(number)).collect();
    let [early, late] = [few, 9 * few].map(|accounts| {
        node.traffic(accounts);
        disk.crash(Keep::All);
        node = Node::open(&disk, ARCHIVE, 0);
        old.iter().map(|header| reads(&node.meter, header)).collect::<Vec<_>>()
    });
    println!("reads of [proof, witness] after {few} changes: {early:?}; after ten times as many: {late:?}");
    assert!(early.iter().flatten().zip(late.iter().flatten()).all(|(early, late)| *late <= 2 * early));

    let plain = Meter::new(&disk, Mode::OldRelease);
    trees(&plain, &old[0]).prove(PAYER, &[], &|_| true).unwrap();
    let plain = plain.take().reads;
    println!("reads of a proof without checkpoints: {plain}");
    assert!(plain > 4 * early[0][0]);
}

/// Returns the reads of a verified proof after block `number`.
fn cached_reads(node: &Node, number: u64, cache: &TrieCache) -> usize {
    let (header, slots) = (node.header(number), [25_u64, 70, 5_000].map(U256::from));
    node.meter.take();
    let proof = cached_trees(&node.meter, &header, cache).prove(WRITERS[0], &slots, &|_| true).unwrap();
    verify(&header, WRITERS[0], &slots, &proof);
    node.meter.take().reads
}

#[test]
fn a_proof_reuses_the_work_for_the_same_or_a_nearby_block() {
    let (mut node, cache) = (Node::open(&Disk::new(), Mode::Disabled, 0), TrieCache::default());
    node.traffic(8_000);
    let [first, repeated, earlier, later] = [3, 3, 2, 4].map(|number| cached_reads(&node, number, &cache));
    node.traffic(1);
    let after_a_block = cached_reads(&node, 3, &cache);
    println!(
        "reads: {first}, repeated {repeated}, nearby {earlier} and {later}, after a block {after_a_block}"
    );
    assert!(repeated < 50 && first > 5_000);
    assert!([earlier, later, after_a_block].iter().all(|reads| 4 * reads < first));
}

#[test]
fn a_cached_trie_does_not_answer_for_the_blocks_that_replace_its_own() {
    // The first rollback replaces the trie's base, and the second one also its block.
    for kept in [3, 1] {
        let (mut node, cache) = (Node::open(&Disk::new(), Mode::Disabled, 0), TrieCache::default());
        node.traffic(2_000);
        let head = node.head().number;
        cached_reads(&node, 2, &cache);
        block_on(node.engine.rollback(Height(kept))).unwrap();
        for number in kept..head {
            node.execute(&[(WRITERS[0], [number * 7, number + 99], 700_000)]).unwrap();
        }
        let [first, repeated] = [2, 2].map(|number| cached_reads(&node, number, &cache));
        assert!(repeated < first, "the new trie replaces the old one");
    }
}

#[test]
fn checkpoints_add_few_writes_while_the_same_accounts_change() {
    let mut wide = checkpoints::Config::keeping(4_096);
    wide.max_changes = 32_768;
    let [plain, kept] = [Mode::Disabled, Mode::Checkpoints(wide)].map(|mode| {
        let (disk, calls) = (Disk::new(), [(PAYER, [1 << 32, 0], 2_000_000)]);
        let mut node = Node::open(&disk, mode, 0);
        (0..20).for_each(|_| node.execute(&calls).unwrap());
        // A start makes a checkpoint, which has all the accounts.
        let mut node = Node::open(&disk, mode, 0);
        (0..40).for_each(|_| node.execute(&calls).unwrap());
        node.meter.take()
    });
    println!("without checkpoints: {plain:?}; with them: {kept:?}");
    assert_eq!(plain.of_checkpoints, 1);
    assert!(100 * kept.writes <= 105 * plain.writes && 100 * kept.written_bytes <= 105 * plain.written_bytes);
}

#[test]
fn a_quiet_chain_saves_no_nodes() {
    let mut config = checkpoints::Config::keeping(10);
    config.max_changes = 100;
    let mut node = Node::open(&Disk::new(), Mode::Checkpoints(config), 0);
    for number in 1..=60 {
        node.execute(&[]).unwrap();
        node.finalize(number);
        assert!(number < 30 || node.meter.recorded_blocks().is_empty(), "block {number}");
    }
}
