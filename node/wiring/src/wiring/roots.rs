//! Starts a member's root verifier, and the recorder of its evidence.

use actix::{Addr, Recipient};
use baton_actors::consensus::messenger::Messenger;
use baton_actors::execution::barrier::Barrier;
use baton_actors::execution::root_recorder::{self, RootRecorder};
use baton_actors::execution::root_verifier::{self, RootVerifier};
use baton_messages::reason::ReasonsFound;
use baton_messages::roots::RootVerifierConnected;
use baton_ports::health::silent_after;

use super::ports::PoolPorts;
use super::start::{StartedEngine, context};
use super::{Wiring, port};

impl Wiring {
    pub(super) fn start_root_verifier(
        &self,
        reasons: Recipient<ReasonsFound>,
        barrier: Option<&Addr<Barrier>>,
        pool: Option<&PoolPorts>,
        engine: &StartedEngine,
        messenger: &Addr<Messenger>,
    ) -> Addr<RootVerifier> {
        let config = root_verifier::Config {
            executes: self.settings.syncer.executes,
            silent_after: silent_after(self.settings.supervisor.times.election_max),
            block_time: self.settings.executor.block_time,
        };
        let recorder = self.root_disputes.clone().map(|journal| {
            let links = root_recorder::Links {
                history: engine.actor.as_ref().map(port),
                fetch: port(messenger),
                journal,
            };
            context().run(RootRecorder::new(links, self.parts.store.reader()))
        });
        let links = root_verifier::Links {
            send: port(messenger),
            reasons,
            reads: barrier.map(port),
            evidence: recorder.as_ref().map(port),
        };
        let verifier =
            RootVerifier::new(config, links, self.metrics.roots.clone(), self.parts.store.reader());
        let verifier = context().run(verifier);
        if let Some(pool) = pool.and_then(|pool| pool.root_verifier.as_ref()) {
            pool.do_send(RootVerifierConnected(port(&verifier)));
        }
        verifier
    }
}
