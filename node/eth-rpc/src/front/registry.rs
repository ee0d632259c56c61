//! The filters that a node owns, and the copies that it keeps for other owners. This module does no I/O.
//!
//! ```text
//! insert -> owned -> (the standby) keep -> copy -> adopt -> owned, in the next epoch
//! ```
//!
//! Members need not agree on the owner. No position here is ahead of the client's, so a second owner or an outdated
//! copy can repeat events, but not skip any. The higher epoch wins when two owners meet.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use baton_messages::types::MemberId;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Duration, Instant};

use super::polls::Polls;
use crate::cursor::Cursor;
use crate::error::RpcError;
use crate::filters::{Criteria, Source};
use crate::table::Answer;

/// Time after which a filter that is not polled expires. Matches geth.
pub(super) const FILTER_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Maximum number of installed filters, and of copies.
pub(super) const MAX_FILTERS: usize = 10_000;

/// One member's ownership of a filter. Later epochs compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Epoch {
    /// The number of earlier owners.
    pub(super) number: u64,
    pub(super) owner: MemberId,
}

/// The state from which any member can continue a filter.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) source: Source,
    /// The client whose limit the filter counts against. Any client that knows the id may poll.
    pub(super) client: IpAddr,
    pub(super) epoch: Epoch,
    /// The position up to which the client has all events.
    pub(super) delivered: Cursor,
    pub(super) expires_at: Instant,
}

/// A [`Record`] on its way to the standby.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Update {
    pub(super) key: u64,
    /// Omitted if the standby has a copy.
    pub(super) criteria: Option<Criteria>,
    pub(super) client: IpAddr,
    pub(super) epoch: Epoch,
    pub(super) delivered: Cursor,
    pub(super) expires_in_ms: u64,
}

/// The standby's reply to an [`Update`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verdict {
    Kept,
    /// The member lacks the criteria, has no room, or is stopping.
    Refused,
    /// The filter has a later owner.
    Superseded,
}

/// A member's state of a filter. The member with the greatest holding continues the filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Holding {
    pub(super) epoch: Epoch,
    pub(super) is_owner: bool,
    pub(super) next_block: u64,
}

/// A response that is stored for a repeat, with its share of the memory for such responses.
pub(super) type Stored = (Answer, OwnedSemaphorePermit);

/// A filter that this node serves.
#[derive(Clone, Debug)]
pub(super) struct Owned {
    pub(super) record: Record,
    /// Locked during a poll.
    pub(super) polls: Arc<tokio::sync::Mutex<Polls<Stored>>>,
    /// The member that has confirmed a copy.
    pub(super) standby: Option<MemberId>,
}

impl Owned {
    fn new(record: Record) -> Self {
        let polls = Arc::new(tokio::sync::Mutex::new(Polls::new(record.delivered)));
        Self { record, polls, standby: None }
    }
}

#[derive(Debug)]
struct Copied {
    record: Record,
    renewed_at: Instant,
}

/// A node's filters and copies, by the random part of their ids. A key is in at most one of the two tables.
#[derive(Debug, Default)]
pub(super) struct Registry {
    owned: HashMap<u64, Owned>,
    copies: HashMap<u64, Copied>,
    /// Set once the node hands its filters over.
    pub(super) is_stopping: bool,
}

impl Registry {
    /// Removes the filters that were not polled in time. It is called only when their room may be needed.
    pub(super) fn expire(&mut self, now: Instant) {
        self.owned.retain(|_, owned| now < owned.record.expires_at);
    }

    /// Adds a new filter, and returns its key. A `client_limit` of zero is no limit.
    ///
    /// # Errors
    ///
    /// Returns an error if the node or the client has too many filters.
    pub(super) fn insert(&mut self, record: Record, client_limit: usize) -> Result<u64, RpcError> {
        if self.owned.len() >= MAX_FILTERS {
            return Err(RpcError::limit("too many filters"));
        }
        let of_client = self.owned.values().filter(|owned| owned.record.client == record.client);
        if client_limit > 0 && of_client.count() >= client_limit {
            return Err(RpcError::limit(format!("too many filters: at most {client_limit} per client")));
        }
        let key = loop {
            // Keys are random, so that clients cannot guess each other's filters.
            let (first, second) = uuid::Uuid::new_v4().as_u64_pair();
            if self.record(first ^ second).is_none() {
                break first ^ second;
            }
        };
        self.owned.insert(key, Owned::new(record));
        Ok(key)
    }

    fn record(&self, key: u64) -> Option<&Record> {
        let owned = self.owned.get(&key).map(|owned| &owned.record);
        owned.or_else(|| self.copies.get(&key).map(|copy| &copy.record))
    }

    pub(super) fn holding(&self, key: u64) -> Option<Holding> {
        let record = self.record(key)?;
        let is_owner = self.owned.contains_key(&key);
        Some(Holding { epoch: record.epoch, is_owner, next_block: record.delivered.block })
    }

    /// Returns an owned filter, and restarts its timeout.
    pub(super) fn touch(&mut self, key: u64, now: Instant) -> Option<Owned> {
        let owned = self.owned.get_mut(&key)?;
        owned.record.expires_at = now + FILTER_TIMEOUT;
        Some(owned.clone())
    }

    /// Returns an owned filter for a change, unless it has had another owner since `epoch`.
    pub(super) fn owned_in(&mut self, key: u64, epoch: Epoch) -> Option<&mut Owned> {
        self.owned.get_mut(&key).filter(|owned| owned.record.epoch == epoch)
    }

    /// Removes and returns an owned filter, unless it has had another owner since `epoch`.
    pub(super) fn release(&mut self, key: u64, epoch: Epoch) -> Option<Owned> {
        self.owned_in(key, epoch)?;
        self.owned.remove(&key)
    }

    /// Returns the owned filters that have not expired.
    pub(super) fn in_use(&self, now: Instant) -> Vec<(u64, Owned)> {
        let in_use = self.owned.iter().filter(|(_, owned)| now < owned.record.expires_at);
        in_use.map(|(key, owned)| (*key, owned.clone())).collect()
    }

    /// Stores or renews a copy. `source` is needed only for a filter that this node does not know.
    pub(super) fn keep(&mut self, update: &Update, source: Option<Source>, now: Instant) -> Verdict {
        // Adopted filters may exceed the limit, and then take the room of copies.
        let has_room = self.owned.len().max(MAX_FILTERS) + self.copies.len() < 2 * MAX_FILTERS;
        let source = match (self.record(update.key), source) {
            _ if self.is_stopping => return Verdict::Refused,
            (Some(known), _) if known.epoch > update.epoch => return Verdict::Superseded,
            (Some(known), _) => known.source.clone(),
            (None, Some(source)) if has_room => source,
            (None, _) => return Verdict::Refused,
        };
        let expires_at = now + FILTER_TIMEOUT.min(Duration::from_millis(update.expires_in_ms));
        let record = Record {
            source,
            client: update.client,
            epoch: update.epoch,
            delivered: update.delivered,
            expires_at,
        };
        self.owned.remove(&update.key);
        self.copies.insert(update.key, Copied { record, renewed_at: now });
        Verdict::Kept
    }

    /// Removes a copy.
    pub(super) fn forget(&mut self, key: u64) {
        self.copies.remove(&key);
    }

    /// Makes this member the owner of a filter, if it has a copy.
    pub(super) fn adopt(&mut self, key: u64, own: MemberId) {
        let Some(Copied { record, .. }) = self.copies.remove(&key) else { return };
        record.source.rewind();
        let epoch = Epoch { number: record.epoch.number.saturating_add(1), owner: own };
        self.owned.insert(key, Owned::new(Record { epoch, ..record }));
    }

    /// Removes the expired copies, and returns the keys of those that were not renewed within `lease`.
    pub(super) fn overdue(&mut self, lease: Duration, now: Instant) -> Vec<u64> {
        self.copies.retain(|_, copy| now < copy.record.expires_at);
        let overdue = self.copies.iter().filter(|(_, copy)| copy.renewed_at + lease <= now);
        overdue.map(|(key, _)| *key).collect()
    }

    /// Adopts a copy that was overdue at `since`, or removes it if another member has a greater holding.
    pub(super) fn settle(&mut self, key: u64, since: Instant, other: Option<Holding>, own: MemberId) {
        if self.copies.get(&key).is_none_or(|copy| copy.renewed_at > since) {
            return;
        }
        if other > self.holding(key) {
            self.forget(key);
        } else {
            self.adopt(key, own);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: MemberId = MemberId(9);
    const SECOND: Duration = Duration::from_secs(1);

    fn epoch(number: u64, owner: u64) -> Epoch {
        Epoch { number, owner: MemberId(owner) }
    }

    fn update(key: u64, epoch: Epoch) -> Update {
        let client = IpAddr::from([192, 0, 2, 1]);
        Update { key, criteria: None, client, epoch, delivered: Cursor::at(5), expires_in_ms: 60_000 }
    }

    #[test]
    fn the_later_owner_wins() {
        let (mut registry, now) = (Registry::default(), Instant::now());
        assert_eq!(registry.keep(&update(1, epoch(0, 1)), None, now), Verdict::Refused);
        assert_eq!(registry.keep(&update(1, epoch(0, 1)), Some(Source::Blocks), now), Verdict::Kept);
        assert!(registry.touch(1, now).is_none());
        registry.adopt(1, OWN);
        for (sender, verdict, is_owner) in [
            (epoch(0, 1), Verdict::Superseded, true),
            (epoch(1, 8), Verdict::Superseded, true),
            (epoch(1, 10), Verdict::Kept, false),
            (epoch(1, 10), Verdict::Kept, false),
            (epoch(0, 1), Verdict::Superseded, false),
        ] {
            assert_eq!(registry.keep(&update(1, sender), None, now), verdict, "{sender:?}");
            assert_eq!(registry.holding(1).unwrap().is_owner, is_owner, "{sender:?}");
        }
    }

    #[test]
    fn an_overdue_copy_is_adopted_unless_another_is_better() {
        let holding =
            |number, is_owner, next_block| Some(Holding { epoch: epoch(number, 1), is_owner, next_block });
        for (other, is_adopted) in [
            (None, true),
            (holding(1, true, 5), false),
            (holding(1, false, 6), false),
            (holding(1, false, 5), true),
            (holding(2, false, 4), false),
            (holding(0, true, 9), true),
        ] {
            let (mut registry, start) = (Registry::default(), Instant::now());
            registry.keep(&update(1, epoch(1, 1)), Some(Source::Blocks), start);
            assert!(registry.overdue(2 * SECOND, start + SECOND).is_empty());
            assert_eq!(registry.overdue(SECOND, start + SECOND), [1]);
            registry.settle(1, start + SECOND, other, OWN);
            assert_eq!(
                registry.holding(1).map(|holding| holding.is_owner),
                is_adopted.then_some(true),
                "{other:?}"
            );
        }
    }

    #[test]
    fn copies_are_bounded_and_expire_with_their_filters() {
        let (mut registry, now) = (Registry::default(), Instant::now());
        let verdicts =
            (0..10_001).map(|key| registry.keep(&update(key, epoch(0, 1)), Some(Source::Blocks), now));
        assert_eq!(verdicts.filter(|verdict| *verdict == Verdict::Kept).count(), MAX_FILTERS);
        let record = registry.record(0).unwrap().clone();
        assert!(registry.insert(record, 1).is_ok(), "copies take no room from clients");
        assert!(registry.overdue(SECOND, now + 60 * SECOND).is_empty() && registry.copies.is_empty());
    }
}
