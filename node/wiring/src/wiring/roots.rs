//! Starts a member's root verifier.

use actix::{Addr, Recipient};
use baton_actors::execution::barrier::Barrier;
use baton_actors::execution::root_verifier::{self, RootVerifier};
use baton_messages::reason::ReasonsFound;
use baton_ports::health::silent_after;

use super::start::context;
use super::{Wiring, port};

impl Wiring {
    pub(super) fn start_root_verifier(
        &self,
        reasons: Recipient<ReasonsFound>,
        barrier: Option<&Addr<Barrier>>,
    ) -> Addr<RootVerifier> {
        let config = root_verifier::Config {
            executes: self.settings.syncer.executes,
            silent_after: silent_after(self.settings.supervisor.times.election_max),
        };
        let links = root_verifier::Links { reasons, reads: barrier.map(port), evidence: None };
        context().run(RootVerifier::new(config, links, self.metrics.roots.clone(), self.parts.store.reader()))
    }
}
