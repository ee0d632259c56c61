//! The requests about filters that members exchange, and their sending side.
//!
//! They are JSON, and members of different versions exchange them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Not;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::app_calls::{AppCallError, AppCalls, CallApp};
use baton_messages::sync::Mutex;
use baton_messages::types::MemberId;
use bytes::Bytes;
use futures::future::join_all;
use lru::LruCache;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::directory::Call;
use super::registry::{FILTER_TIMEOUT, Holding, MAX_FILTERS, Update};
use crate::clients::Client;
use crate::error::RpcError;
use crate::lanes::Lane;

/// Maximum number of clients' requests in flight to other members. It is half of what a connection between members
/// carries, which leaves room for copies and forwarded transactions.
const MAX_DELEGATED: usize = 8;

/// Maximum number of copies that clients' requests create or remove at a time.
const MAX_COPYING: usize = 3;

/// Timeout of a [`CopyRequest`], which its receiver answers from memory.
pub(super) const COPY_TIMEOUT: Duration = Duration::from_secs(1);

/// A request to another member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Delegated {
    pub(super) key: u64,
    /// The client to which the owner charges the work.
    pub(super) client: IpAddr,
    pub(super) call: Call,
    /// Whether the receiver becomes the owner if it has only a copy.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) adopt: bool,
    /// If set, this is the request, and the other fields are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) copies: Option<CopyRequest>,
}

/// A request that concerns copies of filters.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum CopyRequest {
    /// Stores or renews copies, and with `adopt` takes them over. The reply has a `Verdict` for each update.
    Keep { updates: Vec<Update>, adopt: bool },
    /// Looks up filters. The reply has an optional [`Holding`] for each key.
    Find(Vec<u64>),
    /// Removes the copy of a filter that has ended. The reply is `null`.
    Forget(u64),
}

impl From<CopyRequest> for Delegated {
    /// The encoding requires `key`, `client` and `call`, which the receiver ignores.
    fn from(request: CopyRequest) -> Self {
        Self {
            key: 0,
            client: Client::LOCAL.address,
            call: Call::Confirm(0),
            adopt: false,
            copies: Some(request),
        }
    }
}

/// A function that lists the members that can serve filters.
pub(super) type ListMembers = Box<dyn Fn() -> Vec<MemberId> + Send + Sync>;

/// A member's access to the other members.
pub(super) struct Members {
    calls: AppCalls,
    list: ListMembers,
    pub(super) delegation_slots: Arc<Lane>,
    /// Separate from `delegation_slots`, because an owner needs one while it serves a delegated request.
    pub(super) copy_slots: Arc<Lane>,
    /// The last known owners of filters that have moved.
    owners: Mutex<LruCache<u64, MemberId>>,
    /// The members that have not replied to their last request, each with its first and its last failure in a row.
    silent: Mutex<BTreeMap<MemberId, (Instant, Instant)>>,
}

baton_ports::debug_with!(Members { calls });

impl Members {
    pub(super) fn new(calls: AppCalls, list: ListMembers) -> Self {
        Self {
            calls,
            list,
            delegation_slots: Lane::new(MAX_DELEGATED),
            copy_slots: Lane::new(MAX_COPYING),
            owners: Mutex::new(LruCache::unbounded()),
            silent: Mutex::default(),
        }
    }

    pub(super) const fn own(&self) -> MemberId {
        self.calls.own
    }

    /// Returns the other members, beginning with the next higher id. Each member thus prefers a different standby.
    pub(super) fn others(&self) -> Vec<MemberId> {
        let mut others = (self.list)();
        others.retain(|member| *member != self.own());
        others.sort_by_key(|member| member.0.wrapping_sub(self.own().0));
        others
    }

    pub(super) fn last_owner(&self, key: u64) -> Option<MemberId> {
        self.owners.lock().get(&key).copied()
    }

    pub(super) fn record_owner(&self, key: u64, owner: MemberId) {
        let mut owners = self.owners.lock();
        owners.put(key, owner);
        if owners.len() > MAX_FILTERS {
            owners.pop_lru();
        }
    }

    /// Sends a request to a member, and returns its unparsed reply.
    ///
    /// # Errors
    ///
    /// Returns an error if no reply arrives in time. The request may still be executed.
    pub(super) async fn send(
        &self,
        to: MemberId,
        request: Delegated,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        let request = serde_json::to_vec(&request).map_err(|error| RpcError::internal(&error))?.into();
        let sent = self.calls.send.send(CallApp { to, request, timeout });
        let replied = sent.timeout(timeout).await;
        self.record_silence(to, matches!(replied, Err(_) | Ok(Err(AppCallError::NoReply(_)))));
        replied.map_err(|error| RpcError::internal(&error))?.map_err(|error| RpcError::internal(&error))
    }

    fn record_silence(&self, member: MemberId, is_silent: bool) {
        let now = Instant::now();
        let mut silent = self.silent.lock();
        silent.retain(|_, (_, last)| now - *last < FILTER_TIMEOUT);
        if is_silent {
            silent.entry(member).or_insert((now, now)).1 = now;
        } else {
            silent.remove(&member);
        }
    }

    /// Returns whether a filter that no reply has shown may still exist: on its silent `owner`, or on two other silent
    /// members. After a filter's lifetime, a silent member counts as lost.
    pub(super) fn may_hold_filter(&self, owner: MemberId) -> bool {
        let silent = self.silent.lock();
        let is_recent =
            |member: &MemberId| silent.get(member).is_some_and(|(first, _)| first.elapsed() < FILTER_TIMEOUT);
        is_recent(&owner) || self.others().iter().filter(|member| is_recent(member)).count() >= 2
    }

    /// Sends a request about copies. Returns `None` if the member does not reply.
    pub(super) async fn ask<R: DeserializeOwned>(&self, to: MemberId, request: CopyRequest) -> Option<R> {
        match self.send(to, request.into(), COPY_TIMEOUT).await {
            Ok(reply) => serde_json::from_slice(&reply).ok(),
            Err(error) => {
                tracing::debug!(member = %to, %error, "no reply about copies of filters");
                None
            }
        }
    }

    /// Returns, for each key, the greatest holding among the members `among`, and the member that has it.
    pub(super) async fn survey(&self, keys: &[u64], among: &[MemberId]) -> Vec<Option<(Holding, MemberId)>> {
        let mut requests = Vec::new();
        for member in among {
            requests.push(self.ask::<Vec<Option<Holding>>>(*member, CopyRequest::Find(keys.to_vec())));
        }
        let replies = join_all(requests).await;
        let mut greatest: Vec<Option<(Holding, MemberId)>> = vec![None; keys.len()];
        for (member, holdings) in among.iter().zip(replies) {
            for (found, holding) in greatest.iter_mut().zip(holdings.unwrap_or_default()) {
                *found = (*found).max(holding.map(|holding| (holding, *member)));
            }
        }
        greatest
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cursor::Cursor;
    use crate::filters::Criteria;
    use crate::front::Stamp;
    use crate::front::directory::Reply;
    use crate::front::polls::PollId;
    use crate::front::registry::{Epoch, Verdict};
    use crate::table::to_raw;

    #[test]
    fn the_encoding_between_members_is_stable() {
        for (call, adopt, text) in [
            (Call::Poll(None), false, r#"{"Poll":null}"#),
            (
                Call::Poll(Some(PollId { stamp: Stamp(1, 2), position: 3 })),
                false,
                r#"{"Poll":{"stamp":[1,2],"position":3}}"#,
            ),
            (Call::Confirm(4), false, r#"{"Confirm":4}"#),
            (Call::Reject(4), false, r#"{"Reject":4}"#),
            (Call::Logs, false, r#""Logs""#),
            (Call::Uninstall, false, r#""Uninstall""#),
            (Call::Logs, true, r#""Logs","adopt":true"#),
        ] {
            let request = Delegated { key: 7, client: [192, 0, 2, 1].into(), call, adopt, copies: None };
            let text = format!(r#"{{"key":7,"client":"192.0.2.1","call":{text}}}"#);
            assert_eq!(to_raw(&request).unwrap().get(), text);
            assert_eq!(serde_json::from_str::<Delegated>(&text).unwrap().adopt, adopt);
        }
        let events = Reply { result: to_raw(&[1]), ticket: Some(4) };
        assert_eq!(to_raw(&events).unwrap().get(), r#"{"result":{"Ok":[1]},"ticket":4}"#);
        let unknown = r#"{"result":{"Err":{"code":-32000,"message":"filter not found"}},"ticket":null}"#;
        assert_eq!(to_raw(&Reply::unknown(Call::Logs)).unwrap().get(), unknown);
    }

    #[test]
    fn the_encoding_of_copies_is_stable() {
        let epoch = Epoch { number: 1, owner: MemberId(2) };
        let update = Update {
            key: 7,
            criteria: Some(Criteria::Pending { full: true }),
            client: [192, 0, 2, 1].into(),
            epoch,
            delivered: Cursor::at(5),
            expires_in_ms: 9,
        };
        let sent = json!({
            "key": 7, "criteria": { "Pending": { "full": true } }, "client": "192.0.2.1",
            "epoch": { "number": 1, "owner": 2 }, "delivered": { "block": 5, "progress": "Start" }, "expires_in_ms": 9,
        });
        for (request, copies) in [
            (
                CopyRequest::Keep { updates: vec![update], adopt: true },
                json!({ "Keep": { "updates": [sent], "adopt": true } }),
            ),
            (CopyRequest::Find(vec![7]), json!({ "Find": [7] })),
            (CopyRequest::Forget(7), json!({ "Forget": 7 })),
        ] {
            let expected =
                json!({ "key": 0, "client": "0.0.0.0", "call": { "Confirm": 0 }, "copies": copies });
            assert_eq!(json!(Delegated::from(request)), expected);
        }
        let criteria = [Criteria::Blocks, Criteria::Logs(Box::default())];
        let logs = json!({ "address": [], "topics": [], "fromBlock": "latest", "toBlock": "latest" });
        assert_eq!(json!(criteria), json!(["Blocks", { "Logs": logs }]));
        let verdicts = [Verdict::Kept, Verdict::Refused, Verdict::Superseded];
        assert_eq!(json!(verdicts), json!(["Kept", "Refused", "Superseded"]));
        assert_eq!(
            json!(Holding { epoch, is_owner: true, next_block: 5 }),
            json!({ "epoch": { "number": 1, "owner": 2 }, "is_owner": true, "next_block": 5 })
        );
    }
}
