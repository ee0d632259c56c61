//! Imports a state snapshot into the engine.
//!
//! Each chunk of the snapshot is checked against the snapshot's manifest and written to a staging area. The
//! staged state then replaces the engine's state.
//!
//! The imported state root must equal the root in the manifest. Some engine adapters (`Execution`) can
//! compute the root of the staged state. The roots are then compared before the replacement, so a bad
//! snapshot leaves the old state intact. With any other adapter, the roots are compared after the
//! replacement, and a bad snapshot leaves the engine empty.

use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::snapshot::{ImportError, Manifest, RequireTrial};
use baton_messages::types::Hash;
use baton_storage::backend::{Backend, Batch};
use baton_storage::staging::Replacement;
use baton_storage::state::records_in;
use baton_storage::{Record, Staging};
use bytes::Bytes;

use super::Execution;

/// One step of a snapshot import, passed to the adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportStep {
    /// The first step. The staging store is empty.
    Begin,
    /// The next records, as selected by `export_state`.
    Records(Vec<Record>),
    /// All records have been passed. Repeated as long as the adapter returns `More`.
    Finish,
}

/// The adapter's reply to an import step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportProgress {
    /// Ready for the next step.
    More,
    /// The staged state is complete. The value is the position of that state, with the root computed from the
    /// records. The value is `None` if the adapter can compute the root only after it has switched to the new
    /// state.
    Done(Option<EnginePosition>),
}

/// Writes the records to `store` unchanged. Sufficient for an engine whose state consists only of these
/// records.
///
/// # Errors
///
/// Returns `Unavailable` if the disk fails or is full, and `Corrupt` if the store is damaged.
pub fn import_records(store: &dyn Backend, step: ImportStep) -> Result<ImportProgress, EngineError> {
    match step {
        ImportStep::Begin => Ok(ImportProgress::More),
        ImportStep::Finish => Ok(ImportProgress::Done(None)),
        ImportStep::Records(records) => {
            let mut batch = Batch::default();
            records.into_iter().for_each(|record| batch.put(record.family, record.key, record.value));
            store.write(batch).map_err(EngineError::from)?;
            Ok(ImportProgress::More)
        }
    }
}

/// Converts an engine error to an import error. `Corrupt` means here that the snapshot is damaged, because an
/// import does not read the engine's own state.
fn refused(error: EngineError) -> ImportError {
    match error {
        EngineError::Corrupt(reason) => ImportError::Refused(reason),
        error => ImportError::Engine(error),
    }
}

/// A snapshot import in progress.
pub struct Importer {
    staging: Staging,
    manifest: Manifest,
    staged: std::sync::Arc<dyn Backend>,
    chunks: usize,
    stage: Stage,
    trial: Option<RequireTrial>,
}

enum Stage {
    /// Chunks are being written to the staging area.
    Filling,
    /// The staged state was accepted and is replacing the engine's state.
    Replacing(Replacement),
    /// The store failed during the replacement. The engine's state is incomplete and must be cleared.
    Failed,
}

impl std::fmt::Debug for Importer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Importer").field("height", &self.manifest.height).finish_non_exhaustive()
    }
}

impl Importer {
    /// Starts importing the snapshot that `manifest` describes.
    ///
    /// # Errors
    ///
    /// Returns an error if the store or the engine fails.
    pub async fn begin(
        engine: &mut dyn Execution,
        staging: Staging,
        manifest: Manifest,
    ) -> Result<Self, ImportError> {
        let staged = staging.begin().map_err(EngineError::from)?;
        engine.import_state(&*staged, ImportStep::Begin).await?;
        Ok(Self { staging, manifest, staged, chunks: 0, stage: Stage::Filling, trial: None })
    }

    /// Returns the manifest of the snapshot.
    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Makes [`finish`](Self::finish) refuse a state that fails this trial.
    pub fn require(&mut self, trial: RequireTrial) {
        self.trial = Some(trial);
    }

    /// Imports the next chunk.
    ///
    /// # Errors
    ///
    /// Returns `Refused` if the chunk's hash differs from the manifest's, or if its records are invalid for
    /// this engine.
    pub async fn take(&mut self, engine: &mut dyn Execution, chunk: &Bytes) -> Result<(), ImportError> {
        let wanted = self.manifest.chunks.get(self.chunks);
        if wanted != Some(&Hash::of(chunk)) {
            return Err(ImportError::Refused(format!("chunk {} does not match the manifest", self.chunks)));
        }
        self.chunks += 1;
        let records = records_in(chunk).map_err(EngineError::from).map_err(refused)?;
        engine.import_state(&*self.staged, ImportStep::Records(records)).await.map(drop).map_err(refused)
    }

    /// Performs the next step of finishing the import. Call it after the last chunk, and repeat until it
    /// returns the engine's new position.
    ///
    /// # Errors
    ///
    /// Returns `Refused` if chunks are missing or the imported state does not match the manifest.
    pub async fn finish(
        &mut self,
        engine: &mut dyn Execution,
    ) -> Result<Option<EnginePosition>, ImportError> {
        let left = match std::mem::replace(&mut self.stage, Stage::Failed) {
            Stage::Replacing(at) => self.staging.replace(at).map_err(EngineError::from)?,
            Stage::Failed => {
                return Err(ImportError::Refused("the import has failed: start again".to_owned()));
            }
            Stage::Filling => {
                self.stage = Stage::Filling;
                if self.chunks < self.manifest.chunks.len() {
                    let (have, all) = (self.chunks, self.manifest.chunks.len());
                    return Err(ImportError::Refused(format!("only {have} of {all} chunks have arrived")));
                }
                if engine.import_has_other_rules(&*self.staged).await.map_err(refused)? {
                    return Err(ImportError::OtherRules);
                }
                let step = engine.import_state(&*self.staged, ImportStep::Finish).await.map_err(refused)?;
                let ImportProgress::Done(position) = step else { return Ok(None) };
                if let Some(position) = position {
                    self.compare(&position)?;
                }
                self.run_trial(engine).await?;
                Some(self.staging.begin_replacing().map_err(EngineError::from)?)
            }
        };
        if let Some(at) = left {
            self.stage = Stage::Replacing(at);
            return Ok(None);
        }
        self.stage = Stage::Filling;
        let position = engine.position().await?;
        if let Err(wrong) = self.compare(&position) {
            // Reached only if the adapter could not compute the root before the replacement.
            self.staging.clear_engine().map_err(EngineError::from)?;
            return Err(wrong);
        }
        Ok(Some(position))
    }

    async fn run_trial(&self, engine: &mut dyn Execution) -> Result<(), ImportError> {
        let Some(RequireTrial { block, root, .. }) = &self.trial else { return Ok(()) };
        match engine.try_import(&*self.staged, block).await.map_err(refused)? {
            Some(own) if own != *root => Err(ImportError::Refused(format!(
                "on its state, block {} leads to root {own}, but the chain's is {root}",
                block.height()
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks that `found` has the manifest's height, block hash and root.
    fn compare(&self, found: &EnginePosition) -> Result<(), ImportError> {
        let Manifest { height, hash, root, .. } = &self.manifest;
        let is_same_block = found.height == *height && found.hash.is_none_or(|found| found == *hash);
        if is_same_block && found.root == *root {
            return Ok(());
        }
        let EnginePosition { height: at, root: own, .. } = found;
        let reason = format!(
            "its state has height {at} and root {own}, its manifest has height {height} and root {root}"
        );
        Err(ImportError::Refused(reason))
    }

    /// Returns whether the engine's state is partly replaced. After a failed replacement, first tries to
    /// clear that state.
    pub fn is_replacing(&mut self) -> bool {
        if matches!(self.stage, Stage::Failed) && self.staging.clear_engine().is_ok() {
            self.stage = Stage::Filling;
        }
        matches!(self.stage, Stage::Replacing(_) | Stage::Failed)
    }
}

#[cfg(test)]
mod tests;
