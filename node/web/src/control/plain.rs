//! The routes of the commands that have a [plain form](crate::admin::plain).

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::control::{AccessRole, Options, Principal};

use super::access_file::AccessList;
use super::{Api, MAX_REQUEST_BYTES, refused};
use crate::admin::call::Call;
use crate::admin::key_proof;
use crate::admin::plain::{FORMS, Form, reply};
use crate::admin::protocol::{Answer, Kind, Refusal};

pub(super) fn router(api: Arc<Api>) -> Router {
    let mut router = Router::new();
    for form in &FORMS {
        router = router.route(form.path, post(move |State(api), request| answer(api, form, request)));
    }
    router.with_state(api)
}

async fn answer(api: Arc<Api>, form: &Form, request: Request) -> Response {
    let headers = request.headers().clone();
    let role = request.extensions().get::<Principal>().map(Principal::role);
    let answer = match run(&api, request, form).await {
        // The error status makes a client try the next member.
        Answer::Refused(refusal) if form.path == key_proof::PATH => {
            return refused(refusal).into_http_response(&headers).map(Body::new);
        }
        Answer::Roster(mut report) if role >= Some(AccessRole::Admin) => {
            let path = api.config.access.clone();
            #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
            let list = tokio::task::spawn_blocking(move || AccessList::load(&path).ok()).await;
            report.operators = list.ok().flatten().map(|list| list.names());
            Answer::Roster(report)
        }
        answer => answer,
    };
    Json(reply(&answer)).into_response()
}

async fn run(api: &Api, request: Request, form: &Form) -> Answer {
    match read(request, form).await {
        Ok(call) if api.limit_rate(&call).is_err() => {
            Answer::Refused(Refusal::new(Kind::RateLimited, "too many requests per minute"))
        }
        Ok(call) => api.answer(call).await,
        Err(refusal) => Answer::Refused(refusal),
    }
}

async fn read(request: Request, form: &Form) -> Result<Call, Refusal> {
    let principal = request.extensions().get::<Principal>().cloned();
    let principal = principal.ok_or_else(|| Refusal::new(Kind::Forbidden, "no client certificate"))?;
    let body = axum::body::to_bytes(request.into_body(), MAX_REQUEST_BYTES).await;
    let body = body.map_err(|error| Refusal::new(Kind::BadRequest, error))?;
    let command = (form.parse)(&body).map_err(Refusal::invalid)?;
    Ok(Call { command, options: Options::default(), principal, via: None })
}
