//! Installs and serves the filters that this node owns, with either back end.

use std::sync::Arc;

use alloy_primitives::U256;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::MemberId;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::members::Members;
use super::polls::{PollId, Polls, Read, Step};
use super::registry::{Epoch, FILTER_TIMEOUT, Owned, Record, Registry, Stored};
use crate::Server;
use crate::error::RpcError;
use crate::filters::{Criteria, Source, ends_filter, not_found};
use crate::table::{Answer, to_raw};
use crate::watch::TermBudget;

/// Maximum size of one response that is stored for a repeat, and of all of them.
const MAX_STORED_BYTES: usize = 1 << 20;
const MAX_TOTAL_STORED_BYTES: usize = 32 << 20;

/// A filter id: 64 bits that name its first owner, then 64 random bits, which clients cannot guess.
#[derive(Clone, Copy, Debug)]
pub(super) struct FilterId {
    pub(super) creator: MemberId,
    pub(super) key: u64,
}

impl FilterId {
    pub(super) fn parse(id: U256) -> Option<Self> {
        let [key, creator, 0, 0] = id.into_limbs() else { return None };
        Some(Self { creator: MemberId(creator), key })
    }

    const fn number(self) -> U256 {
        U256::from_limbs([self.key, self.creator.0, 0, 0])
    }
}

/// An operation on an installed filter.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Poll(Option<PollId>),
    /// Confirms that the response with this ticket has arrived.
    Confirm(u64),
    /// Reports that the response with this ticket cannot be passed on to the client.
    Reject(u64),
    Logs,
    Uninstall,
}

/// The owner's reply to a [`Call`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) result: Answer,
    /// Set if the receiver must confirm or reject the result.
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
            Call::Poll(_) | Call::Confirm(_) | Call::Reject(_) | Call::Logs => Err(not_found()),
        })
    }

    /// Returns whether this is a reply for an unknown filter.
    pub(super) fn is_unknown(&self) -> bool {
        match &self.result {
            Ok(result) => result.get() == "false",
            Err(error) => *error == not_found(),
        }
    }
}

/// This node's filters and copies, and its access to the other members.
#[derive(Debug)]
pub(super) struct Directory {
    /// `None` on a full node.
    pub(super) members: Option<Members>,
    registry: Mutex<Registry>,
    /// The size of each of the two budgets.
    pub(super) max_terms: usize,
    /// The budget for the criteria of this node's clients.
    terms: TermBudget,
    /// The budget for the criteria that other members send.
    pub(super) copied_terms: TermBudget,
    stored_bytes: Arc<Semaphore>,
}

impl Directory {
    pub(super) fn new(members: Option<Members>, max_terms: usize) -> Self {
        Self {
            members,
            registry: Mutex::default(),
            max_terms,
            terms: TermBudget::new(max_terms),
            copied_terms: TermBudget::new(max_terms),
            stored_bytes: Arc::new(Semaphore::new(MAX_TOTAL_STORED_BYTES)),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock()
    }

    /// Returns this member's id, or zero on a full node.
    pub(super) fn own(&self) -> MemberId {
        self.members.as_ref().map(Members::own).unwrap_or_default()
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.lock().is_stopping
    }

    /// Removes the expired filters, and returns the budget for a new filter or subscription.
    pub(super) fn make_room(&self) -> &TermBudget {
        self.lock().expire(Instant::now());
        &self.terms
    }

    /// Installs a filter, and returns its id.
    ///
    /// # Errors
    ///
    /// Returns an error if the criteria are invalid, a limit is exceeded, or the external client does not reply.
    pub(super) async fn install(&self, server: &Server, criteria: Criteria) -> Result<U256, RpcError> {
        criteria.check(server).await?;
        let source = Source::new(criteria, self.make_room(), server)?;
        let delivered = source.start(server).await?;
        let (client, epoch) = (server.capacity().client(), Epoch { number: 0, owner: self.own() });
        let record = Record { source, client, epoch, delivered, expires_at: Instant::now() + FILTER_TIMEOUT };
        let limit =
            if server.capacity().is_exempt() { 0 } else { server.config().history.filters_per_client };
        let key = self.lock().insert(record, limit)?;
        self.copy(key, client).await;
        Ok(FilterId { creator: self.own(), key }.number())
    }

    /// Like `serve`, but first takes the filter over if this node has only a copy.
    pub(super) async fn adopt_and_serve(self: &Arc<Self>, server: &Server, key: u64, call: Call) -> Reply {
        let holding = self.lock().holding(key);
        if holding.is_some_and(|holding| !holding.is_owner) {
            if self.is_stopping() {
                return Reply::of(Err(RpcError::stopping()));
            }
            self.lock().adopt(key, self.own());
            self.copy(key, server.capacity().client()).await;
        }
        self.serve(server, key, call).await
    }

    /// Runs an operation on one of this node's filters.
    pub(super) async fn serve(self: &Arc<Self>, server: &Server, key: u64, call: Call) -> Reply {
        let owned = self.lock().touch(key, Instant::now());
        let Some(Owned { record, polls, .. }) = owned else { return Reply::unknown(call) };
        match call {
            Call::Logs => return Reply::of(record.source.all_logs(server).await),
            Call::Uninstall => self.remove(key, &record).await,
            Call::Confirm(ticket) => polls.lock().await.confirm(ticket),
            Call::Reject(ticket) => {
                if polls.lock().await.reject(ticket) {
                    record.source.rewind();
                }
            }
            Call::Poll(id) => {
                let (this, server, mut polls) = (Arc::clone(self), server.clone(), polls.lock_owned().await);
                // A read consumes pending transactions even if the request is cancelled, so a task records it.
                let polled = tokio::spawn(async move {
                    let reply = this.poll(&server, key, &record, &mut polls, id).await;
                    if let Some(owned) = this.lock().owned_in(key, record.epoch) {
                        owned.record.delivered = polls.delivered();
                    }
                    reply
                });
                return polled.await.unwrap_or_else(|error| Reply::of(Err(RpcError::internal(&error))));
            }
        }
        Reply::of(to_raw(&true))
    }

    async fn poll(
        &self,
        server: &Server,
        key: u64,
        record: &Record,
        polls: &mut Polls<Stored>,
        id: Option<PollId>,
    ) -> Reply {
        let no_events = || Reply::of(to_raw(&[(); 0]));
        let from = match polls.step(id, Instant::now()) {
            // The next owner returns the events.
            Step::Read(_) if self.is_stopping() => return no_events(),
            Step::Read(from) => from,
            Step::Repeat((result, _), ticket) => return Reply { result: result.clone(), ticket },
            Step::Defer => return no_events(),
            Step::Rewind(to) => {
                polls.rewind(to);
                record.source.rewind();
                return no_events();
            }
        };
        let (result, read) = match record.source.read(server, from).await {
            Ok((events, next)) if events.get() == "[]" => (Ok(events), Read::Empty(next)),
            Ok((events, next)) => (Ok(events), Read::Events(next)),
            Err(error) if ends_filter(&error) => {
                self.remove(key, record).await;
                return Reply::of(Err(error));
            }
            Err(error) if record.source.is_repeatable() => return Reply::of(Err(error)),
            Err(error) => (Err(error), Read::Events(from)),
        };
        let bytes = result.as_ref().map_or_else(|error| error.message.len(), |events| events.get().len());
        let bytes = u32::try_from(bytes).ok().filter(|_| id.is_some() && bytes <= MAX_STORED_BYTES);
        let share = bytes.and_then(|bytes| Arc::clone(&self.stored_bytes).try_acquire_many_owned(bytes).ok());
        let ticket = polls.record(id, read, share.map(|share| (result.clone(), share)), Instant::now());
        Reply { result, ticket }
    }

    /// Removes a filter and its copy.
    async fn remove(&self, key: u64, record: &Record) {
        let removed = self.lock().release(key, record.epoch);
        if let Some(standby) = removed.and_then(|owned| owned.standby) {
            self.remove_copy(key, standby, record.client).await;
        }
    }
}
