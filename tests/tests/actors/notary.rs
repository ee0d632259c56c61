//! Tests that the notary advances a follower's guard to the signatures in the log.

use baton_actors::signing::signature_tracker::{self, SignatureTracker};

use super::*;

/// Starts a notary on `stage`, and returns probes for its signer requests and its integrity errors.
fn notary(
    stage: &Stage,
    answer: impl FnMut(&NoteSigned) -> Result<(), SignError> + 'static,
) -> (Probe<NoteSigned>, Probe<IntegrityStop>) {
    let (note_signed, noted) = probe(answer);
    let (integrity_stop, alarms) = probe(|_: &IntegrityStop| ());
    let links = signature_tracker::Links { note_signed, integrity_stop };
    SignatureTracker::new(signature_tracker::Config::default(), links, stage.reader(), stage.signer())
        .start();
    (noted, alarms)
}

fn heights(noted: &Probe<NoteSigned>) -> Vec<u64> {
    noted.take().iter().map(|asked| asked.signed.header.height.0).collect()
}

#[test]
fn the_guard_follows_the_newest_signature_once_per_second() {
    sim_run(1, || async {
        let stage = Stage::new();
        let (noted, _) = notary(&stage, |_| Ok(()));
        for height in 1..=50 {
            stage.grow(1);
            stage.sign(height);
            pass(100).await;
        }
        let heights = heights(&noted);
        assert!((4..=5).contains(&heights.len()), "one sync per second: {heights:?}");
        assert!(heights.is_sorted_by(|earlier, later| earlier < later), "{heights:?}");
        pass(5_000).await;
        assert!(noted.count() <= 1, "nothing new, nothing written");
    });
}

#[test]
fn a_failed_guard_update_is_retried() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(5);
        stage.sign(3);
        let first = Cell::new(true);
        let (noted, alarms) = notary(&stage, move |_| {
            if first.replace(false) { Err(SignError::Guard("no space left".to_owned())) } else { Ok(()) }
        });
        pass(5_000).await;
        let asked = noted.take();
        let asked: Vec<_> =
            asked.iter().map(|asked| (asked.signed.header.height, asked.last_block)).collect();
        // Each request names the signed height (3) and the last committed height (5). The guard may be at a
        // committed block whose signature is not in the log yet. The signer needs the last committed height
        // to recognise this case as harmless (found by seed 51097).
        assert_eq!(asked, [(Height(3), Height(5)); 2]);
        assert_eq!(alarms.count(), 0);
    });
}

#[test]
fn the_notary_never_advances_the_guard_of_a_sole_voter() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.vote_alone();
        stage.grow(5);
        stage.sign(5);
        let (noted, _) = notary(&stage, |_| Ok(()));
        pass(5_000).await;
        assert_eq!(noted.count(), 0, "A15: all signatures are its own");
    });
}

#[test]
fn a_guard_that_conflicts_with_the_log_raises_an_integrity_alarm() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(5);
        stage.sign(5);
        let (_, alarms) = notary(&stage, |asked| {
            let (height, asked) = (asked.signed.header.height, asked.signed.header.hash());
            Err(SignError::DoubleSign { height, guarded: Hash::of(b"other"), asked })
        });
        pass(1_500).await;
        assert!(alarms.take()[0].reason.contains("height 5"), "I1");
    });
}
