//! Starts the actors of a full or light node.

use std::mem;

use actix::{Actor, Addr, AsyncContext, Recipient};
use baton_actors::availability::da::Da;
use baton_actors::availability::da_network::Gate;
use baton_actors::execution::{driver, engine};
use baton_actors::following::archive_source::{ArchiveSource, Peers, Purpose};
use baton_actors::following::da_retriever::{self, DaRetriever};
use baton_actors::following::follower::{self, Follower, forced};
use baton_actors::following::header_verifier::HeaderVerifier;
use baton_actors::following::health_observer::{self, HealthObserver};
use baton_actors::following::p2p::{self, P2p};
use baton_actors::following::peer_sync::{self, PeerSync};
use baton_actors::retention::history::replay::Replay;
use baton_actors::retention::history::{self, History};
use baton_actors::retention::keeper::Keeper;
use baton_actors::retention::keeping::{self, Proofs, Released, Retention, Window};
use baton_messages::chain::Signer;
use baton_messages::follow::DaHint;
use baton_messages::holds::Role;
use baton_messages::p2p::FetchHead;
use baton_messages::settings::Rules;
use baton_messages::types::{DaHeight, Height};
use baton_storage::{FollowError, Reader, StoreError};

use super::start::{Builder, StartedEngine, context, start_blocking};
use super::{EnginePorts, PeerPorts, port};
use crate::following::{Following, FullNode, ReadArchive};

/// The addresses of the actors that exist before the engine starts.
struct Actors {
    observer: Addr<HealthObserver>,
    follower: Addr<Follower>,
    peer_sync: Addr<PeerSync>,
    p2p: Option<Addr<P2p>>,
    archive: Option<Addr<ArchiveSource>>,
    /// The newest headers, for a takeover.
    heads: Option<Recipient<FetchHead>>,
    /// The ports of the archive, the peer-to-peer actor or its replacement. The `peer_sync` actor runs only if this
    /// field is set.
    peers: Option<PeerPorts>,
    da: Option<Addr<Da>>,
    retriever: Option<Addr<DaRetriever>>,
    /// The DA retriever's port for hints about the DA heights of blocks.
    hint: Option<Recipient<DaHint>>,
}

impl Following {
    /// Starts the actors. Must be called in a `LocalSet` or on an actix `System`'s thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails or belongs to a different kind of node.
    pub async fn start(mut self) -> Result<FullNode, FollowError> {
        let history_ctx = context::<History>();
        let builder = Builder {
            world: self.parts.world.clone(),
            store: self.parts.store.clone(),
            threads: self.parts.threads,
            snapshots: self.parts.snapshots.clone(),
            history: history_ctx.address(),
            worked: None,
            timed: None,
            forks: None,
            is_restore: self.restore.is_some(),
        };
        let observer_ctx = context::<HealthObserver>();
        let follower_ctx = context::<Follower>();
        let peer_sync_ctx = context::<PeerSync>();
        let (observer, follower, peer_sync) =
            (observer_ctx.address(), follower_ctx.address(), peer_sync_ctx.address());
        let p2p = self.start_p2p(&builder, &follower, &peer_sync);
        let peers = self.parts.peers.take().or_else(|| p2p.as_ref().map(PeerPorts::of));
        let source =
            |read: &ReadArchive, purpose| self.start_source(read, purpose, peers.clone(), p2p.as_ref());
        let heads = match self.archive.as_ref().filter(|read| read.purpose != Purpose::Follow) {
            Some(read) => Some(port(&source(read, Purpose::Confirm { needs_peer: read.needs_peer }))),
            None => peers.as_ref().map(|peers| peers.head.clone()),
        };
        let archive = self.archive.as_ref().map(|read| source(read, read.purpose));
        let peers = archive.as_ref().map(PeerPorts::of).or(peers);
        let headers = self.settings.retriever.header_namespace;
        let da = self.parts.da.take().map(|layer| Gate::around(layer, builder.store.clone(), headers, None));
        let da =
            da.map(|layer| Da::new(layer, self.settings.da.clone(), self.metrics.da.clone(), None).start());
        let retriever_ctx = da.is_some().then(context::<DaRetriever>);
        let retriever = retriever_ctx.as_ref().map(AsyncContext::address);
        let hint = retriever.as_ref().map(port);
        let actors =
            Actors { observer, follower, peer_sync, p2p, archive, peers, heads, da, retriever, hint };

        let record = follower::prepare_store(&builder.store, &self.settings.follow).await?;
        let (cursor, strict_from) = (record.cursor, record.strict_from);
        let engine = self.start_engine(&builder, &actors);
        let reader = builder.store.reader();
        let links = self.follower_links(&actors, &engine);
        let forced = self.forced_setup(&actors, &engine.ports);
        let left_out = reader.held_by().filter(|_| forced.is_some());
        let keeper_ctx = context::<Keeper>();
        let keeper = self.keeper_setup(&builder, &engine, links.proofs.as_ref(), forced.is_some());
        let follower = Follower::from_setup(follower::Setup {
            config: self.settings.follow.clone(),
            links,
            metrics: self.metrics.follow.clone(),
            world: builder.world.clone(),
            store: builder.store.clone(),
            record,
            driver: self.driver_setup(&builder, &actors, &engine, &keeper_ctx.address(), keeper.retention()),
            forced,
            restore: self.restore,
        })?;

        observer_ctx.run(self.observer(left_out.as_ref().map(forced::describe)));
        follower_ctx.run(follower);
        keeper_ctx.run(Keeper::new(keeper));
        if let (Some(ctx), Some(da)) = (retriever_ctx, &actors.da) {
            ctx.run(self.retriever(&actors, da, cursor, strict_from)?);
        }
        if let Some(peers) = &actors.peers {
            peer_sync_ctx.run(self.peer_sync(&actors, peers));
        }
        let history = history_ctx.run(self.history(&actors, &engine));
        Ok(full_node(actors, engine, &history, reader))
    }

    fn history(&self, actors: &Actors, engine: &StartedEngine) -> History {
        let config = history::Config {
            keep_blocks: self.settings.keep_blocks,
            signer: Signer::default(),
            is_restore: self.restore.is_some(),
        };
        let links = history::Links {
            engine: engine.history_links(),
            fetch: actors.p2p.as_ref().map(port),
            report: actors.p2p.as_ref().map(port),
            headers: actors.peers.as_ref().map(|peers| peers.headers.clone()),
            reserves: self.start_replay(engine),
            integrity_stop: self.integrity_stop.clone(),
        };
        History::new(config, links, self.metrics.history.clone(), &self.parts.store)
    }

    /// Starts a full node's replay of the archive. A restored sequencer replays only after its takeover.
    fn start_replay(&self, engine: &StartedEngine) -> Option<history::Reserves> {
        if self.restore.is_some() || engine.actor.is_none() {
            return None;
        }
        let archive = self.archive.as_ref()?.archive.clone();
        let scratch = self.scratch.clone()?;
        let reader = self.parts.store.reader();
        let replay = start_blocking(self.parts.threads, move || Replay::new(archive, scratch, reader));
        Some(history::Reserves { peers: None, replay: port(&replay), end_replay: port(&replay) })
    }

    fn start_p2p(
        &mut self,
        builder: &Builder,
        follower: &Addr<Follower>,
        peer_sync: &Addr<PeerSync>,
    ) -> Option<Addr<P2p>> {
        let (parts, config) = self.parts.p2p.take().zip(self.settings.p2p.clone())?;
        let links = p2p::Links {
            gossiped: Some(port(follower)),
            peers: vec![port(peer_sync)],
            members: None,
            forks: None,
        };
        Some(builder.start_p2p(parts, config, links, self.metrics.p2p.clone()))
    }

    /// Starts a reader of the archive in front of the peers.
    fn start_source(
        &self,
        read: &ReadArchive,
        purpose: Purpose,
        peers: Option<PeerPorts>,
        p2p: Option<&Addr<P2p>>,
    ) -> Addr<ArchiveSource> {
        let snapshots = p2p.map(|p2p| (port(p2p), port(p2p)));
        let peers = peers.map(|PeerPorts { head, headers, data, report }| Peers {
            head,
            headers,
            data,
            report,
            snapshots,
        });
        let (archive, reader) = (read.archive.clone(), self.parts.store.reader());
        start_blocking(self.parts.threads, move || ArchiveSource::new(archive, purpose, peers, reader))
    }

    fn follower_links(&mut self, actors: &Actors, engine: &StartedEngine) -> follower::Links {
        let mut forks = mem::take(&mut self.forks);
        forks.push(port(&actors.observer));
        let trusted = actors.archive.iter().map(port).chain(actors.p2p.iter().map(port));
        let proofs = engine.actor.as_ref().and_then(|engine| match &actors.archive {
            Some(archive) => Some(Proofs::of(archive, engine)),
            None => actors.p2p.as_ref().map(|p2p| Proofs::of(p2p, engine)),
        });
        follower::Links {
            applied: mem::take(&mut self.applied),
            forks,
            rotation: port(&actors.observer),
            hint: actors.hint.clone(),
            report: actors.peers.as_ref().map(|peers| peers.report.clone()),
            gaps: port(&actors.observer),
            has_archive: actors.archive.is_some(),
            trusted: self.restore.is_some().then(|| trusted.collect()),
            proofs,
            next_proposer: engine.actor.as_ref().map(port),
            runner: engine.start_runner().as_ref().map(port),
        }
    }

    /// Returns the setup of the check of forced inclusion, which needs DA.
    fn forced_setup(&self, actors: &Actors, engine: &EnginePorts) -> Option<forced::Setup> {
        let links = forced::Links {
            get: port(actors.da.as_ref()?),
            filter: engine.filter.clone(),
            left_out: port(&actors.observer),
            included: port(&actors.observer),
        };
        let retriever = &self.settings.retriever;
        let block_namespaces = [retriever.header_namespace, retriever.data_namespace];
        Some(forced::Setup { config: self.settings.forced?, links, block_namespaces })
    }

    fn start_engine(&mut self, builder: &Builder, actors: &Actors) -> StartedEngine {
        let pool = self.pool.take().map(|pool| pool.start_alone(builder.threads).executed);
        let links = engine::Links {
            executed: pool.into_iter().collect(),
            health: port(&actors.observer),
            // A hint is a block that the leader's engine has just built. A full node receives each block long
            // after it was built, so it has no use for hints.
            hints: None,
            timed: None,
        };
        let (config, metrics) = (self.settings.engine.clone(), self.metrics.engine.clone());
        builder.start_engine(self.parts.execution.take(), config, links, metrics)
    }

    /// Creates the observer, the actor that tracks the node's status.
    ///
    /// `left_out` is set if the store records that the chain omitted a forced transaction. It describes that
    /// violation.
    fn observer(&self, left_out: Option<String>) -> HealthObserver {
        let evidence = self.parts.store.reader().evidence();
        // The store may hold evidence of several forks. Report the lowest one, because no block at or above
        // its height becomes final.
        let lowest = evidence.iter().min_by_key(|evidence| evidence.height);
        let fork =
            lowest.map(|evidence| follower::forks::describe(evidence, self.settings.follow.headers_only));
        HealthObserver::new(
            health_observer::Links { integrity_stop: self.integrity_stop.clone() },
            fork,
            left_out,
        )
    }

    fn driver_setup(
        &self,
        builder: &Builder,
        actors: &Actors,
        engine: &StartedEngine,
        keeper: &Addr<Keeper>,
        retention: Retention,
    ) -> driver::Setup {
        let Actors { observer, p2p, archive, .. } = actors;
        // With DA, the follower decides when the check of forced inclusion allows a snapshot.
        let may_download = self.settings.forced.is_none() || actors.da.is_some() || archive.is_some();
        let downloads = self.settings.snapshots.filter(|_| may_download);
        // A restored sequencer takes its peers' snapshots only if it trusts them.
        let trusted_peers = p2p.as_ref().filter(|_| self.restore.is_none_or(|restore| restore.trusts_peers));
        let source = match archive {
            Some(archive) => Some((port(archive), port(archive))),
            None => trusted_peers.map(|p2p| (port(p2p), port(p2p))),
        };
        let snapshots =
            source.and_then(|(find, fetch)| builder.snapshot_source(downloads, engine, find, fetch));
        let reserve = trusted_peers.filter(|_| self.restore.is_some() && archive.is_some());
        let followed = std::iter::once(port(observer)).chain(p2p.as_ref().map(port)).collect();
        let links = driver::Links {
            snapshots: snapshots.map(|source| driver::snapshots::Source {
                report: p2p.as_ref().map(port),
                rules: p2p.as_ref().map(port),
                ..source
            }),
            reserve: reserve.zip(engine.actor.as_ref()).map(|(p2p, engine)| driver::Reserve {
                find: port(p2p),
                fetch: port(p2p),
                require_trial: port(engine),
            }),
            ..engine.driver_links(followed, port(observer), port(keeper))
        };
        driver::Setup {
            config: self.settings.driver.clone(),
            links,
            metrics: self.metrics.driver.clone(),
            reader: builder.store.reader(),
            rules: Rules::default(),
            patience: engine.patience.clone(),
            retention,
        }
    }

    fn keeper_setup(
        &self,
        builder: &Builder,
        engine: &StartedEngine,
        proofs: Option<&Proofs>,
        checks_forced: bool,
    ) -> keeping::Setup {
        let driver = &self.settings.driver;
        let role = if !driver.executes {
            Role::Light
        } else if self.retention.is_restoring {
            Role::Restoring
        } else {
            Role::Full
        };
        // Only a restored sequencer fetches blocks below its snapshot.
        let restore = self.restore.zip(proofs);
        keeping::Setup {
            role,
            reader: builder.store.reader(),
            config: self.settings.backfill.clone(),
            metrics: self.metrics.backfill.clone(),
            reply_within: driver.reply_within,
            interval: driver.review_interval(),
            min_lease: driver.min_lease(),
            members: None,
            archive: None,
            peers: restore.map(|(_, proofs)| proofs.clone()),
            pruning: builder.pruning(self.settings.keep_blocks, engine, false),
            prunes_headers: self.prunes_headers,
            floor: None,
            holds: builder.holds(self.retention.clone(), engine),
            window: restore
                .map(|(restore, _)| Window { blocks: restore.replay_window, filler: builder.store.filler() }),
            released_by_forced_check: checks_forced.then_some(forced::released as Released),
        }
    }

    /// Creates the DA retriever, which resumes at the stored position `cursor`.
    fn retriever(
        &self,
        actors: &Actors,
        da: &Addr<Da>,
        cursor: DaHeight,
        strict_from: Option<DaHeight>,
    ) -> Result<DaRetriever, StoreError> {
        let first = self.settings.retriever.from.max(self.parts.store.reader().first_da_height()?);
        let held = newest_on_da(&self.parts.store.reader())?;
        let config = da_retriever::Config { from: first.max(cursor), ..self.settings.retriever.clone() };
        let links = da_retriever::Links {
            get: port(da),
            head: port(da),
            header: port(da),
            announced: port(da),
            offer: port(&actors.follower),
            pruned: port(&actors.follower),
            state: port(&actors.observer),
        };
        let reader = self.parts.store.reader();
        // A light node records no DA heights, so only its cursor shows how far it has read a restarted network.
        let resumed = if self.settings.follow.headers_only && cursor < first { cursor } else { DaHeight(0) };
        let restart = da_retriever::Restart {
            genesis_height: reader.genesis().da_start_height,
            genesis_time: reader.genesis().start_time,
            from: self.settings.retriever.from.max(resumed),
        };
        let included = reader.da_progress().included;
        // The cursor stays at the start until the node has passed the blocks that may be missing.
        let is_new = included == Height(0) || Some(cursor) <= reader.da_arrival()?;
        let has_former_network = is_new && reader.moved_after()? == Some(Height(0));
        let start = da_retriever::Start { first, held, strict_from, restart, has_former_network };
        Ok(DaRetriever::new(config, links, self.metrics.retriever.clone(), start))
    }

    /// Starts the header checker, and creates the peer sync actor that uses it.
    fn peer_sync(&self, actors: &Actors, peers: &PeerPorts) -> PeerSync {
        let world = self.parts.world.clone();
        let checker = start_blocking(self.parts.threads, move || HeaderVerifier::new(world));
        let links = peer_sync::Links {
            head: peers.head.clone(),
            headers: peers.headers.clone(),
            data: (!self.settings.follow.headers_only).then(|| peers.data.clone()),
            check: port(&checker),
            offer: port(&actors.follower),
            report: peers.report.clone(),
            hint: actors.hint.clone(),
        };
        let (config, metrics) = (self.settings.gatherer.clone(), self.metrics.gatherer.clone());
        PeerSync::new(config, links, metrics, self.parts.store.reader())
    }
}

/// Returns the DA height and the hash of the newest header that is included on DA.
fn newest_on_da(reader: &Reader) -> Result<Option<da_retriever::Held>, StoreError> {
    let included = reader.da_progress().included;
    Ok(reader.present_header_place(included)?.zip(reader.hash(included)?))
}

fn full_node(actors: Actors, engine: StartedEngine, history: &Addr<History>, reader: Reader) -> FullNode {
    let Actors { observer, follower, peer_sync, p2p, peers, heads, retriever, hint, .. } = actors;
    FullNode {
        engine: engine.ports,
        next_proposer: engine.actor.as_ref().map(port),
        observer: port(&observer),
        sync: port(&follower),
        history: port(history),
        offer: port(&follower),
        gossiped: port(&follower),
        peers: peers.is_some().then(|| port(&peer_sync)),
        net_info: p2p.as_ref().map(port),
        heads,
        waits: port(&observer),
        hint,
        disk: vec![port(&observer), port(history)],
        shutdown: [
            retriever.as_ref().map(port),
            Some(port(&follower)),
            p2p.as_ref().map(port),
            engine.actor.as_ref().map(port),
        ]
        .into_iter()
        .flatten()
        .collect(),
        reader,
    }
}
