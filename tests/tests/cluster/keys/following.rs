//! Tests full and light nodes of a chain that rotates its key.

use std::time::Duration;

use baton_messages::types::Height;
use sim::history::{Deed, FullDeed, FullNode, History, Left, Lie, Shape, Situation, What};
use sim::{KeyPlan, Sources, cluster_run};

use super::{external, fill_to, start};

const PEERS: Sources = Sources { peers: true, da: false };
const DA: Sources = Sources { peers: false, da: true };

#[test]
fn full_nodes_follow_rotations_and_the_data_key() {
    for (sources, starts_at) in [(DA, 3), (DA, 14), (PEERS, 3), (PEERS, 14)] {
        cluster_run(21, move |seed| {
            let keys = KeyPlan { data_key_from: Some(9), ..external(&[(7, 1), (8, 2), (12, 0)]) };
            let (mut cluster, net) = start(seed, keys);
            fill_to(&mut cluster, starts_at);
            cluster.add_full(sources, false);
            cluster.start_full();
            fill_to(&mut cluster, 14);
            cluster.until("the full node", |cluster| cluster.full_is_level(Height(14)));
            assert!(cluster.elapsed().as_secs() < 5, "{sources:?}: {}", cluster.describe());
            assert_eq!(net.bans(), []);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_full_node_refuses_headers_of_a_retired_key() {
    let lie = FullDeed::Lie { lie: Lie::RetiredKey, for_ms: 3_000 };
    for (sources, forgery) in [(PEERS, lie), (DA, FullDeed::Scribble)] {
        let calm = History::calm(4);
        let keys = KeyPlan { data_key_from: Some(1), ..external(&[(8, 1), (20, 2)]) };
        let full = Some(FullNode { sources, from_ms: 1_200, light: false });
        // On DA, some of the forgeries precede the real header of their height.
        let times = if sources.da { vec![800, 900, 1_000, 1_100, 2_100, 2_200] } else { vec![1_200] };
        let deeds = times.into_iter().map(|at_ms| (at_ms, forgery.clone()));
        let deeds = deeds.chain([(2_500, FullDeed::Crash { left: Left::Nothing, down_ms: 200 })]);
        let deeds = deeds.map(|(at_ms, deed)| Deed { at_ms, what: What::Full(deed) }).collect();
        let shape = Shape { full, keys, ..calm.shape.clone() };
        let outcome = History { shape, deeds, span_ms: 3_500, ..calm }.run();
        assert_eq!(outcome.broken, None, "{sources:?}");
        assert_eq!(outcome.coverage.count(Situation::Rotated), 2);
    }
}

#[test]
fn a_light_node_stops_at_a_rotation_and_reports_it() {
    for sources in [PEERS, DA] {
        cluster_run(23, move |seed| {
            let (mut cluster, net) = start(seed, external(&[(8, 1)]));
            cluster.add_full(sources, true);
            cluster.start_full();
            cluster.pass(Duration::from_secs(13));
            let light = cluster.full_node().unwrap();
            assert_eq!(light.tip().height, Height(7), "{sources:?}");
            let reasons =
                cluster.ask(0, |_| async move { light.observer().await }).unwrap().reasons.join("; ");
            assert!(
                reasons.contains("header 8") && reasons.contains("cannot follow a key rotation"),
                "{sources:?}: {reasons}"
            );
            assert_eq!(net.bans(), [], "the members are honest");
            cluster.check();
        });
    }
}
