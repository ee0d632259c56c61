//! Keeps a new member out of a cluster that it does not fit.
//!
//! The first members start in any order, so a node may find no source at its own start. Until it is judged or has a
//! cluster, each call to or from another node therefore waits for a comparison with that node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::raft::transport::silence::Silence;
use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Gone, Names, Serve, Transport};
use baton_base::exit::ExitError;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::Member;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::sync::watch;
use uuid::Uuid;

use super::newcomer::{Comparison, Verdict, late};

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Comparing,
    Open,
    Refused(ExitError),
}

/// Returns the transport to use, and a future that completes if the node is refused.
pub(super) fn wrap(
    transport: Arc<dyn Transport>,
    pending: Option<Arc<Comparison>>,
) -> (Arc<dyn Transport>, BoxFuture<'static, ExitError>) {
    let Some(comparison) = pending.filter(|comparison| !comparison.sources.is_empty()) else {
        return (transport, std::future::pending().boxed());
    };
    let (state, mut states) = watch::channel(State::Comparing);
    let refused = async move {
        while states.changed().await.is_ok() {
            if let State::Refused(error) = &*states.borrow() {
                return error.clone();
            }
        }
        std::future::pending().await
    };
    let gate =
        Gate { comparison, state, running: Mutex::default(), runtime: tokio::runtime::Handle::current() };
    (Arc::new(Gated { transport, gate: Arc::new(gate) }), refused.boxed())
}

type Running = BTreeMap<String, Shared<BoxFuture<'static, ()>>>;

struct Gate {
    comparison: Arc<Comparison>,
    state: watch::Sender<State>,
    /// The comparisons in progress, by address. The entry of a source that can never judge stays, so that it is not
    /// asked again.
    running: Mutex<Running>,
    /// Comparisons run as tasks, because a download can outlast the call that waits for it.
    runtime: tokio::runtime::Handle,
}

impl Gate {
    fn running(&self) -> MutexGuard<'_, Running> {
        self.running.lock()
    }

    fn is_open(&self) -> bool {
        *self.state.borrow() == State::Open
    }

    /// Ends the comparison. The first outcome stays.
    fn end(&self, outcome: State) {
        self.state.send_if_modified(|state| {
            let is_first = *state == State::Comparing;
            if is_first {
                *state = outcome;
            }
            is_first
        });
    }

    /// Returns the configured address of the member `name`.
    fn address_of(&self, name: &str) -> Option<String> {
        let source = self.comparison.sources.iter().find(|source| !name.is_empty() && source.name == name);
        source.map(|source| source.address.clone())
    }

    /// Compares this node with the node at `address`, and returns an error if this node is refused.
    async fn pass(self: Arc<Self>, address: Option<String>) -> Result<(), String> {
        if let Some(address) = address.filter(|_| *self.state.borrow() == State::Comparing) {
            let compared =
                self.running().entry(address.clone()).or_insert_with(|| self.begin(address)).clone();
            compared.await;
        }
        match &*self.state.borrow() {
            State::Refused(error) => Err(error.to_string()),
            State::Comparing | State::Open => Ok(()),
        }
    }

    fn begin(self: &Arc<Self>, address: String) -> Shared<BoxFuture<'static, ()>> {
        let gate = Arc::clone(self);
        let task = self.runtime.spawn(async move {
            match gate.comparison.with(&address).await {
                Verdict::Fits => gate.end(State::Open),
                Verdict::Refused(error) => gate.end(State::Refused(late(error))),
                Verdict::Later => drop(gate.running().remove(&address)),
                Verdict::Never => {}
            }
        });
        task.map(drop).boxed().shared()
    }
}

struct Gated {
    transport: Arc<dyn Transport>,
    gate: Arc<Gate>,
}

impl Transport for Gated {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        if self.gate.is_open() {
            return self.transport.call(to, class, request, within);
        }
        let (transport, gate) = (Arc::clone(&self.transport), Arc::clone(&self.gate));
        Box::pin(async move {
            let address = gate.address_of(&to.name).unwrap_or_else(|| to.address.clone());
            let passed = tokio::time::timeout(within, gate.pass(Some(address))).await;
            passed.map_err(|_| CallError::TimedOut(within))?.map_err(CallError::Refused)?;
            transport.call(to, class, request, within).await
        })
    }

    fn serve(&self, serve: Option<Serve>) {
        let gate = Arc::clone(&self.gate);
        self.transport.serve(serve.map(|serve| -> Serve {
            Arc::new(move |caller, class, request| {
                if gate.is_open() {
                    return serve(caller, class, request);
                }
                let (passed, serve) =
                    (Arc::clone(&gate).pass(gate.address_of(&caller.name)), Arc::clone(&serve));
                Box::pin(async move {
                    passed.await?;
                    serve(caller, class, request).await
                })
            })
        }));
    }

    fn know(&self, names: Option<Names>) {
        self.transport.know(names);
    }

    fn send_beacons(&self, to: Vec<Member>, limit: Duration) {
        self.transport.send_beacons(to, limit);
    }

    fn silence(&self, of: Uuid) -> Option<Silence> {
        self.transport.silence(of)
    }

    fn watch(&self, gone: Option<Gone>) {
        self.transport.watch(gone);
    }

    fn certificates(&self) -> Vec<(Uuid, String)> {
        self.transport.certificates()
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.gate.end(State::Open);
        self.transport.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.transport.limit(class)
    }
}
