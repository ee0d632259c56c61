//! Keeps transactions that wait for an election from counting against their client's backlog.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::status::GetNodeStatus;

use super::Server;

/// Interval of status requests while submissions wait. It is well below the age at which a backlog closes.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Server {
    /// Returns a task that exempts submissions from [the backlog's limit](Self::with_client_backlog) if they wait while
    /// this member has no leader. The memory for requests still bounds them.
    pub fn track_elections(
        &self,
        status: Recipient<GetNodeStatus>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let backlog = Arc::clone(self.capacity().backlog());
        async move {
            let mut last_term = None;
            while status.connected() {
                tokio::time::sleep(POLL_INTERVAL).await;
                if backlog.is_empty() {
                    continue;
                }
                // The status board bounds its own wait for the actors, so the request needs no timeout.
                let Some(raft) = status.send(GetNodeStatus).await.ok().and_then(|status| status.raft) else {
                    continue;
                };
                // A new term reveals an election between two requests.
                if last_term.replace(raft.term).is_some_and(|last| last != raft.term) || raft.leader.is_none()
                {
                    backlog.excuse();
                }
            }
        }
    }
}
