//! The operator's habits: retries, slips, and the command sequences that several guides share.

use std::time::{Duration, Instant};

use rand::RngExt;
use tokio::time::sleep;

use crate::hosts::{Host, Port, Role, names};
use crate::outage::{BLOCKED_AFTER, Outage};
use crate::patience;
use crate::script::{Feature, Slip};
use crate::settings::flags;
use crate::shell::Output;
use crate::year::Year;

/// Refusals with code 64 that end by themselves. On a busy machine, any member can lag or miss heartbeats.
///
/// A member learns of new funds only with its next periodic check.
const TRANSIENT: &[&str] = &[
    "cannot take over",
    "wait until",
    "does not reply",
    "reply now",
    "in a moment",
    "needs it for",
    "cannot pay a fee",
    "running with this release",
];
/// A phrase that every refusal contains.
const ANY_REFUSAL: &[&str] = &[""];
/// Time within which a new full node that has the blocks finalizes them, unless it needs `baton da move`.
const FINALIZES_WITHIN: Duration = Duration::from_secs(8);

impl Year {
    /// Returns the flags that direct a command to a running node.
    pub fn at(&self, host: Host) -> String {
        if !self.script.has(Feature::Control) {
            return format!("--home {host}");
        }
        let address = self.network.address(host, Port::Control);
        format!("--remote https://{address} --remote-tls cluster/operators/admin")
    }

    /// Runs a command that must succeed, and repeats it while its exit code asks for that.
    pub async fn insist(&self, line: &str) -> Output {
        self.retry(line, &[], TRANSIENT).await
    }

    /// Repeats a command until the state that it requires is reached.
    pub async fn until_accepted(&self, line: &str) {
        self.retry(line, &[], ANY_REFUSAL).await;
    }

    /// Repeats a command until it succeeds, or reports one of the phrases in `done`.
    ///
    /// During a lasting outage, any refusal is right if it changes nothing, and the command works after the repair.
    async fn retry(&self, line: &str, done: &[&str], transient: &[&str]) -> Output {
        let mut began = Instant::now();
        loop {
            let files = self.outages.lasting.get().map(|_| self.sh.settings_and_keys());
            let output = self.sh.attempt(line).await;
            let Output { code, text, .. } = &output;
            let reports = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
            if *code == Some(0) || reports(done) {
                return output;
            }
            self.running();
            let is_refused = matches!(code, Some(64 | 78));
            let may_retry = matches!(code, Some(1 | 75)) || (*code == Some(64) && reports(transient));
            if let Some(files) = files.filter(|_| is_refused || may_retry) {
                // An installation that fails halfway continues in its next run.
                if is_refused && line.starts_with("baton ") && !line.starts_with("baton init") {
                    self.sh.check_unchanged(line, &files);
                }
                if !may_retry || began.elapsed() >= BLOCKED_AFTER {
                    self.repair().await;
                    began = Instant::now();
                }
            } else {
                assert!(
                    may_retry && began.elapsed() < patience(),
                    "`{line}` ended with {code:?}: {text}{}",
                    self.describe().await
                );
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Runs a command that changes something, with the step's slip. A second run must succeed too.
    pub async fn change(&mut self, line: &str) -> Output {
        self.change_once(line, &[]).await
    }

    /// Like `change`, but a second run may be refused with one of the phrases in `done`.
    pub async fn change_once(&mut self, line: &str, mut done: &[&str]) -> Output {
        let kind: String =
            line.split(' ').take(3).flat_map(str::chars).filter(|c| c.is_alphabetic()).collect();
        match self.slip {
            Some((Slip::Interrupt, has_happened)) => {
                let usual = self.durations.get(&kind).copied().unwrap_or(Duration::from_millis(200));
                let first = self.sh.run_for(line, usual.mul_f64(self.rng.random())).await;
                self.slip = Some((Slip::Interrupt, has_happened || first.code.is_none()));
            }
            Some((Slip::Repeat, _)) => {
                self.insist(line).await;
                self.slip = Some((Slip::Repeat, true));
            }
            Some((Slip::Skip | Slip::Lasting, _)) | None => done = &[],
        }
        let began = Instant::now();
        let output = self.retry(line, done, TRANSIENT).await;
        self.durations.insert(kind, began.elapsed());
        output
    }

    /// Returns whether the operator leaves out an instruction of the guide.
    pub fn skips(&mut self, instruction: &str) -> bool {
        let Some((Slip::Skip, has_happened)) = &mut self.slip else { return false };
        *has_happened = true;
        self.sh.note(&format!("# skip {instruction}"));
        true
    }

    /// Runs `baton cluster wait --CONDITION`.
    pub async fn wait(&self, host: Host, condition: &str) {
        self.insist(&format!("baton cluster wait --{condition} --timeout 15s --home {host}")).await;
    }

    /// Makes `host` the leader, and waits for its first block.
    pub async fn hand_off(&self, host: Host) {
        self.until_reported(host).await;
        let leads = async || {
            self.insist(&format!("baton handoff --to {host} --forward {}", self.at(host))).await;
            self.advance().await;
            self.leader().await == host
        };
        self.until(&format!("P14: {host} to take over"), leads).await;
    }

    /// Waits until the leader has a current report of `host`. A member is ready up to a heartbeat before that.
    async fn until_reported(&self, host: Host) {
        let height = self.height(host).await;
        let is_reported = async || {
            let status = self.network.status(self.leader().await).await;
            let Some(members) = status["cluster"]["members"].as_array() else { return false };
            let member = members.iter().find(|member| member["name"] == host.to_string());
            member.is_some_and(|member| {
                member["executed"].as_u64() >= Some(height) && member["eligible"] == true
            })
        };
        self.until(&format!("the leader to learn that {host} is eligible at {height}"), is_reported).await;
    }

    /// Stops a voter once the cluster allows it, and checks that the chain continues without it.
    ///
    /// While a voter is away or has a full disk, the operator accepts downtime instead of waiting.
    pub async fn stop_safely(&self, host: Host) {
        if self.is_single() || host.role == Role::Full {
            return self.stop(host).await;
        }
        let was_impaired = self.outages.impaired_voter().is_some();
        if was_impaired {
            let can_stop =
                self.sh.attempt(&format!("baton cluster wait --can-stop --timeout 1s --home {host}")).await;
            if can_stop.code != Some(0) {
                self.sh.note("# accept downtime");
                return self.stop(host).await;
            }
        } else {
            self.wait(host, "can-stop").await;
        }
        let is_paused = !self.network.status(host).await["cluster"]["paused"].is_null();
        self.stop(host).await;
        if is_paused || self.outages.lasting.get() == Some(Outage::Da) {
            // A consistent read needs a leader and a quorum too.
            let other = self.fit_members().into_iter().find(|other| *other != host).expect("a second member");
            self.nonces(other, "latest").await;
        } else {
            self.advance().await;
        }
        if was_impaired && self.outages.impaired_voter().is_none() {
            self.report(format!("P14: {host} could stop, but the chain has stopped without it"));
        }
    }

    /// Starts a stopped node, and waits until the next one may stop.
    async fn resume(&self, host: Host) {
        self.start(&[host]);
        if host.role == Role::Full || self.outages.full_disk.get() == Some(host) {
            self.until(&format!("{host} to start"), async || self.network.is(host, "live").await).await;
        } else {
            self.wait(host, "caught-up").await;
        }
    }

    /// One node's part of a rolling restart.
    pub async fn restart(&self, host: Host) {
        self.stop_safely(host).await;
        self.resume(host).await;
    }

    /// Gives a running node the current files. If it has yet to follow a move, that happens while it is stopped.
    pub async fn update(&mut self, host: Host) {
        let (must_move, included) = (self.unmoved.remove(&host), self.included(host).await);
        if must_move && host.role == Role::Full && included + 1 < self.first_moved_block {
            self.sh.note(&format!("# the members had pruned blocks that were not final on {host}"));
            self.destroy(&[host]).await;
            return self.install_full_node(host).await;
        }
        self.stop_safely(host).await;
        if must_move {
            self.change(&self.move_command(host)).await;
        }
        self.deploy(host).await;
        self.resume(host).await;
    }

    /// Returns the command that moves a stopped node to the chain's namespaces and network.
    pub fn move_command(&self, host: Host) -> String {
        format!("baton da move --yes --home {host} {}", flags(&self.da_settings()))
    }

    /// Returns the number of moves to another namespace or network.
    pub fn moves(&self) -> u8 {
        self.namespace_moves + self.da.number
    }

    /// Makes and starts a full node on an empty disk.
    pub async fn install_full_node(&mut self, host: Host) {
        self.deploy(host).await;
        self.start(&[host]);
        self.until_new_node_finalizes(host).await;
    }

    /// Waits until a new full node has finalized the present tip, with the guide's remedy for a chain that has moved.
    pub async fn until_new_node_finalizes(&self, host: Host) {
        let height = self.height(self.leader().await).await;
        self.until(&format!("the new {host} to fetch the chain"), async || self.height(host).await >= height)
            .await;
        let is_final = async || (self.included(host).await >= height).then_some(());
        let may_need_move =
            self.namespace_moves > 0 || (self.da.number > 0 && !self.script.has(Feature::Archive));
        if may_need_move && self.poll(FINALIZES_WITHIN, &is_final).await.is_none() {
            self.stop(host).await;
            self.insist(&self.move_command(host)).await;
            self.start(&[host]);
        }
        self.wait_for(&format!("the new {host} to finalize"), is_final).await;
    }

    /// Removes the keys of earlier rotations from a running member.
    pub async fn retire_old_keys(&self, host: Host) {
        if self.rotations.is_empty() {
            return;
        }
        let keys = self.sh.run(&format!("baton keys list --home {host}")).await;
        for rotation in self.rotations.iter().filter(|rotation| keys.contains(&rotation.old)) {
            self.until_accepted(&format!("baton keys retire {} --home {host}", rotation.old)).await;
        }
    }

    /// Deploys and restarts one node after the other.
    pub async fn roll(&mut self, hosts: &[Host]) {
        for &host in hosts {
            self.deploy(host).await;
            self.restart(host).await;
        }
    }

    /// Puts the plan's roster into force.
    pub async fn apply_roster(&mut self, at: Host) {
        self.change(&format!("baton cluster roster --file cluster/roster {}", self.at(at))).await;
    }

    /// Lets all other voters join `first` with new homes.
    pub async fn grow(&mut self, first: Host) {
        let others = self.voters_except(first);
        if !others.is_empty() {
            self.apply_roster(first).await;
        }
        for &host in &others {
            self.deploy(host).await;
            self.start(&[host]);
        }
        for &host in &others {
            self.wait(host, "caught-up").await;
        }
        if !others.is_empty() {
            self.change(&format!("baton cluster promote {} --forward {}", names(&others), self.at(first)))
                .await;
        }
    }
}
