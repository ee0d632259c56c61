//! Follows openraft's state on openraft's threads, and wakes the Raft actor only for changes that it acts on.
//!
//! openraft publishes its state after every timer and message, even if nothing has changed.

use std::collections::VecDeque;

use baton_messages::types::MemberId;
use baton_storage::raft_types::{LogId, TypeConfig};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::TypeConfigExt;
use tokio::sync::watch;
use tokio::time::Instant;

use super::third_vote::record_of;
use crate::consensus::members::metrics::Metrics;
use crate::consensus::members::shared::View;

type Views = openraft::alias::WatchReceiverOf<TypeConfig, View>;

/// Maximum number of pending commits tracked for the apply latency histogram.
const MAX_MEASURED: usize = 64;

/// The parts of openraft's state that other actors are notified of.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Summary {
    is_running: bool,
    term: u64,
    state: ServerState,
    leader: Option<MemberId>,
    membership: Option<LogId>,
    applied_term: Option<u64>,
}

impl Summary {
    fn of(view: &View) -> Self {
        Self {
            is_running: view.running_state.is_ok(),
            term: view.current_term,
            state: view.state,
            leader: view.current_leader,
            membership: *view.membership_config.log_id(),
            applied_term: view.last_applied.map(|id| id.committed_leader_id().term),
        }
    }
}

/// Spawns a task that updates the log's metrics and signals relevant changes. It ends with the openraft instance.
pub(super) fn spawn(mut views: Views, metrics: Metrics) -> watch::Receiver<()> {
    let (signal, changes) = watch::channel(());
    let mut state = StateWatch { metrics, last: None, committing: VecDeque::new() };
    drop(TypeConfig::spawn(async move {
        loop {
            let is_relevant = state.update(&views.borrow_watched());
            if is_relevant {
                signal.send_replace(());
            }
            if views.changed().await.is_err() {
                return;
            }
        }
    }));
    changes
}

struct StateWatch {
    metrics: Metrics,
    last: Option<Summary>,
    /// Committed indexes that are not applied yet, each with the time when its commit was observed.
    committing: VecDeque<(u64, Instant)>,
}

impl StateWatch {
    /// Updates the metrics, and returns whether the actor must handle this state.
    fn update(&mut self, view: &View) -> bool {
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        let committed = index(view.local_committed);
        let applied = index(view.last_applied);
        self.metrics.last_log.set(gauge(view.last_log_index.unwrap_or(0)));
        self.metrics.committed.set(gauge(committed));
        self.metrics.applied.set(gauge(applied));
        self.metrics.purged.set(gauge(index(view.purged)));
        self.measure_apply(committed, applied);
        let summary = Summary::of(view);
        let has_changed = self.last.replace(summary) != Some(summary);
        // A leader's need for the vote record depends on every acknowledgement, and on its age.
        has_changed || (view.state == ServerState::Leader && record_of(view).is_some())
    }

    /// Records the latency from commit to apply.
    fn measure_apply(&mut self, committed: u64, applied: u64) {
        let newest = self.committing.back().map_or(0, |(index, _)| *index);
        if committed > newest.max(applied) && self.committing.len() < MAX_MEASURED {
            self.committing.push_back((committed, Instant::now()));
        }
        while let Some((index, since)) = self.committing.front().copied() {
            if index > applied {
                break;
            }
            self.metrics.apply.observe(since.elapsed().as_secs_f64());
            self.committing.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::raft_types::log_id;
    use openraft::errors::Fatal;

    use super::*;

    #[test]
    fn progress_within_a_term_does_not_wake_the_actor() {
        let mut state = StateWatch { metrics: Metrics::default(), last: None, committing: VecDeque::new() };
        let mut view = View::new_initial(MemberId(1));
        assert!(state.update(&view) && !state.update(&view));
        for (term, index, wakes) in [(1, 1, true), (1, 2, false), (2, 3, true), (2, 4, false)] {
            view.last_applied = Some(log_id(term, index));
            assert_eq!(state.update(&view), wakes, "entry {index}");
        }
        assert_eq!(state.metrics.applied.get(), 4);
        view.current_leader = Some(MemberId(2));
        assert!(state.update(&view));
        view.running_state = Err(Fatal::Stopped);
        assert!(state.update(&view));
    }
}
