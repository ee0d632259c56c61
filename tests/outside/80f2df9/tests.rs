//! A user's app: its registration in the node, its histories, and the examples of the manual.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use baton::actors::engine::Execution;
use baton::actors::engine::kv::{self, Kv};
use baton::app::{App, Opened, Site};
use baton::exit::ExitError;
use baton::messages::types::Tx;
use baton::storage::{Backend, Reader};
use sim::history::{History, Limits, Shape};
use sim::prelude::*;
use sim::{Sender, SimApp};

/// The key-value engine under another name, with its own transactions.
struct Notes;

impl App for Notes {
    fn name(&self) -> &'static str {
        "notes"
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        Ok(Opened::engine(Kv::open(Arc::clone(&site.store), kv::Config::default()).unwrap()))
    }
}

impl SimApp for Notes {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        match Kv::open(state, kv::Config::default()) {
            Ok(engine) => Ok(Box::new(engine)),
            Err(error) => Err(EngineError::Unavailable(error.to_string())),
        }
    }

    fn tx(&self, _: Sender, _: u64, text: String) -> Tx {
        Tx(Bytes::from(format!("note.{text}")))
    }

    fn check(&self, _: Arc<dyn Backend>, chain: &Reader) {
        if let Some(block) = chain.block(chain.tip().height).unwrap() {
            assert!(block.txs().iter().all(|tx| tx.0.starts_with(b"note.")));
        }
    }
}

#[test]
fn an_app_fits_the_entry_point() {
    let _entry_point: fn(Vec<Box<dyn App>>) -> ! = baton::run_with;
    let app: Box<dyn App> = Box::new(Notes);
    assert_eq!(app.name(), "notes");
}

#[test]
fn an_app_survives_hostile_histories() {
    for seed in 0..4 {
        assert_eq!(History::of(seed).run_app(Notes).broken, None, "seed {seed}");
    }
}

#[test]
fn a_history_takes_limits_and_signs_ahead() {
    let calm = History::calm(3);
    let limits = Limits { replay_window: 30, queue_txs: 20, epoch: 10 };
    let history = History { shape: Shape { limits, ..calm.shape.clone() }, span_ms: 3_000, ..calm };
    assert_eq!(history.run_with(|_, wiring| sim::sign_ahead(wiring)).broken, None);
}

#[test]
fn a_replaced_syncer_executes_nothing() {
    cluster_run(8, |seed| {
        let mut cluster = Cluster::swapped(3, seed, |node, wiring| {
            if node == 0 {
                let (applied, term_applied) = (probe(|_: &Applied| ()).0, probe(|_: &TermApplied| ()).0);
                wiring.syncer = Some(SyncerPorts { applied, term_applied });
            }
        });
        cluster.reach_everywhere(10);
        let view = cluster.ask(0, |node| async move { node.supervisor().await }).unwrap();
        assert_eq!((view.executed, view.grant), (Height(0), None));
    });
}

#[test]
fn an_intercepted_supervisor_gives_no_grant() {
    cluster_run(9, |seed| {
        let mut cluster = Cluster::swapped(3, seed, |node, wiring| {
            if node == 0 {
                let (leadership, _) = probe(|_: &LeadershipChanged| ());
                wiring.supervisor = Some(Between::new(|real| SupervisorPorts { leadership, ..real }));
            }
        });
        cluster.elect(0);
        let view = cluster.ask(0, |node| async move { node.supervisor().await }).unwrap();
        assert_eq!(view.grant, None);
    });
}

#[test]
fn a_replaced_p2p_actor_receives_each_block() {
    cluster_run(10, |seed| {
        let published = Rc::new(RefCell::new(vec![]));
        let record = published.clone();
        let mut cluster = Cluster::swapped(3, seed, move |_, wiring| {
            let record = record.clone();
            wiring.p2p = Some(P2pPorts {
                publish: probe(move |asked: &PublishBlock| {
                    Ok(record.borrow_mut().push(asked.block.height()))
                })
                .0,
                publish_tail: probe(|_: &PublishTail| Ok(())).0,
                fetch_headers: probe(|_: &FetchHeaders| Err(FetchError::NoPeers)).0,
                fetch_data: probe(|_: &FetchData| Err(FetchError::NoPeers)).0,
                fetch_head: probe(|_: &FetchHead| Err(FetchError::NoPeers)).0,
                fetch_by_hash: probe(|_: &FetchByHash| Err(FetchError::NoPeers)).0,
                report: probe(|_: &ReportPeer| ()).0,
                net_info: probe(|_: &GetNetInfo| NetView::default()).0,
            });
        });
        cluster.reach(5);
        assert_eq!(published.borrow()[..3], [Height(1), Height(2), Height(3)]);
    });
}
