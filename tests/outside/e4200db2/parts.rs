//! Replacements for the parts of a node. Each implements only the required methods.

use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use baton_actors::da::{DaLayer, Proof};
use baton_actors::raft::transport::{CallError, Caller, Class, Serve, Transport};
use baton_actors::signer::key::{Key, KeyFailure};
use baton_actors::world::{Clock, World};
use baton_messages::da::{Blob, Namespace};
use baton_messages::types::{Hash, Member, Timestamp};
use futures::future::BoxFuture;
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

#[async_trait(?Send)]
impl DaLayer for Own<Rc<dyn DaLayer>> {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.0.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.0.get_all(height, namespaces).await
    }

    async fn get(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Blob>, DaError> {
        self.0.get(height, namespace, commitment).await
    }

    async fn proof(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Proof>, DaError> {
        self.0.proof(height, namespace, commitment).await
    }

    async fn included(
        &self,
        height: DaHeight,
        namespace: Namespace,
        proof: &Proof,
        commitment: Hash,
    ) -> Result<bool, DaError> {
        self.0.included(height, namespace, proof, commitment).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.0.head().await
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.0.header(height).await
    }
}

#[test]
fn replaced_parts_keep_the_promises() {
    let adjust = |node, wiring: &mut Wiring| {
        let parts = &mut wiring.parts;
        parts.world = World::new(Arc::new(Own(parts.world.clone())), node as u64);
        parts.transport = Arc::new(Own(parts.transport.clone()));
        parts.da = parts.da.take().map(|real| Rc::new(Own(real)) as _);
        parts.signer = parts.signer.take().map(|mut signer| {
            signer.key = Box::new(Own(signer.key));
            signer
        });
    };
    assert_eq!(crate::calm().run_with_full(adjust, |_| {}).broken, None);
}
