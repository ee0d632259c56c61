//! Timers that never fire after cancellation.
//!
//! actix removes a cancelled timer only after polling the actor's other futures. A timer that is due at the
//! moment of its cancellation therefore still fires.
//!
//! This matters for an actor that starts its next round when either a timer fires or an event arrives. The
//! event and the cancelled timer would each start a round, and the actor would run two loops from then on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, SpawnHandle};

/// A delayed call on an actor that can be cancelled reliably.
#[derive(Debug)]
pub(crate) struct Timer {
    handle: SpawnHandle,
    cancelled: Arc<AtomicBool>,
}

impl Timer {
    pub(crate) fn start<A: Actor<Context = Context<A>>>(
        ctx: &mut Context<A>,
        after: Duration,
        call: impl FnOnce(&mut A, &mut Context<A>) + 'static,
    ) -> Self {
        let cancelled = Arc::new(AtomicBool::new(false));
        let is_cancelled = cancelled.clone();
        let handle = ctx.run_later(after, move |actor, ctx| {
            if !is_cancelled.load(Ordering::Relaxed) {
                call(actor, ctx);
            }
        });
        Self { handle, cancelled }
    }

    pub(crate) fn cancel<A: Actor<Context = Context<A>>>(self, ctx: &mut Context<A>) {
        self.cancelled.store(true, Ordering::Relaxed);
        ctx.cancel_future(self.handle);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    /// An actor that cancels its timer at the moment the timer is due.
    struct Racing(Option<oneshot::Sender<&'static str>>, Option<Timer>);

    impl Actor for Racing {
        type Context = Context<Self>;

        fn started(&mut self, ctx: &mut Context<Self>) {
            let second = Duration::from_secs(1);
            ctx.run_later(second, move |this, ctx| {
                this.1.take().expect("it has not fired").cancel(ctx);
                ctx.run_later(second, |this, _| this.end("cancelled"));
            });
            self.1 = Some(Timer::start(ctx, second, |this, _| this.end("fired")));
        }
    }

    impl Racing {
        fn end(&mut self, how: &'static str) {
            if let Some(ended) = self.0.take() {
                ended.send(how).expect("the test waits");
            }
        }
    }

    #[test]
    fn a_timer_cancelled_when_it_is_due_does_nothing() {
        let system = actix::System::with_tokio_rt(|| {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder.enable_all().start_paused(true).build().expect("a runtime")
        });
        system.block_on(async {
            let (ended, how) = oneshot::channel();
            Racing(Some(ended), None).start();
            assert_eq!(how.await, Ok("cancelled"));
        });
    }
}
