//! Tests how the executor includes forced transactions.

use baton_messages::engine::{ExecutionInfo, GetExecutionInfo};

use super::*;

/// Activates forced inclusion in the log, and adds an inbox that always offers `texts`.
fn with_forced(rig: &mut Rig, behind: Option<&str>, texts: &[&str]) {
    rig.stage.apply(Command::Activate(FORCED_VERSION));
    let at = |da_height, tx_index| ForcedPosition { da_height: DaHeight(da_height), tx_index };
    let forced = |(index, text): (usize, &&str)| ForcedTx { tx: tx(text), after: at(1, index as u64 + 1) };
    let shown = Forced {
        from: at(1, 0),
        txs: texts.iter().enumerate().map(forced).collect(),
        end: at(51, 0),
        behind: behind.map(str::to_owned),
    };
    let (next, _) = probe(move |_: &NextForced| shown.clone());
    let read = NeverReplies.start().recipient();
    rig.links.inbox = Some(executor::Inbox { next, read, every: Duration::from_secs(1) });
    rig.links.next_batch = probe(|_: &NextBatch| Batch { txs: vec![tx("q=1")], current: true }).0;
}

#[test]
fn a_block_has_forced_txs_first_and_records_their_position() {
    sim_run(31, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1", "q=1"]);
        let _executor = rig.start();
        pass(150).await;
        let first = &rig.proposed.take()[0];
        assert_eq!(first.block.txs(), [tx("f=1"), tx("q=1")], "what is queued too is there once");
        assert_eq!(first.forced, ForcedPosition { da_height: DaHeight(51), tx_index: 0 });
    });
}

#[test]
fn the_forced_position_skips_refused_txs_but_not_postponed_ones() {
    sim_run(32, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1", "bad", "f=2", "f=3"]);
        let verdicts = [FilterStatus::Ok, FilterStatus::Remove, FilterStatus::Ok, FilterStatus::Postpone];
        rig.links.filter = probe(move |asked: &FilterTxs| {
            assert_eq!(asked.forced, 4, "they are the first ones");
            Ok([verdicts.to_vec(), vec![FilterStatus::Ok; asked.txs.len() - 4]].concat())
        })
        .0;
        let _executor = rig.start();
        pass(150).await;
        let first = &rig.proposed.take()[0];
        assert_eq!(first.block.txs(), [tx("f=1"), tx("f=2")], "nothing overtakes the postponed one");
        assert_eq!(first.forced, ForcedPosition { da_height: DaHeight(1), tx_index: 3 });
        assert_eq!(rig.dropped.count(), 0, "the queue never had them");
    });
}

/// In lazy mode, the executor normally builds a block only if it has transactions. Here the engine refuses
/// all forced transactions, so the executor has none. It must build an empty block anyway.
///
/// Each block's log entry records the *forced position*: how far the chain has processed the forced
/// transactions on DA. Only a block can move that position past the refused transactions. If the position
/// stays behind, later forced transactions can miss their deadline.
#[test]
fn e7_refused_forced_txs_are_skipped_at_once_in_lazy_mode() {
    sim_run(36, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["bad", "worse"]);
        rig.config.lazy = true;
        rig.links.next_batch = probe(|_: &NextBatch| Batch { txs: vec![], current: true }).0;
        rig.links.filter = probe(|asked: &FilterTxs| Ok(vec![FilterStatus::Remove; asked.txs.len()])).0;
        let _executor = rig.start_at(clock_after_blocks(0));
        pass(500).await;
        let proposed = rig.proposed.take();
        // The executor always builds the first block of a term, even in lazy mode. The test therefore
        // examines the second block.
        let second = proposed.get(1).expect("it does not wait for the lazy interval");
        assert_eq!((second.block.txs(), second.forced.da_height), (&[][..], DaHeight(51)));
    });
}

#[test]
fn an_undecided_block_is_reproposed_with_the_same_forced_position() {
    sim_run(33, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1"]);
        let (committing, mut answers) = (rig.stage.clone(), 0);
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            answers += 1;
            match answers {
                1 => Err(ProposeError::Unknown("scripted".to_owned())),
                _ => Ok(committing.committed(&asked.block)),
            }
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(400).await;
        let proposed = proposed.take();
        assert_eq!((&proposed[0].block, proposed[0].forced), (&proposed[1].block, proposed[1].forced));
        assert_eq!(proposed[0].forced.da_height, DaHeight(51));
    });
}

#[test]
fn while_an_epoch_may_be_due_blocks_hold_only_forced_txs() {
    sim_run(34, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, Some("scripted"), &["f=1"]);
        let executor = rig.start();
        pass(150).await;
        assert_eq!(rig.proposed.take()[0].block.txs(), [tx("f=1")], "nothing queued");
        drop(executor);
        let mut rig = Rig::new();
        with_forced(&mut rig, Some("scripted"), &[]);
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 0);
        let paused = rig.paused.take();
        let change = paused.last().expect("it says why");
        assert!(
            change.pause.as_deref().is_some_and(|why| why.contains("scripted")) && !change.due,
            "{change:?}"
        );
    });
}

#[test]
fn no_tx_is_forced_before_forced_inclusion_is_activated() {
    sim_run(35, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1"]);
        let inbox = rig.links.inbox.take();
        let mut old = Rig::new();
        (old.links.inbox, old.links.next_batch) = (inbox, rig.links.next_batch.clone());
        let _executor = old.start();
        pass(150).await;
        let first = &old.proposed.take()[0];
        assert_eq!((first.block.txs(), first.forced), (&[tx("q=1")][..], ForcedPosition::default()));
    });
}

#[test]
fn a_backlog_of_invalid_txs_takes_no_room() {
    sim_run(31, || async {
        let mut rig = Rig::new();
        let junk = "r".repeat(900);
        with_forced(&mut rig, None, &[&junk, &junk, "f=1", &junk]);
        rig.links.next_batch = probe(|asked: &NextBatch| Batch {
            txs: (asked.max_bytes > 900).then(|| tx("q=1")).into_iter().collect(),
            current: true,
        })
        .0;
        let verdict = |tx: &Tx| if tx.0[0] == b'r' { FilterStatus::Remove } else { FilterStatus::Ok };
        rig.links.filter = probe(move |asked: &FilterTxs| Ok(asked.txs.iter().map(verdict).collect())).0;
        let (info, _) = probe(|_: &GetExecutionInfo| Ok(ExecutionInfo { max_gas: 1 }));
        let (config, links) = (rig.config.clone(), rig.links.clone());
        let setup = bare::executor(config, links, world(), rig.stage.reader(), rig.stage.signer());
        let _executor = Executor::from_setup(executor::Setup { info: Some(info), ..setup }, GRANT).start();
        pass(350).await;
        // The first block finds the backlog, and the second is the queue's.
        let third = &rig.proposed.take()[2];
        assert_eq!(third.block.txs(), [tx("f=1"), tx("q=1")]);
        assert_eq!(third.forced, ForcedPosition { da_height: DaHeight(51), tx_index: 0 });
    });
}
