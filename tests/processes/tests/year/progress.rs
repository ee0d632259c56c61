//! Checks that blocks, finality, snapshots and pruning advance on every node, without a warning.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::hosts::{Host, Role};
use crate::patience;
use crate::script::Feature;
use crate::settings::FORCED_EPOCH_DA_BLOCKS;
use crate::year::Year;

/// The number of recent headers that always stay.
pub const KEPT_HEADERS: u64 = 256;
/// The numbers of blocks and headers that may wait for a later write.
const PRUNING_SLACK_BLOCKS: u64 = 4;
const PRUNING_SLACK_HEADERS: u64 = 64;
/// A full node that checks forced inclusion keeps the blocks of five epochs, and of the current one.
const CHECKED_DA_BLOCKS: u64 = 6 * FORCED_EPOCH_DA_BLOCKS;
/// A short transfer holds blocks for at most two minutes, which begin again when the source restarts.
const MAX_TRANSFER_HOLD: Duration = Duration::from_secs(180);

/// The fields of `/status` in which a node reports trouble.
const TROUBLES: &[&str] = &[
    "/reasons",
    "/storage/trouble",
    "/da/trouble",
    "/follow/da_trouble",
    "/history/trouble",
    "/retention/missing",
    "/cluster/archive/trouble",
    "/cluster/archive/lost",
];
/// Parts of the warnings that a busy machine causes.
const BUSY_MACHINE: &[&str] =
    &["slow", "a read timed out", "quorum lost", "differs from the measured block time"];
/// The warning of a node whose settings still name a removed host.
const LOST_PEER: &str = "peer unreachable";

/// Returns the trouble that a status reports.
pub fn troubles(status: &Value) -> Vec<String> {
    let reported = |pointer: &&str| {
        let value = status.pointer(pointer)?;
        (!value.is_null() && *value != json!([])).then(|| format!("{pointer} {value}"))
    };
    TROUBLES.iter().filter_map(reported).collect()
}

/// Returns the height from which a node claims to have every block.
pub fn first_block(status: &Value) -> Option<u64> {
    let cluster = &status["cluster"];
    let own =
        cluster["members"].as_array().into_iter().flatten().find(|line| line["id"] == cluster["member_id"]);
    match own {
        // A witness has no `history`, and its line's `first_body` counts pruned blocks as stored.
        Some(line) if line["witness"] == true => status["retention"]["first_block"].as_u64(),
        _ => status["history"]["first"].as_u64(),
    }
}

/// Returns the snapshot's height if another node's download limits pruning.
pub fn transfer_hold(status: &Value) -> Option<u64> {
    let limit = &status["retention"]["limit"];
    limit["from"].as_u64().filter(|_| limit["holder"] == "transfer")
}

fn is_warning(line: &str) -> bool {
    matches!(line.split_whitespace().nth(1), Some("WARN" | "ERROR"))
        && !BUSY_MACHINE.iter().any(|part| line.contains(part))
}

impl Year {
    /// Waits until a node's status satisfies `holds`, and returns that status.
    pub async fn expect(&self, host: Host, duty: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let probe = async || {
            let status = self.network.status(host).await;
            holds(&status).then_some(status)
        };
        let began = Instant::now();
        let status = self.poll(patience(), &probe).await;
        self.note_wait(began, &format!("{host} to {duty}"));
        if status.is_none() {
            self.fail(host, duty).await;
        }
        status.expect("a failure panics")
    }

    /// Ends the year because a node has not done its duty. It is a further fault if its status reports nothing.
    pub async fn fail(&self, host: Host, duty: &str) {
        let troubles = troubles(&self.network.status(host).await);
        if troubles.is_empty() {
            self.report(format!("P14: {host} does not {duty}, and its status reports nothing"));
        }
        panic!("P15: {host} does not {duty}: {troubles:?}{}", self.describe().await);
    }

    /// Returns whether a host removes old blocks.
    pub fn prunes(&self, host: Host) -> bool {
        let feature = if host.role == Role::Witness { Feature::Headers } else { Feature::Pruning };
        self.script.has(feature) && host != Host::KEEPER && !self.is_explorer(host)
    }

    /// Watches the healthy nodes until each has finalized a new block, has a newer snapshot, and has pruned what is due.
    pub async fn check_progress(&mut self) {
        let mut log_lengths = vec![];
        for host in self.hosts() {
            let is_calm = |status: &Value| status["ready"] == true && troubles(status).is_empty();
            self.expect(host, "recover", is_calm).await;
        }
        for host in self.hosts() {
            log_lengths.push((host, self.log(host).len()));
        }
        let (sealed, da_height) = (self.archive_head()["sealed"].as_u64(), self.da.height().await);
        let height = self.advance().await;
        for host in self.hosts() {
            let is_final = |status: &Value| status["da"]["included"].as_u64() >= Some(height);
            self.expect(host, "finalize new blocks", is_final).await;
            if self.script.has(Feature::Pruning) && host.role != Role::Witness {
                self.expect(host, "complete a new snapshot", |_| self.newest_snapshot(host) >= Some(height))
                    .await;
            }
            if self.prunes(host) {
                let mut due = self.due_for_pruning(host, height, sealed, da_height);
                if host.role == Role::Witness {
                    // A witness keeps the blocks from the floor on.
                    due = due.min(self.held_floor().await.unwrap_or(u64::MAX));
                }
                let has_pruned = |status: &Value| {
                    let due = due.min(transfer_hold(status).unwrap_or(u64::MAX));
                    first_block(status).is_some_and(|first| first + PRUNING_SLACK_BLOCKS > due)
                };
                let status = self.expect(host, "prune", has_pruned).await;
                self.check_transfer_hold(host, &status);
            }
        }
        if self.script.checks_logs {
            for (host, length) in log_lengths {
                self.check_log(host, length);
            }
        }
        let da_height = self.da.height().await;
        self.final_heights.push((da_height, height));
    }

    /// Returns the lowest height from which a transfer holds a member's blocks, and with them the floor.
    async fn held_floor(&self) -> Option<u64> {
        let mut holds = vec![];
        for host in self.members() {
            holds.extend(transfer_hold(&self.network.status(host).await));
        }
        holds.into_iter().min()
    }

    /// Reports a transfer's hold that has outlasted its bound on a running node.
    fn check_transfer_hold(&self, host: Host, status: &Value) {
        let Some(from) = transfer_hold(status) else { return };
        self.sh.note(&format!("# a transfer holds the blocks of {host} from {from} on"));
        let since = *self.transfer_holds.borrow_mut().entry((host, from)).or_insert_with(Instant::now);
        if since.elapsed() > MAX_TRANSFER_HOLD {
            self.report(format!("P15: {host} still keeps the blocks from {from} on for a transfer"));
        }
    }

    /// Waits until no member keeps blocks for a transfer. A restart would prolong that hold.
    pub async fn until_transfers_end(&self) {
        for host in self.members() {
            let has_ended = async || transfer_hold(&self.network.status(host).await).is_none().then_some(());
            if self.poll(MAX_TRANSFER_HOLD, &has_ended).await.is_none() {
                self.fail(host, "end the hold of a transfer").await;
            }
        }
    }

    /// Returns the height up to which nothing holds a node's blocks.
    fn due_for_pruning(&self, host: Host, height: u64, sealed: Option<u64>, da_height: u64) -> u64 {
        let hold = if host.role != Role::Full {
            // Members keep the blocks whose object in the archive can still change.
            sealed
        } else if self.script.has(Feature::Forced) {
            let is_checked = |(final_at, _): &&(u64, u64)| final_at + CHECKED_DA_BLOCKS <= da_height;
            Some(self.final_heights.iter().rfind(is_checked).map_or(0, |(_, checked)| *checked))
        } else {
            None
        };
        height.saturating_sub(self.keep_blocks).min(hold.unwrap_or(u64::MAX))
    }

    /// Checks that the nodes have deleted the headers that were due at the last check.
    pub async fn check_header_pruning(&self) {
        if !self.script.has(Feature::Headers) {
            return;
        }
        let served = self.ledger.served.borrow().clone();
        // A member's held blocks keep the floor down, and all members keep the headers from the floor on.
        let voters = served.iter().filter(|(host, _)| host.role != Role::Full);
        let held_floor = voters.filter_map(|(_, before)| before.held_from).min();
        for (host, before) in served.into_iter().filter(|(host, _)| self.prunes(*host)) {
            let held_from = if host.role == Role::Full { before.held_from } else { held_floor };
            let due = before.first.min(before.last.saturating_sub(KEPT_HEADERS));
            let due = due.min(held_from.unwrap_or(u64::MAX));
            let oldest = async || self.network.first_header(host).await;
            let first = self.wait_for(&format!("the oldest header of {host}"), oldest).await;
            if first + PRUNING_SLACK_HEADERS < due {
                self.report(format!("P15: {host} keeps its headers from {first} on, instead of {due}"));
            }
        }
    }

    fn newest_snapshot(&self, host: Host) -> Option<u64> {
        let folders = fs::read_dir(self.sh.path(&format!("{host}/data/snapshots"))).ok()?.flatten();
        // A complete snapshot has the signed header that commits to its state.
        let complete = folders.filter(|folder| folder.path().join("next").exists());
        complete.filter_map(|folder| folder.file_name().to_str()?.parse::<u64>().ok()).max()
    }

    /// Reports the first warning after the first `length` bytes of a node's log.
    fn check_log(&self, host: Host, length: usize) {
        let planned = fs::read(self.sh.path(&format!("cluster/hosts/{host}/home/config/evnode.yaml"))).ok();
        let is_outdated = planned != fs::read(self.sh.path(&format!("{host}/config/evnode.yaml"))).ok();
        let log = self.log(host);
        let text = String::from_utf8_lossy(&log[length..]);
        let is_excused = |line: &str| is_outdated && line.contains(LOST_PEER);
        if let Some(line) = text.lines().find(|line| is_warning(line) && !is_excused(line)) {
            self.report(format!("the healthy {host} warns: {line}"));
        }
    }
}

#[test]
fn trouble_is_found_in_statuses_and_logs() {
    let healthy = json!({ "reasons": [], "da": { "trouble": null }, "follow": null });
    assert!(troubles(&healthy).is_empty());
    let troubled = json!({ "reasons": ["disk"], "cluster": { "archive": { "lost": [3, 9] } } });
    assert_eq!(troubles(&troubled), [r#"/reasons ["disk"]"#, "/cluster/archive/lost [3,9]"]);
    for (line, expected) in [
        ("2027-01-01T00:00:00Z  WARN baton: cannot read DA: retrying", true),
        ("2027-01-01T00:00:00Z ERROR baton: forced inclusion violated", true),
        ("2027-01-01T00:00:00Z  WARN baton: the engine is working on a slow block", false),
        ("2027-01-01T00:00:00Z  INFO baton: WARN", false),
    ] {
        assert_eq!(is_warning(line), expected, "{line}");
    }
}
