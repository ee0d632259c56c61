//! Measures how close block production comes to its ceiling. The ceiling is the block rate that counts only
//! the commit time and the execution time of each block: 1/(commit + execute). The benchmark also shows where
//! the rest of a block's time goes.
//!
//! The block rate and the ceiling are measured in the same run, so their ratio is largely independent of the
//! machine's speed.

use baton_benches::feed::Feed;
use baton_benches::node::{Node, Pace, StoreKind};

/// Maximum number of transactions in a run. Runs with larger blocks therefore have fewer blocks.
const IN_QUEUE: usize = 200_000;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let measured = arguments.any(|argument| argument == "--bench");
    let filters: Vec<String> = std::env::args().skip(1).filter(|text| !text.starts_with('-')).collect();
    let is_selected = filters.is_empty() || filters.iter().any(|filter| "ceiling".contains(filter.as_str()));
    if !is_selected || std::env::args().any(|argument| argument == "--list") {
        return;
    }
    println!("ceiling: share of 1/(commit + execute) reached, and each part's share of a block's time");
    println!(
        "{:<28} {:>8} {:>8} {:>8} {:>8} {:>8} {:>8} {:>10}",
        "", "reached", "commit", "execute", "build", "between", "signing", "blocks/s"
    );
    for place in [StoreKind::Memory, StoreKind::Disk] {
        for txs in [1, 100, 1_000, 10_000] {
            report(place, txs, if measured { (IN_QUEUE / txs).min(500) } else { 2 });
        }
    }
}

fn report(place: StoreKind, txs: usize, blocks: usize) {
    let node = Node::start(place, Pace { lazy: true, max_txs: txs });
    let mut feed = Feed::default();
    // Warm up: fill the caches and create the files.
    let _warm = node.execute(feed.txs(2 * txs));
    let before = node.timings();
    let elapsed = node.execute(feed.txs(blocks * txs));
    let spent = node.timings() - before;
    // The first block may have started just before the measurement did, so a difference of two times can be
    // negative. Clamp it at zero.
    let share = |seconds: f64| format!("{:.0}%", 100.0 * seconds.max(0.0) / elapsed.as_secs_f64());
    println!(
        "{:<28} {:>8} {:>8} {:>8} {:>8} {:>8} {:>8} {:>10.1}",
        format!("store={place} txs={txs}"),
        format!("{:.0}%", 100.0 * spent.rate(elapsed) / spent.ceiling()),
        share(spent.commit),
        share(spent.execution),
        share(spent.production - spent.commit - spent.execution),
        share(elapsed.as_secs_f64() - spent.production),
        share(spent.signing),
        spent.rate(elapsed),
    );
}
