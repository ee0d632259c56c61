//! Probes: test actors that record each message and reply with the result of a closure.

use std::sync::Arc;

use actix::dev::{MessageResponse, OneshotSender};
use actix::{Actor, Context, Handler, Message, Recipient};
use parking_lot::Mutex;

/// A handle to the messages that a probe has received.
#[derive(Clone, Debug)]
pub struct Probe<M> {
    received: Arc<Mutex<Vec<M>>>,
}

impl<M> Probe<M> {
    /// Removes and returns all recorded messages.
    #[must_use]
    pub fn take(&self) -> Vec<M> {
        std::mem::take(&mut *self.received.lock())
    }

    /// Returns the number of messages received since the last `take`.
    #[must_use]
    pub fn count(&self) -> usize {
        self.received.lock().len()
    }
}

type Answers<M> = Box<dyn FnMut(&M) -> <M as Message>::Result>;

struct ProbeActor<M: Message> {
    received: Arc<Mutex<Vec<M>>>,
    answer: Answers<M>,
}

impl<M: Message + 'static> Actor for ProbeActor<M> {
    type Context = Context<Self>;
}

/// Wraps the closure's result, so that any type can be a reply.
struct Answer<T>(T);

impl<M, T> MessageResponse<ProbeActor<M>, M> for Answer<T>
where
    M: Message<Result = T> + 'static,
{
    fn handle(self, _: &mut Context<ProbeActor<M>>, reply: Option<OneshotSender<T>>) {
        if let Some(reply) = reply {
            let _ = reply.send(self.0);
        }
    }
}

impl<M> Handler<M> for ProbeActor<M>
where
    M: Message + Clone + 'static,
    M::Result: 'static,
{
    type Result = Answer<M::Result>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        let answer = (self.answer)(&message);
        self.received.lock().push(message);
        Answer(answer)
    }
}

/// Starts a probe that replies with `answer`. Returns its port and a handle to the received messages.
pub fn probe<M>(answer: impl FnMut(&M) -> M::Result + 'static) -> (Recipient<M>, Probe<M>)
where
    M: Message + Clone + Send + 'static,
    M::Result: Send,
{
    let received: Arc<Mutex<Vec<M>>> = Arc::default();
    let actor = ProbeActor { received: received.clone(), answer: Box::new(answer) };
    (actor.start().recipient(), Probe { received })
}
