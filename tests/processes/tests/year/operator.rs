//! The operator's habits: retries, slips, and the command sequences that several guides share.

use std::time::{Duration, Instant};

use rand::RngExt;
use sim::process::PATIENCE;
use tokio::time::sleep;

use crate::hosts::{Host, Port, Role, names};
use crate::script::{Feature, Slip};
use crate::shell::Output;
use crate::year::Year;

/// Refusals with code 64 that end by themselves. On a busy machine, any member can lag or miss heartbeats.
const TRANSIENT: &[&str] =
    &["cannot take over", "wait until", "does not reply", "reply now", "in a moment", "needs it for"];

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
        self.insist_unless(line, &[]).await
    }

    async fn insist_unless(&self, line: &str, done: &[&str]) -> Output {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let output = self.sh.attempt(line).await;
            let Output { code, text, .. } = &output;
            let reports = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
            if *code == Some(0) || reports(done) {
                return output;
            }
            self.running();
            let may_retry = matches!(code, Some(1 | 75)) || (*code == Some(64) && reports(TRANSIENT));
            assert!(
                may_retry && Instant::now() < deadline,
                "`{line}` ended with {code:?}: {text}{}",
                self.describe().await
            );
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
            Some((Slip::Skip, _)) | None => done = &[],
        }
        let began = Instant::now();
        let output = self.insist_unless(line, done).await;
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
        let leads = async || {
            self.insist(&format!("baton handoff --to {host} --forward {}", self.at(host))).await;
            self.advance().await;
            self.leader().await == host
        };
        self.until(&format!("P14: {host} to take over"), leads).await;
    }

    /// Stops a voter once the cluster allows it, and checks that the chain continues without it.
    pub async fn stop_safely(&self, host: Host) {
        if self.is_single() {
            return self.stop(host).await;
        }
        self.wait(host, "can-stop").await;
        let is_paused = !self.network.status(host).await["cluster"]["paused"].is_null();
        self.stop(host).await;
        if is_paused {
            // A consistent read needs a leader and a quorum too.
            let other = self.members().into_iter().find(|other| *other != host).expect("a second member");
            self.nonces(other, "latest").await;
        } else {
            self.advance().await;
        }
    }

    /// One node's part of a rolling restart.
    pub async fn restart(&self, host: Host) {
        if host.role == Role::Full {
            self.stop(host).await;
            self.start(&[host]);
            return self.until("the full node", async || self.network.is(host, "live").await).await;
        }
        self.stop_safely(host).await;
        self.start(&[host]);
        self.wait(host, "caught-up").await;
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
