//! Lets several servers behind a load balancer behave like one.
//!
//! Each filter has one owner, at first the member that created it. `routing` passes the filter's requests to the
//! owner's `directory`, and `polls` ensures that a lost response never leaves a gap. `copies` keeps the filter on a
//! second member, which continues it if the owner is lost.
//!
//! A load balancer that repeats requests marks them with `REQUEST_HEADER`. A repeated poll then gets the
//! same events, and a repeated transaction gets its hash.

mod copies;
mod directory;
mod members;
mod polls;
mod registry;
mod routing;

use std::sync::Arc;

use alloy_primitives::B256;
use axum::http::{HeaderMap, StatusCode};
use baton_evm_engine::rules::tx::Duplicate;
use baton_messages::app_calls::{AppCalls, ServeApp};
use baton_messages::types::MemberId;
use serde::{Deserialize, Serialize};

use self::directory::Directory;
use self::members::Members;
use super::Server;
use super::error::RpcError;
use super::freshness::Pass;
use super::pending::TransactionStatus;
use super::watch::TermBudget;

/// HTTP header that is equal in all attempts of one request: `MICROSECONDS.SERIAL`, the time of its arrival at
/// the load balancer and a number that distinguishes simultaneous requests.
pub(crate) const REQUEST_HEADER: &str = "baton-request";

/// Maximum size of a response that is checked for the error `RpcError::UNAVAILABLE`.
const MAX_ERROR_BYTES: usize = 1 << 10;

/// The value of `REQUEST_HEADER`. Later requests compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Stamp(u64, u64);

impl Stamp {
    fn of(headers: &HeaderMap) -> Option<Self> {
        let (micros, serial) = headers.get(REQUEST_HEADER)?.to_str().ok()?.split_once('.')?;
        Some(Self(micros.parse().ok()?, serial.parse().ok()?))
    }
}

/// A server's filters, and its state for requests that move between members.
#[derive(Clone, Debug)]
pub(crate) struct Front {
    directory: Arc<Directory>,
    /// Set while the server handles a request that a load balancer may repeat.
    stamp: Option<Stamp>,
}

impl Front {
    /// Creates the state of a server whose filters may have `max_terms` addresses and topics in all.
    pub(crate) fn new(max_terms: usize) -> Self {
        Self { directory: Arc::new(Directory::new(None, max_terms)), stamp: None }
    }

    /// Removes the expired filters, and returns the budget for a new subscription's criteria.
    pub(crate) fn make_room(&self) -> &TermBudget {
        self.directory.make_room()
    }
}

impl Server {
    /// Makes the server's filters usable through the other members, and theirs through this server. `calls` is
    /// `None` on a full node. `list` returns the members that can keep copies, and may include this one.
    /// [`Server::maintain_filters`] must be running.
    ///
    /// Must be called on the server's runtime, where delegated requests then run.
    #[must_use]
    pub fn sharing_filters(
        mut self,
        calls: Option<AppCalls>,
        list: impl Fn() -> Vec<MemberId> + Send + Sync + 'static,
    ) -> Self {
        let Some(calls) = calls else { return self };
        let members = Members::new(calls.clone(), Box::new(list));
        let directory = Directory::new(Some(members), self.front().directory.max_terms);
        self.front_mut().directory = Arc::new(directory);
        let (server, runtime) = (self.clone(), tokio::runtime::Handle::current());
        calls.serve.do_send(ServeApp(Arc::new(move |request| {
            let served = runtime.spawn(server.clone().serve_delegated(request));
            Box::pin(async move { served.await.ok().flatten() })
        })));
        self
    }

    const fn front(&self) -> &Front {
        match self {
            Self::Embedded(api) => &api.front,
            Self::External(gateway) => &gateway.front,
        }
    }

    const fn front_mut(&mut self) -> &mut Front {
        match self {
            Self::Embedded(api) => &mut api.front,
            Self::External(gateway) => &mut gateway.front,
        }
    }

    /// Returns a server for one HTTP request with these headers.
    pub(super) fn stamped(mut self, headers: &HeaderMap) -> Self {
        self.front_mut().stamp = Stamp::of(headers);
        self
    }

    /// Returns the HTTP status of a response. Load balancers do not read JSON, so one that repeats requests
    /// gets 503 if another member might serve the request.
    pub(super) fn status_of(&self, response: &[u8]) -> StatusCode {
        #[derive(Deserialize)]
        struct Failure {
            error: RpcError,
        }
        let is_unavailable = self.front().stamp.is_some()
            && response.len() <= MAX_ERROR_BYTES
            && serde_json::from_slice(response)
                .is_ok_and(|Failure { error }| error.code == RpcError::UNAVAILABLE);
        if is_unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    }

    /// Returns whether an earlier attempt of this request may be the only cause of a transaction's refusal.
    pub(super) async fn was_sent_before(&self, hash: B256, refusal: &RpcError) -> bool {
        if self.front().stamp.is_none() {
            return false;
        }
        let duplicate = Duplicate::decode(&refusal.message);
        if duplicate != Some(Duplicate::NonceUsed) {
            return duplicate == Some(Duplicate::Pending);
        }
        // The leader may have refused the transaction for a block that this member has not executed yet.
        if self.pass_barrier(&mut Pass::default()).await.is_err() {
            return false;
        }
        match self.transaction_status(hash).await {
            Ok(
                TransactionStatus::Mined { .. }
                | TransactionStatus::Ready { .. }
                | TransactionStatus::Waiting { .. },
            ) => true,
            Ok(TransactionStatus::Dropped { .. } | TransactionStatus::Unknown) | Err(_) => false,
        }
    }
}
