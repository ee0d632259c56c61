//! A user's program: it replaces core actors, which it creates from their setups.

#[path = "../paths.rs"]
mod paths;

use baton_actors::availability::da_submitter::DaSubmitter;
use baton_actors::consensus::raft::Raft;
use baton_actors::execution::syncer::Syncer;
use baton_actors::leadership::supervisor::Supervisor;
use baton_actors::production::executor::Executor;
use baton_actors::production::reaper;
use sim::history::History;
use sim::prelude::*;

#[test]
fn core_actors_from_their_setups_give_the_same_run() {
    let calm = || History { span_ms: 2_000, ..History::calm(7) };
    let built_in = calm().run_with(|_, _| ());
    let replaced = calm().run_with(|_, wiring| {
        wiring.replace_da_submitter(DaSubmitter::from_setup);
        wiring.replace_executor(Executor::from_setup);
        wiring.replace_raft(Raft::from_setup);
        wiring.replace_supervisor(Supervisor::from_setup);
        wiring.replace_syncer(Syncer::from_setup);
    });
    assert_eq!(replaced.broken, None);
    assert_eq!(replaced.trace, built_in.trace);
}

/// A reaper that submits one transaction per grant.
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

#[test]
fn a_custom_reaper_submits_through_its_setup() {
    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| wiring.replace_reaper(|setup, _grant| Greeter(setup));
        let node = Node::start(&Plan { pool: true, adjust: Some(Box::new(swap)), ..Plan::default() });
        node.reach(10).await;
        let blocks = (1..=10).map(|height| node.reader().block(Height(height)).unwrap().unwrap());
        assert_eq!(blocks.map(|block| block.data().txs.len()).sum::<usize>(), 1);
    });
}
