//! Simulated clients. Each client sends one transaction at a time, and stays with a node while that node
//! accepts them.
//!
//! A client's session with one node is called a *sitting*.

use std::time::Duration;

use baton_messages::types::{Height, Tx};

use super::draw::SeededRng;
use crate::app::Sender;
use crate::cluster::{Accepting, Cluster};

/// How long a client waits for a reply before it switches to another node.
const REPLY_TIMEOUT_MS: u64 = 1_000;

/// Number of sittings after which a client begins at most one per `REPLY_TIMEOUT_MS`. An app other than the key-value
/// app may need a funded account for each sitting, and every refusal ends one.
const BACKOFF_AFTER_SITTINGS: u64 = 600;

/// Appends `bytes` dots to a transaction's text. All padded transactions of one kind write to the same key of
/// the key-value app, so the app's state stays small.
pub(crate) fn padded(text: String, bytes: u64) -> String {
    text + &".".repeat(usize::try_from(bytes).unwrap_or_default())
}

struct Client {
    number: usize,
    node: Option<usize>,
    sitting: u64,
    sent: u64,
    sent_there: u64,
    waits: Option<(u64, Accepting)>,
    next_ms: u64,
    /// The last transaction sent, and a lower bound on the chain height at that time.
    before: Option<(Tx, Height)>,
}

/// All clients of a history.
pub(super) struct Clients {
    clients: Vec<Client>,
    every_ms: u64,
    sittings: u64,
    /// Whether the clients are paused.
    is_paused: bool,
}

impl Clients {
    pub(super) fn new(count: usize, every_ms: u64) -> Self {
        let client = |number| Client {
            number,
            node: None,
            sitting: 0,
            sent: 0,
            sent_there: 0,
            waits: None,
            next_ms: 0,
            before: None,
        };
        Self {
            clients: (0..count).map(client).collect(),
            every_ms: every_ms.max(1),
            sittings: 0,
            is_paused: false,
        }
    }

    /// Pauses or resumes all clients.
    pub(super) const fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Returns the next time at which a client acts.
    pub(super) fn next_ms(&self) -> u64 {
        if self.is_paused {
            return u64::MAX;
        }
        self.clients.iter().map(|client| client.next_ms).min().unwrap_or(u64::MAX)
    }

    /// Disconnects the clients of a stopped node, so that they choose another node.
    pub(super) fn gone(&mut self, node: usize) {
        for client in self.clients.iter_mut().filter(|client| client.node == Some(node)) {
            client.node = None;
            client.waits = None;
        }
    }

    /// Posts `count` transactions in one request from a new client. Each is padded with `bytes` bytes.
    pub(super) fn burst(&mut self, cluster: &mut Cluster, node: usize, count: u64, bytes: u64) {
        self.sittings += 1;
        let (app, sitting) = (cluster.machine(node).app, self.sittings);
        let tx = |number| {
            app.tx(Sender::Sitting(sitting), number, padded(format!("burst={sitting}.{number}"), bytes))
        };
        drop(cluster.post_all_tracked(
            node,
            (0..count).map(tx).collect(),
            Some(sitting),
            None,
            Duration::ZERO,
        ));
    }

    /// Posts the same transaction from a new client to every running member, at intervals of `apart_ms`.
    pub(super) fn broadcast(&mut self, cluster: &mut Cluster, apart_ms: u64, rng: &mut SeededRng) {
        let mut members: Vec<usize> =
            cluster.up().filter(|index| !cluster.host(*index).is_witness()).collect();
        if members.is_empty() {
            return;
        }
        let first = rng.index(members.len());
        members.rotate_left(first);
        self.sittings += 1;
        let machine = cluster.machine(members[0]);
        let tx = machine.app.tx(Sender::Sitting(self.sittings), 0, format!("broadcast={}", self.sittings));
        let since = Some(cluster.reached_heights().0);
        for (turn, member) in (0..).zip(members) {
            let delay = Duration::from_millis(turn * apart_ms);
            drop(cluster.post_all_tracked(member, vec![tx.clone()], None, since, delay));
        }
    }

    pub(super) fn step(&mut self, now_ms: u64, cluster: &mut Cluster, rng: &mut SeededRng) {
        if self.is_paused {
            return;
        }
        let Self { clients, every_ms, sittings, .. } = self;
        for client in clients.iter_mut().filter(|client| client.next_ms <= now_ms) {
            client.next_ms = now_ms + *every_ms;
            if let Some((since, answer)) = &client.waits {
                let accepted = *answer.borrow();
                match accepted {
                    Some(true) => {}
                    Some(false) => client.node = None,
                    None if now_ms - since < REPLY_TIMEOUT_MS => continue,
                    None => client.node = None,
                }
                client.waits = None;
            }
            if client.node.is_none() {
                let open: Vec<usize> =
                    cluster.up().filter(|index| !cluster.host(*index).is_witness()).collect();
                if open.is_empty() {
                    continue;
                }
                client.node = Some(open[rng.index(open.len())]);
                *sittings += 1;
                client.sitting = *sittings;
                client.sent_there = 0;
                if *sittings > BACKOFF_AFTER_SITTINGS && !cluster.machine(open[0]).app.is_key_value() {
                    client.next_ms += REPLY_TIMEOUT_MS;
                }
            }
            let Some(node) = client.node else { continue };
            if let Some((tx, since)) = client.before.clone().filter(|_| rng.percent(5)) {
                // Repeat the last transaction, possibly on another node. It must not be executed twice (B5).
                cluster.machine(node).oracle.repeats(&tx);
                drop(cluster.post_tracked(node, tx, None, Some(since)));
                continue;
            }
            client.sent += 1;
            let text = format!("c{}.{}=v{}", client.number, client.sent, now_ms);
            let tx = cluster.machine(node).app.tx(Sender::Sitting(client.sitting), client.sent_there, text);
            client.sent_there += 1;
            client.before = Some((tx.clone(), cluster.host(node).tip().height));
            let answer = cluster.post_tracked(node, tx, Some(client.sitting), None);
            client.waits = Some((now_ms, answer));
        }
    }
}
