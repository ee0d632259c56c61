//! The archive's HTTP client, which has the node's rules for proxies and redirects.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::retention::archive::Objects;
use baton_ports::http::{Proxy, builder, is_local};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http_body_util::{BodyExt, Limited};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use reqwest::{Body, Client, StatusCode, Url};

use super::{cause, collect, kind_of, next_part};
use crate::exit::ExitError;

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
                .user_agent(concat!("baton/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(Duration::from_secs(5))
                .pool_idle_timeout(Duration::from_secs(10));
            client
                .build()
                .map_err(|error| ExitError::config(format!("cannot set up the archive's client: {error}")))
        });
        Ok(Self { direct: direct?, proxied: proxied? })
    }

    fn of(&self, url: &Url) -> &Client {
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
        let request = reqwest::Request::try_from(request.map(Body::wrap)).map_err(failed)?;
        let response = http::Response::from(self.of(request.url()).execute(request).await.map_err(failed)?);
        let limit = if response.status().is_success() { MAX_REPLY_BYTES } else { MAX_ERROR_BYTES };
        let broken = |error| HttpError::new_boxed(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(Limited::new(body, limit).map_err(broken))))
    }
}

/// An archive on a web server.
#[derive(Debug)]
pub(super) struct Site {
    pub(super) url: Url,
    pub(super) clients: Clients,
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::other("a web server is for reading only: set archive.url to the bucket or the directory"))
}

#[async_trait]
impl Objects for Site {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        let url = self.url.join(name).map_err(cause)?;
        let response = next_part(self.clients.of(&url).get(url).send()).await?.map_err(cause)?;
        match response.status() {
            StatusCode::OK => {
                collect(Body::from(response).into_data_stream().into_stream().map_err(cause), max_bytes)
                    .await
                    .map(Some)
            }
            // A bucket that may not be listed does not reveal what is missing. Only blocks are looked for.
            StatusCode::FORBIDDEN if name.starts_with("blocks/") => Ok(None),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(io::Error::new(kind_of(status.as_u16()), format!("the server replies {status}"))),
        }
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        read_only()
    }

    async fn delete(&self, _: &str) -> io::Result<()> {
        read_only()
    }

    fn list(&self, _: &str) -> BoxStream<'static, io::Result<String>> {
        futures::stream::iter([read_only()]).boxed()
    }
}
