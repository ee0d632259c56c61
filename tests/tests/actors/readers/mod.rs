//! Tests of the readers of a chain whose keys change. The tests build the blocks and choose their order on DA.

mod data_key;
mod member;
mod missing;
mod rotation;
mod runs;
mod skipped;

use std::ops::RangeInclusive;
use std::sync::Arc;

use baton_actors::execution::engine::Execution;
use baton_actors::following::candidates::Limits;
use baton_messages::chain::{Block, DaHeaderEnvelope, Data, Header, SignedData, SignedHeader, Signer};
use baton_messages::da::{Blob, Namespace};
use baton_messages::engine::InitChain;
use baton_messages::follow::{Candidate, Offer, Origin, Piece, PieceStatus};
use baton_messages::types::{Hash, Height, StateRoot, Timestamp};
use baton_ports::build::next_block;
use baton_ports::key::Key;
use baton_storage::memory::Keep;
use baton_storage::{Base, Store};
use futures::executor::block_on;
use sim::{FollowPlan, FollowingNode, KeyPlan, Machine, Power, Rotation, SimKey, sim_run, tx};

use super::pass;

/// Number of blocks in a test chain.
const LAST: u64 = 24;
/// Limits at which the buffers hold only a few pieces.
const SMALL: Limits = Limits { ahead: 4, bytes: 6_000, per_height: 2 };

fn stranger() -> SimKey {
    SimKey::of(999)
}

/// Signs a header with `key` as its proposer.
fn sign(key: &SimKey, header: &Header) -> SignedHeader {
    let signer = Signer::ed25519(&key.public());
    let header = Header { proposer_address: signer.address.clone(), ..header.clone() };
    SignedHeader { signature: key.sign(&header.encode()).expect("it signs"), header, signer }
}

fn header_blob(key: &SimKey, header: &Header) -> Blob {
    let signed = sign(key, header);
    let envelope_signature = key.sign(&signed.encode()).expect("it signs");
    Blob {
        namespace: Namespace::of("headers"),
        data: DaHeaderEnvelope { signed, envelope_signature }.encode().into(),
    }
}

fn data_blob(key: &SimKey, data: &Data) -> Blob {
    let signature = key.sign(&data.encode()).expect("it signs");
    let signed = SignedData { data: data.clone(), signature, signer: Signer::ed25519(&key.public()) };
    Blob { namespace: Namespace::of("data"), data: signed.encode().into() }
}

fn open_engine(machine: &Machine, store: &Store) -> (Box<dyn Execution>, StateRoot) {
    let (mut engine, genesis) = (machine.open_engine(store), &machine.genesis);
    let init =
        InitChain { time: genesis.start_time, initial_height: Height(1), chain_id: genesis.chain_id.clone() };
    let root = block_on(engine.init_chain(init)).expect("a new engine");
    (engine, root)
}

/// Offers one piece as a peer.
async fn offer(node: &FollowingNode, piece: Piece) -> PieceStatus {
    let candidates = vec![Candidate { piece, origin: Origin::Peer("peer".into()) }];
    node.wired.offer.send(Offer { candidates, read: None }).await.expect("the syncer lives").judged.remove(0)
}

async fn offer_header(node: &FollowingNode, signed: SignedHeader) -> PieceStatus {
    offer(node, Piece::Header(Arc::new(signed))).await
}

/// A chain with one transaction per block, and the empty machine of its reader.
#[derive(Clone)]
struct Chain {
    machine: Machine,
    blocks: Vec<Arc<Block>>,
}

impl Chain {
    /// Builds the chain. Each rotation is a first height and the number of a key.
    fn new(rotations: &[(u64, usize)]) -> Self {
        let mut machine = Machine::new(7);
        let rotations = rotations.iter().map(|&(from, key)| Rotation { from, key }).collect();
        machine.plan_keys(KeyPlan { rotations, ..KeyPlan::default() });
        let (mut engine, mut root) = open_engine(&machine, &machine.another(1).open());
        let mut blocks: Vec<Arc<Block>> = vec![];
        for height in 1..=LAST {
            let (proposer, txs) =
                (machine.keys.proposer_at(Height(height)).address, vec![tx(&format!("k{height}=v"))]);
            let parent = blocks.last().map(Arc::as_ref);
            let block = Arc::new(next_block(&machine.genesis, parent, &root, &proposer, Timestamp(0), txs));
            root = block_on(engine.execute_block(block.clone())).expect("a valid block").root;
            blocks.push(block);
        }
        Self { machine, blocks }
    }

    /// Runs one boot of the reader's machine.
    fn run(&self, test: impl AsyncFnOnce(Self) + Send + 'static) {
        let chain = self.clone();
        sim_run(1, move || test(chain));
        self.machine.lose_power(Keep::All);
    }

    fn plan(&self) -> FollowPlan {
        FollowPlan::on(self.machine.clone(), Power::default())
    }

    async fn start(&self, limits: Limits) -> FollowingNode {
        FollowingNode::start(&FollowPlan { limits, ..self.plan() }).await.expect("the power stays on")
    }

    fn block(&self, height: u64) -> &Arc<Block> {
        &self.blocks[height as usize - 1]
    }

    fn key(&self, height: u64) -> &SimKey {
        self.machine.keys.due(Height(height))
    }

    fn signed(&self, height: u64) -> SignedHeader {
        sign(self.key(height), self.block(height).header())
    }

    /// Returns a header that commits to other data than the real one. Each `variant` is different.
    fn sibling(&self, height: u64, variant: u8) -> Header {
        Header { data_hash: Hash([variant; 32]).to_bytes(), ..self.block(height).header().clone() }
    }

    /// Posts blobs, three per DA block.
    fn post(&self, blobs: impl IntoIterator<Item = Blob>) {
        for blobs in blobs.into_iter().collect::<Vec<_>>().chunks(3) {
            self.machine.ledger.append(blobs.to_vec());
        }
    }

    fn post_headers(&self, heights: RangeInclusive<u64>) {
        self.post(heights.map(|height| header_blob(self.key(height), self.block(height).header())));
    }

    fn post_data(&self, heights: RangeInclusive<u64>) {
        self.post(heights.map(|height| data_blob(self.key(height), self.block(height).data())));
    }

    /// Offers blocks as an honest peer, which must not be blamed.
    async fn give(&self, node: &FollowingNode, heights: RangeInclusive<u64>) {
        for height in heights {
            let data = Piece::Data(Arc::new(self.block(height).data().clone()));
            for status in [offer_header(node, self.signed(height)).await, offer(node, data).await] {
                assert!(
                    !matches!(status, PieceStatus::Invalid(_) | PieceStatus::Fork),
                    "{height}: {status:?}"
                );
            }
        }
    }

    /// Gives the reader the state after a block and no chain, like a restored snapshot.
    async fn restore(&self, height: u64) {
        let store = self.machine.open();
        let (mut engine, _) = open_engine(&self.machine, &store);
        for height in 1..=height {
            engine.execute_block(self.block(height).clone()).await.expect("a valid block");
        }
        let base = Base { height: Height(height), hash: self.block(height).hash() };
        store.writer(Box::new(|_| {})).expect_base(base).await.expect("a healthy disk");
    }

    /// Waits until the whole chain is included. Compares it from height `from`, and checks the node's health.
    async fn check(&self, node: &FollowingNode, from: u64) {
        node.reach(Height(LAST)).await;
        let reader = node.reader();
        for height in from..=LAST {
            assert_eq!(reader.block(Height(height)), Ok(Some(self.block(height).clone())));
            assert_eq!(
                reader.signed_header(Height(height), &Signer::default()),
                Ok(Some(self.signed(height)))
            );
        }
        assert_eq!(
            (node.alarms(), node.observer().await.reasons, reader.evidence()),
            (vec![], vec![], vec![])
        );
        assert_eq!(node.sync().await.highest, Height(LAST));
    }
}
