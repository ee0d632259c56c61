//! Edits the chain's amendments on the leader: plan -> approval -> compare-and-set. A repeat changes nothing, so a request
//! needs no idempotency key.

use std::fmt;
use std::sync::Arc;

use baton_messages::amendment::{AmendEntry, Amendments, Edit, Plan, Position, Proposal, Request, Start};
use baton_messages::cluster::ChangeError;
use baton_messages::control::{Principal, WriteKey};
use baton_messages::settings::FROM_BLOCK;
use baton_messages::types::Tip;
use baton_storage::Completion;
use serde::{Deserialize, Serialize};

use crate::admin::answer::{AdminService, ask};
use crate::admin::checkpoint::on_thread;
use crate::admin::protocol::{Kind, Refusal};

/// Number of compare-and-set attempts for one request.
const ATTEMPTS: usize = 4;

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub hash: String,
    pub start: Start,
    /// One line per effect of the amendment.
    pub effects: Vec<String>,
    /// The hashes of the amendments that the request withdraws.
    pub withdrawn: Vec<String>,
    pub outcome: Outcome,
}

/// What a request has done, or would do without `dry_run`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Recorded,
    /// The chain has the amendment already.
    Known,
    /// A second amender must accept the same amendment.
    Proposed,
}

impl From<Plan> for Report {
    fn from(Plan { hash, start, effects, edit }: Plan) -> Self {
        let outcome = if edit == Edit::default() { Outcome::Known } else { Outcome::Recorded };
        Self { hash, start, effects, withdrawn: edit.remove, outcome }
    }
}

impl Report {
    /// Formats the result for the audit log.
    pub(super) fn words(&self) -> String {
        let Self { hash, start, withdrawn, outcome, .. } = self;
        match outcome {
            Outcome::Recorded if withdrawn.contains(hash) => format!("withdrawn: {hash}"),
            Outcome::Recorded if withdrawn.is_empty() => format!("recorded: {hash} for {start}"),
            Outcome::Recorded => format!("recorded: {hash} for {start}, instead of {}", withdrawn.join(" ")),
            Outcome::Known => format!("known: {hash}"),
            Outcome::Proposed => format!("proposed: {hash} for {start}"),
        }
    }
}

/// An amendment that the chain has not reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    pub hash: String,
    pub start: Start,
    /// The rules that it sets, by their keys in the genesis, with their values.
    pub rules: Vec<String>,
    /// The proposer, while the amendment awaits approval.
    pub proposed_by: Option<String>,
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hash, start, rules, proposed_by } = self;
        match proposed_by {
            Some(name) => write!(f, "amendment {hash} for {start} awaits approval: {name} has proposed it"),
            None => write!(f, "amendment {hash} waits for {start}: {}", rules.join(", ")),
        }
    }
}

/// Returns the amendments and the proposal that a chain with this `tip` has not reached.
pub(super) fn waiting(amendments: &Amendments, tip: &Tip) -> Vec<Waiting> {
    let key = |name: &String| name.split(FROM_BLOCK).next().unwrap_or_default().to_owned();
    let accepted = amendments.list.iter().filter(|amendment| !amendment.start.is_reached(tip));
    let accepted = accepted.map(|amendment| Waiting {
        hash: amendment.hash.clone(),
        start: amendment.start,
        rules: amendment.rules.keys().map(key).collect(),
        proposed_by: None,
    });
    let proposed = amendments.proposal.iter().filter(|proposal| !proposal.start.is_reached(tip));
    let proposed = proposed.map(|proposal| Waiting {
        hash: proposal.hash.clone(),
        start: proposal.start,
        rules: vec![],
        proposed_by: Some(proposal.certificate.clone()),
    });
    accepted.chain(proposed).collect()
}

impl AdminService {
    /// Runs a request on the leader. It writes even an unchanged list, because its own copy may be outdated.
    pub(super) async fn amend(
        &self,
        request: &Request,
        caller: &Principal,
        is_sole_amender: bool,
        dry_run: bool,
    ) -> Result<Report, Refusal> {
        let control = self.control()?;
        if !control.reader.is_finalized() {
            return Err(ChangeError::NotFinalized.into());
        }
        for _ in 0..ATTEMPTS {
            let recorded = control.reader.amendments();
            let plan = self.plan_amendment(&recorded, request).await?;
            let other_proposal = recorded.proposal.clone().filter(|proposal| proposal.hash != plan.hash);
            let mut entry =
                AmendEntry { after: recorded.revision, edit: plan.edit.clone(), proposal: other_proposal };
            let mut report = Report::from(plan);
            if let Principal::Remote { certificate, fingerprint, .. } = caller
                && entry.edit.add.is_some()
                && !is_sole_amender
                && !self.is_proposed_by_another(&recorded, &report.hash, certificate)
            {
                entry.edit = Edit::default();
                entry.proposal = Some(Proposal {
                    hash: report.hash.clone(),
                    start: report.start,
                    certificate: certificate.to_lowercase(),
                    fingerprint: fingerprint.clone(),
                });
                report.outcome = Outcome::Proposed;
            }
            if dry_run {
                return Ok(report);
            }
            match ask("raft", &control.ports.write_key, WriteKey::Amend(entry), self.patience.change).await? {
                Ok(_) => return Ok(report),
                Err(ChangeError::InProgress) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(Refusal::new(Kind::InProgress, "blocks or other commands keep overtaking this one: try again"))
    }

    async fn plan_amendment(&self, recorded: &Arc<Amendments>, request: &Request) -> Result<Plan, Refusal> {
        if let (Request::Withdraw { hash }, Some(proposal)) = (request, &recorded.proposal)
            && *hash == proposal.hash
        {
            let edit = Edit { remove: vec![hash.clone()], add: None };
            return Ok(Plan { hash: hash.clone(), start: proposal.start, effects: vec![], edit });
        }
        let control = self.control()?;
        let refuse = |reason: String| Refusal::new(Kind::Refused, reason);
        let amender = control.amender.clone();
        let amender = amender.ok_or_else(|| refuse("only the engine evm takes amendments".to_owned()))?;
        let position =
            Position::Leader { tip: control.reader.tip(), is_paused: control.reader.pause().is_some() };
        let (recorded, request) = (Arc::clone(recorded), request.clone());
        let plan = move || amender.plan(&recorded, &request, position);
        let plan = match control.reader.completion() {
            Completion::Inline => plan(),
            Completion::Thread => on_thread(move || Ok(plan())).await?,
        };
        plan.map_err(refuse)
    }

    fn is_proposed_by_another(&self, recorded: &Amendments, hash: &str, caller: &str) -> bool {
        recorded.proposal.as_ref().is_some_and(|proposal| {
            proposal.hash == hash
                && proposal.certificate != caller.to_lowercase()
                && !self.revokes(&proposal.certificate, &proposal.fingerprint)
        })
    }
}
