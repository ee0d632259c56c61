//! Tests of large calls on slow and dead connections.

use super::*;
use crate::cluster::breakage::SLOW_HANDSHAKE;
use crate::cluster::inquiry::Inquirer;
use crate::inquiry::InquiryError;

const TIMEOUT: Duration = Duration::from_millis(250);

#[tokio::test(start_paused = true)]
async fn a_moving_transfer_and_the_calls_behind_it_do_not_time_out() {
    let wires = Wires::new();
    wires.set_rate(200_000);
    let (one, two) = two(&wires).await;
    let (body, began) = (vec![0; 8 << 20], Instant::now());
    let (large, small) = tokio::join!(
        one.call_within(&two.member, Class::Bulk, &body, TIMEOUT),
        one.call_within(&two.member, Class::Bulk, b"x", TIMEOUT),
    );
    assert_eq!((large.map(drop), small.map(drop)), (Ok(()), Ok(())));
    assert!(began.elapsed() > Limits::default().stall * 2);
    assert_eq!(wires.dials(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_that_stops_times_out() {
    let wires = Wires::new();
    wires.set_rate(200_000);
    let (one, two) = two(&wires).await;
    let call = one.cluster.call(two.member.clone(), Class::Append, vec![0; 4 << 20].into(), TIMEOUT);
    let call = tokio::spawn(call);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!call.is_finished());
    wires.cut();
    let ended = tokio::time::timeout(Duration::from_secs(2), call).await;
    assert_eq!(ended.unwrap().unwrap(), Err(CallError::TimedOut(TIMEOUT)));
}

#[tokio::test(start_paused = true)]
async fn large_retries_do_not_keep_a_dead_connection_open() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    one.call(&two.member, Class::Append, b"x").await.unwrap();
    wires.discard();
    let (body, began) = (vec![0; 100_000], Instant::now());
    while one.call_within(&two.member, Class::Append, &body, TIMEOUT).await.is_err() {
        assert!(began.elapsed() < Duration::from_secs(5));
    }
    assert_eq!(wires.dials(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_thin_link_is_named_whichever_side_gives_up() {
    let (home, authority) = (tempfile::tempdir().unwrap(), authority());
    let spec = |number: u8| {
        let name = format!("n{number}");
        certify(&authority, &name, &home.path().join(&name), 100);
        Spec::new(number).certified(&home.path().join(&name))
    };
    let wires = Wires::new();
    // The first message of a handshake arrives after the accepting node has closed the connection.
    wires.set_rate(50);
    let one = spec(1).start(&wires).await;
    let patient = spec(3).with(|config| config.limits.handshake = Duration::from_secs(60));
    for caller in [spec(2), patient] {
        let caller = caller.start(&wires).await;
        let failed = caller.call_within(&one.member, Class::Urgent, b"x", Duration::from_secs(90)).await;
        let Err(CallError::Unreachable(reason)) = &failed else { panic!("{failed:?}") };
        assert!(reason.ends_with(SLOW_HANDSHAKE), "{reason}");
    }

    // The periodic test of connections, whose result the status shows.
    let world = World::new(Arc::new(ManualClock::default()), 4);
    let inquirer = Inquirer::new(&spec(4).config.security, "n4", &world).unwrap();
    let failed = inquirer.connect_over(&wires.host("127.0.0.4:100"), &one.member.address).await;
    assert!(
        matches!(&failed, Err(InquiryError::Unreachable(reason)) if reason == SLOW_HANDSHAKE),
        "{failed:?}"
    );
}
