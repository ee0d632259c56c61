//! A stub DA layer that is never the bottleneck of a benchmark.

use std::cell::Cell;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::{DaHeight, Timestamp};
use baton_ports::da::DaLayer;

/// A DA layer that accepts every submission at once and stores nothing.
#[derive(Debug, Default)]
pub struct Accepting(Cell<u64>);

#[async_trait(?Send)]
impl DaLayer for Accepting {
    async fn submit(&self, _: &[Blob]) -> Result<DaHeight, DaError> {
        self.0.set(self.0.get() + 1);
        Ok(DaHeight(self.0.get()))
    }

    async fn get_all(&self, _: DaHeight, _: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        Ok(vec![])
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        Ok(DaHead { height: DaHeight(self.0.get()), time: Timestamp(0) })
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        Ok(DaHead { height, time: Timestamp(0) })
    }
}
