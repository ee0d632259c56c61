//! Connects a member's syncer and keeper.

use actix::Addr;
use baton_actors::execution::driver::{Reserve, RootVerifierLinks};
use baton_actors::execution::syncer;
use baton_actors::following::archive_source::{ArchiveSource, Purpose};
use baton_actors::retention::archive::Archive;
use baton_actors::retention::keeper::Keeper;
use baton_actors::retention::keeping::{self, BackfillLinks, FloorLinks, HoldSources, Proofs, Retention};
use baton_messages::holds::Role;

use super::super::start::{Builder, start_blocking};
use super::super::{Wiring, port};
use super::Actors;

/// Starts the reader of the blocks and snapshots that only the archive has.
pub(super) fn start_archive_source(builder: &Builder, archive: Archive) -> Addr<ArchiveSource> {
    let reader = builder.store.reader();
    start_blocking(builder.threads, move || ArchiveSource::new(archive, Purpose::Follow, None, reader))
}

impl Wiring {
    pub(super) fn syncer_links(
        &self,
        builder: &Builder,
        actors: &Actors,
        archive: Option<&Addr<ArchiveSource>>,
        keeper: &Addr<Keeper>,
    ) -> syncer::Links {
        let Actors { messenger, supervisor, engine, root_verifier, .. } = actors;
        let mut followed = vec![supervisor.followed.clone(), actors.sequencer_events.followed.clone()];
        followed.extend(actors.p2p.as_ref().map(port));
        followed.extend(actors.barrier.as_ref().map(port));
        followed.push(port(root_verifier));
        syncer::Links {
            snapshots: builder.snapshot_source(
                self.settings.snapshots,
                engine,
                port(messenger),
                port(messenger),
            ),
            reserve: archive.zip(engine.actor.as_ref()).map(|(archive, engine)| Reserve {
                find: port(archive),
                fetch: port(archive),
                require_trial: port(engine),
            }),
            resume_before: builder.external(engine).map(port),
            root_verifier: Some(RootVerifierLinks {
                connected: port(root_verifier),
                contradicted: port(root_verifier),
            }),
            ..engine.driver_links(followed, supervisor.execution_trouble.clone(), port(keeper))
        }
    }

    pub(super) fn syncer_setup(
        &self,
        actors: &Actors,
        links: syncer::Links,
        retention: Retention,
    ) -> syncer::Setup {
        syncer::Setup {
            config: self.settings.syncer.clone(),
            links,
            metrics: self.metrics.syncer.clone(),
            reader: self.parts.store.reader(),
            rules: self.settings.supervisor.settings.rules.clone(),
            patience: actors.engine.patience.clone(),
            retention,
        }
    }

    pub(super) fn keeper_setup(
        &self,
        builder: &Builder,
        actors: &Actors,
        archive: Option<&Addr<ArchiveSource>>,
    ) -> keeping::Setup {
        let Actors { raft, messenger, engine, p2p, signer, .. } = actors;
        let (store, syncer) = (&builder.store, &self.settings.syncer);
        let is_external = builder.external(engine).is_some();
        let role = if !syncer.executes {
            Role::Witness
        } else if is_external {
            Role::External
        } else {
            Role::Member
        };
        let prunes_by_floor = self.prunes_headers && is_external;
        let needs_snapshot = !self.settings.supervisor.witness && !prunes_by_floor;
        keeping::Setup {
            role,
            reader: store.reader(),
            config: self.settings.backfill.clone(),
            metrics: self.metrics.backfill.clone(),
            reply_within: syncer.reply_within,
            interval: syncer.review_interval(),
            min_lease: syncer.min_lease(),
            members: Some(BackfillLinks {
                fetch: port(messenger),
                filler: store.filler(),
                signer: self.settings.da_submitter.signer.clone(),
                sign_again: signer.sign_again.clone(),
            }),
            archive: archive.map(port),
            peers: p2p.as_ref().zip(engine.actor.as_ref()).map(|(p2p, engine)| Proofs::of(p2p, engine)),
            pruning: builder.pruning(self.settings.keep_blocks, engine, needs_snapshot),
            prunes_headers: self.prunes_headers,
            floor: Some(FloorLinks { review: port(raft), filler: store.filler(), queue: store.queue() }),
            holds: HoldSources {
                cluster: Some(port(raft)),
                history: engine.actor.as_ref().map(port),
                ..builder.holds(self.retention.clone(), engine)
            },
            window: None,
            released_by_forced_check: None,
        }
    }
}
