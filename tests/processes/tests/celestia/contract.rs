//! The replies that `baton da --strict` shares with celestia-node, and how Baton's client reads them.

use std::fmt::Debug;

use baton_actors::availability::da::celestia::{AuthToken, Celestia, Config};
use baton_messages::da::{Blob, DaError, Namespace, blob_commitment};
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use serde_json::{Value, json};
use sim::process::{DaNetwork, PATIENCE};
use tokio::time::timeout;

const NAMESPACE: &str = "contract";

#[tokio::test]
async fn the_strict_mode_keeps_the_contract() {
    check(DaNetwork::strict().await).await;
}

#[tokio::test]
async fn the_real_celestia_keeps_the_contract() {
    if let Some(network) = DaNetwork::real("celestia::contract::the_real_celestia_keeps_the_contract").await {
        check(network).await;
    }
}

async fn check(mut network: DaNetwork) {
    tokens(&network).await;
    refusals(&network).await;
    inclusion(&network).await;
    halt(&network).await;
    heights(&mut network).await;
}

fn client(network: &DaNetwork, scheme: &str, options: Value) -> Celestia {
    let config = Config {
        auth_token: Some(AuthToken::new(&network.write_token)),
        submit_options: serde_json::from_value(options).expect("submit options"),
        request_timeout: PATIENCE,
        ..Config::at(network.url.replace("http", scheme))
    };
    Celestia::new(config).expect("a client")
}

fn blob(namespace: &str, bytes: usize) -> Blob {
    Blob { namespace: Namespace::of(namespace), data: vec![7; bytes].into() }
}

/// Asserts an error with the text of `pattern`, in which `…` stands for any text.
#[track_caller]
fn assert_refused(reply: Result<impl Debug, String>, pattern: &str) {
    let error = reply.expect_err(pattern);
    let rest = pattern.split('…').try_fold(error.as_str(), |rest, part| Some(rest.split_once(part)?.1));
    assert!(rest.is_some(), "{error:?} is not {pattern:?}");
}

async fn tokens(network: &DaNetwork) {
    let head = |token| network.ask_with(token, "header.NetworkHead", json!([]));
    let reader = Some(network.read_token.as_str());
    assert_refused(head(None).await, "missing permission to invoke 'NetworkHead' (need 'read')");
    assert_refused(head(Some("foreign")).await, "401");
    let head = head(reader).await.expect("it may read");
    assert!(head["header"]["height"].is_string() && head["height"].is_null(), "{head}");
    let posted = network.ask_with(reader, "blob.Submit", json!([[], {}])).await;
    assert_refused(posted, "missing permission to invoke 'Submit' (need 'write')");
    assert_refused(network.ask("blob.Submit", json!([[], {}])).await, "state: no blobs provided");
}

async fn refusals(network: &DaNetwork) {
    let [poor, unfunded, ..] = &network.accounts[..] else { unreachable!("there are four") };
    let mistyped = format!("{}qqqqqq", &poor[..poor.len() - 6]);
    network.fund(poor, 200).await;
    for (options, text) in [
        (
            json!({ "gas_price": 0.001, "is_gas_price_set": true }),
            "broadcast tx error: hash … error: insufficient minimum gas price for this node; got: 80utia, required: \
             320utia (min gas price: 0.004… utia/gas): insufficient fee code: 13",
        ),
        (json!({ "max_gas_price": 0.001 }), "state: estimated gas price exceeds max gas price in tx config"),
        (
            json!({ "signer_address": poor }),
            "balance 200utia is smaller than 320utia: insufficient funds… code: 5",
        ),
        (json!({ "signer_address": unfunded }), "account for signer celestia1… not found"),
        (json!({ "signer_address": mistyped }), "failed to get tx author address: …invalid checksum"),
        (json!({ "key_name": "none" }), "failed to get tx author address: …key not found"),
        (json!({ "fee_granter_address": poor }), "fee-grant not found"),
    ] {
        match client(network, "http", options).submit(&[blob(NAMESPACE, 1)]).await {
            Err(DaError::Rejected(error)) => assert_refused(Err::<(), _>(error), text),
            other => panic!("{other:?} is no definite refusal with {text:?}"),
        }
    }
    for (gas, bytes, text) in [
        (10_000, 1, "out of gas in location: … code: 11"),
        (
            200_000,
            50_000,
            "not enough gas to pay for blobs (minimum: 430080, got: …): insufficient fee code: 13",
        ),
        (0, 8 << 20, "error:  code: 21"),
        (0, 12 << 20, "request bigger than maximum 16777216 allowed"),
    ] {
        // A single blob would be posted again with the DA node's estimate.
        let blobs = [blob(NAMESPACE, bytes), blob(NAMESPACE, 2)];
        match client(network, "http", json!({ "gas": gas })).submit(&blobs).await {
            Err(DaError::TooBig(error)) => assert_refused(Err::<(), _>(error), text),
            other => panic!("{other:?} does not split the batch for {text:?}"),
        }
    }
    let single = client(network, "http", json!({ "gas": 10_000 })).submit(&[blob("single", 1)]).await;
    single.expect("one blob overrides a fixed gas limit");
    assert_eq!((network.balance(poor).await, network.balance(unfunded).await), (200, 0));
    assert_refused(
        network.ask("state.BalanceForAddress", json!([mistyped])).await,
        "address must be a valid account",
    );
}

async fn inclusion(network: &DaNetwork) {
    let payer = &network.accounts[2];
    network.fund(payer, 100_000).await;
    let client = client(network, "ws", json!({ "signer_address": payer }));
    let (blobs, namespace) =
        ([blob(NAMESPACE, 5_000), blob(NAMESPACE, 1), blob("other", 479)], Namespace::of(NAMESPACE));
    let mut events = client.subscribe(namespace).await.expect("a subscription");
    let before = client.head().await.expect("a head").height;
    let height = client.submit(&blobs).await.expect("it is included");
    assert!(height > before);
    let event = loop {
        let event = events.next().await.expect("the stream lasts").expect("an event");
        if event.height >= height {
            break event;
        }
    };
    assert_eq!(network.balance(payer).await, 100_000 - client.pricing().fee([5_000, 1, 479]));
    let time = client.header(height).await.expect("a header").time;
    assert_eq!((&event.blobs[..], event.time), (&blobs[..2], Some(time)));
    assert_eq!(client.get_all(height, &[namespace, blobs[2].namespace]).await, Ok(blobs.to_vec()));
    let at = |height: DaHeight| network.get("blob.GetAll", json!([height.0, [namespace.to_base64()]]));
    assert!(at(height).await[0]["index"].as_i64() > Some(0));
    assert_eq!(at(before).await, Value::Null);

    let commitment = blob_commitment(&namespace, &blobs[0].data);
    assert_eq!(client.get(height, namespace, commitment).await, Ok(Some(blobs[0].clone())));
    assert_eq!(client.get(before, namespace, commitment).await, Ok(None));
    assert!(matches!(client.proof(before, namespace, commitment).await, Ok(None)));
    let proof = client.proof(height, namespace, commitment).await.expect("a reply").expect("a proof");
    assert_eq!(client.included(height, namespace, &proof, commitment).await, Ok(true));
    network.empty(payer).await;
}

/// Posts a blob until the reply shows that the account's funds are reserved for a pending one. The client abandons
/// each request.
async fn abandon_submissions(network: &DaNetwork, payer: &str) {
    loop {
        let submission = network.submit(NAMESPACE, b"x", json!({ "signer_address": payer }));
        if let Ok(reply) = timeout(5 * network.block_time, submission).await {
            return assert_refused(reply, "insufficient funds");
        }
    }
}

/// Each copy that a client posts during a halt is paid for afterwards.
async fn halt(network: &DaNetwork) {
    let payer = &network.accounts[3];
    network.fund(payer, 2 * 320 + 1).await;
    network.halt().await;
    let next_block = async || network.get("header.GetByHeight", json!([network.height().await + 1])).await;
    while timeout(5 * network.block_time, next_block()).await.is_ok() {}
    let height = network.height().await;
    abandon_submissions(network, payer).await;
    assert_eq!(network.height().await, height);
    network.resume().await;
    network.reach(height + 5).await;
    assert_eq!(network.balance(payer).await, 1);
}

async fn heights(network: &mut DaNetwork) {
    let tail = network.height().await;
    network.prune(tail).await;
    let header = |height: u64| network.ask("header.GetByHeight", json!([height]));
    assert_refused(header(0).await, "height is equal to 0");
    assert_refused(header(2).await, &format!("requested header (2) is below Tail ({tail})"));
    assert_refused(
        header(9_999).await,
        "header: given height is from the future: networkHeight: …, requestedHeight: 9999",
    );
    header(network.height().await + 1).await.expect("it waits for the next block");
    let (client, namespaces) = (client(network, "http", json!({})), [Namespace::of("unused")]);
    assert!(matches!(client.get_all(DaHeight(tail - 1), &namespaces).await, Err(DaError::Pruned(_))));
    assert_eq!(client.get_all(DaHeight(tail), &namespaces).await, Ok(vec![]));
    assert!(matches!(client.get_all(DaHeight(9_999), &namespaces).await, Err(DaError::FromTheFuture(_))));
}

#[tokio::test]
async fn only_an_abandoned_submission_expires_in_full_blocks() {
    let network = DaNetwork::strict().await;
    let payer = &network.accounts[0];
    network.fund(payer, 320).await;
    network.get("dev.Congest", json!([true])).await;
    let (awaited, last_full) = tokio::join!(network.submit(NAMESPACE, b"x", json!({})), async {
        abandon_submissions(&network, payer).await;
        let last_full = network.height().await + 36;
        network.reach(last_full).await;
        network.get("dev.Congest", json!([false])).await;
        last_full
    });
    assert!(awaited.expect("it is broadcast again") > last_full);
    assert_eq!(network.balance(payer).await, 320);
}
