//! Runs many histories (random fault schedules) against a cluster, and checks that no promise is broken.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use sim::history::{
    Coverage, Deed, DiskFault, EventKind, Form, FullDeed, FullNode, History, Left, Lie, Limits, Outcome,
    Shape, Situation, Sources, What, Who,
};
use sim::kind::Kind;
use sim::{is_sampling, listed, sample, story};

/// Default number of histories. `make nightly` runs up to a thousand.
const USUAL: u64 = 30;
/// Minimum number of Ethereum histories.
const ETHEREUM: u64 = 40;
/// Number of mixed histories.
const QUICK: u64 = 20;
/// Minimum number of histories for the coverage check. That many histories together must reach every
/// `Situation`.
const COVERED: u64 = 1_000;

/// The cluster sizes other than the default, each with its number of histories. `3+w` includes a witness, and
/// `2+r` a vote record.
///
/// A larger `BATON_SEEDS` scales the numbers up. To run a thousand histories of one size, use
/// `make sim SHAPE=5 SEEDS=1000`.
const OTHERS: [(&str, u64); 6] = [("1", 10), ("2", 6), ("2+r", 3), ("3+w", 8), ("5", 8), ("7", 3)];

/// Number of final events to print when a history breaks a promise.
const LAST: usize = 80;

/// Returns the requested number of histories with the default cluster size.
fn requested_count() -> u64 {
    number("BATON_SEEDS").unwrap_or(USUAL)
}

/// Scales a number of histories that is given per 150 of the default cluster size.
fn scaled(count: u64) -> u64 {
    (count * requested_count()).div_ceil(150)
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|error| panic!("{name}={text} is no number: {error}")))
}

#[derive(Default)]
struct Batch {
    coverage: Coverage,
    virtual_seconds: f64,
    broken: Vec<(Kind, u64, String)>,
}

/// Runs histories on two threads, and collects their results.
fn batch(seeds: &[(Kind, u64)]) -> Batch {
    let (next, all) = (AtomicUsize::new(0), Mutex::new(Batch::default()));
    #[allow(clippy::disallowed_methods)] // The two workers only wait for the histories' own threads.
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while let Some(&(kind, seed)) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let outcome = if kind == Kind::new(Form::USUAL, false) {
                        History::outcome_of(seed)
                    } else {
                        Arc::new(kind.run(&kind.history(seed)))
                    };
                    add(&mut all.lock(), (kind, seed), &outcome);
                }
            });
        }
    });
    all.into_inner()
}

fn add(batch: &mut Batch, (kind, seed): (Kind, u64), outcome: &Outcome) {
    batch.coverage.merge(&outcome.coverage);
    batch.virtual_seconds += outcome.virtual_time.as_secs_f64();
    if let Some(broken) = &outcome.broken {
        eprintln!(
            "`{}` fails at {} ms: {}: {}",
            kind.replay_command(seed),
            broken.at_ms,
            broken.promise,
            broken.text
        );
        // Print the last events before the failure, without the routine events of each block.
        let notable = outcome.events.iter().filter(|event| {
            !matches!(
                event.what,
                EventKind::Applied { .. }
                    | EventKind::Committed { .. }
                    | EventKind::Signed { .. }
                    | EventKind::Included { .. }
                    | EventKind::Posted { .. }
            )
        });
        let notable: Vec<_> = notable.collect();
        for event in &notable[notable.len().saturating_sub(LAST)..] {
            eprintln!("  {:>8} {:?} {:?}", event.at_ms, event.node, event.what);
        }
        batch.broken.push((kind, seed, broken.promise.clone()));
    }
}

/// Runs histories and requires that no promise is broken.
fn unbroken(seeds: &[(Kind, u64)]) -> Batch {
    let batch = batch(seeds);
    println!(
        "{} histories, {:.1} virtual minutes\n{}",
        seeds.len(),
        batch.virtual_seconds / 60.0,
        batch.coverage
    );
    assert!(batch.broken.is_empty(), "broken promises: {:?}", batch.broken);
    batch
}

fn full_history(sources: Sources, seed: u64, deeds: Vec<(u64, FullDeed)>) -> Outcome {
    let calm = History::calm(seed);
    let full = Some(FullNode { sources, from_ms: 3_000, light: false });
    let deeds = deeds.into_iter().map(|(at_ms, deed)| Deed { at_ms, what: What::Full(deed) }).collect();
    History { shape: Shape { full, ..calm.shape.clone() }, deeds, ..calm }.run()
}

#[test]
fn a_full_node_with_dishonest_peers_keeps_the_committed_chain() {
    let crash = FullDeed::Crash { left: Left::Nothing, down_ms: 1_500 };
    let crash_at = FullDeed::CrashAt { after: 9, left: Left::Torn(2), down_ms: 1_500 };
    for lie in Lie::ALL {
        let sources = Sources { peers: true, da: false };
        let deeds = vec![(2_900, FullDeed::Lie { lie, for_ms: 6_000 }), (6_000, crash.clone())];
        let outcome = full_history(sources, 1, deeds);
        assert_eq!(outcome.broken, None, "{lie:?}");
        assert!(outcome.coverage.count(Situation::FullFromPeers) >= 1, "{lie:?}");
        let quiet = matches!(lie, Lie::Withheld | Lie::Silent);
        let noticed =
            outcome.coverage.count(Situation::FullRefused) + outcome.coverage.count(Situation::FullBanned);
        assert!(quiet || noticed > 0, "{lie:?} was not noticed");
    }
    let sources = Sources { peers: false, da: true };
    let cut = FullDeed::Cut { ways: sources, for_ms: 2_000 };
    let deeds = vec![(2_500, FullDeed::Scribble), (3_100, crash_at), (6_000, cut), (8_500, crash)];
    let outcome = full_history(sources, 2, deeds);
    assert_eq!(outcome.broken, None);
    assert!(outcome.coverage.count(Situation::FullFromDa) >= 2, "{:?}", outcome.coverage);
}

/// Each append to the queue reports an error, although the data reaches the disk. These transactions must
/// still count towards the queue limit.
///
/// A member that applies a block reloads its queue from disk, and the reload hides a wrong count. So the test
/// pauses the chain. Only a sole member appends to its own queue.
#[test]
fn failed_appends_count_towards_the_queue_limit() {
    let (calm, node) = (History::calm(1), Who::Node(0));
    let mut deeds = vec![(1_000, What::Pause { for_ms: 6_000 })];
    for at_ms in [2_000, 3_000, 4_000] {
        deeds.push((at_ms, What::Disk { node, fault: DiskFault::Synced, for_ms: 20 }));
        deeds.push((at_ms, What::Burst { node, txs: 8, bytes: 0 }));
    }
    let deeds = deeds.into_iter().map(|(at_ms, what)| Deed { at_ms, what }).collect();
    let shape = Shape {
        voters: 1,
        clients: 0,
        limits: Limits { queue_txs: 12, ..Limits::default() },
        ..calm.shape.clone()
    };
    assert_eq!(History { shape, deeds, ..calm }.run().broken, None);
}

#[test]
fn a_panic_in_a_task_outside_the_node_fails_the_history() {
    let outcome = History::calm(1).run_with(|_, _| drop(tokio::spawn(async { panic!("in a spawned task") })));
    assert!(outcome.broken.expect("the panic is reported").text.contains("in a spawned task"));
}

#[test]
fn no_history_of_leaders_that_sign_ahead_breaks_a_promise() {
    let mut signed_again = 0;
    for (form, count) in [("1", 8), ("3", 24)] {
        for seed in 0..scaled(count).max(count) {
            // A small batch continues until it has reached the case that it is about.
            if seed >= sample(scaled(count)) && signed_again > 0 {
                break;
            }
            let history = History::with(form.parse().expect("a form"), seed);
            let outcome = history.run_with(|_, wiring| sim::sign_ahead(wiring));
            assert_eq!(outcome.broken, None, "{form} voters, seed {seed}");
            let again =
                outcome.events.iter().filter(|event| matches!(event.what, EventKind::SignedAgain { .. }));
            signed_again += again.count();
        }
    }
    assert!(signed_again > 0, "no leader began with two of its signatures outside the log");
}

#[test]
fn no_history_with_1_to_7_voters_or_a_witness_breaks_a_promise() {
    let mut seeds = vec![];
    for (form, count) in OTHERS {
        let kind = Kind::new(form.parse().expect("a form"), false);
        let range = 0..sample(scaled(count).max(count));
        seeds.extend(listed(&kind.listed_as()).into_iter().chain(range).map(|seed| (kind, seed)));
    }
    let batch = unbroken(&seeds);
    let reached = [Situation::HandedOff, Situation::SnapshotInstalled, Situation::LeaderInMinority];
    for situation in reached {
        assert!(is_sampling() || batch.coverage.count(situation) > 0, "no history came to: {situation}");
    }
}

#[test]
fn no_history_breaks_a_promise_and_all_situations_are_covered() {
    if std::env::var_os("RUST_LOG").is_some() {
        // Print the nodes' logs, for debugging a single seed.
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).without_time().with_ansi(false).init();
    }
    let seeds: Vec<u64> = match number("BATON_SEED") {
        Some(seed) => vec![seed],
        None => {
            let first = number("BATON_FIRST_SEED").unwrap_or_default();
            let mut seen = BTreeSet::new();
            let all = listed(story::HISTORIES).into_iter().chain(first..first + sample(requested_count()));
            all.filter(|seed| seen.insert(*seed)).collect()
        }
    };
    let seeds: Vec<_> = seeds.into_iter().map(|seed| (Kind::new(Form::USUAL, false), seed)).collect();
    let batch = unbroken(&seeds);
    if seeds.len() as u64 >= COVERED {
        assert_eq!(batch.coverage.missing(), [], "situations that no history came to");
    }
}

#[test]
fn quick_batch_of_mixed_histories_breaks_no_promise() {
    // The other tests run the lowest seeds.
    let seeds = COVERED..COVERED + sample(QUICK.max(scaled(QUICK)));
    unbroken(&Vec::from_iter(seeds.map(|seed| (Kind::mixed(seed), seed))));
}

#[test]
fn no_coin_is_lost_under_random_faults() {
    let usual = Kind::new(Form::USUAL, true);
    if let Some(seed) = number("BATON_SEED") {
        unbroken(&[(usual, seed)]);
        return;
    }
    let count = sample(ETHEREUM.max(requested_count() / 2));
    let mut seeds = BTreeSet::from_iter((0..count).map(|seed| (usual, seed)));
    let others = OTHERS.map(|(form, _)| Kind::new(form.parse().expect("a form"), true));
    for kind in others.into_iter().chain([usual]) {
        seeds.extend(listed(&kind.listed_as()).into_iter().map(|seed| (kind, seed)));
    }
    let batch = unbroken(&Vec::from_iter(seeds));
    for situation in Situation::OF_POOLS {
        assert!(is_sampling() || batch.coverage.count(situation) > 0, "no history reached: {situation}");
    }
}
