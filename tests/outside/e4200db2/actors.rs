//! Replacements for each actor, as the manual describes them.

use std::cell::OnceCell;
use std::rc::Rc;

use actix::{AsyncContext, ResponseFuture};
use baton::wiring::{Links, checking_producer};
use baton_actors::da::Da;
use baton_actors::da_submitter::DaSubmitter;
use baton_actors::engine::{self, Engine};
use baton_actors::executor::Executor;
use baton_actors::reaper::{self, Reaper};
use baton_actors::sequencer::Sequencer;
use baton_actors::signer::Signer;
use baton_actors::syncer::Syncer;
use sim::prelude::*;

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

fn replace_engine(wiring: &mut Wiring) {
    let Some(execution) = wiring.parts.execution.take() else { return };
    let (ctx, config) = (Context::<Engine>::new(), wiring.settings.engine.clone());
    wiring.engine = Some(EnginePorts::of(&ctx.address()));
    wiring.on_start(move |links| {
        let links = engine::Links { executed: vec![], health: links.engine_health.clone(), hints: None };
        ctx.run(Engine::new(execution(), config, links, Default::default()));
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
fn a_replaced_engine_passes() {
    passes(replace_engine);
}

#[test]
fn a_replaced_sequencer_passes() {
    passes(replace_sequencer);
}

#[test]
fn a_replaced_da_adapter_passes() {
    passes(|wiring| {
        let adapter = |layer| Da::new(layer, wiring.settings.da.clone(), Default::default()).start();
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
            ctx.run(Syncer::new(config, links.syncer.clone(), Default::default(), reader));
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
            Executor::new(config, links, Default::default(), world.clone(), reader.clone(), grant, signer)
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
            DaSubmitter::new(config.clone(), links, Default::default(), world.clone(), reader.clone(), grant)
        }));
        let (links, second) = (links_of(wiring), Duration::from_secs(1));
        wiring.reaper = Some(producer("replaced reaper", move |_| {
            let config = reaper::Config {
                interval: second,
                longest_pause: second,
                reply_within: second,
                max_bytes: 1_000,
            };
            Reaper::new(config, links.get().unwrap().reaper.clone(), Default::default())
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
fn a_replaced_signer_passes() {
    passes(|wiring| {
        let parts = wiring.parts.signer.take().unwrap();
        let signer = Signer::open(wiring.settings.signer.clone(), parts, &wiring.parts.progress);
        wiring.signer = Some(SignerPorts::of(&signer.start()));
    });
}

fn passes(adjust: fn(&mut Wiring)) {
    assert_eq!(crate::calm().run_with(move |_, wiring| adjust(wiring)).broken, None);
}
