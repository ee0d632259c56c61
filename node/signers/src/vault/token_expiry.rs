//! Finds out when a Vault token ends.

use std::sync::atomic::Ordering;

use baton_web::deadlines::{Deadline, Kind};
use http::Method;

use super::Client;
use crate::Error;

impl Client {
    /// Returns the end of the token's lease, and the end beyond which no renewal extends it, as far as they exist.
    pub(super) async fn look_up_token(&self, now: i64) -> Result<Vec<Deadline>, Error> {
        let ending = |start: i64, seconds: i64, lifetime: i64| {
            let end = start.saturating_add(seconds);
            (seconds > 0).then(|| Deadline::new(Kind::Token, "signer", end.saturating_sub(lifetime)..end))
        };
        match self.call(Method::GET, "auth/token/lookup-self", String::new()).await {
            Ok(reply) => {
                let [ttl, granted, created, limit] =
                    ["ttl", "creation_ttl", "creation_time", "explicit_max_ttl"]
                        .map(|field| reply["data"][field].as_i64().unwrap_or(0));
                // In its last second, a token has the same `ttl` as one that never ends.
                let lease = ending(now, ttl.max(granted.min(1)), granted);
                Ok(lease.into_iter().chain(ending(created, limit, limit)).collect())
            }
            // The policy may allow only renewals. Vault adds a warning to one that it has cut short.
            Err(refusal @ Error::Refused(_)) => {
                let reply = self
                    .call(Method::POST, "auth/token/renew-self", "{}".into())
                    .await
                    .map_err(|_| refusal)?;
                let ttl = reply["auth"]["lease_duration"].as_i64().unwrap_or(0).max(1);
                if reply["warnings"][0].is_null() {
                    self.full_ttl.store(ttl, Ordering::Relaxed);
                }
                let granted = self.full_ttl.fetch_max(ttl, Ordering::Relaxed).max(ttl);
                Ok(Vec::from_iter(ending(now, ttl, granted)))
            }
            Err(error) => Err(error),
        }
    }
}
