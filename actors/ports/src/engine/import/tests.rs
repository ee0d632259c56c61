//! Tests the import of valid and forged snapshots from another engine.

use std::sync::Arc;

use async_trait::async_trait;
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{
    EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs, InitChain, PendingTxs,
};
use baton_messages::types::{Hash, Height, StateRoot, Timestamp, Tx};
use baton_storage::memory::{Disk, options};
use baton_storage::snapshots::MemoryFiles;
use baton_storage::{Completion, Snapshots, Store};
use futures::FutureExt;
use uuid::Uuid;

use super::*;
use crate::engine::kv::{self, Kv, Roots};

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("the key-value app never waits")
}

fn genesis() -> InitChain {
    InitChain { time: Timestamp(1), initial_height: Height(1), chain_id: "kv".into() }
}

/// Builds a block with four transactions: an update of a key, a new key, a write that leaves a value
/// unchanged, and an invalid transaction.
fn block(height: u64) -> Arc<Block> {
    let texts =
        [format!("a={height}"), format!("{height}=b"), "same=value".to_owned(), "nonsense".to_owned()];
    let txs = texts.into_iter().map(|text| Tx(text.into())).collect();
    Block::shared(Header { height: Height(height), ..Header::default() }, Data { metadata: None, txs })
}

struct Node {
    store: Store,
    kv: Kv,
}

fn node(roots: Roots, blocks: u64) -> Node {
    let store = Store::create_in_memory(&Disk::new(), options("kv"), Uuid::nil()).expect("an empty disk");
    let mut kv =
        Kv::open(store.backend(), kv::Config { roots, ..kv::Config::default() }).expect("a new state");
    now(kv.init_chain(genesis())).expect("a new chain");
    for height in 1..=blocks {
        now(kv.execute_block(block(height))).expect("it follows");
    }
    Node { store, kv }
}

/// Takes a snapshot and returns the manifest and chunks that a node would serve.
fn snapshot(engine: &mut dyn Execution, store: &Store) -> (Manifest, Vec<Bytes>) {
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), Hash::default(), 1).expect("memory");
    let (export, at) = (now(engine.export_state()), now(engine.position()));
    let (export, at) = (export.expect("it has a state"), at.expect("it has one"));
    let written = Box::new(|made: Result<Manifest, _>| drop(made.expect("memory takes it")));
    let height =
        snapshots.begin(store.backend(), Completion::Inline, export, at, written).expect("nothing pending");
    let manifest = snapshots.kept(height).expect("readable").expect("written").manifest;
    let chunk = |(index, hash): (usize, &Hash)| {
        let index = u32::try_from(index).expect("few");
        snapshots.chunk(height, index, *hash).expect("readable").expect("it has its hash")
    };
    let chunks = manifest.chunks.iter().enumerate().map(chunk).collect();
    (manifest, chunks)
}

fn take(
    engine: &mut dyn Execution,
    store: &Store,
    manifest: &Manifest,
    chunks: &[Bytes],
) -> Result<EnginePosition, ImportError> {
    now(async {
        let mut importer = Importer::begin(engine, store.staging(), manifest.clone()).await?;
        for chunk in chunks {
            importer.take(engine, chunk).await?;
        }
        loop {
            if let Some(position) = importer.finish(engine).await? {
                return Ok(position);
            }
        }
    })
}

/// Changes one record of a snapshot and recomputes the chunk hashes.
fn forged(manifest: &Manifest, chunks: &[Bytes], change: impl Fn(&mut Record)) -> (Manifest, Vec<Bytes>) {
    let mut records = records_in(&chunks[0]).expect("honest");
    // Change a `KvTree` entry if there is one. With `Roots::Testapp`, the root depends only on those entries,
    // so a changed value in `KvState` would not change the root.
    let entry = records.iter().position(|record| record.family == baton_storage::Family::KvTree);
    change(&mut records[entry.unwrap_or(0)]);
    let store = Store::create_in_memory(&Disk::new(), options("kv"), Uuid::nil()).expect("an empty disk");
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), manifest.genesis, 1).expect("memory");
    let export = baton_storage::StateExport { ranges: vec![], records };
    let at = EnginePosition {
        height: manifest.height,
        hash: Some(manifest.hash),
        root: manifest.root.clone(),
        ..EnginePosition::default()
    };
    let written = Box::new(|made: Result<Manifest, _>| drop(made.expect("memory takes it")));
    snapshots.begin(store.backend(), Completion::Inline, export, at, written).expect("nothing pending");
    let manifest = snapshots.kept(manifest.height).expect("readable").expect("written").manifest;
    let chunk = snapshots.chunk(manifest.height, 0, manifest.chunks[0]).expect("readable").expect("there");
    (manifest, vec![chunk])
}

#[test]
fn an_engine_continues_from_the_snapshot_of_another() {
    for roots in [Roots::Tree, Roots::Testapp] {
        let mut source = node(roots, 9);
        let (manifest, chunks) = snapshot(&mut source.kv, &source.store);
        assert_eq!(manifest.height, Height(9));
        let mut target = node(roots, 4);
        let position = take(&mut target.kv, &target.store, &manifest, &chunks).expect("it is honest");
        assert_eq!((position.height, &position.root), (Height(9), &manifest.root));
        for height in 10..=12 {
            let [one, other] =
                [&mut source, &mut target].map(|node| now(node.kv.execute_block(block(height))));
            assert_eq!(one, other, "{roots}: after the snapshot both go on alike");
        }
        let back = now(target.kv.rollback(Height(9))).expect("it has the way back to there");
        assert_eq!(back.root, manifest.root);
        assert!(now(target.kv.rollback(Height(8))).is_err(), "the snapshot has no way back");
        let again = snapshot(&mut target.kv, &target.store);
        assert_eq!(again, (manifest, chunks), "{roots}: both nodes serve the same bytes");
    }
}

#[test]
fn a_forged_snapshot_is_refused_and_the_engine_keeps_its_state() {
    for roots in [Roots::Tree, Roots::Testapp] {
        let mut source = node(roots, 9);
        let (manifest, chunks) = snapshot(&mut source.kv, &source.store);
        let mut target = node(roots, 4);
        let before = now(target.kv.position());
        let value = |record: &mut Record| record.value = Bytes::from_static(b"forged");
        let key = |record: &mut Record| record.key = Bytes::from_static(b"more");
        let family = |record: &mut Record| record.family = baton_storage::Family::KvUndo;
        let forgeries: [&dyn Fn(&mut Record); 3] = [&value, &key, &family];
        for change in forgeries {
            let (forged, chunk) = forged(&manifest, &chunks, change);
            let refused = take(&mut target.kv, &target.store, &forged, &chunk);
            assert!(matches!(refused, Err(ImportError::Refused(_))), "{roots}: {refused:?}");
            assert_eq!(now(target.kv.position()), before);
        }
        let other = Manifest { height: Height(8), ..manifest.clone() };
        let refused = take(&mut target.kv, &target.store, &other, &chunks);
        assert!(
            matches!(refused, Err(ImportError::Refused(_))),
            "C8: the state of another height: {refused:?}"
        );
        let swapped = take(&mut target.kv, &target.store, &manifest, &[Bytes::from_static(b"\x01")]);
        assert!(matches!(swapped, Err(ImportError::Refused(_))), "another chunk");
        let short = take(&mut target.kv, &target.store, &manifest, &[]);
        assert!(matches!(short, Err(ImportError::Refused(_))), "too few chunks");
        take(&mut target.kv, &target.store, &manifest, &chunks).expect("the honest one is taken after all");
    }
}

/// A third-party engine that keeps its state in the store and uses the default snapshot methods.
struct Plain(Kv);

#[async_trait(?Send)]
impl Execution for Plain {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.0.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.0.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.0.filter_txs(request).await
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.0.execute_block(block).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.0.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.0.execution_info().await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.0.position().await
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.0.rollback(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        self.0.prune(height).await
    }
}

#[test]
fn the_default_snapshot_methods_export_and_import_the_state() {
    let Node { store, kv } = node(Roots::Tree, 9);
    let mut source = Plain(kv);
    let (manifest, chunks) = snapshot(&mut source, &store);
    let Node { store, kv } = node(Roots::Tree, 2);
    let mut target = Plain(kv);
    let position = take(&mut target, &store, &manifest, &chunks).expect("it is honest");
    assert_eq!(position.root, manifest.root);
    let next = [&mut source, &mut target].map(|engine| now(engine.execute_block(block(10))));
    assert_eq!(next[0], next[1]);
    // This engine detects a wrong state only after the replacement. It is left empty and restarts from
    // genesis.
    let other = Manifest { root: StateRoot::default(), ..manifest };
    assert!(matches!(take(&mut target, &store, &other, &chunks), Err(ImportError::Refused(_))));
    assert_eq!(now(target.position()).map(|position| position.height), Ok(Height(0)));
    now(target.init_chain(genesis())).expect("it begins anew");
    now(target.execute_block(block(1))).expect("from the first block");
}
