//! The route for a member's part of a bundle.

use axum::routing::{MethodRouter, post};
use axum::{Extension, Json};
use baton_messages::control::{AccessRole, Principal};

use crate::admin::diagnostics::{Reply, report};
use crate::admin::protocol::{Kind, Refusal};

pub(super) fn route() -> MethodRouter {
    post(answer)
}

async fn answer(Extension(principal): Extension<Principal>) -> Json<Reply> {
    // Warnings name clients and their addresses, which the status hides from viewers.
    if principal.role() < AccessRole::Operator {
        return Json(Err(Refusal::new(Kind::Forbidden, "settings and warnings require the role operator")));
    }
    Json(report().await)
}
