//! Finds the nodes whose release is too old for this one.
//!
//! The handshake has no release number, so each boot of a member is asked for its settings, which have one. The member
//! is served until it replies, so that a cut link cannot stop a cluster. `members::outdated` then refuses it, and the
//! status shows the refusal as the error of the link to that member.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::{MemberSettings, VERSION_KEY};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::CallError;
use tokio::time::Instant;
use tracing::{debug, error};

use super::Raft;
use crate::consensus::members::shared::ClusterState;
use crate::consensus::members::{legacy, outdated, question};

/// The last check of each member.
#[derive(Debug, Default)]
pub(super) struct ReleaseChecks(BTreeMap<MemberId, Check>);

#[derive(Clone, Copy, Debug)]
struct Check {
    boot: u64,
    /// `None` once the member has replied.
    retry_at: Option<Instant>,
}

impl Check {
    fn is_due(self, boot: u64, now: Instant) -> bool {
        self.boot != boot || self.retry_at.is_some_and(|at| at <= now)
    }
}

impl Raft {
    /// Asks the running members whose release is unknown. Runs once per heartbeat interval.
    pub(super) fn review_releases(&mut self, ctx: &mut Context<Self>) {
        let now = Instant::now();
        let within = self.shared.silent_after();
        self.release_checks.0.retain(|id, _| self.shared.report_age(*id).is_some());
        for member in self.shared.others() {
            let id = MemberId::of(member.storage);
            let Some(boot) = self.shared.reported_boot(id) else { continue };
            let is_running = self.shared.report_age(id).is_some_and(|age| age < within);
            let is_due = self.release_checks.0.get(&id).is_none_or(|check| check.is_due(boot, now));
            if !is_running || !is_due {
                continue;
            }
            self.release_checks.0.insert(id, Check { boot, retry_at: Some(now + within) });
            let shared = self.shared.clone();
            let asked = async move {
                let reply = shared.ask(&member, &question::release().within(within)).await;
                (member, reply)
            };
            ctx.spawn(
                asked
                    .into_actor(self)
                    .map(move |(member, reply), this, _| this.end_release_check(&member, boot, reply)),
            );
        }
    }

    fn end_release_check(&mut self, member: &Member, boot: u64, reply: Result<MemberSettings, CallError>) {
        let id = MemberId::of(member.storage);
        let Some(check) = self.release_checks.0.get_mut(&id).filter(|check| check.boot == boot) else {
            return;
        };
        let refusal = match reply {
            Ok(settings) => {
                let version = settings.get(VERSION_KEY).filter(|version| outdated::is_outdated(version));
                version.map(|version| outdated::refusal(&member.name, Some(version)))
            }
            Err(error) if legacy::is_unknown_request(&error) => Some(outdated::refusal(&member.name, None)),
            Err(error) => return debug!(name = member.name, %error, "cannot learn a member's release yet"),
        };
        check.retry_at = None;
        if let Some(reason) = refusal {
            error!("refusing a member: {reason}");
            // The reply ends an earlier failure of the link, whose error would hide the refusal.
            self.observe_link(id, None);
            self.shared.outdated.refuse(id, boot, reason);
        }
    }
}

/// Refuses an outdated node before it becomes a member. A node that does not reply is checked once it is a member.
///
/// Such a node shows no settings yet, so the check sends a request that 0.6.0 was the first release to know.
pub(super) async fn check_newcomer(
    shared: &ClusterState,
    node: &Member,
    within: Duration,
) -> Result<(), String> {
    if node.storage == shared.own.storage {
        return Ok(());
    }
    match shared.ask(node, &question::evidence_and_tip().within(within)).await {
        Err(error) if legacy::is_unknown_request(&error) => Err(outdated::refusal(&node.name, None)),
        Ok(_) | Err(_) => Ok(()),
    }
}
