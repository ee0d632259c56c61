//! Abuses an Ethereum cluster of three while honest users send 200 transfers per second (P11).
//!
//! After a baseline, each abuse runs alone, and then all run together. No member may exit or exceed 2 GiB, the leader
//! must stay, every honest transfer must be mined, and the p99 of the time to a receipt must stay within twice the
//! baseline's. The members have the settings that `baton init` writes, except for a smaller queue.
//!
//! The trial measures time, so it needs an optimised binary and an idle machine: `make nightly STEPS=abuse`.
//! `docs/internals/testing.md` lists its environment variables.

mod abuses;
mod accounts;
mod afterwards;
mod cap;
mod honest;
mod slow;
pub mod tally;
mod workloads;

use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use sim::process::{EthCluster, PATIENCE, Wish, quantity};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::abuses::{Abuse, FORCED_NAMESPACE};
use self::accounts::Tips;
use self::cap::{Caps, MEMORY_CAP_MIB, memory_mib};
use self::honest::{Honest, Receipts};
use self::tally::Tally;

const DEFAULT_PHASE: Duration = Duration::from_secs(60);

/// The abusers' threads. On the honest users' threads, the time that abusers take to sign and send would count as
/// the cluster's latency.
static ABUSERS: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(2).thread_name("abusers").enable_all().build();
    runtime.expect("the operating system gives threads")
});

/// The queue holds more than one block of transfers, and the abusers can fill it within seconds.
const SETTINGS: [&str; 3] = ["--queue.max_txs=5000", "--eth.order=tip", EthCluster::PUBLIC_POOL];

/// The pause between phases, in which abandoned requests end.
const REST: Duration = Duration::from_secs(2);

/// A name and its abuses.
type Phase = (&'static str, Vec<(&'static str, Abuse)>);

/// Returns the phases that `BATON_ABUSES` selects. `together` combines the selected abuses, or all if none is named.
fn phases() -> Vec<Phase> {
    let all = Abuse::ALL.map(|(name, _)| name).join(",") + ",together";
    let selection = std::env::var("BATON_ABUSES").unwrap_or_else(|_| all.clone());
    let names: Vec<&str> = selection.split(',').collect();
    assert!(
        names.iter().all(|name| all.split(',').any(|known| known == *name)),
        "BATON_ABUSES is a part of {all}"
    );
    let selected: Vec<_> = Abuse::ALL.into_iter().filter(|(name, _)| names.contains(name)).collect();
    let mut phases: Vec<Phase> = selected.iter().map(|abuse| (abuse.0, vec![*abuse])).collect();
    if names.contains(&"together") {
        phases.push(("together", if selected.is_empty() { Abuse::ALL.to_vec() } else { selected }));
    }
    phases
}

/// Returns the highest peak of resident memory among the members, in MiB. Panics if a member has exited or has
/// exceeded the cap.
fn peak_memory_mib(cluster: &EthCluster) -> u64 {
    let peak = |number| {
        let mib = memory_mib(cluster.members.pid(number), "VmHWM:");
        let mib = mib.unwrap_or_else(|| panic!("n{number} has exited:\n{}", cluster.members.tail(number)));
        assert!(mib <= MEMORY_CAP_MIB, "n{number} has used {mib} MiB");
        mib
    };
    (0..3).map(peak).max().expect("there are members")
}

/// Runs `work`, and ends the trial as soon as a member exits or exceeds the memory cap.
async fn watched<T>(cluster: &EthCluster, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            result = &mut work => return result,
            () = sleep(Duration::from_millis(100)) => peak_memory_mib(cluster),
        };
    }
}

struct Trial<'a> {
    cluster: &'a EthCluster,
    honest: Honest,
    tips: Tips,
    length: Duration,
    /// The broken promises. The trial continues after one, so that the table is complete.
    failures: Vec<String>,
}

impl<'a> Trial<'a> {
    async fn new(cluster: &'a EthCluster) -> Self {
        let seconds =
            std::env::var("BATON_ABUSE_SECONDS").ok().map(|text| text.parse().expect("a number of seconds"));
        let length = seconds.map_or(DEFAULT_PHASE, Duration::from_secs);
        let suggested = cluster.eth[0].get("eth_maxPriorityFeePerGas", json!([])).await;
        let tips = Tips::from_suggestion(quantity(&suggested));
        println!("phase        sent  mined retries  p50 ms  p99 ms  max ms  ratio elections peak MiB");
        Self { cluster, honest: Honest::new(&cluster.eth[..3], tips.honest), tips, length, failures: vec![] }
    }

    /// Runs one phase, and prints its row. Returns the p99 of the time to a receipt.
    async fn phase(&mut self, (name, abuses): Phase, baseline: Option<Duration>) -> Duration {
        let (cluster, mut tasks) = (self.cluster, JoinSet::new());
        let leader = cluster.leader().await;
        let tallies: Vec<(&str, Tally)> = {
            let _on_their_threads = ABUSERS.enter();
            abuses.iter().map(|(name, abuse)| (*name, abuse.start(cluster, self.tips, &mut tasks))).collect()
        };
        // A short phase lasts until each abuse has had an effect. Forced transactions take an epoch.
        let (began, length) = (Instant::now(), self.length);
        let has_effect = || tallies.iter().all(|(_, tally)| !tally.is_empty());
        let is_over = || began.elapsed() >= length && (has_effect() || began.elapsed() >= length + PATIENCE);
        let receipts = watched(cluster, self.honest.run(is_over)).await;
        assert!(tasks.try_join_next().is_none(), "an abuser of `{name}` has ended");
        tasks.shutdown().await;

        let (p99, elections) = (receipts.percentile(99), cluster.leader().await.1 - leader.1);
        let ratio = p99.div_duration_f64(baseline.unwrap_or(p99));
        self.print_row(name, &receipts, ratio, elections);
        tallies.iter().for_each(|(name, tally)| println!("    {name}: {tally}"));
        let checks = [
            (has_effect(), "an abuse got no reply".to_owned()),
            (elections == 0, format!("the term rose by {elections}")),
            (
                receipts.mined() == receipts.sent,
                format!("{} transfers were not mined", receipts.sent - receipts.mined()),
            ),
            (ratio <= 2.0, format!("the p99 is {ratio:.2} times the baseline's")),
        ];
        self.failures.extend(
            checks.iter().filter(|(holds, _)| !holds).map(|(_, failure)| format!("{name}: {failure}")),
        );
        sleep(REST).await;
        p99
    }

    fn print_row(&self, name: &str, receipts: &Receipts, ratio: f64, elections: u64) {
        let [p50, p99, max] = [50, 99, 100].map(|percent| receipts.percentile(percent).as_millis());
        let (sent, mined, retries, peak) =
            (receipts.sent, receipts.mined(), receipts.errors.len(), peak_memory_mib(self.cluster));
        println!(
            "{name:<10} {sent:>6} {mined:>6} {retries:>7} {p50:>7} {p99:>7} {max:>7} {ratio:>6.2} {elections:>9} {peak:>8}"
        );
        if retries > 0 {
            let errors = Tally::default();
            receipts.errors.iter().for_each(|error| errors.add(error));
            println!("    honest users: {errors}");
        }
    }
}

/// Creates the homes of a cluster. Only the first three members are abused.
async fn homes(members: usize) -> EthCluster {
    // The clients hold more connections than the usual soft limit allows.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("a soft limit can be raised");
    // A member enters its cgroup only after its start.
    let memory = format!("--node.memory={}", MEMORY_CAP_MIB << 20);
    let settings = [&SETTINGS[..], &[memory.as_str()]].concat();
    let flags = ["--da.block_time=1s", "--da.forced_inclusion_namespace", FORCED_NAMESPACE];
    let genesis_flags = vec!["--forced-inclusion-epoch=50".to_owned()];
    let wish = Wish { genesis_flags, ..Wish::of(members, &flags) };
    EthCluster::new(wish, &EthCluster::genesis(accounts::funded()), &settings).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes a quarter of an hour; `make nightly` runs it"]
async fn no_abuse_stops_honest_users() {
    let (phases, mut caps, mut cluster) = (phases(), Caps::default(), homes(3).await);
    cluster.start_all().await;
    match (0..3).try_for_each(|number| caps.add(cluster.members.pid(number))) {
        Ok(()) => println!("memory: a cgroup caps each member at {MEMORY_CAP_MIB} MiB"),
        Err(error) => println!("memory: no cgroup ({error}); the trial only watches the resident memory"),
    }
    let mut trial = Trial::new(&cluster).await;
    let baseline = trial.phase(("baseline", vec![]), None).await;
    for phase in phases {
        trial.phase(phase, Some(baseline)).await;
    }
    let Trial { failures, tips, .. } = trial;
    failures.iter().for_each(|failure| println!("FAILED {failure}"));

    watched(&cluster, afterwards::high_tips_overtake_a_full_queue(&cluster, tips)).await;
    println!("peak resident memory of a member: {} of {MEMORY_CAP_MIB} MiB", peak_memory_mib(&cluster));
    if let Some(peak) = caps.peak_mib() {
        println!("peak memory of a member's cgroup, with the page cache: {peak} MiB");
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

/// The old member is a voter from the start, so that the log keeps a version that it can read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs an earlier release; scripts/upgrade.sh builds one and runs this"]
async fn an_old_release_follows_an_abused_chain() {
    let old =
        PathBuf::from(std::env::var_os("BATON_OLD").expect("BATON_OLD names the earlier release's binary"));
    let mut cluster = homes(4).await;
    // An old release refuses the settings that a newer `baton init` writes, so it creates its own home.
    cluster.members.set_program(3, Some(&old));
    cluster.members.set_flags(3, &["--eth.address", &cluster.eth[3].server().to_string()]);
    cluster.members.replace_disk(3).await;
    cluster.start_all().await;
    let members = &cluster.members;
    let has_new_leader = || async {
        members.leader().await != 3
            || members.command(3, &["handoff", "--to", members.name(0)]).await.0 == Some(0)
    };
    members.until("a leader of this release", has_new_leader).await;

    let mut trial = Trial::new(&cluster).await;
    trial.phase(("together", Abuse::ALL.to_vec()), None).await;
    afterwards::an_old_release_follows(&cluster, &old).await;
    assert!(trial.failures.is_empty(), "{:#?}", trial.failures);
}
