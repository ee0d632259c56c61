//! Tests voters that neither send nor accept root reports, as those of 0.6.0.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::members::denial::Denial;
use baton_actors::consensus::members::wire::{self, Request};
use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Gone, Serve, Transport};
use baton_messages::types::Member;
use baton_wiring::wiring::Wiring;
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use sim::themes::firewall::Voters;
use sim::themes::roots::{App, Site};
use sim::{ClusterPlan, cluster_run};
use uuid::Uuid;

use super::{BLOCK_TIME, assert_gap_below, is_unchecked};

struct WithoutReports(Arc<dyn Transport>);

fn is_report(request: &[u8]) -> bool {
    matches!(wire::request(request), Ok(Request::Root(_)))
}

impl Transport for WithoutReports {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        if is_report(&request) {
            return Box::pin(ready(Err(CallError::Denied(Denial::Malformed.to_string()))));
        }
        self.0.call(to, class, request, within)
    }

    fn serve(&self, serve: Option<Serve>) {
        self.0.serve(serve.map(|serve| -> Serve {
            Arc::new(move |caller, class, request| {
                if is_report(&request) {
                    return Box::pin(ready(Err(Denial::Malformed.to_string())));
                }
                serve(caller, class, request)
            })
        }));
    }

    fn watch(&self, gone: Option<Gone>) {
        self.0.watch(gone);
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.0.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.0.limit(class)
    }
}

fn start(seed: u64, old: &'static [usize]) -> Site {
    let adjust = move |index: usize, wiring: &mut Wiring| {
        if old.contains(&index) {
            wiring.parts.transport = Arc::new(WithoutReports(wiring.parts.transport.clone()));
        }
    };
    let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::recommended() };
    Site::start_with(seed, Voters::Three, App::KeyValue, plan)
}

#[test]
fn the_first_upgraded_leader_waits_for_no_old_voter() {
    cluster_run(8, |seed| {
        let mut site = start(seed, &[1, 2]);
        site.cluster.elect(1);
        site.cluster.kill(0);
        site.cluster.restart(0);
        assert_eq!(site.await_health(), 1);
        site.take_longest_gap();
        drop(site.cluster.begin_transfer(1, 0));
        site.await_blocks(10);
        assert_eq!(site.cluster.leader(), Some(0));
        assert!(is_unchecked(&mut site, 0));

        site.cluster.kill(2);
        site.cluster.restart(2);
        site.await_blocks(10);
        assert_gap_below(&mut site, BLOCK_TIME * 3);
        site.finish();
    });
}

#[test]
fn an_old_voter_is_not_awaited_once_the_new_one_is_lost() {
    cluster_run(9, |seed| {
        let mut site = start(seed, &[2]);
        assert!(!is_unchecked(&mut site, 0));
        site.cluster.kill(1);
        site.await_blocks(10);
        assert!(is_unchecked(&mut site, 0));
        assert_gap_below(&mut site, BLOCK_TIME * 3);
        site.finish();
    });
}
