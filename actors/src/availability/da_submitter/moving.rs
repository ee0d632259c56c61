//! Keeps the log's record of a move current, and decides when a lane posts old blocks again (ADR 92).
//!
//! The header lane writes the record, as one of its steps. Neither lane posts to a destination that the log lacks.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::command::{Command, Lane, SHARED_VERSION};
use baton_messages::da::GetDaHead;
use baton_messages::da_move::{BlockRange, Blocks, DaMove, Destination, PerLane, Situation};
use baton_messages::facts::Fact;
use baton_messages::raft::Record;
use baton_messages::types::{Grant, Hash};
use baton_storage::{Reader, StoreError};
use tokio::time::Instant;
use tracing::info;

use super::posting::{Error, Failed, Target, posted_height};
use super::{Config, DaSubmitter, Links};

/// Number of submissions in a row that a backlog of new blocks gets before old blocks get one.
const BACKLOG_TURNS: u32 = 3;

/// One lane's share of reposts.
#[derive(Debug, Default)]
pub(super) struct Reposts {
    /// Number of submissions of new blocks for which old blocks have waited.
    waited: u32,
    /// The blocks that this member could not sign, and the time of the next attempt.
    unsigned: Vec<BlockRange>,
    retry_at: Option<Instant>,
}

impl Reposts {
    /// Returns whether new blocks have the next turn. Old blocks get some turns, because they hold pruning.
    const fn yields(&self, has_backlog: bool) -> bool {
        self.waited == 0 || (has_backlog && self.waited < BACKLOG_TURNS)
    }

    /// Counts an attempt to post.
    pub(super) fn on_post(&mut self, target: Target) {
        self.waited = if target == Target::Next { self.waited.saturating_add(1) } else { 0 };
    }

    /// Skips blocks until `retry_at`.
    pub(super) fn on_unsigned(&mut self, blocks: BlockRange, retry_at: Instant) {
        self.unsigned.push(blocks);
        self.retry_at = Some(retry_at);
    }
}

/// The submitter's state for the record.
#[derive(Debug, Default)]
pub(super) struct MoveState {
    /// This member's namespaces, which change only while it is stopped. `None` until they are read.
    own: Option<OwnNamespaces>,
    /// Whether the entries of a new record are being written.
    is_beginning: bool,
}

#[derive(Clone, Copy, Debug)]
struct OwnNamespaces {
    present: Option<PerLane<Hash>>,
    left: Option<PerLane<Hash>>,
}

/// A change that the record needs.
enum Change {
    Begin,
    Revise(Box<DaMove>),
}

impl DaSubmitter {
    /// Returns the old blocks that the lane posts next, unless new blocks go first.
    pub(super) fn next_repost(&mut self, lane: Lane) -> Result<Option<BlockRange>, StoreError> {
        let reader = self.reader.clone();
        let state = self.lane(lane);
        if state.reposts.retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            state.reposts.unsigned.clear();
        }
        let Some(blocks) = reader.next_repost(lane, &state.reposts.unsigned)? else {
            state.reposts.waited = 0;
            return Ok(None);
        };
        let yields = state.reposts.yields(state.batch_due);
        Ok(if yields && self.is_due(lane)? { None } else { Some(blocks) })
    }

    /// Updates the record if that is due. Returns whether the lane must wait for it.
    pub(super) fn begin_recording_move(&mut self, lane: Lane, ctx: &mut Context<Self>) -> bool {
        if self.moving.is_beginning {
            return true;
        }
        let change = match self.move_change() {
            Ok(Some(change)) => change,
            Ok(None) => return false,
            Err(error) => {
                self.end_in_failure(lane, Target::Next, &Failed::from(error), ctx);
                return true;
            }
        };
        let is_beginning = matches!(change, Change::Begin);
        if lane == Lane::Data {
            return is_beginning;
        }
        self.moving.is_beginning = is_beginning;
        self.lane(lane).busy = true;
        let recorder = Recorder {
            config: self.config.clone(),
            links: self.links.clone(),
            reader: self.reader.clone(),
            grant: self.grant,
            own: self.moving.own,
        };
        let recorded = async move {
            match change {
                Change::Begin => recorder.begin().await,
                Change::Revise(record) => recorder.write(&record).await,
            }
        };
        ctx.spawn(recorded.into_actor(self).map(move |recorded, this, ctx| {
            this.moving.is_beginning = false;
            match recorded {
                Ok(()) => {
                    this.lane(lane).busy = false;
                    this.poll_lanes(ctx);
                }
                Err(error) => this.end_in_failure(lane, Target::Next, &Failed::from(error), ctx),
            }
        }));
        true
    }

    fn move_change(&mut self) -> Result<Option<Change>, StoreError> {
        if self.reader.command_version() < SHARED_VERSION {
            return Ok(None);
        }
        if self.moving.own.is_none() {
            let present = self.reader.own_namespaces()?;
            self.moving.own = Some(OwnNamespaces { present, left: self.reader.left_namespaces()? });
        }
        let logged = self.reader.da_move();
        let mut now = situation(&self.reader, self.moving.own);
        if now.needs_record(logged.as_ref()) {
            return Ok(Some(Change::Begin));
        }
        let Some(logged) = logged else { return Ok(None) };
        now.unsigned = PerLane::from_fn(|lane| self.lanes[&lane].reposts.unsigned.clone());
        let revised = now.revise(logged.clone());
        Ok((logged != revised).then(|| Change::Revise(Box::new(revised))))
    }
}

fn situation(reader: &Reader, own: Option<OwnNamespaces>) -> Situation {
    Situation {
        to: Destination { network: reader.logged_da_network(), namespaces: own.and_then(|own| own.present) },
        left: own.and_then(|own| own.left),
        first: reader.initial_height(),
        posted: PerLane::from_fn(|lane| posted_height(reader, lane)),
        lost: PerLane::from_fn(|lane| reader.da_notes(lane).lost),
        unsigned: Blocks::default(),
    }
}

/// The inputs of one change of the record.
struct Recorder {
    config: Config,
    links: Links,
    reader: Reader,
    grant: Grant,
    own: Option<OwnNamespaces>,
}

impl Recorder {
    async fn begin(&self) -> Result<(), Error> {
        // DA replies only once the log has its network, so the store is read afterwards.
        let head = self.links.head.send(GetDaHead).timeout(self.config.submit_within).await;
        let head = head.map_err(|source| Error::NoReply { callee: Error::DA_LAYER, source })??.height;
        // An earlier record or the store may show that the chain has posted on this network already.
        let arrival = self.reader.da_arrival()?.map_or(head, |arrival| arrival.min(head));
        let network_arrival = self.reader.moved_after()?.map(|_| arrival);
        let record =
            situation(&self.reader, self.own).begin(self.reader.da_move().as_ref(), head, network_arrival);
        self.write(&record).await?;
        info!(
            da_height = head.0,
            up_to = record.last_moved.0,
            "recorded the blocks to post again: new blocks go first"
        );
        Ok(())
    }

    async fn write(&self, record: &DaMove) -> Result<(), Error> {
        let command = Command::Fact(Fact::DaMove(Box::new(record.clone())));
        let record = Record { grant: self.grant, command };
        let recorded = self.links.record.send(record).timeout(self.config.reply_within).await;
        Ok(recorded.map_err(|source| Error::NoReply { callee: "raft", source })??)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;

    use super::*;

    #[test]
    fn new_blocks_go_first_and_old_ones_never_starve() {
        for (has_backlog, expected) in [(false, "nononono"), (true, "nnnonnno")] {
            let mut reposts = Reposts::default();
            let mut turns = String::new();
            for _ in 0..8 {
                let is_new = reposts.yields(has_backlog);
                reposts.on_post(if is_new { Target::Next } else { Target::Lost(Height(1), Height(9)) });
                turns.push(if is_new { 'n' } else { 'o' });
            }
            assert_eq!(turns, expected);
        }
    }
}
