//! The chain recovers although a minority of the members remains sick.

use sim::cluster_run;
use sim::themes::sick::{Ailment, Ward};

/// In a random history, a grave ailment or a restart often moves the lead before a subtle ailment matters.
#[test]
fn each_ailment_alone_costs_the_lead() {
    use Ailment::{NoFunds, SlowDisk, SlowEngine, SlowLink, SlowSigner};
    for ailment in [SlowDisk(140), SlowEngine(60), SlowSigner(300), SlowLink(55), NoFunds] {
        cluster_run(1, move |seed| {
            let mut ward = Ward::start(seed, 3, None, false, 1);
            ward.infect(0, ailment);
            ward.recover("the sickness");
            assert_ne!(ward.cluster.leader(), Some(0), "{ailment:?}");
        });
    }
}

/// These voters keep the block time, but no stable leader could be elected with them.
#[test]
fn a_voter_too_slow_for_rafts_timeouts_is_replaced() {
    for ailment in [Ailment::SlowLink(21), Ailment::SlowDisk(300)] {
        cluster_run(1, move |seed| {
            let mut ward = Ward::start(seed, 3, None, true, 5);
            ward.infect(1, ailment);
            ward.recover("the sickness");
            assert!(ward.cluster.votes(3) && !ward.cluster.votes(1), "{ailment:?}");
            ward.cluster.kill(0);
            ward.recover("the loss of the leader");
        });
    }
}
