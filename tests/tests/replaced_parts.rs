//! Tests that a custom clock, transport, DA layer and key keep the promises.

use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use baton_messages::da::{Blob, Namespace};
use baton_messages::types::{Member, Timestamp};
use baton_ports::da::DaLayer;
use baton_ports::key::{Key, KeyFailure};
use baton_ports::transport::{CallError, Caller, Class, Serve, Transport};
use baton_ports::world::{Clock, World};
use futures::future::BoxFuture;
use sim::history::History;
use sim::prelude::*;

struct Own<T>(T);

impl Key for Own<Box<dyn Key>> {
    fn public(&self) -> [u8; 32] {
        self.0.public()
    }

    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure> {
        self.0.sign(message)
    }
}

impl Clock for Own<World> {
    fn now(&self) -> Timestamp {
        self.0.now()
    }
}

impl Transport for Own<Arc<dyn Transport>> {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        self.0.call(to, class, request, within)
    }

    fn belongs_to(&self, cluster: uuid::Uuid) {
        self.0.belongs_to(cluster)
    }

    fn limit(&self, class: Class) -> usize {
        self.0.limit(class)
    }

    fn serve(&self, serve: Option<Serve>) {
        self.0.serve(serve)
    }
}

/// A DA layer, and its network id if it has one.
struct Layer(Rc<dyn DaLayer>, Option<&'static str>);

#[async_trait(?Send)]
impl DaLayer for Layer {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.0.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.0.get_all(height, namespaces).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.0.head().await
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.0.header(height).await
    }

    fn has_mempool(&self) -> bool {
        self.0.has_mempool()
    }

    fn network(&self) -> Option<String> {
        self.1.map(str::to_owned)
    }
}

#[test]
fn replaced_parts_keep_the_promises() {
    let adjust = |node, wiring: &mut Wiring| {
        let parts = &mut wiring.parts;
        parts.world = World::new(Arc::new(Own(parts.world.clone())), node as u64);
        parts.transport = Arc::new(Own(parts.transport.clone()));
        parts.da = parts.da.take().map(|real| Rc::new(Layer(real, None)) as _);
        parts.signer = parts.signer.take().map(|mut signer| {
            signer.key = Box::new(Own(signer.key));
            signer
        });
    };
    let history = History { span_ms: 2_000, ..History::calm(7) };
    assert_eq!(history.run_with_full(adjust, |_| {}).broken, None);
}

#[test]
fn a_layer_with_a_network_id_keeps_the_promises() {
    let adjust = |_, wiring: &mut Wiring| {
        wiring.parts.da = wiring.parts.da.take().map(|real| Rc::new(Layer(real, Some("own-1"))) as _);
    };
    let history = History { span_ms: 2_000, ..History::calm(7) };
    assert_eq!(history.run_with_full(adjust, |_| {}).broken, None);
}
