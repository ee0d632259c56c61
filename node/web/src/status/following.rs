//! The status board of a full or light node: the actor that collects the node's status.
//!
//! It replies to `GetNodeStatus` by querying the observer, the follower and the store.

use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use baton_messages::follow::{FollowView, GetObserverView, GetSyncView};
use baton_messages::history::GetHistoryView;
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_storage::Store;

use super::{ask, ask_history};

/// The board's configuration. All fields except the timeout are copied into the status.
#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout for each actor's reply. The actors are queried concurrently.
    pub reply_within: Duration,
    /// The node's sync mode, such as `full`, `da`, `p2p` or `light`.
    pub mode: &'static str,
    /// Maximum lag in blocks at which the node is still ready.
    pub max_behind: u64,
    /// Maximum age of an unconfirmed last block, in seconds, at which the node is still ready. Zero disables the check.
    pub readiness_window: u64,
}

#[derive(Debug)]
pub struct Board {
    config: Config,
    observer: Recipient<GetObserverView>,
    sync: Recipient<GetSyncView>,
    history: Option<Recipient<GetHistoryView>>,
    store: Store,
}

impl Board {
    /// Creates a board that queries the given actors and store.
    #[must_use]
    pub const fn new(
        config: Config,
        observer: Recipient<GetObserverView>,
        sync: Recipient<GetSyncView>,
        store: Store,
    ) -> Self {
        Self { config, observer, sync, history: None, store }
    }

    /// Adds the extent of the engine's history to the status.
    #[must_use]
    pub fn with_history(mut self, history: Recipient<GetHistoryView>) -> Self {
        self.history = Some(history);
        self
    }
}

impl Actor for Board {
    type Context = Context<Self>;
}

impl Handler<GetNodeStatus> for Board {
    type Result = ResponseFuture<NodeStatus>;

    fn handle(&mut self, _: GetNodeStatus, _: &mut Context<Self>) -> Self::Result {
        let reader = self.store.reader();
        let (tip, da) = (reader.tip(), reader.da_progress());
        let store_trouble = self.store.trouble().map(|trouble| trouble.to_string());
        let (observer, sync, config) = (self.observer.clone(), self.sync.clone(), self.config.clone());
        let history = ask_history(self.history.clone(), config.reply_within);
        Box::pin(async move {
            let (observer, sync, history) = futures::join!(
                ask("observer", &observer, GetObserverView, config.reply_within),
                ask("follower", &sync, GetSyncView, config.reply_within),
                history,
            );
            let Config { mode, max_behind, readiness_window, .. } = config;
            let follow = Some(FollowView { mode, observer, sync, max_behind, readiness_window });
            NodeStatus { tip, da, store_trouble, follow, history, ..NodeStatus::default() }
        })
    }
}
