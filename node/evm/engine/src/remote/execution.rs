//! The engine that executes committed blocks on an external Ethereum client and returns their state roots.
//!
//! For each block, the client builds and validates a payload. The engine then writes a *record*, which maps
//! the Baton block to the client's block. Finally, the engine makes the new block the client's head.
//!
//! After a crash of the node or the client, the client can therefore lack blocks that have a record. A crash
//! can also lose the latest records, so that the client has blocks without a record. The engine reuses such a
//! block if it was built from the same transactions as the Baton block.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use baton_messages::chain::{Block, Header};
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs,
    InitChain, PendingTxs, TxResult,
};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_ports::engine::{Activity, Execution, Sharing};
use baton_storage::Backend;
use bytes::Bytes;
use tracing::{error, info, warn};

use super::client::code;
use super::driver::{Driver, Fault};
use super::durability::LastSearch;
use super::payload::BlockAttributes;
use super::position::ClientPosition;
use super::record::{Head, Record, Records};
use super::{Config, Remote, RemoteHandle, rules, unavailable};
use crate::rules::chain::Chain;
use crate::rules::ev_tx;
use crate::state::records::root;

impl Remote {
    /// Creates the engine without contacting the client.
    ///
    /// # Errors
    ///
    /// Returns an error if the HTTP client cannot be initialised.
    pub fn new(config: Config, store: Arc<dyn Backend>, shared: RemoteHandle) -> Result<Self, String> {
        let driver = Driver::new(&config)?;
        let records = Records::new(store);
        let RemoteHandle { senders, pool, head, chain } = shared;
        let (senders, pool) = (senders.with_rules(config.dialect.rules()), pool.link());
        Ok(Self {
            config,
            driver,
            records,
            prunes_records: false,
            senders,
            pool,
            head,
            chain,
            request_size_checked: false,
            last_search: LastSearch::default(),
            proposer: None,
            rotations: Default::default(),
            activity: Activity::default(),
        })
    }

    /// Sets whether the records of pruned blocks are deleted. By default they stay, to verify an engine that was
    /// restored from a backup of any age.
    #[must_use]
    pub fn with_record_pruning(self, prunes_records: bool) -> Self {
        Self { prunes_records, ..self }
    }

    pub(super) fn head(&self) -> Result<Head, EngineError> {
        self.records.head()?.ok_or_else(|| unavailable("the chain is not initialised"))
    }

    pub(super) fn chain(&self) -> Result<Arc<Chain>, EngineError> {
        self.chain.borrow().clone().ok_or_else(|| unavailable("the engine has not answered yet"))
    }

    async fn execute(&self, block: &Block, sharing: &mut Sharing) -> Result<Executed, EngineError> {
        let generation = self.records.generation();
        let (height, hash, head) = (block.height(), block.hash(), self.head()?);
        let position = self.locate(&head).await?;
        let at = position.number();
        if let Some(record) = position.record.filter(|_| height.0 == at) {
            return match Hash(record.chain.0) {
                executed if executed == hash => {
                    Ok(Executed { height, hash, root: root(record.root), results: Arc::default() })
                }
                executed => Err(EngineError::OtherBlock { height, executed, asked: hash }),
            };
        }
        if height.0 != at + 1 {
            return Err(EngineError::NotNext { asked: height, at: Height(at) });
        }
        if !baton_messages::settings::Rules::announced_by(block.header()).is_empty() {
            return Err(EngineError::Unavailable(format!(
                "block {height} begins a list of senders or a state change, which an external Ethereum client cannot \
                 apply: follow this chain with engine.kind: evm"
            )));
        }
        let eth = self.driver.eth().clone();
        let replies = move || {
            let eth = eth.clone();
            async move { eth.call::<serde_json::Value>("eth_chainId", [(); 0]).await.is_ok() }
        };
        let _working = (!block.txs().is_empty()).then(|| self.activity.begin(height, replies));
        let seconds = block.header().time.0 / 1_000_000_000;
        let wanted =
            BlockAttributes::after(&position.at, seconds, self.config.dialect, self.config.fee_recipient);
        let outcome = match self.known(&position, &wanted, block.txs()).await? {
            Some(outcome) => outcome,
            None if self.config.follows => {
                return Err(unavailable(format!(
                    "the engine does not have block {height} as the chain has it: the sequencer that drives it has not executed \
                     it yet, or evm.fee_recipient is not that sequencer's"
                )));
            }
            None => self.make(&head, &position, &wanted, block.txs(), sharing).await?,
        };
        let record = Record { chain: B256::from(hash.0), engine: outcome.hash, root: outcome.root };
        if let Some(before) = self.records.get(height.0)?
            && before.chain == record.chain
            && before.engine != record.engine
        {
            warn!(height = height.0, before = %before.engine, now = %record.engine,
                "the engine made another block of the same transactions: were its settings changed?");
        }
        let finalized = head.finalized;
        let head = Head { number: height.0, ..head };
        self.records.put(generation, &head, Some(&record))?;
        if outcome.is_known {
            info!(height = height.0, block = %outcome.hash, "the engine already had this block");
        } else {
            let finalized = self.finalized(&Head { finalized, ..head.clone() }, height.0)?;
            self.driver.set_head(outcome.hash, finalized).await?;
        }
        self.head.send_replace(height.0);
        let results = block.txs().iter().zip(outcome.skipped).map(|(tx, skipped)| match skipped {
            None => TxResult::Applied(Bytes::copy_from_slice(ev_tx::hash_of(&tx.0).as_slice())),
            Some(reason) => TxResult::Skipped(reason),
        });
        let results = Arc::new(results.collect());
        Ok(Executed { height, hash, root: root(outcome.root), results })
    }

    async fn begin(&mut self, genesis: InitChain) -> Result<B256, EngineError> {
        let InitChain { initial_height, chain_id, .. } = genesis;
        if initial_height != Height(1) {
            return Err(EngineError::Corrupt(format!(
                "an Ethereum chain begins with block 1, and the genesis says initial_height {initial_height}"
            )));
        }
        let first = self.driver.block(0).await?.ok_or_else(|| unavailable("the engine has no block 0"))?;
        if first.hash != self.config.genesis {
            return Err(unavailable(format!(
                "the engine's chain begins with block {}, and evm.genesis_hash is {}: the engine was initialised with another \
                 genesis, or the setting is wrong",
                first.hash, self.config.genesis
            )));
        }
        let chain = rules::read(self.driver.eth(), &first).await?;
        self.chain.send_replace(Some(Arc::new(chain.map_err(unavailable)?)));
        self.detect_osaka().await?;
        if !self.request_size_checked && !self.config.follows {
            self.driver.check_request_size(self.config.block_bytes).await?;
            self.request_size_checked = true;
        }
        let latest = self.driver.latest().await?;
        if !self.config.follows {
            self.driver.wake(latest.hash).await?;
        }
        match self.records.head()? {
            Some(head) if head.chain_id != chain_id => Err(EngineError::Corrupt(format!(
                "the engine was led for chain {}, not {chain_id}",
                head.chain_id
            ))),
            Some(head) if head.genesis != first.hash => Err(EngineError::Corrupt(format!(
                "the chain in this store was executed on block 0 {}, not {}",
                head.genesis, first.hash
            ))),
            Some(head) => {
                self.head.send_replace(head.number.min(latest.header.number));
                Ok(first.header.state_root)
            }
            None => {
                let root = first.header.state_root;
                let head = Head { chain_id, genesis: first.hash, root, number: 0, finalized: 0 };
                self.records.put(self.records.generation(), &head, None)?;
                Ok(root)
            }
        }
    }

    fn position_of(head: &Head, position: &ClientPosition) -> EnginePosition {
        let at = position.number();
        EnginePosition {
            height: Height(at),
            hash: position.record.map(|record| Hash(record.chain.0)),
            root: root(position.at.header.state_root),
            final_height: Height(head.finalized.min(at)),
        }
    }
}

#[async_trait(?Send)]
impl Execution for Remote {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.begin(genesis).await.map(root)
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        match self.pooled(request.max_bytes).await {
            // If the client does not expose its pool, assume that users do not submit to it directly.
            Err(error) if error.code() == Some(code::NO_METHOD) => Ok(vec![]),
            txs => Ok(txs?),
        }
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.filter(request).await
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        Ok(Built { statuses: self.filter(request.candidates).await?, is_executed: false })
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.execute(&block, &mut Sharing::default()).await
    }

    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        self.execute(&block, sharing).await
    }

    fn report_activity(&mut self, activity: Activity) {
        self.activity = activity;
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        self.proposer_change(height.0).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let (generation, head) = (self.records.generation(), self.head()?);
        let position = self.locate(&head).await?;
        let finalized = height.0.min(position.number());
        if finalized <= head.finalized {
            return Ok(());
        }
        let head = Head { finalized, ..head };
        let hash = self.finalized(&head, position.number())?;
        if !self.config.follows {
            self.driver.set_head(position.latest.hash, hash).await?;
        }
        self.records.put(generation, &head, None).map_err(EngineError::from)
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        Ok(ExecutionInfo { max_gas: self.driver.latest().await?.header.gas_limit })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let head = self.head()?;
        Ok(Self::position_of(&head, &self.locate(&head).await?))
    }

    async fn durable_height(&mut self) -> Result<Option<Height>, EngineError> {
        let last = self.position().await?.final_height;
        let head = self.head()?;
        Ok(Some(Height(self.durable_block(&head, last.0).await)))
    }

    async fn resume_before(&mut self, next: &Header) -> Result<(), EngineError> {
        let generation = self.records.generation();
        let number = next.height.previous().0;
        let Ok(chain) = B256::try_from(&next.last_header_hash[..]) else { return Ok(()) };
        let Some(block) = self.driver.block(number).await? else { return Ok(()) };
        if next.app_hash != block.header.state_root.as_slice() {
            return Err(unavailable(format!(
                "the engine's block {number} has another state root than the chain: give it a copy of another member's data"
            )));
        }
        // Only final blocks are pruned.
        let head = Head { number, finalized: number, ..self.head()? };
        let record = Record { chain, engine: block.hash, root: block.header.state_root };
        self.records.put(generation, &head, Some(&record))?;
        self.head.send_replace(number);
        info!(height = number, block = %block.hash, "the engine already has the pruned blocks");
        Ok(())
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let (generation, head) = (self.records.generation(), self.head()?);
        let position = self.locate(&head).await?;
        if height.0 > position.number() {
            return Err(EngineError::NotNext { asked: height, at: Height(position.number()) });
        }
        let oldest = Height(self.records.oldest()?);
        if height < oldest {
            return Err(EngineError::CannotRollBack { asked: height, oldest });
        }
        let hash = self.hash_of(&head, height.0)?;
        let finalized = self.finalized(&head, height.0)?;
        if position.latest.hash != hash && !self.config.follows {
            match self.roll_back_client(height.0, hash, finalized).await {
                Ok(_) => {}
                Err(fault @ (Fault::Stays { .. } | Fault::Invalid { .. })) => {
                    error!(%fault, height = height.0, "cannot roll the engine back");
                    return Err(EngineError::CannotRollBack {
                        asked: height,
                        oldest: Height(position.number()),
                    });
                }
                Err(fault) => return Err(fault.into()),
            }
        }
        let head = Head { number: height.0, finalized: head.finalized.min(height.0), ..head };
        self.records.put(generation, &head, None)?;
        self.head.send_replace(height.0);
        Ok(Self::position_of(&head, &self.locate(&head).await?))
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        if self.prunes_records {
            self.records.delete_below(height.0)?;
        }
        Ok(())
    }
}
