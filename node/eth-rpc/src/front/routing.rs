//! Passes a filter's requests to its owner.
//!
//! A request goes to this node, then to the last known owner or the member that the id names. If that member fails,
//! all members are asked, and the one with the greatest holding serves the request as the owner.
//!
//! A delegated request is never delegated again, so it cannot loop.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::U256;
use baton_messages::types::MemberId;
use bytes::Bytes;
use futures::FutureExt;

use super::directory::{Call, FilterId, Reply};
use super::members::{Delegated, Members};
use super::polls::PollId;
use crate::Server;
use crate::capacity::Cost;
use crate::clients::Client;
use crate::error::RpcError;
use crate::filters::Criteria;
use crate::freshness::Pass;
use crate::lanes::Slot;
use crate::message::{Outgoing, Request};
use crate::params::Params;
use crate::table::Answer;

/// Timeout of a delegated request. The owner may wait for a slot and then search. The transport detects a frozen
/// member much sooner.
const DELEGATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum size of a delegated result.
const MAX_DELEGATED_BYTES: usize = 32 << 20;

/// Maximum number of searches for a filter's owner per request.
const MAX_SEARCHES: usize = 2;

const NO_REPLY: &str = "no reply from the filter's member: try again";

/// An owner's reply, with what its confirmation needs.
#[derive(Debug)]
struct Served {
    reply: Reply,
    owner: Owner,
}

/// The member that has served a request.
#[derive(Debug)]
struct Owner {
    member: MemberId,
    key: u64,
    /// Held until the reply is confirmed.
    _slot: Option<Slot>,
}

impl Server {
    /// Handles the methods `eth_new…Filter`.
    ///
    /// # Errors
    ///
    /// Returns an error if the criteria are invalid, a limit is exceeded, or the external client does not reply.
    pub(crate) async fn install_filter(&self, criteria: Criteria) -> Result<U256, RpcError> {
        self.front().directory.install(self, criteria).await
    }

    /// Handles `eth_getFilterLogs`.
    pub(crate) async fn filter_logs(&self, id: U256) -> Answer {
        self.call_filter(id, Call::Logs).await?.reply.result
    }

    /// Handles `eth_uninstallFilter`.
    pub(crate) async fn uninstall_filter(&self, id: U256) -> Answer {
        self.call_filter(id, Call::Uninstall).await?.reply.result
    }

    /// Handles `eth_getFilterChanges` for the node itself, which cannot lose the result.
    pub(crate) async fn filter_changes(&self, id: U256) -> Answer {
        let Served { reply, owner } = self.call_filter(id, Call::Poll(None)).await?;
        if let Some(ticket) = reply.ticket {
            self.notify_owner(owner, Call::Confirm(ticket)).await;
        }
        reply.result
    }

    /// Answers a client's `eth_getFilterChanges`. `position` is the number of later requests in the batch.
    pub(crate) async fn respond_to_poll(&self, request: &Request, position: usize, out: &mut Outgoing) {
        let (params, parsing) = (request.params.clone(), Cost::of_parsing(request.params_bytes()));
        let id = self.capacity().run(parsing, move || Params::parse(params.as_deref())?.next::<U256>()).await;
        let call = Call::Poll(self.front().stamp.map(|stamp| PollId { stamp, position }));
        let served = match id {
            Ok(id) => self.call_filter(id, call).await,
            Err(error) => Err(error),
        };
        let Served { reply: Reply { result, ticket }, owner } = match served {
            Ok(served) => served,
            Err(error) => return out.fail(request.id.as_deref(), error),
        };
        let mut is_delivered = result.is_err();
        out.add_with(request.id.as_deref(), |out, limit| {
            out.push_json(&result?, limit).inspect(|()| is_delivered = true)
        });
        if let Some(ticket) = ticket {
            let call = if is_delivered { Call::Confirm(ticket) } else { Call::Reject(ticket) };
            self.notify_owner(owner, call).await;
        }
    }

    /// Confirms or rejects a response. If the call is lost, the owner reads the events again.
    async fn notify_owner(&self, owner: Owner, call: Call) {
        self.call_member(owner.member, owner.key, call, false).await;
    }

    /// Runs an operation on a filter, wherever it is.
    async fn call_filter(&self, id: U256, call: Call) -> Result<Served, RpcError> {
        let directory = &self.front().directory;
        let here = |key, reply| Served { reply, owner: Owner { member: directory.own(), key, _slot: None } };
        let Some(id) = FilterId::parse(id) else { return Ok(here(0, Reply::unknown(call))) };
        let reply = directory.serve(self, id.key, call).await;
        let members = match &directory.members {
            Some(members) if reply.is_unknown() => members,
            _ => return Ok(here(id.key, reply)),
        };
        let slot = members.delegation_slots.enter(self.capacity().client()).await?;
        let (member, reply) = self.call_any_owner(members, id, call).boxed().await?;
        if reply.is_unknown() && directory.is_stopping() {
            // The connections to the other members may have ended. Clients give up on an unknown filter.
            return Err(RpcError::stopping());
        }
        Ok(Served { reply, owner: Owner { member, key: id.key, _slot: Some(slot) } })
    }

    /// Calls the presumed owner, and searches for another if that fails. Returns the last member and its reply.
    async fn call_any_owner(
        &self,
        members: &Members,
        id: FilterId,
        call: Call,
    ) -> Result<(MemberId, Reply), RpcError> {
        let mut member = members.last_owner(id.key).unwrap_or(id.creator);
        let mut reply = self.call_member(member, id.key, call, false).await;
        let mut stuck = None;
        for search in 0..MAX_SEARCHES {
            match &reply {
                Some(Reply { result: Err(error), .. }) if error.code == RpcError::UNAVAILABLE => {
                    // An election delays every member. One that fails again after it has a fault of its own.
                    self.pass_barrier(&mut Pass::default()).await?;
                    stuck = (search > 0).then_some(member);
                }
                Some(reply) if !reply.is_unknown() => break,
                Some(_) | None => {}
            }
            let Some(holder) = self.locate(members, id.key, stuck).await else {
                let reply = reply.unwrap_or_else(|| Reply::unknown(call));
                // Clients replace an unknown filter, and skip the events in between.
                if reply.is_unknown() && members.may_hold_filter(member) {
                    return Err(RpcError::unavailable(NO_REPLY));
                }
                return Ok((member, reply));
            };
            member = holder;
            members.record_owner(id.key, member);
            reply = self.call_member(member, id.key, call, true).await;
        }
        let reply = reply.ok_or_else(|| RpcError::unavailable(NO_REPLY))?;
        Ok((member, reply))
    }

    /// Returns the member with the greatest holding of a filter, apart from `stuck`.
    async fn locate(&self, members: &Members, key: u64, stuck: Option<MemberId>) -> Option<MemberId> {
        let mut others = members.others();
        others.retain(|member| Some(*member) != stuck);
        let found = members.survey(&[key], &others).await.pop().flatten();
        // This node comes last, because the filter may have been handed to it meanwhile.
        let own = self.front().directory.lock().holding(key).filter(|_| stuck != Some(members.own()));
        found.max(own.map(|holding| (holding, members.own()))).map(|(_, member)| member)
    }

    /// Runs an operation on one member, which may be this one. Returns `None` if the member does not reply.
    async fn call_member(&self, member: MemberId, key: u64, call: Call, adopt: bool) -> Option<Reply> {
        let directory = &self.front().directory;
        let members = match &directory.members {
            Some(members) if members.own() != member => members,
            _ if adopt => return Some(directory.adopt_and_serve(self, key, call).await),
            _ => return Some(directory.serve(self, key, call).await),
        };
        let request = Delegated { key, client: self.capacity().client(), call, adopt, copies: None };
        let reply = match members.send(member, request, DELEGATION_TIMEOUT).await {
            Ok(reply) => reply,
            Err(error) => {
                tracing::debug!(%member, %error, "no reply from the owner of a filter");
                return None;
            }
        };
        let parsing = Cost::of_parsing(reply.len());
        let parse =
            move || serde_json::from_slice::<Reply>(&reply).map_err(|error| RpcError::internal(&error));
        Some(self.capacity().run(parsing, parse).await.unwrap_or_else(|error| Reply::of(Err(error))))
    }

    /// Serves another member's request. Returns `None` if the request is invalid.
    pub(super) async fn serve_delegated(self, request: Bytes) -> Option<Bytes> {
        let parsing = Cost::of_parsing(request.len());
        let parse =
            move || serde_json::from_slice::<Delegated>(&request).map_err(|error| RpcError::internal(&error));
        let Delegated { key, client, call, adopt, copies } =
            self.capacity().run(parsing, parse).await.ok()?;
        let directory = Arc::clone(&self.front().directory);
        if let Some(request) = copies {
            return directory.serve_copies(request, &self).ok().map(Bytes::from);
        }
        // The other member has applied the limits on rate and concurrency.
        let server = self.for_client(Client { address: client, is_exempt: true });
        // A member that has lost its filters in a restart reports that at once, also while it catches up.
        let can_serve = directory.lock().holding(key).is_some_and(|holding| holding.is_owner || adopt);
        let caught_up = match call {
            Call::Poll(_) | Call::Logs if can_serve => server.pass_barrier(&mut Pass::default()).await,
            _ => Ok(()),
        };
        let mut reply = match caught_up {
            Ok(()) if adopt => directory.adopt_and_serve(&server, key, call).await,
            Ok(()) => directory.serve(&server, key, call).await,
            Err(error) => Reply::of(Err(error)),
        };
        if reply.result.as_ref().is_ok_and(|result| result.get().len() > MAX_DELEGATED_BYTES) {
            reply = Reply::of(Err(RpcError::too_large()));
        }
        serde_json::to_vec(&reply).ok().map(Bytes::from)
    }
}
