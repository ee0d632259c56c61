//! Tests of large calls on slow and dead connections.

use super::*;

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
