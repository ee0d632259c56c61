//! The routes of the commands that have a [plain form](crate::admin::plain).

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::control::{AccessRole, Options, Principal};
use serde_json::Value;

use super::access_file::AccessList;
use super::{Api, MAX_REQUEST_BYTES, refused};
use crate::admin::call::Call;
use crate::admin::plain::reply;
use crate::admin::protocol::{Answer, Command, Kind, Refusal};
use crate::admin::{diagnostics, key_proof, retention, roster};

/// Parses the body of a route's request.
type Parse = fn(&[u8]) -> serde_json::Result<Command>;

pub(super) fn router(api: Arc<Api>) -> Router {
    Router::new()
        .route(diagnostics::PATH, post(answer_diagnostics))
        .route(key_proof::PATH, post(answer_key_proof))
        .route(retention::PATH, post(answer_retention))
        .route(roster::PATH, post(answer_roster))
        .with_state(api)
}

async fn answer_diagnostics(State(api): State<Arc<Api>>, request: Request) -> Json<Value> {
    Json(reply(&run(&api, request, |_| Ok(Command::Diagnostics)).await))
}

async fn answer_retention(State(api): State<Arc<Api>>, request: Request) -> Json<Value> {
    Json(reply(&run(&api, request, |_| Ok(Command::Retention)).await))
}

/// A refusal has an error status, so that a client tries the next member.
async fn answer_key_proof(State(api): State<Arc<Api>>, request: Request) -> Response {
    let headers = request.headers().clone();
    let parse: Parse = |body| serde_json::from_slice::<key_proof::Request>(body).map(Command::from);
    match run(&api, request, parse).await {
        Answer::Refused(refusal) => refused(refusal).into_http_response(&headers).map(Body::new),
        answer => Json(reply(&answer)).into_response(),
    }
}

async fn answer_roster(State(api): State<Arc<Api>>, request: Request) -> Json<Value> {
    let role = request.extensions().get::<Principal>().map(Principal::role);
    let parse: Parse = |body| serde_json::from_slice::<roster::Request>(body).map(Command::from);
    let mut answer = run(&api, request, parse).await;
    if role >= Some(AccessRole::Admin)
        && let Answer::Roster(report) = &mut answer
    {
        let path = api.config.access.clone();
        #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
        let list = tokio::task::spawn_blocking(move || AccessList::load(&path).ok()).await;
        report.operators = list.ok().flatten().map(|list| list.names());
    }
    Json(reply(&answer))
}

async fn run(api: &Api, request: Request, parse: Parse) -> Answer {
    match read(request, parse).await {
        Ok(call) if api.limit_rate(&call).is_err() => {
            Answer::Refused(Refusal::new(Kind::RateLimited, "too many requests per minute"))
        }
        Ok(call) => api.answer(call).await,
        Err(refusal) => Answer::Refused(refusal),
    }
}

async fn read(request: Request, parse: Parse) -> Result<Call, Refusal> {
    let principal = request.extensions().get::<Principal>().cloned();
    let principal = principal.ok_or_else(|| Refusal::new(Kind::Forbidden, "no client certificate"))?;
    let body = axum::body::to_bytes(request.into_body(), MAX_REQUEST_BYTES).await;
    let body = body.map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    let command = parse(&body).map_err(Refusal::invalid)?;
    Ok(Call { command, options: Options::default(), principal, via: None })
}
