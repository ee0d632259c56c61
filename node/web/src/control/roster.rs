//! The roster's route on the control API.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{MethodRouter, post};
use baton_messages::control::{AccessRole, Principal};
use serde_json::json;

use super::access_file::AccessList;
use super::{Api, MAX_REQUEST_BYTES};
use crate::admin::protocol::{Kind, Refusal};
use crate::admin::roster::{self, Reply};

pub(super) fn route(api: Arc<Api>) -> MethodRouter {
    post(move |request: Request| async move {
        let is_admin =
            request.extensions().get::<Principal>().is_some_and(|it| it.role() >= AccessRole::Admin);
        let path = api.config.access.clone();
        let mut reply = json!(answer(api, request).await);
        // With these names, the client can warn of a mistyped revocation.
        if is_admin && let Some(roster) = reply.get_mut("Ok") {
            #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
            let list = tokio::task::spawn_blocking(move || AccessList::load(&path).ok()).await;
            roster["operators"] = json!(list.ok().flatten().map(|list| list.names()));
        }
        ([(CONTENT_TYPE, "application/json")], reply.to_string())
    })
}

async fn answer(api: Arc<Api>, request: Request) -> Reply {
    let principal = request.extensions().get::<Principal>().cloned();
    let principal = principal.ok_or_else(|| Refusal::new(Kind::Forbidden, "no client certificate"))?;
    let body = axum::body::to_bytes(request.into_body(), MAX_REQUEST_BYTES).await;
    let body = body.map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    let request: roster::Request =
        serde_json::from_slice(&body).map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    if let Principal::Remote { fingerprint, .. } = &principal
        && !request.roster.is_empty()
    {
        api.take_token(fingerprint)
            .map_err(|_| Refusal::new(Kind::RateLimited, "too many changes per minute"))?;
    }
    let slot = api
        .commands
        .clone()
        .try_acquire_owned()
        .map_err(|_| Refusal::new(Kind::Busy, "too many commands"))?;
    // A separate task completes and audits the change even if the client disconnects.
    let task = tokio::spawn(async move {
        let _slot = slot;
        api.service.answer_roster(request, principal).await
    });
    task.await.map_err(|error| Refusal::new(Kind::Unconfirmed, error))?
}
