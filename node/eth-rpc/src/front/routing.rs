//! Passes a filter's requests to its owner: this node, or the member that the filter's id names.
//!
//! A delegated request does not name an owner, so it cannot be delegated again.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::app_calls::{AppCalls, CallApp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::directory::{Call, Directory, FilterId, Reply};
use super::polls::PollId;
use crate::Server;
use crate::capacity::Cost;
use crate::clients::Client;
use crate::error::RpcError;
use crate::freshness::Pass;
use crate::message::{Outgoing, Request};
use crate::params::Params;

/// Timeout of a delegated request. The owner may wait for a slot and then search. The transport detects a frozen
/// member much sooner.
const DELEGATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum size of a delegated result.
const MAX_DELEGATED_BYTES: usize = 32 << 20;

/// The methods that create or use a filter.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FilterMethod {
    Install,
    Poll,
    Logs,
    Uninstall,
}

impl FilterMethod {
    pub(crate) fn named(method: &str) -> Option<Self> {
        match method {
            "eth_newFilter" | "eth_newBlockFilter" | "eth_newPendingTransactionFilter" => Some(Self::Install),
            "eth_getFilterChanges" => Some(Self::Poll),
            "eth_getFilterLogs" => Some(Self::Logs),
            "eth_uninstallFilter" => Some(Self::Uninstall),
            _ => None,
        }
    }
}

/// A request to a filter's owner, sent as JSON. Members of different versions exchange it.
#[derive(Debug, Serialize, Deserialize)]
struct Delegated {
    key: u64,
    /// The client to which the owner charges the work.
    client: IpAddr,
    call: Call,
}

impl Server {
    /// Answers a request if it concerns a shared filter, and returns whether it does. `position` is the number
    /// of later requests in the batch.
    pub(crate) async fn respond_to_filter(
        &self,
        request: &Request,
        position: usize,
        out: &mut Outgoing,
    ) -> bool {
        let (Some(directory), Some(method)) = (&self.front().directory, FilterMethod::named(&request.method))
        else {
            return false;
        };
        let call = match method {
            FilterMethod::Install => {
                let installed = directory.install(self, &request.method, request.params.as_deref()).await;
                out.add(request.id.as_deref(), installed);
                return true;
            }
            FilterMethod::Poll => Call::Poll(self.front().stamp.map(|stamp| PollId { stamp, position })),
            FilterMethod::Logs => Call::Logs,
            FilterMethod::Uninstall => Call::Uninstall,
        };
        if let Err(error) = self.respond_from_owner(directory, request, call, out).await {
            out.fail(request.id.as_deref(), error);
        }
        true
    }

    async fn respond_from_owner(
        &self,
        directory: &Arc<Directory>,
        request: &Request,
        call: Call,
        out: &mut Outgoing,
    ) -> Result<(), RpcError> {
        let (params, parsing) = (request.params.clone(), Cost::of_parsing(request.params_bytes()));
        let id = self.capacity().run(parsing, move || Params::parse(params.as_deref())?.next()).await?;
        let Some(id) = FilterId::parse(id) else {
            out.add(request.id.as_deref(), Reply::unknown(call).result);
            return Ok(());
        };
        let members = directory.members.as_ref().filter(|members| members.own != id.owner);
        let _slot = match members {
            Some(_) => Some(directory.delegation_slots.enter(self.capacity().client()).await?),
            None => None,
        };
        let Reply { result, ticket } = self.call_owner(directory, members, id, call).await;
        let mut is_delivered = result.is_err();
        out.add_with(request.id.as_deref(), |out, limit| {
            out.push_json(&result?, limit).inspect(|()| is_delivered = true)
        });
        if let Some(ticket) = ticket.filter(|_| is_delivered) {
            // If the confirmation is lost, the owner fails the filter.
            self.call_owner(directory, members, id, Call::Confirm(ticket)).await;
        }
        Ok(())
    }

    async fn call_owner(
        &self,
        directory: &Arc<Directory>,
        members: Option<&AppCalls>,
        id: FilterId,
        call: Call,
    ) -> Reply {
        let Some(members) = members else { return directory.serve(self, id.key, call).await };
        self.call_member(members, id, call).await.unwrap_or_else(|error| {
            tracing::debug!(owner = %id.owner, %error, "no reply from the owner of a filter");
            Reply::unknown(call)
        })
    }

    async fn call_member(&self, members: &AppCalls, id: FilterId, call: Call) -> Result<Reply, RpcError> {
        let request = Delegated { key: id.key, client: self.capacity().client(), call };
        let request = serde_json::to_vec(&request).map_err(|error| RpcError::internal(&error))?.into();
        let sent = members.send.send(CallApp { to: id.owner, request, timeout: DELEGATION_TIMEOUT });
        let replied = sent.timeout(DELEGATION_TIMEOUT).await.map_err(|error| RpcError::internal(&error))?;
        let reply = replied.map_err(|error| RpcError::internal(&error))?;
        let parsing = Cost::of_parsing(reply.len());
        let parse = move || serde_json::from_slice(&reply).map_err(|error| RpcError::internal(&error));
        self.capacity().run(parsing, parse).await
    }

    /// Serves another member's request. Returns `None` if the request is invalid.
    pub(super) async fn serve_delegated(self, directory: Arc<Directory>, request: Bytes) -> Option<Bytes> {
        let Delegated { key, client, call } = serde_json::from_slice(&request).ok()?;
        // The other member has applied the limits on rate and concurrency.
        let server = self.for_client(Client { address: client, is_exempt: true });
        let caught_up = match call {
            Call::Poll(_) | Call::Logs => server.pass_barrier(&mut Pass::default()).await,
            Call::Confirm(_) | Call::Uninstall => Ok(()),
        };
        let mut reply = match caught_up {
            Ok(()) => directory.serve(&server, key, call).await,
            Err(error) => Reply::of(Err(error)),
        };
        if reply.result.as_ref().is_ok_and(|result| result.get().len() > MAX_DELEGATED_BYTES) {
            reply = Reply::of(Err(RpcError::too_large()));
        }
        serde_json::to_vec(&reply).ok().map(Bytes::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::front::Stamp;
    use crate::table::to_raw;

    #[test]
    fn the_encoding_between_members_is_stable() {
        for (call, text) in [
            (Call::Poll(None), r#"{"Poll":null}"#),
            (
                Call::Poll(Some(PollId { stamp: Stamp(1, 2), position: 3 })),
                r#"{"Poll":{"stamp":[1,2],"position":3}}"#,
            ),
            (Call::Confirm(4), r#"{"Confirm":4}"#),
            (Call::Logs, r#""Logs""#),
            (Call::Uninstall, r#""Uninstall""#),
        ] {
            let request = Delegated { key: 7, client: [192, 0, 2, 1].into(), call };
            assert_eq!(
                to_raw(&request).unwrap().get(),
                format!(r#"{{"key":7,"client":"192.0.2.1","call":{text}}}"#)
            );
        }
        let events = Reply { result: to_raw(&[1]), ticket: Some(4) };
        assert_eq!(to_raw(&events).unwrap().get(), r#"{"result":{"Ok":[1]},"ticket":4}"#);
        let unknown = r#"{"result":{"Err":{"code":-32000,"message":"filter not found"}},"ticket":null}"#;
        assert_eq!(to_raw(&Reply::unknown(Call::Logs)).unwrap().get(), unknown);
    }
}
