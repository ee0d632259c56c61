//! The relay's message handlers.

use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::cluster::MembershipDenialChanged;
use baton_messages::raft::{Applied, LeadershipChanged};
use baton_messages::relay::{AdmitPosts, PostResults, RelayPosts, ReplyAfter};
use baton_messages::sequencer::{PostEach, PostTxs, Posted, Receipt, SubmitError, SubmitTxs};
use baton_messages::supervisor::{DiskHealthChanged, Shutdown};
use baton_messages::types::Role;
use tokio::sync::oneshot;

use super::{Relay, stopping};

/// Maximum time that shutdown waits for posts without a reply.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

impl Actor for Relay {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // The servers limit the number of requests, and `Config` limits the posts that the relay keeps.
        ctx.set_mailbox_capacity(1024);
    }
}

impl Handler<PostEach> for Relay {
    type Result = ResponseFuture<PostResults>;

    fn handle(&mut self, posts: PostEach, ctx: &mut Context<Self>) -> Self::Result {
        if self.undecided().0 > 0 || self.reader.has_other_members() {
            let posts = posts.0.into_iter().map(Into::into).collect();
            let reply_after = ReplyAfter::Apply;
            return self.relay(RelayPosts { posts, senders: Vec::new(), is_retry: false, reply_after }, ctx);
        }
        // The only member's disk is a quorum by itself.
        let count = posts.0.len();
        let results = self.links.post_each.send(posts);
        Box::pin(async move { results.await.unwrap_or_else(|_| vec![Err(stopping()); count]) })
    }
}

impl Handler<PostTxs> for Relay {
    type Result = ResponseFuture<Result<Posted, SubmitError>>;

    fn handle(&mut self, post: PostTxs, ctx: &mut Context<Self>) -> Self::Result {
        let results = self.handle(PostEach(vec![post]), ctx);
        Box::pin(async move { results.await.pop().expect("each post has a result") })
    }
}

impl Handler<SubmitTxs> for Relay {
    type Result = ResponseFuture<Result<Vec<Receipt>, SubmitError>>;

    fn handle(&mut self, SubmitTxs { txs }: SubmitTxs, ctx: &mut Context<Self>) -> Self::Result {
        let posted = self.handle(PostTxs { txs, since: None }, ctx);
        Box::pin(async move { Ok(posted.await?.receipts) })
    }
}

impl Handler<RelayPosts> for Relay {
    type Result = ResponseFuture<PostResults>;

    fn handle(&mut self, posts: RelayPosts, ctx: &mut Context<Self>) -> Self::Result {
        self.relay(posts, ctx)
    }
}

impl Handler<AdmitPosts> for Relay {
    type Result = ResponseFuture<PostResults>;

    /// Raft notifies the sequencer of leadership before the relay. A sequencer that receives these posts therefore
    /// knows that it leads, and does not write them to its local queue.
    fn handle(&mut self, admit: AdmitPosts, _: &mut Context<Self>) -> Self::Result {
        if self.leadership.as_ref().is_some_and(|leadership| leadership.role == Role::Leader) {
            return self.admit_here(admit);
        }
        let error = SubmitError::NotReady("the leader has changed".to_owned());
        Box::pin(std::future::ready(vec![Err(error); admit.posts.len()]))
    }
}

impl Handler<LeadershipChanged> for Relay {
    type Result = ();

    fn handle(&mut self, leadership: LeadershipChanged, ctx: &mut Context<Self>) {
        let before = self.leadership.as_ref().map(|before| (before.term, before.leader));
        let is_new = leadership.leader.is_some() && before != Some((leadership.term, leadership.leader));
        self.leadership = Some(leadership);
        if is_new {
            self.turn_to_new_leader(ctx);
        }
    }
}

impl Handler<Applied> for Relay {
    type Result = ();

    fn handle(&mut self, _: Applied, _: &mut Context<Self>) {
        self.applied.send_replace(());
    }
}

impl Handler<MembershipDenialChanged> for Relay {
    type Result = ();

    fn handle(&mut self, message: MembershipDenialChanged, _: &mut Context<Self>) {
        self.is_stranger = message.stranger_to.is_some();
    }
}

impl Handler<DiskHealthChanged> for Relay {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, _: &mut Context<Self>) {
        self.has_disk_error = message.trouble.is_some();
    }
}

impl Handler<Shutdown> for Relay {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) -> Self::Result {
        let (ended, end) = oneshot::channel();
        self.leaving.get_or_insert_default().push(ended);
        ctx.run_later(DRAIN_TIMEOUT, |this, _| this.leave());
        self.review();
        Box::pin(async move {
            // An error means that the relay was dropped, which also completes the shutdown.
            let _ = end.await;
        })
    }
}
