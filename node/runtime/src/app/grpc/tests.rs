//! Tests the gRPC adapter against engines that lose state, drop responses or misbehave.

mod fake;
mod gateway_tests;

use std::time::Duration;

use baton_actors::execution::engine::Execution;
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{EngineError, Executed, FilterStatus, FilterTxs, InitChain, PendingTxs};
use baton_messages::types::{Hash, Height, StateRoot, Timestamp, Tx};
use baton_storage::memory::Disk;
use bytes::Bytes;

use self::fake::{Fake, Fault, Kind, PROPOSER};
use super::connection::CallError;
use super::execution::{Config, Remote};
use super::*;

/// Creates an adapter for the fake engine, on an in-memory store.
fn remote(fake: &Fake, disk: &Disk) -> Remote {
    let config = Config {
        address: fake.address(),
        within: Duration::from_secs(60),
        block_bytes: 1 << 10,
        genesis: genesis(),
    };
    Remote::new(config, Arc::new(disk.attach()))
}

fn genesis() -> InitChain {
    InitChain { time: Timestamp(1), initial_height: Height(1), chain_id: "test".to_owned() }
}

/// Builds the first `count` blocks of a chain. Block `n` contains the transaction `n`.
fn chain(count: u64) -> Vec<Arc<Block>> {
    let block = |height: u64| {
        let txs: Vec<String> = (1..height).map(|tx| tx.to_string()).collect();
        let app_hash = Bytes::from(txs.join(","));
        let header =
            Header { height: Height(height), time: Timestamp(height), app_hash, ..Header::default() };
        Block::shared(header, Data { metadata: None, txs: vec![tx(&height.to_string())] })
    };
    (1..=count).map(block).collect()
}

fn tx(text: &str) -> Tx {
    Tx(Bytes::copy_from_slice(text.as_bytes()))
}

fn root(text: &str) -> StateRoot {
    StateRoot(Bytes::copy_from_slice(text.as_bytes()))
}

/// Returns the error message of an `ExecuteTxs` call that timed out.
fn late(fake: &Fake, within: Duration) -> String {
    CallError::Late { address: fake.address(), method: "ExecuteTxs", within }.to_string()
}

/// Executes the missing blocks of `chain`, as the syncer does, and returns their number.
async fn follow(engine: &mut Remote, chain: &[Arc<Block>]) -> Result<usize, EngineError> {
    engine.init_chain(genesis()).await?;
    let at = engine.position().await?;
    let missing = &chain[usize::try_from(at.height.0).unwrap()..];
    for block in missing {
        engine.execute_block(Arc::clone(block)).await?;
    }
    Ok(missing.len())
}

#[track_caller]
fn assert_unavailable_with<T: std::fmt::Debug>(answer: Result<T, EngineError>, words: &[&str]) {
    let Err(EngineError::Unavailable(reason)) = &answer else { panic!("{answer:?}") };
    for word in words {
        assert!(reason.contains(word), "{word}: {reason}");
    }
}

#[tokio::test]
async fn blocks_are_executed_once_and_in_order() {
    for kind in [Kind::Reports, Kind::Compares, Kind::Careless] {
        let (fake, disk, chain) = (Fake::start(kind).await, Disk::new(), chain(3));
        let mut engine = remote(&fake, &disk);
        assert_eq!(engine.init_chain(genesis()).await, Ok(root("")), "an empty root is one");
        let first = engine.execute_block(chain[0].clone()).await;
        let (height, hash) = (Height(1), chain[0].hash());
        assert_eq!(first, Ok(Executed { height, hash, root: root("1"), results: Arc::default() }));
        assert_eq!(engine.execute_block(chain[0].clone()).await, first, "from the record");
        let other = Block::shared(Header { height, ..Header::default() }, Data::default());
        let asked = other.hash();
        let refused = engine.execute_block(other).await;
        assert_eq!(refused, Err(EngineError::OtherBlock { height, executed: hash, asked }));
        let refused = engine.execute_block(chain[2].clone()).await;
        assert_eq!(refused, Err(EngineError::NotNext { asked: Height(3), at: height }));
        assert_eq!(follow(&mut engine, &chain).await, Ok(2));
        engine.set_final(Height(2)).await.unwrap();
        let at = engine.position().await.unwrap();
        assert_eq!((at.height, at.hash, at.root), (Height(3), Some(chain[2].hash()), root("1,2,3")));
        assert_eq!((at.final_height, fake.executed()), (Height(2), 3));
    }
}

#[tokio::test]
async fn an_engine_receives_its_own_root_in_place_of_a_listed_one() {
    let (fake, disk, mut chain) = (Fake::start(Kind::Compares).await, Disk::new(), chain(4));
    let header = Header { app_hash: Bytes::from_static(b"wrong"), ..chain[2].header().clone() };
    chain[2] = Block::shared(header, chain[2].data().clone());
    let mut engine = remote(&fake, &disk);
    assert_unavailable_with(follow(&mut engine, &chain).await, &["block 3 builds on state root"]);
    engine.wrong_roots = "2".parse().unwrap();
    assert_eq!(follow(&mut engine, &chain).await, Ok(2));
    assert_eq!(fake.root(), "1,2,3,4");
}

#[tokio::test]
async fn an_engine_that_restarts_empty_executes_all_blocks_again() {
    for kind in [Kind::Reports, Kind::Compares] {
        let (mut fake, disk, chain) = (Fake::start(kind).await, Disk::new(), chain(5));
        let mut engine = remote(&fake, &disk);
        assert_eq!(follow(&mut engine, &chain).await, Ok(5));
        fake.restart(true).await;
        assert_eq!(follow(&mut engine, &chain).await, Ok(5), "{kind:?}");
        fake.restart(false).await;
        assert_eq!(follow(&mut engine, &chain).await, Ok(0), "{kind:?} kept its state");
        // Restart the node as well as the engine.
        fake.restart(true).await;
        assert_eq!(follow(&mut remote(&fake, &disk), &chain).await, Ok(5), "{kind:?}");
        assert_eq!(fake.root(), "1,2,3,4,5");
    }
}

#[tokio::test]
async fn an_engine_without_checks_is_stopped_after_losing_its_state() {
    let (mut fake, disk, chain) = (Fake::start(Kind::Careless).await, Disk::new(), chain(5));
    let mut engine = remote(&fake, &disk);
    assert_eq!(follow(&mut engine, &chain).await, Ok(5));
    fake.restart(true).await;
    assert_unavailable_with(follow(&mut engine, &chain).await, &[&chain[4].hash().to_string()]);
    assert_unavailable_with(follow(&mut engine, &chain).await, &[&chain[0].hash().to_string()]);
    fake.restart(true).await;
    assert_eq!(follow(&mut engine, &chain).await, Ok(5), "from the first block on");
    assert_eq!(fake.root(), "1,2,3,4,5");
}

#[tokio::test]
async fn a_block_whose_answer_was_lost_is_executed_once() {
    for kind in [Kind::Reports, Kind::Compares] {
        let (fake, disk, chain) = (Fake::start(kind).await, Disk::new(), chain(4));
        let mut engine = remote(&fake, &disk);
        assert_eq!(follow(&mut engine, &chain[..2]).await, Ok(2));
        fake.inject(Fault::LosesAnswers);
        engine.session.as_mut().unwrap().connection.connection.within = Duration::from_millis(100);
        let lost = engine.execute_block(chain[2].clone()).await;
        assert_unavailable_with(lost, &[&late(&fake, Duration::from_millis(100))]);
        assert_eq!(
            engine.block_timeout.current(Duration::from_secs(1)).as_secs(),
            2,
            "a slow block gets more time"
        );
        fake.inject(Fault::None);
        if let Some(session) = &mut engine.session {
            session.connection.connection.within = Duration::from_secs(60);
        }
        // Check both the running adapter and a new one, which simulates a node restart.
        let mut engines = [engine, remote(&fake, &disk)];
        if kind == Kind::Reports {
            engines.reverse();
        }
        for engine in &mut engines {
            let last = chain[2].clone();
            engine.blocks = Box::new(move |height| Ok((height == last.height()).then(|| last.clone())));
            follow(engine, &chain[..3]).await.unwrap();
            assert_eq!(engine.position().await.unwrap().root, root("1,2,3"), "{kind:?}");
            assert_eq!(engine.next_proposer(Height(3)).await, Ok(Some(PROPOSER)), "{kind:?}");
        }
        assert_eq!(fake.executed(), 3, "{kind:?}");
    }
}

#[tokio::test]
async fn a_refusal_names_the_address_the_method_and_the_reason() {
    let (fake, disk, chain) = (Fake::start(Kind::Reports).await, Disk::new(), chain(1));
    let mut engine = remote(&fake, &disk);
    engine.init_chain(genesis()).await.unwrap();
    fake.inject(Fault::Refuses);
    let refused = engine.execute_block(chain[0].clone()).await;
    assert_unavailable_with(
        refused,
        &["ExecuteTxs", &fake.address().to_string(), "Internal", "no space left"],
    );
    fake.inject(Fault::None);
    assert_eq!(follow(&mut engine, &chain).await, Ok(1));
    let gone = CallError::NoConnection { address: fake.address(), reason: String::new() };
    drop(fake);
    assert_unavailable_with(engine.position().await, &[&gone.to_string()]);
}

#[tokio::test]
async fn a_state_root_that_differs_from_the_record_is_detected() {
    for kind in [Kind::Reports, Kind::Compares] {
        let (mut fake, disk, chain) = (Fake::start(kind).await, Disk::new(), chain(3));
        let mut engine = remote(&fake, &disk);
        assert_eq!(follow(&mut engine, &chain).await, Ok(3));
        fake.restart(true).await;
        fake.inject(Fault::WrongRoots);
        assert_unavailable_with(follow(&mut engine, &chain).await, &[&chain[0].hash().to_string()]);
        assert!(follow(&mut engine, &chain).await.is_err(), "and stays noticed");
        fake.restart(true).await;
        assert_eq!(follow(&mut engine, &chain).await, Ok(3));
    }
}

#[tokio::test]
async fn rollback_works_only_if_the_engine_supports_it() {
    let (fake, disk, chain) = (Fake::start(Kind::Reports).await, Disk::new(), chain(4));
    let mut engine = remote(&fake, &disk);
    assert_eq!(follow(&mut engine, &chain).await, Ok(4));
    let back = engine.rollback(Height(2)).await.unwrap();
    assert_eq!((back.height, back.hash, back.root), (Height(2), Some(chain[1].hash()), root("1,2")));
    assert_eq!(follow(&mut engine, &chain).await, Ok(2));
    assert_eq!(engine.rollback(Height(0)).await.unwrap().root, root(""));
    let refused = engine.rollback(Height(1)).await;
    assert_eq!(refused, Err(EngineError::NotNext { asked: Height(1), at: Height(0) }));

    let (fake, disk) = (Fake::start(Kind::Compares).await, Disk::new());
    let mut engine = remote(&fake, &disk);
    assert_eq!(follow(&mut engine, &chain).await, Ok(4));
    let refused = engine.rollback(Height(2)).await;
    assert_eq!(refused, Err(EngineError::CannotRollBack { asked: Height(2), oldest: Height(4) }));
}

#[tokio::test]
async fn an_engine_with_a_low_message_limit_is_refused_on_connect() {
    let (fake, disk) = (Fake::start(Kind::Reports).await, Disk::new());
    fake.inject(Fault::SmallMessageLimit);
    assert_unavailable_with(
        remote(&fake, &disk).init_chain(genesis()).await,
        &["FilterTxs", "grpc.MaxRecvMsgSize"],
    );
}

#[tokio::test]
async fn an_engine_filters_transactions_and_has_a_pool() {
    let (fake, disk) = (Fake::start(Kind::Reports).await, Disk::new());
    let mut engine = remote(&fake, &disk);
    let filter = FilterTxs { txs: ["1", "remove", "postpone"].map(tx).to_vec(), max_bytes: 100, forced: 0 };
    let statuses = engine.filter_txs(filter.clone()).await;
    assert_eq!(statuses, Ok(vec![FilterStatus::Ok, FilterStatus::Remove, FilterStatus::Postpone]));
    let request = PendingTxs { max_bytes: 7, in_chain: vec![] };
    assert_eq!(engine.pending_txs(request.clone()).await, Ok(["old", "new"].map(tx).to_vec()));
    fake.inject(Fault::WrongSizes);
    assert_unavailable_with(engine.pending_txs(request.clone()).await, &["GetTxs", "9 bytes"]);

    // An engine need not implement filtering or a transaction pool.
    let (fake, disk) = (Fake::start(Kind::Compares).await, Disk::new());
    let mut engine = remote(&fake, &disk);
    assert_eq!(engine.filter_txs(filter).await, Ok(vec![FilterStatus::Ok; 3]));
    assert_eq!(engine.pending_txs(request).await, Ok(vec![]));
    assert_eq!(engine.execution_info().await.map(|info| info.max_gas), Ok(0));
}

/// A machine crash can lose the node's records of the last executed blocks. The engine is then ahead of the
/// records, and the adapter must accept the engine's position.
#[tokio::test]
async fn an_engine_ahead_of_the_records_keeps_its_position() {
    let (fake, disk, chain) = (Fake::start(Kind::Reports).await, Disk::new(), chain(3));
    let mut engine = remote(&fake, &disk);
    assert_eq!(follow(&mut engine, &chain).await, Ok(3));
    let mut engine = remote(&fake, &Disk::new());
    engine.init_chain(genesis()).await.unwrap();
    let at = engine.position().await.unwrap();
    assert_eq!((at.height, at.hash, at.root), (Height(3), None::<Hash>, root("1,2,3")));
    assert_unavailable_with(engine.next_proposer(Height(3)).await, &["lacks block 3"]);
    engine.execute_block(chain[2].clone()).await.unwrap();
    assert_eq!(engine.position().await.unwrap().hash, Some(chain[2].hash()));
    assert_eq!(fake.executed(), 3);
}

#[tokio::test]
async fn the_next_proposer_survives_restarts_and_a_rollback() {
    for kind in [Kind::Reports, Kind::Compares] {
        let (mut fake, disk, chain) = (Fake::start(kind).await, Disk::new(), chain(4));
        let mut engine = remote(&fake, &disk);
        for (height, named) in [(0, None), (2, None), (3, Some(PROPOSER)), (4, None)] {
            follow(&mut engine, &chain[..height]).await.unwrap();
            assert_eq!(engine.next_proposer(Height(height as u64)).await, Ok(named), "{kind:?} at {height}");
            fake.restart(false).await;
            engine = remote(&fake, &disk);
            assert_eq!(
                engine.next_proposer(Height(height as u64)).await,
                Ok(named),
                "{kind:?} restarted at {height}"
            );
        }
        if kind == Kind::Reports {
            engine.rollback(Height(3)).await.unwrap();
            assert_unavailable_with(engine.next_proposer(Height(4)).await, &["not the engine's last"]);
            assert_eq!(engine.next_proposer(Height(3)).await, Ok(Some(PROPOSER)));
        }
    }
}

#[tokio::test]
async fn a_malformed_next_proposer_is_refused() {
    let (fake, disk) = (Fake::start(Kind::Reports).await, Disk::new());
    fake.inject(Fault::ShortProposer);
    assert_unavailable_with(
        follow(&mut remote(&fake, &disk), &chain(3)).await,
        &["next_proposer_address has 20 bytes"],
    );
}
