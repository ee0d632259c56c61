//! Timeouts of requests to the engine. They count from the engine's last sign of work on a slow block.

use std::pin::pin;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::engine::{GetLastWork, Work};
use tokio::time::{sleep, timeout};

/// Interval at which the slow block monitor observes the engine.
pub(crate) const OBSERVATION_INTERVAL: Duration = Duration::from_millis(200);

/// A link to the slow block monitor. The default has none, and gives plain timeouts.
#[derive(Clone, Debug, Default)]
pub struct Patience(Option<Recipient<GetLastWork>>);

impl Patience {
    #[must_use]
    pub const fn new(monitor: Recipient<GetLastWork>) -> Self {
        Self(Some(monitor))
    }

    async fn last_work(&self) -> Option<(Work, Duration)> {
        self.0.as_ref()?.send(GetLastWork).timeout(OBSERVATION_INTERVAL * 5).await.ok()?
    }

    /// Returns the time until the engine will have shown no work for `limit`, or `None` if that has passed.
    pub(crate) async fn left_of(&self, limit: Duration) -> Option<Duration> {
        limit.checked_sub(self.last_work().await?.1).filter(|left| !left.is_zero())
    }

    /// Waits for a reply of the engine.
    ///
    /// # Errors
    ///
    /// Returns `Timeout` once the engine has neither replied nor worked for `limit`.
    pub(crate) async fn wait<T>(
        &self,
        request: impl Future<Output = Result<T, MailboxError>>,
        limit: Duration,
    ) -> Result<T, MailboxError> {
        let mut request = pin!(request);
        let mut left = limit;
        loop {
            match timeout(left, &mut request).await {
                Ok(reply) => return reply,
                Err(_) => left = self.left_of(limit).await.ok_or(MailboxError::Timeout)?,
            }
        }
    }

    /// Waits until the engine is observed to work on a slow block.
    pub(crate) async fn slow_block(&self) -> Work {
        loop {
            sleep(OBSERVATION_INTERVAL).await;
            if let Some((work, _)) = self.last_work().await.filter(|(_, age)| *age <= OBSERVATION_INTERVAL) {
                return work;
            }
        }
    }
}
