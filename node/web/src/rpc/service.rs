//! The methods of ev-node's `StoreService`, `P2PService` and `ConfigService`.
//!
//! ev-node's clients rely on its quirks, so they are preserved:
//!
//! - A missing block is an internal error.
//! - Height zero means the newest block.
//! - The state omits the last header hash.
//! - DA heights are reported only after a block is included.
//!
//! A light node stores only headers, so it returns blocks without data.
//!
//! Only signed blocks are served, so "newest block" means the newest signed block. The tip may not be signed
//! yet, because a block's signature reaches the Raft log later than the block. The signature arrives with the
//! next block or, after a short delay, in a separate log entry.

use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use baton_messages::chain::{Signer, State};
use baton_messages::da::Namespace;
use baton_messages::engine::{EngineError, EnginePosition, GetNextProposer, GetPosition};
use baton_messages::epoch::Epochs;
use baton_messages::forced_network;
use baton_messages::genesis::Genesis;
use baton_messages::p2p::{GetNetInfo, NetView, PeerView};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, Height};
use baton_messages::wire::rpc::{
    Empty, GetBlockRequest, GetBlockResponse, GetGenesisDaHeightResponse, GetHealthResponse,
    GetMetadataRequest, GetMetadataResponse, GetNamespaceResponse, GetNetInfoResponse,
    GetP2pStoreInfoResponse, GetPeerInfoResponse, GetSignerInfoResponse, GetStateResponse, HealthStatus,
    Identifier, NetInfo, P2pStoreEntry, P2pStoreSnapshot, PeerInfo,
};
use baton_ports::barrier::Reads;
use baton_storage::Store;
use connectrpc::ConnectError;
use prost::bytes::Bytes;
use tracing::debug;

use super::health::Condition;
use super::index::Index;
use super::view::{View, retrieve};

/// Timeout of each query to the engine. On timeout, `GetState` returns the state that resulted from
/// the tip's parent block.
const ENGINE_REPLIES_WITHIN: Duration = Duration::from_secs(1);
/// Timeout for querying the p2p actor.
const NETWORK_REPLIES_WITHIN: Duration = Duration::from_secs(2);

/// The chain data that the services read.
#[derive(Clone, Debug)]
pub struct Chain {
    pub store: Store,
    pub genesis: Arc<Genesis>,
    /// A signer of the chain's headers, in addition to those in the store. Its public key is empty if unknown.
    pub signer: Signer,
    /// DA namespace of headers.
    pub header_namespace: Namespace,
    /// DA namespace of data.
    pub data_namespace: Namespace,
    /// Reports the engine's height and latest state root. `None` on a witness or light node.
    pub engine_position: Option<Recipient<GetPosition>>,
    /// Reports the proposer after a block. `None` if the engine cannot change it.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// The barrier that calls pass before they read the chain.
    pub reads: Reads,
}

/// The newest or the oldest entry of the header store or the data store, as `GetP2PStoreInfo` reports it.
type Entry = Result<Option<P2pStoreEntry>, ConnectError>;

/// The engine's last executed block, and the proposer that it names for the next one.
#[derive(Debug)]
pub(super) struct EngineState {
    position: EnginePosition,
    next_proposer: Option<Hash>,
}

/// Implements the RPC methods.
#[derive(Debug)]
pub(super) struct Service {
    chain: Chain,
    net_info: Option<Recipient<GetNetInfo>>,
    condition: Condition,
    index: Mutex<Index>,
}

impl Service {
    pub(super) fn new(chain: Chain, net_info: Option<Recipient<GetNetInfo>>, condition: Condition) -> Self {
        Self { chain, net_info, condition, index: Mutex::default() }
    }

    fn view(&self) -> View {
        View { reader: self.chain.store.reader(), signer: self.chain.signer.clone() }
    }

    /// Handles `GetBlock`.
    pub(super) fn block(&self, request: GetBlockRequest) -> Result<GetBlockResponse, ConnectError> {
        let view = self.view();
        let height = match request.identifier {
            Some(Identifier::Height(0)) => newest(&view)?,
            Some(Identifier::Height(height)) => Height(height),
            Some(Identifier::Hash(hash)) => self.height_of(&view, &hash)?,
            None => {
                return Err(ConnectError::invalid_argument(
                    "invalid or unsupported identifier type provided",
                ));
            }
        };
        let block = view.block(height)?;
        let is_here = block.is_some() || (view.is_headers_only() && view.header(height)?.is_some());
        if !is_here && height <= view.reader.pruned() {
            let first = view.reader.first_height_with_body();
            return Err(retrieve(format!(
                "block {height} is pruned: this node keeps blocks from {first} on"
            )));
        }
        if !is_here && (view.reader.initial_height()..view.reader.complete_from()).contains(&height) {
            return Err(retrieve(format!(
                "no block at height {height} yet: this node is fetching old blocks"
            )));
        }
        if !is_here {
            return Err(retrieve(format!("no block at height {height}")));
        }
        let signed = view.signed_header(height)?;
        let signed =
            signed.ok_or_else(|| retrieve(format!("the block at height {height} is not signed yet")))?;
        let Some(block) = block else { return Ok(GetBlockResponse::of_header(&signed)) };
        let (of_header, of_data) = view.da_heights(height)?;
        Ok(GetBlockResponse::of(&signed, block.data(), of_header, of_data))
    }

    fn height_of(&self, view: &View, hash: &[u8]) -> Result<Height, ConnectError> {
        let bytes =
            hash.try_into().map_err(|_| retrieve(format!("a hash has 32 bytes, not {}", hash.len())))?;
        let mut index = self.index.lock();
        let found = view.height_of(Hash(bytes), &mut index)?;
        found.ok_or_else(|| {
            let unknown = format!("no block with hash {}", hex::encode(hash));
            if view.reader.pruned() == Height(0) {
                return retrieve(unknown);
            }
            let first = view.reader.first_height_with_body();
            retrieve(format!("{unknown}, or it is pruned: this node keeps blocks from {first} on"))
        })
    }

    /// Handles `GetState`.
    ///
    /// If the engine has executed the tip, returns the resulting state. Otherwise returns the state that
    /// resulted from the tip's parent block. The root of that state is known without the engine, because it
    /// is in the tip's header.
    pub(super) fn state(
        &self,
        _: Empty,
        engine: Option<EngineState>,
    ) -> Result<GetStateResponse, ConnectError> {
        let view = self.view();
        let genesis = &self.chain.genesis;
        let tip = view.tip();
        let newest = view.header(tip.height)?.ok_or_else(|| ConnectError::not_found("no blocks yet"))?;
        let executed = engine.filter(|engine| engine.position.height == tip.height);
        let executed = executed.filter(|engine| engine.position.hash.is_none_or(|hash| hash == tip.hash));
        let named = executed.as_ref().and_then(|engine| engine.next_proposer);
        let next_proposer_address =
            named.map_or_else(|| newest.proposer_address.clone(), |named| named.to_bytes());
        let version = newest.version;
        let (last, app_hash) = match executed {
            Some(engine) => (Some(newest), engine.position.root.0),
            None => (view.header(tip.height.previous())?, newest.app_hash),
        };
        let state = State {
            version,
            chain_id: genesis.chain_id.clone(),
            initial_height: genesis.initial_height,
            last_block_height: last.as_ref().map_or(genesis.initial_height.previous(), |last| last.height),
            last_block_time: Some(last.map_or(genesis.start_time, |last| last.time)),
            da_height: forced_network::da_height(Epochs::of(genesis).position(view.reader.forced())).0,
            app_hash,
            last_header_hash: Bytes::new(),
            next_proposer_address,
        };
        Ok(GetStateResponse::of(&state))
    }

    /// Returns the engine's state, or `None` if the engine fails or does not reply in time.
    pub(super) async fn engine_state(&self) -> Option<EngineState> {
        let position = ask_engine(self.chain.engine_position.as_ref()?, GetPosition).await?;
        let next_proposer = match &self.chain.next_proposer {
            Some(link) => ask_engine(link, GetNextProposer { after: position.height }).await?,
            None => None,
        };
        Some(EngineState { position, next_proposer })
    }

    /// Handles `GetMetadata`.
    pub(super) fn metadata(&self, request: GetMetadataRequest) -> Result<GetMetadataResponse, ConnectError> {
        let value = self.metadata_value(&request.key)?;
        let value = value.ok_or_else(|| no_metadata(&request.key))?;
        Ok(GetMetadataResponse { value: Bytes::copy_from_slice(&value.to_le_bytes()) })
    }

    fn metadata_value(&self, key: &str) -> Result<Option<u64>, ConnectError> {
        let view = self.view();
        let progress = view.da_progress();
        let known = |height: Height| Some(height.0).filter(|height| *height > 0);
        match (key, inclusion_key(key)) {
            ("d", _) => Ok(known(progress.included)),
            ("last-submitted-header-height", _) => Ok(known(progress.headers)),
            ("last-submitted-data-height", _) => Ok(known(progress.data)),
            ("gdh", _) => self.genesis_da(&view),
            (_, Some((height, Part::Header))) => Ok(view.da_heights(height)?.0.map(|height| height.0)),
            (_, Some((height, Part::Data))) => Ok(view.da_heights(height)?.1.map(|height| height.0)),
            (_, None) => Ok(None),
        }
    }

    /// Handles `GetGenesisDaHeight`. The height is known once the first block is included.
    pub(super) fn genesis_da_height(&self, _: Empty) -> Result<GetGenesisDaHeightResponse, ConnectError> {
        let height = self.genesis_da(&self.view())?.ok_or_else(|| no_metadata("gdh"))?;
        Ok(GetGenesisDaHeightResponse { height })
    }

    fn genesis_da(&self, view: &View) -> Result<Option<u64>, ConnectError> {
        let (header, data) = view.da_heights(self.chain.genesis.initial_height)?;
        Ok(header.into_iter().chain(data).min().map(|height| height.0))
    }

    /// Handles `GetP2PStoreInfo`, which describes the headers and data that this node can serve to peers. A
    /// light node has no data store, as in ev-node.
    pub(super) fn p2p_store_info(&self, _: Empty) -> Result<GetP2pStoreInfoResponse, ConnectError> {
        let view = self.view();
        let store = |label: &str, newest: Option<Height>, entry: &dyn Fn(Height) -> Entry| {
            let (head, tail) = match newest {
                Some(newest) => (
                    entry(newest)?,
                    entry(view.reader.first_header())?.or(entry(view.reader.first_height_with_body())?),
                ),
                None => (None, None),
            };
            let height = head.as_ref().and(newest).unwrap_or_default().0;
            Ok::<_, ConnectError>(P2pStoreSnapshot { label: label.to_owned(), height, head, tail })
        };
        let header = |height| {
            let header = view.header(height)?;
            Ok(header.map(|header| P2pStoreEntry::of(height, header.hash(), header.time)))
        };
        let data = |height| {
            let block = view.block(height)?;
            Ok(block.map(|block| P2pStoreEntry::of(height, block.data().hash(), block.header().time)))
        };
        let newest = view.newest_signed()?;
        let mut stores = vec![store("Header Store", newest, &header)?];
        if !view.is_headers_only() {
            stores.push(store("Data Store", newest, &data)?);
        }
        Ok(GetP2pStoreInfoResponse { stores })
    }

    async fn network(&self) -> Result<NetView, ConnectError> {
        let Some(net_info) = &self.net_info else {
            return Err(ConnectError::unavailable("p2p is disabled: p2p.listen_address is empty"));
        };
        let reply = net_info.send(GetNetInfo).timeout(NETWORK_REPLIES_WITHIN).await;
        reply.map_err(|error| ConnectError::unavailable(format!("no reply from the network: {error}")))
    }

    /// Handles `GetPeerInfo`.
    pub(super) async fn peers(&self, _: Empty) -> Result<GetPeerInfoResponse, ConnectError> {
        let info = |peer: PeerView| {
            // Matches Go's formatting of a peer ID with its addresses.
            let address = format!("{{{}: [{}]}}", peer.id, peer.addresses.join(" "));
            PeerInfo { id: peer.id.to_string(), address }
        };
        Ok(GetPeerInfoResponse { peers: self.network().await?.peers.into_iter().map(info).collect() })
    }

    /// Handles `GetNetInfo`. Unlike ev-node, it fills in the connected peers.
    pub(super) async fn net_info(&self, _: Empty) -> Result<GetNetInfoResponse, ConnectError> {
        let NetView { id, listen_addresses, peers, .. } = self.network().await?;
        let connected_peers = peers.into_iter().map(|peer| peer.id.to_string()).collect();
        Ok(GetNetInfoResponse { net_info: Some(NetInfo { id, listen_addresses, connected_peers }) })
    }

    /// Handles `GetNamespace`.
    pub(super) fn namespace(&self, _: Empty) -> GetNamespaceResponse {
        GetNamespaceResponse::of(self.chain.header_namespace, self.chain.data_namespace)
    }

    /// Handles `Livez`, the equivalent of `/health/live`.
    ///
    /// ev-node has not had this service since v1.2. Baton keeps the service, because ev-node's client on
    /// crates.io still calls it.
    pub(super) async fn livez(&self, _: Empty) -> GetHealthResponse {
        let alive = self.condition.ask().await.is_some();
        GetHealthResponse::of(if alive { HealthStatus::Pass } else { HealthStatus::Fail })
    }

    /// Handles `GetSignerInfo`, which returns the proposer of the tip.
    pub(super) fn signer_info(&self, _: Empty) -> Result<GetSignerInfoResponse, ConnectError> {
        let address = self.view().tip_proposer()?;
        if address.is_empty() {
            return Err(ConnectError::unavailable("sequencer signer not available"));
        }
        Ok(GetSignerInfoResponse { address })
    }
}

async fn ask_engine<M, T>(link: &Recipient<M>, query: M) -> Option<T>
where
    M: Message<Result = Result<T, EngineError>> + Send + 'static,
    T: Send + 'static,
{
    let reply = link.send(query).timeout(ENGINE_REPLIES_WITHIN).await;
    let reply = reply.inspect_err(|error| debug!(%error, "no reply from the engine")).ok()?;
    reply.inspect_err(|error| debug!(%error, "cannot read the state of the engine")).ok()
}

fn newest(view: &View) -> Result<Height, ConnectError> {
    let newest = view.newest_signed()?;
    newest.ok_or_else(|| match view.tip().height.0 {
        0 => ConnectError::not_found("store is empty, no latest block available"),
        _ => ConnectError::not_found("no block is signed yet"),
    })
}

fn no_metadata(key: &str) -> ConnectError {
    // Truncate the key that the client sent, because error messages travel in HTTP headers.
    let shown: String = key.chars().take(64).collect();
    ConnectError::not_found(format!("no metadata {shown:?}"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Header,
    Data,
}

/// Parses a metadata key of the form `rhb/<height>/h` or `rhb/<height>/d`.
fn inclusion_key(key: &str) -> Option<(Height, Part)> {
    let (height, part) = key.strip_prefix("rhb/")?.split_once('/')?;
    let part = match part {
        "h" => Part::Header,
        "d" => Part::Data,
        _ => return None,
    };
    let number: u64 = height.parse().ok()?;
    (number.to_string() == height).then_some((Height(number), part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_inclusion_keys_are_known() {
        assert_eq!(inclusion_key("rhb/7/h"), Some((Height(7), Part::Header)));
        assert_eq!(inclusion_key("rhb/18446744073709551615/d"), Some((Height(u64::MAX), Part::Data)));
        for key in
            ["rhb/07/h", "rhb/+7/h", "rhb/7/x", "rhb/7", "rhb//h", "rhb/18446744073709551616/d", "d/7/h"]
        {
            assert_eq!(inclusion_key(key), None, "{key}");
        }
    }
}
