//! The source of the history that this node serves to other members.

use actix::Recipient;
use baton_messages::history::{GetHistoryView, ReadHistory};

/// The ports of this node's history actor.
#[derive(Clone, Debug)]
pub struct ServedHistory {
    pub read: Recipient<ReadHistory>,
    pub view: Recipient<GetHistoryView>,
}
