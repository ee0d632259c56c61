//! Tests what a new leader needs and a follower does not: new connections to the voters, and DA.

use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::{ClusterView, GetCluster, MemberView};
use baton_messages::da::GetDaHead;
use baton_messages::reason::{Kind, Reason, ReasonsFound};
use baton_ports::da_cost::Pricing;
use baton_ports::health::{MIN_SILENCE, NEEDS_LEADER};
use baton_ports::world::World;
use baton_storage::Reader;
use baton_transport::cluster::Security;
use baton_transport::cluster::inquiry::Inquirer;
use baton_transport::inquiry::InquiryError;
use baton_web::admin::retention::RetentionFeed;
use baton_web::spending::SpendingFeed;
use futures::future::join_all;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::{Instant, sleep};

use super::TICK;
use crate::config::cluster::Cluster;
use crate::config::{BootstrapMode, Config};
use crate::run::spending::BalanceFeed;

/// Interval between the runs of a check that passes.
const INTERVAL: Duration = Duration::from_secs(5);
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which the loaded certificate's end is compared with the clock.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

/// The parts of a member that the checks use.
pub(in crate::run) struct Member {
    pub reasons: Recipient<ReasonsFound>,
    pub cluster: Recipient<GetCluster>,
    /// Seconds until the transport's certificate expires.
    pub certificate: Gauge,
    pub da_head: Recipient<GetDaHead>,
    pub pricing: Pricing,
    /// `None` on a witness.
    pub spending: Option<SpendingFeed>,
    pub retention: RetentionFeed,
    pub balance: Option<BalanceFeed>,
    pub reader: Reader,
    pub world: World,
}

impl Member {
    pub(super) async fn check(&self, config: &Config) {
        if let Some(cluster) = &config.raft.cluster {
            futures::join!(self.check_connections(config, cluster), self.check_da());
        }
    }

    pub(super) fn report(&self, kind: Kind, problems: impl IntoIterator<Item = String>) {
        // If the mailbox is full, the next run repeats the result.
        let _ = self.reasons.try_send(kind.found(problems));
    }

    async fn check_connections(&self, config: &Config, cluster: &Cluster) {
        let Ok(Some(files)) = config.raft.tls.files() else { return };
        let (security, name) = (Security::Tls(files), &config.raft.node_id);
        let (mut inquirer, mut failed_at, mut due) = (None, None::<Instant>, Instant::now());
        loop {
            if self.certificate.get() < 0 {
                self.report(Kind::Connections, ["this node's certificate has expired".to_owned()]);
                due = Instant::now();
            } else if Instant::now() >= due {
                // Like the transport, keep the last files that were valid.
                inquirer = Inquirer::new(&security, name, &self.world).ok().or(inquirer);
                let problem = self.connect_to_voters(inquirer.as_ref(), name, cluster, failed_at).await;
                // A single failure may be a restart or a renewal in progress.
                let is_repeated = failed_at.is_some();
                failed_at = problem.is_some().then(|| failed_at.unwrap_or_else(Instant::now));
                for kind in [Kind::Connections, Kind::Majority] {
                    let found = problem.as_ref().filter(|it| is_repeated && it.kind == kind);
                    self.report(kind, found.map(|it| it.text.clone()));
                }
                due = Instant::now() + if failed_at.is_some() { 2 * TICK } else { INTERVAL };
            }
            sleep(EXPIRY_INTERVAL).await;
        }
    }

    pub(super) async fn view(&self) -> Option<ClusterView> {
        self.cluster.send(GetCluster).timeout(REPLY_TIMEOUT).await.ok()
    }

    /// Tests new connections. `failed_at` is the time since which the tests have failed.
    async fn connect_to_voters(
        &self,
        inquirer: Option<&Inquirer>,
        own: &str,
        cluster: &Cluster,
        failed_at: Option<Instant>,
    ) -> Option<Reason> {
        let failing_for = failed_at.map_or(Duration::MAX, |at| at.elapsed());
        let (inquirer, view) = (inquirer?, self.view().await?);
        let others =
            view.members.iter().filter(|it| it.voter && it.member.name != own && !it.member.is_record());
        // A silent voter is usually down. If all are silent, they may be refusing this node.
        let is_alone = !others.clone().any(|line| is_running(&view, line));
        let others = others.filter(|line| is_alone || is_running(&view, line));
        let tried =
            join_all(others.map(|line| async move { (line, connect(inquirer, line, cluster).await) })).await;
        judge(&view, &tried, failing_for)
    }

    /// Reports a problem only once another member has posted meanwhile, since no failover cures a shared outage.
    async fn check_da(&self) {
        let Some(feed) = &self.balance else { return };
        let (mut failures, mut included_before, mut last_balance) = (0, None, None);
        loop {
            sleep(if failures > 0 { 2 * TICK } else { INTERVAL }).await;
            let included = self.reader.da_progress().included;
            let funds = feed.borrow().clone();
            let balance = funds.as_ref().map(|funds| funds.utia);
            // An account that runs dry keeps less than one fee, not zero.
            let fee = self.pricing.fee([1]);
            let drained = funds.filter(|funds| funds.utia < fee);
            if last_balance.is_some() && balance > last_balance {
                // New funds make an earlier refusal obsolete.
                self.report(Kind::Refused, None);
                self.report(Kind::Unproven, None);
            }
            last_balance = balance.or(last_balance);
            let problem = match self.da_head.send(GetDaHead).timeout(REPLY_TIMEOUT).await {
                Ok(Ok(_)) => drained.map(|funds| format!("cannot pay a fee of {fee} utia: {funds}")),
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("this member's DA node does not reply".to_owned()),
            };
            failures = if problem.is_some() { failures + 1 } else { 0 };
            // At the first failure, a submission from before the outage may still be recorded.
            included_before = included_before.or(Some(included)).filter(|_| failures > 1);
            self.report(
                Kind::Da,
                problem.filter(|_| included_before.is_some_and(|before| included > before)),
            );
        }
    }
}

pub(super) fn is_running(view: &ClusterView, line: &MemberView) -> bool {
    line.told_ms_ago.is_some_and(|ms| ms <= view.silent_after_ms.max(MIN_SILENCE.as_secs() * 1_000))
}

/// Returns a problem if failed connections to live voters leave this node without a majority, now or after a failover.
fn judge(
    view: &ClusterView,
    tried: &[(&MemberView, Option<InquiryError>)],
    failing_for: Duration,
) -> Option<Reason> {
    let voters = view.members.iter().filter(|line| line.voter);
    let connected = tried.iter().filter(|(_, error)| error.is_none()).map(|(line, _)| &line.member.name);
    let has_leader = view.leader.as_ref().is_some_and(|it| connected.clone().any(|name| *name == it.name));
    let (records, voters) = (voters.clone().filter(|line| line.member.is_record()).count(), voters.count());
    // No verdict counts on a voter that reports its own fault.
    let is_at_fault = |line: &MemberView| {
        line.condition
            .iter()
            .flat_map(|it| it.kinds())
            .any(|kind| matches!(kind, Kind::Connections | Kind::Inbound))
    };
    // A learner adds a vote only in place of a silent or faulty voter. Otherwise it may replace a connected one.
    let staying = tried.iter().filter(|(line, error)| error.is_none() || !is_at_fault(line)).count();
    let votes = usize::from(staying + records < voters) + connected.count() + records;
    let quorum = voters / 2 + 1;
    tried.iter().find_map(|(line, error)| {
        let (name, error) = (&line.member.name, error.as_ref()?);
        // A voter that has sent nothing since the first failure has ended, which the status reports.
        let has_sent = line.told_ms_ago.is_some_and(|ms| Duration::from_millis(ms) < failing_for);
        let is_alive = matches!(error, InquiryError::Refused(_)) || (has_sent && is_running(view, line));
        let needs_leader = votes == quorum && has_leader && !is_at_fault(line);
        let (kind, limit) =
            if needs_leader { (Kind::Majority, NEEDS_LEADER) } else { (Kind::Connections, "") };
        (is_alive && (votes < quorum || needs_leader))
            .then(|| kind.because(format!("{limit}cannot connect to {name}: {error}")))
    })
}

/// Tries the addresses that the transport would, and returns the problem if none works.
async fn connect(inquirer: &Inquirer, voter: &MemberView, cluster: &Cluster) -> Option<InquiryError> {
    let (name, mut problem) = (&voter.member.name, None);
    let mut addresses = vec![cluster.dial.get(name).unwrap_or(&voter.member.address)];
    if let (BootstrapMode::Peers(peers), None) = (&cluster.first, cluster.dial.get(name)) {
        addresses.extend(peers.iter().filter(|peer| peer.name == *name).map(|peer| &peer.address));
    }
    addresses.dedup();
    for address in addresses {
        match inquirer.connect(address).await {
            Ok(_) | Err(InquiryError::Unsupported) => return None,
            Err(error) => problem = Some(error),
        }
    }
    problem
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::{Condition, LeaderHint};

    use super::*;

    /// Returns a view of the voters `a`, `b` and `c`. `b` leads.
    fn three_voters(heard_ms: u64, reason: &str) -> ClusterView {
        let voter = |name: &str| {
            let member = baton_messages::types::Member { name: name.to_owned(), ..Default::default() };
            let condition = Some(Condition { reasons: vec![Reason::decode(reason)], ..Condition::default() });
            MemberView {
                member,
                condition,
                voter: true,
                told_ms_ago: Some(heard_ms),
                ..MemberView::default()
            }
        };
        let leader = Some(LeaderHint { name: "b".to_owned(), ..LeaderHint::default() });
        let members = ["a", "b", "c"].map(voter).to_vec();
        ClusterView { leader, members, silent_after_ms: 5_000, ..ClusterView::default() }
    }

    fn error() -> InquiryError {
        InquiryError::Unreachable("x".to_owned())
    }

    /// Returns the verdict of `a`, which has failed to connect to `c` for two seconds.
    fn verdict(reaches_leader: bool, heard_ms: u64, reason: &str) -> Option<String> {
        let view = three_voters(heard_ms, reason);
        let tried = [(&view.members[1], (!reaches_leader).then(error)), (&view.members[2], Some(error()))];
        judge(&view, &tried, 2 * TICK).map(|reason| reason.to_string())
    }

    #[test]
    fn a_member_is_not_blamed_for_a_dead_or_faulty_voter() {
        assert_eq!(verdict(true, 2_400, ""), None);
        assert_eq!(verdict(true, 10, "connections: expired"), None);
        assert_eq!(
            verdict(false, 10, "connections: expired").unwrap(),
            "connections: cannot connect to b: x"
        );
        for reason in ["", "majority: x"] {
            assert!(verdict(true, 10, reason).unwrap().starts_with("majority: if the leader fails, "));
        }
    }

    #[test]
    fn a_learner_is_judged_as_the_voter_it_would_become() {
        for (fails, reason, expected) in [
            ([false, false, false], "", None),
            ([false, false, true], "", Some(Kind::Majority)),
            ([false, true, true], "", Some(Kind::Connections)),
            ([false, false, true], "connections: expired", None),
        ] {
            let view = three_voters(10, reason);
            let tried: Vec<_> = view.members.iter().zip(fails.map(|it| it.then(error))).collect();
            assert_eq!(judge(&view, &tried, 2 * TICK).map(|it| it.kind), expected, "{fails:?} {reason}");
        }
    }
}
