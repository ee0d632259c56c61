//! Records the floor in the log, and keeps the member with the last copy of a needed block (ADR 81, ADR 89).

use baton_messages::archive::GetArchiveView;
use baton_messages::cluster::{ChangeError, ChangeMembers, PlannedChange};
use baton_messages::command::{Command, Verdict};
use baton_messages::facts::Fact;
use baton_messages::floor::{Claim, Floor, LostRange};
use baton_messages::holds::{self, Holder};
use baton_messages::repair::{Repair, RepairMembers};
use baton_messages::types::{LogIndex, MemberId, Term};
use tracing::{debug, info};

use crate::consensus::members::floor::{self, Survey};
use crate::consensus::members::services::{Services, holdings};
use crate::consensus::raft::change;
use crate::consensus::raft::membership::leaver;
use crate::consensus::raft::proposing::confirmed;

pub(crate) async fn review(services: &Services, claim: Claim) -> Vec<LostRange> {
    holdings::state(services).claim = Some(claim);
    if let Err(error) = super::archive::review(services).await {
        debug!(%error, "the archive is not recorded");
    }
    if let Err(error) = record(services, claim).await {
        debug!(%error, "the floor is not recorded");
    }
    holdings::learn_rotations(services).await;
    holdings::settled_ranges(services).await
}

async fn record(services: &Services, claim: Claim) -> Result<(), ChangeError> {
    let shared = &services.cluster;
    let reader = shared.reader();
    let old = reader.floor_record();
    let holds_floor = reader.first_height_with_body().max(claim.released.next()) <= old.first_header;
    let has_windows = claim.window.is_some() || !old.windows.is_empty();
    if holds_floor && !has_windows {
        return Ok(());
    }
    let Ok((raft, view)) = change::leading(shared) else { return Ok(()) };
    let term = Term(view.current_term);
    // An earlier leader's record may not be applied yet.
    if reader.applied().is_none_or(|(_, applied)| applied != term) || holdings::own(services).is_none() {
        return Ok(());
    }
    let tip = reader.tip().height;
    let survey = holdings::survey(services, &change::reachable(shared, &view)).await;
    let old = reader.floor_record();
    let new = floor::next(&old, &survey, tip);
    if claim.released >= new.height {
        report_absent(services, &survey, &new);
    }
    if new == old {
        return Ok(());
    }
    let command = Command::Fact(Fact::Floor(new.clone()));
    let (_, verdict) = confirmed(shared, &raft, term, command).await?;
    if verdict == Verdict::Recorded && new.height > old.height {
        info!(floor = new.height.0, "raised the floor");
    }
    Ok(())
}

/// Logs the absent members that hold the floor.
fn report_absent(services: &Services, survey: &Survey, floor: &Floor) {
    let reader = services.cluster.reader();
    let absent = survey.iter().filter(|(id, report)| report.is_none() && !floor.windows.contains_key(id));
    let names: Vec<String> = absent.filter_map(|(id, _)| Some(reader.member(*id)?.name)).collect();
    let members = names.join(", ");
    if !members.is_empty() && holdings::state(services).throttle.should_log(&members) {
        info!(floor = floor.height.0, members, "the floor waits for members: start or remove them");
    }
}

/// Executes an operator's change, unless it removes a running member with the last copy of a needed block.
pub(crate) async fn change_members(
    services: &Services,
    order: ChangeMembers,
) -> Result<LogIndex, ChangeError> {
    check_leaver(services, &order).await?;
    change::carry_out(&services.cluster, &order.change, order.version, order.force, None).await
}

/// Returns the outcome of `change_members` without changing anything.
pub(crate) async fn plan_change(
    services: &Services,
    order: ChangeMembers,
) -> Result<PlannedChange, ChangeError> {
    check_leaver(services, &order).await?;
    change::plan(&services.cluster, &order).await
}

/// Asks the holds on the blocks that only the leaving member has. A member that is down serves no block, so its
/// removal loses none.
async fn check_leaver(services: &Services, order: &ChangeMembers) -> Result<(), ChangeError> {
    let shared = &services.cluster;
    let reader = shared.reader();
    let Some(name) = leaver(&order.change) else { return Ok(()) };
    if order.force || reader.first_height_with_body() <= reader.initial_height() {
        return Ok(());
    }
    let (_, view) = change::leading(shared)?;
    let reachable = change::reachable(shared, &view);
    // Of two disks under one name, an operator means the lost one.
    let named = view.membership_config.membership().nodes().filter(|(_, member)| member.name == name);
    let id = named.map(|(id, _)| *id).min_by_key(|id| reachable.contains(id));
    let Some(id) = id.filter(|id| *id != shared.id() && reachable.contains(id)) else { return Ok(()) };

    let tip = reader.tip().height;
    let survey = holdings::survey(services, &reachable).await;
    // A member that has just started has no report yet.
    if [id, shared.id()].iter().any(|id| !matches!(survey.get(id), Some(Some(_)))) {
        return Ok(());
    }
    let record = reader.floor_record();
    let Some(last) = floor::last_copy(&record, &survey, id, tip) else { return Ok(()) };
    let mut archived = None;
    if let Some(archiver) = &services.links.archive {
        let archive = archiver.send(GetArchiveView).timeout(shared.times.request_timeout).await;
        archived = Some(archive.ok().and_then(|archive| archive.height).unwrap_or_default());
    }
    let Some(hold) = holds::against_removal(last, archived, floor::fetched_from(&record, &survey, id, tip))
    else {
        return Ok(());
    };
    let needy = if hold.holder == Holder::Archive { "the archive" } else { "another member" };
    Err(ChangeError::Refused(format!(
        "{name} has the last copy of block {last}, which {needy} still lacks: wait until it is copied, or give it up \
         with --force"
    )))
}

/// Executes a step of a repair, unless it removes a disk that may have the last copy of a block.
pub(crate) async fn repair(services: &Services, order: RepairMembers) -> Result<LogIndex, ChangeError> {
    if let Repair::Forget(id) = order.step {
        check_copies(services, id).await?;
    }
    change::repair(&services.cluster, order).await
}

async fn check_copies(services: &Services, lost: MemberId) -> Result<(), ChangeError> {
    let shared = &services.cluster;
    let reader = shared.reader();
    let record = reader.floor_record();
    if reader.first_height_with_body() <= record.height {
        return Ok(());
    }
    let (_, view) = change::leading(shared)?;
    let tip = reader.tip().height;
    let survey = holdings::survey(services, &change::reachable(shared, &view)).await;
    match floor::last_copy(&record, &survey, lost, tip) {
        Some(height) => Err(ChangeError::Refused(format!(
            "that disk may have the last copy of block {height}: put it back, or give it up with `baton cluster remove`"
        ))),
        None => Ok(()),
    }
}
