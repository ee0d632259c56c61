//! The handle through which the Raft actor and the messenger share one view of the cluster (ADR 50).

use std::sync::Arc;

use baton_ports::transport::Transport;
use tokio::sync::mpsc;

use super::record::link::Job;
use super::services::Services;

/// A member's state of the protocol. `raft::Config::protocol` creates it.
#[derive(Debug)]
pub struct Protocol {
    pub(crate) services: Arc<Services>,
    /// The requests to the vote record, which the Raft actor carries out.
    pub(crate) record_jobs: mpsc::Receiver<Job>,
}

impl Protocol {
    /// Returns the transport to the other members, for an actor that replaces Raft.
    #[must_use]
    pub fn transport(&self) -> Arc<dyn Transport> {
        self.services.cluster.transport.clone()
    }
}
