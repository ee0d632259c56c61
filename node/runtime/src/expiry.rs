//! Reads the end of a token or of a server's certificate, and forecasts that of a shrinking amount.

use std::collections::VecDeque;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use baton_transport::validity;
use baton_web::deadlines::{Deadline, Kind};
use reqwest::Response;
use reqwest::tls::TlsInfo;
use serde_json::Value;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// Deadlines, or the reason why they are unknown now. The reason is only displayed.
pub(crate) type Reading = Result<Vec<Deadline>, Box<dyn std::error::Error>>;

/// Seconds between the samples of a trend.
const SAMPLE_INTERVAL: i64 = 60;
/// Number of samples in six hours, over which compactions even out.
const MAX_SAMPLES: usize = 360;
/// The shortest time in seconds over which a loss is spread, so that a single one does not look like a trend.
const MIN_SPAN: i64 = 900;

/// Returns the deadline of a JSON web token that has one, in the standard claim or in celestia-node's.
pub(crate) fn of_token(subject: &'static str, token: &[u8]) -> Option<Deadline> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split(|byte| *byte == b'.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let written = || Some(claims["ExpiresAt"].as_str()?.parse::<jiff::Timestamp>().ok()?.as_second());
    // Go's zero time, in the year 1, means that the token does not expire.
    let end = claims["exp"].as_i64().or_else(written).filter(|end| *end > 0)?;
    Some(Deadline::new(Kind::Token, subject, claims["iat"].as_i64().unwrap_or(0)..end))
}

/// Returns the deadlines of the certificate with which a server has replied to a client with `tls_info`.
pub(crate) fn of_server(
    subject: &'static str,
    reply: &Response,
    authorities: &[CertificateDer<'_>],
) -> Vec<Deadline> {
    let presented = reply.extensions().get().and_then(TlsInfo::peer_certificate);
    Deadline::of_certificates(subject, validity::of_chain(presented.as_slice(), authorities))
}

/// Returns the deadline of something that lasts for `seconds` from `now`.
pub(crate) fn forecast(kind: Kind, subject: &'static str, now: i64, seconds: f64) -> Deadline {
    Deadline::new(kind, subject, 0..now.saturating_add(seconds as i64))
}

/// Recent samples of a remaining amount, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Trend(VecDeque<(i64, f64)>);

impl Trend {
    /// Adds a sample, and returns the seconds until nothing is left, if the amount shrinks.
    pub(crate) fn seconds_left(&mut self, now: i64, left: f64) -> Option<f64> {
        // Samples from before a refill would hide the losses after it.
        while self.0.len() >= MAX_SAMPLES || self.0.front().is_some_and(|(_, before)| *before < left) {
            self.0.pop_front();
        }
        if self.0.back().is_none_or(|(at, _)| now - at >= SAMPLE_INTERVAL) {
            self.0.push_back((now, left));
        }
        let (since, before) = self.0[0];
        if left > 0.0 {
            (before > left).then(|| left * (now - since).max(MIN_SPAN) as f64 / (before - left))
        } else {
            Some(0.0)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trend_starts_again_after_a_refill() {
        let mut trend = Trend::default();
        let found = [(0, 100.0), (60, 90.0), (1_000, 50.0), (2_000, 400.0), (3_000, 300.0), (3_001, 0.0)]
            .map(|(now, left)| trend.seconds_left(now, left));
        assert_eq!(found, [None, Some(8_100.0), Some(1_000.0), None, Some(3_000.0), Some(0.0)]);
    }

    #[test]
    fn tokens_of_kubernetes_and_celestia_have_deadlines() {
        for (claims, period) in [
            (r#"{"iat":5,"exp":605}"#, Some(5..605)),
            (r#"{"ExpiresAt":"1970-01-01T00:10:00Z"}"#, Some(0..600)),
            (r#"{"ExpiresAt":"0001-01-01T00:00:00Z"}"#, None),
            ("opaque", None),
        ] {
            let token = format!("h.{}.s", BASE64_URL_SAFE_NO_PAD.encode(claims));
            assert_eq!(of_token("s", token.as_bytes()).map(|deadline| deadline.period), period);
        }
    }
}
