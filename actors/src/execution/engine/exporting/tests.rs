//! Tests on real threads that completing a snapshot does not delay blocks.

use std::io;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use actix::Actor;
use baton_messages::chain::Signer;
use baton_messages::command::{Command, HeaderSignature, Lane, Submitted};
use baton_messages::engine::{EngineHealthChanged, ExecuteBlock, InitChain, SetFinal};
use baton_messages::sync::Mutex;
use baton_messages::types::{DaHeight, Hash, Timestamp};
use baton_storage::snapshots::{MemoryFiles, SnapshotFiles};
use baton_storage::{Completion, Snapshots};
use bytes::Bytes;
use tokio::task::LocalSet;

use super::*;
use crate::execution::engine::kv::{self, Kv};
use crate::execution::engine::{Config, Links};
use crate::support::patience::Patience;
use crate::test_chain::TestChain;

/// Snapshot files that stall the completion of a snapshot. Writing the file `next` blocks until the sender of
/// `gate` is dropped.
struct Gated {
    files: MemoryFiles,
    gate: Mutex<mpsc::Receiver<()>>,
    reached: tokio::sync::watch::Sender<bool>,
}

impl SnapshotFiles for Gated {
    fn heights(&self) -> io::Result<Vec<Height>> {
        self.files.heights()
    }

    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>> {
        self.files.read(height, name)
    }

    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()> {
        if name == "next" {
            self.reached.send_replace(true);
            // The timeout prevents a deadlock if this runs on the test's own thread.
            let _ = self.gate.lock().recv_timeout(Duration::from_secs(60));
        }
        self.files.write(height, name, bytes)
    }

    fn remove(&self, height: Height) -> io::Result<()> {
        self.files.remove(height)
    }
}

struct Supervisor;

impl Actor for Supervisor {
    type Context = Context<Self>;
}

impl Handler<EngineHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, _: EngineHealthChanged, _: &mut Context<Self>) {}
}

#[tokio::test]
async fn blocks_are_executed_while_a_snapshot_is_completed() {
    let test = async {
        let chain = TestChain::new(Completion::Thread);
        let (gate, gated) = mpsc::channel();
        let (reached, is_reached) = tokio::sync::watch::channel(false);
        let files = Arc::new(Gated { files: MemoryFiles::default(), gate: Mutex::new(gated), reached });
        let snapshots = Snapshots::open(files, Hash::default(), 1).expect("memory");
        let address = chain.store.reader().genesis().proposer_address.clone();
        let signer = Signer { address, ..Signer::ed25519(&[1; 32]) };
        let plan = SnapshotPlan::new(snapshots.clone(), chain.store.clone(), signer, 0);
        let kv = Box::new(Kv::open(chain.store.backend(), kv::Config::default()).expect("a new state"));
        let links =
            Links { executed: vec![], health: Supervisor.start().recipient(), hints: None, timed: None };
        let engine =
            Engine::new(kv, Config::default(), links, Metrics::default(), Patience::default(), Some(plan))
                .start();
        let execute = async |block| engine.send(ExecuteBlock { block }).await.unwrap().unwrap().root;

        let genesis = InitChain { time: Timestamp(1), initial_height: Height(1), chain_id: "test".into() };
        let root = engine.send(genesis).await.unwrap().unwrap();
        let root = execute(chain.commit(&root, vec![])).await;
        assert_eq!(engine.send(TakeSnapshot).await.unwrap(), Ok(Height(1)));
        let second = chain.commit(&root, vec![]);
        let height = second.height();
        let hash = second.hash();
        let signature = vec![9; 64].into();
        let root = execute(second).await;
        chain.apply(Command::Signature(HeaderSignature { height, hash, signature }));
        for lane in [Lane::Header, Lane::Data] {
            chain.apply(Command::Submitted(Submitted {
                lane,
                from: Height(1),
                to: height,
                da_height: DaHeight(1),
            }));
        }
        chain.apply(Command::Included(height));
        // Retry, because the snapshot may still be being written.
        while !*is_reached.borrow() {
            engine.send(SetFinal { height }).await.unwrap().unwrap();
        }

        execute(chain.commit(&root, vec![])).await;
        assert_eq!(snapshots.newest(), None, "the block did not wait for the file");
        drop(gate);
        while snapshots.newest() != Some(Height(1)) {
            tokio::task::yield_now().await;
        }
    };
    let bounded = tokio::time::timeout(std::time::Duration::from_secs(120), test);
    LocalSet::new().run_until(bounded).await.expect("the snapshot is completed");
}
