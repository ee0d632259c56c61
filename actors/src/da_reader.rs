//! Reads ranges of DA blocks, for every part of Baton that searches DA.
//!
//! Each height yields its blobs or a *gap*, and a gap is never reported as an empty block:
//!
//! - [`DaError::Pruned`]: the DA node has deleted the block. [`DaReader::tail`] finds the end of that range.
//! - [`DaError::FromTheFuture`]: it lacks the block so far. Behind a load balancer, the head may be another node's.
//! - Any other error: the block is unreadable for now.

use std::time::Duration;

use actix::Recipient;
use baton_messages::da::{Blob, DaError, GetBlobs, Namespace};
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use futures::stream::{self, LocalBoxStream, StreamExt};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::da_tail;

/// Number of retries of a failed read, and the pause between them.
const RETRIES: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone)]
enum Source<'a> {
    Actor(Recipient<GetBlobs>),
    Layer(&'a dyn DaLayer),
}

/// A reader of some namespaces.
#[derive(Clone)]
pub struct DaReader<'a> {
    source: Source<'a>,
    namespaces: Vec<Namespace>,
    /// Timeout of one request. No retry begins later than this.
    within: Duration,
    retries: u32,
}

impl<'a> DaReader<'a> {
    /// Reads through the DA actor.
    pub(crate) fn new(get: &Recipient<GetBlobs>, namespaces: &[Namespace], within: Duration) -> Self {
        Self::of(Source::Actor(get.clone()), namespaces, within)
    }

    /// Reads from a DA layer, where no actors run.
    #[must_use]
    pub fn direct(layer: &'a dyn DaLayer, namespaces: &[Namespace], within: Duration) -> Self {
        Self::of(Source::Layer(layer), namespaces, within)
    }

    fn of(source: Source<'a>, namespaces: &[Namespace], within: Duration) -> Self {
        let mut namespaces = namespaces.to_vec();
        namespaces.dedup();
        Self { source, namespaces, within, retries: RETRIES }
    }

    /// Reports the first failure, for a caller that backs off and continues at that height.
    pub(crate) fn without_retries(self) -> Self {
        Self { retries: 0, ..self }
    }

    /// Yields the blocks in the order of `heights`, also after a gap. At most `in_flight` requests run at once.
    pub fn blocks(
        &self,
        heights: impl Iterator<Item = u64> + 'a,
        in_flight: usize,
    ) -> LocalBoxStream<'_, (DaHeight, Result<Vec<Blob>, DaError>)> {
        let read = move |height| async move { (height, self.block(height).await) };
        stream::iter(heights.map(DaHeight)).map(read).buffered(in_flight).boxed_local()
    }

    /// Reads one block.
    ///
    /// # Errors
    ///
    /// Returns the gap at this height.
    pub async fn block(&self, height: DaHeight) -> Result<Vec<Blob>, DaError> {
        let began = Instant::now();
        for _ in 0..self.retries {
            match self.request(height).await {
                gap @ Err(DaError::Pruned(_) | DaError::FromTheFuture(_)) => return gap,
                Err(error) if began.elapsed() < self.within => {
                    debug!(%error, %height, "cannot read a DA block: retrying");
                }
                result => return result,
            }
            sleep(RETRY_PAUSE).await;
        }
        self.request(height).await
    }

    /// Returns the height at which reading continues above `pruned`; at most the one after `head`.
    ///
    /// # Errors
    ///
    /// Returns an error if the DA node keeps failing.
    pub async fn tail(&self, pruned: DaHeight, head: DaHeight) -> Result<DaHeight, DaError> {
        // A light node may search its peers for minutes for the blobs of its oldest blocks, so request none.
        let probe = Self::of(self.source.clone(), &[], self.within);
        da_tail::find(pruned, head, async |height| probe.block(height).await).await
    }

    async fn request(&self, height: DaHeight) -> Result<Vec<Blob>, DaError> {
        let reply = match &self.source {
            Source::Actor(get) => {
                let request = GetBlobs { height, namespaces: self.namespaces.clone() };
                get.send(request).timeout(self.within).await.ok()
            }
            Source::Layer(layer) => timeout(self.within, layer.get_all(height, &self.namespaces)).await.ok(),
        };
        let mut blobs =
            reply.ok_or_else(|| DaError::Unavailable("the DA node does not reply".to_owned()))??;
        blobs.retain(|blob| self.namespaces.contains(&blob.namespace));
        Ok(blobs)
    }
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler};

    use super::*;

    /// A light node that lacks the blobs of its 50 oldest blocks, and refuses every third request.
    struct LightNode {
        requests: u32,
    }

    impl Actor for LightNode {
        type Context = Context<Self>;
    }

    impl Handler<GetBlobs> for LightNode {
        type Result = Result<Vec<Blob>, DaError>;

        fn handle(&mut self, request: GetBlobs, _: &mut Context<Self>) -> Self::Result {
            self.requests += 1;
            match request.height.0 {
                _ if self.requests.is_multiple_of(3) => Err(DaError::NotSent("429".to_owned())),
                ..100 => Err(DaError::Pruned(String::new())),
                100..150 if !request.namespaces.is_empty() => Err(DaError::Unavailable(String::new())),
                _ => Ok(vec![]),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn gaps_are_not_empty_and_do_not_hide_the_tail() {
        let test = async {
            let node = LightNode { requests: 0 }.start().recipient();
            let da = DaReader::new(&node, &[Namespace::of("headers")], Duration::from_secs(60));
            assert_eq!(da.tail(DaHeight(1), DaHeight(1_000)).await, Ok(DaHeight(100)));
            let blocks = da.blocks([99, 149, 150, 151, 152].into_iter(), 1);
            let gaps: Vec<_> = blocks.map(|(_, blobs)| blobs.err().map(|gap| gap.reason())).collect().await;
            assert_eq!(gaps, [Some("pruned"), Some("timeout"), None, None, None]);
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }
}
