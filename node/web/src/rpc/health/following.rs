//! Readiness and status of a node that follows the chain without being a cluster member.

use std::time::Duration;

use baton_messages::follow::FollowView;
use baton_messages::status::NodeStatus;
use baton_messages::types::Timestamp;
use baton_ports::health::CAUGHT_UP_DA_LAG;

use super::reason::Unready;
use crate::public_status::{CatchUp, Follow};

/// Returns the reasons why the node is not ready. The list is empty if it is ready.
///
/// The node is ready if it executes blocks and its tip is recent, or confirmed as the chain's last block. The tip must also be at most `max_behind`
/// blocks below the highest known header.
pub(super) fn unready(status: &NodeStatus, follow: &FollowView, now: Timestamp) -> Vec<Unready> {
    let mut reasons = vec![];
    match &follow.observer {
        None => reasons.push(Unready::NoReply("the observer")),
        Some(observer) => {
            reasons.extend(observer.reasons.iter().cloned().map(Unready::Following));
            reasons.extend(not_producing(follow, &observer.waits));
            if let (Some(trouble), "da") = (&observer.da_trouble, follow.mode) {
                reasons.push(Unready::Da(trouble.clone()));
            }
        }
    }
    let Some(sync) = &follow.sync else {
        reasons.push(Unready::NoReply("the follower"));
        return reasons;
    };
    let (tip, highest) = (status.tip.height, sync.highest);
    if highest.0.saturating_sub(tip.0) > follow.max_behind {
        reasons.push(Unready::Behind { tip, highest });
    }
    if let (Some(left), "da") = (sync.catch_up, follow.mode)
        && left.da_left > CAUGHT_UP_DA_LAG
    {
        reasons.push(Unready::DaUnread(left.da_left));
    }
    let age = Duration::from_nanos(now.0.saturating_sub(status.tip.time.0));
    let limit = Duration::from_secs(follow.readiness_window);
    if status.tip.height.0 > 0 && !limit.is_zero() && age > limit && !follow.is_tip_confirmed() {
        reasons.push(Unready::Old(Duration::from_secs(age.as_secs())));
    }
    reasons
}

/// Builds the `follow` section of `/status`.
pub(super) fn status(follow: &FollowView) -> Follow {
    let (observer, sync) = (follow.observer.as_ref(), follow.sync.as_ref());
    let read = sync.and_then(|sync| sync.read);
    Follow {
        mode: follow.mode.to_owned(),
        executed: executed(follow),
        reasons: observer.map(|observer| observer.reasons.clone()),
        waits: observer.map(|observer| observer.waits.clone()),
        da_trouble: observer.and_then(|observer| observer.da_trouble.clone()),
        forward_trouble: None,
        fork: observer.and_then(|observer| observer.fork.clone()),
        highest: sync.map(|sync| sync.highest),
        pending: sync.map(|sync| sync.pending),
        pending_bytes: sync.map(|sync| sync.pending_bytes),
        evidence: sync.map(|sync| sync.evidence),
        da_next: read.map(|read| read.next),
        da_head: read.map(|read| read.head),
        catch_up: sync.and_then(|sync| sync.catch_up).map(|left| CatchUp {
            blocks_left: left.blocks_left,
            da_left: left.da_left,
            blocks_per_second: thousandths(left.milliblocks_per_second),
            seconds_left: left.seconds_left,
        }),
    }
}

/// Returns the reasons why a restored sequencer is not producing yet.
///
/// A sequencer that is being restored first follows the chain in `catch-up` mode. In all other modes, the
/// list is empty.
fn not_producing(follow: &FollowView, waits: &[String]) -> Vec<Unready> {
    match (follow.mode, waits) {
        ("catch-up", []) => vec![Unready::CatchingUp("looking for the newest block of the chain".to_owned())],
        ("catch-up", waits) => waits.iter().cloned().map(Unready::CatchingUp).collect(),
        _ => vec![],
    }
}

/// Returns the executed height, or `None` on a light node, which has no engine.
pub(super) fn executed(follow: &FollowView) -> Option<u64> {
    let observer = follow.observer.as_ref().filter(|_| follow.mode != "light");
    observer.map(|observer| observer.executed.0)
}

fn thousandths(number: u64) -> f64 {
    u32::try_from(number).map_or(f64::from(u32::MAX), f64::from) / 1000.0
}

#[cfg(test)]
mod tests {
    use baton_messages::follow::{CatchUpView, ObserverView, SyncView};
    use baton_messages::types::{Height, Tip};

    use super::*;

    const NOW: Timestamp = Timestamp(100_000_000_000);

    fn follow() -> FollowView {
        FollowView {
            mode: "da",
            observer: Some(ObserverView { executed: Height(7), ..ObserverView::default() }),
            sync: Some(SyncView { highest: Height(9), ..SyncView::default() }),
            max_behind: 3,
            readiness_window: 10,
        }
    }

    fn reasons(follow: &FollowView) -> Vec<Unready> {
        let tip = Tip { height: Height(7), time: Timestamp(NOW.0 - 9_000_000_000), ..Tip::default() };
        let status = NodeStatus { tip, ..NodeStatus::default() };
        unready(&status, follow, NOW)
    }

    #[test]
    fn a_node_near_the_newest_header_is_ready() {
        assert_eq!(reasons(&follow()), []);
    }

    #[test]
    fn a_node_that_lags_or_whose_chain_stands_still_says_so() {
        let lags = FollowView { max_behind: 1, ..follow() };
        assert_eq!(reasons(&lags), [Unready::Behind { tip: Height(7), highest: Height(9) }]);
        let stands = FollowView { readiness_window: 8, ..follow() };
        assert_eq!(reasons(&stands), [Unready::Old(Duration::from_secs(9))]);
        assert_eq!(reasons(&FollowView { readiness_window: 0, ..follow() }), []);
    }

    #[test]
    fn an_old_block_is_enough_while_a_source_confirms_that_it_is_the_last() {
        for (seconds, expected) in [(8, vec![]), (9, vec![Unready::Old(Duration::from_secs(9))])] {
            let confirmed_ago = Some(Duration::from_secs(seconds));
            let sync = Some(SyncView { highest: Height(7), confirmed_ago, ..SyncView::default() });
            assert_eq!(reasons(&FollowView { sync, readiness_window: 8, ..follow() }), expected);
        }
    }

    #[test]
    fn a_node_with_many_unread_da_blocks_is_not_ready() {
        let unread = |da_left| {
            let catch_up = Some(CatchUpView { da_left, ..CatchUpView::default() });
            let sync = Some(SyncView { highest: Height(9), catch_up, ..SyncView::default() });
            FollowView { sync, readiness_window: 0, ..follow() }
        };
        assert_eq!(reasons(&unread(1_000)), [Unready::DaUnread(1_000)]);
        assert_eq!(reasons(&unread(2)), []);
        assert_eq!(reasons(&FollowView { mode: "full", ..unread(1_000) }), [], "peers tell it how far it is");
    }

    #[test]
    fn da_trouble_affects_da_only_nodes_and_a_fork_affects_all() {
        let mut trouble = follow();
        trouble.observer =
            Some(ObserverView { da_trouble: Some("away".to_owned()), ..ObserverView::default() });
        assert_eq!(reasons(&trouble), [Unready::Da("away".to_owned())]);
        trouble.mode = "full";
        assert_eq!(reasons(&trouble), []);
        let mut fork = follow();
        fork.observer =
            Some(ObserverView { reasons: vec!["two chains".to_owned()], ..ObserverView::default() });
        assert_eq!(reasons(&fork), [Unready::Following("two chains".to_owned())]);
    }

    #[test]
    fn a_sequencer_in_catch_up_is_not_ready_and_reports_the_reason() {
        let mut catches_up = FollowView { mode: "catch-up", ..follow() };
        assert!(matches!(&reasons(&catches_up)[..], [Unready::CatchingUp(_)]), "also before it has looked");
        let waits = vec!["a peer is ahead".to_owned()];
        catches_up.observer = Some(ObserverView { waits, ..ObserverView::default() });
        assert_eq!(reasons(&catches_up), [Unready::CatchingUp("a peer is ahead".to_owned())]);
    }

    #[test]
    fn a_full_node_reports_actors_that_do_not_reply() {
        let silent = FollowView { observer: None, sync: None, ..follow() };
        assert_eq!(reasons(&silent), [Unready::NoReply("the observer"), Unready::NoReply("the follower")]);
    }
}
