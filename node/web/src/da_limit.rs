//! The DA layer's limit on blocks, for `/status` and for clients whose transaction waits.

use std::time::Duration;

use actix::Recipient;
use baton_messages::da_limit::{DaLimit, GetDaLimit};

const REPLY_WITHIN: Duration = Duration::from_millis(250);

/// The DA meter. A node that never produces has none.
#[derive(Clone, Debug, Default)]
pub struct Meter(pub Option<Recipient<GetDaLimit>>);

impl Meter {
    /// Returns `None` if DA keeps up, or the meter does not reply.
    pub(crate) async fn limit(&self) -> Option<DaLimit> {
        self.0.as_ref()?.send(GetDaLimit).timeout(REPLY_WITHIN).await.ok()?
    }
}
