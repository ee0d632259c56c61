//! Deprecated items keep working at their original paths.

#![allow(deprecated, reason = "the subject of these tests")]

use baton::actors::consensus::raft::transport::CallError;
use baton::admin::answer::Peer;
use baton::messages::control::Principal;

#[test]
fn a_peer_is_a_local_principal() {
    assert_eq!(Principal::from(Peer { uid: 1, pid: Some(2) }), Principal::Local { uid: 1, pid: Some(2) });
}

#[test]
fn an_outlived_disk_is_recognised_in_both_forms() {
    let text = format!("n2 refuses this node, {}", CallError::OUTLIVED);
    assert!(CallError::Outlived(String::new()).is_outlived());
    assert!(CallError::Refused(text.clone()).is_outlived());
    assert!(!CallError::Refused("another chain".to_owned()).is_outlived());
    assert!(!CallError::Denied(text).is_outlived());
}
