//! Sends the same random user behaviour to geth and to a cluster of three, directly or through two full nodes, and
//! compares the outcomes.
//!
//! A seed runs in rounds. While neither chain makes blocks, users send transactions and install filters; each
//! reply and the sender's pending view must be equal. Then both chains mine all that they can, and the mined
//! transactions, receipts, accounts and delivered events must be equal. No comparison depends on timing or on where
//! blocks end. `intended.rs` lists the exceptions.
//!
//! The test is skipped unless `BATON_GETH` names geth. `BATON_SEED` sets the first seed, and `BATON_GETH_SEEDS`
//! their number.

mod amsterdam;
mod answers;
mod intended;
mod pair;
mod programs;
mod requests;
mod users;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256, keccak256};
use rand::RngExt;
use serde_json::{Value, json};
use sim::process::{Eth, EthError, Geth};

use self::intended::Difference;
use self::pair::{Pair, Through, View, converge};
use self::users::{Role, Step, Users};
use self::watchers::{Feed, Interest, Watcher, without_position};

const DEFAULT_SEEDS: u64 = 2;
const ROUNDS: usize = 4;
const STEPS_PER_ROUND: usize = 30;
const WATCHERS_PER_ROUND: usize = 3;

/// The number of occurrences of each outcome.
type Counts = BTreeMap<String, usize>;

/// The state of one seed.
struct Run<'a> {
    pair: &'a Pair,
    counts: &'a mut Counts,
    seed: u64,
    users: Users,
    /// Each user's account, on which both sides agree.
    views: Vec<View>,
    /// The user of each accepted transaction.
    accepted: BTreeMap<B256, usize>,
    mined: BTreeSet<B256>,
    watchers: Vec<Watcher>,
}

/// Reduces a reply to the transaction's hash, or to the code and kind of the error.
fn verdict(reply: &Result<Value, EthError>) -> Result<&Value, (i64, &str)> {
    reply.as_ref().map_err(|error| (error.code, error.kind()))
}

async fn receipts(node: &Eth, txs: &[B256]) -> Vec<Value> {
    let params: Vec<Value> = txs.iter().map(|hash| json!([hash])).collect();
    let receipts = node.batch("eth_getTransactionReceipt", &params).await;
    receipts.into_iter().map(|receipt| without_position(&receipt.expect("a receipt can be read"))).collect()
}

impl<'a> Run<'a> {
    async fn seed(pair: &'a Pair, counts: &'a mut Counts, seed: u64) {
        let (users, accepted, mined) = (Users::new(seed), BTreeMap::new(), BTreeSet::new());
        let mut run = Self { pair, counts, seed, users, views: vec![], accepted, mined, watchers: vec![] };
        for user in &run.users.all {
            run.views.push(pair.geth_view(user.address).await);
        }
        let mut announcements = vec![];
        for node in pair.entries.iter().chain([&pair.geth]) {
            announcements.push(Feed::install(node, &Interest::PendingTxs, seed.is_multiple_of(2)).await);
        }
        for round in 0..ROUNDS {
            println!("seed {seed}, round {round}");
            run.round().await;
        }
        run.compare_announcements(announcements).await;
    }

    fn count(&mut self, outcome: impl Into<String>, times: usize) {
        *self.counts.entry(outcome.into()).or_default() += times;
    }

    async fn round(&mut self) {
        for _ in 0..WATCHERS_PER_ROUND {
            self.watchers.push(Watcher::draw(self.pair, &mut self.users).await);
        }
        for user in 0..self.views.len() {
            if self.views[user].balance == 0 {
                let step = self.users.allowance(user, &self.views);
                self.send(step).await;
            }
        }
        for _ in 0..STEPS_PER_ROUND {
            let step = self.users.step(&self.views);
            self.send(step).await;
        }
        self.mine().await;
        for user in 0..self.views.len() {
            self.compare_account(user).await;
        }
        let mut events = 0;
        for watcher in &mut self.watchers {
            events += watcher.compare().await;
        }
        self.count("delivered events", events);
        let abandoned = self.users.rng.random_range(0..self.watchers.len());
        self.watchers.remove(abandoned);
        self.users.end_round();
    }

    /// Sends a step to both sides, and compares their replies and then the sender's pending view.
    async fn send(&mut self, Step { name, user, txs }: Step) {
        let (address, member) =
            (self.users.all[user].address, &self.pair.entries[self.users.all[user].member]);
        let context = format!("seed {}: {name} of user {user} with {:?}", self.seed, self.views[user]);
        let theirs = self.pair.geth.send_all(&txs).await;
        if let [Err(error)] = &theirs[..]
            && let Some(difference) = Difference::of_refusal(error)
        {
            // The cluster does not get the transaction, so that the two chains remain comparable.
            return self.count(format!("intended: {difference:?}"), 1);
        }
        for ((raw, ours), theirs) in txs.iter().zip(member.send_all(&txs).await).zip(theirs) {
            assert_eq!(verdict(&ours), verdict(&theirs), "{context}\nbaton: {ours:?}\ngeth: {theirs:?}");
            match ours {
                Ok(_) => {
                    self.accepted.insert(keccak256(raw), user);
                    self.count(format!("accepted: {name}"), 1);
                }
                Err(error) => self.count(format!("refused: {}", error.kind()), 1),
            }
        }
        let (ours, theirs) = tokio::join!(View::of(member, address), self.pair.geth_view(address));
        assert_eq!(ours, theirs, "{context}");
        self.views[user] = theirs;

        // A load balancer can take the user's next request to another node.
        let other = &self.pair.entries[usize::from(self.users.all[user].member != 1)];
        let is_pending = |hash| self.views[user].pool.values().any(|tx| tx.hash == hash);
        if let Some(raw) = txs.iter().rfind(|raw| is_pending(keccak256(raw))) {
            let find = async |node: &Eth| {
                let mut tx = node.get("eth_getTransactionByHash", json!([keccak256(raw)])).await;
                // Baton omits this field where geth has null.
                tx.as_object_mut().expect("the node knows it").entry("blockTimestamp").or_insert(Value::Null);
                tx
            };
            assert_eq!(find(other).await, find(&self.pair.geth).await, "{context}");
            let again = other.ask("eth_sendRawTransaction", json!([raw])).await;
            assert_eq!(verdict(&again), Err((-32000, "already known")), "{context}");
        }
    }

    /// Mines on both sides, and compares the transactions, their order and their receipts.
    async fn mine(&mut self) {
        let senders: Vec<(Address, usize)> =
            self.users.all.iter().map(|user| (user.address, user.member)).collect();
        let theirs =
            self.pair.mine_geth(&senders.iter().map(|(address, _)| *address).collect::<Vec<_>>()).await;
        let ours = self.pair.mine_cluster(&senders, &theirs).await;
        let (seed, set) = (self.seed, |txs: &[B256]| txs.iter().copied().collect::<BTreeSet<_>>());
        assert_eq!(set(&ours), set(&theirs), "seed {seed}: the mined transactions");

        // Transactions of wallets and poor users can become ready through a block, so their positions depend on
        // where blocks end.
        let is_ordered =
            |hash: &&B256| matches!(self.users.all[self.accepted[*hash]].role, Role::Sponsor | Role::Rich);
        let order = |txs: &[B256]| txs.iter().filter(is_ordered).copied().collect::<Vec<_>>();
        assert_eq!(order(&ours), order(&theirs), "seed {seed}: the order of transactions");

        let member = &self.pair.entries[self.users.rng.random_range(0..3)];
        let (our_receipts, their_receipts) =
            tokio::join!(receipts(member, &ours), receipts(&self.pair.geth, &ours));
        for (ours, theirs) in our_receipts.iter().zip(&their_receipts) {
            assert_eq!(ours, theirs, "seed {seed}: a receipt");
            self.count(if ours["status"] == "0x1" { "mined: succeeded" } else { "mined: failed" }, 1);
        }
        self.mined.extend(ours);
    }

    /// Compares a user's nonces, balance, code and pending transactions after a round.
    async fn compare_account(&mut self, user: usize) {
        let (address, member) =
            (self.users.all[user].address, &self.pair.entries[self.users.all[user].member]);
        let (theirs, mut difference) = (self.pair.geth_view(address).await, None);
        converge(&format!("seed {}: the account of user {user}", self.seed), async || {
            let ours = View::of(member, address).await;
            difference = Difference::of_views(&ours, &theirs);
            (if difference.is_some() { theirs.clone() } else { ours }, theirs.clone())
        })
        .await;
        let code = async |node: &Eth| node.get("eth_getCode", json!([address, "latest"])).await;
        assert_eq!(
            code(member).await,
            code(&self.pair.geth).await,
            "seed {}: the code of user {user}",
            self.seed
        );
        self.views[user] = theirs;
        if let Some(difference) = difference {
            // The pools now differ for this account, so the user continues with another one.
            self.count(format!("intended: {difference:?}"), 1);
            self.users.renew(user);
            self.views[user] = self.pair.geth_view(self.users.all[user].address).await;
        }
    }

    /// Checks the announcements of pending transactions. `feeds` has one feed per member, and then geth's.
    ///
    /// A member announces every transaction that it accepts. geth omits those that never leave a nonce gap: see
    /// [`Difference::GappedTxsAreAnnounced`].
    async fn compare_announcements(&self, mut feeds: Vec<Feed>) {
        let accepted: BTreeSet<B256> = self.accepted.keys().copied().collect();
        for (member, feed) in feeds.iter_mut().enumerate() {
            let own = self.accepted.iter().filter(|(_, user)| self.users.all[**user].member == member);
            let own = own.map(|(hash, _)| *hash).collect();
            let announced = feed.announced(if member < 3 { &own } else { &self.mined }).await;
            assert!(
                announced.is_subset(&accepted),
                "seed {}: node {member} announced a refused one",
                self.seed
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_users_get_the_same_outcomes_as_from_geth() {
    compare("random_users_get_the_same_outcomes_as_from_geth", Through::Members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_full_nodes_give_the_same_outcomes_as_geth() {
    compare("two_full_nodes_give_the_same_outcomes_as_geth", Through::FullNodes).await;
}

fn seeds() -> std::ops::Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first = number("BATON_SEED").unwrap_or(0);
    first..first + number("BATON_GETH_SEEDS").unwrap_or(DEFAULT_SEEDS)
}

async fn compare(test: &str, through: Through) {
    let Some(program) = Geth::program() else {
        return sim::skip(test, "geth", "BATON_GETH does not name geth");
    };
    let seeds = seeds();
    let funded = seeds.clone().flat_map(|seed| Users::new(seed).funded()).chain(intended::funded());
    let (pair, mut counts) = (Pair::start(&program, through, funded).await, Counts::new());
    for seed in seeds {
        Run::seed(&pair, &mut counts, seed).await;
    }
    intended::check_all(&pair).await;
    println!("{counts:#?}");
    assert!(counts["mined: succeeded"] > 0 && counts["delivered events"] > 0);
}
