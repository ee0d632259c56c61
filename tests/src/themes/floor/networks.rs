//! Two DA networks with ids. The first is the machines' ledger.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use uuid::Uuid;

use crate::{FakeDa, Ledger, Power};

const FIRST_ID: &str = "celestia";
pub(super) const SECOND_ID: &str = "mocha-4";
/// The second network's height before the chain arrives.
const SECOND_HEIGHT: u64 = 300;
const LATENCY: Duration = Duration::from_millis(20);

/// The second network, and the choice of the nodes that start from now on. Clones share both.
#[derive(Clone, Debug)]
pub(super) struct Networks {
    pub(super) second: Ledger,
    is_moved: Arc<AtomicBool>,
}

impl Networks {
    pub(super) fn new() -> Self {
        let second = Ledger::default();
        (0..SECOND_HEIGHT).for_each(|_| second.make_block());
        Self { second, is_moved: Arc::default() }
    }

    pub(super) fn is_moved(&self) -> bool {
        self.is_moved.load(Ordering::Relaxed)
    }

    /// Connects each node to the second network from its next start on.
    pub(super) fn select_second(&self) {
        self.is_moved.store(true, Ordering::Relaxed);
    }

    /// Returns the DA layer of a starting node, given its connection to the first network and its storage UUID.
    pub(super) fn connect(&self, first: Rc<dyn DaLayer>, poster: Uuid) -> Rc<dyn DaLayer> {
        if !self.is_moved() {
            return Rc::new(Named { inner: first, id: FIRST_ID, has_head: Cell::new(false) });
        }
        let second = FakeDa::new(self.second.clone(), Power::default(), LATENCY).by(poster);
        Rc::new(Named { inner: Rc::new(second), id: SECOND_ID, has_head: Cell::new(false) })
    }
}

/// A DA layer that learns its network's id with the first head, as a client of Celestia does.
struct Named {
    inner: Rc<dyn DaLayer>,
    id: &'static str,
    has_head: Cell<bool>,
}

#[async_trait(?Send)]
impl DaLayer for Named {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.inner.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.inner.get_all(height, namespaces).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        let head = self.inner.head().await?;
        self.has_head.set(true);
        Ok(head)
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.inner.header(height).await
    }

    fn network(&self) -> Option<String> {
        self.has_head.get().then(|| self.id.to_owned())
    }
}
