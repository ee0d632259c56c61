//! Tests the DA retriever with slow connections, with a DA layer that is reset, and with floods of hints. A
//! hint is the DA height at which, according to a peer, a block can be found.

use actix::{Handler, ResponseFuture};
use baton_actors::following::da_retriever::{self, DaRetriever};
use baton_messages::da::{AwaitDaBlock, Blob, DaError, DaHead, GetBlobs, GetDaHead, GetDaHeader, Namespace};
use baton_messages::follow::{DaHint, DaPruned, Offer, RetrievalChanged, Taken};

use super::*;

/// A DA node that takes 50 ms for each reply.
#[derive(Clone, Default)]
struct SlowDa {
    /// Number of requests in flight.
    open: Rc<Cell<usize>>,
    /// Highest value of `open` since the test last reset this field.
    most: Rc<Cell<usize>>,
    /// Whether concurrent requests time out, as on a connection with little bandwidth.
    narrow: bool,
    /// Size of each DA block, in bytes.
    bytes: usize,
}

impl Actor for SlowDa {
    type Context = Context<Self>;
}

impl Handler<GetBlobs> for SlowDa {
    type Result = ResponseFuture<Result<Vec<Blob>, DaError>>;

    fn handle(&mut self, request: GetBlobs, _: &mut Context<Self>) -> Self::Result {
        let Self { open, most, narrow, bytes } = self.clone();
        let before = open.replace(open.get() + 1);
        most.set(most.get().max(before + 1));
        Box::pin(async move {
            pass(50).await;
            let alone = before == 0 && open.get() == 1;
            open.set(open.get() - 1);
            if narrow && !alone {
                return Err(DaError::Unavailable("no answer in time".to_owned()));
            }
            Ok(vec![Blob { namespace: request.namespaces[0], data: vec![7; bytes].into() }])
        })
    }
}

/// A syncer that delays each reply by the given time.
struct SlowSyncer(Duration, Recipient<Offer>);

impl Actor for SlowSyncer {
    type Context = Context<Self>;
}

impl Handler<Offer> for SlowSyncer {
    type Result = ResponseFuture<Taken>;

    fn handle(&mut self, offer: Offer, _: &mut Context<Self>) -> Self::Result {
        let (busy, taken) = (self.0, self.1.send(offer));
        Box::pin(async move {
            tokio::time::sleep(busy).await;
            taken.await.expect("a probe answers")
        })
    }
}

struct Rig {
    retriever: Addr<DaRetriever>,
    offered: Probe<Offer>,
    state: Probe<RetrievalChanged>,
}

impl Rig {
    fn start(line: SlowDa) -> Self {
        Self::before(Duration::ZERO, line)
    }

    /// Starts a retriever whose syncer takes `busy` to handle each offer.
    fn before(busy: Duration, line: SlowDa) -> Self {
        let (offer, offered) = probe(|_: &Offer| Taken::default());
        let offer = SlowSyncer(busy, offer).start().recipient();
        let (state_link, state) = probe(|_: &RetrievalChanged| ());
        let links = da_retriever::Links {
            get: line.start().recipient(),
            head: probe(|_: &GetDaHead| Ok(DaHead { height: DaHeight(100_000), ..Default::default() })).0,
            header: probe(|_: &GetDaHeader| panic!("DA has pruned nothing")).0,
            pruned: probe(|_: &DaPruned| panic!("DA has pruned nothing")).0,
            announced: probe(|_: &AwaitDaBlock| Err(DaError::Other("nothing".to_owned()))).0,
            offer,
            state: state_link,
        };
        let config = da_retriever::Config {
            chain_id: "chain".to_owned(),
            proposer: Bytes::new(),
            header_namespace: Namespace::of("headers"),
            data_namespace: Namespace::of("headers"),
            from: DaHeight(1),
            max_blob: 1 << 20,
            in_flight: 16,
            together: 64,
            da_block_time: Duration::from_secs(1),
            reply_within: REPLY,
            taken_within: REPLY,
        };
        let retriever =
            DaRetriever::new(config, links, da_retriever::Metrics::default(), da_retriever::Start::default())
                .start();
        Self { retriever, offered, state }
    }

    /// Returns the next DA height that the retriever will read in its in-order scan of DA.
    fn next(&self) -> u64 {
        let read = self.offered.take().into_iter().filter_map(|offer| offer.read);
        read.map(|read| read.next.0).max().unwrap_or_default()
    }
}

#[test]
fn hints_without_end_do_not_keep_it_from_reading_in_order() {
    sim_run(1, || async {
        let rig = Rig::start(SlowDa::default());
        for height in 0..1_000 {
            rig.retriever.do_send(DaHint(DaHeight(50_000 + height)));
            pass(20).await;
        }
        assert!(rig.next() > 1_000, "H8");
    });
}

#[test]
fn the_scan_advances_even_if_concurrent_requests_time_out() {
    sim_run(1, || async {
        let rig = Rig::start(SlowDa { narrow: true, ..SlowDa::default() });
        pass(60_000).await;
        assert!(rig.next() > 200);
    });
}

#[test]
fn a_busy_syncer_is_not_reported_as_a_da_failure() {
    sim_run(1, || async {
        let rig = Rig::before(REPLY * 2, SlowDa::default());
        pass(60_000).await;
        assert!(rig.offered.take().len() > 3, "it gets the same blocks again");
        assert!(rig.state.take().iter().all(|state| state.trouble.is_none()));
    });
}

#[test]
fn of_large_da_blocks_it_reads_one_at_a_time() {
    sim_run(1, || async {
        let line = SlowDa { bytes: 9 << 20, ..SlowDa::default() };
        let rig = Rig::start(line.clone());
        pass(200).await;
        line.most.set(0);
        pass(1_000).await;
        assert_eq!(line.most.get(), 1);
        assert!(rig.next() > 10);
    });
}

/// A DA layer with at most one header per DA block.
#[derive(Clone, Default)]
struct HeaderDa(Rc<RefCell<Vec<Option<Blob>>>>);

impl HeaderDa {
    /// Appends one DA block per height, containing the signed header of that height.
    fn post(&self, stage: &Stage, heights: std::ops::RangeInclusive<u64>) {
        for height in heights {
            let signed = stage.reader().signed_header(Height(height), &stage.signer()).expect("readable");
            let data = signed.expect("signed").encode().into();
            self.0.borrow_mut().push(Some(Blob { namespace: Namespace::of("headers"), data }));
        }
    }
}

#[test]
fn a_reset_da_layer_is_read_again_from_the_start() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(30);
        (1..=30).for_each(|height| stage.sign(height));
        let da = HeaderDa::default();
        da.post(&stage, 1..=20);
        let (offer, offered) = probe(|_: &Offer| Taken::default());
        let (held, heads) = (da.clone(), da.clone());
        // The first head is too high, so the round that finds all headers ends early.
        let surplus = Cell::new(1);
        let links = da_retriever::Links {
            get: probe(move |request: &GetBlobs| {
                let index = usize::try_from(request.height.0).expect("small") - 1;
                let block = held.0.borrow().get(index).cloned();
                Ok(block
                    .ok_or_else(|| DaError::FromTheFuture(request.height.to_string()))?
                    .into_iter()
                    .collect())
            })
            .0,
            head: probe(move |_: &GetDaHead| {
                Ok(DaHead {
                    height: DaHeight(heads.0.borrow().len() as u64 + surplus.take()),
                    ..Default::default()
                })
            })
            .0,
            header: probe(|_: &GetDaHeader| panic!("DA has pruned nothing")).0,
            pruned: probe(|_: &DaPruned| panic!("DA has pruned nothing")).0,
            announced: probe(|_: &AwaitDaBlock| Err(DaError::Other("nothing".to_owned()))).0,
            offer,
            state: probe(|_: &RetrievalChanged| ()).0,
        };
        let config = da_retriever::Config {
            chain_id: stage.reader().chain_id().to_owned(),
            proposer: stage.signer().address,
            header_namespace: Namespace::of("headers"),
            data_namespace: Namespace::of("headers"),
            from: DaHeight(1),
            max_blob: 1 << 20,
            in_flight: 16,
            together: 64,
            da_block_time: Duration::from_secs(1),
            reply_within: REPLY,
            taken_within: REPLY,
        };
        let read = |offered: &Probe<Offer>| -> Vec<u64> {
            let read = offered.take().into_iter().filter_map(|offer| offer.read);
            read.map(|read| read.next.0 - 1).collect()
        };
        let start = |from, held| {
            let config = da_retriever::Config { from: DaHeight(from), ..config.clone() };
            let start = da_retriever::Start { held, ..Default::default() };
            DaRetriever::new(config, links.clone(), da_retriever::Metrics::default(), start).start()
        };
        let first = start(1, None);
        pass(5_000).await;
        assert_eq!(read(&offered), (1..=20).collect::<Vec<_>>());
        da.0.borrow_mut().clear();
        da.post(&stage, 21..=25);
        pass(10_000).await;
        assert_eq!(read(&offered), [0; 0], "it may only be another node that lags");
        da.post(&stage, 1..=20);
        pass(10_000).await;
        assert_eq!(read(&offered), (1..=25).collect::<Vec<_>>());
        drop(first);

        // The retriever also detects a reset that happened while the node was down. At startup, the retriever
        // receives the hash of one header, and the DA height at which an earlier run found that header. Here
        // the header is no longer at that DA height, so the retriever reads DA from the start.
        let hash = stage.reader().hash(Height(5)).expect("readable").expect("there");
        let _again = start(26, Some((DaHeight(5), hash)));
        pass(10_000).await;
        assert_eq!(read(&offered), (1..=25).collect::<Vec<_>>());
    });
}
