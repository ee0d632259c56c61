//! The `/da/…` routes of ev-node's DA visualiser, served from the journal's recent submissions.
//!
//! Every member serves these routes, although only the leader posts to DA. `/da` redirects to the status
//! page.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Json, Router};
use baton_messages::da::{Blob, DaError, GetBlobs, Namespace};
use baton_messages::report::{Outcome, Submission};
use baton_messages::types::{DaHeight, Hash, Timestamp};
use baton_ports::journal::Posted;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::about::About;
use super::health::Condition;

/// Timeout for fetching a blob from DA.
const DA_REPLIES_WITHIN: Duration = Duration::from_secs(8);
/// Number of recent submissions that `/da/health` evaluates.
const HEALTH_SAMPLE_SIZE: usize = 10;
const MINUTE: u64 = 60;

/// State of the `/da/…` routes.
#[derive(Clone)]
pub(super) struct Visualiser {
    pub(super) about: Arc<About>,
    pub(super) condition: Condition,
    /// The header namespace and the data namespace.
    pub(super) namespaces: [Namespace; 2],
    /// Allows only one blob fetch at a time, because any client can call these routes without authentication.
    pub(super) fetch_permits: Arc<Semaphore>,
}

pub(super) fn router(visualiser: Visualiser) -> Router {
    Router::new()
        .route("/da", get(async || Redirect::temporary("/#da")))
        .route("/da/submissions", get(submissions))
        .route("/da/stats", get(stats))
        .route("/da/health", get(health))
        .route("/da/blob", get(blob))
        .with_state(visualiser)
}

impl Visualiser {
    /// Returns the recent submissions, newest first, or `None` on a full or light node.
    async fn posted(&self) -> Option<Vec<Posted>> {
        if self.about.max_da_backlog == 0 {
            return None;
        }
        let lists = self.about.recent(None).await.and_then(|recent| recent.lists);
        Some(lists.map(|lists| lists.submissions).unwrap_or_default())
    }

    fn now(&self) -> Timestamp {
        (self.condition.now)()
    }
}

const NO_AGGREGATOR: &str = "This node is not an aggregator and does not submit to the DA layer";

fn date(time: Timestamp) -> Value {
    jiff::Timestamp::from_nanosecond(time.0.into()).map_or(Value::Null, |time| json!(time.to_string()))
}

/// Returns ev-node's status string for a submission's outcome.
fn status_code(outcome: &Outcome) -> &'static str {
    let Outcome::Failed { reason, .. } = outcome else { return "Success" };
    match reason.as_str() {
        "too_big" => "Too Big",
        "already_in_mempool" => "Already In Mempool",
        "not_included_in_block" => "Not Included In Block",
        "account_sequence" => "Incorrect Account Sequence",
        "from_the_future" => "Height From Future",
        "timeout" => "Context Deadline",
        _ => "Error",
    }
}

fn is_success(posted: &Posted) -> bool {
    matches!(posted.submission.outcome, Outcome::Included { .. })
}

impl Visualiser {
    fn entry(&self, posted: &Posted) -> Value {
        let Submission { time, lane, blobs, bytes, gas_price, outcome, .. } = &posted.submission;
        let (height, ids, message) = match outcome {
            Outcome::Included { da_height, commitments } => {
                let id =
                    |commitment: &Hash| hex::encode([&da_height.0.to_le_bytes()[..], &commitment.0].concat());
                (da_height.0, commitments.iter().map(id).collect::<Vec<_>>(), "")
            }
            Outcome::Failed { message, .. } => (0, vec![], message.as_str()),
        };
        let mut entry = json!({
            "id": format!("submission_{height}_{}", time.0 / 1_000_000_000),
            "height": height,
            "blob_size": bytes,
            "timestamp": date(*time),
            "gas_price": gas_price.parse::<f64>().unwrap_or(0.0),
            "status_code": status_code(outcome),
            "num_blobs": blobs,
            "namespace": self.namespaces[usize::from(*lane == baton_messages::command::Lane::Data)].to_string(),
        });
        if !message.is_empty() {
            entry["message"] = json!(message);
        }
        if !ids.is_empty() {
            entry["blob_ids"] = json!(ids);
        }
        entry
    }
}

async fn submissions(State(da): State<Visualiser>) -> Json<Value> {
    let Some(posted) = da.posted().await else {
        return Json(
            json!({ "is_aggregator": false, "submissions": [], "total": 0, "message": NO_AGGREGATOR }),
        );
    };
    let entries: Vec<_> = posted.iter().map(|posted| da.entry(posted)).collect();
    Json(json!({ "total": entries.len(), "submissions": entries }))
}

async fn stats(State(da): State<Visualiser>) -> Json<Value> {
    let Some(posted) = da.posted().await else {
        return Json(json!({ "is_aggregator": false, "total_submissions": 0, "message": NO_AGGREGATOR }));
    };
    let total = posted.len();
    let succeeded = posted.iter().filter(|posted| is_success(posted)).count();
    let bytes: u64 = posted.iter().map(|posted| posted.submission.bytes).sum();
    let prices = posted.iter().filter_map(|posted| posted.submission.gas_price.parse::<f64>().ok());
    let time = |posted: Option<&Posted>| posted.map_or(Value::Null, |posted| date(posted.submission.time));
    Json(json!({
        "total_submissions": total,
        "success_count": succeeded,
        "error_count": total - succeeded,
        "success_rate": format!("{:.2}%", ratio(succeeded, total) * 100.0),
        "total_blob_size": bytes,
        "avg_blob_size": ratio(usize::try_from(bytes).unwrap_or(usize::MAX), total),
        "avg_gas_price": prices.sum::<f64>() * ratio(1, total),
        "time_range": { "first": time(posted.last()), "last": time(posted.first()) },
    }))
}

/// Returns `part / total`, or zero if `total` is zero.
fn ratio(part: usize, total: usize) -> f64 {
    let float = |number: usize| u32::try_from(number).map_or(f64::from(u32::MAX), f64::from);
    if total == 0 { 0.0 } else { float(part) / float(total) }
}

async fn health(State(da): State<Visualiser>) -> Json<Value> {
    let now = da.now();
    let Some(posted) = da.posted().await else {
        return Json(json!({
            "is_aggregator": false,
            "status": "n/a",
            "message": NO_AGGREGATOR,
            "connection_status": "n/a",
            "timestamp": date(now),
        }));
    };
    Json(health_report(&posted, now))
}

/// Builds the body of `/da/health` using ev-node's rules.
///
/// Only the rule for the connection status differs from ev-node's. Baton counts the connection as healthy if
/// the latest submission succeeded.
fn health_report(posted: &[Posted], now: Timestamp) -> Value {
    let sample = &posted[..posted.len().min(HEALTH_SAMPLE_SIZE)];
    let errors = sample.iter().filter(|posted| !is_success(posted)).count();
    let rate = ratio(errors, sample.len()) * 100.0;
    let seconds = |posted: &Posted| now.0.saturating_sub(posted.submission.time.0) / 1_000_000_000;
    let last_success = sample.iter().find(|posted| is_success(posted));
    let last_error = sample.iter().find(|posted| !is_success(posted));
    let (mut status, mut issues) = ("healthy", vec![]);
    if rate > 20.0 {
        status = "degraded";
        issues.push(format!("High error rate: {rate:.1}%"));
    }
    if let Some(age) = last_success.map(seconds).filter(|age| *age > 5 * MINUTE) {
        status = "unhealthy";
        issues.push(format!("No successful submissions for {age}s"));
    }
    if let Some(age) = posted.first().map(seconds).filter(|age| *age > 2 * MINUTE) {
        status = "warning";
        issues.push(format!("No submissions for {age}s"));
    }
    if posted.is_empty() {
        status = "unknown";
        issues.push("No submissions recorded yet".to_owned());
    }
    let connected = posted.first().is_none_or(is_success);
    let time = |posted: Option<&Posted>| posted.map_or(Value::Null, |posted| date(posted.submission.time));
    json!({
        "status": status,
        "is_healthy": !matches!(status, "degraded" | "unhealthy"),
        "connection_status": if connected { "connected" } else { "disconnected" },
        "connection_healthy": connected,
        "metrics": {
            "recent_error_rate": format!("{rate:.1}%"),
            "recent_errors": errors,
            "recent_successes": sample.len() - errors,
            "recent_sample_size": sample.len(),
            "total_submissions": posted.len(),
            "last_submission_time": time(posted.first()),
            "last_success_time": time(last_success),
            "last_error_time": time(last_error),
        },
        "issues": issues,
        "timestamp": date(now),
    })
}

#[derive(Deserialize)]
struct BlobQuery {
    id: Option<String>,
    namespace: Option<String>,
}

/// Splits a blob ID into its DA height and commitment.
fn split(id: &str) -> Option<(DaHeight, Hash)> {
    let id = hex::decode(id).ok()?;
    let (height, commitment) = id.split_first_chunk::<8>()?;
    Some((DaHeight(u64::from_le_bytes(*height)), Hash(commitment.try_into().ok()?)))
}

/// Parses a namespace from hex. If that fails, derives the namespace from the text.
fn namespace(text: &str) -> Namespace {
    let bytes = hex::decode(text.strip_prefix("0x").unwrap_or(text)).ok();
    bytes.and_then(|bytes| bytes.try_into().ok()).map_or_else(|| Namespace::of(text), Namespace)
}

async fn blob(State(da): State<Visualiser>, Query(wanted): Query<BlobQuery>) -> Response {
    let refuse = |status: StatusCode, text: String| (status, format!("{text}\n")).into_response();
    let Some(id) = wanted.id.filter(|id| !id.is_empty()) else {
        return refuse(StatusCode::BAD_REQUEST, "Missing blob ID parameter".to_owned());
    };
    let Some((height, commitment)) = split(&id) else {
        return refuse(StatusCode::BAD_REQUEST, "Invalid blob ID format".to_owned());
    };
    let Some(blobs) = &da.about.blobs else {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, NO_AGGREGATOR.to_owned());
    };
    let Ok(_permit) = da.fetch_permits.acquire().await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    // Allow only the chain's own namespaces, so that clients cannot use this route as a proxy to the
    // operator's DA node.
    let namespaces = match wanted.namespace.as_deref().map(namespace) {
        None => da.namespaces.to_vec(),
        Some(own) if da.namespaces.contains(&own) => vec![own],
        Some(_) => return refuse(StatusCode::NOT_FOUND, "Blob not found".to_owned()),
    };
    let found = match blobs.send(GetBlobs { height, namespaces }).timeout(DA_REPLIES_WITHIN).await {
        Ok(Ok(found)) => found,
        Ok(Err(DaError::FromTheFuture(_))) => vec![],
        Ok(Err(error)) => {
            return refuse(StatusCode::INTERNAL_SERVER_ERROR, format!("Failed to retrieve blob: {error}"));
        }
        Err(error) => {
            return refuse(StatusCode::INTERNAL_SERVER_ERROR, format!("Failed to retrieve blob: {error}"));
        }
    };
    // A DA block can hold megabytes of blobs, so hash them on a blocking thread.
    #[allow(clippy::disallowed_methods, reason = "the HTTP server is no part of the simulation")]
    let shown = tokio::task::spawn_blocking(move || {
        let blob = found.into_iter().find(|blob| blob.commitment() == commitment)?;
        Some(body(&id, height, commitment, &blob))
    });
    match shown.await {
        Ok(Some(shown)) => Json(shown).into_response(),
        Ok(None) | Err(_) => refuse(StatusCode::NOT_FOUND, "Blob not found".to_owned()),
    }
}

fn body(id: &str, height: DaHeight, commitment: Hash, blob: &Blob) -> Value {
    let preview = &blob.data[..blob.data.len().min(200)];
    json!({
        "id": id,
        "height": height.0,
        "commitment": commitment.to_string(),
        "size": blob.data.len(),
        "content": hex::encode(&blob.data),
        "content_preview": String::from_utf8_lossy(preview),
    })
}

#[cfg(test)]
mod tests {
    use baton_messages::command::Lane;
    use baton_messages::types::Height;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn posted(second: u64, is_success: bool) -> Posted {
        let outcome = if is_success {
            Outcome::Included { da_height: DaHeight(258), commitments: vec![Hash([9; 32])] }
        } else {
            Outcome::Failed { reason: "unknown".to_owned(), message: "away".to_owned() }
        };
        let submission = Submission {
            time: Timestamp(second * SECOND),
            lane: Lane::Header,
            from: Height(1),
            to: Height(2),
            blobs: 2,
            bytes: 900,
            gas_price: "0.02".to_owned(),
            outcome,
        };
        Posted { by: "node1".to_owned(), submission, attempts: 1 }
    }

    #[test]
    fn health_follows_ev_nodes_rules() {
        let status = |posted: &[Posted], second: u64| {
            health_report(posted, Timestamp(second * SECOND))["status"].clone()
        };
        assert_eq!(status(&[], 5), "unknown");
        assert_eq!(status(&[posted(4, true)], 5), "healthy");
        assert_eq!(status(&[posted(4, false), posted(3, true)], 5), "degraded");
        assert_eq!(status(&[posted(399, false), posted(3, true)], 400), "unhealthy");
        assert_eq!(status(&[posted(4, true)], 200), "warning");
    }

    #[test]
    fn a_blob_id_is_height_and_commitment() {
        let id = format!("0201000000000000{}", "09".repeat(32));
        assert_eq!(split(&id), Some((DaHeight(258), Hash([9; 32]))));
        assert_eq!(split(&id[..40]), None);
        assert_eq!(split("x"), None);
    }

    #[test]
    fn a_namespace_is_hex_or_a_name() {
        let hex = Namespace([7; 29]);
        assert_eq!(namespace(&hex.to_string()), hex);
        assert_eq!(namespace("headers"), Namespace::of("headers"));
    }
}
