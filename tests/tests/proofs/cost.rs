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

#[test]
fn a_node_without_checkpoints_pays_one_read_per_start() {
    let [plain, archive] = [Mode::Disabled, ARCHIVE].map(|mode| {
        let mut node = Node::open(&Disk::new(), mode, 0);
        node.meter.take();
        node.traffic(10_000);
        (node.meter.take(), node.header(node.head().number))
    });
    println!("without checkpoints: {:?}; with them: {:?}", plain.0, archive.0);
    assert_eq!((plain.0.of_checkpoints, &plain.1), (1, &archive.1));
    assert!(archive.0.writes < 2 * plain.0.writes && archive.0.written_bytes < 2 * plain.0.written_bytes);
}
