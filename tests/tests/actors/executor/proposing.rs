//! Tests how the executor handles refused and undecided proposals.

use super::*;

#[test]
fn an_undecided_block_stays_unsigned_and_is_proposed_unchanged() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let asked = Rc::new(Cell::new(0));
        let (committing, count) = (rig.stage.clone(), asked.clone());
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            count.set(count.get() + 1);
            match count.get() {
                1..=4 => Err(ProposeError::Unknown("scripted".to_owned())),
                5 => Err(ProposeError::NoQuorum),
                6 => Err(ProposeError::Stopped("scripted".to_owned())),
                _ => Ok(committing.committed(&proposal.block)),
            }
        });
        rig.links.propose = propose;
        // New transactions must not change the undecided block.
        let number = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            number.set(number.get() + 1);
            Batch { txs: vec![tx(&format!("n{}=v", number.get()))], current: true }
        })
        .0;
        let _executor = rig.start();
        pass(550).await;
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0), "P2, P5: not committed");
        pass(500).await;
        let hashes: Vec<Hash> = proposed.take().iter().map(|proposal| proposal.block.hash()).collect();
        assert!(hashes.len() > 7);
        assert!(hashes[..7].iter().all(|hash| *hash == hashes[0]), "never a sibling");
        assert_ne!(hashes[7], hashes[0]);
        assert!(rig.paused.take().iter().any(|change| change.pause.is_some()), "it says why");
    });
}

#[test]
fn a_block_committed_with_a_lost_reply_is_in_the_chain_once() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let first = Cell::new(true);
        let committing = rig.stage.clone();
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            let committed = committing.committed(&proposal.block);
            if first.replace(false) {
                Err(ProposeError::Unknown("the answer was lost".to_owned()))
            } else {
                Ok(committed)
            }
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(350).await;
        let heights: Vec<u64> = proposed.take().iter().map(|proposal| proposal.block.height().0).collect();
        assert_eq!(heights[..3], [1, 1, 2]);
        assert_eq!(rig.executed.take()[0].block.height(), Height(1));
    });
}

#[test]
fn after_a_refused_proposal_the_executor_builds_on_the_new_tip() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        let first = Cell::new(true);
        // Another leader's block is committed first, so the executor's proposal is refused. In a real node,
        // the syncer would then execute the other leader's block. This test has no syncer, so the fake engine
        // always reports that it is at the tip.
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            if first.replace(false) {
                let other = stage.next_block(&root_of(Height(0)), &["other=1"]);
                let tip = stage.committed(&other).tip;
                return Err(ProposeError::Refused { refusal: Refusal::Parent, tip });
            }
            Ok(stage.committed(&proposal.block))
        });
        rig.links.propose = propose;
        rig.links.position = engine_at_tip(&rig.stage);
        let _executor = rig.start();
        pass(350).await;
        let proposed = proposed.take();
        assert_eq!(proposed[0].block.height(), Height(1));
        assert_eq!(proposed[1].block.height(), Height(2));
        assert_eq!(proposed[1].block.header().app_hash, root_of(Height(1)).0);
        let tip = rig.stage.reader().hash(Height(1)).expect("readable").expect("there");
        assert_eq!(proposed[1].block.header().last_header_hash, tip.to_bytes());
        assert!(rig.signed.take().iter().all(|signed| signed.block.hash() != proposed[0].block.hash()));
    });
}

#[test]
fn a_stale_grant_gets_nothing_committed_signed_or_executed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let refusal = ProposeError::NotLeader { term: Term(2), reason: "scripted".to_owned() };
        let expected = refusal.to_string();
        let (propose, proposed) = probe(move |_: &ProposeBlock| Err(refusal.clone()));
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(1_000).await;
        assert!(proposed.count() > 3, "it asks again: the supervisor stops it, not the refusal");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        let changes = rig.paused.take();
        assert!(changes[0].pause.as_ref().is_some_and(|pause| pause.contains(&expected)), "{changes:?}");
    });
}

#[test]
fn without_a_quorum_production_pauses_with_a_reason_and_resumes() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (committing, quorum) = (rig.stage.clone(), Rc::new(Cell::new(false)));
        let there = quorum.clone();
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            if there.get() { Ok(committing.committed(&proposal.block)) } else { Err(ProposeError::NoQuorum) }
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(1_000).await;
        assert!(proposed.count() > 3, "it asks again: a quorum may come back in the same term");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        let changes: Vec<_> = rig.paused.take().into_iter().map(|change| change.pause).collect();
        let [Some(why)] = &changes[..] else { panic!("once, however often it was tried: {changes:?}") };
        assert!(why.contains(&ProposeError::NoQuorum.to_string()), "{why}");
        quorum.set(true);
        pass(500).await;
        assert_eq!(rig.paused.take().last().map(|change| change.pause.clone()), Some(None));
        assert!(rig.executed.count() > 0);
    });
}

#[test]
fn an_earlier_proposal_is_settled_before_production_starts() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        // The previous executor's last proposal is still in flight. It is committed while the new executor
        // waits for the reply to `Settle`.
        let (committing, signer) = (rig.stage.clone(), rig.stage.signer().address);
        rig.links.settle = probe(move |_: &Settle| {
            let genesis = committing.reader().genesis().clone();
            let root = root_of(Height(0));
            let now = Timestamp(0);
            let block = baton_ports::build::next_block(&genesis, None, &root, &signer, now, vec![]);
            committing.committed(&Arc::new(block));
        })
        .0;
        let (block, published) = probe(|_: &PublishBlock| Ok(()));
        let (tail, _) = probe(|_: &PublishTail| Ok(()));
        rig.links.publish = Some(executor::Publish { block, tail });
        let _executor = rig.start();
        pass(10).await;
        assert_eq!(published.count(), 0, "P10: nobody hears of what this node has not executed");
        assert_eq!(rig.proposed.count(), 0, "the engine has not executed the block that was on its way");
        let signed = rig.signed.take();
        assert_eq!(signed[0].block.height(), Height(1), "its header is signed first");
        assert_eq!(rig.alarms.count(), 0);
    });
}
