//! Taps: actors that forward the messages of one port, and inspect or delay the replies.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use actix::dev::{MessageResponse, OneshotSender};
use actix::{Actor, Context, Handler, Message, Recipient};
use futures::future::LocalBoxFuture;

/// Inspects a request and its reply. Returns whether the reply is delivered.
type Inspect<M> = Rc<dyn Fn(&M, &<M as Message>::Result) -> bool>;

/// The time by which a port delays the replies to new requests. Clones share the value.
pub(crate) type Delay = Rc<Cell<Duration>>;

struct Tap<M: Message<Result: Send> + Send> {
    port: Recipient<M>,
    inspect: Inspect<M>,
    delay: Delay,
}

impl<M: Message<Result: Send> + Send + 'static> Actor for Tap<M> {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // Make the mailbox unbounded. The actor behind the tap has its own mailbox limit.
        ctx.set_mailbox_capacity(0);
    }
}

/// A reply that may be dropped. In that case the caller gets a "mailbox closed" error, just as if the actor
/// behind the tap had dropped the request.
struct PendingReply<T>(LocalBoxFuture<'static, Option<T>>);

impl<M: Message<Result: Send> + Send + 'static> MessageResponse<Tap<M>, M> for PendingReply<M::Result> {
    fn handle(self, _: &mut Context<Tap<M>>, caller: Option<OneshotSender<M::Result>>) {
        tokio::task::spawn_local(async move {
            if let (Some(reply), Some(caller)) = (self.0.await, caller) {
                // The caller may have timed out.
                let _ = caller.send(reply);
            }
        });
    }
}

impl<M: Message<Result: Send> + Clone + Send + 'static> Handler<M> for Tap<M> {
    type Result = PendingReply<M::Result>;

    fn handle(&mut self, request: M, _: &mut Context<Self>) -> Self::Result {
        let (reply, inspect) = (self.port.send(request.clone()), self.inspect.clone());
        let delay = self.delay.get();
        PendingReply(Box::pin(async move {
            let reply = reply.await.ok().filter(|reply| inspect(&request, reply));
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            reply
        }))
    }
}

/// Returns a port that forwards to `port`. `inspect` sees each request with its reply, and returns whether the caller
/// receives that reply.
pub(crate) fn tap<M>(port: Recipient<M>, inspect: impl Fn(&M, &M::Result) -> bool + 'static) -> Recipient<M>
where
    M: Message<Result: Send> + Clone + Send + 'static,
{
    Tap { port, inspect: Rc::new(inspect), delay: Delay::default() }.start().recipient()
}

/// Returns a port that forwards to `port` at once, and returns each reply after `delay`.
pub(crate) fn delayed<M>(port: Recipient<M>, delay: &Delay) -> Recipient<M>
where
    M: Message<Result: Send> + Clone + Send + 'static,
{
    Tap { port, inspect: Rc::new(|_, _| true), delay: delay.clone() }.start().recipient()
}
