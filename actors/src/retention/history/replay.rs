//! Rebuilds the engine's records from the archive, if no other node has them.
//!
//! Open a scratch store -> import the newest archived snapshot below the wanted block -> execute up to that block ->
//! serve the records, and their blocks if wanted. Below that snapshot, it starts again from an older one or from the
//! genesis.
//!
//! Nothing here is trusted: the history actor verifies the records from above, as it does a peer's. Each request does a
//! slice of the work, so the requester sets the pace. The scratch store survives a restart.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use baton_messages::chain::Block;
use baton_messages::cluster::FetchedBlock;
use baton_messages::engine::{EngineError, InitChain};
use baton_messages::history::{EngineHistory, HistoryItem, Parts, ReadHistory};
use baton_messages::snapshot::{ImportError, Manifest};
use baton_messages::types::Height;
use baton_ports::engine::{Execution, Importer};
use baton_storage::{Reader, Store, StoreError};
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::{info, warn};

use super::plan::{MAX_BYTES, MAX_TXS};
use crate::retention::archive::{self, Archive, Head, Run};
use crate::support::planner::{self, Missing, Node, Offers, Role, Snapshot, Source, Way};

/// Limits of the work for one request: its time, and its number of blocks or chunks.
const SLICE_TIME: Duration = Duration::from_secs(1);
const SLICE_STEPS: usize = 4_096;
/// Pause after a shortage of space, so that the scratch store does not fill the disk again at once.
const NO_ROOM_PAUSE: Duration = Duration::from_secs(3_600);

/// The place for a second store and engine beside the node's own.
pub trait Scratch: fmt::Debug + Send + Sync {
    /// Opens the store, or creates it, and opens an engine on it.
    ///
    /// # Errors
    ///
    /// Returns the reason if either cannot be opened.
    fn open(&self) -> Result<(Store, Box<dyn Execution>), String>;

    /// Deletes the closed store, if it exists.
    ///
    /// # Errors
    ///
    /// Returns the reason if it remains.
    fn remove(&self) -> Result<(), String>;

    /// Returns whether the disk has room for the store to grow.
    fn has_room(&self) -> bool;
}

/// Work towards the records of a range, and reply with them once they exist. Sent by the history actor.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Option<Vec<HistoryItem>>, Error>")]
pub struct ReplayHistory(pub ReadHistory);

/// Delete the scratch store. Sent by the history actor once the history is complete, or a record was false.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct EndReplay;

/// The reason why a replay makes no progress.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the disk has no room for a second state")]
    NoRoom,
    #[error("its scratch store: {0}")]
    Scratch(String),
    #[error("block {0} of the archive does not follow from the state before it")]
    OtherRoot(Height),
    #[error(transparent)]
    Missing(#[from] Missing),
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// An open scratch store.
struct Session {
    store: Store,
    engine: Box<dyn Execution>,
    history: Arc<dyn EngineHistory>,
    import: Option<Import>,
    run: Option<Run>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.store.close();
    }
}

struct Import {
    importer: Importer,
    manifest: Manifest,
    next_chunk: u32,
}

struct Work {
    archive: Archive,
    scratch: Arc<dyn Scratch>,
    reader: Reader,
    session: Option<Session>,
    /// The snapshot that was chosen last, and those that could not be imported.
    chosen: Option<Height>,
    broken: BTreeSet<Height>,
    paused_until: Option<Instant>,
}

/// The actor. It executes blocks, so it belongs on a thread of its own.
pub struct Replay(Rc<Mutex<Work>>);

baton_ports::debug_with!(Replay {});

impl Replay {
    /// Creates the actor. It opens nothing before the first request.
    #[must_use]
    pub fn new(archive: Archive, scratch: Arc<dyn Scratch>, reader: Reader) -> Self {
        let broken = BTreeSet::new();
        let work = Work { archive, scratch, reader, session: None, chosen: None, broken, paused_until: None };
        Self(Rc::new(Mutex::new(work)))
    }
}

impl Actor for Replay {
    type Context = Context<Self>;
}

impl Handler<ReplayHistory> for Replay {
    type Result = ResponseFuture<Result<Option<Vec<HistoryItem>>, Error>>;

    fn handle(&mut self, ReplayHistory(wanted): ReplayHistory, _: &mut Context<Self>) -> Self::Result {
        let work = self.0.clone();
        Box::pin(async move {
            let mut work = work.lock().await;
            let served = work.serve(wanted).await;
            if let Err(error) = &served {
                work.recover_from(error);
            }
            served
        })
    }
}

impl Handler<EndReplay> for Replay {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: EndReplay, _: &mut Context<Self>) -> Self::Result {
        let work = self.0.clone();
        Box::pin(async move { work.lock().await.discard() })
    }
}

impl Work {
    async fn serve(&mut self, wanted: ReadHistory) -> Result<Option<Vec<HistoryItem>>, Error> {
        if !self.scratch.has_room() {
            self.paused_until = Some(Instant::now() + NO_ROOM_PAUSE);
        }
        if self.paused_until.is_some_and(|until| Instant::now() < until) {
            return Err(Error::NoRoom);
        }
        if let Some(session) = self.session.as_ref().filter(|session| session.import.is_none()) {
            let range = session.history.range()?;
            if (range.first..=range.last).contains(&wanted.from) {
                let records = read_records(&*session.history, wanted.from, wanted.down_to.max(range.first))?;
                return Ok(Some(match wanted.parts {
                    Parts::Records => {
                        records.into_iter().map(|record| HistoryItem { record, block: None }).collect()
                    }
                    Parts::RecordsAndBlocks => self.with_blocks(wanted.from, records).await?,
                }));
            }
            if wanted.from < range.first {
                self.discard();
            }
        }
        let head = self.archive.head().await?.of(self.reader.genesis())?;
        if self.session.is_none() {
            self.session = Some(self.open(&head, wanted.from).await?);
        }
        let Some(session) = &mut self.session else { return Ok(None) };
        let began = Instant::now();
        for _ in 0..SLICE_STEPS {
            if session.import.is_some() {
                session.import_next(&self.archive).await?;
            } else if !session.execute_next(&self.archive, &head, &self.reader, wanted.from).await? {
                break;
            }
            if began.elapsed() >= SLICE_TIME {
                break;
            }
        }
        Ok(None)
    }

    /// Pairs the records from `from` downwards with their archived blocks, up to the start of a run or a batch's limits.
    async fn with_blocks(
        &self,
        from: Height,
        records: Vec<Bytes>,
    ) -> Result<Vec<HistoryItem>, archive::Error> {
        let head = self.archive.head().await?.of(self.reader.genesis())?;
        let run = self.archive.run_with(from, &head).await?;
        let mut items = vec![];
        let mut bytes = 0;
        let mut txs = 0;
        for (height, record) in (run.first().0..=from.0).rev().zip(records) {
            let (signed, data) = run.signed_block(Height(height))?;
            // The requester would refuse the batch, and the replay would start again.
            if signed.verify_signer().is_err() {
                return Err(archive::Error::damaged(&format!("block {height}"), "its signature is invalid"));
            }
            let block = Block::shared(signed.header, data);
            bytes += block.tx_bytes();
            txs += block.txs().len();
            let block = FetchedBlock { block, signature: Some(signed.signature), da: None };
            items.push(HistoryItem { record, block: Some(block) });
            if bytes >= MAX_BYTES || txs >= MAX_TXS {
                break;
            }
        }
        Ok(items)
    }

    /// Returns the snapshot from which an engine at `executed` best reaches `goal`, or `None` to execute from there.
    fn choose(&mut self, head: &Head, executed: Height, goal: Height) -> Result<Option<Height>, Missing> {
        self.broken.retain(|height| head.snapshots.iter().any(|listed| listed.height == *height));
        let mut offers = Offers::stored_in(&self.reader);
        offers.add_blocks(Source::Archive, head.first, head.last);
        let heights = head.snapshots.iter().map(|listed| listed.height);
        let heights = heights.filter(|height| !self.reader.wrong_roots().contains(*height));
        let usable = heights.filter(|height| *height < goal && !self.broken.contains(height));
        offers.snapshots = usable.map(|height| Snapshot::at(Source::Archive, height)).collect();
        let node = Node {
            role: Role::Member,
            executed,
            goal,
            needs_from: None,
            min_gain: Some(1),
            history: planner::History::Free,
            room: None,
        };
        Ok(match planner::plan(&node, &offers)? {
            Way::Execute => None,
            Way::Import(index) => Some(offers.snapshots[index].height),
        })
    }

    async fn open(&mut self, head: &Head, goal: Height) -> Result<Session, Error> {
        // Fail before a large genesis is loaded.
        let before_first = self.reader.initial_height().previous();
        self.choose(head, before_first, goal)?;
        let (store, engine) = self.scratch.open().map_err(Error::Scratch)?;
        let Some(history) = engine.history() else {
            store.close();
            return Err(Error::Scratch("the engine keeps no history".to_owned()));
        };
        let mut session = Session { store, engine, history, import: None, run: None };
        let genesis = self.reader.genesis();
        let init = InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id.clone(),
        };
        session.engine.init_chain(init).await?;
        let executed = session.engine.position().await?.height.max(before_first);
        self.chosen = self.choose(head, executed, goal)?;
        if let Some(height) = self.chosen {
            let manifest = self.archive.offer(height).await?.manifest;
            let importer =
                Importer::begin(session.engine.as_mut(), session.store.staging(), manifest.clone()).await?;
            session.import = Some(Import { importer, manifest, next_chunk: 0 });
        }
        let after = self.chosen.unwrap_or(executed);
        info!(
            after = after.0,
            up_to = goal.0,
            "executing old blocks of the archive to rebuild their receipts"
        );
        Ok(session)
    }

    /// Keeps the progress after an outage or a lost block, and otherwise prepares a start from an empty store.
    fn recover_from(&mut self, error: &Error) {
        let is_importing = self.session.as_ref().is_none_or(|session| session.import.is_some());
        let is_broken = match error {
            Error::Archive(archive::Error::Unavailable { .. }) => return,
            Error::Archive(_) if !is_importing => return,
            Error::Archive(error) => error.is_loss(),
            Error::Import(ImportError::Refused(_)) | Error::OtherRoot(_) => true,
            _ => false,
        };
        self.broken.extend(self.chosen.take().filter(|_| is_broken));
        self.discard();
    }

    fn discard(&mut self) {
        self.session = None;
        if let Err(error) = self.scratch.remove() {
            warn!(%error, "cannot delete the scratch store of a replay");
        }
    }
}

impl Session {
    /// Imports the next chunk, or does one step of finishing.
    async fn import_next(&mut self, archive: &Archive) -> Result<(), Error> {
        let Some(Import { importer, manifest, next_chunk }) = &mut self.import else { return Ok(()) };
        if let Some(hash) = manifest.chunks.get(*next_chunk as usize) {
            let chunk = archive.chunk(manifest.height, *next_chunk, *hash).await?;
            importer.take(self.engine.as_mut(), &chunk).await?;
            *next_chunk += 1;
        } else if importer.finish(self.engine.as_mut()).await?.is_some() {
            self.import = None;
        }
        Ok(())
    }

    /// Executes the next block. Returns `false` if the engine has reached `goal`.
    async fn execute_next(
        &mut self,
        archive: &Archive,
        head: &Head,
        reader: &Reader,
        goal: Height,
    ) -> Result<bool, Error> {
        let position = self.engine.position().await?;
        let height = position.height.next().max(reader.initial_height());
        if height > goal {
            return Ok(false);
        }
        let block = match reader.block(height)? {
            Some(block) => block,
            None => self.archived_block(archive, head, height).await?,
        };
        if reader.wrong_roots().contradicts(block.header(), &position.root) {
            return Err(Error::OtherRoot(height));
        }
        self.engine.execute_block(block).await?;
        // The engine keeps the undo logs of blocks that are not final.
        self.engine.set_final(height).await?;
        Ok(true)
    }

    async fn archived_block(
        &mut self,
        archive: &Archive,
        head: &Head,
        height: Height,
    ) -> Result<Arc<Block>, archive::Error> {
        let run = match self.run.take() {
            Some(run) if run.has(height) => run,
            Some(_) | None => archive.run_with(height, head).await?,
        };
        let (signed, data) = run.signed_block(height)?;
        self.run = Some(run);
        Ok(Block::shared(signed.header, data))
    }
}

/// Reads an engine's unverified records from `from` downwards, up to the size limit of a batch.
pub(super) fn read_records(
    engine: &dyn EngineHistory,
    from: Height,
    down_to: Height,
) -> Result<Vec<Bytes>, EngineError> {
    let mut records = vec![];
    let mut bytes = 0;
    for height in (down_to.0..=from.0).rev().map(Height) {
        let Some(record) = engine.record(height)? else { break };
        bytes += record.len();
        records.push(record);
        if bytes >= MAX_BYTES {
            break;
        }
    }
    Ok(records)
}
