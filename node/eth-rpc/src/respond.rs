//! Routes requests to their handlers, and applies the limits per client.
//!
//! The requests of a batch run in order. Consecutive local requests of one cost class share a slot for a time
//! slice. Consecutive transactions are stored with one disk write.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::capacity::{Capacity, Cost};
use super::error::RpcError;
use super::freshness::{Pass, reads_pool, reads_state};
use super::gateway::{self, Gateway};
use super::memory::Reservation;
use super::message::{Incoming, Outgoing, Request, failure};
use super::metrics::OTHER_METHOD;
use super::params::{Params, respelled};
use super::socket::Subscriptions;
use super::table::{Answer, Handler, Local, Shared};
use super::{Api, Extension, Server, body, extension, lookups, methods};

/// Time after which a batch releases its slot, so that other requests can run.
const TIME_SLICE: Duration = Duration::from_millis(10);

/// Maximum number of transactions from a batch that are submitted together.
const MAX_TXS_PER_WRITE: usize = 100;

/// The way in which a request is answered.
enum Route<'a> {
    Local(&'a Api, Local),
    Shared(Shared),
    Extension(&'a dyn Extension),
    /// The request is passed to the external Ethereum client.
    External(&'a Gateway),
}

/// A request that passed the checks for namespace and rate, with its cost class, or the reason why it did not.
type Checked = (Request, Result<Cost, RpcError>);

impl Server {
    /// Parses a request or batch from its pieces, and charges it to `reservation`.
    pub(super) async fn parse(&self, pieces: Vec<Bytes>, reservation: &mut Reservation) -> Incoming {
        let max_batch = self.config().batch;
        let cost = Cost::of_parsing(pieces.iter().map(Bytes::len).sum());
        let parsed = self.capacity().run(cost, move || Ok(Incoming::parse(&body::join(pieces), max_batch)));
        parsed.await.unwrap_or_else(|error| Incoming::refused(None, false, error)).charged_to(reservation)
    }

    /// Handles a request or batch. Returns `None` if no response is expected.
    ///
    /// `subscriptions` is set only for WebSocket connections.
    pub(super) async fn respond(
        &self,
        incoming: Incoming,
        subscriptions: Option<&mut Subscriptions>,
    ) -> Option<Bytes> {
        self.respond_in_pass(incoming, subscriptions, &mut Pass::default()).await
    }

    /// Like `respond`, but shares a pass of the read barrier with other messages.
    pub(super) async fn respond_in_pass(
        &self,
        incoming: Incoming,
        mut subscriptions: Option<&mut Subscriptions>,
        pass: &mut Pass,
    ) -> Option<Bytes> {
        let Incoming { requests, is_batch, refusal } = incoming;
        let label =
            |request: &Request| methods::find(&request.method).map_or(OTHER_METHOD, |method| method.name);
        let unanswered = self
            .capacity()
            .metrics()
            .get()
            .map(|metrics| metrics.begin(requests.iter().map(label).collect()));
        let in_progress = refusal.map_or_else(|| self.capacity().begin_request(), Err);
        self.pool().loaded().await;
        let check = |request: Request| {
            let cost = in_progress.as_ref().map_err(Clone::clone).and_then(|_| self.check(&request));
            (request, cost)
        };
        let mut left: VecDeque<Checked> = requests.into_iter().map(check).collect();
        self.await_fresh(&mut left, pass).await;
        if pass.has_waited() && left.iter().any(|(request, cost)| cost.is_ok() && reads_pool(request)) {
            self.pool().settled().await;
        }
        if let Self::Embedded(api) = self
            && left
                .iter()
                .any(|(request, cost)| cost.is_ok() && super::oracle::suggests_fees(&request.method))
        {
            api.learn_backlog().await;
        }
        let mut out = Outgoing::new(self.capacity().answer_buffer(), is_batch, self.result_bytes());
        out.unanswered = unanswered;
        while let Some((request, cost)) = left.pop_front() {
            let (id, params) = (request.id.as_deref(), request.params.as_deref());
            let cost = match cost {
                Ok(_) if out.len() > self.config().answer_bytes => Err(RpcError::too_large()),
                cost => cost,
            };
            match (cost, request.method.as_str(), subscriptions.as_deref_mut()) {
                (Err(error), ..) => out.fail(id, error),
                (_, "eth_subscribe", Some(subscriptions)) => out.add(id, subscriptions.begin(self, params)),
                (_, "eth_unsubscribe", Some(subscriptions)) => out.add(id, subscriptions.end(params)),
                (_, "eth_getFilterChanges", _) => {
                    // The future is large, and would be part of every other request's.
                    self.respond_to_poll(&request, left.len(), &mut out).boxed().await;
                }
                (_, method @ "eth_sendRawTransaction", _) if self.extension_for(method).is_none() => {
                    self.respond_to_sends(request, &mut left, &mut out).await;
                }
                (_, method, socket) => match self.route(method, params) {
                    Ok((Cost::Memory, Route::Local(api, handler)))
                        if Cost::of_parsing(request.params_bytes()) == Cost::Memory =>
                    {
                        out.add_with(id, |out, limit| handler(api, Params::parse(params)?, out, limit));
                    }
                    // The requests of a batch share one change of threads.
                    Ok((_, Route::Local(api, handler)))
                        if !is_batch && api.attempt(&request, handler, &mut out) =>
                    {
                        // A socket may have many further requests ready.
                        if socket.is_some() {
                            tokio::task::yield_now().await;
                        }
                    }
                    Ok((cost, Route::Local(api, handler))) if cost != Cost::Memory => {
                        match api.capacity.enter(cost).await {
                            Ok(slot) => {
                                let api = api.clone();
                                let done = Capacity::run_in(slot, cost, move || {
                                    api.respond_for_a_slice((request, handler), cost, &mut left, &mut out);
                                    (left, out)
                                });
                                (left, out) = match done.await {
                                    Ok(done) => done,
                                    Err(error) => return Some(failure(&error)),
                                };
                            }
                            Err(error) => {
                                // The remaining requests of the class would each wait as long.
                                let same = left.iter_mut().filter(|(_, other)| *other == Ok(cost));
                                same.for_each(|(_, other)| *other = Err(error.clone()));
                                out.fail(id, error);
                            }
                        }
                    }
                    _ => out.add(id, self.call(method, params).await),
                },
            }
            // A long batch of cheap requests must not occupy the thread.
            tokio::task::consume_budget().await;
        }
        out.finish()
    }

    /// Passes the read barrier if a request needs it. If that fails, so do all requests that read state.
    async fn await_fresh(&self, requests: &mut VecDeque<Checked>, pass: &mut Pass) {
        let is_read = |(request, cost): &Checked| cost.is_ok() && reads_state(&request.method);
        let reads: Vec<&Request> =
            requests.iter().filter(|checked| is_read(checked)).map(|(request, _)| request).collect();
        if reads.is_empty() {
            return;
        }
        if let Self::Embedded(api) = self
            && !pass.has_waited()
            && api.config.reads.must_wait()
            && api.is_settled(&reads).await
        {
            return;
        }
        if let Err(error) = self.pass_barrier(pass).await {
            for (_, cost) in requests.iter_mut().filter(|checked| is_read(checked)) {
                *cost = Err(error.clone());
            }
        }
    }

    /// Checks that a method is available and within the client's rate, and returns its cost class.
    fn check(&self, request: &Request) -> Result<Cost, RpcError> {
        let method = request.method.as_str();
        let cost = match method {
            "" => Err(RpcError::new(-32600, "invalid request")),
            _ if !self.config().serves(method) => Err(RpcError::no_method(method)),
            _ => self.route(method, request.params.as_deref()).map(|(cost, _)| cost),
        };
        self.capacity().charge(*cost.as_ref().unwrap_or(&Cost::Memory))?;
        cost.and_then(|cost| self.check_contact(request).map(|()| cost))
    }

    fn route(&self, method: &str, params: Option<&RawValue>) -> Result<(Cost, Route<'_>), RpcError> {
        if let Some(extension) = self.extension_for(method) {
            return Ok((Cost::Submit, Route::Extension(extension)));
        }
        match (methods::find(method).map(|method| (method.cost, method.handler)), self) {
            (Some((cost, Handler::Shared(handler))), _) => Ok((cost, Route::Shared(handler))),
            (Some((cost, _)), Self::Embedded(api)) if api.awaits_receipt(method) => {
                Ok((cost, Route::Shared(lookups::awaited_receipt)))
            }
            (Some((cost, Handler::Local(handler))), Self::Embedded(api)) => {
                Ok((cost.with_params(params.map_or("", RawValue::get)), Route::Local(api, handler)))
            }
            (_, Self::External(gateway)) => {
                let cost = gateway::cost(method).ok_or_else(|| RpcError::no_method(method))?;
                Ok((cost, Route::External(gateway)))
            }
            (None, Self::Embedded(_)) => Err(RpcError::no_method(method)),
        }
    }

    /// Calls a method, whatever its namespace and the client's rate.
    ///
    /// # Errors
    ///
    /// Returns the JSON-RPC error for the client if the request is invalid or cannot be served.
    pub(super) async fn call(&self, method: &str, params: Option<&RawValue>) -> Answer {
        let parsing = Cost::of_parsing(params.map_or(0, |params| params.get().len()));
        match self.route(method, params)? {
            (_, Route::Shared(handler)) => {
                let (server, params) = (self.clone(), params.map(ToOwned::to_owned));
                self.capacity()
                    .run(parsing, move || handler(server, Params::parse(params.as_deref())?))
                    .await?
                    .await
            }
            (_, Route::Extension(extension)) => extension::call(extension, method, params).await,
            (cost, Route::External(gateway)) => {
                let params = params.unwrap_or(no_params());
                if methods::find(method).is_none() || !params.get().contains('{') {
                    return gateway.call(cost, method, params).await;
                }
                let params = params.to_owned();
                let params = self.capacity().run(parsing, move || Ok(respelled(params))).await?;
                gateway.call(cost, method, params).await
            }
            (cost, Route::Local(api, handler)) => {
                let (api, params, limit) = (api.clone(), params.map(ToOwned::to_owned), self.result_bytes());
                let work = move || {
                    let mut out = api.capacity.answer_buffer();
                    handler(&api, Params::parse(params.as_deref())?, &mut out, limit)?;
                    serde_json::from_slice(out.as_ref()).map_err(|error| RpcError::internal(&error))
                };
                self.capacity().run(if cost == Cost::Memory { parsing } else { cost }, work).await
            }
        }
    }

    /// Submits the transaction of `first`, together with those that follow it directly.
    async fn respond_to_sends(&self, first: Request, left: &mut VecDeque<Checked>, out: &mut Outgoing) {
        let sends = |(request, cost): &&Checked| cost.is_ok() && request.method == first.method;
        let more = left.iter().take(MAX_TXS_PER_WRITE - 1).take_while(sends).count();
        let requests: Vec<_> =
            std::iter::once(first).chain(left.drain(..more).map(|(request, _)| request)).collect();
        let parsing = Cost::of_parsing(requests.iter().map(Request::params_bytes).sum());
        let (ids, params): (Vec<_>, Vec<_>) =
            requests.into_iter().map(|request| (request.id, request.params)).unzip();
        let read = |params: Option<Box<RawValue>>| Params::parse(params.as_deref())?.only();
        let results =
            match self.capacity().run(parsing, move || Ok(params.into_iter().map(read).collect())).await {
                Ok(raw) => self.send_all(raw).await,
                Err(error) => vec![Err(error); ids.len()],
            };
        ids.iter().zip(results).for_each(|(id, result)| out.add(id.as_deref(), result));
    }
}

fn no_params() -> &'static RawValue {
    serde_json::from_str("[]").expect("it is JSON")
}

impl Api {
    /// Handles `first`, and then further local requests of the same class until `TIME_SLICE` has elapsed.
    fn respond_for_a_slice(
        &self,
        first: (Request, Local),
        cost: Cost,
        left: &mut VecDeque<Checked>,
        out: &mut Outgoing,
    ) {
        let (since, (mut request, mut handler)) = (Instant::now(), first);
        loop {
            let params = request.params.as_deref();
            out.add_with(request.id.as_deref(), |out, limit| {
                handler(self, Params::parse(params)?, out, limit)
            });
            if since.elapsed() >= TIME_SLICE || out.len() > self.config.answer_bytes {
                return;
            }
            let next = left
                .front()
                .filter(|(request, next)| *next == Ok(cost) && !self.awaits_receipt(&request.method));
            let method = next.and_then(|(request, _)| methods::find(&request.method));
            let Some(Handler::Local(next)) = method.map(|method| method.handler) else { return };
            (request, handler) = (left.pop_front().expect("it was just seen").0, next);
        }
    }
}
