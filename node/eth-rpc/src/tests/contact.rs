//! Tests that a full node refuses reads of the newest state while it is cut off, and only then.

use std::time::Duration;

use actix::{Message, Recipient};
use baton_messages::follow::{FollowView, ObserverView};
use baton_messages::p2p::{NetView, PeerId, PeerView};
use baton_messages::status::NodeStatus;

use super::limits::{codes, exchange, request};
use super::relaying::scripted;
use super::*;

/// Returns a recipient that always gives the same reply.
fn replying<M: Message<Result: Clone + Send> + Send + 'static>(value: M::Result) -> Recipient<M> {
    let (recipient, mut requests) = scripted::<M>();
    actix::spawn(async move {
        while let Some((_, reply)) = requests.recv().await {
            let _ = reply.send(value.clone());
        }
    });
    recipient
}

fn full_node(mode: &'static str, reaches_da: bool) -> NodeStatus {
    let da_trouble = (!reaches_da).then(|| "connection refused".to_owned());
    let observer = Some(ObserverView { da_trouble, ..ObserverView::default() });
    NodeStatus {
        follow: Some(FollowView { mode, observer, ..FollowView::default() }),
        ..NodeStatus::default()
    }
}

/// Lets a node have this status for some seconds, in which no block arrives.
async fn track(server: &Server, status: NodeStatus, has_peer: bool, seconds: u64) {
    let peer = PeerView {
        id: PeerId("peer".into()),
        addresses: vec![],
        outbound: true,
        serves: true,
        subscribed: true,
        score: 0,
        agent: String::new(),
    };
    let net = NetView { peers: Vec::from_iter(has_peer.then_some(peer)), ..NetView::default() };
    tokio::time::pause();
    let tracker = actix::spawn(server.track_contact(replying(status), Some(replying(net))));
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    tracker.abort();
    tokio::time::resume();
}

fn balance(block: &str) -> Value {
    request("eth_getBalance", json!([Address::ZERO, block]))
}

#[actix::test]
async fn a_cut_off_full_node_refuses_latest_until_it_is_back() {
    let node = Node::at(1);
    let server = Server::Embedded(node.reads());
    let batch = json!([
        balance("latest"),
        request("eth_blockNumber", json!([])),
        balance("0x1"),
        balance("finalized"),
        request("eth_chainId", json!([])),
    ]);
    track(&server, full_node("full", false), false, 20).await;
    assert_eq!(codes(&exchange(&server, 1, &batch).await), [-32002, -32002, 0, 0, 0]);
    track(&server, full_node("full", true), false, 2).await;
    assert_eq!(codes(&exchange(&server, 1, &batch).await), [0; 5]);
}

#[actix::test]
async fn an_idle_chain_with_one_source_is_not_cut_off() {
    let node = Node::at(1);
    for (status, has_peer, seconds, code) in [
        (full_node("full", true), false, 100, 0),
        (full_node("full", false), true, 100, 0),
        (full_node("full", false), false, 10, 0),
        (full_node("p2p", true), false, 20, -32002),
        (NodeStatus::default(), false, 100, 0),
    ] {
        let (server, case) = (Server::Embedded(node.reads()), format!("{:?} {has_peer}", status.follow));
        track(&server, status, has_peer, seconds).await;
        assert_eq!(codes(&exchange(&server, 1, json!([balance("latest")])).await), [code], "{case}");
    }
}
