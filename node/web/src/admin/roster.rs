//! Shows and edits the roster: authorise, audit, forward to the leader, compare-and-set.
//!
//! The request is no `Command`, because other programs match that enum exhaustively. A repeat changes nothing, so it
//! needs no idempotency key.

use baton_messages::cluster::CommandAudited;
use baton_messages::control::{AccessRole, KeyEntry, Principal};
use baton_messages::roster::Roster;
use serde::{Deserialize, Serialize};

use crate::admin::answer::{AdminService, OUTCOME_REQUESTED};
use crate::admin::call::MAX_AUDITED_CHARS;
use crate::admin::protocol::{Kind, Refusal};

/// The route on the control API.
pub const PATH: &str = "/roster";

/// Number of compare-and-set attempts for one edit.
const ATTEMPTS: usize = 4;

/// The request, on the admin socket and on the control API.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The statements. Without any, the member returns its own roster.
    pub roster: Vec<String>,
    #[serde(default)]
    pub reason: String,
}

/// The roster after the request.
pub type Reply = Result<Roster, Refusal>;

/// An edit on its way to the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Edit {
    request: Request,
    /// The sender's first roster. The leader starts from it if the log has none.
    first: Option<Roster>,
    principal: Principal,
    via: String,
}

impl Edit {
    fn event(&self, outcome: &str) -> CommandAudited {
        let Request { roster, reason } = &self.request;
        let separator = if reason.is_empty() { "" } else { ": " };
        CommandAudited {
            command: format!("roster {}{separator}{reason}", roster.join("; "))
                .chars()
                .take(MAX_AUDITED_CHARS)
                .collect(),
            principal: self.principal.clone(),
            via: None,
            requester: String::new(),
            outcome: outcome.to_owned(),
        }
    }
}

impl AdminService {
    /// Returns the roster in force on this member.
    #[must_use]
    pub fn roster(&self) -> Option<Roster> {
        self.links.control.as_ref()?.reader.roster()
    }

    /// Returns whether the roster revokes a certificate.
    #[must_use]
    pub fn revokes(&self, name: &str, fingerprint: &str) -> bool {
        self.roster().is_some_and(|roster| roster.revokes(name) || roster.revokes(fingerprint))
    }

    /// Refuses a revoked caller. The leader checks again, because the forwarding member may lag.
    pub(super) fn check_revocation(&self, principal: &Principal) -> Result<(), Refusal> {
        match principal {
            Principal::Remote { certificate, fingerprint, .. } if self.revokes(certificate, fingerprint) => {
                Err(Refusal::new(Kind::Forbidden, format!("{principal} is revoked")))
            }
            Principal::Remote { .. } | Principal::Local { .. } => Ok(()),
        }
    }

    /// Serves an operator's request.
    pub(crate) async fn answer_roster(&self, request: Request, principal: Principal) -> Reply {
        if request.roster.is_empty() {
            return Ok(self.roster().unwrap_or_default());
        }
        let edit = self.edit(request, principal);
        let reply = if edit.principal.role() < AccessRole::Admin {
            Err(Refusal::new(Kind::Forbidden, "a change of the roster requires the role admin"))
        } else if !self.audit(edit.event(OUTCOME_REQUESTED)).await && edit.principal.is_remote() {
            Err(Refusal::new(Kind::Unrecorded, format!("{} cannot write its audit events", self.node)))
        } else {
            self.route_edit(&edit).await
        };
        let outcome = match &reply {
            Ok(roster) => format!("in force: revision {}", roster.revision),
            Err(refusal) => format!("refused: {}", refusal.message),
        };
        self.audit(edit.event(&outcome)).await;
        reply
    }

    /// Puts this member's first roster into the log unless that has one, and applies the request.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no leader, or if the leader refuses the roster.
    pub async fn publish_roster(&self, request: Request, user: Principal) -> Reply {
        self.route_edit(&self.edit(request, user)).await
    }

    fn edit(&self, request: Request, principal: Principal) -> Edit {
        Edit {
            request,
            first: self.roster().filter(|it| it.revision == 0),
            principal,
            via: self.node.clone(),
        }
    }

    /// Edits the roster on the leader. It writes even an unchanged roster, because its own copy may be outdated.
    pub(super) async fn edit_here(&self, edit: &Edit) -> Reply {
        for _ in 0..ATTEMPTS {
            self.check_revocation(&edit.principal)?;
            let mut roster = self.roster().or_else(|| edit.first.clone()).unwrap_or_default();
            // Voters that have joined without a name must have one when admission closes.
            if roster.revision == 0 || roster.is_auto() {
                let cluster = self.node_status().await?.cluster;
                let members =
                    cluster.ok_or_else(|| Refusal::new(Kind::Unavailable, "no reply from raft"))?.members;
                let voters = members.iter().filter(|it| it.voter && !it.member.is_record());
                // A single node that has just become a cluster may still have its old name in the membership.
                for name in voters.map(|it| &it.member.name).chain([&self.node]) {
                    roster.members.entry(name.to_lowercase()).or_default();
                }
            }
            let mut roster =
                roster.edited(&edit.request.roster).map_err(|it| Refusal::new(Kind::BadRequest, it))?;
            if self.write_key_here(KeyEntry::next_roster(roster.clone())).await?.is_none() {
                roster.revision += 1;
                let event = edit.event(&format!("recorded: revision {}", roster.revision));
                self.audit(CommandAudited { via: Some(edit.via.clone()), ..event }).await;
                return Ok(roster);
            }
        }
        Err(Refusal::new(Kind::InProgress, "other commands are changing the roster: try again"))
    }
}
