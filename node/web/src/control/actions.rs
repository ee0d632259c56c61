//! The plain JSON routes of the requests that are no released commands.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::control::{AccessRole, Principal};
use serde_json::{Value, json};

use super::access_file::AccessList;
use super::{Api, MAX_REQUEST_BYTES, refused};
use crate::admin::action::{Action, Outcome, invalid};
use crate::admin::protocol::{Kind, Refusal};
use crate::admin::{diagnostics, key_proof, retention, roster};

type Reply = Result<Outcome, Refusal>;

pub(super) fn router(api: Arc<Api>) -> Router {
    Router::new()
        .route(diagnostics::PATH, post(answer_diagnostics))
        .route(key_proof::PATH, post(answer_key_proof))
        .route(retention::PATH, post(answer_retention))
        .route(roster::PATH, post(answer_roster))
        .with_state(api)
}

async fn answer_diagnostics(State(api): State<Arc<Api>>, request: Request) -> Json<Reply> {
    Json(perform(api, request, |_| Ok(Action::Diagnostics)).await)
}

async fn answer_retention(State(api): State<Arc<Api>>, request: Request) -> Json<Reply> {
    Json(perform(api, request, |_| Ok(Action::Retention)).await)
}

/// A refusal has an error status, so that a client tries the next member.
async fn answer_key_proof(State(api): State<Arc<Api>>, request: Request) -> Response {
    let headers = request.headers().clone();
    match perform(api, request, |body| serde_json::from_slice(body).map(Action::ProveKey)).await {
        Err(refusal) => refused(refusal).into_http_response(&headers).map(Body::new),
        reply => Json(reply).into_response(),
    }
}

async fn answer_roster(State(api): State<Arc<Api>>, request: Request) -> Json<Value> {
    let role = request.extensions().get::<Principal>().map(Principal::role);
    let path = api.config.access.clone();
    let mut reply =
        json!(perform(api, request, |body| serde_json::from_slice(body).map(Action::Roster)).await);
    // With these names, the client can warn of a mistyped revocation.
    if role >= Some(AccessRole::Admin)
        && let Some(roster) = reply.get_mut("Ok")
    {
        #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
        let list = tokio::task::spawn_blocking(move || AccessList::load(&path).ok()).await;
        roster["operators"] = json!(list.ok().flatten().map(|list| list.names()));
    }
    Json(reply)
}

async fn perform(api: Arc<Api>, request: Request, parse: fn(&[u8]) -> serde_json::Result<Action>) -> Reply {
    let principal = request.extensions().get::<Principal>().cloned();
    let principal = principal.ok_or_else(|| Refusal::new(Kind::Forbidden, "no client certificate"))?;
    let body = axum::body::to_bytes(request.into_body(), MAX_REQUEST_BYTES).await;
    let action = parse(&body.map_err(|error| Refusal::new(Kind::BadRequest, error))?).map_err(invalid)?;
    // An external key may charge for each signature, and a refusal is audited.
    let is_limited = action.is_mutating()
        || matches!(action, Action::ProveKey(_))
        || action.authorise(&principal).is_err();
    if is_limited && let Principal::Remote { fingerprint, .. } = &principal {
        api.take_token(fingerprint)
            .map_err(|_| Refusal::new(Kind::RateLimited, "too many requests per minute"))?;
    }
    if !action.is_mutating() {
        return api.service.perform(action, &principal).await;
    }
    let slot = api.commands.clone().try_acquire_owned();
    let slot = slot.map_err(|_| Refusal::new(Kind::Busy, "too many commands"))?;
    // A separate task completes and audits the change even if the client disconnects.
    let task = tokio::spawn(async move {
        let _slot = slot;
        api.service.perform(action, &principal).await
    });
    task.await.map_err(|error| Refusal::new(Kind::Unconfirmed, error))?
}
