//! The keeper fetches the old blocks that a node lacks, and prunes those that nothing holds (P15).
//!
//! `wanted - held` is fetched by `backfill`, and `held - wanted` is removed by `pruning`. `holds` collects the facts from
//! which the wanted blocks follow. `floor` agrees on them with the other members, and `report` shows them.
//!
//! The inputs are `SyncReport`, from the syncer or the follower, and the archiver's `LimitPruning`. The outputs are `BackfillEvent`, and requests to the sources and the engine.

mod backfill;
mod floor;
mod holds;
mod pruning;
mod report;
mod signatures;
mod sources;
mod transfers;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Recipient};
use baton_messages::archive::LimitPruning;
use baton_messages::holds::Role;
use baton_messages::keeper::{BackfillEvent, Occasion, SyncReport, SyncState};

use super::keeping::Setup;

#[derive(Debug)]
pub struct Keeper {
    setup: Setup,
    /// The last report.
    sync: SyncState,
    /// The sender of the reports, once it has started.
    events: Option<Recipient<BackfillEvent>>,
    backfill: backfill::State,
    signature_repair: signatures::SignatureRepair,
    floor: floor::State,
    holds: holds::State,
    report: report::State,
    /// Whether a task removes blocks, or gives up missing ones.
    is_pruning: bool,
}

impl Keeper {
    #[must_use]
    pub fn new(setup: Setup) -> Self {
        Self {
            sync: SyncState::default(),
            events: None,
            backfill: backfill::State::default(),
            signature_repair: signatures::SignatureRepair::default(),
            floor: floor::State::default(),
            holds: holds::State::new(setup.archive.is_some()),
            report: report::State::default(),
            is_pruning: false,
            setup,
        }
    }

    const fn has_engine(&self) -> bool {
        !matches!(self.setup.role, Role::Witness | Role::Light)
    }

    const fn is_member(&self) -> bool {
        matches!(self.setup.role, Role::Member | Role::External | Role::Witness)
    }

    fn send_event(&self, event: BackfillEvent) {
        if let Some(events) = &self.events {
            events.do_send(event);
        }
    }

    /// Runs at intervals, because the floor also moves while no block becomes final.
    fn review(&mut self, ctx: &mut Context<Self>) {
        // Installing a Raft snapshot may leave gaps in the store without a notification.
        self.begin_backfill(ctx);
        self.expire_transfers(ctx);
        self.report_retention();
        self.begin_asking_holders(ctx);
        self.begin_floor_review(ctx);
        self.begin_abandoning(ctx);
        // The engine accepts no call during an import, and a new state has no position until it is located.
        let sync = &self.sync;
        let is_engine_ready =
            sync.executed.is_some() && !sync.has_error && !sync.is_busy && sync.importing.is_none();
        if is_engine_ready || !self.has_engine() {
            self.begin_pruning(ctx);
        }
    }
}

impl Actor for Keeper {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_backfill(ctx);
        self.report_retention();
        ctx.run_interval(self.setup.config.longest_pause, Self::begin_signature_repair);
    }
}

impl Handler<LimitPruning> for Keeper {
    type Result = ();

    fn handle(&mut self, LimitPruning(limit): LimitPruning, _: &mut Context<Self>) {
        self.holds.archived = holds::Released::UpTo(limit);
    }
}

impl Handler<SyncReport> for Keeper {
    type Result = ();

    fn handle(&mut self, SyncReport(occasion, state): SyncReport, ctx: &mut Context<Self>) {
        self.sync = state;
        match occasion {
            Occasion::Started(events) => self.events = Some(events),
            Occasion::Gap => self.begin_backfill(ctx),
            Occasion::Located => self.begin_asking_holders(ctx),
            Occasion::Final => self.begin_pruning(ctx),
            Occasion::Interval => self.review(ctx),
            Occasion::Shutdown => ctx.stop(),
        }
    }
}
