use std::cell::RefCell;
use std::future::{pending, ready};

use baton_ports::key::Urgency::{self, Background, Header};
use futures::FutureExt;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::assert_fails;
use crate::lanes::{BACKGROUND_IN_FLIGHT, Lanes, MAX_REQUESTS};
use crate::{Error, Limits};

fn lanes(max_retries: u32) -> Lanes {
    Lanes::new(Limits { max_retries, ..Limits::default() })
}

/// Returns the start of each attempt in milliseconds, for a service that always replies with `result`.
async fn attempts(lanes: &Lanes, urgency: Urgency, result: Result<(), Error>) -> Vec<u128> {
    let (start, times) = (Instant::now(), RefCell::new(Vec::new()));
    let attempt = || {
        times.borrow_mut().push(start.elapsed().as_millis());
        ready(result.clone())
    };
    assert_eq!(lanes.run(urgency, attempt).await, result);
    times.into_inner()
}

#[tokio::test(start_paused = true)]
async fn only_transient_failures_are_retried_with_backoff() {
    let times = attempts(&lanes(8), Header, Err(Error::Unavailable("down".into()))).await;
    assert_eq!(times, [0, 100, 300, 700, 1500, 3100, 6300, 11_300, 16_300]);
    for permanent in [Error::Refused, Error::Settings] {
        assert_eq!(attempts(&lanes(8), Header, Err(permanent("no".into()))).await, [0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_service_gets_four_attempts_of_ten_seconds() {
    let start = Instant::now();
    let result: Result<(), _> = Lanes::new(Limits::default()).run(Header, pending).await;
    assert_fails(result, Error::Unavailable, "no reply within 10s");
    assert_eq!(start.elapsed().as_millis(), 40_700);
}

#[tokio::test(start_paused = true)]
async fn a_full_background_lane_does_not_delay_a_header() {
    let (lanes, started) = (lanes(0), RefCell::new(0));
    let hang = || {
        *started.borrow_mut() += 1;
        pending::<Result<(), Error>>()
    };
    let mut hung: Vec<_> =
        (0..MAX_REQUESTS).map(|_| Box::pin(unconstrained(lanes.run(Background, hang)))).collect();
    assert!(hung.iter_mut().all(|request| request.now_or_never().is_none()));
    assert_eq!(*started.borrow(), BACKGROUND_IN_FLIGHT);

    assert_fails(
        lanes.run(Background, hang).now_or_never().unwrap(),
        Error::Unavailable,
        "too many requests",
    );
    assert_eq!(attempts(&lanes, Header, Ok(())).await, [0]);
    drop(hung);
    assert_eq!(attempts(&lanes, Background, Ok(())).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn throttling_pauses_only_the_background_lane() {
    let (lanes, throttled) = (lanes(0), || Err(Error::Throttled("quota".into())));
    for _ in 0..2 {
        assert_eq!(attempts(&lanes, Header, throttled()).await, [0]);
        assert_eq!(attempts(&lanes, Header, throttled()).await, [0]);
        assert_eq!(attempts(&lanes, Background, throttled()).await, [200]);
        assert_eq!(attempts(&lanes, Background, Ok(())).await, [400]);
        assert_eq!(attempts(&lanes, Background, Ok(())).await, [0]);
    }
}
