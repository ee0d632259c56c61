//! Shows and edits the roster: forward to the leader, compare-and-set. A repeat changes nothing, so a request needs no
//! idempotency key.

use baton_messages::control::{Options, Principal, WriteKey};
use baton_messages::roster::{Admission, Roster};
use serde::{Deserialize, Serialize};

use crate::admin::answer::AdminService;
use crate::admin::call::Call;
use crate::admin::protocol::{Command, Kind, Refusal};

/// The route on the control API.
pub(crate) const PATH: &str = "/roster";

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

impl From<Request> for Command {
    fn from(Request { roster, reason }: Request) -> Self {
        Self::Roster { statements: roster, reason }
    }
}

/// The reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    #[serde(flatten)]
    pub roster: Roster,
    /// The names in the access file, with which a client can warn of a mistyped revocation. Only the control API
    /// lists them, from the role `admin` upwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operators: Option<Vec<String>>,
}

/// The roster after an edit.
pub(crate) type Reply = Result<Roster, Refusal>;

/// An edit on its way to the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Edit {
    request: Request,
    /// The sender's first roster. The leader starts from it if the log has none.
    first: Option<Roster>,
    principal: Principal,
    via: String,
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

    /// Puts this member's first roster into the log unless that has one, and applies the request.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no leader, or if the leader refuses the roster.
    pub async fn publish_roster(&self, request: Request, user: Principal) -> Reply {
        let first = self.roster().filter(|roster| roster.revision == 0);
        self.route_edit(&Edit { request, first, principal: user, via: self.node.clone() }).await
    }

    /// Edits the roster on the leader. It writes even an unchanged roster, because its own copy may be outdated.
    pub(super) async fn edit_here(&self, edit: &Edit) -> Reply {
        for _ in 0..ATTEMPTS {
            self.check_revocation(&edit.principal)?;
            let mut roster = self.roster().or_else(|| edit.first.clone()).unwrap_or_default();
            // Voters that have joined without a name must have one when admission closes.
            if roster.revision == 0 || roster.admission == Admission::Auto {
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
            match self.write_here(WriteKey::Roster(roster.clone())).await {
                Ok(_) => roster.revision += 1,
                Err(Refusal { kind: Kind::InProgress, .. }) => continue,
                Err(refusal) => return Err(refusal),
            }
            let outcome = format!("recorded: revision {}", roster.revision);
            let call = Call {
                command: edit.request.clone().into(),
                options: Options::default(),
                principal: edit.principal.clone(),
                via: Some(edit.via.clone()),
            };
            self.audit(call.event(&outcome)).await;
            return Ok(roster);
        }
        Err(Refusal::new(Kind::InProgress, "other commands are changing the roster: try again"))
    }
}
