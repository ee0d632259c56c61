//! Checks that a member's Raft relies only on durable data (B13, I10).
//!
//! The check sits between Raft and the transport, so it sees each acknowledgement at the moment it leaves the member.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_actors::consensus::members::wire::{self, Answer, Appended, Call, RaftCall, Request};
use baton_actors::consensus::raft::transport::silence::Silence;
use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Gone, Names, Serve, Transport};
use baton_messages::codec;
use baton_messages::raft::RaftHealthChanged;
use baton_messages::types::Member;
use baton_storage::memory::Disk;
use baton_storage::{LogIdRecord, Reader};
use bytes::Bytes;
use futures::future::BoxFuture;
use uuid::Uuid;

use super::replies;
use crate::moments::Moment;
use crate::tap::tap;

/// Returns whether this log entry, or a state that includes it, survives a power loss.
pub(crate) fn is_durable(disk: &Disk, id: LogIdRecord) -> bool {
    disk.entry(id.index, true).is_some_and(|entry| entry.0 == id.term) || disk.durably_applied() >= id.index
}

/// A transport that compares each acknowledgement with the member's disk.
pub(super) struct CheckedTransport {
    pub(super) inner: Arc<dyn Transport>,
    pub(super) index: usize,
    pub(super) disk: Disk,
    /// Size limit of an append request, if it is lower than the limit of the wrapped transport.
    pub(super) append_bytes: Option<usize>,
}

/// Checks a reply, and returns the moment that it marks.
fn check_reply(index: usize, disk: &Disk, class: Class, request: &[u8], reply: &[u8]) -> Option<Moment> {
    let call = || match wire::request(request) {
        Ok(Request::Raft(RaftCall { call, .. })) => Some(call),
        _ => None,
    };
    let durable_term = || disk.durable_vote().map_or(0, |vote| vote.term);
    match codec::decode(reply) {
        // Heartbeats are not checked, because their replies do not count towards a quorum. They use another
        // message class.
        Ok(Answer::Append(Appended::Success)) if class == Class::Append => {
            let Some(Call::Append(append)) = call() else { return None };
            let id = append.entries.last().map(|entry| entry.id).or(append.previous)?;
            // A later leader may have replaced the entry already.
            let is_kept = is_durable(disk, id) || durable_term() > append.vote.term;
            assert!(is_kept, "B13: n{index} acknowledged {id:?}, which is not durable");
            replies::of_append(&append)
        }
        Ok(Answer::Vote { granted: true, .. }) => {
            let Some(Call::Vote(ballot)) = call() else { return None };
            assert!(
                durable_term() >= ballot.vote.term,
                "I10: n{index} granted {ballot:?} before it was durable"
            );
            None
        }
        Ok(Answer::ReadIndex(report)) => {
            // An earlier leader may have committed, and shown, entries above an older commit.
            let is_current = report.commit.as_ref().is_none_or(|commit| commit.id.term == report.vote.term);
            assert!(
                is_current,
                "P12: n{index} served a read index before its term's first commit: {report:?}"
            );
            replies::of_answer(&Answer::ReadIndex(report))
        }
        answer => replies::of_answer(&answer.ok()?),
    }
}

impl Transport for CheckedTransport {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let limit = self.limit(class);
        if request.len() > limit {
            return Box::pin(std::future::ready(Err(CallError::TooLarge { bytes: request.len(), limit })));
        }
        self.inner.call(to, class, request, within)
    }

    fn serve(&self, serve: Option<Serve>) {
        let (index, disk) = (self.index, self.disk.clone());
        self.inner.serve(serve.map(|serve| -> Serve {
            Arc::new(move |caller, class, request| {
                let name = caller.name.clone();
                let (reply, disk) = (serve(caller, class, request.clone()), disk.clone());
                Box::pin(async move {
                    let reply = reply.await?;
                    Ok(match check_reply(index, &disk, class, &request, &reply) {
                        Some(moment) => replies::deliver(moment, index, &name, reply).await,
                        None => reply,
                    })
                })
            })
        }));
    }

    fn know(&self, names: Option<Names>) {
        self.inner.know(names);
    }

    fn send_beacons(&self, to: Vec<Member>, limit: Duration) {
        self.inner.send_beacons(to, limit);
    }

    fn silence(&self, of: Uuid) -> Option<Silence> {
        self.inner.silence(of)
    }

    fn watch(&self, gone: Option<Gone>) {
        self.inner.watch(gone);
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.inner.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.append_bytes.filter(|_| class == Class::Append).unwrap_or_else(|| self.inner.limit(class))
    }
}

/// Checks that the whole log is durable whenever Raft restarts. This is required because openraft assumes
/// that every entry it finds at startup is already synced.
pub(super) fn check_restarts(
    port: Recipient<RaftHealthChanged>,
    index: usize,
    disk: Disk,
    reader: Reader,
) -> Recipient<RaftHealthChanged> {
    let at_stop = Cell::new(None);
    tap(port, move |RaftHealthChanged { trouble }, ()| {
        let durable_term = disk.durable_vote().map_or(0, |vote| vote.term);
        if trouble.is_some() {
            let last = reader.last_log().map(|(term, index)| LogIdRecord { term: term.0, index: index.0 });
            at_stop.set(last.map(|last| (last, disk.generation(), durable_term)));
        } else if let Some((last, generation, term)) = at_stop.take() {
            // The last entry may be missing for two valid reasons: reopening the store dropped the unsynced
            // entries, or a later leader replaced them.
            let is_kept = is_durable(&disk, last) || generation != disk.generation() || durable_term > term;
            assert!(is_kept, "B13: n{index} restarted Raft while {last:?} was not durable");
        }
        true
    })
}
