//! Tests that randomised histories accept a correct replacement of an actor, and catch a faulty one.
//!
//! Most replacements are new instances of the built-in actors. They have their own metrics, disks and audit
//! logs, which the simulation cannot see. The simulation's checks can therefore observe a replacement only
//! through its ports, the addresses at which it receives messages.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use actix::{AsyncContext, ResponseFuture};
use baton_actors::availability::da::Da;
use baton_actors::availability::da_submitter::DaSubmitter;
use baton_actors::execution::engine::kv::{self, Kv};
use baton_actors::execution::engine::{self, Engine, Execution};
use baton_actors::execution::syncer::Syncer;
use baton_actors::production::executor::Executor;
use baton_actors::production::reaper::{self, Reaper};
use baton_actors::production::sequencer::Sequencer;
use baton_actors::signing::signer::audit::MemoryAudit;
use baton_actors::signing::signer::{MemoryGuard, Signer};
use baton_messages::engine::TxResult;
use baton_messages::sequencer::{Outcome, PostEach, Posted, Receipt};
use baton_storage::memory::Disk;
use baton_wiring::wiring::{Links, Make, checking_producer};
use parking_lot::Mutex;
use sim::bare;
use sim::history::{History, Limits, What};
use sim::prelude::*;

/// Returns the histories to run with each replacement.
///
/// Three features of a history are sensitive to a replacement: a full node with peers, snapshots, and a small
/// queue. For each feature, this function picks the first history that has the feature and also a crash. If
/// `BATON_SEEDS` is set, the function returns that many histories instead, starting at seed 0.
fn histories() -> Vec<History> {
    if let Ok(count) = std::env::var("BATON_SEEDS") {
        return (0..count.parse().expect("BATON_SEEDS is a number")).map(History::of).collect();
    }
    let has = |history: &History, is: fn(&What) -> bool| history.deeds.iter().any(|deed| is(&deed.what));
    let crashes = |history: &History| has(history, |what| matches!(what, What::Crash { .. }));
    let features: [&dyn Fn(&History) -> bool; 3] = [
        &|history| history.shape.full.is_some_and(|full| full.sources.peers && !full.light),
        &|history| history.shape.snapshots_every > 0 && has(history, |what| *what == What::Stale),
        &|history| history.shape.limits.queue_txs < Limits::default().queue_txs,
    ];
    let first_with = |feature: &dyn Fn(&History) -> bool| {
        (0..).map(History::of).find(|history| crashes(history) && feature(history))
    };
    features.into_iter().filter_map(first_with).collect()
}

fn passes(adjust: impl Fn(&mut Wiring) + Clone + Send + 'static) {
    for history in histories() {
        let adjust = adjust.clone();
        let outcome = history.run_with(move |_, wiring| adjust(wiring));
        assert_eq!(outcome.broken, None, "seed {}", history.seed);
    }
}

/// Runs a history without faults on nodes that `adjust` has modified. The modification must break a promise.
/// Returns the text that describes the violation.
fn broken_by(adjust: impl Fn(&mut Wiring) + Send + 'static) -> String {
    History::calm(1).run_with(move |_, wiring| adjust(wiring)).broken.expect("the fault is caught").text
}

/// Returns a cell that holds the node's `Links` once the node has started.
fn links_of(wiring: &mut Wiring) -> Rc<OnceCell<Links>> {
    let cell = Rc::new(OnceCell::new());
    let slot = cell.clone();
    wiring.on_start(move |links| slot.set(links.clone()).expect("a node starts once"));
    cell
}

/// Forwards each message, and lets a function change the reply.
struct Proxy<M: actix::Message<Result: Send> + Send> {
    to: Recipient<M>,
    change: fn(M::Result) -> M::Result,
}

impl<M: actix::Message<Result: Send> + Send + 'static> Actor for Proxy<M> {
    type Context = Context<Self>;
}

impl<M: actix::Message<Result: Send> + Send + 'static> Handler<M> for Proxy<M> {
    type Result = ResponseFuture<M::Result>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        let (reply, change) = (self.to.send(message), self.change);
        Box::pin(async move {
            match reply.await {
                Ok(reply) => change(reply),
                Err(_) => std::future::pending().await,
            }
        })
    }
}

/// Returns a port that forwards each message to the link that `pick` selects.
fn forward<M>(wiring: &mut Wiring, pick: fn(&Links) -> Recipient<M>) -> Recipient<M>
where
    M: actix::Message<Result: Send> + Send + 'static,
{
    let ctx = Context::<Proxy<M>>::new();
    let port = ctx.address().recipient();
    wiring.on_start(move |links| drop(ctx.run(Proxy { to: pick(links), change: |reply| reply })));
    port
}

/// Returns an engine that loses its state at each restart. It also computes different state roots than the
/// simulation's default app.
fn volatile_engine() -> Make<Box<dyn Execution>> {
    Box::new(|| {
        let config = kv::Config { roots: kv::Roots::Testapp, ..kv::Config::default() };
        Box::new(Kv::open(Arc::new(Disk::new().attach()), config).expect("an empty state opens"))
    })
}

fn replace_engine(wiring: &mut Wiring) {
    let Some(execution) = wiring.parts.execution.take() else { return };
    let (ctx, config) = (Context::<Engine>::new(), wiring.settings.engine.clone());
    wiring.engine = Some(EnginePorts::of(&ctx.address()));
    wiring.on_start(move |links| {
        let links =
            engine::Links { executed: vec![], health: links.engine_health.clone(), hints: None, timed: None };
        ctx.run(Engine::new(execution(), config, links, Default::default(), Default::default(), None));
    });
}

fn replace_sequencer(wiring: &mut Wiring) {
    let (ctx, config) = (Context::<Sequencer>::new(), wiring.settings.sequencer.clone());
    let (world, store) = (wiring.parts.world.clone(), wiring.parts.store.clone());
    wiring.sequencer = Some(SequencerPorts::of(&ctx.address()));
    wiring.sequencer_events = Some(SequencerEvents::of(&ctx.address()));
    wiring.on_start(move |links| {
        let links = links.sequencer.clone();
        ctx.run(Sequencer::new(config, links, Default::default(), &world, store.reader(), store.queue()));
    });
}

#[test]
fn a_replaced_execution_backend_on_all_nodes_passes() {
    for history in histories() {
        let outcome = history.run_with_full(
            |_, wiring| wiring.parts.execution = wiring.parts.execution.take().map(|_| volatile_engine()),
            |full| {
                full.parts.execution = full.parts.execution.take().map(|_| volatile_engine());
            },
        );
        assert_eq!(outcome.broken, None, "seed {}", history.seed);
    }
}

#[test]
fn a_replaced_engine_passes() {
    passes(replace_engine);
}

#[test]
fn a_replaced_sequencer_passes() {
    passes(replace_sequencer);
}

#[test]
fn a_replaced_signer_with_its_own_guard_passes() {
    for history in histories() {
        let guards = Mutex::new(BTreeMap::<usize, MemoryGuard>::new());
        let outcome = history.run_with(move |node, wiring| {
            // Machines numbered 100 and above are guests: they are not members, and exist only to disturb the
            // cluster. The simulation gives the built-in signer of a guest a copy of a member's guard. So
            // guests keep that signer.
            let Some(mut parts) = wiring.parts.signer.take_if(|_| node < 100) else { return };
            parts.guard = Box::new(guards.lock().entry(node).or_default().clone());
            parts.audit = Box::new(MemoryAudit::default());
            let signer = Signer::open(wiring.settings.signer.clone(), parts, &wiring.parts.progress);
            wiring.signer = Some(SignerPorts::of(&signer.start()));
        });
        assert_eq!(outcome.broken, None, "seed {}", history.seed);
    }
}

#[test]
fn a_replaced_audit_log_and_replaced_metrics_pass() {
    passes(|wiring| {
        wiring.metrics = Default::default();
        if let Some(parts) = &mut wiring.parts.signer {
            parts.audit = Box::new(MemoryAudit::default());
        }
    });
}

#[test]
fn a_replaced_da_adapter_passes() {
    passes(|wiring| {
        let adapter = |layer| Da::new(layer, wiring.settings.da.clone(), Default::default(), None).start();
        wiring.da = wiring.parts.da.clone().map(|layer| DaPorts::of(&adapter(layer)));
    });
}

#[test]
fn a_replaced_syncer_passes() {
    passes(|wiring| {
        let mut ctx = Context::<Syncer>::new();
        ctx.set_mailbox_capacity(1024);
        let (config, reader) = (wiring.settings.syncer.clone(), wiring.parts.store.reader());
        wiring.syncer = Some(SyncerPorts::of(&ctx.address()));
        wiring.on_start(move |links| {
            ctx.run(Syncer::from_setup(bare::syncer(config, links.syncer.clone(), reader)));
        });
    });
}

#[test]
fn a_replaced_executor_passes() {
    passes(|wiring| {
        let (links, settings) = (links_of(wiring), wiring.settings.clone());
        let (world, reader) = (wiring.parts.world.clone(), wiring.parts.store.reader());
        wiring.executor = Some(checking_producer("replaced executor", move |grant| {
            let (config, signer) = (settings.executor.clone(), settings.da_submitter.signer.clone());
            let links = links.get().unwrap().executor.clone();
            Executor::from_setup(bare::executor(config, links, world.clone(), reader.clone(), signer), grant)
        }));
    });
}

#[test]
fn a_replaced_da_submitter_and_reaper_pass() {
    passes(|wiring| {
        let (links, config) = (links_of(wiring), wiring.settings.da_submitter.clone());
        let (world, reader) = (wiring.parts.world.clone(), wiring.parts.store.reader());
        wiring.da_submitter = Some(producer("replaced DA submitter", move |grant| {
            let links = links.get().unwrap().da_submitter.clone();
            DaSubmitter::from_setup(
                bare::da_submitter(config.clone(), links, world.clone(), reader.clone()),
                grant,
            )
        }));
        let (links, second) = (links_of(wiring), Duration::from_secs(1));
        wiring.reaper = Some(producer("replaced reaper", move |_| {
            let config = reaper::Config {
                interval: second,
                longest_pause: second,
                reply_within: second,
                max_bytes: 1_000,
            };
            let links = links.get().unwrap().reaper.clone();
            Reaper::from_setup(reaper::Setup { config, links, metrics: Default::default() })
        }));
    });
}

#[test]
fn proxies_for_raft_supervisor_and_p2p_pass() {
    passes(|wiring| {
        wiring.raft = Some(RaftPorts {
            propose: forward(wiring, |links| links.raft.propose.clone()),
            settle: forward(wiring, |links| links.raft.settle.clone()),
            record: forward(wiring, |links| links.raft.record.clone()),
            view: forward(wiring, |links| links.raft.view.clone()),
        });
        wiring.supervisor = Some(Between::new(|ports: SupervisorPorts| SupervisorPorts {
            leadership: Proxy { to: ports.leadership, change: |reply| reply }.start().recipient(),
            ..ports
        }));
        if wiring.parts.p2p.is_some() {
            macro_rules! p2p_ports {
                ($($port:ident),*) => {
                    P2pPorts { $($port: forward(wiring, |links| links.p2p.clone().unwrap().$port)),* }
                };
            }
            wiring.p2p = Some(p2p_ports!(
                publish,
                publish_tail,
                fetch_headers,
                fetch_data,
                fetch_head,
                fetch_by_hash,
                report,
                net_info
            ));
        }
    });
}

#[test]
fn a_sequencer_that_invents_results_is_caught() {
    let text = broken_by(|wiring| {
        replace_engine(wiring);
        replace_sequencer(wiring);
        let ports = wiring.sequencer.as_mut().unwrap();
        let change = |reply: Result<Outcome, AwaitError>| {
            reply.map(|outcome| Outcome { result: Some(TxResult::Skipped("invented".to_owned())), ..outcome })
        };
        ports.await_tx = Proxy { to: ports.await_tx.clone(), change }.start().recipient();
    });
    assert!(text.starts_with("P3") && text.contains("invented"), "{text}");
}

#[test]
fn an_engine_with_wrong_results_is_caught() {
    type Reply = Result<Executed, EngineError>;
    let extra: fn(Reply) -> Reply = |reply| {
        let results = |executed: &Executed| Arc::new([&executed.results[..]; 2].concat());
        reply.map(|executed| Executed { results: results(&executed), ..executed })
    };
    let different: fn(Reply) -> Reply = |reply| {
        let results = |count| Arc::new(vec![TxResult::Skipped("only here".to_owned()); count]);
        reply.map(|executed| Executed { results: results(executed.results.len()), ..executed })
    };
    for (change, expected) in [(extra, "transactions and"), (different, "two executions")] {
        let outcome = History::calm(1).run_with(move |node, wiring| {
            replace_engine(wiring);
            if let Some(ports) = wiring.engine.as_mut().filter(|_| node == 1) {
                ports.execute = Proxy { to: ports.execute.clone(), change }.start().recipient();
            }
        });
        let text = outcome.broken.expect("the fault is caught").text;
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_da_adapter_that_reports_wrong_heights_is_caught() {
    let text = broken_by(|wiring| {
        let ports = wiring.da.as_mut().unwrap();
        let change = |reply: Result<DaHeight, DaError>| reply.map(|height| DaHeight(height.0 + 1));
        ports.submit = Proxy { to: ports.submit.clone(), change }.start().recipient();
    });
    assert!(text.starts_with("P7") && text.contains("as recorded"), "{text}");
}

#[test]
fn a_sequencer_that_loses_transactions_is_caught() {
    let text = broken_by(|wiring| {
        replace_sequencer(wiring);
        let accept = |post: &PostTxs| {
            Ok(Posted::new(post.txs.iter().map(|tx| Receipt::Queued(tx.hash())).collect(), Height(0)))
        };
        let accept_each = move |posts: &PostEach| posts.0.iter().map(accept).collect();
        wiring.sequencer_events.as_mut().unwrap().post_each = probe(accept_each).0;
    });
    assert!(text.starts_with("P3") && text.contains("no quorum of disks holds it"), "{text}");
}

#[test]
fn a_signer_without_a_guard_is_caught() {
    let calm = History::calm(1);
    let deeds = [(1_000, What::HandOff { to: sim::history::Who::Follower(0) }), (3_000, What::Stale)];
    let deeds = deeds.map(|(at_ms, what)| sim::history::Deed { at_ms, what }).to_vec();
    let outcome = History { deeds, ..calm }.run_with(|_, wiring| {
        let parts = wiring.parts.signer.take().unwrap();
        let signer = Signer::open(wiring.settings.signer.clone(), parts, &wiring.parts.progress).start();
        let ports = SignerPorts::of(&signer);
        let change = |reply: Result<Bytes, SignError>| reply.or_else(|_| Ok(Bytes::from_static(&[1; 64])));
        let sign = Proxy { to: ports.sign.clone(), change }.start().recipient();
        wiring.signer = Some(SignerPorts { sign, ..ports });
    });
    let text = outcome.broken.expect("the fault is caught").text;
    assert!(text.starts_with("I5") || text.starts_with("I1"), "{text}");
}
