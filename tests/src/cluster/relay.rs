//! A relay that can hold back Raft's leadership notifications to the supervisor.
//!
//! When the hold ends, only the last notification is delivered.

use actix::{Actor, Context, Handler, Message, Recipient};
use baton_messages::raft::LeadershipChanged;

/// Starts (`true`) or stops (`false`) holding back notifications.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub(super) struct HoldBack(pub(super) bool);

pub(super) struct Relay {
    to: Recipient<LeadershipChanged>,
    late: bool,
    last: Option<LeadershipChanged>,
}

impl Relay {
    pub(super) const fn new(to: Recipient<LeadershipChanged>) -> Self {
        Self { to, late: false, last: None }
    }
}

impl Actor for Relay {
    type Context = Context<Self>;
}

impl Handler<LeadershipChanged> for Relay {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, _: &mut Context<Self>) {
        if self.late {
            self.last = Some(message);
        } else {
            self.to.do_send(message)
        }
    }
}

impl Handler<HoldBack> for Relay {
    type Result = ();

    fn handle(&mut self, message: HoldBack, _: &mut Context<Self>) {
        self.late = message.0;
        if let (false, Some(last)) = (self.late, self.last.take()) {
            self.to.do_send(last);
        }
    }
}
