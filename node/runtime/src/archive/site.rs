//! An archive on a plain web server, for reading only.
//!
//! Such a server has no reply that a gateway could not send too. So a missing object or a short text counts only if
//! the server then delivers a head, and then repeats its reply. Only S3's own error shows that there is no head at all.

use std::io;

use async_trait::async_trait;
use baton_actors::retention::archive::{HEAD, HEAD_COPY, MAX_TEXT_BYTES};
use baton_ports::archive::Objects;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http_body_util::BodyExt;
use reqwest::{Body, Response, StatusCode, Url};

use super::evidence::{MAX_PAGE_BYTES, has_code, is_head, may_be_page};
use super::web::Clients;
use super::{cause, collect, kind_of, next_part, too_large};

const NO_HEAD: &str = "the server delivers no head.json, so either the archive is empty or a gateway replies in its \
                       place: check archive.url";
const UNSTEADY: &str = "the server's replies differ from each other: a gateway may reply in its place";

/// An archive on a web server.
#[derive(Debug)]
pub(super) struct Site {
    pub(super) url: Url,
    pub(super) clients: Clients,
}

/// The reply to one request for an object.
#[derive(Debug, PartialEq, Eq)]
enum Reply {
    Content(Bytes),
    TooLarge,
    /// S3's own error for a missing object.
    NoSuchKey,
    /// A status that may mean a missing object.
    NotFound,
}

impl Reply {
    /// Returns whether no gateway would send this reply to a request for `name`.
    fn is_evidence(&self, name: &str) -> bool {
        match self {
            Self::Content(body) if name == HEAD || name == HEAD_COPY => is_head(body),
            Self::Content(body) => !may_be_page(body),
            Self::NoSuchKey => true,
            Self::TooLarge | Self::NotFound => false,
        }
    }
}

impl Site {
    async fn request(&self, name: &str, max_bytes: usize) -> io::Result<Reply> {
        let url = self.url.join(name).map_err(cause)?;
        let response = next_part(self.clients.of(&url).get(url).send()).await?.map_err(cause)?;
        match response.status() {
            StatusCode::OK => match body(response, max_bytes).await {
                Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Ok(Reply::TooLarge),
                content => content.map(Reply::Content),
            },
            // A bucket that may not be listed does not reveal what is missing. Only blocks are looked for.
            StatusCode::FORBIDDEN if name.starts_with("blocks/") => Ok(Reply::NotFound),
            StatusCode::NOT_FOUND => {
                let page = body(response, MAX_PAGE_BYTES).await.unwrap_or_default();
                let is_from_bucket = has_code(&String::from_utf8_lossy(&page), "NoSuchKey");
                Ok(if is_from_bucket { Reply::NoSuchKey } else { Reply::NotFound })
            }
            status => Err(io::Error::new(kind_of(status.as_u16()), format!("the server replies {status}"))),
        }
    }

    async fn delivers_a_head(&self) -> io::Result<bool> {
        for name in [HEAD, HEAD_COPY] {
            if matches!(self.request(name, MAX_TEXT_BYTES).await?, Reply::Content(body) if is_head(&body)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails unless the archive's server is the origin of a reply that is no evidence by itself.
    async fn confirm(&self, name: &str, max_bytes: usize, reply: &Reply) -> io::Result<()> {
        // The copy is read only after the head was lost, so its loss would be the verdict on the whole archive.
        if name == HEAD_COPY || !self.delivers_a_head().await? {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, NO_HEAD));
        }
        if self.request(name, max_bytes).await? != *reply {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, UNSTEADY));
        }
        Ok(())
    }
}

async fn body(response: Response, max_bytes: usize) -> io::Result<Bytes> {
    collect(Body::from(response).into_data_stream().into_stream().map_err(cause), max_bytes).await
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::other("a web server is for reading only: set archive.url to the bucket or the directory"))
}

#[async_trait]
impl Objects for Site {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        let reply = self.request(name, max_bytes).await?;
        if !reply.is_evidence(name) {
            self.confirm(name, max_bytes, &reply).await?;
        }
        match reply {
            Reply::Content(content) => Ok(Some(content)),
            Reply::TooLarge => Err(too_large(max_bytes)),
            Reply::NoSuchKey | Reply::NotFound => Ok(None),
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

#[cfg(test)]
mod tests {
    use baton_actors::retention::archive::PROFILE;
    use gateway::{Gateway, table};
    use http::Uri;
    use tokio::net::TcpListener;

    use super::*;

    const VALID_HEAD: &str = r#"{"format":1}"#;

    /// Serves the files behind a gateway. Any other name gets status 404 with `page`.
    async fn site(files: &'static [(&'static str, &'static str)], page: &'static str) -> (Gateway, Site) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gateway = Gateway::before(listener.local_addr().unwrap());
        let router: axum::Router = axum::Router::new().fallback(move |uri: Uri| async move {
            let file = files.iter().find(|(name, _)| uri.path().ends_with(name));
            file.map_or((StatusCode::NOT_FOUND, page), |(_, content)| (StatusCode::OK, *content))
        });
        tokio::spawn(axum::serve(listener, router).into_future());
        let site = Site { url: gateway.url().parse().unwrap(), clients: Clients::new().unwrap() };
        (gateway, site)
    }

    #[tokio::test]
    async fn beside_a_head_a_plain_server_is_believed() {
        let (_gateway, site) = site(&[(HEAD_COPY, VALID_HEAD), (PROFILE, "{}")], "<html>").await;
        assert_eq!(site.get(HEAD, 99).await.unwrap(), None);
        assert_eq!(site.get("blocks/0/1", 99).await.unwrap(), None);
        assert_eq!(site.get(HEAD_COPY, 99).await.unwrap().unwrap(), VALID_HEAD);
        assert_eq!(site.get(PROFILE, 99).await.unwrap().unwrap(), "{}");
        assert_eq!(site.get(PROFILE, 1).await.unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }

    #[tokio::test]
    async fn only_a_bucket_can_show_an_empty_archive() {
        let (_gateway, plain) = site(&[], "<html>").await;
        let (_gateway, bucket) = site(&[], "<Error><Code>NoSuchKey</Code></Error>").await;
        for name in [HEAD, HEAD_COPY] {
            assert_eq!(plain.get(name, 99).await.unwrap_err().kind(), io::ErrorKind::ResourceBusy);
            assert_eq!(bucket.get(name, 99).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn a_single_reply_of_a_gateway_is_an_outage() {
        let (gateway, site) =
            site(&[(HEAD, VALID_HEAD), (PROFILE, "profile"), ("blocks/0/1", "run")], "").await;
        for reply in table() {
            for name in [HEAD, PROFILE, "blocks/0/1"] {
                let mut once = Some(reply);
                gateway.inject_with(move |_| once.take());
                let outcome = site.get(name, 99).await.map_err(|error| error.kind());
                assert!(outcome.is_err_and(|kind| kind != io::ErrorKind::FileTooLarge), "{reply}: {name}");
            }
        }
    }
}
