//! Tests of beacons, and of the silence that the receiver reports.

use tokio::time::sleep;

use super::*;

const LIMIT: Duration = Duration::from_millis(250);

fn silent_for<N: Net>(sender: &Node<N>, receiver: &Node<N>) -> Option<Duration> {
    receiver.cluster.silence(sender.member.storage).map(|silence| silence.since.elapsed())
}

#[tokio::test(start_paused = true)]
async fn beacons_need_no_handler_and_keep_one_connection() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    two.cluster.serve(Some(Arc::new(|_, _, _| panic!("a beacon has reached the handler"))));
    for _ in 0..200 {
        one.cluster.send_beacons(vec![two.member.clone()], LIMIT);
        sleep(Duration::from_millis(137)).await;
        assert!(silent_for(&one, &two).unwrap() < LIMIT / 4);
    }
    assert!(two.cluster.silence(one.member.storage).unwrap().limit.abs_diff(LIMIT).as_millis() <= 1);
    assert_eq!(wires.dials(), 1);
    assert_eq!(frame::BEACON, b"\xffbeacon", "the bytes are part of the protocol");
}

#[tokio::test(start_paused = true)]
async fn a_cut_is_silence_until_the_beacons_reconnect() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    one.cluster.send_beacons(vec![two.member.clone()], LIMIT);
    sleep(LIMIT).await;
    wires.cut();
    sleep(LIMIT * 2).await;
    assert!(silent_for(&one, &two) > Some(LIMIT));
    wires.heal();
    until("beacons arrive again", || silent_for(&one, &two).is_some_and(|time| time < LIMIT)).await;
}

#[tokio::test(start_paused = true)]
async fn any_data_ends_a_silence() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    one.cluster.send_beacons(vec![two.member.clone()], LIMIT);
    sleep(LIMIT).await;
    wires.discard();
    sleep(LIMIT / 2).await;
    two.call(&one.member, Class::Bulk, b"x").await.unwrap();
    assert_eq!(silent_for(&one, &two), Some(Duration::ZERO));
    sleep(LIMIT).await;
    two.call(&one.member, Class::Bulk, b"x").await.unwrap();
    assert_eq!(silent_for(&one, &two), None, "data continues without beacons");
}

#[tokio::test(start_paused = true)]
async fn a_node_without_beacons_is_never_silent() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    one.call(&two.member, Class::Urgent, b"x").await.unwrap();
    assert_eq!(silent_for(&one, &two), None);
    one.cluster.send_beacons(vec![two.member.clone()], LIMIT);
    until("a beacon arrives", || silent_for(&one, &two).is_some()).await;
    one.cluster.send_beacons(vec![], LIMIT);
    until("the beacons end", || silent_for(&one, &two).is_none()).await;
}

/// In another class, a beacon reaches the handler, as it does in a release without beacons.
#[tokio::test(start_paused = true)]
async fn a_member_that_denies_beacons_receives_few() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    let denials = Arc::new(AtomicU64::new(0));
    let counted = denials.clone();
    two.cluster.serve(Some(Arc::new(move |_, _, _| {
        counted.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(Err("malformed".to_owned())))
    })));
    let link = Link::start(&one.cluster.shared, &Handle::current(), two.member.clone(), Class::Bulk);
    tokio::spawn(crate::cluster::beacons::repeat(link, LIMIT));
    sleep(Duration::from_secs(25)).await;
    assert_eq!(denials.load(Ordering::Relaxed), 3);
}

#[test]
fn beacons_continue_while_the_senders_runtime_is_blocked() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let blocked = runtime();
    let one = blocked.block_on(Spec::new(1).start_on_tcp());
    runtime().block_on(async {
        let two = Spec::new(2).start_on_tcp().await;
        one.cluster.send_beacons_on(Handle::current());
        one.cluster.send_beacons(vec![two.member.clone()], LIMIT);
        let later = Instant::now() + LIMIT;
        let has_arrived =
            || two.cluster.silence(one.member.storage).is_some_and(|silence| silence.since > later);
        until("beacons keep arriving", has_arrived).await;
    });
}
