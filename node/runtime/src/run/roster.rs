//! Brings the orders in this member's files into the log: its first roster, and the access file's revocations.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::control::Principal;
use baton_web::admin::answer::AdminService;
use baton_web::admin::protocol::Kind;
use baton_web::admin::roster::Request;
use baton_web::control::access_file::AccessList;
use tracing::warn;

use crate::config::Config;
use crate::config::control::Control;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of refusals per warning. The first few are normal while the members start.
const REFUSALS_PER_WARNING: u64 = 60;

/// Starts the task, on a member with a cluster address.
pub(super) fn publish(config: &Config, admin: Arc<AdminService>) {
    if config.raft.cluster.is_none() {
        return;
    }
    let access = Control::of(&config.settings, config.files.root()).ok().flatten().map(|it| it.access);
    let user = Principal::Local { uid: rustix::process::geteuid().as_raw(), pid: None };
    tokio::spawn(async move {
        let mut refusals = 0_u64;
        loop {
            let path = access.clone();
            #[allow(clippy::disallowed_methods, reason = "files are no part of a simulation")]
            let listed =
                tokio::task::spawn_blocking(move || Some(AccessList::load(&path?).ok()?.revoked())).await;
            let listed = listed.ok().flatten().unwrap_or_default();
            // One edit per fingerprint, so that a refused one does not hold up the others.
            let edits = match admin.roster() {
                None => vec![],
                Some(roster) if roster.revision == 0 => vec![vec![]],
                Some(roster) => listed
                    .iter()
                    .filter(|it| !roster.revokes(it))
                    .map(|it| vec![format!("revoke {it}")])
                    .collect(),
            };
            for roster in edits {
                let request = Request { roster, reason: "from the member's files".to_owned() };
                let Err(refusal) = admin.publish_roster(request, user.clone()).await else { continue };
                if matches!(refusal.kind, Kind::Refused | Kind::BadRequest) {
                    refusals += 1;
                    if refusals.is_multiple_of(REFUSALS_PER_WARNING) {
                        warn!(
                            reason = refusal.message,
                            "cannot put raft.roster or a revocation into the log"
                        );
                    }
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    });
}
