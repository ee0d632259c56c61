//! An HTTP client for a member's JSON-RPC server. Full nodes use it to forward transactions.

use std::time::Duration;

use baton_base::exit::ExitError;
use baton_eth_rpc::forward::{self, Member, NoAnswer, Posted};
use baton_eth_rpc::server::FORWARDED;
use baton_ports::address::Address;
use baton_ports::files::{ClientFiles, Share};
use baton_ports::http::{self, Proxy};
use futures::future::join_all;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, StatusCode, Url};

use crate::config::{Config, table};

/// Timeouts for connecting and for the whole request. The next member is tried long before either expires.
const DIAL_WITHIN: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Maximum response size, in bytes. A response holds only a hash, a number or an error.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The client for one URL in `eth.forward`.
pub(super) struct Upstream {
    address: Address,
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
        let address = Address::new(address);
        let name = address.to_string();
        let refuse =
            |error: &dyn std::fmt::Display| ExitError::config(format!("eth.forward: {name}: {error}"));
        let url = address.reveal().map_err(|error| refuse(&error))?;
        let client = http::builder(Proxy::UnlessLocal(&url)).connect_timeout(DIAL_WITHIN);
        // Close idle connections sooner than the server would. A request fails if it is sent on a connection
        // that the server has just closed.
        let client = client.timeout(ANSWER_WITHIN).pool_idle_timeout(DIAL_WITHIN);
        let files = ClientFiles::of_process();
        let client = client.pool_max_idle_per_host(files.split().per_upstream);
        let client = client.build().map_err(|error| refuse(&error))?;
        Ok(Self { address, url, name, client, share: files.for_upstream() })
    }
}

impl Member for Upstream {
    fn name(&self) -> &str {
        &self.name
    }

    fn post(&self, request: Vec<u8>) -> Posted<'_> {
        self.post_after(request, 0)
    }

    fn post_after(&self, request: Vec<u8>, hops: u8) -> Posted<'_> {
        Box::pin(self.exchange(request, hops.saturating_add(1)))
    }

    fn address(&self) -> Option<&Address> {
        Some(&self.address)
    }
}

impl Upstream {
    async fn exchange(&self, request: Vec<u8>, hops: u8) -> Result<Vec<u8>, NoAnswer> {
        let Some(_permit) = self.share.take(DIAL_WITHIN).await else {
            ClientFiles::of_process().record_refusal("eth.forward");
            return Err(NoAnswer::NotSent("too many connections".to_owned()));
        };
        let lost = |error: reqwest::Error| NoAnswer::Lost(cause(error));
        let request =
            self.client.post(self.url.clone()).header(CONTENT_TYPE, "application/json").body(request);
        let sent = request.header(FORWARDED, u16::from(hops)).send().await;
        let mut response =
            sent.map_err(
                |error| {
                    if error.is_connect() { NoAnswer::NotSent(cause(error)) } else { lost(error) }
                },
            )?;
        if !response.status().is_success() {
            return Err(NoAnswer::Lost(explain(response.status())));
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

/// Returns the innermost cause of an error, such as a refused connection or an invalid certificate.
fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    causes.last().map_or_else(|| error.to_string(), ToString::to_string)
}

fn explain(status: StatusCode) -> String {
    let advice = match status.as_u16() {
        401 => "; check the user and the password in the URL",
        403 => "; check that eth.hosts of that node names the URL's host, and the key in the URL",
        300..=399 | 404 | 405 | 415 => "; check the URL's scheme, port and path",
        _ => "",
    };
    format!("HTTP status {status}{advice}")
}

/// Tries each URL to which this node forwards. Returns each one without credentials, and the cause of its failure.
pub async fn try_forwarding(config: &Config) -> Vec<(String, Result<(), String>)> {
    if config.node.aggregator || config.settings.value(table::ENGINE_KIND) != "evm" {
        return vec![];
    }
    let attempt = async |url: String| {
        let result = match Upstream::new(&url) {
            Ok(member) => forward::probe(&member).await,
            Err(error) => Err(error.to_string()),
        };
        (Address::new(&url).to_string(), result)
    };
    join_all(config.settings.value(table::ETH_FORWARD).into_iter().map(attempt)).await
}

#[cfg(test)]
mod gateway_tests;
