//! Executes a member's last block again, after the other engines have contradicted its root (P17).

use actix::ResponseFuture;
use baton_messages::engine::EngineError;
use baton_messages::roots::{RepeatError, RootContradicted};
use baton_messages::settings::Conflict;
use baton_messages::types::{Height, StateRoot};
use tokio::sync::oneshot;

use super::{Driver, EngineCalls, Error, Step};

/// An `ExecuteAgain` that waits for the running step. Dropping it replies `Interrupted`.
#[derive(Debug)]
pub(super) struct Repeat {
    height: Height,
    reply: oneshot::Sender<Result<StateRoot, RepeatError>>,
}

impl Driver {
    /// Makes the next step execute the block at `height` again, and returns a future with its root.
    pub(crate) fn request_repeat(
        &mut self,
        height: Height,
    ) -> ResponseFuture<Result<StateRoot, RepeatError>> {
        let (reply, replied) = oneshot::channel();
        self.repeat = Some(Repeat { height, reply });
        Box::pin(async move { replied.await.unwrap_or(Err(RepeatError::Interrupted)) })
    }

    /// Passes a wrong root to the root verifier, if other engines can continue the chain. Returns whether it has.
    ///
    /// A wrong root before the first block comes from the genesis, which no second execution changes.
    pub(super) fn hand_over_wrong_root(&self, error: &Error) -> bool {
        let (Error::OtherRoot { height, own, chain }, Some(verifier)) = (error, &self.links.root_verifier)
        else {
            return false;
        };
        if !self.reader.has_other_engines() || *height < self.reader.initial_height() {
            return false;
        }
        verifier.contradicted.do_send(RootContradicted {
            height: *height,
            own: own.clone(),
            chain: chain.clone(),
        });
        true
    }
}

impl EngineCalls {
    /// Rolls back the block at `at`, and executes it again.
    pub(super) async fn repeat(
        self,
        at: Height,
        repeat: Repeat,
        conflict: Option<Conflict>,
    ) -> Result<Step, Error> {
        let Repeat { height, reply } = repeat;
        if at > height {
            return Ok(Step::Rechecked);
        }
        // Without the block's body, the engine could not return to its height.
        if height < self.reader.initial_height() || self.reader.block(height)?.is_none() {
            let _ = reply.send(Err(RepeatError::NoRollback));
            return Ok(Step::Rechecked);
        }
        if at < height {
            return Ok(Step::Rechecked);
        }
        let back = match self.roll_back(height.previous()).await {
            Ok(back) => back,
            Err(Error::Engine(EngineError::CannotRollBack { .. })) => {
                let _ = reply.send(Err(RepeatError::NoRollback));
                return Ok(Step::Rechecked);
            }
            Err(error) => return Err(error),
        };
        let step = self.execute_after(back.height, back.root, conflict).await?;
        match step {
            Step::Executed(executed) if executed.height == height => {
                let _ = reply.send(Ok(executed.root.clone()));
                Ok(Step::Repeated { executed, final_height: back.final_height })
            }
            step => Ok(step),
        }
    }
}
