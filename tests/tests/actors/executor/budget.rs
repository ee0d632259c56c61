//! Tests the time that the executor gives to an overloaded engine.

use baton_messages::engine::{BuildBlock, Built};
use baton_messages::supervisor::FollowerLagged;

use super::*;

/// An engine that uses up every budget, and records the last one.
struct Overloaded(Rc<Cell<Duration>>);

impl Actor for Overloaded {
    type Context = Context<Self>;
}

impl Handler<BuildBlock> for Overloaded {
    type Result = ResponseFuture<Result<Built, EngineError>>;

    fn handle(&mut self, BuildBlock { budget, .. }: BuildBlock, _: &mut Context<Self>) -> Self::Result {
        self.0.set(budget);
        Box::pin(async move {
            tokio::time::sleep(budget).await;
            Ok(Built { statuses: vec![FilterStatus::Ok], is_executed: true })
        })
    }
}

#[test]
fn the_engine_gets_more_time_unless_a_follower_lags() {
    sim_run(1, || async {
        let (mut rig, budget) = (Rig::new(), Rc::new(Cell::new(Duration::ZERO)));
        rig.links.build = Some(Overloaded(budget.clone()).start().recipient());
        rig.links.next_batch = probe(|asked: &NextBatch| Batch {
            txs: vec![tx(&format!("h{}=v", asked.height))],
            current: true,
        })
        .0;
        let (executor, _child) = rig.start_at(world());
        pass(2_020).await;
        assert_eq!(budget.get().as_millis(), 66);
        let before = rig.proposed.count();
        executor.do_send(FollowerLagged::default());
        pass(1_000).await;
        assert_eq!(budget.get().as_millis(), 50);
        pass(2_000).await;
        assert_eq!((budget.get().as_millis(), rig.proposed.count() - before), (66, 30));
    });
}
