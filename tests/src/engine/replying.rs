//! Makes the fake engine give a wanted reply, and records the replies that it gives.
//!
//! A reply about the engine's state is true: the engine first loses a block, or executes a foreign one.

use std::collections::BTreeSet;
use std::sync::Arc;

use baton_actors::execution::engine::ImportProgress;
use baton_messages::chain::{Block, Header};
use baton_messages::engine::{EngineError, Executed, FilterStatus};
use baton_messages::types::{Height, Timestamp};

use super::{FakeEngine, Script};
use crate::history::EngineReply;

#[derive(Debug, Default)]
pub(super) struct Replies {
    wanted: Option<EngineReply>,
    given: BTreeSet<EngineReply>,
}

impl Script {
    /// Makes the engine give this reply where it fits. Forgets the replies so far.
    pub(crate) fn want(&self, reply: Option<EngineReply>) {
        self.state().replies = Replies { wanted: reply, given: BTreeSet::new() };
    }

    /// Returns whether the engine has given this reply since the last call of [`Self::want`].
    pub(crate) fn has_given(&self, reply: EngineReply) -> bool {
        self.state().replies.given.contains(&reply)
    }

    fn wanted(&self) -> Option<EngineReply> {
        self.state().replies.wanted
    }

    fn record(&self, replies: impl IntoIterator<Item = EngineReply>) {
        self.state().replies.given.extend(replies);
    }

    /// Changes the status of the first candidate, or reverses the order of all.
    pub(super) fn shape_statuses(&self, mut statuses: Vec<FilterStatus>) -> Vec<FilterStatus> {
        let wanted = self.wanted();
        let included = statuses.iter_mut().filter(|status| **status == FilterStatus::Ok);
        for (status, index) in included.zip(0..) {
            *status = match (wanted, index) {
                (Some(EngineReply::Postpone), 0) => FilterStatus::Postpone,
                (Some(EngineReply::Hold), 0) => FilterStatus::Hold,
                (Some(EngineReply::Later), 0) => FilterStatus::Later,
                (Some(EngineReply::IncludeAt), _) => FilterStatus::At(u32::MAX - index),
                _ => FilterStatus::Ok,
            };
        }
        self.record(statuses.iter().copied().map(EngineReply::of_status));
        statuses
    }

    pub(super) fn shape_import(&self, progress: ImportProgress) -> ImportProgress {
        let progress = match progress {
            ImportProgress::Done(_) if self.wanted() == Some(EngineReply::ImportedWithoutRoot) => {
                ImportProgress::Done(None)
            }
            progress => progress,
        };
        self.record([EngineReply::of_import(&progress)]);
        progress
    }

    pub(super) fn allow_rollback(&self, height: Height) -> Result<(), EngineError> {
        if self.wanted() != Some(EngineReply::CannotRollBack) {
            return Ok(());
        }
        let error = EngineError::CannotRollBack { asked: height, oldest: height.next() };
        self.record([EngineReply::of_error(&error)]);
        Err(error)
    }
}

impl FakeEngine {
    pub(super) async fn execute_with_wanted_reply(
        &mut self,
        block: Arc<Block>,
    ) -> Result<Executed, EngineError> {
        let reply = match self.prepare_wanted_reply(&block).await {
            Ok(()) => self.execute_in_app(block).await,
            Err(error) => Err(error),
        };
        match &reply {
            Ok(executed) => self.script.record(executed.results.iter().map(EngineReply::of_result)),
            Err(error) => self.script.record([EngineReply::of_error(error)]),
        }
        reply
    }

    async fn prepare_wanted_reply(&mut self, block: &Block) -> Result<(), EngineError> {
        let height = block.height();
        match self.script.wanted() {
            Some(EngineReply::EngineUnavailable) => Err(EngineError::Unavailable("scripted".to_owned())),
            Some(EngineReply::Poison) => {
                Err(EngineError::Poison { height, index: None, reason: "scripted".to_owned() })
            }
            Some(EngineReply::Corrupt) => Err(EngineError::Corrupt("scripted".to_owned())),
            Some(EngineReply::NotNext) if !self.script.has_given(EngineReply::NotNext) => {
                self.inner.rollback(height.previous().previous()).await.map(drop)
            }
            Some(EngineReply::OtherBlock | EngineReply::CannotRollBack)
                if !self.script.has_given(EngineReply::OtherBlock) =>
            {
                let header = Header { time: Timestamp(block.header().time.0 + 1), ..block.header().clone() };
                self.inner.execute_block(Block::shared(header, block.data().clone())).await.map(drop)
            }
            _ => Ok(()),
        }
    }
}
