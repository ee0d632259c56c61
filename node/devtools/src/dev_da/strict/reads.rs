//! Headers and blobs, in the formats of celestia-node.

use baton_ports::da::json::{BlobJson, CommitmentJson, NamespaceJson};
use serde_json::{Value, json};

use super::Step;
use super::mempool::shares;
use crate::dev_da::ServerState;
use crate::dev_da::methods::{self, NOT_FOUND, blob_json, failed};
use crate::dev_da::rpc::{self, Request, RpcError};
use crate::dev_da::store::Store;

pub(super) fn step(shared: &ServerState, tail: u64, request: &Request<'_>) -> Result<Step, RpcError> {
    let (store, method) = (&shared.store, request.method.as_str());
    let head = store.height();
    let height = match method {
        "header.LocalHead" | "header.NetworkHead" => request.no_params().map(|()| head)?,
        "header.Tail" => request.no_params().map(|()| tail)?,
        "header.GetByHeight" => request.params::<(u64,)>(1)?.0,
        "blob.GetAll" => request.params::<(u64, Value)>(2)?.0,
        "blob.Get" | "blob.GetProof" | "blob.GetCommitmentProof" => {
            request.params::<(u64, Value, Value)>(3)?.0
        }
        "blob.Included" => request.params::<(u64, Value, Value, Value)>(4)?.0,
        _ => return Err(RpcError::method_not_found(method)),
    };
    let refusal = match height {
        0 => "height is equal to 0".to_owned(),
        _ if height < tail => format!("requested header ({height}) is below Tail ({tail})"),
        _ if height <= head => return read(shared, height, request).map(Step::Reply),
        _ if height == head + 1 => return Ok(Step::AwaitBlock),
        _ => format!(
            "header: given height is from the future: networkHeight: {head}, requestedHeight: {height}"
        ),
    };
    Err(RpcError::application(refusal))
}

fn read(shared: &ServerState, height: u64, request: &Request<'_>) -> Result<String, RpcError> {
    let store = &shared.store;
    let lenient = || methods::call(store, &shared.bank, 0, 0, request);
    let find = || {
        let (_, namespace, commitment): (u64, NamespaceJson, CommitmentJson) = request.params(3)?;
        let mut blobs = blobs(store, height, &[namespace])?.into_iter().flatten();
        blobs.find(|blob| blob.commitment == Some(commitment)).ok_or_else(|| RpcError::application(NOT_FOUND))
    };
    match request.method.as_str() {
        "blob.GetAll" => {
            let (_, namespaces): (u64, Option<Vec<NamespaceJson>>) = request.params(2)?;
            Ok(rpc::json(&blobs(store, height, &namespaces.unwrap_or_default())?))
        }
        "blob.Get" => Ok(rpc::json(&find()?)),
        "blob.GetProof" | "blob.GetCommitmentProof" => find().and_then(|_| lenient()),
        "blob.Included" => lenient(),
        _ => Ok(json!({ "header": header(store, height)?, "commit": { "height": height.to_string() } })
            .to_string()),
    }
}

/// Returns a block's blobs in the order of `namespaces`, or `None` if they have none.
fn blobs(
    store: &Store,
    height: u64,
    namespaces: &[NamespaceJson],
) -> Result<Option<Vec<BlobJson>>, RpcError> {
    // The first share of a block holds its transactions.
    let (mut index, mut found) = (1, vec![]);
    for blob in store.blobs(height).map_err(|error| failed(&error))? {
        let next = index + shares(&blob).cast_signed();
        if namespaces.contains(&NamespaceJson(blob.namespace)) {
            found.push(BlobJson { index, ..blob_json(blob) });
        }
        index = next;
    }
    found.sort_by_key(|blob| namespaces.iter().position(|namespace| *namespace == blob.namespace));
    Ok((!found.is_empty()).then_some(found))
}

fn header(store: &Store, height: u64) -> Result<Value, RpcError> {
    let time = store.time(height).map_err(|error| failed(&error))?.unwrap_or_default();
    let time = jiff::Timestamp::from_nanosecond(time.into()).unwrap_or_default();
    Ok(json!({ "chain_id": super::CHAIN_ID, "height": height.to_string(), "time": time.to_string() }))
}

/// Returns the event that announces a block to a subscriber.
pub(crate) fn event(store: &Store, height: u64, namespace: [u8; 29]) -> String {
    let blobs = blobs(store, height, &[NamespaceJson(namespace)]).unwrap_or_default();
    let mut header = header(store, height).unwrap_or_default();
    header["height"] = height.into();
    json!({ "Blobs": blobs, "Height": height, "Header": header }).to_string()
}
