//! The interface of a peer-to-peer network.

mod config;
pub mod network;

use tokio::sync::mpsc;

use self::network::{Event, Network};

pub use self::config::{Config, PeerLimits, RangeLimits, SnapshotLimits};

/// The actor's connection to the network adapter.
pub struct Parts {
    /// The handle for sending commands.
    pub network: Box<dyn Network>,
    /// Events from the network. The adapter bounds this channel.
    pub events: mpsc::Receiver<Event>,
}

crate::debug_with!(Parts {});
