//! `GET /explorer/…`: serves the explorer's views (sheets) as JSON.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use percent_encoding::percent_decode_str;
use tokio::sync::Semaphore;

use super::Source;

/// Maximum number of sheets built concurrently. Further requests wait for their turn, or until they time out.
const MAX_CONCURRENT_SHEETS: usize = 2;

#[derive(Clone)]
struct ExplorerState {
    source: Source,
    permits: Arc<Semaphore>,
}

/// Builds the explorer's routes.
pub fn router(source: Source) -> Router {
    let state = ExplorerState { source, permits: Arc::new(Semaphore::new(MAX_CONCURRENT_SHEETS)) };
    Router::new().route("/explorer/{*path}", get(answer)).with_state(state)
}

async fn answer(State(state): State<ExplorerState>, uri: Uri) -> Response {
    let path = uri.path().strip_prefix("/explorer/").unwrap_or_default();
    // Split before decoding, because a segment may contain an encoded slash.
    let path: Vec<Vec<u8>> = path.split('/').map(|part| percent_decode_str(part).collect()).collect();
    let Ok(_permit) = state.permits.acquire().await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    let fresh = (header::CACHE_CONTROL, "no-store");
    match state.source.sheet(&path).await {
        Ok(Some(sheet)) => ([fresh], Json(sheet)).into_response(),
        Ok(None) => (StatusCode::NOT_FOUND, [fresh], "not found\n").into_response(),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, [fresh], format!("{error}\n")).into_response(),
    }
}
