//! Broadcasts this member's DA submission reports, so that every member can display them.

use baton_messages::report::{DaReport, DaReported};
use baton_messages::types::MemberId;

use super::Services;
use crate::consensus::members::question;
use crate::consensus::members::shared::View;

/// On the leader, reports a lasting DA problem again, for members that have restarted or lost the report.
pub(crate) fn repeat_da_error(services: &Services, view: &View) {
    let trouble = services.cluster.da_error(view);
    if trouble.is_some() && view.current_leader == Some(services.cluster.id()) {
        broadcast(services, DaReport { trouble, submission: None });
    }
}

pub(crate) fn broadcast(services: &Services, report: DaReport) {
    receive(services, services.cluster.id(), &report);
    let notice = question::da_report(report);
    for member in services.cluster.others() {
        let Some(slot) = services.load.da_reports.take() else { return };
        services.cluster.notify(member, &notice, move |_| drop(slot));
    }
}

/// Forwards a member's report to the local recipients. The report is dropped if a recipient is busy.
pub(crate) fn receive(services: &Services, by: MemberId, report: &DaReport) {
    services.cluster.set_da_error(by, report.trouble.clone());
    for link in &services.links.da_reports {
        let _ = link.try_send(DaReported { by, report: report.clone() });
    }
}
