//! The status board, an actor that collects the node's status. It works in every role and without a quorum.
//!
//! The board replies to `GetNodeStatus` by querying the other actors and the store. It caches the result
//! briefly, so a flood of requests puts almost no load on the actors. `NodeChanged` clears the cache. If an
//! actor does not reply in time, its part of the status is omitted, so a request never hangs (P8).

pub mod following;

use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient, ResponseFuture};
use baton_messages::archive::GetArchiveView;
use baton_messages::cluster::GetCluster;
use baton_messages::history::{GetHistoryView, HistoryView};
use baton_messages::raft::GetRaftView;
use baton_messages::reads::{GetReadsView, ReadsView};
use baton_messages::sequencer::GetQueueView;
use baton_messages::signer::GetSignerView;
use baton_messages::status::{GetNodeStatus, NodeChanged, NodeStatus};
use baton_messages::supervisor::GetSupervisorView;
use baton_storage::Store;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, Shared};
use tokio::time::Instant;
use tracing::debug;

/// Lifetime of a cached status, measured from the start of the query that produces it.
const CACHE_TTL: Duration = Duration::from_millis(25);

/// Configuration of the status board.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Timeout for each actor's reply. The actors are queried concurrently.
    pub reply_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        // Stay below one second, the default timeout of Kubernetes health probes.
        Self { reply_within: Duration::from_millis(500) }
    }
}

/// The actors that the board queries.
#[derive(Clone, Debug)]
pub struct Links {
    pub raft_view: Recipient<GetRaftView>,
    pub supervisor_view: Recipient<GetSupervisorView>,
    /// The sequencer.
    pub queue_view: Recipient<GetQueueView>,
    /// The signer. `None` on a witness.
    pub signer_view: Option<Recipient<GetSignerView>>,
    /// Raft's view of the cluster members.
    pub cluster_view: Option<Recipient<GetCluster>>,
    /// The read barrier. `None` if the node reads locally.
    pub reads_view: Option<Recipient<GetReadsView>>,
}

/// The status board of a cluster member.
pub struct Board {
    config: Config,
    links: Links,
    history: Option<Recipient<GetHistoryView>>,
    archive: Option<Recipient<GetArchiveView>>,
    store: Store,
    /// The latest query of the actors: its start time, and a shared future for its result. The query may
    /// still be running.
    last: Option<(Instant, Shared<LocalBoxFuture<'static, NodeStatus>>)>,
}

baton_ports::debug_with!(Board { config });

impl Board {
    /// Creates a board that queries the given actors and store.
    #[must_use]
    pub fn new(config: Config, links: Links, store: Store) -> Self {
        Self { config, links, history: None, archive: None, store, last: None }
    }

    /// Adds the archive's progress to the status.
    #[must_use]
    pub fn with_archive(self, archive: Option<Recipient<GetArchiveView>>) -> Self {
        Self { archive, ..self }
    }

    /// Adds the extent of the engine's history to the status.
    #[must_use]
    pub fn with_history(mut self, history: Recipient<GetHistoryView>) -> Self {
        self.history = Some(history);
        self
    }
}

impl Actor for Board {
    type Context = Context<Self>;
}

impl Handler<GetNodeStatus> for Board {
    type Result = ResponseFuture<NodeStatus>;

    fn handle(&mut self, _: GetNodeStatus, _: &mut Self::Context) -> Self::Result {
        let now = Instant::now();
        if let Some((_, answer)) = self.last.as_ref().filter(|(at, _)| now.duration_since(*at) < CACHE_TTL) {
            return Box::pin(answer.clone());
        }
        // These three values are in memory, so the board never waits for the disk.
        let reader = self.store.reader();
        let (tip, da) = (reader.tip(), reader.da_progress());
        let store_trouble = self.store.trouble().map(|trouble| trouble.to_string());
        let Links { raft_view, supervisor_view, queue_view, signer_view, cluster_view, reads_view } =
            self.links.clone();
        let within = self.config.reply_within;
        let history = ask_history(self.history.clone(), within);
        let archive = self.archive.clone();
        let answer = async move {
            let archive = async { ask("archiver", &archive?, GetArchiveView, within).await };
            let signer = async {
                match signer_view {
                    Some(signer_view) => ask("signer", &signer_view, GetSignerView, within).await,
                    None => None,
                }
            };
            let cluster = async {
                match cluster_view {
                    Some(cluster_view) => ask("raft", &cluster_view, GetCluster, within).await,
                    None => None,
                }
            };
            let reads = async {
                match reads_view {
                    Some(reads_view) => ask("read barrier", &reads_view, GetReadsView, within).await,
                    None => Some(ReadsView::default()),
                }
            };
            let (raft, supervisor, queue, signer, cluster, history, archive, reads) = futures::join!(
                ask("raft", &raft_view, GetRaftView, within),
                ask("supervisor", &supervisor_view, GetSupervisorView, within),
                ask("sequencer", &queue_view, GetQueueView, within),
                signer,
                cluster,
                history,
                archive,
                reads,
            );
            NodeStatus {
                tip,
                da,
                store_trouble,
                raft,
                supervisor,
                queue,
                signer,
                cluster,
                follow: None,
                history,
                archive,
                reads,
            }
        };
        let answer = answer.boxed_local().shared();
        self.last = Some((now, answer.clone()));
        Box::pin(answer)
    }
}

impl Handler<NodeChanged> for Board {
    type Result = ();

    fn handle(&mut self, _: NodeChanged, _: &mut Self::Context) {
        self.last = None;
    }
}

async fn ask_history(link: Option<Recipient<GetHistoryView>>, within: Duration) -> Option<HistoryView> {
    ask("history", &link?, GetHistoryView, within).await?
}

async fn ask<M>(who: &'static str, link: &Recipient<M>, question: M, within: Duration) -> Option<M::Result>
where
    M: Message + Send + 'static,
    M::Result: Send,
{
    match link.send(question).timeout(within).await {
        Ok(answer) => Some(answer),
        Err(error) => {
            debug!(who, %error, "no reply for the status");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use actix::MessageResult;
    use baton_messages::cluster::ClusterView;
    use baton_messages::raft::RaftView;
    use baton_messages::sequencer::QueueView;
    use baton_messages::signer::SignerView;
    use baton_messages::supervisor::SupervisorView;
    use baton_messages::types::{Height, LogIndex, Term};
    use baton_storage::memory::{Disk, options};
    use tokio::task::LocalSet;
    use uuid::Uuid;

    use super::*;

    /// A fake for all queried actors. It never replies if `silent` is set.
    struct Actors {
        silent: bool,
    }

    impl Actor for Actors {
        type Context = Context<Self>;
    }

    impl Actors {
        fn answer<T: 'static>(&self, answer: T) -> ResponseFuture<T> {
            let silent = self.silent;
            Box::pin(async move { if silent { futures::future::pending().await } else { answer } })
        }
    }

    macro_rules! answers {
        ($($question:ty => $answer:expr),* $(,)?) => {$(
            impl Handler<$question> for Actors {
                type Result = ResponseFuture<<$question as Message>::Result>;

                fn handle(&mut self, _: $question, _: &mut Self::Context) -> Self::Result {
                    self.answer($answer)
                }
            }
        )*};
    }

    answers! {
        GetRaftView => RaftView { term: Term(3), ..RaftView::default() },
        GetSupervisorView => SupervisorView { executed: Height(7), ..SupervisorView::default() },
        GetQueueView => QueueView { txs: 5, ..QueueView::default() },
        GetSignerView => SignerView::default(),
        GetCluster => ClusterView { version: LogIndex(4), ..ClusterView::default() },
    }

    fn store() -> Store {
        Store::create_in_memory(&Disk::new(), options("test-chain"), Uuid::from_u128(1)).unwrap()
    }

    /// Queries a status board. The fake Raft actor does not reply if `raft_is_silent` is set. All other
    /// actors always reply.
    async fn query_board(raft_is_silent: bool, store: Store) -> NodeStatus {
        let ask = async {
            let others = Actors { silent: false }.start();
            let links = Links {
                raft_view: Actors { silent: raft_is_silent }.start().recipient(),
                supervisor_view: others.clone().recipient(),
                queue_view: others.clone().recipient(),
                signer_view: Some(others.clone().recipient()),
                cluster_view: Some(others.recipient()),
                reads_view: None,
            };
            Board::new(Config::default(), links, store).start().send(GetNodeStatus).await.unwrap()
        };
        LocalSet::new().run_until(ask).await
    }

    #[tokio::test(start_paused = true)]
    async fn the_status_contains_the_reply_of_each_actor() {
        let status = query_board(false, store()).await;
        assert_eq!(status.raft.map(|raft| raft.term), Some(Term(3)));
        assert_eq!(status.supervisor.map(|supervisor| supervisor.executed), Some(Height(7)));
        assert_eq!(status.queue.map(|queue| queue.txs), Some(5));
        assert_eq!(status.signer, Some(SignerView::default()));
        assert_eq!(status.cluster.map(|cluster| cluster.version), Some(LogIndex(4)));
        assert_eq!(status.store_trouble, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_actor_omits_only_its_own_part_of_the_status() {
        let status = query_board(true, store()).await;
        assert_eq!(status.raft, None);
        assert_eq!(status.supervisor.map(|supervisor| supervisor.executed), Some(Height(7)));
        assert_eq!(status.queue.map(|queue| queue.txs), Some(5));
    }

    /// A fake Raft actor that counts its queries.
    struct Counting(Rc<Cell<u32>>);

    impl Actor for Counting {
        type Context = Context<Self>;
    }

    impl Handler<GetRaftView> for Counting {
        type Result = MessageResult<GetRaftView>;

        fn handle(&mut self, _: GetRaftView, _: &mut Self::Context) -> Self::Result {
            self.0.set(self.0.get() + 1);
            MessageResult(RaftView::default())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_requests_share_one_query_of_the_actors() {
        let asked = Rc::new(Cell::new(0));
        let count = asked.clone();
        let all = async move {
            let others = Actors { silent: false }.start();
            let links = Links {
                raft_view: Counting(count).start().recipient(),
                supervisor_view: others.clone().recipient(),
                queue_view: others.clone().recipient(),
                signer_view: None,
                cluster_view: None,
                reads_view: None,
            };
            let board = Board::new(Config::default(), links, store()).start();
            let asking = (0..1000).map(|_| board.send(GetNodeStatus));
            assert!(futures::future::join_all(asking).await.iter().all(Result::is_ok));
            tokio::time::sleep(CACHE_TTL).await;
            board.send(GetNodeStatus).await.unwrap();
            // `NodeChanged` clears the cache, so the next request queries the actors again.
            board.do_send(NodeChanged);
            board.send(GetNodeStatus).await.unwrap();
        };
        LocalSet::new().run_until(all).await;
        assert_eq!(asked.get(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_failure_is_reported_with_the_rest_of_the_status() {
        let store = store();
        store.close();
        let failed = store.reader().header(Height(1)).unwrap_err();
        let status = query_board(false, store).await;
        assert_eq!(status.store_trouble, Some(failed.to_string()));
        assert_eq!(status.raft.map(|raft| raft.term), Some(Term(3)));
    }
}
