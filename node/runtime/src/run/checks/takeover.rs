//! Tests what a new leader needs and a follower does not: new connections to the voters, and DA.

use std::time::Duration;

use actix::Recipient;
use baton_actors::world::World;
use baton_messages::cluster::{GetCluster, MemberView};
use baton_messages::da::GetDaHead;
use baton_ports::health::{Check, Checked, MIN_SILENCE};
use baton_storage::Reader;
use baton_transport::inquiry::InquiryError;
use baton_web::spending::SpendingFeed;
use futures::future::join_all;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::{Instant, sleep};

use super::TICK;
use crate::cluster::Security;
use crate::cluster::inquiry::Inquirer;
use crate::config::cluster::Cluster;
use crate::config::{BootstrapMode, Config};

/// Interval between the runs of a check that passes.
const INTERVAL: Duration = Duration::from_secs(5);
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which the loaded certificate's end is compared with the clock.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

/// The parts of a member that the checks use.
pub(in crate::run) struct Member {
    pub checked: Recipient<Checked>,
    pub cluster: Recipient<GetCluster>,
    /// Seconds until the transport's certificate expires.
    pub certificate: Gauge,
    pub da_head: Recipient<GetDaHead>,
    /// `None` on a witness.
    pub spending: Option<SpendingFeed>,
    pub reader: Reader,
    pub world: World,
}

impl Member {
    pub(super) async fn check(&self, config: &Config) {
        if let Some(cluster) = &config.raft.cluster {
            futures::join!(self.check_connections(config, cluster), self.check_da());
        }
    }

    pub(super) fn report(&self, check: Check, problems: impl IntoIterator<Item = String>) {
        // If the mailbox is full, the next run repeats the result.
        let _ = self.checked.try_send(check.found(problems));
    }

    async fn check_connections(&self, config: &Config, cluster: &Cluster) {
        let Ok(Some(files)) = config.raft.tls.files() else { return };
        let (security, name) = (Security::Tls(files), &config.raft.node_id);
        let (mut inquirer, mut has_failed, mut due) = (None, false, Instant::now());
        loop {
            if self.certificate.get() < 0 {
                self.report(Check::Connections, ["this node's certificate has expired".to_owned()]);
                due = Instant::now();
            } else if Instant::now() >= due {
                // Like the transport, keep the last files that were valid.
                inquirer = Inquirer::new(&security, name, &self.world).ok().or(inquirer);
                let problem = self.connect_to_voters(inquirer.as_ref(), name, cluster).await;
                // A single failure may be a restart or a renewal in progress.
                let is_repeated = std::mem::replace(&mut has_failed, problem.is_some());
                self.report(Check::Connections, problem.filter(|_| is_repeated));
                due = Instant::now() + if has_failed { 2 * TICK } else { INTERVAL };
            }
            sleep(EXPIRY_INTERVAL).await;
        }
    }

    /// Returns a problem if running voters accept no new connection, and the rest would be no majority after a failover.
    async fn connect_to_voters(
        &self,
        inquirer: Option<&Inquirer>,
        own: &str,
        cluster: &Cluster,
    ) -> Option<String> {
        let (inquirer, view) = (inquirer?, self.cluster.send(GetCluster).timeout(REPLY_TIMEOUT).await.ok()?);
        let voters = view.members.iter().filter(|line| line.voter);
        let silence = view.silent_after_ms.max(MIN_SILENCE.as_secs() * 1_000);
        // The status already reports a silent voter.
        let is_running = |line: &&MemberView| line.told_ms_ago.is_some_and(|ms| ms <= silence);
        let others = voters
            .clone()
            .filter(is_running)
            .filter(|line| line.member.name != own && !line.member.is_record());
        let tried = join_all(others.clone().map(|line| connect(inquirer, line, cluster))).await;
        let is_leader =
            |line: &MemberView| view.leader.as_ref().is_some_and(|it| it.name == line.member.name);
        let connected = others.zip(&tried).filter(|(line, problem)| problem.is_none() && !is_leader(line));
        let votes = 1 + connected.count() + voters.clone().filter(|line| line.member.is_record()).count();
        tried.into_iter().flatten().next().filter(|_| votes <= voters.count() / 2)
    }

    /// Reports a problem only once another member has posted meanwhile, since no failover cures a shared outage.
    async fn check_da(&self) {
        let Some(spending) = &self.spending else { return };
        let (mut failures, mut included_before) = (0, None);
        loop {
            sleep(if failures > 0 { 2 * TICK } else { INTERVAL }).await;
            let included = self.reader.da_progress().included;
            let is_empty =
                spending.borrow().balance_tia.as_ref().is_some_and(|tia| tia.as_f64() == Some(0.0));
            let problem = match self.da_head.send(GetDaHead).timeout(REPLY_TIMEOUT).await {
                Ok(Ok(_)) => is_empty.then(|| "this member's account is empty".to_owned()),
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("this member's DA node does not reply".to_owned()),
            };
            failures = if problem.is_some() { failures + 1 } else { 0 };
            // At the first failure, a submission from before the outage may still be recorded.
            included_before = included_before.or(Some(included)).filter(|_| failures > 1);
            self.report(
                Check::Da,
                problem.filter(|_| included_before.is_some_and(|before| included > before)),
            );
        }
    }
}

/// Tries the addresses that the transport would, and returns the problem if none works.
async fn connect(inquirer: &Inquirer, voter: &MemberView, cluster: &Cluster) -> Option<String> {
    let (name, mut problem) = (&voter.member.name, None);
    let mut addresses = vec![cluster.dial.get(name).unwrap_or(&voter.member.address)];
    if let (BootstrapMode::Peers(peers), None) = (&cluster.first, cluster.dial.get(name)) {
        addresses.extend(peers.iter().filter(|peer| peer.name == *name).map(|peer| &peer.address));
    }
    addresses.dedup();
    for address in addresses {
        match inquirer.connect(address).await {
            Ok(_) | Err(InquiryError::Unsupported) => return None,
            Err(error) => problem = Some(format!("cannot connect to {name}: {error}")),
        }
    }
    problem
}
