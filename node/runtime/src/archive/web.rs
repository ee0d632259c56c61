//! The archive's HTTP client, which has the node's rules for proxies and redirects.

use std::time::Duration;

use async_trait::async_trait;
use baton_base::exit::ExitError;
use baton_ports::http::{Proxy, builder, is_local};
use http_body_util::{BodyExt, Limited};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use reqwest::{Body, Client, Url};

use super::evidence::{NotFromBucket, Operation};

/// Maximum size of any reply, and of one that reports an error.
const MAX_REPLY_BYTES: usize = 1 << 30;
const MAX_ERROR_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub(super) struct Clients {
    direct: Client,
    proxied: Client,
}

impl Clients {
    pub(super) fn new() -> Result<Self, ExitError> {
        let remote = Url::parse("https://archive.invalid").expect("a valid URL");
        let [direct, proxied] = [Proxy::Never, Proxy::UnlessLocal(&remote)].map(|proxy| {
            let client = builder(proxy)
                .connect_timeout(Duration::from_secs(5))
                .pool_idle_timeout(Duration::from_secs(10));
            client
                .build()
                .map_err(|error| ExitError::config(format!("cannot set up the archive's client: {error}")))
        });
        Ok(Self { direct: direct?, proxied: proxied? })
    }

    pub(super) fn of(&self, url: &Url) -> &Client {
        // The credentials of a role come from a link-local address.
        let is_link_local = url
            .host_str()
            .and_then(|host| host.parse().ok())
            .is_some_and(|it: std::net::Ipv4Addr| it.is_link_local());
        if is_local(url) || is_link_local { &self.direct } else { &self.proxied }
    }
}

impl HttpConnector for Clients {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Clients {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let failed = |error: reqwest::Error| HttpError::new(HttpErrorKind::Interrupted, error.without_url());
        let operation = Operation::of(request.method(), request.uri());
        let request = reqwest::Request::try_from(request.map(Body::wrap)).map_err(failed)?;
        let response = http::Response::from(self.of(request.url()).execute(request).await.map_err(failed)?);
        let limit = if response.status().is_success() { MAX_REPLY_BYTES } else { MAX_ERROR_BYTES };
        let broken = |error| HttpError::new_boxed(HttpErrorKind::Interrupted, error);
        let response = response.map(|body| HttpResponseBody::new(Limited::new(body, limit).map_err(broken)));
        let Some(operation) = operation.filter(|_| response.status().is_success()) else {
            return Ok(response);
        };
        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        if !operation.is_answered_by(head.status, &head.headers, &body) {
            return Err(HttpError::new(HttpErrorKind::Decode, NotFromBucket));
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}
