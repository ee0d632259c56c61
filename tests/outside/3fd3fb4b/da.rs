//! A DA layer with a network id.

use std::rc::Rc;

use async_trait::async_trait;
use baton_actors::da::{DaLayer, Proof};
use baton_messages::da::{Blob, Namespace};
use baton_messages::types::Hash;
use sim::history::History;
use sim::prelude::*;

struct Own(Rc<dyn DaLayer>);

#[async_trait(?Send)]
impl DaLayer for Own {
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

    fn has_mempool(&self) -> bool {
        self.0.has_mempool()
    }

    fn network(&self) -> Option<String> {
        Some("own-1".to_owned())
    }
}

#[test]
fn a_cluster_keeps_its_promises_on_the_layer() {
    let adjust = |_, wiring: &mut Wiring| {
        wiring.parts.da = wiring.parts.da.take().map(|real| Rc::new(Own(real)) as _);
    };
    let history = History { span_ms: 2_000, ..History::calm(7) };
    assert_eq!(history.run_with_full(adjust, |_| {}).broken, None);
}
