//! The DA layer's limit on blocks, for `/status` and for clients whose transaction waits.

use actix::Recipient;
use baton_messages::da_limit::{DaLimit, GetDaLimit};

use crate::rpc::health::BOARD_REPLIES_WITHIN;

/// The DA meter. A node that never produces has none.
#[derive(Clone, Debug, Default)]
pub struct Meter(pub Option<Recipient<GetDaLimit>>);

impl Meter {
    /// Returns `None` if DA keeps up, or the actors are stuck, which the status reports.
    pub(crate) async fn limit(&self) -> Option<DaLimit> {
        self.0.as_ref()?.send(GetDaLimit).timeout(BOARD_REPLIES_WITHIN).await.ok()?
    }
}
