//! A user's program: it creates core actors with their constructors and builder methods.

use std::cell::OnceCell;
use std::rc::Rc;

use baton_actors::consensus::raft::Raft;
use baton_actors::leadership::supervisor::Supervisor;
use baton_actors::production::executor::Executor;
use baton_actors::production::reaper::{self, Reaper};
use baton_messages::clock::CheckClock;
use baton_messages::pace::SurveyStepTimes;
use baton_messages::repair::RepairMembers;
use baton_storage::Store;
use baton_wiring::wiring::checking_producer;
use sim::history::History;
use sim::prelude::*;

#[test]
fn an_executor_from_links_and_builder_methods_passes() {
    let outcome = History::calm(7).run_with(|_, wiring| {
        let links = Rc::new(OnceCell::new());
        let slot = links.clone();
        wiring.on_start(move |links| slot.set(links.executor.clone()).expect("a node starts once"));
        let (config, signer) =
            (wiring.settings.executor.clone(), wiring.settings.da_submitter.signer.clone());
        let (world, reader) = (wiring.parts.world.clone(), wiring.parts.store.reader());
        wiring.executor = Some(checking_producer("own executor", move |grant| {
            let links = links.get().expect("the node has started").clone();
            Executor::new(
                config.clone(),
                links,
                Default::default(),
                world.clone(),
                reader.clone(),
                grant,
                signer.clone(),
            )
            .with_pool(None)
        }));
    });
    assert_eq!(outcome.broken, None);
}

#[allow(unused)]
mod signatures {
    use super::*;

    fn raft(raft: Raft) -> Raft {
        raft.with_silence_detection(true)
            .with_settings(None)
            .with_third_vote(Default::default())
            .serving_tips(None)
    }

    fn supervisor(
        supervisor: Supervisor,
        repair: Recipient<RepairMembers>,
        store: Store,
        survey: Recipient<SurveyStepTimes>,
    ) -> Supervisor {
        supervisor
            .repairing(repair, None)
            .pacing(Duration::from_secs(1), store, survey)
            .with_tip_verification()
    }

    fn executor(executor: Executor, check: Recipient<CheckClock>) -> Executor {
        executor.checking_clock(check)
    }

    const fn reaper(config: reaper::Config, links: reaper::Links, metrics: reaper::Metrics) -> Reaper {
        Reaper::new(config, links, metrics)
    }
}
