//! Tests that subscriptions end on a node that has stopped following, and only there.

use std::time::Duration;

use baton_messages::follow::{FollowView, SyncView};
use baton_messages::raft::RaftView;
use baton_messages::status::{GetNodeStatus, NodeStatus};

use super::limits::request;
use super::relaying::scripted;
use super::sockets::{connect, receive, send};
use super::*;

/// Returns after how many tens of seconds the connection of a subscriber at block 0 is closed.
async fn closed_after(status: NodeStatus, member_height: Option<u64>, kind: &str) -> Option<u64> {
    let (node, member) = (Node::at(0), member_height.map(Node::at));
    let members = member.iter().map(|member| Box::new(LocalMember(member.reads())) as Box<dyn Member>);
    let server = Server::Embedded(node.api(Submission::Forward(Forward::new(members.collect()))));
    let (mut socket, _served) = connect(&server).await;
    send(&mut socket, request("eth_subscribe", json!([kind]))).await;
    assert!(receive(&mut socket).await.unwrap()["result"].is_string());
    let ((board, mut requests), began) = (scripted::<GetNodeStatus>(), tokio::time::Instant::now());
    let tracker = actix::spawn(server.track_stalls(board));
    actix::spawn(async move {
        while let Some((_, reply)) = requests.recv().await {
            let _ = reply.send(status.clone());
        }
    });
    let closed = tokio::time::timeout(Duration::from_secs(100), receive(&mut socket)).await;
    tracker.abort();
    assert!(closed.ok()?.unwrap_err().contains("does not follow"));
    Some((began.elapsed().as_secs() + 5) / 10)
}

#[actix::test]
async fn subscriptions_end_on_a_member_that_is_cut_off_or_stuck() {
    tokio::time::pause();
    for (has_leader, tip, kind, expected) in [
        (true, 0, "newHeads", None),
        (false, 0, "newHeads", Some(1)),
        (false, 0, "newPendingTransactions", Some(1)),
        (true, 1, "logs", Some(1)),
        (false, 0, "syncing", None),
    ] {
        let raft = Some(RaftView { leader: has_leader.then(Default::default), ..RaftView::default() });
        let status =
            NodeStatus { raft, tip: Tip { height: Height(tip), ..Tip::default() }, ..NodeStatus::default() };
        assert_eq!(closed_after(status, None, kind).await, expected, "{has_leader} {tip} {kind}");
    }
}

#[actix::test]
async fn subscriptions_end_on_a_full_node_unless_the_chain_rests() {
    tokio::time::pause();
    for (readiness_window, member, expected) in [
        (15, None, Some(7)),
        (80, None, Some(9)),
        (0, None, None),
        (15, Some(0), None),
        (0, Some(1), Some(7)),
    ] {
        let follow =
            Some(FollowView { readiness_window, sync: Some(SyncView::default()), ..FollowView::default() });
        let status = NodeStatus { follow, ..NodeStatus::default() };
        assert_eq!(closed_after(status, member, "newHeads").await, expected, "{readiness_window} {member:?}");
    }
    let sync = Some(SyncView { confirmed_ago: Some(Duration::from_secs(1)), ..SyncView::default() });
    let follow = Some(FollowView { readiness_window: 15, sync, ..FollowView::default() });
    assert_eq!(closed_after(NodeStatus { follow, ..NodeStatus::default() }, None, "newHeads").await, None);
}
