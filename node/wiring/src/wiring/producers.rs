//! Wires the producers: the DA submitter, the executor and the reaper. They are created anew for every grant.

use actix::{Actor, Context, Recipient};
use baton_actors::availability::da_submitter::{self, DaSubmitter};
use baton_actors::leadership::child;
use baton_actors::leadership::supervisor::Producer;
use baton_actors::production::executor::{self, Executor};
use baton_actors::production::reaper::{self, Reaper};
use baton_actors::support::patience::Patience;
use baton_actors::world::World;
use baton_messages::chain;
use baton_messages::clock::CheckClock;
use baton_messages::da::{HasMempool, MempoolWaitChanged, SubmitUntil};
use baton_messages::da_limit::GetDaLimit;
use baton_messages::engine::{BuildBlock, GetExecutionInfo, GetNextProposer};
use baton_messages::report::DaReport;
use baton_messages::sequencer::{CheckBacklog, HoldTxs};
use baton_messages::supervisor::{CheckAgain, IntegrityStop, StartProducing, StopProducing};
use baton_messages::types::Grant;
use baton_storage::Reader;

use super::{
    DaPorts, EnginePorts, Handles, Metrics, P2pPorts, RaftPorts, SequencerPorts, Settings, SignerPorts,
    SupervisorPorts,
};

/// The dependencies from which a node's producers are created for each grant.
pub(super) struct Producers {
    pub(super) world: World,
    pub(super) check_clock: Recipient<CheckClock>,
    pub(super) reader: Reader,
    pub(super) engine: EnginePorts,
    /// `None` if a test replaces the engine actor.
    pub(super) build: Option<Recipient<BuildBlock>>,
    pub(super) next_proposer: Option<Recipient<GetNextProposer>>,
    pub(super) info: Option<Recipient<GetExecutionInfo>>,
    pub(super) patience: Patience,
    pub(super) sequencer: SequencerPorts,
    pub(super) hold_txs: Recipient<HoldTxs>,
    pub(super) check_backlog: Option<Recipient<CheckBacklog>>,
    pub(super) da_limit: Option<Recipient<GetDaLimit>>,
    pub(super) raft: RaftPorts,
    pub(super) signer: SignerPorts,
    pub(super) key_limits: executor::KeyLimits,
    pub(super) da: DaPorts,
    pub(super) mempool: Option<Recipient<HasMempool>>,
    pub(super) mempool_wait: Recipient<MempoolWaitChanged>,
    pub(super) submit_until: Option<Recipient<SubmitUntil>>,
    pub(super) da_fees: da_submitter::fees::Metrics,
    pub(super) supervisor: SupervisorPorts,
    pub(super) p2p: Option<P2pPorts>,
    pub(super) inbox: Option<executor::Inbox>,
    pub(super) integrity_stop: Recipient<IntegrityStop>,
    pub(super) report: Option<Recipient<DaReport>>,
}

impl Producers {
    /// Returns the producers in start order. An actor that consumes another actor's output starts first.
    ///
    /// `given` holds optional replacements for the DA submitter, the executor and the reaper.
    pub(super) fn stages(
        &self,
        given: [Option<Producer>; 3],
        settings: &Settings,
        metrics: &Metrics,
    ) -> Vec<Producer> {
        let [da_submitter, executor, reaper] = given;
        let da_submitter =
            da_submitter.unwrap_or_else(|| self.da_submitter(settings.da_submitter.clone(), metrics));
        let signer = settings.da_submitter.signer.clone();
        let executor = executor.unwrap_or_else(|| self.executor(settings.executor.clone(), signer, metrics));
        let reaper = reaper.or_else(|| Some(self.reaper(settings.reaper.clone()?, metrics)));
        [Some(da_submitter), Some(executor), reaper].into_iter().flatten().collect()
    }

    pub(super) fn executor_links(&self) -> executor::Links {
        executor::Links {
            next_batch: self.sequencer.next_batch.clone(),
            await_txs: self.sequencer.await_txs.clone(),
            drop_txs: self.sequencer.drop_txs.clone(),
            hold_txs: self.hold_txs.clone(),
            filter: self.engine.filter.clone(),
            build: self.build.clone(),
            position: self.engine.position.clone(),
            next_proposer: self.next_proposer.clone(),
            execute: self.engine.execute.clone(),
            propose: self.raft.propose.clone(),
            settle: self.raft.settle.clone(),
            record: self.raft.record.clone(),
            note_signed: self.signer.note_signed.clone(),
            check_guard: self.signer.check_guard.clone(),
            sign: self.signer.sign.clone(),
            sign_again: self.signer.sign_again.clone(),
            signer_view: self.signer.view.clone(),
            production: self.supervisor.production.clone(),
            integrity_stop: self.integrity_stop.clone(),
            publish: self
                .p2p
                .as_ref()
                .map(|p2p| executor::Publish { block: p2p.publish.clone(), tail: p2p.publish_tail.clone() }),
            inbox: self.inbox.clone(),
        }
    }

    fn executor(&self, config: executor::Config, signer: chain::Signer, metrics: &Metrics) -> Producer {
        let (links, patience, info) = (self.executor_links(), self.patience.clone(), self.info.clone());
        let (check_backlog, da_limit) = (self.check_backlog.clone(), self.da_limit.clone());
        let (metrics, world, reader) = (metrics.executor.clone(), self.world.clone(), self.reader.clone());
        let (check_clock, key_limits) = (self.check_clock.clone(), self.key_limits.clone());
        let make = move |grant: Grant| {
            Executor::new(
                config.clone(),
                links.clone(),
                metrics.clone(),
                world.clone(),
                reader.clone(),
                grant,
                signer.clone(),
            )
            .with_engine(patience.clone(), info.clone())
            .checking_clock(check_clock.clone())
            .with_pool(check_backlog.clone())
            .with_da_limit(da_limit.clone())
            .with_key_limits(key_limits.clone())
        };
        Producer::new("executor", move |StartProducing { grant }| {
            let (actor, child) = child::spawn("executor", |_| make(grant));
            child
                .finishing_by(actor.clone().recipient())
                .checking_by(actor.clone().recipient())
                .slowing_by(actor.recipient())
        })
    }

    pub(super) fn reaper_links(&self) -> reaper::Links {
        reaper::Links {
            pending_txs: self.engine.pending_txs.clone(),
            submit_txs: self.sequencer.submit_txs.clone(),
        }
    }

    fn reaper(&self, config: reaper::Config, metrics: &Metrics) -> Producer {
        let (links, metrics) = (self.reaper_links(), metrics.reaper.clone());
        producer("reaper", move |_| Reaper::new(config.clone(), links.clone(), metrics.clone()))
    }

    pub(super) fn da_submitter_links(&self) -> da_submitter::Links {
        da_submitter::Links {
            submit: self.da.submit.clone(),
            get: self.da.get.clone(),
            head: self.da.head.clone(),
            sign_envelope: self.signer.sign_envelope.clone(),
            sign_data: self.signer.sign_data.clone(),
            position: self.engine.position.clone(),
            record: self.raft.record.clone(),
            state: self.supervisor.da_state.clone(),
            report: self.report.clone(),
        }
    }

    fn da_submitter(&self, config: da_submitter::Config, metrics: &Metrics) -> Producer {
        let (links, patience, mempool) =
            (self.da_submitter_links(), self.patience.clone(), self.mempool.clone());
        let (metrics, world, reader) =
            (metrics.da_submitter.clone(), self.world.clone(), self.reader.clone());
        let da_limit = self.da_limit.clone();
        let submit_until = self.submit_until.clone();
        let da_fees = self.da_fees.clone();
        let mempool_wait = self.mempool_wait.clone();
        Producer::new("da submitter", move |StartProducing { grant }| {
            let (config, links, metrics) = (config.clone(), links.clone(), metrics.clone());
            let submitter = DaSubmitter::new(config, links, metrics, world.clone(), reader.clone(), grant)
                .with_patience(patience.clone())
                .with_mempool(mempool.clone())
                .with_timeouts(submit_until.clone(), da_fees.clone())
                .with_wait_reports(mempool_wait.clone())
                .with_da_limit(da_limit.clone());
            let (actor, child) = child::spawn("da submitter", |_| submitter);
            child.with_drain(actor.clone().recipient(), actor.recipient())
        })
    }
}

/// Creates a producer whose actor is built by `make` for every grant.
pub fn producer<A>(name: &'static str, make: impl Fn(Grant) -> A + 'static) -> Producer
where
    A: Actor<Context = Context<A>>,
{
    Producer::new(name, move |StartProducing { grant }| child::spawn(name, |_| make(grant)).1)
}

/// Like [`finishing_producer`], but the actor also receives `CheckAgain`. An actor that is waiting for some
/// condition should check it again when that message arrives.
pub fn checking_producer<A>(name: &'static str, make: impl Fn(Grant) -> A + 'static) -> Producer
where
    A: Handles<StopProducing> + Handles<CheckAgain> + Actor<Context = Context<A>>,
{
    Producer::new(name, move |StartProducing { grant }| {
        let (actor, child) = child::spawn(name, |_| make(grant));
        child.finishing_by(actor.clone().recipient()).checking_by(actor.recipient())
    })
}

/// Like [`producer`], but the actor also receives `StopProducing`, so that it can finish its last block.
pub fn finishing_producer<A>(name: &'static str, make: impl Fn(Grant) -> A + 'static) -> Producer
where
    A: Handles<StopProducing> + Actor<Context = Context<A>>,
{
    Producer::new(name, move |StartProducing { grant }| {
        let (actor, child) = child::spawn(name, |_| make(grant));
        child.finishing_by(actor.recipient())
    })
}
