//! The admin commands that list, import and drop queued transactions.
//!
//! The node treats transactions as bytes. Decoding them is the client's work, so that a long list costs the node no
//! signature checks.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::Recipient;
use baton_messages::sequencer::{
    DROPPED_BY_OPERATOR, DropTxs, FindTxs, PostEach, PostTxs, Posted, Receipt, SubmitError,
};
use baton_messages::status::NodeStatus;
use baton_messages::types::{Hash, Height, Role, Tx};
use baton_storage::{QueueStore, Store, StoreError};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::admin::answer::{Timeouts, ask};
use crate::admin::checkpoint::on_thread;
use crate::admin::protocol::{Kind, Refusal};
use crate::kv_http::Admit;

/// Maximum number of transactions in a page or an import.
pub const MAX_PAGE_TXS: usize = 1_000;

/// Size of the transactions, in bytes, at which a page is full. A page has at least one transaction.
pub const PAGE_BYTES: usize = 1 << 20;

/// Maximum length of a line with transactions, in bytes. It fits a page that ends with the largest transaction, in hex.
pub const MAX_TXS_LINE_BYTES: usize = 100 << 20;

/// Maximum number of transactions that one command drops. The audit event names each of them.
pub const MAX_DROP_TXS: usize = 100;

/// Number of transactions per read of the store.
const READ_TXS: usize = 16;

/// Interval between checks whether dropped transactions have left the queue.
const DROP_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Bytes, written as hex in JSON.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Hex(pub Vec<u8>);

impl TryFrom<String> for Hex {
    type Error = hex::FromHexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        hex::decode(text.strip_prefix("0x").unwrap_or(&text)).map(Self)
    }
}

impl From<Hex> for String {
    fn from(bytes: Hex) -> Self {
        hex::encode(bytes.0)
    }
}

/// A place in the queue's order. It is a string in JSON, because many readers round large numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Position(pub u64);

impl TryFrom<String> for Position {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        position.0.to_string()
    }
}

/// A part of the queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub chain_id: String,
    /// The node's `engine.kind`, which determines the format of the transactions.
    pub engine: String,
    /// No block up to this height contains one of the transactions.
    pub since: u64,
    /// The transactions, in order.
    pub txs: Vec<(Position, Hex)>,
    /// The start of the next page, or `None` at the end of the queue.
    pub next: Option<Position>,
}

/// The outcome of importing or dropping one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// The transaction is in the queue, from this or an earlier submission.
    Queued,
    /// The block at this height contains the transaction.
    Committed {
        height: u64,
    },
    /// Admission has refused the transaction.
    Refused {
        reason: String,
    },
    /// The node cannot take the transaction now. Importing it again is safe.
    Unavailable {
        reason: String,
    },
    Dropped,
    /// The queue did not have the transaction.
    Unknown,
}

impl Outcome {
    /// Returns the name of the variant, as in JSON.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Committed { .. } => "committed",
            Self::Refused { .. } => "refused",
            Self::Unavailable { .. } => "unavailable",
            Self::Dropped => "dropped",
            Self::Unknown => "unknown",
        }
    }

    /// Counts the outcomes by name, for example `3 queued, 1 refused`.
    pub fn tally<'a>(outcomes: impl IntoIterator<Item = &'a Self>) -> String {
        let mut counts = std::collections::BTreeMap::<_, usize>::new();
        for outcome in outcomes {
            *counts.entry(outcome.name()).or_default() += 1;
        }
        let counts: Vec<_> = counts.iter().map(|(name, count)| format!("{count} {name}")).collect();
        if counts.is_empty() { "no transactions".to_owned() } else { counts.join(", ") }
    }
}

impl From<Result<Posted, SubmitError>> for Outcome {
    fn from(posted: Result<Posted, SubmitError>) -> Self {
        match posted.map(|mut posted| posted.receipts.pop()) {
            Ok(Some(Receipt::Queued(_))) => Self::Queued,
            Ok(Some(Receipt::InChain(_, place))) => Self::Committed { height: place.height.0 },
            Ok(Some(Receipt::Dropped(_, reason))) => Self::Refused { reason },
            Ok(None) => Self::Unavailable { reason: "the queue sent no receipt".to_owned() },
            Err(error @ (SubmitError::QueueFull { .. } | SubmitError::NotReady(_))) => {
                Self::Unavailable { reason: error.to_string() }
            }
            Err(error @ (SubmitError::TooLarge { .. } | SubmitError::Empty | SubmitError::TooOld { .. })) => {
                Self::Refused { reason: error.to_string() }
            }
        }
    }
}

/// Executes the commands on a member's queue.
#[derive(Clone)]
pub struct Queue {
    pub store: Store,
    /// The node's `engine.kind`.
    pub engine: String,
    /// The admission check of an app without a pool.
    pub admit: Option<Admit>,
    /// Admits and stores transactions. Handled by the app's pool if there is one, else by the sequencer.
    pub post_each: Recipient<PostEach>,
    /// Removes transactions. Handled like `post_each`.
    pub drop_txs: Recipient<DropTxs>,
    /// Looks transactions up in the replay window. Handled by the sequencer.
    pub find: Recipient<FindTxs>,
}

baton_ports::debug_with!(Queue { engine });

fn bad_request(message: impl ToString) -> Refusal {
    Refusal::new(Kind::BadRequest, message)
}

/// Transactions with their sequence numbers.
type Numbered = Vec<(u64, Tx)>;

/// Reads a page of at most `limit` transactions, and returns it with the start of the next page.
fn read_page(queue: &QueueStore, mut from: u64, limit: usize) -> Result<(Numbered, Option<u64>), StoreError> {
    let (mut txs, mut bytes) = (Vec::new(), 0);
    loop {
        let read = queue.page(from, READ_TXS)?;
        if read.is_empty() {
            return Ok((txs, None));
        }
        for (number, tx) in read {
            if txs.len() == limit || bytes >= PAGE_BYTES {
                return Ok((txs, Some(number)));
            }
            (from, bytes) = (number + 1, bytes + tx.0.len());
            txs.push((number, tx));
        }
    }
}

impl Queue {
    pub(super) async fn list(&self, from: Position, limit: usize, within: Timeouts) -> Result<Page, Refusal> {
        if !(1..=MAX_PAGE_TXS).contains(&limit) {
            return Err(bad_request(format!("the limit must be between 1 and {MAX_PAGE_TXS}")));
        }
        let queue = self.store.queue();
        let read = move || {
            let (txs, next) = read_page(&queue, from.0, limit)?;
            Ok((txs.iter().map(|(_, tx)| tx.hash()).collect(), txs, next))
        };
        let (hashes, txs, next) = on_thread(read).await?;
        // Committed transactions leave the store in the background.
        let found = ask("the sequencer", &self.find, FindTxs(hashes), within.look).await?;
        let txs = txs.into_iter().zip(found.places).filter(|(_, place)| place.is_none());
        Ok(Page {
            chain_id: self.store.identity().chain_id,
            engine: self.engine.clone(),
            since: found.seen.0,
            txs: txs.map(|((number, tx), _)| (Position(number), Hex(tx.0.into()))).collect(),
            next: next.map(Position),
        })
    }

    pub(super) async fn import(
        &self,
        txs: Vec<Hex>,
        since: Option<u64>,
        within: Timeouts,
    ) -> Result<Vec<Outcome>, Refusal> {
        if txs.len() > MAX_PAGE_TXS {
            return Err(bad_request(format!("more than {MAX_PAGE_TXS} transactions")));
        }
        let txs: Vec<Tx> = txs.into_iter().map(|tx| Tx(tx.0.into())).collect();
        let (admit, checked) = (self.admit.clone(), txs.clone());
        let refusal = move |tx: &Tx| admit.as_ref().and_then(|admit| admit(tx).err());
        let refusals: Vec<_> = on_thread(move || Ok(checked.iter().map(refusal).collect())).await?;
        let admitted = txs.into_iter().zip(&refusals).filter(|(_, refusal)| refusal.is_none());
        let posts = admitted.map(|(tx, _)| PostTxs { txs: vec![tx], since: since.map(Height) }).collect();
        let mut posted = ask("the queue", &self.post_each, PostEach(posts), within.change).await?.into_iter();
        let outcome = |refusal: Option<String>| match refusal {
            Some(reason) => Some(Outcome::Refused { reason }),
            None => posted.next().map(Outcome::from),
        };
        Ok(refusals.into_iter().filter_map(outcome).collect())
    }

    /// Drops transactions, and waits until their removal is durable.
    pub(super) async fn drop(
        &self,
        ids: &[Hex],
        reason: &str,
        status: &NodeStatus,
        within: Timeouts,
    ) -> Result<Vec<Outcome>, Refusal> {
        if ids.len() > MAX_DROP_TXS {
            return Err(bad_request(format!("more than {MAX_DROP_TXS} transactions")));
        }
        let ids: Result<Vec<Hash>, _> = ids.iter().map(|id| id.0[..].try_into().map(Hash)).collect();
        let ids = ids.map_err(|_| bad_request("an id must have 32 bytes"))?;
        // The leader has its own copy of a follower's transactions.
        if status.raft.as_ref().is_none_or(|raft| raft.role != Role::Leader) {
            let leader = status.cluster.as_ref().and_then(|cluster| cluster.leader.clone());
            return Err(Refusal {
                leader,
                ..Refusal::new(Kind::NotLeader, "only the leader can drop transactions")
            });
        }
        let queued = self.queued(&ids).await?;
        let reason = match reason {
            "" => DROPPED_BY_OPERATOR.to_owned(),
            reason => format!("{DROPPED_BY_OPERATOR}: {reason}"),
        };
        let hashes = queued.iter().copied().collect();
        ask("the queue", &self.drop_txs, DropTxs { hashes, reason }, within.look).await?;
        let unconfirmed = |why: &dyn std::fmt::Display| {
            Refusal::new(
                Kind::Unconfirmed,
                format!("the removal is not confirmed ({why}): check `baton queue list`"),
            )
        };
        let deadline = Instant::now() + within.change;
        while !self.queued(&ids).await.map_err(|refusal| unconfirmed(&refusal.message))?.is_disjoint(&queued)
        {
            if Instant::now() >= deadline {
                return Err(unconfirmed(&"the queue still has a transaction"));
            }
            sleep(DROP_CHECK_INTERVAL).await;
        }
        self.store.sync().await.map_err(|error| unconfirmed(&error))?;
        let found = ask("the sequencer", &self.find, FindTxs(ids.clone()), within.look).await;
        let places = found.map_err(|refusal| unconfirmed(&refusal.message))?.places;
        let outcomes = ids.iter().zip(places).map(|(id, place)| match place {
            Some(place) => Outcome::Committed { height: place.height.0 },
            None if queued.contains(id) => Outcome::Dropped,
            None => Outcome::Unknown,
        });
        Ok(outcomes.collect())
    }

    /// Returns those of `ids` that are in the stored queue.
    async fn queued(&self, ids: &[Hash]) -> Result<BTreeSet<Hash>, Refusal> {
        let (queue, wanted) = (self.store.queue(), ids.iter().copied().collect::<BTreeSet<_>>());
        on_thread(move || {
            let (mut found, mut next) = (BTreeSet::new(), Some(0));
            while let Some(from) = next {
                let txs;
                (txs, next) = read_page(&queue, from, MAX_PAGE_TXS)?;
                found.extend(txs.iter().map(|(_, tx)| tx.hash()).filter(|id| wanted.contains(id)));
            }
            Ok(found)
        })
        .await
    }
}

/// Returns the text of a file for `baton queue import`. No block up to `since` contains one of the transactions.
pub fn export<'a>(chain_id: Option<&str>, since: Option<u64>, txs: impl Iterator<Item = &'a [u8]>) -> String {
    let chain = chain_id.map(|chain_id| format!("# chain: {chain_id}\n"));
    let comments = chain.into_iter().chain(since.map(|since| format!("# since: {since}\n")));
    comments.chain(txs.map(|tx| format!("0x{}\n", hex::encode(tx)))).collect()
}

#[cfg(test)]
mod tests {
    use baton_storage::memory::{Disk, options};

    use super::*;
    use crate::admin::protocol::{Answer, Command};

    #[tokio::test]
    async fn a_page_ends_at_its_limit_or_its_size() {
        let store = Store::create_in_memory(&Disk::new(), options("chain"), uuid::Uuid::nil()).unwrap();
        let sizes = [vec![1; 40], vec![PAGE_BYTES, 1]].concat();
        let queue = store.queue();
        queue.append(sizes.iter().map(|size| Tx(vec![7; *size].into())).collect(), Height(0)).await.unwrap();
        for (from, limit, expected) in
            [(0, 20, (20, Some(20))), (20, 99, (21, Some(41))), (41, 1, (1, None)), (42, 1, (0, None))]
        {
            let (txs, next) = read_page(&queue, from, limit).unwrap();
            assert_eq!((txs.len(), next), expected, "from {from}");
        }
    }

    #[test]
    fn queue_lines_look_as_documented() {
        let command = |line| serde_json::from_str::<Command>(line).unwrap();
        assert_eq!(
            command(r#"{"queue_list":{"from":"9223372036854775809","limit":5}}"#),
            Command::QueueList { from: Position((1 << 63) + 1), limit: 5 }
        );
        assert_eq!(
            command(r#"{"queue_import":{"txs":["0x01ff","02"]}}"#),
            Command::QueueImport { txs: vec![Hex(vec![1, 255]), Hex(vec![2])], since: None }
        );
        assert_eq!(
            command(r#"{"queue_drop":{"ids":["0a"],"reason":"spam"}}"#).words(),
            "queue drop 0a: spam"
        );
        let answer =
            Answer::Outcomes(vec![Outcome::Queued, Outcome::Committed { height: 7 }, Outcome::Queued]);
        assert_eq!(
            serde_json::to_string(&answer).unwrap(),
            r#"{"outcomes":[{"outcome":"queued"},{"outcome":"committed","height":7},{"outcome":"queued"}]}"#
        );
        assert_eq!(answer.words(), "1 committed, 2 queued");
    }
}
