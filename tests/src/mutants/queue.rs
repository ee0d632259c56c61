//! Short tests for bugs of the local queue and of the intake. In a cluster, the shared queue and the relay mask them.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr};
use baton_actors::production::sequencer::{Config, Links, Metrics, Sequencer};
use baton_messages::cluster::{ForwardTxs, MemberChange, MembershipDenialChanged};
use baton_messages::raft::LeadershipChanged;
use baton_messages::sequencer::{NextBatch, Receipt, SubmitError, SubmitTxs};
use baton_messages::types::{Height, MemberId, Role, Term, Timestamp};
use baton_ports::world::World;

use crate::history::Broken;
use crate::stage::Stage;
use crate::{Cluster, SimClock, cluster_run, name, probe, sim_run, tx};

fn broken(promise: &str, text: &str) -> Broken {
    Broken { promise: promise.to_owned(), at_ms: 0, text: format!("{promise}: {text}") }
}

fn start(stage: &Stage, links: Links) -> Addr<Sequencer> {
    let world = World::new(Arc::new(SimClock::showing(Timestamp(0))), 1);
    Sequencer::new(Config::default(), links, Metrics::default(), &world, stage.reader(), stage.store.queue())
        .start()
}

async fn submit(sequencer: &Addr<Sequencer>) -> Result<Vec<Receipt>, SubmitError> {
    sequencer.send(SubmitTxs { txs: vec![tx("a=1")] }).await.expect("the sequencer runs")
}

/// Checks that a batch whose block was not committed is offered again.
pub(super) fn drained_before_the_commit() -> Option<Broken> {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, Links::default());
        submit(&sequencer).await.expect("the queue has room");
        let next = || sequencer.send(NextBatch { height: Height(1), max_bytes: 1_000 });
        next().await.expect("the sequencer runs");
        let again = next().await.expect("the sequencer runs");
        again.txs.is_empty().then(|| broken("P3", "a transaction left the queue without a block"))
    })
}

/// Checks that a follower keeps what it has forwarded. A leader of 0.6.0 may store that on its own disk only.
pub(super) fn forgotten_after_forwarding() -> Option<Broken> {
    sim_run(1, || async {
        let stage = Stage::new();
        let (forward, _) =
            probe(|batch: &ForwardTxs| Ok(batch.txs.iter().map(|tx| Receipt::Queued(tx.hash())).collect()));
        let sequencer = start(&stage, Links { forward: Some(forward), ..Links::default() });
        submit(&sequencer).await.expect("the queue has room");
        let leader = Some(MemberId(5));
        sequencer.do_send(LeadershipChanged {
            term: Term(1),
            role: Role::Follower,
            leader,
            handed_over: false,
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
        let queued = stage.store.queue().load().expect("the store has no fault");
        queued.is_empty().then(|| broken("P3", "a forwarded transaction left the queue without a block"))
    })
}

/// Checks that a node accepts transactions again once no member denies its membership.
pub(super) fn refusing_after_a_denial() -> Option<Broken> {
    sim_run(1, || async {
        let stage = Stage::new();
        let sequencer = start(&stage, Links::default());
        for stranger_to in [Some(name(1)), None] {
            sequencer.do_send(MembershipDenialChanged { stranger_to });
        }
        submit(&sequencer).await.err().map(|refusal| broken("L1", &refusal.to_string()))
    })
}

/// Checks that a removed member gives its removal as the reason for a refusal.
pub(super) fn removal_unnoticed() -> Option<Broken> {
    cluster_run(1, |seed| {
        let mut cluster = Cluster::start(4, seed);
        cluster.reach_everywhere(5);
        let out = (cluster.wait_for_leader() + 1) % 4;
        cluster.change_at_leader(&MemberChange::Remove(name(out)));
        cluster.pass(Duration::from_secs(1));
        let reply = cluster.post(out, tx("removed=1"));
        cluster.until("a reply", |_| reply.borrow().is_some());
        let reply = reply.take();
        let is_noticed = matches!(
            &reply,
            Some(Ok(Err(SubmitError::NotReady(reason)))) if reason.starts_with("removed from the cluster")
        );
        (!is_noticed).then(|| broken("B15", &format!("a removed member replies {reply:?}")))
    })
}
