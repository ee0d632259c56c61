//! Tests the DA actor's term check, timeouts and concurrency limits.

use std::cell::{Cell, RefCell};

use async_trait::async_trait;
use baton_messages::da::{Namespace, TryPosting};
use baton_messages::types::{StateRoot, Timestamp, Tx};
use baton_ports::da::funds::Budget;
use baton_ports::da_cost::Pricing;
use baton_storage::Completion;
use bytes::Bytes;
use tokio::sync::Notify;
use tokio::task::LocalSet;

use super::*;
use crate::test_chain::TestChain;

/// A DA layer whose submissions block until the test notifies `gate`.
#[derive(Default)]
struct Slow {
    gate: Notify,
    submitted: RefCell<Vec<Vec<Blob>>>,
    requested: RefCell<Vec<Namespace>>,
    waiting: Cell<usize>,
    funds_utia: Option<u64>,
}

#[async_trait(?Send)]
impl DaLayer for Slow {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.waiting.set(self.waiting.get() + 1);
        self.gate.notified().await;
        self.submitted.borrow_mut().push(blobs.to_vec());
        Ok(DaHeight(self.submitted.borrow().len() as u64))
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.requested.borrow_mut().extend(namespaces);
        Err(DaError::FromTheFuture(height.to_string()))
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        Ok(DaHead { height: DaHeight(3), time: Timestamp(4) })
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        Ok(DaHead { height, time: Timestamp(4) })
    }

    async fn budget(&self) -> Option<Budget> {
        self.funds_utia.map(|utia| Budget { utia, pricing: Pricing::default() })
    }
}

fn submit(term: u64) -> SubmitBlobs {
    let blob = Blob { namespace: Namespace([0; 29]), data: Bytes::from_static(b"blob") };
    SubmitBlobs { grant: Grant { term: Term(term) }, blobs: vec![blob] }
}

fn config() -> Config {
    Config { submits_in_flight: 2, reads_in_flight: 1, ..Config::default() }
}

#[tokio::test(start_paused = true)]
async fn an_older_grant_is_refused_once_a_newer_one_was_seen() {
    LocalSet::new()
        .run_until(async {
            let layer = Rc::new(Slow::default());
            let metrics = Metrics::default();
            let da = Da::new(layer.clone(), config(), metrics.clone(), None).start();
            for _ in 0..2 {
                layer.gate.notify_one();
                assert!(da.send(submit(5)).await.unwrap().is_ok());
            }
            assert_eq!(da.send(submit(4)).await.unwrap(), Err(DaError::StaleGrant(4)));
            layer.gate.notify_one();
            assert_eq!(da.send(submit(6)).await.unwrap(), Ok(DaHeight(3)));
            assert_eq!(da.send(submit(5)).await.unwrap(), Err(DaError::StaleGrant(5)));
            assert_eq!(layer.submitted.borrow().len(), 3);
            let labels = FailureLabels { request: "submit", reason: "stale_grant" };
            assert_eq!(metrics.failures.get_or_create(&labels).get(), 2);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_request_without_a_reply_times_out_and_frees_its_slot() {
    LocalSet::new()
        .run_until(async {
            let layer = Rc::new(Slow::default());
            let metrics = Metrics::default();
            let da = Da::new(layer.clone(), config(), metrics.clone(), None).start();
            let started = Instant::now();
            let (first, second) = tokio::join!(da.send(submit(1)), da.send(submit(1)));
            assert!(matches!(first.unwrap(), Err(DaError::Unavailable(_))));
            assert!(matches!(second.unwrap(), Err(DaError::Unavailable(_))));
            assert_eq!(started.elapsed().as_secs(), 60);
            let labels = RequestLabels { request: "submit" };
            assert_eq!(metrics.in_flight.get_or_create(&labels).get(), 0);
            layer.gate.notify_one();
            assert!(da.send(submit(1)).await.unwrap().is_ok());
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_read_names_each_namespace_once() {
    LocalSet::new()
        .run_until(async {
            let (layer, [one, two]) = (Rc::new(Slow::default()), ["one", "two"].map(Namespace::of));
            let da = Da::new(layer.clone(), config(), Metrics::default(), None).start();
            let read = GetBlobs { height: DaHeight(9), namespaces: vec![two, one, two] };
            da.send(read).await.unwrap().unwrap_err();
            assert_eq!(layer.requested.take(), [two, one]);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn submissions_over_the_limit_are_refused_but_reads_are_not() {
    LocalSet::new()
        .run_until(async {
            let layer = Rc::new(Slow::default());
            let metrics = Metrics::default();
            let da = Da::new(layer.clone(), config(), metrics.clone(), None).start();
            let given_up = da.send(submit(1)).timeout(Duration::from_secs(1)).await;
            assert!(given_up.is_err(), "the caller stops waiting, the request goes on");
            let second = tokio::task::spawn_local(da.send(submit(1)));
            let third = da.send(submit(1)).await.unwrap();
            assert!(matches!(third, Err(DaError::NotSent(_))), "{third:?}");
            let labels = RequestLabels { request: "submit" };
            assert_eq!(metrics.in_flight.get_or_create(&labels).get(), 2);
            assert_eq!(da.send(GetDaHead).await.unwrap().unwrap().height, DaHeight(3));
            let future = GetBlobs { height: DaHeight(9), namespaces: vec![] };
            assert_eq!(da.send(future).await.unwrap(), Err(DaError::FromTheFuture("9".into())));
            assert_eq!(layer.waiting.get(), 2);
            layer.gate.notify_waiters();
            assert!(second.await.unwrap().unwrap().is_ok());
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_trial_needs_the_funds_for_the_waiting_blocks_too() {
    let chain = TestChain::new(Completion::Inline);
    chain.commit(&StateRoot::default(), vec![]);
    chain.commit(&StateRoot::default(), vec![Tx(vec![7; 48_000].into())]);
    // The trial costs 320 utia, the two headers 339, and the data about 1 960.
    for (funds_utia, expected) in [
        (None, DaTrial::Included),
        (Some(400), DaTrial::Failed),
        (Some(2_500), DaTrial::Failed),
        (Some(2_700), DaTrial::Included),
    ] {
        let layer = Rc::new(Slow { funds_utia, ..Slow::default() });
        layer.gate.notify_one();
        let trial = async {
            let da = Da::new(layer.clone(), config(), Metrics::default(), None);
            let da = Da { backlog: Some(chain.store.reader()), ..da }.start();
            assert_eq!(da.send(TryPosting).await.unwrap(), DaTrial::Running);
            tokio::time::sleep(Duration::from_secs(1)).await;
            da.send(TryPosting).await.unwrap()
        };
        assert_eq!(LocalSet::new().run_until(trial).await, expected, "{funds_utia:?}");
        assert_eq!(layer.submitted.borrow().len(), usize::from(expected == DaTrial::Included));
    }
}
