//! Handles for actors that the supervisor starts and stops.
//!
//! Stopping a child drops its actor between two message handlers. A stop therefore looks like a crash and
//! needs no separate recovery code: the next producer resumes from the store.

use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Recipient};
use baton_messages::supervisor::{CheckAgain, Drain, FollowerLagged, HoldSubmissions, StopProducing};
use tokio::sync::oneshot;

/// A running actor that can be stopped and awaited.
#[derive(Debug)]
pub struct Child {
    name: &'static str,
    stop: Option<oneshot::Sender<()>>,
    done: oneshot::Receiver<()>,
    finish: Option<Recipient<StopProducing>>,
    drain: Option<Recipient<Drain>>,
    hold: Option<Recipient<HoldSubmissions>>,
    check: Option<Recipient<CheckAgain>>,
    lag: Option<Recipient<FollowerLagged>>,
}

impl Child {
    /// Wraps a task that ends when it receives `stop` and then signals `done`. For an actor, use [`spawn`].
    #[must_use]
    pub const fn new(name: &'static str, stop: oneshot::Sender<()>, done: oneshot::Receiver<()>) -> Self {
        Self { name, stop: Some(stop), done, finish: None, drain: None, hold: None, check: None, lag: None }
    }

    /// Sets the recipient of `StopProducing`. That message lets the child finish its current work before the
    /// child is stopped.
    #[must_use]
    pub fn finishing_by(mut self, finish: Recipient<StopProducing>) -> Self {
        self.finish = Some(finish);
        self
    }

    /// Sets the recipients of `Drain` and `HoldSubmissions`.
    #[must_use]
    pub fn with_drain(mut self, drain: Recipient<Drain>, hold: Recipient<HoldSubmissions>) -> Self {
        self.hold = Some(hold);
        self.drain = Some(drain);
        self
    }

    pub(crate) const fn hold(&self) -> Option<&Recipient<HoldSubmissions>> {
        self.hold.as_ref()
    }

    pub(crate) const fn drain(&self) -> Option<&Recipient<Drain>> {
        self.drain.as_ref()
    }

    /// Sets the recipient of `CheckAgain`, so that the child can be woken from a pause.
    #[must_use]
    pub fn checking_by(mut self, check: Recipient<CheckAgain>) -> Self {
        self.check = Some(check);
        self
    }

    /// Sets the recipient of `FollowerLagged`.
    #[must_use]
    pub fn slowing_by(mut self, lag: Recipient<FollowerLagged>) -> Self {
        self.lag = Some(lag);
        self
    }

    pub(crate) fn follower_lagged(&self) {
        if let Some(lag) = &self.lag {
            lag.do_send(FollowerLagged::default());
        }
    }

    /// Notifies the child that the cause of its pause may have ended.
    pub(crate) fn check_again(&self, message: CheckAgain) {
        if let Some(check) = &self.check {
            check.do_send(message);
        }
    }

    /// Returns the recipient of `StopProducing`, if the child supports a graceful stop.
    #[must_use]
    pub const fn finish(&self) -> Option<&Recipient<StopProducing>> {
        self.finish.as_ref()
    }

    /// Returns the child's name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns whether the child has terminated or a stop has been requested.
    #[must_use]
    pub(crate) fn has_ended(&self) -> bool {
        self.stop.as_ref().is_none_or(oneshot::Sender::is_closed)
    }

    /// Drops the actor and its pending futures, and waits until it has terminated.
    pub async fn stop(mut self) {
        self.request_stop();
        let _ = self.done.await;
    }

    /// Like [`Child::stop`], but with a timeout.
    ///
    /// # Errors
    ///
    /// Returns the child if it has not terminated within `limit`. The stop request remains in effect, and the
    /// caller can wait again.
    pub(crate) async fn stop_within(mut self, limit: Duration) -> Result<(), Self> {
        self.request_stop();
        match tokio::time::timeout(limit, &mut self.done).await {
            Ok(_) => Ok(()),
            Err(_) => Err(self),
        }
    }

    fn request_stop(&mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(());
        }
    }
}

/// Starts an actor on this thread. Stopping the child cancels all of the actor's futures, including one
/// passed to `ctx.wait`.
pub fn spawn<A, F>(name: &'static str, build: F) -> (Addr<A>, Child)
where
    A: Actor<Context = Context<A>>,
    F: FnOnce(&mut Context<A>) -> A,
{
    let mut ctx = Context::new();
    let address = ctx.address();
    let actor = build(&mut ctx);
    let running = ctx.into_future(actor);
    let (stop, stopped) = oneshot::channel();
    let (gone, done) = oneshot::channel();
    let kept = address.clone();
    tokio::task::spawn_local(async move {
        // Keep an address, because actix stops an actor that has no addresses and no pending futures.
        let _kept = kept;
        tokio::select! {
            biased;
            _ = stopped => {}
            () = running => {}
        }
        let _ = gone.send(());
    });
    (address, Child::new(name, stop, done))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use actix::{ActorFutureExt, WrapFuture};

    use super::*;

    struct BlockedActor(Rc<Cell<bool>>);

    impl Actor for BlockedActor {
        type Context = Context<Self>;

        fn started(&mut self, ctx: &mut Context<Self>) {
            let forever = std::future::pending::<()>().into_actor(self).map(|(), _, _| ());
            ctx.wait(forever);
        }
    }

    impl Drop for BlockedActor {
        fn drop(&mut self) {
            self.0.set(true);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_that_times_out_can_be_awaited_again() {
        let (stop, stopped) = oneshot::channel();
        let (gone, done) = oneshot::channel();
        let child = Child::new("slow", stop, done);
        tokio::spawn(async move {
            let _ = stopped.await;
            tokio::time::sleep(Duration::from_secs(3)).await;
            let _ = gone.send(());
        });
        assert!(!child.has_ended());
        let child = child.stop_within(Duration::from_secs(2)).await.expect_err("it takes three");
        assert!(child.has_ended(), "it was asked");
        assert!(child.stop_within(Duration::from_secs(2)).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn stop_drops_an_actor_that_is_blocked_forever() {
        tokio::task::LocalSet::new()
            .run_until(async {
                let dropped = Rc::new(Cell::new(false));
                let seen = dropped.clone();
                let (address, child) = spawn("waiting", move |_| BlockedActor(seen));
                tokio::time::sleep(Duration::from_secs(1)).await;
                assert!(!dropped.get());
                assert!(!child.has_ended());
                child.stop().await;
                assert!(dropped.get());
                assert!(!address.connected());
            })
            .await;
    }
}
