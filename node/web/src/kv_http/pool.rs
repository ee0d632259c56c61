//! Transaction intake for a key-value app that has its own pool (`engine.kv_pool`).

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use baton_messages::sequencer::{FindTxs, PostTxs, Posted, Receipt, SubmitError, SubmitTxs};
use baton_messages::supervisor::GetSupervisorView;
use baton_messages::types::Tx;
use baton_storage::Reader;

/// Receives `PostTxs` in place of the sequencer and adds the transactions to the engine's pool.
///
/// The leader's reaper later moves them from the pool to the sequencer. A follower runs no reaper, so it
/// rejects all posts.
///
/// A duplicate of a committed transaction is not added to the pool. The reason is that the original's block
/// can leave the replay window while a duplicate waits in the pool. The sequencer would then commit the
/// duplicate as a new transaction, which violates P3.
#[derive(Clone, Debug)]
pub struct PoolIntake {
    /// The engine's pool.
    pub pool: Recipient<SubmitTxs>,
    /// Reports whether this node holds a grant.
    pub supervisor: Recipient<GetSupervisorView>,
    /// Looks up transactions in the replay window.
    pub sequencer: Recipient<FindTxs>,
    /// Provides the current tip.
    pub reader: Reader,
}

impl Actor for PoolIntake {
    type Context = Context<Self>;
}

impl Handler<PostTxs> for PoolIntake {
    type Result = ResponseFuture<Result<Posted, SubmitError>>;

    fn handle(&mut self, message: PostTxs, _: &mut Context<Self>) -> Self::Result {
        let Self { pool, supervisor, sequencer, reader } = self.clone();
        Box::pin(async move {
            let PostTxs { txs, since } = message;
            let gone = |_| SubmitError::NotReady("this node is stopping".to_owned());
            if supervisor.send(GetSupervisorView).await.map_err(gone)?.grant.is_none() {
                let why = "this node is not the leader, and only the leader accepts transactions into its pool (engine.kv_pool)";
                return Err(SubmitError::NotReady(why.to_owned()));
            }
            let tip = reader.tip().height;
            let hashes = txs.iter().map(Tx::hash).collect();
            let found = sequencer.send(FindTxs(hashes)).await.map_err(gone)?;
            if found.seen < tip {
                return Err(SubmitError::NotReady(format!(
                    "blocks from {} on are being searched",
                    found.seen
                )));
            }
            let fresh: Vec<Tx> = txs
                .iter()
                .zip(&found.places)
                .filter(|(_, place)| place.is_none())
                .map(|(tx, _)| tx.clone())
                .collect();
            if let Some(since) = since.filter(|since| !fresh.is_empty() && since.next() < found.window) {
                return Err(SubmitError::TooOld { since, window: found.window });
            }
            // One of these transactions may have been committed since the lookup above. That is harmless,
            // because the pool learns of the commit when the engine executes the block.
            let pooled = if fresh.is_empty() {
                vec![]
            } else {
                pool.send(SubmitTxs { txs: fresh }).await.map_err(gone)??
            };
            let mut pooled = pooled.into_iter();
            let receipts = txs.iter().zip(found.places).filter_map(|(tx, place)| match place {
                Some(place) => Some(Receipt::InChain(tx.hash(), place)),
                None => pooled.next(),
            });
            Ok(Posted::new(receipts.collect(), tip))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use actix::MessageResult;
    use baton_messages::sequencer::Found;
    use baton_messages::supervisor::SupervisorView;
    use baton_messages::types::{Grant, Hash, Height, Place, Term};
    use baton_storage::Store;
    use baton_storage::memory::{Disk, options};
    use bytes::Bytes;
    use tokio::task::LocalSet;
    use uuid::Uuid;

    use super::*;

    /// A fake leader whose replay window contains "old" at height 7 and whose pool accepts every transaction.
    #[derive(Clone, Default)]
    struct Leader(Rc<RefCell<Vec<Tx>>>);

    impl Actor for Leader {
        type Context = Context<Self>;
    }

    impl Handler<GetSupervisorView> for Leader {
        type Result = MessageResult<GetSupervisorView>;

        fn handle(&mut self, _: GetSupervisorView, _: &mut Self::Context) -> Self::Result {
            MessageResult(SupervisorView {
                grant: Some(Grant { term: Term(1) }),
                ..SupervisorView::default()
            })
        }
    }

    impl Handler<FindTxs> for Leader {
        type Result = MessageResult<FindTxs>;

        fn handle(&mut self, message: FindTxs, _: &mut Self::Context) -> Self::Result {
            let place = |hash: &Hash| (*hash == tx("old").hash()).then_some(PLACE);
            MessageResult(Found {
                places: message.0.iter().map(place).collect(),
                window: Height(5),
                seen: Height(9),
            })
        }
    }

    impl Handler<SubmitTxs> for Leader {
        type Result = Result<Vec<Receipt>, SubmitError>;

        fn handle(&mut self, message: SubmitTxs, _: &mut Self::Context) -> Self::Result {
            let receipts = message.txs.iter().map(|tx| Receipt::Queued(tx.hash())).collect();
            self.0.borrow_mut().extend(message.txs);
            Ok(receipts)
        }
    }

    const PLACE: Place = Place { height: Height(7), index: 0, header_hash: Hash([1; 32]) };

    fn tx(text: &'static str) -> Tx {
        Tx(Bytes::from_static(text.as_bytes()))
    }

    #[tokio::test]
    async fn a_committed_tx_is_not_pooled_and_an_old_repeat_is_refused() {
        let check = async {
            let leader = Leader::default();
            let actor = leader.clone().start();
            let intake = PoolIntake {
                pool: actor.clone().recipient(),
                supervisor: actor.clone().recipient(),
                sequencer: actor.recipient(),
                reader: Store::create_in_memory(&Disk::new(), options("test-chain"), Uuid::from_u128(1))
                    .expect("it opens")
                    .reader(),
            };
            let intake = intake.start();
            let post = async |txs: &[&'static str], since| {
                let txs = txs.iter().map(|text| tx(text)).collect();
                intake.send(PostTxs { txs, since }).await.expect("alive")
            };
            let posted = post(&["new", "old", "newer"], Some(Height(6))).await.expect("taken");
            let (new, newer) = (tx("new").hash(), tx("newer").hash());
            let old = Receipt::InChain(tx("old").hash(), PLACE);
            assert_eq!(posted.receipts, [Receipt::Queued(new), old.clone(), Receipt::Queued(newer)]);
            assert_eq!(*leader.0.borrow(), [tx("new"), tx("newer")], "P3: the reaper would bring it again");
            let refused = post(&["new", "old"], Some(Height(3))).await;
            assert_eq!(refused, Err(SubmitError::TooOld { since: Height(3), window: Height(5) }));
            let posted = post(&["old"], Some(Height(3))).await.expect("it was found");
            assert_eq!(posted.receipts, [old]);
        };
        LocalSet::new().run_until(check).await;
    }
}
