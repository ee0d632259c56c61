//! Gives the homes of release 0.6.0 the built-in values of that release, which its imported and prepared homes have.

use std::fs;

use sim::process::Members;

/// The keys that `baton init` of 0.6.0 writes, without their sections.
const WRITTEN_BY_INIT: &str = "confirm_tip strict_env reads acknowledge detect_silence strict_access roster \
    empty_blocks_per_line order min_tip sender_txs max_tx_gas max_tx_tip client_rate client_concurrency client_filters \
    exempt_clients";

/// Removes those keys from the file of every member.
pub fn restore(members: &Members) {
    let is_written = |line: &str| {
        line.trim().split_once(':').is_some_and(|(key, _)| WRITTEN_BY_INIT.split(' ').any(|name| name == key))
    };
    for number in 0..members.count() {
        let file = members.home(number).config();
        let text = fs::read_to_string(&file).expect("init wrote a configuration");
        let kept: Vec<&str> = text.lines().filter(|line| !is_written(line)).collect();
        fs::write(&file, kept.join("\n")).expect("a file is written");
    }
}

/// Waits until a member acknowledges and reads in these modes.
pub async fn await_modes(members: &Members, number: usize, acknowledge: &str, reads: &str) {
    let shows_both = || async {
        let status = members.status(number).await.unwrap_or_default();
        // A member without a read barrier may report no mode.
        status["queue"]["acknowledge"] == acknowledge && status["reads"].as_str().unwrap_or("local") == reads
    };
    members.until(&format!("{acknowledge} acknowledgements and {reads} reads"), shows_both).await;
}
