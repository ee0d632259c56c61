//! The route for a member's report on pruning and snapshots.

use std::sync::Arc;

use axum::Json;
use axum::routing::{MethodRouter, post};

use super::Api;

pub(super) fn route(api: Arc<Api>) -> MethodRouter {
    post(move || async move { Json(api.service.retention()) })
}
