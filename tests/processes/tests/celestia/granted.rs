//! Three members sign their own transactions, with one treasury's fee grants and a read-only token. They survive lost
//! broadcasts, killed leaders and empty accounts, pay for no blob twice, and report the fees that the treasury paid.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::{Value, json};
use sim::process::{DaNetwork, Load, Members, Scrape, free_ports};

use super::lossy::{Loss, LossyProxy};
use super::nginx::Nginx;
use super::{FUNDS_UTIA, finalize, wish};

const MEMBERS: usize = 3;
const GRANT_UTIA: u64 = 10_000_000;
/// Number of DA blocks for which the treasury stays empty.
const EMPTY_BLOCKS: u64 = 5;

/// The members' way to the lossy proxy.
#[derive(Clone, Copy)]
enum Route {
    Direct,
    /// With TLS. A loss then reaches a member as a gateway's error.
    ThroughNginx,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_fee_grants_survive_the_strict_mode() {
    // A leader without funds hands over after this timeout.
    survive(DaNetwork::strict().await, Route::Direct, &["--da.request_timeout=3s"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run with --ignored"]
async fn members_with_fee_grants_survive_the_real_celestia() {
    let test = "celestia::granted::members_with_fee_grants_survive_the_real_celestia";
    if let Some(network) = DaNetwork::real(test).await {
        survive(network, Route::ThroughNginx, &[]).await;
    }
}

#[tokio::test]
async fn the_end_of_a_fee_grant_is_a_deadline() {
    let network = DaNetwork::strict().await;
    let treasury = &network.accounts[0];
    // The first endpoint is down.
    let endpoints = format!("--da.tx_signer.grpc_address=http://127.0.0.1:{},{}", free_ports(1), network.url);
    let options = format!("--da.submit_options={}", json!({ "fee_granter_address": treasury }));
    let mut members =
        Members::on(&network, wish(&network, 1, &["--da.tx_signer.enabled", &endpoints, &options])).await;
    let output = succeed(&members, 0, &["da", "account", "create", "--insecure-fast-kdf"]).await;
    network.grant(treasury, output.lines().next().expect("an address"), Some(GRANT_UTIA)).await;
    let now = UNIX_EPOCH.elapsed().expect("the clock is set").as_secs();
    network.get("dev.ReportGrantEnd", json!([now + 1800])).await;
    members.start(0, &[]);
    let pages = || async {
        let status = members.status(0).await.unwrap_or_default();
        let deadlines = status["deadlines"].as_array().cloned().unwrap_or_default();
        deadlines.iter().any(|deadline| deadline["subject"] == "da-grant" && deadline["urgency"] == "page")
    };
    members.until("the grant's deadline", pages).await;
}

async fn survive(network: DaNetwork, route: Route, flags: &[&str]) {
    let mut trial = Trial::start(network, route, flags).await;
    trial.probe_the_default_limit().await;
    let load = Load::over(&trial.members.kv_urls(), &trial.members.oracle, 1, 2 * trial.network.block_time);
    trial.settle("start").await;
    trial.settle("no fault").await;
    for loss in [Loss::Reply, Loss::Request] {
        trial.proxy.lose(loss).await;
        trial.proxy.heal();
        trial.settle(&format!("lost {loss:?}")).await;
    }
    // A kill resets a member's counter, and the treasury pays for changes of its grants.
    trial.compare_fees().await;
    for loss in [Loss::Reply, Loss::Request] {
        trial.kill_the_leader(loss).await;
    }
    trial.revoke_the_leaders_grant().await;
    trial.empty_the_treasury().await;

    load.stop().await;
    assert!(trial.members.verify_on(&trial.network).await.acknowledged > 0);
    for (lane, blobs) in ["header", "data"].into_iter().zip(trial.network.blobs().await) {
        let repeated = repeated(&blobs);
        println!("{} {lane} blobs; paid twice: {repeated:?}", blobs.len());
        assert!(!blobs.is_empty() && repeated.is_empty());
    }
}

/// Returns the numbers of the blobs that occur again, counted from one. A header's number is its block's height.
fn repeated(blobs: &[Vec<u8>]) -> BTreeSet<usize> {
    let mut numbers = BTreeMap::new();
    let mut repeated = BTreeSet::new();
    for blob in blobs {
        let next = numbers.len() + 1;
        let number = *numbers.entry(blob).or_insert(next);
        if number != next {
            repeated.insert(number);
        }
    }
    repeated
}

struct Trial {
    members: Members,
    nginx: Option<Nginx>,
    proxy: LossyProxy,
    network: DaNetwork,
    treasury: String,
    /// The treasury's balance before the first submission.
    first_balance_utia: u64,
    /// The members' addresses.
    accounts: Vec<String>,
    /// The longest time from a block to its finality, since the last fault.
    longest_delay_ms: Arc<AtomicU64>,
}

impl Trial {
    async fn start(network: DaNetwork, route: Route, flags: &[&str]) -> Self {
        let treasury = network.accounts[0].clone();
        network.fund(&treasury, FUNDS_UTIA).await;
        let proxy = LossyProxy::to(network.grpc_address()).await;
        let mut wish = wish(&network, MEMBERS, flags);
        let nginx = match route {
            Route::Direct => None,
            Route::ThroughNginx => Some(Nginx::before(proxy.address, network.root()).await),
        };
        let mut endpoint = format!("http://{}", proxy.address);
        if let Some(nginx) = &nginx {
            endpoint.clone_from(&nginx.url);
            wish.env.push(("SSL_CERT_FILE".to_owned(), nginx.certificate.display().to_string()));
        }
        wish.flags.extend([
            "--da.tx_signer.enabled".to_owned(),
            "--da.batching_strategy=immediate".to_owned(),
            format!("--da.tx_signer.grpc_address={endpoint}"),
            format!("--da.submit_options={}", json!({ "fee_granter_address": treasury })),
        ]);
        wish.env.push(("BATON_DA_AUTH_TOKEN".to_owned(), network.read_token.clone()));
        let mut members = Members::on(&network, wish).await;
        let mut accounts = vec![];
        for number in 0..MEMBERS {
            let output = succeed(&members, number, &["da", "account", "create", "--insecure-fast-kdf"]).await;
            accounts.push(output.lines().next().expect("an address").to_owned());
        }
        let (code, output) = members.command(0, &["doctor"]).await;
        assert!(code == Some(78) && output.contains(&accounts[0]), "{output}");
        for account in &accounts {
            network.grant(&treasury, account, Some(GRANT_UTIA)).await;
        }
        let first_balance_utia = network.balance(&treasury).await;
        let output = succeed(&members, 0, &["doctor"]).await;
        assert!(output.contains("10.00 TIA") && !output.contains("a full block"), "{output}");
        let longest_delay_ms = Arc::<AtomicU64>::default();
        let urls = (0..MEMBERS).map(|number| members.rpc_url(number) + "/status").collect();
        tokio::spawn(measure_delays(urls, longest_delay_ms.clone()));
        members.start_all().await;
        Self { members, nginx, proxy, network, treasury, first_balance_utia, accounts, longest_delay_ms }
    }

    /// Checks that `doctor` finds nginx's default limit. `compare_fees` later shows that its probes were free.
    async fn probe_the_default_limit(&self) {
        let Some(nginx) = &self.nginx else { return };
        let endpoint = format!("--da.tx_signer.grpc_address={}", nginx.default_url);
        let (code, output) = self.members.command(0, &["doctor", &endpoint]).await;
        assert!(code == Some(78) && output.contains("refuses a full block"), "{output}");
    }

    /// Waits for finality on every member, and prints the fault's effect.
    async fn settle(&self, fault: &str) {
        finalize(&self.members).await;
        println!(
            "{fault}: the longest delay of finality was {} ms; n{} leads at DA height {}",
            self.longest_delay_ms.swap(0, Ordering::Relaxed),
            self.members.leader().await,
            self.network.height().await
        );
    }

    async fn compare_fees(&self) {
        let members = &self.members;
        let command = async |words: &[&str]| members.command(0, words).await.0 == Some(0);
        members.until("a pause", || command(&["pause", "--reason", "fees", "--forward"])).await;
        let agree = || async {
            let paid = self.first_balance_utia - self.network.balance(&self.treasury).await;
            let mut reported = 0;
            for number in 0..MEMBERS {
                let (_, text) = members.answer(number, "/metrics").await.expect("the member runs");
                let metrics = Scrape::parse(&text).expect("valid metrics");
                reported += metrics.value("evnode_spending_da_paid_utia_total").expect("a counter") as u64;
            }
            println!("the treasury has paid {paid} utia, and the members report {reported}");
            paid > 0 && reported == paid
        };
        members.until("equal fees", agree).await;
        println!("spending: {}", members.complete_status(0).await["spending"]);
        members.until("the end of the pause", || command(&["resume", "--forward"])).await;
    }

    /// Kills the leader while the outcome of its broadcast is open, and starts it again as a follower.
    async fn kill_the_leader(&mut self, loss: Loss) {
        self.proxy.lose(loss).await;
        let leader = self.members.leader().await;
        self.members.kill(leader).await;
        self.proxy.heal();
        self.members.leader().await;
        self.members.start(leader, &[]);
        self.settle(&format!("killed leader, lost {loss:?}")).await;
    }

    async fn revoke_the_leaders_grant(&self) {
        let account = &self.accounts[self.members.leader().await];
        self.network.grant(&self.treasury, account, None).await;
        self.settle("revoked grant").await;
        self.network.grant(&self.treasury, account, Some(GRANT_UTIA)).await;
    }

    async fn empty_the_treasury(&self) {
        let began = Instant::now();
        self.network.empty(&self.treasury).await;
        self.network.reach(self.network.height().await + EMPTY_BLOCKS).await;
        // Blocks continue without DA.
        self.members.reach(self.members.height().await + 1).await;
        let remedy = format!("send TIA to {}", self.treasury);
        let is_named = || async { self.members.command(0, &["cluster", "status"]).await.1.contains(&remedy) };
        self.members.until(&remedy, is_named).await;
        self.network.fund(&self.treasury, FUNDS_UTIA).await;
        self.settle(&format!("treasury emptied, and funded after {} ms", began.elapsed().as_millis())).await;
    }
}

async fn succeed(members: &Members, number: usize, words: &[&str]) -> String {
    let (code, output) = members.command(number, words).await;
    assert_eq!(code, Some(0), "{words:?}: {output}");
    output
}

/// Records the longest time from the first report of a block to the first report of its inclusion.
async fn measure_delays(urls: Vec<String>, longest_ms: Arc<AtomicU64>) {
    let http =
        baton_ports::http::bare().no_proxy().timeout(Duration::from_secs(1)).build().expect("a client");
    let mut waiting = VecDeque::new();
    let mut next = 1;
    for url in urls.iter().cycle() {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let Ok(reply) = http.get(url).send().await else { continue };
        let status: Value = reply.json().await.unwrap_or_default();
        while Some(next) <= status["tip"]["height"].as_u64() {
            waiting.push_back((next, Instant::now()));
            next += 1;
        }
        while let Some(&(height, since)) = waiting.front()
            && Some(height) <= status["da"]["included"].as_u64()
        {
            longest_ms.fetch_max(since.elapsed().as_millis() as u64, Ordering::Relaxed);
            waiting.pop_front();
        }
    }
}
