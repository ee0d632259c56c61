//! Tests a rolling move to another namespace.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::chain::DaHeaderEnvelope;
use baton_messages::da::Namespace;
use baton_messages::types::Height;
use baton_storage::Namespaces;
use futures::executor::block_on;
use sim::{Cluster, ClusterPlan, cluster_run};

use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

/// A cluster that posts four blobs at a time, and whether each member posts its headers to the second namespace.
struct Moving {
    cluster: Cluster,
    is_moved: Rc<[Cell<bool>; 3]>,
}

impl Moving {
    /// Starts a chain that `n2` leads, and moves the other members.
    fn start(seed: u64, plan: ClusterPlan) -> Self {
        let is_moved: Rc<[Cell<bool>; 3]> = Rc::default();
        let shared = is_moved.clone();
        let adjust = move |index: usize, wiring: &mut sim::prelude::Wiring| {
            wiring.settings.da_submitter.max_blobs = 4;
            if shared[index].get() {
                wiring.settings.da_submitter.header_namespace = Namespace::of("second");
            }
        };
        let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan };
        let mut moving = Self { cluster: Cluster::start_with(3, seed, plan), is_moved };
        moving.cluster.reach_everywhere(60);
        moving.lead(2);
        moving.move_member(0);
        moving.move_member(1);
        moving
    }

    fn move_member(&mut self, index: usize) {
        self.cluster.kill(index);
        let store = self.cluster.machine(index).open();
        for header in ["headers", "second"] {
            let names = Namespaces { header: header.to_owned(), data: "data".to_owned(), forced: None };
            block_on(store.use_namespaces(&names)).expect("the disk works");
        }
        drop(store);
        self.is_moved[index].set(true);
        self.cluster.restart(index);
        self.cluster.pass(SECOND * 3);
    }

    /// Elects a member, and waits until it has new final blocks, and nothing to post again.
    fn lead(&mut self, index: usize) {
        self.cluster.elect(index);
        let goal = Height(highest_tip(&self.cluster).0 + 5);
        self.cluster.until("finality", |cluster| {
            let reader = cluster.reader(index);
            reader.da_progress().included > goal && reader.lost_ranges().is_empty()
        });
    }

    /// Returns the heights of the headers in the second namespace, in the order of DA.
    fn posted(&self) -> Vec<Height> {
        let blobs = self.cluster.machine(0).ledger.places_of(Namespace::of("second"));
        let height = |blob: &[u8]| DaHeaderEnvelope::decode(blob).expect("a header").signed.header.height;
        blobs.iter().map(|(blob, _)| height(blob)).collect()
    }
}

#[test]
fn a_move_posts_new_blocks_first_and_each_old_one_once() {
    cluster_run(1, |seed| {
        let mut moving = Moving::start(seed, ClusterPlan::default());
        moving.cluster.machine(0).ledger.set_late(SECOND / 20);
        moving.lead(0);
        let last = moving.cluster.reader(0).da_move().expect("the move is recorded").last_moved;
        moving.move_member(2);
        moving.lead(2);

        let posted = moving.posted();
        let old: Vec<Height> = posted.iter().copied().filter(|height| *height <= last).collect();
        assert_eq!(old, (1..=last.0).map(Height).collect::<Vec<_>>());
        let first_new = posted.iter().position(|height| *height > last).expect("new blocks are final");
        assert!(first_new < old.len() / 2, "finality has waited for {first_new} old blocks");
        assert_eq!(moving.cluster.reader(2).da_move().map(|record| record.namespace_moves), Some(1));
    });
}

#[test]
fn the_record_of_a_move_outlasts_displacement() {
    cluster_run(2, |seed| {
        let mut moving = Moving::start(seed, super::unfinalized(ClusterPlan::default()));
        moving.lead(0);
        moving.cluster.pass(SECOND);
        let record = moving.cluster.reader(0).da_move();
        moving.cluster.displace_keys();
        moving.cluster.pass(SECOND * 2);
        assert!(record.is_some() && moving.cluster.reader(1).facts().da_move == record);
        let posted = moving.posted();
        assert_eq!(posted.iter().collect::<BTreeSet<_>>().len(), posted.len(), "each once");
    });
}
