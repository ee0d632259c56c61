//! The checks at the end of a year: the chain can still grow, and can still be restored.

use rustix::process::Signal;
use sim::process::PATIENCE;

use crate::hosts::{Host, Role};
use crate::install::PASSPHRASE;
use crate::script::Feature;
use crate::settings::{ARCHIVE, KEEP_BLOCKS, flags};
use crate::year::Year;
use crate::{patience, steps};

/// A third party's full node, set up from the guide alone.
const STRANGER: Host = Host { number: 250, role: Role::Full };

impl Year {
    pub async fn check_ending(&mut self) {
        self.sh.note("# ending: a new full node finalizes, a new member leads, and a drill passes");
        self.start_stranger().await;
        if !self.is_single() {
            let old = self.any_member();
            self.wait(old, "can-stop").await;
            let new = steps::substitute(self, old, None).await;
            self.hand_off(new).await;
        }
        self.until_new_node_finalizes(STRANGER).await;
        if self.script.has(Feature::Archive) {
            self.drill().await;
        }
        self.check().await;
    }

    async fn start_stranger(&self) {
        let mut settings =
            [self.host_settings(STRANGER), self.archive_settings(), self.trusted_proposer()].concat();
        settings.push(format!("da.address=http://{}", self.da.address));
        settings.push(format!("snapshot.join_blocks={KEEP_BLOCKS}"));
        let peers = self.peers_flag(&[self.members(), self.present_full_nodes()].concat()).await;
        self.insist(&format!(
            "baton init --home {STRANGER} --node.aggregator=false {} {peers}",
            flags(&settings)
        ))
        .await;
        self.start(&[STRANGER]);
    }

    /// Runs the commands to which `drill.sh` comes down on a host.
    async fn drill(&self) {
        let host = self.leader().await;
        let mut drill = format!("baton backup drill scratch --timeout 60s --home {host}");
        if !self.is_single() {
            let planned = format!("--planned $PWD/cluster/hosts/{host}/home");
            let has_passphrase = self.sh.has(&format!("cluster/hosts/{host}/passphrase"));
            let passphrase = if has_passphrase { PASSPHRASE } else { "" };
            self.insist(&format!("baton backup drill trial --restore $PWD/{ARCHIVE} {planned} {passphrase}"))
                .await;
            drill += &format!(" {planned}");
        }
        self.drill_beside_new_snapshot(&drill).await;
    }

    /// Suspends a drill that has chosen its snapshot, until the archive has a later one than its last block.
    async fn drill_beside_new_snapshot(&self, line: &str) {
        let mut drill = self.sh.spawn("drill", line);
        let output = || self.sh.read("drill.log");
        self.until("the drill to begin", async || output().contains("executing the archive's blocks")).await;
        drill.signal(Signal::STOP);
        let last = self.archive_head()["last"].as_u64();
        if self.script.has(Feature::Pruning) {
            let has_later = async || {
                let head = self.archive_head();
                head["snapshots"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(|listed| listed["height"].as_u64() > last)
            };
            self.until("a later snapshot in the archive", has_later).await;
        }
        drill.signal(Signal::CONT);
        let status = drill.ended(PATIENCE.max(patience())).await;
        let (code, output) = (status.and_then(|status| status.code()), output());
        let last_line = output.lines().last().unwrap_or_default();
        assert!(code == Some(0), "the ending's drill ended with {code:?}: {last_line}\n{output}");
    }
}
