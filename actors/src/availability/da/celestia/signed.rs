//! Posts from the node's own account. The DA node only supplies the network's id and height (ADR 80).

use std::time::Duration;

use baton_messages::da::{Blob, DaError, DaReceipt, SubmitFailure};
use baton_messages::da_deadline::blocks_in;
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use baton_ports::da::funds::Balance;
use baton_ports::da::signer::{TxSigner, Window};
use tokio::time::{Instant, sleep, timeout};

use super::Celestia;

/// Minimum lifetime of a submission whose caller sets no timeout height. With short blocks, it lasts for the request.
const MIN_TIMEOUT_BLOCKS: u64 = 20;
const HEAD_POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Celestia {
    /// Makes `signer` pay for all submissions, in place of the DA node.
    #[must_use]
    pub fn with_signer(self, signer: Box<dyn TxSigner>) -> Self {
        Self { signer: Some(signer), ..self }
    }

    pub(super) async fn post_signed(
        &self,
        blobs: &[Blob],
        timeout_height: Option<DaHeight>,
    ) -> Result<DaReceipt, SubmitFailure> {
        let unsent = |text: &str| SubmitFailure::settled(DaError::NotSent(text.to_owned()));
        let signer =
            self.signer.as_ref().ok_or_else(|| unsent("a timeout height needs da.tx_signer.enabled"))?;
        let began = Instant::now();
        // The caller has checked the network of the last head, so no other network may get a signature.
        let checked = self.network();
        let head =
            self.head().await.map_err(|error| unsent(&format!("cannot read its head: {error}")))?.height;
        let network = self.network().unwrap_or_default();
        if checked.is_some_and(|checked| checked != network) {
            return Err(unsent("its network has changed"));
        }
        // A caller's window may be longer than the request timeout, for example for a large upload.
        let (timeout_height, time_left) = match timeout_height {
            Some(height) => (height, Duration::MAX),
            None => {
                let blocks = blocks_in(self.request_timeout, signer.block_time()).max(MIN_TIMEOUT_BLOCKS);
                (
                    DaHeight(head.0.saturating_add(blocks)),
                    self.request_timeout.saturating_sub(began.elapsed()),
                )
            }
        };
        let deadline = async {
            // Either event ends the submission.
            let _ = timeout(time_left, self.await_end(head, timeout_height)).await;
        };
        signer.post(blobs, &Window { network, head, timeout_height }, Box::pin(deadline)).await
    }

    /// Waits until a window has ended, or the DA node has shown no new block for the request timeout. This works also
    /// while every consensus node is down or stuck.
    async fn await_end(&self, mut head: DaHeight, timeout_height: DaHeight) {
        while head <= timeout_height {
            let Ok(next) = timeout(self.request_timeout, self.await_block_above(head)).await else { return };
            head = next;
        }
    }

    async fn await_block_above(&self, height: DaHeight) -> DaHeight {
        loop {
            sleep(HEAD_POLL_INTERVAL).await;
            if let Ok(head) = self.head().await
                && head.height > height
            {
                return head.height;
            }
        }
    }

    pub(super) async fn funds_of(&self, signer: &dyn TxSigner) -> Result<Balance, DaError> {
        if self.network().is_none() {
            self.head().await?;
        }
        signer.funds(&self.network().unwrap_or_default()).await
    }
}
