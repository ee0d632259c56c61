//! Forwards requests to cluster members from a full node, which has no transaction queue.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use baton_evm_engine::rules::tx::Duplicate;
use baton_ports::address::Address;
use baton_ports::jsonrpc::{self, ErrorObject};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde_json::{Value, json};

use super::error::RpcError;

/// Time without a response after which a request is also sent to the next member.
const HEDGE_AFTER: Duration = Duration::from_millis(400);

/// Maximum number of full nodes that forward one request. It ends the circle of full nodes that name each other.
const MAX_HOPS: u8 = 4;

/// Reason why a request to a member got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// The request did not reach the member.
    #[error("not reached: {0}")]
    NotSent(String),
    /// The request was sent, so the member may have processed it.
    #[error("no answer: {0}")]
    Lost(String),
}

/// A future that resolves to the response body.
pub type Posted<'a> = Pin<Box<dyn Future<Output = Result<Vec<u8>, NoAnswer>> + Send + 'a>>;

/// A client for one member's JSON-RPC endpoint.
pub trait Member: Send + Sync {
    /// Returns the member's address for logging, without credentials.
    fn name(&self) -> &str;

    /// Sends a request and returns the response body.
    fn post(&self, request: Vec<u8>) -> Posted<'_>;

    /// Like `post`, for a request that `hops` full nodes have forwarded before this one.
    fn post_after(&self, request: Vec<u8>, hops: u8) -> Posted<'_> {
        let _ = hops;
        self.post(request)
    }

    /// Returns the address, whose credentials no client may get.
    fn address(&self) -> Option<&Address> {
        None
    }
}

/// Forwards requests to a list of members, with failover.
pub struct Forward {
    shared: Arc<Targets>,
    /// Number of full nodes that have forwarded the current request to this one.
    hops: u8,
}

/// The state that all requests share.
struct Targets {
    members: Vec<Box<dyn Member>>,
    /// Index of the member that responded most recently. Each request tries this member first, so that an
    /// unreachable member does not delay every request by a timeout.
    preferred: AtomicUsize,
    /// Whether the warning "no reply from any member" has already been logged during the current outage.
    all_down: AtomicBool,
    /// The next request id.
    next_id: AtomicU64,
}

impl std::fmt::Debug for Forward {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let members: Vec<&str> = self.shared.members.iter().map(|member| member.name()).collect();
        f.debug_struct("Forward").field("members", &members).finish_non_exhaustive()
    }
}

/// A member's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) result: Result<Value, RpcError>,
    /// Whether the response to another attempt was lost or is outstanding. If so, another member may already
    /// have processed the request.
    pub(super) repeated: bool,
}

/// Encodes the requests with these indexes and ids. Several form a batch.
fn write(method: &str, params: &[Value], indexes: &[usize], ids: &[u64]) -> Vec<u8> {
    let request = |(index, id): (&usize, &u64)| json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params[*index] });
    let mut requests: Vec<Value> = indexes.iter().zip(ids).map(request).collect();
    let body = if requests.len() == 1 { requests.remove(0) } else { Value::Array(requests) };
    body.to_string().into_bytes()
}

/// Parses a response body into one result per id. Fails if a gateway has written any of them.
fn read(
    body: &[u8],
    ids: &[u64],
    address: Option<&Address>,
) -> Result<Vec<Result<Value, RpcError>>, NoAnswer> {
    let quote = |text: &str| {
        address.map_or_else(|| text.to_owned(), |address| address.quote_except(text, &Duplicate::PHRASES))
    };
    let answers: Result<Vec<jsonrpc::Answer<Value>>, _> = match ids {
        [id] => jsonrpc::reply(body, *id).map(|answer| vec![answer]),
        _ => jsonrpc::batch(body, ids),
    };
    let answers = answers.map_err(|error| NoAnswer::Lost(quote(&error.to_string())))?;
    let convert = |answer: jsonrpc::Answer<Value>| match answer {
        Ok(result) => Ok(Ok(result)),
        Err(ErrorObject { code, message, data }) if RpcError::is_own_code(code) => {
            let data = data.filter(|data| address.is_none_or(|address| address.may_show(&data.to_string())));
            Ok(Err(RpcError { code, message: quote(&message), data }))
        }
        Err(ErrorObject { code, message, .. }) => {
            Err(NoAnswer::Lost(format!("{} (code {code})", quote(&message))))
        }
    };
    answers.into_iter().map(convert).collect()
}

/// Sends a request that only a node with a way to the queue can answer.
///
/// # Errors
///
/// Describes the cause of a failure for an operator.
pub async fn probe(member: &dyn Member) -> Result<(), String> {
    let params = json!([alloy_primitives::Address::ZERO, "pending"]);
    let reply = member.post(write("eth_getTransactionCount", &[params], &[0], &[0])).await;
    let results =
        reply.and_then(|body| read(&body, &[0], member.address())).map_err(|error| error.to_string())?;
    results.into_iter().try_for_each(|result| result.map(drop)).map_err(|error| error.message)
}

impl Forward {
    /// Creates a forwarder. With no members, it rejects every request.
    #[must_use]
    pub fn new(members: Vec<Box<dyn Member>>) -> Self {
        let (preferred, all_down) = (AtomicUsize::new(0), AtomicBool::new(false));
        Self {
            shared: Arc::new(Targets { members, preferred, all_down, next_id: AtomicU64::new(0) }),
            hops: 0,
        }
    }

    /// Returns the forwarder for a request that `hops` full nodes have already forwarded.
    pub(super) fn after(&self, hops: u8) -> Self {
        Self { shared: Arc::clone(&self.shared), hops }
    }

    /// Returns whether another full node has sent the current request.
    pub(super) const fn is_relaying(&self) -> bool {
        self.hops > 0
    }

    /// Returns whether no member is configured.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.shared.members.is_empty()
    }

    /// Sends a request to each member in turn until one responds.
    ///
    /// A slow member cannot be told from a frozen one. Its attempt therefore continues while the next member is
    /// tried, and the first response counts.
    ///
    /// A member that replies with the error code `RpcError::UNAVAILABLE` is skipped. Any other JSON-RPC error
    /// is returned as the member's response. A body that is not a reply to this request, or has a gateway's error code,
    /// counts as a lost response.
    ///
    /// # Errors
    ///
    /// Returns an error if no member is configured or available.
    pub(super) async fn send_request(&self, method: &str, params: Value) -> Result<Answer, RpcError> {
        self.send_batch(method, &[params]).await.pop().expect("one answer for each")
    }

    /// Like `send_request`, for several calls of a method in one round trip. The next member gets only those that are
    /// still open.
    pub(super) async fn send_batch(&self, method: &str, params: &[Value]) -> Vec<Result<Answer, RpcError>> {
        if self.is_empty() || params.is_empty() {
            let refusal = RpcError::server(
                "this node follows the chain and has no queue for transactions: eth.forward must name members, or \
                 send it to a member",
            );
            return vec![Err(refusal); params.len()];
        }
        if self.hops >= MAX_HOPS {
            let text = format!(
                "more than {MAX_HOPS} full nodes forward this request: eth.forward must lead to a member"
            );
            return vec![Err(RpcError::unavailable(text)); params.len()];
        }
        let Targets { members, preferred, all_down, next_id } = &*self.shared;
        let no_reply = RpcError::unavailable("no reply from any member of the cluster, try again");
        let mut answers: Vec<Result<Answer, RpcError>> = vec![Err(no_reply); params.len()];
        let (first, mut is_lost) = (preferred.load(Ordering::Relaxed), false);
        let mut cause = String::new();
        let mut untried = (first..first + members.len()).map(|index| index % members.len());
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.extend(untried.next().map(|index| {
                let open: Vec<usize> = (0..params.len()).filter(|call| answers[*call].is_err()).collect();
                let ids: Vec<u64> = open.iter().map(|_| next_id.fetch_add(1, Ordering::Relaxed)).collect();
                let posted = members[index].post_after(write(method, params, &open, &ids), self.hops);
                async move {
                    (index, open, posted.await.and_then(|body| read(&body, &ids, members[index].address())))
                }
            }));
            let (index, open, response) = match tokio::time::timeout(HEDGE_AFTER, attempts.next()).await {
                Ok(Some(attempt)) => attempt,
                Ok(None) => break,
                Err(_) => continue,
            };
            let results = response.unwrap_or_else(|error| {
                let member = members[index].name();
                tracing::debug!(member, %error, "no reply from a member: trying the next one");
                cause = format!("{member}: {error}");
                is_lost |= matches!(error, NoAnswer::Lost(_));
                Vec::new()
            });
            for (call, result) in open.into_iter().zip(results) {
                answers[call] = match result {
                    _ if answers[call].is_ok() => continue,
                    Err(error) if error.code == RpcError::UNAVAILABLE => {
                        cause = format!("{}: {}", members[index].name(), error.message);
                        Err(error)
                    }
                    result => Ok(Answer { result, repeated: is_lost || !attempts.is_empty() }),
                };
            }
            if answers.iter().all(Result::is_ok) {
                self.mark_reachable(index);
                return answers;
            }
        }
        if !all_down.swap(true, Ordering::Relaxed) {
            tracing::warn!(cause, "no reply from any member in eth.forward: refusing transactions");
        }
        answers
    }

    fn mark_reachable(&self, index: usize) {
        let Targets { members, preferred, all_down, .. } = &*self.shared;
        let (before, name) = (preferred.swap(index, Ordering::Relaxed), members[index].name());
        if all_down.swap(false, Ordering::Relaxed) || before != index {
            tracing::info!(member = name, "forwarding transactions to this member");
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::sync::Mutex;

    use super::*;

    /// A member that returns a scripted response and counts requests.
    struct Fake(Arc<Mutex<Script>>);

    struct Script {
        answer: Result<Value, NoAnswer>,
        requests: usize,
    }

    /// Completes a scripted reply. Its id is the position of its request in the batch, by default the first.
    fn addressed(mut reply: Value, request: &Value) -> Value {
        match &mut reply {
            Value::Array(replies) => {
                return replies.drain(..).map(|reply| addressed(reply, request)).collect();
            }
            Value::Object(members) => {
                let position = members.get("id").map_or(Some(0), Value::as_u64);
                let id =
                    position.map(|position| request.get(position as usize).unwrap_or(request)["id"].clone());
                members.insert("id".to_owned(), json!(id));
                members.insert("jsonrpc".to_owned(), json!("2.0"));
            }
            _ => {}
        }
        reply
    }

    impl Member for Fake {
        fn name(&self) -> &str {
            "fake"
        }

        fn post(&self, request: Vec<u8>) -> Posted<'_> {
            let request: Value = serde_json::from_slice(&request).unwrap();
            let first = request.get(0).unwrap_or(&request);
            assert_eq!((&first["method"], &first["params"]), (&json!("m"), &json!([7])));
            let mut script = self.0.lock();
            script.requests += 1;
            let answer =
                script.answer.clone().map(|answer| addressed(answer, &request).to_string().into_bytes());
            Box::pin(std::future::ready(answer))
        }
    }

    fn forward(answers: Vec<Result<Value, NoAnswer>>) -> (Forward, Vec<Arc<Mutex<Script>>>) {
        let script = |answer| Arc::new(Mutex::new(Script { answer, requests: 0 }));
        let scripts: Vec<_> = answers.into_iter().map(script).collect();
        let members = scripts.iter().map(|script| Box::new(Fake(Arc::clone(script))) as Box<dyn Member>);
        (Forward::new(members.collect()), scripts)
    }

    fn lost() -> Result<Value, NoAnswer> {
        Err(NoAnswer::Lost("reset".to_owned()))
    }

    fn not_sent() -> Result<Value, NoAnswer> {
        Err(NoAnswer::NotSent("refused".to_owned()))
    }

    fn requests(scripts: &[Arc<Mutex<Script>>]) -> Vec<usize> {
        scripts.iter().map(|script| script.lock().requests).collect()
    }

    #[tokio::test]
    async fn members_are_tried_in_turn_starting_with_the_last_responder() {
        let (forward, scripts) = forward(vec![not_sent(), Ok(json!({ "result": "0x1" }))]);
        let answer = || Answer { result: Ok(json!("0x1")), repeated: false };
        assert_eq!(forward.send_request("m", json!([7])).await, Ok(answer()));
        assert_eq!(forward.send_request("m", json!([7])).await, Ok(answer()));
        assert_eq!(requests(&scripts), [1, 2]);
        scripts[1].lock().answer = not_sent();
        scripts[0].lock().answer = Ok(json!({ "result": "0x1" }));
        assert_eq!(forward.send_request("m", json!([7])).await, Ok(answer()));
        assert_eq!(requests(&scripts), [2, 3]);
    }

    #[tokio::test]
    async fn member_errors_are_returned_but_busy_members_are_skipped() {
        let error = json!({ "error": { "code": 3, "message": "execution reverted", "data": "0x08" } });
        let busy = RpcError::unavailable("this node is 9 blocks behind its cluster");
        let (forward, scripts) = forward(vec![Ok(json!({ "error": busy })), Ok(error)]);
        let answer = forward.send_request("m", json!([7])).await.unwrap();
        assert_eq!(
            answer.result,
            Err(RpcError { data: Some("0x08".into()), ..RpcError::new(3, "execution reverted") })
        );
        scripts[1].lock().answer = not_sent();
        assert_eq!(forward.send_request("m", json!([7])).await, Err(busy));
    }

    #[tokio::test]
    async fn an_answer_after_a_lost_one_is_marked_as_repeated() {
        let known = json!({ "error": RpcError::server("already known") });
        let (forward, scripts) = forward(vec![lost(), Ok(known)]);
        let answer = forward.send_request("m", json!([7])).await.unwrap();
        assert_eq!(answer, Answer { result: Err(RpcError::server("already known")), repeated: true });
        scripts[1].lock().answer = Ok(json!("no JSON-RPC"));
        assert_eq!(forward.send_request("m", json!([7])).await.unwrap_err().code, RpcError::UNAVAILABLE);
    }

    #[tokio::test]
    async fn the_next_member_gets_the_open_part_of_a_batch() {
        let partly = json!([{ "id": 1, "error": RpcError::stopping() }, { "id": 0, "result": "a" }]);
        let incomplete = json!([{ "id": 0, "result": "c" }]);
        let (forward, scripts) = forward(vec![Ok(incomplete), Ok(partly), Ok(json!({ "result": "b" }))]);
        let results = async || {
            let answers = forward.send_batch("m", &[json!([7]), json!([7])]).await;
            answers.into_iter().map(|answer| answer.unwrap().result).collect::<Vec<_>>()
        };
        assert_eq!(results().await, [Ok(json!("a")), Ok(json!("b"))]);
        scripts[2].lock().answer = Ok(json!({ "id": null, "error": RpcError::no_memory() }));
        let refusal = Err(RpcError::unavailable("no reply from any member of the cluster, try again"));
        let answers = forward.send_batch("m", &[json!([7]), json!([7])]).await;
        assert_eq!(answers[0], Ok(Answer { result: Ok(json!("a")), repeated: true }));
        scripts[1].lock().answer = not_sent();
        assert_eq!(forward.send_batch("m", &[json!([7]), json!([7])]).await, vec![refusal; 2]);
    }

    /// A member that responds with its delay in seconds, after that delay.
    struct Slow(u64);

    impl Member for Slow {
        fn name(&self) -> &str {
            "slow"
        }

        fn post(&self, request: Vec<u8>) -> Posted<'_> {
            let request: Value = serde_json::from_slice(&request).unwrap();
            Box::pin(async move {
                tokio::time::sleep(Duration::from_secs(self.0)).await;
                Ok(addressed(json!({ "result": self.0 }), &request).to_string().into_bytes())
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_frozen_member_is_left_but_a_slow_one_may_finish() {
        // The members' delays, the one that responds, and the times of two consecutive requests in milliseconds.
        for (delays, responder, times) in
            [([999, 0, 0], 0, [400, 0]), ([999, 999, 0], 0, [800, 0]), ([8, 9, 999], 8, [8_000, 8_000])]
        {
            let forward = Forward::new(delays.map(|delay| Box::new(Slow(delay)) as Box<dyn Member>).into());
            for millis in times {
                let start = tokio::time::Instant::now();
                let answer = forward.send_request("m", json!([])).await;
                assert_eq!(answer, Ok(Answer { result: Ok(json!(responder)), repeated: millis > 0 }));
                assert_eq!(start.elapsed().as_millis(), millis, "{delays:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_request_passes_a_bounded_number_of_full_nodes() {
        let (forward, scripts) = forward(vec![Ok(json!({ "result": "0x1" }))]);
        assert!(forward.after(MAX_HOPS - 1).send_request("m", json!([7])).await.is_ok());
        let refused = forward.after(MAX_HOPS).send_request("m", json!([7])).await.unwrap_err();
        assert_eq!((refused.code, requests(&scripts)), (RpcError::UNAVAILABLE, vec![1]));
    }

    #[test]
    fn no_client_gets_the_text_of_a_gateway() {
        let address = Address::new("https://gateway.invalid/5f1c9a77b3e04d21");
        let reply = |code: i64| {
            let error =
                json!({ "code": code, "message": "5f1c9a77b3e04d21 is over", "data": "5f1c9a77b3e04d21" });
            read(
                json!({ "jsonrpc": "2.0", "id": 0, "error": error }).to_string().as_bytes(),
                &[0],
                Some(&address),
            )
        };
        assert_eq!(reply(-32029), Err(NoAnswer::Lost("… is over (code -32029)".to_owned())));
        assert_eq!(reply(-32005), Ok(vec![Err(RpcError::limit("… is over"))]));
    }

    #[tokio::test]
    async fn without_members_the_refusal_names_the_setting() {
        let refused = Forward::new(vec![]).send_request("m", json!([])).await.unwrap_err();
        assert!(refused.message.contains("eth.forward"), "{refused}");
    }
}
