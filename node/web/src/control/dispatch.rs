//! Connects the methods to `connectrpc`, and converts refusals into Connect errors.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use axum::http::header::RETRY_AFTER;
use baton_messages::control::{Options, Principal};
use bytes::Bytes;
use connectrpc::dispatcher::{UnaryResult, unimplemented_unary};
use connectrpc::{
    CodecFormat, ConnectError, Dispatcher, EncodedBody, ErrorCode, MethodDescriptor, Payload, RequestContext,
    Response,
};
use futures::future::BoxFuture;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{Api, CallLabels, evnode, methods};
use crate::admin::protocol::{Answer, Command, Kind, Refusal};
use crate::rpc::connect::{self, no_streaming};

/// The response header that holds the [`Kind`] of a refusal.
pub const REFUSAL_HEADER: &str = "baton-refusal";

/// A method's name and its implementation.
pub(super) type Method = (&'static str, fn(Exchange) -> BoxFuture<'static, Reply>);

/// An encoded response.
pub(super) type Reply = Result<Bytes, ConnectError>;

/// Builds a table of methods from `"Name" => async_function` pairs.
macro_rules! method_table {
    ($($name:literal => $function:path,)*) => {
        &[$(($name, |exchange| Box::pin($function(exchange))),)*]
    };
}
pub(super) use method_table;

/// One request, with its sender.
pub(super) struct Exchange {
    pub(super) api: Arc<Api>,
    principal: Principal,
    body: Bytes,
    format: CodecFormat,
}

impl Exchange {
    /// Decodes the request. JSON field names may be in snake case, as protojson allows.
    pub(super) fn request<Q: Message + Default + DeserializeOwned>(&self) -> Result<Q, ConnectError> {
        if !matches!(self.format, CodecFormat::Json) {
            return connect::decode(&self.body, self.format);
        }
        let invalid = |error: serde_json::Error| bad_request(format!("invalid request: {error}"));
        let fields: Map<String, Value> = serde_json::from_slice(&self.body).map_err(invalid)?;
        serde_json::from_value(fields.into_iter().map(|(name, value)| (camel_case(&name), value)).collect())
            .map_err(invalid)
    }

    pub(super) async fn run(&self, command: Command, options: Options) -> Result<Answer, ConnectError> {
        self.api.run(&self.principal, command, options).await
    }

    pub(super) fn reply(&self, response: &(impl Message + Serialize)) -> Reply {
        connect::encode(response, self.format)
    }
}

fn camel_case(name: &str) -> String {
    let mut parts = name.split('_');
    let mut camel = parts.next().unwrap_or_default().to_owned();
    for mut letters in parts.map(str::chars) {
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    camel
}

fn find(path: &str) -> Option<&'static Method> {
    let (table, name) = match path.split_once('/')? {
        ("evnode.admin.v1.ControlService", name) => (evnode::METHODS, name),
        ("baton.admin.v1.AdminService", name) => (methods::METHODS, name),
        _ => return None,
    };
    table.iter().find(|(known, _)| *known == name)
}

/// Routes each call to its method by path.
#[derive(Clone)]
pub(super) struct Methods(pub(super) Arc<Api>);

impl Dispatcher for Methods {
    fn lookup(&self, path: &str) -> Option<MethodDescriptor> {
        find(path).map(|_| MethodDescriptor::unary(false))
    }

    fn call_unary(
        &self,
        path: &str,
        context: RequestContext,
        request: Payload,
        format: CodecFormat,
    ) -> UnaryResult {
        let Some(&(name, method)) = find(path) else { return unimplemented_unary(path) };
        let (api, principal) = (self.0.clone(), context.extensions().get::<Principal>().cloned());
        Box::pin(async move {
            let principal =
                principal.ok_or_else(|| ConnectError::unauthenticated("no client certificate"))?;
            let reply =
                method(Exchange { api: api.clone(), principal, body: request.encoded()?, format }).await;
            let code = reply.as_ref().map_or_else(|error| error.code.as_str(), |_| "ok");
            api.metrics
                .calls
                .get_or_create(&CallLabels { method: name.to_owned(), code: code.to_owned() })
                .inc();
            Ok(Response::new(EncodedBody::from(reply?)))
        })
    }

    no_streaming!();
}

/// Converts a refusal into an error with the matching code.
pub(super) fn refused(refusal: Refusal) -> ConnectError {
    let code = match refusal.kind {
        Kind::BadRequest => ErrorCode::InvalidArgument,
        Kind::Forbidden => ErrorCode::PermissionDenied,
        Kind::Busy | Kind::RateLimited => ErrorCode::ResourceExhausted,
        Kind::Version | Kind::Term | Kind::Refused => ErrorCode::FailedPrecondition,
        Kind::InProgress | Kind::Aborted | Kind::Unconfirmed => ErrorCode::Aborted,
        Kind::NotLeader | Kind::Unavailable | Kind::Unrecorded => ErrorCode::Unavailable,
    };
    let mut error = ConnectError::new(code, refusal.message);
    let kind = serde_json::to_value(refusal.kind).unwrap_or_default();
    if let Ok(kind) = HeaderValue::from_str(kind.as_str().unwrap_or_default()) {
        error.response_headers_mut().insert(REFUSAL_HEADER, kind);
    }
    error
}

pub(super) fn rate_limited(per_minute: u32, wait: Duration) -> ConnectError {
    let seconds = wait.as_secs() + 1;
    let message =
        format!("more than {per_minute} changes per minute with this certificate: retry in {seconds} s");
    let mut error = refused(Refusal::new(Kind::RateLimited, message));
    error.response_headers_mut().insert(RETRY_AFTER, seconds.into());
    error
}

pub(super) fn bad_request(message: impl ToString) -> ConnectError {
    refused(Refusal::new(Kind::BadRequest, message))
}

pub(super) fn unexpected(answer: &Answer) -> ConnectError {
    ConnectError::internal(format!("unexpected result: {}", answer.words()))
}

/// Returns `None` for an empty string, which is protobuf's default.
pub(super) fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schemas_list_exactly_the_served_methods() {
        for (schema, table) in [
            (include_str!("../../../../messages/proto/evnode/admin/v1/control.proto"), evnode::METHODS),
            (include_str!("../../../../messages/proto/baton/admin/v1/admin.proto"), methods::METHODS),
        ] {
            let declared =
                schema.lines().filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
            assert_eq!(declared.collect::<Vec<_>>(), table.iter().map(|(name, _)| *name).collect::<Vec<_>>());
        }
    }

    #[test]
    fn the_field_numbers_are_those_of_the_last_draft() {
        use baton_messages::wire::control::evnode::{CompleteHandoffRequest, StopSequencerRequest};
        let (reason, requester) = ("r".to_owned(), "q".to_owned());
        let stop = StopSequencerRequest {
            lease_token: "l".into(),
            force: true,
            reason,
            requester,
            ..Default::default()
        };
        assert_eq!(stop.encode_to_vec(), b"\x0a\x01l\x10\x01\x1a\x01r\x22\x01q");
        let (requester, idempotency_key) = ("q".to_owned(), "k".to_owned());
        let complete = CompleteHandoffRequest { handoff_ticket: "t".into(), requester, idempotency_key };
        assert_eq!(complete.encode_to_vec(), b"\x0a\x01t\x12\x01q\x1a\x01k");
    }

    #[test]
    fn snake_case_is_converted_and_camel_case_is_kept() {
        for name in ["from_unsafe_head", "fromUnsafeHead"] {
            assert_eq!(camel_case(name), "fromUnsafeHead");
        }
    }
}
