//! The filters that this node owns, under the ids that clients know. The back end holds the filters
//! themselves, so this works for the embedded EVM and for an external Ethereum client.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError};

use alloy_primitives::U256;
use baton_messages::app_calls::AppCalls;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::MemberId;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::polls::{PollId, Polls, Read, Step};
use crate::Server;
use crate::error::RpcError;
use crate::filters::{FILTER_TIMEOUT, check_count, not_found};
use crate::lanes::Lane;
use crate::table::{Answer, to_raw};

/// Maximum number of requests in flight to other members. It is half of what a connection between members
/// carries, which leaves room for forwarded transactions.
const MAX_DELEGATED: usize = 8;

/// Maximum size of one response that is stored for a repeat, and of all of them.
const MAX_STORED_BYTES: usize = 1 << 20;
const MAX_TOTAL_STORED_BYTES: usize = 32 << 20;

/// A filter id: 64 bits that name the owner, then 64 random bits.
///
/// Clients cannot guess the random part, and an owner that has restarted does not know it.
#[derive(Clone, Copy, Debug)]
pub(super) struct FilterId {
    pub(super) owner: MemberId,
    pub(super) key: u64,
}

impl FilterId {
    pub(super) fn parse(id: U256) -> Option<Self> {
        let [key, owner, 0, 0] = id.into_limbs() else { return None };
        Some(Self { owner: MemberId(owner), key })
    }

    const fn number(self) -> U256 {
        U256::from_limbs([self.key, self.owner.0, 0, 0])
    }
}

/// An operation on an installed filter.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Poll(Option<PollId>),
    /// Confirms that the response with this ticket has arrived.
    Confirm(u64),
    Logs,
    Uninstall,
}

/// The owner's reply to a [`Call`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) result: Answer,
    /// Set if the receiver must confirm the result.
    pub(super) ticket: Option<u64>,
}

impl Reply {
    pub(super) const fn of(result: Answer) -> Self {
        Self { result, ticket: None }
    }

    /// Returns geth's reply for an unknown filter.
    pub(super) fn unknown(call: Call) -> Self {
        Self::of(match call {
            Call::Uninstall => to_raw(&false),
            Call::Poll(_) | Call::Confirm(_) | Call::Logs => Err(not_found()),
        })
    }
}

/// A response that is stored for a repeat, with its share of `MAX_TOTAL_STORED_BYTES`.
type Stored = (Answer, OwnedSemaphorePermit);

#[derive(Clone, Debug)]
struct Filter {
    /// The parameters that name the filter in the back end.
    params: Box<RawValue>,
    /// Locked during a poll.
    polls: Arc<tokio::sync::Mutex<Polls<Stored>>>,
    client: IpAddr,
    used_at: Instant,
}

/// This node's filters, and its access to those of other members.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) members: Option<AppCalls>,
    pub(super) delegation_slots: Arc<Lane>,
    filters: Mutex<HashMap<u64, Filter>>,
    stored_bytes: Arc<Semaphore>,
}

impl Directory {
    pub(super) fn new(members: Option<AppCalls>) -> Self {
        let stored_bytes = Arc::new(Semaphore::new(MAX_TOTAL_STORED_BYTES));
        Self { members, delegation_slots: Lane::new(MAX_DELEGATED), filters: Mutex::default(), stored_bytes }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Filter>> {
        self.filters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a filter in the back end with one of the methods `eth_new…Filter`, and returns its public id.
    pub(super) async fn install(&self, server: &Server, method: &str, params: Option<&RawValue>) -> Answer {
        let params = to_raw(&[server.call(method, params).await?])?;
        match self.insert(server, &params) {
            Ok(key) => {
                let owner = self.members.as_ref().map(|members| members.own).unwrap_or_default();
                to_raw(&FilterId { owner, key }.number())
            }
            Err(refusal) => {
                release(server, &params).await;
                Err(refusal)
            }
        }
    }

    fn insert(&self, server: &Server, params: &RawValue) -> Result<u64, RpcError> {
        let (mut filters, client, now) = (self.lock(), server.capacity().client(), Instant::now());
        filters.retain(|_, filter| now - filter.used_at < FILTER_TIMEOUT);
        check_count(server.config(), client, filters.values().map(|filter| filter.client))?;
        let key = loop {
            let (first, second) = uuid::Uuid::new_v4().as_u64_pair();
            if !filters.contains_key(&(first ^ second)) {
                break first ^ second;
            }
        };
        let polls = Arc::new(tokio::sync::Mutex::new(Polls::new()));
        filters.insert(key, Filter { params: params.to_owned(), polls, client, used_at: now });
        Ok(key)
    }

    /// Returns a filter, and restarts its timeout.
    fn touch(&self, key: u64) -> Option<Filter> {
        let mut filters = self.lock();
        let filter = filters.get_mut(&key)?;
        filter.used_at = Instant::now();
        Some(filter.clone())
    }

    /// Runs an operation on one of this node's filters.
    pub(super) async fn serve(self: &Arc<Self>, server: &Server, key: u64, call: Call) -> Reply {
        let Some(Filter { params, polls, .. }) = self.touch(key) else { return Reply::unknown(call) };
        match call {
            Call::Logs => Reply::of(server.call("eth_getFilterLogs", Some(&params)).await),
            Call::Uninstall => {
                self.lock().remove(&key);
                Reply::of(server.call("eth_uninstallFilter", Some(&params)).await)
            }
            Call::Confirm(ticket) => {
                polls.lock().await.confirm(ticket);
                Reply::of(to_raw(&true))
            }
            Call::Poll(id) => {
                let (this, server, mut polls) = (Arc::clone(self), server.clone(), polls.lock_owned().await);
                // The back end consumes events even if the request is cancelled, so a task records the read.
                let polled =
                    tokio::spawn(async move { this.poll(&server, key, &params, &mut polls, id).await });
                polled.await.unwrap_or_else(|_| Reply::unknown(call))
            }
        }
    }

    async fn poll(
        &self,
        server: &Server,
        key: u64,
        params: &RawValue,
        polls: &mut Polls<Stored>,
        id: Option<PollId>,
    ) -> Reply {
        match polls.step(id, Instant::now()) {
            Step::Read => {}
            Step::Repeat((result, _), ticket) => return Reply { result: result.clone(), ticket },
            Step::Defer => return Reply::of(to_raw(&[(); 0])),
            Step::Fail => return self.fail(server, key, params).await,
        }
        let result = server.call("eth_getFilterChanges", Some(params)).await;
        let (read, bytes) = match &result {
            Ok(events) if ["[]", "null"].contains(&events.get()) => (Read::Empty, 0),
            Ok(events) => (Read::Events, events.get().len()),
            Err(error) if *error == not_found() => return self.fail(server, key, params).await,
            // An external client has consumed its events if its response was lost or refused.
            Err(_) if matches!(server, Server::External(_)) => return self.fail(server, key, params).await,
            Err(error) => (Read::Events, error.message.len()),
        };
        let bytes = u32::try_from(bytes).ok().filter(|_| id.is_some() && bytes <= MAX_STORED_BYTES);
        let share = bytes.and_then(|bytes| Arc::clone(&self.stored_bytes).try_acquire_many_owned(bytes).ok());
        let ticket = polls.record(id, read, share.map(|share| (result.clone(), share)), Instant::now());
        Reply { result, ticket }
    }

    async fn fail(&self, server: &Server, key: u64, params: &RawValue) -> Reply {
        self.lock().remove(&key);
        release(server, params).await;
        Reply::of(Err(not_found()))
    }
}

/// Uninstalls a filter in the back end. If that fails, the filter expires there.
async fn release(server: &Server, params: &RawValue) {
    if let Err(error) = server.call("eth_uninstallFilter", Some(params)).await {
        tracing::debug!(%error, "cannot uninstall a filter");
    }
}
