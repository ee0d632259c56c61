//! The JSON-RPC 2.0 envelope: parses requests and batches, and serialises their responses.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use serde::de::{IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::error::RpcError;
use super::memory::{Buffer, Reservation};
use super::metrics::Unanswered;

/// The memory that a request is charged in addition to its text, for its task.
pub(super) const REQUEST_OVERHEAD_BYTES: usize = 1 << 10;

/// Maximum size of an id, and of an error message, that is written although the memory budget is exhausted.
const SHORT_BYTES: usize = 256;

/// Deserialises any present field as `Some`, even if its value is `null`.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(deserializer).map(Some)
}

/// A request. Its parameters stay text until its handler runs.
#[derive(Debug, Deserialize)]
pub(super) struct Request {
    /// `None` for a notification, which gets no response.
    #[serde(default, deserialize_with = "present")]
    pub(super) id: Option<Box<RawValue>>,
    /// Empty if the request is invalid.
    #[serde(default)]
    pub(super) method: String,
    #[serde(default)]
    pub(super) params: Option<Box<RawValue>>,
}

impl Request {
    /// Returns the size of the parameters.
    pub(super) fn params_bytes(&self) -> usize {
        self.params.as_ref().map_or(0, |params| params.get().len())
    }

    /// Parses a request. An invalid request has an empty method, and always has an id.
    fn parse(json: &RawValue) -> Self {
        // serde would also accept an array of the field values, so require an object.
        match serde_json::from_str::<Self>(json.get()).ok().filter(|_| json.get().starts_with('{')) {
            Some(request) if !request.method.is_empty() || request.id.is_some() => request,
            _ => Self { id: Some(RawValue::NULL.to_owned()), method: String::new(), params: None },
        }
    }
}

/// The content of an HTTP body or a WebSocket message.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) requests: VecDeque<Request>,
    pub(super) is_batch: bool,
    /// The error with which every request is answered.
    pub(super) refusal: Option<RpcError>,
}

impl Incoming {
    /// Parses a request, or a batch of at most `max_batch` requests.
    pub(super) fn parse(body: &[u8], max_batch: usize) -> Self {
        let unreadable = || Self::refused(None, false, RpcError::new(-32700, "parse error"));
        if body.trim_ascii_start().first() != Some(&b'[') {
            let Ok(json) = serde_json::from_slice(body) else { return unreadable() };
            return Self { requests: [Request::parse(json)].into(), is_batch: false, refusal: None };
        }
        let mut reader = serde_json::Deserializer::from_slice(body);
        let batch = reader.deserialize_seq(First(max_batch + 1));
        let Ok(batch) = batch.and_then(|batch| reader.end().map(|()| batch)) else { return unreadable() };
        let mut requests = batch.iter().map(|json| Request::parse(json));
        match batch.len() {
            0 => Self::refused(None, false, RpcError::new(-32600, "empty batch")),
            count if count > max_batch => {
                let id = requests.find_map(|request| request.id.filter(|_| !request.method.is_empty()));
                Self::refused(id, true, RpcError::new(-32600, "batch too large"))
            }
            _ => Self { requests: requests.collect(), is_batch: true, refusal: None },
        }
    }

    /// Raises `reservation` to the memory that the parsed requests hold. They are refused if it is not available.
    pub(super) fn charged_to(self, reservation: &mut Reservation) -> Self {
        let size = |request: &Request| {
            let id_bytes = request.id.as_ref().map_or(0, |id| id.get().len());
            size_of::<(Request, RpcError)>() + request.method.len() + id_bytes + request.params_bytes()
        };
        match reservation.grow_to(REQUEST_OVERHEAD_BYTES + self.requests.iter().map(size).sum::<usize>()) {
            Ok(()) => self,
            // The reply to a single request keeps its id, so that a WebSocket client can match it.
            Err(error) if !self.is_batch => Self { refusal: Some(error), ..self },
            Err(error) => Self::refused(None, false, error),
        }
    }

    /// Returns a message whose only response is `error`.
    pub(super) fn refused(id: Option<Box<RawValue>>, is_batch: bool, error: RpcError) -> Self {
        let id = id.or_else(|| Some(RawValue::NULL.to_owned()));
        let request = Request { id, method: String::new(), params: None };
        Self { requests: [request].into(), is_batch, refusal: Some(error) }
    }
}

/// Reads the first elements of an array, and skips the rest without storing them.
struct First(usize);

impl<'de> Visitor<'de> for First {
    type Value = Vec<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut first = Vec::new();
        while first.len() < self.0 {
            let Some(element) = elements.next_element()? else { return Ok(first) };
            first.push(element);
        }
        while elements.next_element::<IgnoredAny>()?.is_some() {}
        Ok(first)
    }
}

/// The serialised response to a request or batch, built incrementally.
///
/// Closing brackets and short errors may exceed the memory budget, so a written result is never discarded.
#[derive(Debug)]
pub(super) struct Outgoing {
    buffer: Buffer,
    is_batch: bool,
    /// Maximum size of one result.
    result_bytes: usize,
    pub(super) unanswered: Option<Unanswered>,
}

impl Outgoing {
    pub(super) const fn new(buffer: Buffer, is_batch: bool, result_bytes: usize) -> Self {
        Self { buffer, is_batch, result_bytes, unanswered: None }
    }

    /// Returns the size of the responses so far.
    pub(super) const fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Adds a response whose result `write` appends to the buffer, within the given size.
    pub(super) fn add_with(
        &mut self,
        id: Option<&RawValue>,
        write: impl FnOnce(&mut Buffer, usize) -> Result<(), RpcError>,
    ) {
        let (start, limit) = (self.len(), self.result_bytes);
        let written = self.append(id.unwrap_or(RawValue::NULL), "result", |out| write(out, limit));
        if let Some(unanswered) = &mut self.unanswered {
            unanswered.answered(written.as_ref().err());
        }
        let Some(id) = id else { return self.buffer.truncate(start) };
        let Err(error) = written else { return };
        let Err(refusal) = self.append(id, "error", |out| out.push_json(&error, limit)) else { return };
        // The error can be too large as well, because it may hold a call's output.
        let error = if error.data.is_none() && error.message.len() <= SHORT_BYTES { error } else { refusal };
        let text = serde_json::json!(error).to_string();
        if self.append(id, "error", |out| out.push(text.as_bytes())).is_err() {
            let id = if id.get().len() <= SHORT_BYTES { id } else { RawValue::NULL };
            let response = [&self.head(id, "error").concat(), text.as_str(), "}"].concat();
            self.buffer.push_anyway(response.as_bytes());
        }
    }

    /// Like `add_with`, but adds nothing if `write` fails. Returns whether the response was added.
    pub(super) fn try_add_with(
        &mut self,
        id: &RawValue,
        write: impl FnOnce(&mut Buffer, usize) -> Result<(), RpcError>,
    ) -> bool {
        let limit = self.result_bytes;
        let is_added = self.append(id, "result", |out| write(out, limit)).is_ok();
        if is_added && let Some(unanswered) = &mut self.unanswered {
            unanswered.answered(None);
        }
        is_added
    }

    /// Returns the parts of the next response that precede the value of `field`.
    fn head<'a>(&self, id: &'a RawValue, field: &'a str) -> [&'a str; 6] {
        let separator = match (self.is_batch, self.len()) {
            (false, _) => "",
            (true, 0) => "[",
            (true, _) => ",",
        };
        [separator, r#"{"jsonrpc":"2.0","id":"#, id.get(), ",\"", field, "\":"]
    }

    /// Adds a response.
    pub(super) fn add(&mut self, id: Option<&RawValue>, result: Result<impl serde::Serialize, RpcError>) {
        self.add_with(id, |out, limit| out.push_json(&result?, limit));
    }

    /// Adds an error response.
    pub(super) fn fail(&mut self, id: Option<&RawValue>, error: RpcError) {
        self.add_with(id, |_, _| Err(error));
    }

    /// Appends a whole response object, or nothing.
    fn append(
        &mut self,
        id: &RawValue,
        field: &str,
        write: impl FnOnce(&mut Buffer) -> Result<(), RpcError>,
    ) -> Result<(), RpcError> {
        let (head, start, out) = (self.head(id, field), self.buffer.len(), &mut self.buffer);
        let written = head.iter().try_for_each(|part| out.push(part.as_bytes()));
        written.and_then(|()| write(out)).map(|()| out.push_anyway(b"}")).inspect_err(|_| out.truncate(start))
    }

    /// Returns the complete response, or `None` if no request expects one.
    pub(super) fn finish(mut self) -> Option<Bytes> {
        let is_empty = self.len() == 0;
        if self.is_batch && !is_empty {
            self.buffer.push_anyway(b"]");
        }
        (!is_empty).then(|| self.buffer.freeze())
    }
}

/// Returns the response for an error that belongs to no particular request.
pub(super) fn failure(error: &RpcError) -> Bytes {
    serde_json::json!({ "jsonrpc": "2.0", "id": null, "error": error }).to_string().into()
}
