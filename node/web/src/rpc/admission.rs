//! Decides the fate of a listener's new connections: served, answered once as a health check, or refused.

use std::net::SocketAddr;
use std::sync::Arc;

use baton_ports::files::{ClientFiles, Permit, Share};
use prometheus_client::metrics::counter::Counter;
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tracing::debug;

use super::overflow::{Excess, Overflow};
use super::slots::{Slot, Slots};

/// A connection to serve.
pub(super) struct Admitted {
    pub(super) stream: TcpStream,
    pub(super) peer: SocketAddr,
    pub(super) place: Place,
    /// The connection's part of the clients' budget, if it counts against one.
    pub(super) permit: Option<Permit>,
}

/// The place that a connection occupies while it speaks HTTP.
pub(super) enum Place {
    Client {
        _slot: Slot,
    },
    /// Allows one request on a full port.
    HealthCheck {
        _place: OwnedSemaphorePermit,
    },
}

/// The limits that a listener's connections must pass.
pub(super) struct Admission {
    pub(super) address: SocketAddr,
    pub(super) slots: Arc<Slots>,
    pub(super) budget: Option<(&'static ClientFiles, Share)>,
    pub(super) overflow: Overflow,
    pub(super) refused: Counter,
}

impl Admission {
    /// Handles a new connection. The result may be an earlier health check that this connection has displaced.
    pub(super) fn admit(&mut self, stream: TcpStream, peer: SocketAddr) -> Option<Admitted> {
        if let Some((slot, permit)) = self.take(peer) {
            return Some(Admitted { stream, peer, place: Place::Client { _slot: slot }, permit });
        }
        let displaced = self.overflow.push(stream, peer)?;
        self.screen(displaced)
    }

    fn take(&self, peer: SocketAddr) -> Option<(Slot, Option<Permit>)> {
        let slot = self.slots.take(peer.ip())?;
        match &self.budget {
            Some((_, share)) => Some((slot, Some(share.try_take()?))),
            None => Some((slot, None)),
        }
    }

    /// Admits an excess connection if it is a health check, and refuses it otherwise.
    pub(super) fn screen(&self, excess: Excess) -> Option<Admitted> {
        let peer = excess.peer;
        if let Some((stream, place)) = self.overflow.screen(excess) {
            return Some(Admitted {
                stream,
                peer,
                place: Place::HealthCheck { _place: place },
                permit: None,
            });
        }
        debug!(%peer, "refused a connection: too many are open");
        self.refused.inc();
        if let Some((files, _)) = &self.budget {
            files.record_refusal(&self.address.to_string());
        }
        None
    }
}
