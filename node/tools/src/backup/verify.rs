//! `baton backup verify`: compares the files with the manifest, then opens the store and the engine and checks the
//! chain. No file is changed, so a backup can be on a read-only medium.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use baton_actors::signing::signer::guard::Guard;
use baton_actors::support::planner::{self, History, Node, Offers, Role};
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::engine::EngineError;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_runtime::app::StoppedEngine;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::import::read_guard;
use baton_runtime::keys;
use baton_runtime::place::{open_options, republished};
use baton_runtime::{app, this_thread};
use baton_storage::verdict::agrees_with_itself;
use baton_storage::{OpenOptions, Reader, Store};
use bytes::Bytes;
use futures::executor::block_on;

use super::manifest::{CONFIG, Digest, Listed, Manifest, SETTINGS, STORE, Summary};
use super::{rehearsal, transfer};
use crate::import::proposers::after_tip;

pub(super) fn run(backup: &Path) -> Result<(), ExitError> {
    let (manifest, contents) = verify(backup)?;
    let omissions = [rehearsal::omissions(&contents)?, rehearsal::check_start(&contents)?].concat();
    omissions.iter().for_each(|omission| note(omission));
    for file in manifest.files.iter().filter(|file| file.name_in(CONFIG).is_some()) {
        let path = backup.join(&file.path);
        if path.metadata().is_ok_and(|file| file.permissions().mode() & 0o077 != 0) {
            note(&format!(
                "warning: other users can access {}: run `chmod -R go= {}`",
                path.display(),
                backup.display()
            ));
            break;
        }
    }
    print(&format!("{} is complete: {}, as of {}\n", backup.display(), manifest.summary, manifest.created))
}

/// Runs all checks, and returns the opened backup.
pub(super) fn verify(backup: &Path) -> Result<(Manifest, Contents), ExitError> {
    let manifest = Manifest::read(backup)?;
    let faults = faults(backup, &manifest)?;
    if let Some(first) = faults.first() {
        faults.iter().skip(1).for_each(|fault| note(fault));
        return Err(damaged(first));
    }
    let contents = Contents::open(backup)?;
    let summary = contents.check_tip()?;
    if summary != manifest.summary {
        return Err(damaged(format!("the store has {summary}, but the manifest names {}", manifest.summary)));
    }
    check_chain(&contents.store.reader())?;
    Ok((manifest, contents))
}

fn damaged(why: impl std::fmt::Display) -> ExitError {
    ExitError::integrity(format!("the backup is damaged: {why}; use another one"))
}

/// Describes the difference between a file and its entry in the manifest, if there is one.
pub(super) fn difference(Listed { path, digest }: &Listed, found: &Digest) -> Option<String> {
    match found.bytes.cmp(&digest.bytes) {
        std::cmp::Ordering::Less => {
            Some(format!("{path} is truncated to {} of {} bytes", found.bytes, digest.bytes))
        }
        _ => (found != digest).then(|| format!("{path} was altered")),
    }
}

/// Describes every file that is missing, differs from the manifest, or was added to the store.
fn faults(backup: &Path, manifest: &Manifest) -> Result<Vec<String>, ExitError> {
    let mut faults = vec![];
    for file in &manifest.files {
        let path = backup.join(&file.path);
        faults.extend(if path.try_exists().map_err(transfer::failed("read", &path))? {
            difference(file, &transfer::digest(&path)?)
        } else {
            Some(format!("{} is missing", file.path))
        });
    }
    // File managers add hidden files, which the store ignores.
    let names = transfer::names(&backup.join(STORE))?.into_iter().filter(|name| !name.starts_with('.'));
    let added = names.map(|name| format!("{STORE}/{name}")).filter(|path| !manifest.has(path));
    faults.extend(added.map(|path| format!("{path} is not in the manifest")));
    Ok(faults)
}

/// Checks that each stored block matches its header, and that the headers link from the tip downwards.
fn check_chain(reader: &Reader) -> Result<(), ExitError> {
    let (tip, first_body) = (reader.tip(), reader.first_height_with_body());
    let mut wanted = tip.hash.to_bytes();
    for height in (reader.initial_height().0..=tip.height.0).rev().map(Height) {
        let needs_body = height >= first_body && !reader.is_headers_only();
        let header = match reader.header(height)? {
            Some(header) if header.hash().to_bytes() == wanted => header,
            // A node that began with a snapshot has no older headers.
            None if height < first_body => return Ok(()),
            _ => return Err(damaged(format!("header {height} is missing or not part of the chain"))),
        };
        if needs_body && !reader.block(height)?.is_some_and(|block| agrees_with_itself(&block)) {
            return Err(damaged(format!(
                "the data of block {height} is missing or does not match its header"
            )));
        }
        wanted = header.last_header_hash;
    }
    Ok(())
}

/// An opened backup.
pub(super) struct Contents {
    /// The files, which are laid out as in a home.
    pub(super) files: Home,
    pub(super) settings: Settings,
    pub(super) genesis: Genesis,
    pub(super) guard: Option<Guard>,
    /// The store, opened read-only.
    pub(super) store: Store,
}

impl Contents {
    /// Opens a backup, and reads its whole store. The manifest cannot show damage that preceded the copy.
    pub(super) fn open(backup: &Path) -> Result<Self, ExitError> {
        let files = Home::new(backup);
        // The backup has the Ethereum genesis at the default path.
        let flags = Flags([(table::ETH_GENESIS.name, String::new())].into());
        let settings = Settings::gather(Some(&backup.join(SETTINGS)), &flags, &Env::default())?;
        let path = backup.join(STORE);
        let genesis = republished::in_force(genesis::load(&files.genesis())?, &path, &files, &settings);
        let store = Store::open_read_only(OpenOptions { path, ..open_options(&files, &genesis) })?;
        store.read_all_records()?;
        Ok(Self { guard: read_guard(&files, &genesis)?, files, settings, genesis, store })
    }

    /// Checks that key, guard and engine belong to the stored chain, and summarises the store.
    pub(super) fn check_tip(&self) -> Result<Summary, ExitError> {
        let Self { files, genesis, store, .. } = self;
        let (reader, tip) = (store.reader(), store.reader().tip());
        if reader.bodies_missing() > 0 && !reader.is_headers_only() {
            return Err(ExitError::retry_later(format!(
                "the node still lacks {} old blocks: wait until it has them, or back up another member",
                reader.bodies_missing()
            )));
        }
        if files.signer().exists() && !keys::is_external(&self.settings) {
            keys::Keyring::of(files, &self.settings)?.check_proposer(genesis)?;
        }
        self.check_guard(self.guard.as_ref())?;
        self.check_engine()?;
        Ok(Summary {
            chain_id: genesis.chain_id.clone(),
            height: tip.height.0,
            hash: tip.hash.to_string(),
            queued: store.accepted()?.txs.len(),
        })
    }

    /// Checks that the stored chain has no other block at the guard's height.
    pub(super) fn check_guard(&self, guard: Option<&Guard>) -> Result<(), ExitError> {
        let Some((height, signed)) = guard.and_then(Guard::guarded) else { return Ok(()) };
        match self.store.reader().hash(height)? {
            Some(here) if here != signed => Err(ExitError::integrity(format!(
                "the guard has header {signed} at height {height}, but the store has {here}: the key signed two chains; find \
                 out which one is right"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    fn check_engine(&self) -> Result<(), ExitError> {
        let reader = self.store.reader();
        if !self.can_open_engine() {
            return Ok(());
        }
        let StoppedEngine { mut engine, rules, .. } =
            app::stopped_engine(&self.files, &self.settings, &self.genesis, &self.store)?;
        // A restored node has only these files, so it would leave the chain where they differ from the record.
        if let Some(conflict) = reader.settings().and_then(|record| rules.conflict(&record.settings.rules)) {
            return Err(ExitError::config(format!(
                "the node differs from its cluster ({}): correct its files, or back up another member",
                conflict.difference
            )));
        }
        let position = match block_on(engine.position()) {
            Ok(position) => position,
            Err(error @ EngineError::Corrupt(_)) => return Err(error.into()),
            // An engine that has not run yet has no position. It starts from the genesis.
            Err(_) => {
                self.check_blocks_after(Height(0))?;
                note("warning: the engine has no state, so a restored node executes every block");
                return Ok(());
            }
        };
        let (height, differs) = (position.height, |(one, other): (Hash, Hash)| one != other);
        let is_other_block = position.hash.zip(reader.hash(height)?).is_some_and(differs);
        let wrong_roots = self.settings.wrong_roots()?;
        let is_other_root =
            reader.header(height.next())?.is_some_and(|next| wrong_roots.contradicts(&next, &position.root));
        if height >= reader.initial_height() && (is_other_block || is_other_root) {
            Err(ExitError::integrity(format!("the engine's state after block {height} is not the chain's")))
        } else {
            self.check_blocks_after(height)
        }
    }

    /// Checks that a restored sequencer can take its engine to the tip. It imports no snapshot, unlike a full node.
    fn check_blocks_after(&self, executed: Height) -> Result<(), ExitError> {
        let reader = self.store.reader();
        let node = Node {
            role: Role::Restore { executes_from: None },
            executed: executed.max(reader.initial_height().previous()),
            goal: reader.tip().height,
            needs_from: None,
            min_gain: None,
            history: History::Free,
            room: None,
        };
        if !self.settings.value(table::NODE_AGGREGATOR)
            || planner::plan(&node, &Offers::stored_in(&reader)).is_ok()
        {
            return Ok(());
        }
        Err(ExitError::config(format!(
            "the engine is at block {executed}, and the blocks up to {} are pruned: wait until the node has imported a \
             snapshot, or back up another member",
            reader.pruned()
        )))
    }

    fn has_engine_state(&self) -> bool {
        app::keeps_state_in_store(&self.settings.value(table::ENGINE_KIND))
    }

    /// Returns whether the backup has a key file or an external key, and does not lack the configured key file.
    pub(super) fn has_keys(&self) -> bool {
        let names = keys::layout::names(&self.files, &self.settings).unwrap_or_default();
        let is_complete = names.iter().all(|name| self.files.signer_directory().join(name).exists());
        is_complete
            && (keys::is_external(&self.settings)
                || names.iter().any(|name| name != keys::layout::PUBLIC_FILE))
    }

    /// Returns the proposer of the block after the tip. Without an engine at the tip, that is the tip's proposer.
    pub(super) fn next_proposer(&self) -> Result<Bytes, ExitError> {
        let reader = self.store.reader();
        if self.can_open_engine() {
            let mut engine =
                app::stopped_engine(&self.files, &self.settings, &self.genesis, &self.store)?.engine;
            if let Some(next) = this_thread()?.block_on(after_tip(engine.as_mut(), &reader)) {
                return Ok(next);
            }
        }
        Ok(reader.tip_proposer()?)
    }

    fn can_open_engine(&self) -> bool {
        let reader = self.store.reader();
        !reader.is_headers_only() && reader.tip().height > Height(0) && self.has_engine_state()
    }

    /// Describes the engine's state if the backup cannot hold it.
    pub(super) fn external_state(&self) -> Option<String> {
        (!self.has_engine_state()).then(|| {
            format!(
                "not included: the state of the {} engine, which another process keeps. Back it up and restore it with that \
                 program's tools; a restored node sends the engine the blocks that it lacks",
                self.settings.value(table::ENGINE_KIND)
            )
        })
    }
}

impl Drop for Contents {
    fn drop(&mut self) {
        self.store.close();
    }
}
