//! Keeps a copy of each filter on another member, its standby.
//!
//! The owner sends the criteria once, and then renews the position at intervals. A standby becomes the owner when
//!
//! - the owner stops cleanly, and hands the exact position over;
//! - a client's request does not reach the owner (`routing`); or
//! - the renewals end, and no other member has the filter.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use baton_messages::types::MemberId;
use tokio::time::{Instant, sleep, timeout};

use super::directory::Directory;
use super::members::{COPY_TIMEOUT, CopyRequest, Members};
use super::registry::{Holding, Owned, Update, Verdict};
use crate::Server;
use crate::filters::Source;
use crate::freshness::Pass;

/// Time between two renewals of a copy.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a renewal after which a standby looks for the owner.
const LEASE: Duration = Duration::from_secs(5);

/// Maximum number of filters, addresses and topics in one request, unless it has only one filter.
const MAX_BATCH: usize = 500;

/// Owned filters with their keys.
type Filters = Vec<(u64, Owned)>;

/// The reason why filters are sent to another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Copy,
    HandOver,
}

/// The part of a filter that another member lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Position,
    Whole,
}

impl Server {
    /// Returns a task that renews the copies of this member's filters, and takes over the filters of lost members.
    pub fn maintain_filters(&self) -> impl Future<Output = ()> + Send + use<> {
        let server = self.clone();
        async move {
            let renewals = async {
                loop {
                    sleep(RENEWAL_INTERVAL).await;
                    server.renew_copies().await;
                }
            };
            // An adoption may wait for an election, which must not delay the renewals.
            let adoptions = async {
                loop {
                    sleep(RENEWAL_INTERVAL).await;
                    server.adopt_orphans(LEASE).await;
                }
            };
            futures::future::join(renewals, adoptions).await;
        }
    }

    /// Moves this member's filters to other members, before it stops. Filters that are left because the future is
    /// dropped continue from their copies, as after a crash.
    pub async fn hand_over_filters(&self) {
        let directory = &self.front().directory;
        if directory.members.as_ref().is_none_or(|members| members.others().is_empty()) {
            return;
        }
        directory.lock().is_stopping = true;
        directory.hand_over().await;
        // This member may have the last copy of a filter whose owner has just crashed.
        self.adopt_orphans(Duration::ZERO).await;
        directory.hand_over().await;
    }

    /// Sends the positions of this member's filters to their standbys, and replaces the standbys that fail.
    pub(crate) async fn renew_copies(&self) {
        let directory = &self.front().directory;
        if directory.members.is_none() || directory.is_stopping() {
            return;
        }
        let filters = directory.lock().in_use(Instant::now());
        directory.distribute(filters, Purpose::Copy).await;
    }

    /// Takes over the copies that were not renewed within `lease`, unless another member continues their filters.
    pub(crate) async fn adopt_orphans(&self, lease: Duration) {
        let directory = &self.front().directory;
        let Some(members) = &directory.members else { return };
        let since = Instant::now();
        let overdue = directory.lock().overdue(lease, since);
        // To a member that is cut off, all owners seem lost.
        if overdue.is_empty() || self.pass_barrier(&mut Pass::default()).await.is_err() {
            return;
        }
        let others = members.others();
        for keys in overdue.chunks(MAX_BATCH) {
            let found = members.survey(keys, &others).await;
            for (key, other) in keys.iter().zip(found) {
                directory.lock().settle(*key, since, other.map(|(holding, _)| holding), members.own());
            }
        }
    }
}

impl Directory {
    /// Gives a new or adopted filter a standby before its client gets a reply. If that fails, the next renewal does it.
    pub(super) async fn copy(&self, key: u64, client: IpAddr) {
        let Some(members) = &self.members else { return };
        let Ok(Ok(_slot)) = timeout(COPY_TIMEOUT, members.copy_slots.enter(client)).await else { return };
        let Some(owned) = self.lock().touch(key, Instant::now()) else { return };
        self.distribute(vec![(key, owned)], Purpose::Copy).await;
    }

    /// Removes the copy of a filter that has ended. If that fails, the standby serves the filter until it expires.
    pub(super) async fn remove_copy(&self, key: u64, standby: MemberId, client: IpAddr) {
        let Some(members) = &self.members else { return };
        let Ok(_slot) = members.copy_slots.enter(client).await else { return };
        members.ask::<()>(standby, CopyRequest::Forget(key)).await;
    }

    async fn hand_over(&self) {
        let mut filters = self.lock().in_use(Instant::now());
        for (_, owned) in &mut filters {
            // A stopping owner begins no read, so the position is final unless a poll is still running.
            if let Ok(polls) = owned.polls.try_lock() {
                owned.record.delivered = polls.confirmed();
            }
        }
        self.distribute(filters, Purpose::HandOver).await;
    }

    /// Sends each filter to its standby, or else to the first member that keeps it.
    async fn distribute(&self, filters: Filters, purpose: Purpose) {
        let Some(members) = &self.members else { return };
        let (mut by_standby, mut left) = (BTreeMap::<MemberId, Filters>::new(), Filters::new());
        for (key, owned) in filters {
            match owned.standby {
                Some(standby) => by_standby.entry(standby).or_default().push((key, owned)),
                None => left.push((key, owned)),
            }
        }
        for (standby, filters) in by_standby {
            let refused = self.send(members, standby, filters, Part::Position, purpose).await;
            for (key, owned) in &refused {
                self.set_standby(*key, owned, None);
            }
            left.extend(refused);
        }
        // A member that has no room for large criteria still gets the small ones.
        left.sort_by_cached_key(|(_, owned)| owned.record.source.terms());
        for member in members.others() {
            left = self.send(members, member, left, Part::Whole, purpose).await;
        }
    }

    /// Sends filters to one member in batches, and returns those that it has not kept.
    async fn send(
        &self,
        members: &Members,
        to: MemberId,
        mut left: Filters,
        part: Part,
        purpose: Purpose,
    ) -> Filters {
        let mut refused = Filters::new();
        while !left.is_empty() {
            let updates = next_batch(&left, part);
            let count = updates.len();
            let request = CopyRequest::Keep { updates, adopt: purpose == Purpose::HandOver };
            let verdicts = members.ask::<Vec<Verdict>>(to, request).await;
            let Some(verdicts) = verdicts.filter(|verdicts| verdicts.len() == count) else { break };
            for ((key, owned), verdict) in left.drain(..count).zip(verdicts) {
                match verdict {
                    Verdict::Refused => refused.push((key, owned)),
                    Verdict::Kept if purpose == Purpose::Copy => self.set_standby(key, &owned, Some(to)),
                    Verdict::Kept | Verdict::Superseded => {
                        self.lock().release(key, owned.record.epoch);
                    }
                }
            }
            if part == Part::Whole && !refused.is_empty() {
                break;
            }
        }
        refused.extend(left);
        refused
    }

    fn set_standby(&self, key: u64, sent: &Owned, standby: Option<MemberId>) {
        if let Some(owned) = self.lock().owned_in(key, sent.record.epoch) {
            owned.standby = standby;
        }
    }

    /// Answers another member's request about copies, as JSON.
    pub(super) fn serve_copies(&self, request: CopyRequest, server: &Server) -> serde_json::Result<Vec<u8>> {
        match request {
            CopyRequest::Keep { updates, adopt } => {
                let verdicts: Vec<Verdict> =
                    updates.into_iter().map(|update| self.keep(update, adopt, server)).collect();
                serde_json::to_vec(&verdicts)
            }
            CopyRequest::Find(keys) => {
                let registry = self.lock();
                let holdings: Vec<Option<Holding>> = keys.iter().map(|key| registry.holding(*key)).collect();
                serde_json::to_vec(&holdings)
            }
            CopyRequest::Forget(key) => {
                self.lock().forget(key);
                serde_json::to_vec(&())
            }
        }
    }

    fn keep(&self, mut update: Update, adopt: bool, server: &Server) -> Verdict {
        let source = update
            .criteria
            .take()
            .and_then(|criteria| Source::new(criteria, &self.copied_terms, server).ok());
        let mut registry = self.lock();
        let verdict = registry.keep(&update, source, Instant::now());
        if adopt && verdict == Verdict::Kept {
            registry.adopt(update.key, self.own());
        }
        verdict
    }
}

/// Returns the updates for the first filters that fit into one request.
fn next_batch(filters: &[(u64, Owned)], part: Part) -> Vec<Update> {
    let (mut updates, mut size, now) = (Vec::new(), 0, Instant::now());
    for (key, Owned { record, .. }) in filters {
        size += if part == Part::Whole { 1 + record.source.terms() } else { 1 };
        if size > MAX_BATCH && !updates.is_empty() {
            break;
        }
        let expires_in = record.expires_at.saturating_duration_since(now);
        updates.push(Update {
            key: *key,
            criteria: (part == Part::Whole).then(|| record.source.criteria()),
            client: record.client,
            epoch: record.epoch,
            delivered: record.delivered,
            expires_in_ms: u64::try_from(expires_in.as_millis()).unwrap_or(u64::MAX),
        });
    }
    updates
}
