//! Sends a [`Question`] to one member, to the leader, to any member that has the answer, or to all (ADR 50).

use std::sync::Arc;

use baton_messages::types::{Member, MemberId};
use futures::future::join_all;
use tracing::debug;

use super::links::observe;
use super::question::Question;
use super::shared::ClusterState;
use super::transport::CallError;
use super::wire::{self, Answer};

/// The reason why no leader replied. Only with `Call` may the request have been sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaderError {
    #[error("no leader is known")]
    Unknown,
    #[error("this node is the leader")]
    Local,
    #[error("{0} is the leader now")]
    Changed(String),
    #[error("{0}: {1}")]
    Call(String, CallError),
}

impl ClusterState {
    /// Sends a request to a member and decodes the reply.
    pub(crate) async fn ask<R>(&self, member: &Member, question: &Question<R>) -> Result<R, CallError> {
        if member.is_record() {
            return Err(CallError::Unreachable("the vote record serves no requests".to_owned()));
        }
        self.outdated.check_callee(MemberId::of(member.storage))?;
        let class = question.class;
        let bytes = question.request.len();
        let limit = self.transport.limit(class);
        if bytes > limit {
            return Err(CallError::TooLarge { bytes, limit });
        }
        // Use the address as the name if only the node's address is known.
        let name = if member.name.is_empty() { &member.address } else { &member.name };
        let within = question.within.unwrap_or(self.times.request_timeout);
        let call =
            self.transport.call(self.moved.find(member.clone()), class, question.request.clone(), within);
        let call = observe(&self.links, MemberId::of(member.storage), class, call);
        let (_, answer) = call.await.inspect_err(|error| self.metrics.call_failed(name, class, error))?;
        let answer =
            wire::answer(&answer).map_err(|error| CallError::Denied(format!("invalid reply: {error}")));
        let error = if let Ok(Answer::Denied { reason, .. }) = &answer {
            let error = CallError::Denied(reason.clone());
            self.metrics.call_failed(name, class, &error);
            Some(error)
        } else {
            self.metrics.record_contact(name);
            None
        };
        // Any other reply is no denial, because the member may have executed the request.
        (question.reply)(answer?).ok_or_else(|| {
            error.unwrap_or_else(|| CallError::Unreachable("it replied to another request".to_owned()))
        })
    }

    /// Sends a request to the leader, unless that is this node or not the `expected` member.
    pub(crate) async fn ask_leader<R>(
        &self,
        expected: Option<MemberId>,
        question: &Question<R>,
    ) -> Result<R, LeaderError> {
        let (leader, hint) = self.leader().ok_or(LeaderError::Unknown)?;
        if hint.id == self.id() {
            return Err(LeaderError::Local);
        }
        if expected.is_some_and(|id| id != hint.id) {
            return Err(LeaderError::Changed(hint.name));
        }
        self.ask(&leader, question).await.map_err(|error| LeaderError::Call(hint.name, error))
    }

    /// Tries one source after another, until `accept` returns a value for a member's name and reply.
    pub(crate) async fn ask_any<R, T>(
        &self,
        sources: Vec<Member>,
        question: &Question<R>,
        accept: impl Fn(&str, R) -> Option<T>,
    ) -> Option<T> {
        for member in sources {
            match self.ask(&member, question).await.map(|reply| accept(&member.name, reply)) {
                Ok(Some(accepted)) => return Some(accepted),
                Ok(None) => debug!(name = member.name, "a member lacks the requested data"),
                Err(error) => debug!(name = member.name, %error, "cannot fetch from a member"),
            }
        }
        None
    }

    /// Sends a request to all `members` at once. Returns the replies in that order, and omits failed calls.
    pub(crate) async fn ask_all<R>(
        &self,
        members: Vec<Member>,
        question: &Question<R>,
    ) -> impl Iterator<Item = (Member, R)> + use<R> {
        let replies = join_all(members.iter().map(|member| self.ask(member, question))).await;
        members.into_iter().zip(replies).filter_map(|(member, reply)| {
            let reply =
                reply.inspect_err(|error| debug!(name = member.name, %error, "no reply from a member"));
            Some((member, reply.ok()?))
        })
    }

    /// Sends a request in the background, and passes the outcome to `done`.
    pub(crate) fn notify(
        self: &Arc<Self>,
        member: Member,
        notice: &Question<()>,
        done: impl FnOnce(Result<(), CallError>) + 'static,
    ) {
        let cluster = self.clone();
        let notice = notice.clone();
        actix::spawn(async move { done(cluster.ask(&member, &notice).await) });
    }
}
