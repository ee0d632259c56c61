//! Broadcasts this member's DA submission reports, so that every member can display them.
//!
//! A member whose version does not support reports denies them, and does not display other members'
//! submissions.

use actix::{AsyncContext, Context, Handler, WrapFuture};
use baton_messages::report::DaReport;

use crate::members::shared::View;
use crate::members::transport::Class;
use crate::members::wire::Request;
use crate::raft::Raft;

impl Raft {
    /// On the leader, reports a lasting DA problem again, for members that have restarted or lost the report.
    pub(crate) fn repeat_da_trouble(&mut self, view: &View, ctx: &mut Context<Self>) {
        let trouble = self.shared.da_trouble(view);
        if trouble.is_some() && view.current_leader == Some(self.shared.id()) {
            self.handle(DaReport { trouble, submission: None }, ctx);
        }
    }
}

impl Handler<DaReport> for Raft {
    type Result = ();

    fn handle(&mut self, report: DaReport, ctx: &mut Context<Self>) {
        let own = self.shared.id();
        self.shared.reported(own, report.clone());
        let Some(view) = self.shared.view() else { return };
        let request = Request::Report(report);
        for (_, member) in view.membership_config.membership().nodes().filter(|(id, _)| **id != own) {
            let Ok(permit) = self.shared.reporting.clone().try_acquire_owned() else { return };
            let (shared, member, request) = (self.shared.clone(), member.clone(), request.clone());
            let sent = async move {
                let _permit = permit;
                let _ =
                    shared.send_request(member, Class::Bulk, &request, shared.times.request_timeout).await;
            };
            ctx.spawn(sent.into_actor(self));
        }
    }
}
