//! Wires the producers: the DA submitter, the executor and the reaper. They are created anew for every grant.

use actix::{Actor, Context, Recipient};
use baton_actors::availability::da_submitter::{self, fees};
use baton_actors::leadership::child;
use baton_actors::leadership::supervisor::Producer;
use baton_actors::production::{executor, reaper};
use baton_actors::support::patience::Patience;
use baton_messages::clock::CheckClock;
use baton_messages::da::{HasMempool, MempoolWaitChanged, SubmitUntil};
use baton_messages::da_limit::GetDaLimit;
use baton_messages::engine::{BuildBlock, GetExecutionInfo, GetNextProposer};
use baton_messages::report::DaReport;
use baton_messages::roots::ConfirmRoot;
use baton_messages::sequencer::{CheckBacklog, HoldTxs};
use baton_messages::supervisor::{CheckAgain, IntegrityStop, StartProducing, StopProducing};
use baton_messages::types::Grant;
use baton_ports::world::World;
use baton_storage::Reader;

use super::factories::ProducerFactories;
use super::{
    DaPorts, EnginePorts, Handles, Metrics, P2pPorts, RaftPorts, SequencerPorts, Settings, SignerPorts,
    SupervisorPorts,
};

/// The dependencies from which a node's producers are created for each grant.
pub(super) struct Producers {
    pub(super) world: World,
    pub(super) check_clock: Recipient<CheckClock>,
    pub(super) confirm_root: Recipient<ConfirmRoot>,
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
    pub(super) disk_budget: Option<executor::DiskBudget>,
    pub(super) raft: RaftPorts,
    pub(super) signer: SignerPorts,
    pub(super) key_limits: executor::KeyLimits,
    pub(super) da: DaPorts,
    pub(super) mempool: Option<Recipient<HasMempool>>,
    pub(super) mempool_wait: Recipient<MempoolWaitChanged>,
    pub(super) submit_until: Option<Recipient<SubmitUntil>>,
    pub(super) da_tracking: Option<da_submitter::Tracking>,
    pub(super) supervisor: SupervisorPorts,
    pub(super) p2p: Option<P2pPorts>,
    pub(super) inbox: Option<executor::Inbox>,
    pub(super) integrity_stop: Recipient<IntegrityStop>,
    pub(super) report: Option<Recipient<DaReport>>,
}

impl Producers {
    /// Returns the producers in start order. An actor that consumes another actor's output starts first.
    ///
    /// `given` holds finished producers that take the place of the DA submitter, the executor and the reaper.
    pub(super) fn stages(
        &self,
        given: [Option<Producer>; 3],
        make: ProducerFactories,
        settings: &Settings,
        metrics: &Metrics,
    ) -> Vec<Producer> {
        let [da_submitter, executor, reaper] = given;
        let da_submitter =
            da_submitter.unwrap_or_else(|| (make.da_submitter)(self.da_submitter_setup(settings, metrics)));
        let executor = executor.unwrap_or_else(|| (make.executor)(self.executor_setup(settings, metrics)));
        let reaper = reaper.or_else(|| self.reaper_setup(settings, metrics).map(make.reaper));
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

    fn executor_setup(&self, settings: &Settings, metrics: &Metrics) -> executor::Setup {
        executor::Setup {
            config: settings.executor.clone(),
            links: self.executor_links(),
            metrics: metrics.executor.clone(),
            world: self.world.clone(),
            reader: self.reader.clone(),
            signer: settings.da_submitter.signer.clone(),
            check_clock: self.check_clock.clone(),
            confirm_root: Some(self.confirm_root.clone()),
            check_backlog: self.check_backlog.clone(),
            da_limit: self.da_limit.clone(),
            disk_budget: self.disk_budget.clone(),
            info: self.info.clone(),
            patience: self.patience.clone(),
            key_limits: self.key_limits.clone(),
            rules: settings.supervisor.settings.rules.clone().into(),
        }
    }

    pub(super) fn reaper_links(&self) -> reaper::Links {
        reaper::Links {
            pending_txs: self.engine.pending_txs.clone(),
            submit_txs: self.sequencer.submit_txs.clone(),
        }
    }

    fn reaper_setup(&self, settings: &Settings, metrics: &Metrics) -> Option<reaper::Setup> {
        let config = settings.reaper.clone()?;
        Some(reaper::Setup { config, links: self.reaper_links(), metrics: metrics.reaper.clone() })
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

    fn da_submitter_setup(&self, settings: &Settings, metrics: &Metrics) -> da_submitter::Setup {
        da_submitter::Setup {
            config: settings.da_submitter.clone(),
            links: self.da_submitter_links(),
            metrics: metrics.da_submitter.clone(),
            world: self.world.clone(),
            reader: self.reader.clone(),
            patience: self.patience.clone(),
            mempool: self.mempool.clone(),
            submit_until: self.submit_until.clone(),
            tracking: self.da_tracking.clone(),
            // With a tracker, the DA actor counts the fees.
            fee_metrics: if self.da_tracking.is_some() {
                fees::Metrics::default()
            } else {
                metrics.da_fees.clone()
            },
            wait_changed: self.mempool_wait.clone(),
            da_limit: self.da_limit.clone(),
        }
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
