//! Attaches the checks to a node's wiring.
//!
//! Observers are attached to the actors' ports after a test has adjusted the wiring. The checks therefore
//! work with any replaced actor, and never query a fake that the test may have removed.

mod durability;
mod engine;
mod replies;
mod signer;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Addr};
use baton_actors::availability::da::Da;
use baton_actors::signing::signer::Signer;
use baton_actors::signing::signer::audit::MemoryAudit;
use baton_storage::memory::Disk;
use baton_wiring::wiring::{Between, DaPorts, RaftPorts, SignerPorts, SupervisorPorts, Wiring};

use super::proposals::Proposals;
use super::relay::Relay;
use crate::client::Oracle;
use crate::history::Port;
use crate::power::Power;
use crate::tap::{Delay, delayed};

use durability::CheckedTransport;
pub(super) use durability::is_durable;
pub(crate) use engine::Executions;
pub(crate) use replies::forge_body;

/// The observers of one machine.
pub(super) struct Observers {
    pub(super) index: usize,
    pub(super) power: Power,
    pub(super) disk: Disk,
    pub(super) executions: Executions,
    pub(super) oracle: Oracle,
    /// The log that receives every signature, from any signer.
    pub(super) audit: MemoryAudit,
    /// Slot for the relay's address, which is filled when the node starts. The relay sits between Raft and
    /// the supervisor, and can delay leadership notifications.
    pub(super) relay: Rc<RefCell<Option<Addr<Relay>>>>,
}

impl Observers {
    /// Observes the engine and the signer. Every simulated cluster needs both observers.
    pub(super) fn attach(&self, wiring: &mut Wiring) {
        self.executions.observe(wiring, self.oracle.clone());
        signer::observe(wiring, &self.audit, &self.power);
    }

    /// Observes proposals and Raft acknowledgements, and lets a history delay leadership notifications. Any
    /// interceptors that the test has put between the actors stay in place.
    pub(super) fn intercept(&self, wiring: &mut Wiring, append_bytes: Option<usize>) {
        let (slot, index, disk) = (self.relay.clone(), self.index, self.disk.clone());
        let inner = wiring.parts.transport.clone();
        wiring.parts.transport =
            Arc::new(CheckedTransport { inner, index, disk: disk.clone(), append_bytes });
        let reader = wiring.parts.store.reader();
        wrap(&mut wiring.supervisor, move |ports| {
            let relay = Relay::new(ports.leadership.clone()).start();
            *slot.borrow_mut() = Some(relay.clone());
            let raft_health = durability::check_restarts(ports.raft_health, index, disk, reader);
            SupervisorPorts { leadership: relay.recipient(), raft_health, ..ports }
        });
        let executions = self.executions.clone();
        wrap(&mut wiring.proposals, move |ports| RaftPorts {
            propose: Proposals::new(index, ports.propose, executions).start().recipient(),
            ..ports
        });
    }
}

/// The delays of one machine's ports.
#[derive(Clone, Debug, Default)]
pub(super) struct Delays {
    propose: Delay,
    record: Delay,
    sign: Delay,
}

impl Delays {
    pub(super) const fn of(&self, port: Port) -> &Delay {
        match port {
            Port::Propose => &self.propose,
            Port::Record => &self.record,
            Port::Sign => &self.sign,
        }
    }

    /// Puts the delays in front of Raft and the signer.
    pub(super) fn attach(&self, wiring: &mut Wiring) {
        let Self { propose, record, sign } = self.clone();
        wrap(&mut wiring.proposals, move |ports| RaftPorts {
            propose: delayed(ports.propose, &propose),
            record: delayed(ports.record, &record),
            ..ports
        });
        let signer = wiring.signer.take().or_else(|| {
            let (config, parts) = (wiring.settings.signer.clone(), wiring.parts.signer.take()?);
            Some(SignerPorts::of(&Signer::open(config, parts, &wiring.parts.progress).start()))
        });
        wiring.signer = signer.map(|ports| SignerPorts { sign: delayed(ports.sign, &sign), ..ports });
    }
}

/// Adds the interceptor `outer` in front of any interceptor that `slot` already holds.
fn wrap<T: 'static>(slot: &mut Option<Between<T>>, outer: impl FnOnce(T) -> T + 'static) {
    let inner = slot.take();
    *slot = Some(Between::new(move |ports| match inner {
        Some(Between(inner)) => outer(inner(ports)),
        None => outer(ports),
    }));
}

/// Lets a test adjust the wiring of a node in a history.
///
/// This function first puts a running DA adapter into `wiring.da`, so that the test can wrap or replace it.
/// If the test leaves the adapter as it is, the adapter is discarded and the node starts a new one. The test
/// may have changed the DA layer or the DA settings, and only a new adapter uses these changes.
///
/// If the test replaces the simulated engine, state snapshots are disabled. Snapshots require the engine's
/// state to be in the node's store, and the test's engine does not keep its state there.
pub(super) fn adjust_history(wiring: &mut Wiring, adjust: impl FnOnce(&mut Wiring)) {
    let adapter = wiring.parts.da.clone().map(|layer| {
        DaPorts::of(&Da::new(layer, wiring.settings.da.clone(), wiring.metrics.da.clone(), None).start())
    });
    wiring.da.clone_from(&adapter);
    let engine_token = Arc::new(());
    if let Some(make) = wiring.parts.execution.take() {
        let token = engine_token.clone();
        wiring.parts.execution = Some(Box::new(move || {
            drop(token);
            make()
        }));
    }

    adjust(wiring);

    let ports = |da: &DaPorts| (da.submit.clone(), da.get.clone(), da.head.clone());
    if wiring.da.as_ref().map(ports) == adapter.as_ref().map(ports) {
        wiring.da = None;
    }
    if Arc::strong_count(&engine_token) == 1 {
        wiring.parts.snapshots = None;
    }
}
