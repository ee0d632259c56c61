//! The DA layer's limit on blocks, for `/status` and for clients whose transaction waits.

use std::time::Duration;

use actix::Recipient;
use baton_messages::da_limit::{DaLimit, GetDaLimit};

/// Equal to the status board's timeout, so that a busy node does not report the absence of a limit.
const REPLY_WITHIN: Duration = Duration::from_secs(3);

/// The DA meter. A node that never produces has none.
#[derive(Clone, Debug, Default)]
pub struct Meter(pub Option<Recipient<GetDaLimit>>);

impl Meter {
    /// Returns `None` if DA keeps up, or the actors are stuck, which the status reports.
    pub(crate) async fn limit(&self) -> Option<DaLimit> {
        self.0.as_ref()?.send(GetDaLimit).timeout(REPLY_WITHIN).await.ok()?
    }
}
