//! Separates the engine's replies from those of a gateway in front of it (ADR 85).
//!
//! HTTP status 404 means a missing method if the engine sends it, and nothing if a gateway does. A foreign reply counts
//! as a lost connection, because the engine behind the gateway may have restarted.

use std::collections::BTreeMap;
use std::sync::Arc;

use baton_messages::sync::Mutex;
use baton_messages::wire::executor::{GetExecutionInfoResponse, InitChainRequest, InitChainResponse};
use baton_messages::wire::rpc::Empty;
use prost::Message;

use super::connection::{CallError, Connection, LONGEST_ANSWER, NOT_FOUND};

pub(super) const INIT_CHAIN: &str = "/evnode.v1.ExecutorService/InitChain";
pub(super) const EXECUTION_INFO: &str = "/evnode.v1.ExecutorService/GetExecutionInfo";

/// What the engine has shown about a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Served,
    /// The engine replies with HTTP 404 in place of `UNIMPLEMENTED`.
    Unrouted,
}

/// A connection that returns only the engine's own replies.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) connection: Connection,
    /// A request that every engine serves, with which a 404 is confirmed.
    init: InitChainRequest,
    /// The methods, by path.
    methods: Arc<Mutex<BTreeMap<&'static str, Method>>>,
}

fn is_404<A>(result: &Result<A, CallError>) -> bool {
    matches!(result, Err(CallError::Refused { reason, .. }) if reason == NOT_FOUND)
}

fn lost(error: CallError) -> CallError {
    match error {
        CallError::Refused { address, method, code, reason } => {
            let reason = format!("the reply is not the engine's ({code:?}: {reason})");
            CallError::Lost { address, method, reason }
        }
        error => error,
    }
}

/// Makes a call without effects, and describes the reply. A 404 passes, because only `InitChain` could confirm it.
///
/// # Errors
///
/// Returns the errors of [`Link::call`], except for a missing method.
pub(super) async fn probe(connection: &Connection) -> Result<&'static str, CallError> {
    let result =
        connection.call::<_, GetExecutionInfoResponse>(EXECUTION_INFO, Empty {}, LONGEST_ANSWER).await;
    if is_404(&result) {
        return Ok(
            "replies 404 to GetExecutionInfo: the engine lacks that optional method, or a proxy has no route",
        );
    }
    match result {
        Err(error) if !error.is_unimplemented() => Err(error),
        Ok(_) | Err(_) => Ok("replies over gRPC"),
    }
}

impl Link {
    pub(super) fn new(connection: Connection, init: InitChainRequest) -> Self {
        Self { connection, init, methods: Arc::default() }
    }

    /// Like [`Connection::call`].
    ///
    /// A method that the engine has served cannot become missing. Otherwise a 404 means a missing method if it
    /// recurs after the engine has replied to `InitChain`.
    ///
    /// # Errors
    ///
    /// Returns `Lost` for a reply that is not the engine's, and otherwise the errors of the connection.
    pub(super) async fn call<Q, A>(
        &self,
        path: &'static str,
        request: Q,
        longest: usize,
    ) -> Result<A, CallError>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
    {
        let known = self.methods.lock().get(path).copied();
        let copy = known.is_none().then(|| request.clone());
        let mut result: Result<A, CallError> = self.connection.call(path, request, longest).await;
        let mut is_unrouted = known == Some(Method::Unrouted);
        if let Some(request) = copy
            && is_404(&result)
            && self.engine_replies().await
        {
            result = self.connection.call(path, request, longest).await;
            is_unrouted = true;
        }
        if is_unrouted && is_404(&result) {
            self.record(path, Method::Unrouted);
            return result;
        }
        if is_404(&result) {
            return result.map_err(lost);
        }
        match result {
            Ok(response) => {
                self.record(path, Method::Served);
                Ok(response)
            }
            // Some gateways send this status themselves when they have no route.
            Err(error) if error.is_unimplemented() && known == Some(Method::Served) => Err(lost(error)),
            Err(error) => Err(error),
        }
    }

    async fn engine_replies(&self) -> bool {
        let init = self.init.clone();
        self.connection.call::<_, InitChainResponse>(INIT_CHAIN, init, LONGEST_ANSWER).await.is_ok()
    }

    fn record(&self, path: &'static str, method: Method) {
        self.methods.lock().insert(path, method);
    }
}
