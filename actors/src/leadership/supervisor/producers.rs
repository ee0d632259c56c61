//! Starts and stops the producers, and records their progress.

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use baton_messages::da::DaStateChanged;
use baton_messages::engine::{EngineWorked, Work};
use baton_messages::executor::ProductionChanged;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::supervisor::{CheckAgain, IntegrityStop, StartProducing};
use baton_messages::types::Grant;
use tracing::{debug, error, info};

use super::plan::Action;
use super::{Producer, Supervisor, log_target};
use crate::leadership::child::Child;

/// The producers and their last reports.
#[derive(Debug)]
pub(super) struct Producers {
    /// Factories in start order. The producer that handles a block last is started first.
    factories: Vec<Producer>,
    running: Vec<Child>,
    /// Reason why the executor is paused.
    pause: Option<String>,
    /// The slow block on which the engine is working.
    work: Option<Work>,
    /// Whether a block is due, as reported by the executor.
    due: bool,
    /// The DA layer's limit on transaction bytes per block. Set only if it is lower than the configured
    /// limit.
    max_block_bytes: Option<usize>,
}

impl Producers {
    pub(super) fn new(factories: Vec<Producer>) -> Self {
        Self { factories, running: Vec::new(), pause: None, work: None, due: true, max_block_bytes: None }
    }

    pub(super) fn running(&self) -> &[Child] {
        &self.running
    }

    pub(super) fn pause(&self) -> Option<&str> {
        self.pause.as_deref()
    }

    pub(super) fn work(&self) -> Option<Work> {
        self.work
    }

    pub(super) fn is_block_due(&self) -> bool {
        self.due
    }
}

impl Supervisor {
    pub(super) fn act(&mut self, actions: Vec<Action>, ctx: &mut Context<Self>) {
        for action in actions {
            match action {
                Action::StartProducers(grant) => self.start_producers(grant),
                Action::StopProducers(reason) => self.begin_stop(&reason.to_string(), ctx),
            }
        }
    }

    fn start_producers(&mut self, grant: Grant) {
        self.producers.pause = None;
        self.producers.due = true;
        self.hand_offs.forget_last_block();
        self.metrics.grants.inc();
        self.metrics.producing.set(1);
        self.record_grant(grant.term);
        // Start the producers inside the failover span, so that their work is traced to this failover.
        let failover = self.failover.span();
        let message = StartProducing { grant };
        let start = || self.producers.factories.iter().map(|producer| producer.start(message)).collect();
        self.producers.running = failover.in_scope(start);
        if self.producers.max_block_bytes.is_some() {
            self.notify_producers();
        }
    }

    /// Stops the producers. The plan issues no new grant until they have all terminated.
    pub(super) fn begin_stop(&mut self, reason: &str, ctx: &mut Context<Self>) {
        info!(target: log_target::SUPERVISOR, %reason, "stopping block production");
        if planted(Mutation::ExitOnDemotion) {
            self.links.integrity_stop.do_send(IntegrityStop { reason: reason.to_owned() });
        }
        self.metrics.stops.inc();
        self.metrics.producing.set(0);
        let children = std::mem::take(&mut self.producers.running);
        self.wait_for_end(children, ctx);
    }

    fn wait_for_end(&mut self, children: Vec<Child>, ctx: &mut Context<Self>) {
        let limit = self.config.stop_within;
        let stopping = futures::future::join_all(children.into_iter().map(|child| child.stop_within(limit)));
        ctx.spawn(stopping.into_actor(self).map(move |ends, this, ctx| {
            let left: Vec<Child> = ends.into_iter().filter_map(Result::err).collect();
            if left.is_empty() {
                return this.end_stop(ctx);
            }
            for child in &left {
                this.metrics.slow_stops.inc();
                error!(
                    target: log_target::SUPERVISOR,
                    producer = child.name(),
                    ?limit,
                    "a producer has not stopped: this node produces no blocks until it has"
                );
            }
            this.wait_for_end(left, ctx);
        }));
    }

    fn end_stop(&mut self, ctx: &mut Context<Self>) {
        debug!(target: log_target::SUPERVISOR, "the producers have stopped");
        // The DA submitter has stopped, so its last report is stale.
        self.da.forget_submitter();
        let actions = self.plan.producers_ended();
        self.act(actions, ctx);
        self.end_close(ctx);
        self.end_shutdown(ctx);
        self.review(ctx);
    }

    /// Wakes paused producers, because the cause of the pause may have ended.
    pub(super) fn check_again(&self) {
        if self.producers.pause.is_some() {
            self.notify_producers();
        }
    }

    fn notify_producers(&self) {
        let message = CheckAgain { max_block_bytes: self.producers.max_block_bytes };
        self.producers.running.iter().for_each(|child| child.check_again(message));
    }

    pub(super) fn check_producers(&mut self, ctx: &mut Context<Self>) {
        if let Some(ended) = self.producers.running.iter().find(|child| child.has_ended()) {
            error!(
                target: log_target::SUPERVISOR,
                producer = ended.name(),
                "a producer stopped unexpectedly: restarting all producers"
            );
            let reason = format!("the {} stopped unexpectedly", ended.name());
            self.plan.producers_stopping();
            self.begin_stop(&reason, ctx);
        }
    }
}

impl Handler<EngineWorked> for Supervisor {
    type Result = ();

    /// Excuses a late block, unless another voter has executed it already. The delay is then this node's own.
    fn handle(&mut self, EngineWorked(work): EngineWorked, _: &mut Context<Self>) {
        self.producers.work = work;
        let mut voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
        if work.is_some_and(|work| !voters.any(|voter| !voter.witness && voter.executed >= work.height)) {
            self.duty.excuse_delay();
        }
    }
}

impl Handler<ProductionChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ProductionChanged, _: &mut Context<Self>) {
        if self.plan.grant().is_some_and(|grant| grant.term == message.term) {
            self.producers.pause = message.pause;
            self.producers.due = message.due;
        }
    }
}

impl Handler<DaStateChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: DaStateChanged, _: &mut Context<Self>) {
        self.da.set_submit_error(message.trouble);
        // A new submitter reports no limit. If DA still refuses the block, the next attempt restores the limit.
        if message.max_block_bytes != self.producers.max_block_bytes {
            self.producers.max_block_bytes = message.max_block_bytes;
            self.notify_producers();
        }
    }
}
