//! The gRPC methods of a consensus node that a client needs in order to sign its own transactions.

use std::future::ready;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use baton_celestia::proto::{self, Any, Coin, TxResponse, code, method, type_url};
use baton_celestia::tx::{Decoded, MAX_TX_BYTES};
use baton_messages::types::Hash;
use baton_ports::da_cost::DEFAULT_GAS_PRICE;
use http_body_util::{BodyExt, Full};
use prost::Message;
use tokio::time::sleep;
use tonic::Status;

use super::mempool::Mempool;
use super::mempool::signed::refusal;
use super::{CHAIN_ID, MAX_REQUEST_BYTES, Strict, address};
use crate::dev_da::store::Store;
use crate::dev_da::{READ_TIMEOUT, ServerState};

const CONTENT_TYPE: &str = "application/grpc";
/// Size of a message's compression flag and length.
const PREFIX_BYTES: usize = 5;

/// An encoded response, with the height of the state that it shows.
struct Reply {
    message: Vec<u8>,
    height: u64,
}

pub(in crate::dev_da) fn is_call(headers: &HeaderMap) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes().starts_with(CONTENT_TYPE.as_bytes()))
}

pub(in crate::dev_da) async fn serve(
    shared: &Arc<ServerState>,
    strict: &Arc<Strict>,
    path: &str,
    headers: &HeaderMap,
    body: Body,
) -> Response {
    let Reply { message, height } = match answer(shared, strict, path, headers, body).await {
        Ok(reply) => reply,
        Err(status) => return status.into_http(),
    };
    let frame = Bytes::from([prefix(message.len()), message].concat());
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let mut response = Response::new(Body::new(Full::new(frame).with_trailers(ready(Some(Ok(trailers))))));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    response.headers_mut().insert(proto::HEIGHT_HEADER, height.into());
    response
}

fn prefix(length: usize) -> Vec<u8> {
    [0].into_iter().chain((length as u32).to_be_bytes()).collect()
}

async fn answer(
    shared: &Arc<ServerState>,
    strict: &Arc<Strict>,
    path: &str,
    headers: &HeaderMap,
    body: Body,
) -> Result<Reply, Status> {
    let read = shared.bodies.read(body, MAX_REQUEST_BYTES, READ_TIMEOUT).await;
    let (frame, _held) = read.map_err(|error| Status::resource_exhausted(error.to_string()))?;
    if let Some(token) = &strict.config.grpc_token
        && headers.get(proto::TOKEN_HEADER).map(HeaderValue::as_bytes) != Some(token.as_bytes())
    {
        return Err(Status::unauthenticated("invalid token"));
    }
    if !frame.starts_with(&prefix(frame.len().saturating_sub(PREFIX_BYTES))) {
        return Err(Status::internal("expected one uncompressed message"));
    }
    let request = frame.slice(PREFIX_BYTES..);
    let faults = shared.faults.draw(path == method::BROADCAST);
    sleep(faults.delay).await;
    if faults.failure.is_some_and(|failure| !failure.carried_out) {
        return Err(lost());
    }
    let worker = shared.clone();
    let strict = strict.clone();
    let path = path.to_owned();
    let reply = shared.work(move || {
        if path == method::BROADCAST {
            return broadcast(&strict, &worker.store, &decode(request)?);
        }
        // The lock keeps the height and the state together.
        let mempool = strict.mempool();
        Ok(Reply { message: query(&mempool, &path, request)?, height: worker.store.height() })
    });
    let reply = reply.await;
    if faults.failure.is_some() { Err(lost()) } else { reply }
}

fn broadcast(strict: &Strict, store: &Store, request: &proto::BroadcastRequest) -> Result<Reply, Status> {
    if request.mode != proto::BROADCAST_MODE_SYNC {
        return Err(Status::unknown("unsupported return type; supported types: sync"));
    }
    let bytes = request.tx_bytes.len();
    let tx = if bytes > MAX_TX_BYTES {
        Err(refusal(code::TX_TOO_LARGE, ""))
    } else {
        Decoded::new(&request.tx_bytes)
            .map_err(|error| refusal(code::TX_DECODE, format!("{error}: tx parse error")))
    };
    let mut mempool = strict.mempool();
    if tx.as_ref().is_ok_and(|tx| mempool.has(tx.hash)) {
        return Err(Status::unknown("tx already exists in mempool"));
    }
    let height = store.height();
    let verdict: TxResponse =
        tx.and_then(|tx| mempool.admit_signed(&tx, bytes, height)).err().unwrap_or_default();
    if mempool.ledger.lost_replies > 0 {
        mempool.ledger.lost_replies -= 1;
        return Err(lost());
    }
    Ok(Reply { message: proto::BroadcastResponse { tx_response: Some(verdict) }.encode_to_vec(), height })
}

fn query(mempool: &Mempool, path: &str, request: Bytes) -> Result<Vec<u8>, Status> {
    Ok(match path {
        method::NODE_INFO => {
            proto::NodeInfoResponse { info: Some(proto::NodeInfo { network: CHAIN_ID.to_owned() }) }
                .encode_to_vec()
        }
        method::GAS_PRICE => {
            proto::GasPriceResponse { estimated_gas_price: DEFAULT_GAS_PRICE }.encode_to_vec()
        }
        method::ACCOUNT_INFO => {
            let proto::AccountInfoRequest { address } = decode(request)?;
            address::check(&address).map_err(Status::unknown)?;
            let info = mempool
                .account(&address)
                .ok_or_else(|| Status::not_found(format!("account {address} not found")))?;
            proto::AccountInfoResponse { info: Some(info) }.encode_to_vec()
        }
        method::BALANCE => {
            let proto::BalanceRequest { address, denom } = decode(request)?;
            address::check(&address).map_err(Status::invalid_argument)?;
            let amount = if denom == proto::DENOM { mempool.balance(&address) } else { 0 };
            proto::BalanceResponse { balance: Some(Coin { denom, amount: amount.to_string() }) }
                .encode_to_vec()
        }
        method::ALLOWANCE => {
            let proto::AllowanceRequest { granter, grantee } = decode(request)?;
            let left = mempool.ledger.grant(&granter, &grantee);
            let left = left.ok_or_else(|| Status::internal("fee-grant not found: not found"))?;
            let expiration = mempool.ledger.grant_end.map(|seconds| proto::Timestamp { seconds });
            let basic = proto::BasicAllowance { spend_limit: vec![Coin::of(left)], expiration };
            let grant = proto::Grant { allowance: Some(Any::pack(type_url::BASIC_ALLOWANCE, &basic)) };
            proto::AllowanceResponse { grant: Some(grant) }.encode_to_vec()
        }
        method::TX_STATUS => {
            let proto::TxStatusRequest { tx_id } = decode(request)?;
            let mut hash = [0; 32];
            hex::decode_to_slice(tx_id, &mut hash).map_err(|_| Status::invalid_argument("invalid tx id"))?;
            mempool.status(Hash(hash)).encode_to_vec()
        }
        _ => return Err(Status::unimplemented("unknown method")),
    })
}

fn decode<M: Message + Default>(request: Bytes) -> Result<M, Status> {
    M::decode(request)
        .map_err(|error| Status::internal(format!("grpc: error unmarshalling request: {error}")))
}

/// Returns a proxy's error, which does not reveal whether the node has received the request.
fn lost() -> Status {
    Status::unavailable("upstream connection was reset")
}
