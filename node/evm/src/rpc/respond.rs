//! Parses JSON-RPC requests and batches, and serialises their responses.

use std::collections::VecDeque;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::error::RpcError;
use super::params::Params;
use super::socket::Subscriptions;
use super::{Api, Needs, to_json};

/// Time after which a batch releases its blocking thread, so that other requests can run.
const TIME_SLICE: Duration = Duration::from_millis(50);

/// Maximum number of transactions from a batch that are submitted to the queue together.
const MAX_TXS_PER_POST: usize = 100;

/// Deserialises any present field as `Some`, even if its value is `null`.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(deserializer).map(Some)
}

#[derive(Debug, Deserialize)]
pub(super) struct Request {
    /// `None` for a notification, which gets no response.
    #[serde(default, deserialize_with = "present")]
    pub(super) id: Option<Box<RawValue>>,
    #[serde(default)]
    pub(super) method: Option<String>,
    #[serde(default)]
    pub(super) params: Value,
}

impl Request {
    /// Parses a request. Returns `None` if `text` is not a valid request object.
    pub(super) fn read(text: &str) -> Option<Self> {
        // serde would also accept an array of the field values, so require an object.
        serde_json::from_str(text).ok().filter(|_| text.starts_with('{'))
    }
}

/// An element of a batch, or `None` if the element is not a valid request.
type Element = Option<Request>;

impl Api {
    /// Handles a request or batch. Returns `None` if no response is expected.
    ///
    /// `subscriptions` is set only for WebSocket connections.
    pub(super) async fn respond(
        &self,
        body: &[u8],
        subscriptions: Option<&mut Subscriptions>,
    ) -> Option<Vec<u8>> {
        let first = body.iter().find(|byte| !byte.is_ascii_whitespace());
        if first != Some(&b'[') {
            return match serde_json::from_slice::<Request>(body) {
                Ok(request) => self.respond_to(request, subscriptions).await,
                Err(error) => Some(bad(&error)),
            };
        }
        let batch: Vec<&RawValue> = match serde_json::from_slice(body) {
            Ok(batch) => batch,
            Err(error) => return Some(bad(&error)),
        };
        if batch.is_empty() {
            return Some(failed(None, &RpcError::new(-32600, "empty batch")));
        }
        let mut elements = batch.iter().map(|request| Request::read(request.get()));
        if batch.len() > self.config.batch {
            let id = elements.find_map(|request| request?.id);
            let refused = failed(id.as_deref(), &RpcError::new(-32600, "batch too large"));
            return Some([b"[", &refused[..], b"]"].concat());
        }
        self.respond_to_batch(elements.collect(), subscriptions).await
    }

    /// Handles a single request.
    pub(super) async fn respond_to(
        &self,
        request: Request,
        subscriptions: Option<&mut Subscriptions>,
    ) -> Option<Vec<u8>> {
        let result = match (request.method.as_deref(), subscriptions) {
            (None, _) => Err(RpcError::new(-32600, "invalid request")),
            (Some("eth_subscribe"), Some(subscriptions)) => subscriptions.begin(self, request.params),
            (Some("eth_unsubscribe"), Some(subscriptions)) => subscriptions.end(request.params),
            (Some("eth_subscribe"), None) => Err(RpcError::new(-32601, "notifications not supported")),
            (Some(method), _) => self.answer(method, request.params).await,
        };
        answer(request.id.as_deref(), result)
    }

    /// Handles the requests of a batch in order.
    ///
    /// Consecutive read requests run on one blocking thread. Consecutive transactions are queued with one
    /// disk write.
    async fn respond_to_batch(
        &self,
        mut left: VecDeque<Element>,
        mut subscriptions: Option<&mut Subscriptions>,
    ) -> Option<Vec<u8>> {
        let mut answers = Answers { bytes: vec![b'['], most: self.config.answer_bytes };
        while let Some(element) = left.pop_front() {
            if sends(&element) && !answers.is_full() {
                let more =
                    left.iter().take(MAX_TXS_PER_POST - 1).take_while(|element| sends(element)).count();
                let requests = std::iter::once(element).chain(left.drain(..more)).flatten().collect();
                self.send_batch(requests, &mut answers).await;
                continue;
            }
            if !self.only_reads(&element) && !answers.is_full() {
                let request = element.expect("only a request needs more than a turn");
                answers.add(self.respond_to(request, subscriptions.as_deref_mut()).await);
                continue;
            }
            let reads = left.iter().take_while(|element| self.only_reads(element)).count();
            let mut pending_reads: VecDeque<Element> =
                std::iter::once(element).chain(left.drain(..reads)).collect();
            while !pending_reads.is_empty() {
                let this = self.clone();
                let done = self.blocking(move || {
                    this.read_some(&mut pending_reads, &mut answers);
                    Ok((pending_reads, answers))
                });
                (pending_reads, answers) = match done.await {
                    Ok(done) => done,
                    Err(error) => return Some(failed(None, &error)),
                };
            }
        }
        answers.end()
    }

    async fn send_batch(&self, requests: Vec<Request>, answers: &mut Answers) {
        let (mut ids, mut raw) = (Vec::new(), Vec::new());
        for Request { id, params, .. } in requests {
            let read = Params::new(params).and_then(Params::only);
            ids.push((id, read.map(|tx| raw.push(tx))));
        }
        let mut sent = self.send_all(raw).await.into_iter();
        for (id, read) in ids {
            let hash = read.and_then(|()| sent.next().expect("one answer for each"));
            answers.add(answer(id.as_deref(), hash.and_then(to_json)));
        }
    }

    fn only_reads(&self, element: &Element) -> bool {
        let Some(Request { method: Some(method), params, .. }) = element else { return true };
        !method.ends_with("subscribe") && self.needs(method, params) != Needs::AsyncReply
    }

    /// Handles read requests until none is left or `TIME_SLICE` has elapsed.
    fn read_some(&self, left: &mut VecDeque<Element>, answers: &mut Answers) {
        let since = Instant::now();
        while let Some(element) = left.pop_front() {
            answers.add(match element {
                None => Some(failed(None, &RpcError::new(-32600, "invalid request"))),
                Some(request) if answers.is_full() => {
                    answer(request.id.as_deref(), Err(RpcError::new(-32003, "response too large")))
                }
                Some(Request { id, method: None, .. }) => {
                    answer(id.as_deref(), Err(RpcError::new(-32600, "invalid request")))
                }
                Some(Request { id, method: Some(method), params }) => {
                    let result = Params::new(params).and_then(|params| self.read(&method, params));
                    answer(id.as_deref(), result)
                }
            });
            if since.elapsed() >= TIME_SLICE {
                return;
            }
        }
    }
}

fn sends(element: &Element) -> bool {
    element.as_ref().is_some_and(|request| request.method.as_deref() == Some("eth_sendRawTransaction"))
}

/// The serialised response to a batch, built incrementally.
struct Answers {
    bytes: Vec<u8>,
    most: usize,
}

impl Answers {
    fn is_full(&self) -> bool {
        self.bytes.len() > self.most
    }

    fn add(&mut self, answer: Option<Vec<u8>>) {
        let Some(answer) = answer else { return };
        if self.bytes.len() > 1 {
            self.bytes.push(b',');
        }
        self.bytes.extend(answer);
    }

    /// Returns the complete response, or `None` if no request expects one.
    fn end(mut self) -> Option<Vec<u8>> {
        self.bytes.push(b']');
        (self.bytes.len() > 2).then_some(self.bytes)
    }
}

/// Serialises a response. Returns `None` if the request has no id.
fn answer(id: Option<&RawValue>, result: Result<Value, RpcError>) -> Option<Vec<u8>> {
    let id = id?;
    Some(match result {
        Ok(result) => {
            let mut answer = format!(r#"{{"jsonrpc":"2.0","id":{},"result":"#, id.get()).into_bytes();
            serde_json::to_writer(&mut answer, &result).expect("a value is written to memory");
            answer.push(b'}');
            answer
        }
        Err(error) => failed(Some(id), &error),
    })
}

fn failed(id: Option<&RawValue>, error: &RpcError) -> Vec<u8> {
    let id = id.map_or("null", RawValue::get);
    let error = serde_json::to_string(error).expect("an error is written to memory");
    format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{error}}}"#).into_bytes()
}

fn bad(error: &serde_json::Error) -> Vec<u8> {
    match error.is_data() {
        true => failed(None, &RpcError::new(-32600, "invalid request")),
        false => failed(None, &RpcError::new(-32700, "parse error")),
    }
}
