//! The admin socket's reply while a restored sequencer catches up. Such a node has no cluster yet.

use actix::Recipient;
use baton_messages::status::{GetNodeStatus, NodeStatus};

use crate::admin::answer::{Timeouts, ask};
use crate::admin::protocol::{Kind, Refusal};

/// Returns the refusal for any command, with the node's progress.
pub(super) async fn refusal(board: &Recipient<GetNodeStatus>) -> Refusal {
    match ask("the status board", board, GetNodeStatus, Timeouts::default().look).await {
        Ok(status) => Refusal::new(Kind::Unavailable, progress(&status)),
        Err(refusal) => refusal,
    }
}

fn progress(status: &NodeStatus) -> String {
    let (tip, follow) = (status.tip.height, status.follow.as_ref());
    let mut text = format!("this node is restoring the chain, and has block {tip}");
    if let Some(sync) = follow.and_then(|follow| follow.sync.as_ref()) {
        text += &format!(" of {} known so far", sync.highest.max(tip));
    }
    let observer = follow.and_then(|follow| follow.observer.as_ref());
    if let Some(observer) = observer.filter(|observer| !observer.waits.is_empty()) {
        text += &format!(". It does not produce yet: {}", observer.waits.join("; "));
    }
    text
}
