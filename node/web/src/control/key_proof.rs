//! The route for the proof of a rotation. A refusal has an error status, so that a client tries the next member.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, post};
use baton_messages::control::Principal;

use super::{Api, MAX_REQUEST_BYTES, refused};
use crate::admin::key_proof::Reply;
use crate::admin::protocol::{Kind, Refusal};

pub(super) fn route(api: Arc<Api>) -> MethodRouter {
    post(move |request: Request| async move {
        let headers = request.headers().clone();
        match answer(&api, request).await {
            Err(refusal) => refused(refusal).into_http_response(&headers).map(Body::new),
            reply => {
                ([(CONTENT_TYPE, "application/json")], serde_json::json!(reply).to_string()).into_response()
            }
        }
    })
}

async fn answer(api: &Api, request: Request) -> Reply {
    // An external key may charge for each signature.
    if let Some(Principal::Remote { fingerprint, .. }) = request.extensions().get::<Principal>() {
        api.take_token(fingerprint)
            .map_err(|_| Refusal::new(Kind::RateLimited, "too many requests per minute"))?;
    }
    let body = axum::body::to_bytes(request.into_body(), MAX_REQUEST_BYTES).await;
    let body = body.map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    let request = serde_json::from_slice(&body).map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    api.service.prove_key(request).await
}
