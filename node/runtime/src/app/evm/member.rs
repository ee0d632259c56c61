//! An HTTP client for a member's JSON-RPC server. Full nodes use it to forward transactions.

use std::time::Duration;

use baton_actors::availability::da::credentials;
use baton_eth_rpc::forward::{Member, NoAnswer, Posted};
use baton_eth_rpc::server::FORWARDED;
use baton_ports::files::{ClientFiles, Share};
use baton_ports::http::{self, Proxy};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Url};

use crate::exit::ExitError;

/// Timeouts for connecting and for the whole request. The next member is tried long before either expires.
const DIAL_WITHIN: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Maximum response size, in bytes. A response holds only a hash, a number or an error.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The client for one URL in `eth.forward`.
pub(super) struct Upstream {
    url: Url,
    name: String,
    client: Client,
    /// The connections count against the budget of the clients that cause them.
    share: Share,
}

impl Upstream {
    /// Creates a client for the member at `address`, without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if `address` is not a valid URL.
    pub(super) fn new(address: &str) -> Result<Self, ExitError> {
        let name = credentials::shown(address);
        let refuse =
            |error: &dyn std::fmt::Display| ExitError::config(format!("eth.forward: {name}: {error}"));
        let url = Url::parse(address).map_err(|error| refuse(&error))?;
        let client = http::builder(Proxy::UnlessLocal(&url)).connect_timeout(DIAL_WITHIN);
        // Close idle connections sooner than the server would. A request fails if it is sent on a connection
        // that the server has just closed.
        let client = client.timeout(ANSWER_WITHIN).pool_idle_timeout(DIAL_WITHIN);
        let files = ClientFiles::of_process();
        let client = client.pool_max_idle_per_host(files.split().per_upstream);
        let client = client.build().map_err(|error| refuse(&error))?;
        Ok(Self { url, name, client, share: files.for_upstream() })
    }
}

impl Member for Upstream {
    fn name(&self) -> &str {
        &self.name
    }

    fn post(&self, request: Vec<u8>) -> Posted<'_> {
        Box::pin(self.exchange(request))
    }
}

impl Upstream {
    async fn exchange(&self, request: Vec<u8>) -> Result<Vec<u8>, NoAnswer> {
        let Some(_permit) = self.share.take(DIAL_WITHIN).await else {
            ClientFiles::of_process().record_refusal("eth.forward");
            return Err(NoAnswer::NotSent("too many connections".to_owned()));
        };
        let lost = |error: reqwest::Error| NoAnswer::Lost(error.without_url().to_string());
        let request =
            self.client.post(self.url.clone()).header(CONTENT_TYPE, "application/json").body(request);
        let sent = request.header(FORWARDED, "1").send().await;
        let mut response = sent.map_err(|error| {
            if error.is_connect() { NoAnswer::NotSent(error.without_url().to_string()) } else { lost(error) }
        })?;
        if !response.status().is_success() {
            return Err(NoAnswer::Lost(response.status().to_string()));
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(lost)? {
            if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
                return Err(NoAnswer::Lost(format!("the reply exceeds {MAX_RESPONSE_BYTES} bytes")));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }
}

#[cfg(test)]
mod gateway_tests;
