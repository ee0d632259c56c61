//! Dispatches calls to ev-node's RPC services over Connect (JSON and protobuf), gRPC and gRPC-Web.
//!
//! `connectrpc` implements the protocols, framing and compression. The message types are in
//! `baton_messages::wire::rpc`. Store reads run on blocking threads with limited concurrency.

use std::sync::Arc;

use baton_messages::reads::Stage;
use connectrpc::dispatcher::{UnaryResult, unimplemented_unary};
use connectrpc::{
    CodecFormat, ConnectError, Dispatcher, EncodedBody, EncodedResponse, MethodDescriptor, Payload,
    RequestContext, Response,
};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prost::Message;
use prost::bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tracing::{debug, error};

use super::service::Service;

/// Size of the largest response that is compressed, in bytes. `connectrpc` compresses on the thread that also
/// sends Raft's heartbeats, so compressing a larger response could delay them.
const COMPRESS_TO: usize = 256 << 10;

/// The supported RPC methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    GetBlock,
    GetState,
    GetMetadata,
    GetGenesisDaHeight,
    GetP2pStoreInfo,
    GetPeerInfo,
    GetNetInfo,
    GetNamespace,
    GetSignerInfo,
    Livez,
}

const METHODS: [(&str, Method); 10] = [
    ("evnode.v1.StoreService/GetBlock", Method::GetBlock),
    ("evnode.v1.StoreService/GetState", Method::GetState),
    ("evnode.v1.StoreService/GetMetadata", Method::GetMetadata),
    ("evnode.v1.StoreService/GetGenesisDaHeight", Method::GetGenesisDaHeight),
    ("evnode.v1.StoreService/GetP2PStoreInfo", Method::GetP2pStoreInfo),
    ("evnode.v1.P2PService/GetPeerInfo", Method::GetPeerInfo),
    ("evnode.v1.P2PService/GetNetInfo", Method::GetNetInfo),
    ("evnode.v1.ConfigService/GetNamespace", Method::GetNamespace),
    ("evnode.v1.ConfigService/GetSignerInfo", Method::GetSignerInfo),
    ("evnode.v1.HealthService/Livez", Method::Livez),
];

fn named(path: &str) -> Option<(&'static str, Method)> {
    METHODS.into_iter().find(|(name, _)| *name == path)
}

/// Returns the progress that the answer to a call depends on, or `None` if the call does not read the chain.
pub(super) fn stage_of(path: &str) -> Option<Stage> {
    match named(path.strip_prefix('/')?)?.1 {
        Method::GetState => Some(Stage::Executed),
        Method::GetBlock | Method::GetMetadata | Method::GetGenesisDaHeight | Method::GetP2pStoreInfo => {
            Some(Stage::Applied)
        }
        Method::GetPeerInfo
        | Method::GetNetInfo
        | Method::GetNamespace
        | Method::GetSignerInfo
        | Method::Livez => None,
    }
}

baton_ports::metrics! {
    /// Metrics of RPC calls.
    pub struct Metrics {
        prefix "" {
            calls: Family<Call, Counter> => "calls", "Replies to calls, by method and Connect code";
        }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Call {
    method: String,
    code: String,
}

impl Metrics {
    fn count(&self, method: &str, code: &str) {
        let call = Call { method: method.to_owned(), code: code.to_owned() };
        self.calls.get_or_create(&call).inc();
    }
}

/// Routes each call to its method by path.
#[derive(Clone)]
pub(super) struct Services {
    service: Arc<Service>,
    reads: Arc<Semaphore>,
    metrics: Metrics,
}

impl Services {
    pub(super) fn new(service: Service, reads: usize, metrics: Metrics) -> Self {
        Self { service: Arc::new(service), reads: Arc::new(Semaphore::new(reads)), metrics }
    }

    async fn call(
        &self,
        method: Method,
        request: &Payload,
        format: CodecFormat,
    ) -> Result<Bytes, ConnectError> {
        let body = request.encoded()?;
        match method {
            Method::GetBlock => self.read(&body, format, Service::block).await,
            Method::GetMetadata => self.read(&body, format, Service::metadata).await,
            Method::GetGenesisDaHeight => self.read(&body, format, Service::genesis_da_height).await,
            Method::GetP2pStoreInfo => self.read(&body, format, Service::p2p_store_info).await,
            Method::GetState => {
                let engine = self.service.engine_state().await;
                self.read(&body, format, move |service, request| service.state(request, engine)).await
            }
            Method::GetPeerInfo => encode(&self.service.peers(decode(&body, format)?).await?, format),
            Method::GetNetInfo => encode(&self.service.net_info(decode(&body, format)?).await?, format),
            Method::GetNamespace => encode(&self.service.namespace(decode(&body, format)?), format),
            Method::GetSignerInfo => self.read(&body, format, Service::signer_info).await,
            Method::Livez => encode(&self.service.livez(decode(&body, format)?).await, format),
        }
    }

    /// Runs a method that reads the store. The method runs on a blocking thread, so that a slow disk does not
    /// delay other requests.
    async fn read<Q, A>(
        &self,
        body: &[u8],
        format: CodecFormat,
        answer: impl FnOnce(&Service, Q) -> Result<A, ConnectError> + Send + 'static,
    ) -> Result<Bytes, ConnectError>
    where
        Q: Message + Default + DeserializeOwned + 'static,
        A: Message + Serialize,
    {
        let request = decode(body, format)?;
        let permit = Arc::clone(&self.reads).acquire_owned().await;
        let permit = permit.map_err(|_| ConnectError::unavailable("this node is stopping"))?;
        let service = Arc::clone(&self.service);
        #[allow(clippy::disallowed_methods, reason = "the RPC server is no part of the simulation")]
        let read = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            encode(&answer(&service, request)?, format)
        });
        read.await.map_err(|failed| {
            error!(error = %failed, "a call panicked");
            ConnectError::internal("internal error: see the log of this node")
        })?
    }
}

/// Implements the streaming methods of a `Dispatcher` that serves only unary calls.
macro_rules! no_streaming {
    () => {
        fn call_server_streaming(
            &self,
            path: &str,
            _: RequestContext,
            _: Bytes,
            _: CodecFormat,
        ) -> connectrpc::dispatcher::StreamingResult {
            connectrpc::dispatcher::unimplemented_streaming(path)
        }

        fn call_client_streaming(
            &self,
            path: &str,
            _: RequestContext,
            _: connectrpc::dispatcher::RequestStream,
            _: CodecFormat,
        ) -> connectrpc::dispatcher::UnaryResult {
            connectrpc::dispatcher::unimplemented_unary(path)
        }

        fn call_bidi_streaming(
            &self,
            path: &str,
            _: RequestContext,
            _: connectrpc::dispatcher::RequestStream,
            _: CodecFormat,
        ) -> connectrpc::dispatcher::StreamingResult {
            connectrpc::dispatcher::unimplemented_streaming(path)
        }
    };
}
pub(crate) use no_streaming;

impl Dispatcher for Services {
    fn lookup(&self, path: &str) -> Option<MethodDescriptor> {
        named(path).map(|_| MethodDescriptor::unary(false))
    }

    fn call_unary(
        &self,
        path: &str,
        _: RequestContext,
        request: Payload,
        format: CodecFormat,
    ) -> UnaryResult {
        let Some((name, method)) = named(path) else { return unimplemented_unary(path) };
        let this = self.clone();
        Box::pin(async move {
            let answer = this.call(method, &request, format).await;
            this.metrics.count(name, answer.as_ref().map_or_else(|error| error.code.as_str(), |_| "ok"));
            if let Err(error) = &answer {
                debug!(method = name, %error, "replied to a call with an error");
            }
            let answer = answer?;
            let plain = (answer.len() > COMPRESS_TO).then_some(false);
            let answer: EncodedResponse = Response::new(EncodedBody::from(answer)).compress(plain);
            Ok(answer)
        })
    }

    no_streaming!();
}

pub(crate) fn decode<Q: Message + Default + DeserializeOwned>(
    body: &[u8],
    format: CodecFormat,
) -> Result<Q, ConnectError> {
    let decoded = match format {
        // Accept only a JSON object, as Go's protojson does. The check is needed because serde can also
        // decode a struct from an array.
        CodecFormat::Json if !body.trim_ascii_start().starts_with(b"{") => {
            Err("not a JSON object".to_owned())
        }
        CodecFormat::Json => serde_json::from_slice(body).map_err(|error| error.to_string()),
        CodecFormat::Proto => Q::decode(body).map_err(|error| error.to_string()),
        other => Err(format!("{other:?} is not supported")),
    };
    decoded.map_err(|reason| ConnectError::invalid_argument(format!("unmarshal message: {reason}")))
}

pub(crate) fn encode<A: Message + Serialize>(answer: &A, format: CodecFormat) -> Result<Bytes, ConnectError> {
    match format {
        CodecFormat::Json => match serde_json::to_vec(answer) {
            Ok(json) => Ok(json.into()),
            Err(error) => Err(ConnectError::internal(format!("marshal message: {error}"))),
        },
        _ => Ok(answer.encode_to_vec().into()),
    }
}
