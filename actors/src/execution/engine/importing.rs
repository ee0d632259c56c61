//! Runs the steps of a snapshot import as calls of the engine actor.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use actix::{Handler, ResponseFuture};
use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::snapshot::{ImportError, ImportState, RequireTrial};
use baton_storage::Staging;
use futures::FutureExt;
use tracing::info;

use super::{Answer, Engine, Execution, Importer};

/// Name under which the engine actor queues the calls of an import.
pub(super) const IMPORT: &str = "import_state";

/// The import in progress, shared between the actor and its calls.
#[derive(Clone, Debug, Default)]
pub(super) struct Importing(Rc<RefCell<Option<Importer>>>);

impl Importing {
    /// Returns whether the engine's state is partly replaced. Other requests are refused during that time.
    pub(super) fn is_replacing(&self) -> bool {
        self.0.borrow_mut().as_mut().is_some_and(Importer::is_replacing)
    }

    /// Returns the time that the next step may take beyond the timeout of other calls.
    pub(super) fn allowance(&self) -> Duration {
        self.0.borrow().as_ref().map_or(Duration::ZERO, |importer| importer.manifest().import_allowance())
    }

    async fn step(
        self,
        engine: &mut dyn Execution,
        staging: Staging,
        message: ImportState,
    ) -> Result<Option<EnginePosition>, ImportError> {
        // Calls run one at a time, so no other call needs the importer while it is taken out.
        let before = self.0.borrow_mut().take();
        if let ImportState::Begin(manifest) = message {
            let importer = Importer::begin(engine, staging, *manifest).await?;
            *self.0.borrow_mut() = Some(importer);
            return Ok(None);
        }
        let mut importer =
            before.ok_or_else(|| ImportError::Refused("no import is in progress".to_owned()))?;
        let answer = match &message {
            ImportState::Chunk(chunk) => importer.take(engine, chunk).await.map(|()| None),
            ImportState::Begin(_) | ImportState::Finish => importer.finish(engine).await,
        };
        if matches!(answer, Ok(None)) || importer.is_replacing() {
            *self.0.borrow_mut() = Some(importer);
        }
        answer
    }
}

impl Handler<ImportState> for Engine {
    type Result = ResponseFuture<Result<Option<EnginePosition>, ImportError>>;

    fn handle(&mut self, message: ImportState, ctx: &mut Self::Context) -> Self::Result {
        let Some(staging) = self.snapshots.as_ref().map(|snapshots| snapshots.staging.clone()) else {
            let reason = "this node takes no snapshots".to_owned();
            return Box::pin(async move { Err(EngineError::Unavailable(reason).into()) });
        };
        let importing = self.importing.clone();
        let call = move |mut engine: Box<dyn Execution>| async move {
            // A refused snapshot must not affect the engine's health.
            let answer = match importing.step(engine.as_mut(), staging, message).await {
                Err(ImportError::Engine(error)) => Err(error),
                other => Ok(other),
            };
            (engine, answer)
        };
        let end = |this: &mut Self,
                   _: &mut _,
                   answer: &Answer<Result<Option<EnginePosition>, ImportError>>| {
            if let Ok(Ok(Some(position))) = answer {
                info!(height = position.height.0, root = %position.root, "the engine continues from a snapshot");
                this.record.clear();
                this.set_height_gauge(position.height);
            }
        };
        let answer = self.queue_call(ctx, IMPORT, |_| None, call, end);
        Box::pin(answer.map(|answer| answer.unwrap_or_else(|error| Err(error.into()))))
    }
}

impl Handler<RequireTrial> for Engine {
    type Result = Answer<()>;

    fn handle(&mut self, trial: RequireTrial, _: &mut Self::Context) -> Self::Result {
        let none = || EngineError::Unavailable("no import is in progress".to_owned());
        self.importing.0.borrow_mut().as_mut().ok_or_else(none)?.require(trial);
        Ok(())
    }
}
