//! The examples of the guides and of the simulation's rustdoc, each as the body of a test.

/// From `README.md`.
#[test]
fn an_idle_leader_is_replaced() {
    use sim::prelude::*;

    cluster_run(1, |seed| {
        let mut cluster = Cluster::swapped(3, seed, |node, wiring| {
            if node == 0 {
                wiring.executor = Some(producer("idle", |_grant| Idle));
            }
        });
        cluster.elect(0);
        cluster.until("a leader that makes blocks", |cluster| cluster.leader() != Some(0));
        let height = cluster.heights()[1];
        cluster.reach(height.0 + 10);
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn actors_from_their_setups_give_the_same_run() {
    use baton_actors::execution::syncer::Syncer;
    use baton_actors::production::executor::Executor;
    use sim::history::History;

    let built_in = History::calm(7).run_with(|_, _| ());
    let replaced = History::calm(7).run_with(|_, wiring| {
        wiring.replace_syncer(Syncer::from_setup);
        wiring.replace_executor(Executor::from_setup);
    });
    assert_eq!(replaced.broken, None);
    assert_eq!(replaced.trace, built_in.trace);
}

/// From `docs/extend/actors.md`.
#[test]
fn a_reaper_submits_through_its_setup() {
    use baton_actors::production::reaper;
    use sim::prelude::*;

    struct Greeter(reaper::Setup);

    impl Actor for Greeter {
        type Context = Context<Self>;

        fn started(&mut self, _: &mut Context<Self>) {
            let submit = self.0.links.submit_txs.clone();
            actix::spawn(async move {
                let _ = submit.send(SubmitTxs { txs: vec![tx("hello=world")] }).await;
            });
        }
    }

    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| wiring.replace_reaper(|setup, _grant| Greeter(setup));
        let node = Node::start(&Plan { pool: true, adjust: Some(Box::new(swap)), ..Plan::default() });
        node.reach(10).await;
        let blocks = (1..=10).map(|height| node.reader().block(Height(height)).unwrap().unwrap());
        assert_eq!(blocks.map(|block| block.data().txs.len()).sum::<usize>(), 1);
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn a_link_can_be_intercepted() {
    use baton_actors::production::executor::Executor;
    use sim::prelude::*;

    struct Delay(Recipient<ProposeBlock>);

    impl Actor for Delay {
        type Context = Context<Self>;
    }

    impl Handler<ProposeBlock> for Delay {
        type Result = actix::ResponseFuture<<ProposeBlock as actix::Message>::Result>;

        fn handle(&mut self, proposal: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
            let raft = self.0.clone();
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(5)).await;
                raft.send(proposal).await.expect("Raft outlives the executor")
            })
        }
    }

    cluster_run(7, |seed| {
        let swap = |_node, wiring: &mut Wiring| {
            wiring.replace_executor(|mut setup, grant| {
                setup.links.propose = Delay(setup.links.propose.clone()).start().recipient();
                Executor::from_setup(setup, grant)
            });
        };
        let plan = ClusterPlan {
            keep_blocks: Some(10),
            snapshots_every: Some(10), // pruning needs snapshots
            adjust: Some(std::rc::Rc::new(swap)),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, "hello=world");
        cluster.reach_everywhere(100);
        assert!((0..3).all(|node| cluster.reader(node).first_height_with_body() > Height(10)));

        cluster.kill(leader);
        cluster.reach(150);
        cluster.come_to_rest(); // restarts the node, and checks the whole chain
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn a_da_adapter_can_refuse_all_blobs() {
    use baton::wiring::{DaPorts, Wiring};
    use baton_messages::da::{DaError, DaHead, GetBlobs, GetDaHead, SubmitBlobs};
    use baton_messages::types::Height;
    use sim::{Machine, Node, Plan, Power, probe, sim_run};

    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| {
            let (submit, _) = probe(|_: &SubmitBlobs| Err(DaError::Other("no funds".into())));
            let (get, _) = probe(|_: &GetBlobs| Ok(vec![]));
            let (head, _) = probe(|_: &GetDaHead| Ok(DaHead::default()));
            wiring.da = Some(DaPorts { submit, get, head });
        };
        let machine = Machine::new(7);
        let plan =
            Plan { max_da_backlog: 10, adjust: Some(Box::new(swap)), ..Plan::on(machine, Power::default()) };
        let node = Node::start(&plan);
        node.reach(10).await;
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;

        assert_eq!(node.tip().height, Height(10), "nothing is on DA: production pauses at the backlog");
        let view = node.supervisor().await;
        assert!(view.pause.expect("it says why").contains("wait for the DA layer"));
        assert!(view.da_trouble.expect("and what DA says").contains("no funds"));
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn a_syncer_can_be_disabled() {
    use sim::prelude::*;

    cluster_run(8, |seed| {
        let mut cluster = Cluster::swapped(3, seed, |node, wiring| {
            if node == 0 {
                let (applied, term_applied) = (probe(|_: &Applied| ()).0, probe(|_: &TermApplied| ()).0);
                wiring.syncer = Some(SyncerPorts { applied, term_applied });
            }
        });
        cluster.reach_everywhere(10);
        let view = cluster.ask(0, |node| async move { node.supervisor().await }).unwrap();
        assert_eq!((view.executed, view.grant), (Height(0), None), "its engine receives no blocks");
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn a_p2p_actor_records_published_blocks() {
    use sim::prelude::*;

    cluster_run(10, |seed| {
        let published = std::rc::Rc::new(std::cell::RefCell::new(vec![]));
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

/// From `docs/extend/actors.md`.
#[test]
fn the_supervisor_can_be_intercepted() {
    use sim::prelude::*;

    cluster_run(9, |seed| {
        let mut cluster = Cluster::swapped(3, seed, |node, wiring| {
            if node == 0 {
                let (ignored, _received) = probe(|_: &LeadershipChanged| ());
                let between = |real| SupervisorPorts { leadership: ignored, ..real };
                wiring.supervisor = Some(Between::new(between));
            }
        });
        cluster.elect(0);
        let view = cluster.ask(0, |node| async move { node.supervisor().await }).unwrap();
        assert_eq!(view.grant, None, "it leads, and its supervisor was not notified");
    });
}

/// From `docs/extend/actors.md`.
#[test]
fn an_actor_gets_its_links_on_start() {
    use actix::AsyncContext;
    use baton_actors::production::sequencer::Sequencer;
    use sim::history::History;
    use sim::prelude::*;

    let outcome = History::calm(7).run_with(|_, wiring| {
        let (ctx, config) = (Context::<Sequencer>::new(), wiring.settings.sequencer.clone());
        let (world, store) = (wiring.parts.world.clone(), wiring.parts.store.clone());
        wiring.sequencer = Some(SequencerPorts::of(&ctx.address()));
        wiring.sequencer_events = Some(SequencerEvents::of(&ctx.address()));
        wiring.on_start(move |links| {
            let links = links.sequencer.clone();
            ctx.run(Sequencer::new(config, links, Default::default(), &world, store.reader(), store.queue()));
        });
    });
    assert_eq!(outcome.broken, None);
}

/// From `docs/internals/testing.md`.
#[test]
fn a_history_is_data_and_repeats() {
    use sim::history::{Deed, DiskFault, History, What, Who};

    let hang = What::Disk { node: Who::Leader, fault: DiskFault::Hang, for_ms: 2_000 };
    let history =
        History { deeds: vec![Deed { at_ms: 1_000, what: hang }], span_ms: 5_000, ..History::calm(7) };
    let outcome = history.run();
    assert_eq!(outcome.broken, None, "{}", sim::story::story(&history, &outcome));
    assert_eq!(outcome.trace, history.run().trace);
}

/// From `docs/internals/testing.md`.
#[test]
fn a_history_without_blocks_breaks_liveness() {
    use sim::history::History;
    use sim::prelude::*;

    let outcome = History::calm(7).run_with(|_, wiring| {
        wiring.executor = Some(producer("idle", |_grant| Idle));
    });
    assert_eq!(outcome.broken.unwrap().promise, "L1", "no blocks");
}

/// From `docs/internals/testing.md`.
#[test]
fn a_scenario_survives_a_crash() {
    use baton_storage::memory::Keep;
    use sim::prelude::*;

    cluster_run(7, |seed| {
        let mut cluster = Cluster::start(3, seed);
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, "a=1");
        cluster.crash(leader, Keep::None);
        cluster.reach(10);
        cluster.restart(leader);
        cluster.come_to_rest();
    });
}

/// From `tests/src/lib.rs`.
#[test]
fn a_single_node_makes_blocks() {
    use sim::{Node, Plan, sim_run};
    use std::time::Duration;

    sim_run(7, || async {
        let mut node = Node::start(&Plan::default());
        node.submit("a=1").await.expect("accepted");
        node.reach(3).await;
        assert!(node.tip().height.0 >= 3);
    });
}

/// From `tests/src/lib.rs`.
#[test]
fn an_idle_executor_makes_no_blocks() {
    use actix::{Actor, Context};
    use sim::prelude::producer;
    use sim::{Node, Plan, sim_run};

    struct Idle;
    impl Actor for Idle {
        type Context = Context<Self>;
    }

    sim_run(7, || async {
        let adjust: sim::Adjust = Box::new(|wiring| wiring.executor = Some(producer("idle", |_| Idle)));
        let node = Node::start(&Plan { adjust: Some(adjust), ..Plan::default() });
        node.submit("a=1").await.expect("accepted, although nobody makes blocks");
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        assert_eq!(node.tip().height.0, 0);
    });
}

/// From `tests/src/cluster.rs`.
#[test]
fn a_cluster_survives_a_kill() {
    use sim::{Cluster, cluster_run};

    cluster_run(7, |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.reach(5);
        let leader = cluster.leader().expect("somebody leads");
        cluster.kill(leader);
        cluster.reach(10);
        cluster.restart(leader);
        cluster.come_to_rest();
    });
}

/// From `tests/src/history.rs`.
#[test]
fn a_seeded_history_keeps_the_promises() {
    use sim::history::History;

    let outcome = History { span_ms: 3_000, ..History::of(7) }.run();
    assert_eq!(outcome.broken, None);
}
