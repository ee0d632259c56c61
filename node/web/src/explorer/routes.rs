//! `GET /explorer/…`: serves the explorer's views (sheets), and the data of the overview's chart, as JSON.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use percent_encoding::percent_decode_str;
use tokio::sync::{Mutex, Semaphore};

use super::minute::Minute;
use super::recent::Recent;
use super::{Source, reading};

/// Maximum number of sheets built concurrently. Further requests wait for their turn, or until they time out.
const MAX_CONCURRENT_SHEETS: usize = 2;

#[derive(Clone)]
struct ExplorerState {
    source: Source,
    permits: Arc<Semaphore>,
    recent: Arc<Mutex<Recent>>,
}

/// Builds the explorer's routes.
pub(crate) fn router(source: Source) -> Router {
    let state = ExplorerState {
        source,
        permits: Arc::new(Semaphore::new(MAX_CONCURRENT_SHEETS)),
        recent: Arc::default(),
    };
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
    let second = uri.path().strip_prefix("/explorer/latest/since/").and_then(|second| second.parse().ok());
    let found = match second {
        Some(second) => {
            let reader = state.source.reader.clone();
            let minute = reading(move || Minute::read(&reader, second)).await;
            minute.map(|minute| Some(Json(minute).into_response()))
        }
        None if uri.path() == "/explorer/latest/txs" => {
            let (mut recent, reader) = (state.recent.lock_owned().await, state.source.reader.clone());
            match reading(move || recent.advance(&reader)).await {
                Ok(blocks) => Ok(Some(Json(state.source.latest_txs(&blocks).await).into_response())),
                Err(error) => Err(error),
            }
        }
        None => state.source.sheet(&path).await.map(|sheet| sheet.map(|sheet| Json(sheet).into_response())),
    };
    match found {
        Ok(Some(body)) => ([fresh], body).into_response(),
        Ok(None) => (StatusCode::NOT_FOUND, [fresh], "not found\n").into_response(),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, [fresh], format!("{error}\n")).into_response(),
    }
}
