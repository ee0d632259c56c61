//! Opens the archive of `archive.url`: a bucket or a directory through `object_store`, or a plain web server.

mod evidence;
#[cfg(test)]
mod gateway_tests;
mod pin;
mod role;
mod site;
#[cfg(test)]
mod tests;
mod web;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::retention::archive::{self, Archive, HEAD, HEAD_COPY, NEWEST, PROFILE};
use baton_base::exit::ExitError;
use baton_ports::archive::{ColdObject, Objects};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    Attribute, Attributes, GetResult, ObjectStore, ObjectStoreExt, RetryConfig, StaticCredentialProvider,
};

use self::evidence::{NotFromBucket, ROLE_TOKEN_PATH, has_code};
pub use self::pin::pinned;
use crate::config::archive_url::ArchiveUrl;
use crate::config::{Settings, table};

/// Returns the node's archive, if it has one. Sends no request.
///
/// # Errors
///
/// Returns a configuration error if the settings or the `AWS_` variables are invalid.
pub fn open(settings: &Settings) -> Result<Option<Archive>, ExitError> {
    let invalid = |error: &dyn std::fmt::Display| ExitError::config(format!("archive.url: {error}"));
    Ok(Some(Archive(match settings.archive_url() {
        None => return Ok(None),
        Some(ArchiveUrl::Web(url)) => Arc::new(site::Site { url, clients: web::Clients::new()? }),
        Some(ArchiveUrl::Directory(root)) => {
            let prefix = Path::from_absolute_path(&root).map_err(|error| invalid(&error))?;
            let store = PrefixStore::new(LocalFileSystem::new().with_fsync(true), prefix);
            Arc::new(Store {
                store: Box::new(store),
                root: Some(root),
                is_reader: false,
                keeps_versions: AtomicBool::default(),
                serves_versions: OnceLock::new(),
            })
        }
        Some(ArchiveUrl::Bucket { name, prefix }) => {
            let prefix = Path::from_url_path(prefix).map_err(|error| invalid(&error))?;
            let has_no_role = std::env::var("AWS_EC2_METADATA_DISABLED")
                .is_ok_and(|value| value.eq_ignore_ascii_case("true"));
            return bucket(settings, name, &prefix, AmazonS3Builder::from_env(), has_no_role).map(Some);
        }
    })))
}

/// Gives an archive's error its exit code.
#[must_use]
pub fn failed(error: archive::Error) -> ExitError {
    match error {
        archive::Error::Unavailable { .. } => ExitError::retry_later(error),
        archive::Error::Damaged { .. } => ExitError::integrity(error),
        _ => ExitError::config(error),
    }
}

/// Opens a bucket. `builder` holds the `AWS_` variables, and `has_no_role` forbids a request for the machine's role.
fn bucket(
    settings: &Settings,
    name: String,
    prefix: &Path,
    mut builder: AmazonS3Builder,
    has_no_role: bool,
) -> Result<Archive, ExitError> {
    match (
        settings.non_empty(table::ARCHIVE_ACCESS_KEY_ID),
        settings.non_empty(table::ARCHIVE_SECRET_ACCESS_KEY),
    ) {
        (Some(id), Some(secret)) => {
            // The environment's session token belongs to other keys. Its other variables, such as those for encryption, apply.
            let keys = AwsCredential {
                key_id: id.trim().to_owned(),
                secret_key: secret.trim().to_owned(),
                token: None,
            };
            builder = builder
                .with_access_key_id(id.trim())
                .with_token("")
                .with_skip_signature(false)
                .with_credentials(Arc::new(StaticCredentialProvider::new(keys)));
        }
        (None, None) => {}
        _ => {
            return Err(ExitError::config(
                "set both archive.access_key_id and archive.secret_access_key, or neither",
            ));
        }
    }
    for (key, setting) in [(Key::S3Endpoint, table::ARCHIVE_ENDPOINT), (Key::Region, table::ARCHIVE_REGION)] {
        builder =
            settings.non_empty(setting).into_iter().fold(builder, |it, value| it.with_config(key, value));
    }
    // The client would panic at a value that is not valid in a URL or a header.
    let is_plain =
        |text: String| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.+/=:[]".contains(&byte));
    builder = builder.with_bucket_name(name);
    for key in [Key::Bucket, Key::Region, Key::AccessKeyId, Key::Endpoint, Key::S3Endpoint, Key::Token] {
        if !builder.get_config_value(&key).is_none_or(is_plain) {
            return Err(ExitError::config(format!(
                "the archive's {} has an invalid character",
                key.as_ref().trim_start_matches("aws_")
            )));
        }
    }
    let sources = [
        Key::AccessKeyId,
        Key::WebIdentityTokenFile,
        Key::ContainerCredentialsRelativeUri,
        Key::ContainerCredentialsFullUri,
    ];
    let has_source = sources.iter().any(|key| builder.get_config_value(key).is_some());
    // Object Lock requires a checksum, but not every compatible server accepts one.
    if [Key::Endpoint, Key::S3Endpoint, Key::Checksum]
        .iter()
        .all(|key| builder.get_config_value(key).is_none())
    {
        builder = builder.with_config(Key::Checksum, "sha256");
    }
    let builder = builder
        .with_http_connector(web::Clients::new()?)
        .with_retry(RetryConfig {
            max_retries: 2,
            retry_timeout: Duration::from_secs(5),
            ..RetryConfig::default()
        })
        .with_disable_bulk_delete(true);
    let build = |builder: AmazonS3Builder| -> Result<Store, ExitError> {
        let bucket = builder.build().map_err(|error| ExitError::config(format!("archive.url: {error}")))?;
        let is_reader = !settings.value(table::NODE_AGGREGATOR);
        Ok(Store {
            store: Box::new(PrefixStore::new(bucket, prefix.clone())),
            root: None,
            is_reader,
            keeps_versions: AtomicBool::default(),
            serves_versions: OnceLock::new(),
        })
    };
    if has_source || (!has_no_role && settings.non_empty(table::ARCHIVE_ENDPOINT).is_none()) {
        return Ok(Archive(Arc::new(build(builder)?)));
    }
    let anonymous = build(builder.clone().with_skip_signature(true))?;
    if has_no_role {
        return Ok(Archive(Arc::new(anonymous)));
    }
    Ok(Archive(Arc::new(role::Fallback::new(anonymous, build(builder)?))))
}

/// A bucket or a directory.
struct Store {
    store: Box<dyn ObjectStore>,
    /// The directory. It is never created, because that would hide a missing mount.
    root: Option<PathBuf>,
    /// Whether a denied block counts as missing. A sequencer must not assume that: it could sign the height again.
    is_reader: bool,
    /// Whether the reply to the last upload named a version.
    keeps_versions: AtomicBool,
    /// Whether the download of such an upload named one too. Cloudflare R2 names one only for uploads, and keeps none.
    serves_versions: OnceLock<bool>,
}

baton_ports::debug_with!(Store { root });

impl Store {
    async fn path(&self, name: &str) -> io::Result<Path> {
        match &self.root {
            Some(root) if !tokio::fs::try_exists(root).await? => Err(io::Error::other(format!(
                "the directory {} does not exist: create or mount it",
                root.display()
            ))),
            _ => Ok(name.into()),
        }
    }

    /// Returns whether the store itself reports a missing object. Status 404 alone may be a gateway's.
    fn reports_missing(&self, error: &object_store::Error) -> bool {
        matches!(error, object_store::Error::NotFound { .. })
            && (self.root.is_some() || has_code(&error.to_string(), "NoSuchKey"))
    }

    /// Collects an object of at most `max_bytes`, unless it is a gateway's reply.
    async fn content(&self, object: GetResult, max_bytes: usize) -> io::Result<Bytes> {
        if self.root.is_none() && !evidence::has_validator(&object) {
            return Err(io::Error::other(NotFromBucket));
        }
        let is_html = evidence::is_declared_html(&object);
        let content = collect(object.into_stream().map_err(cause), max_bytes).await;
        // A static error page has validators too.
        if is_html && content.as_ref().map_or(true, |content| evidence::is_markup(content)) {
            return Err(io::Error::other(NotFromBucket));
        }
        content
    }
}

/// Reduces an error to its cause. A server's reply can quote the request, with its credentials, and the status is public.
fn cause(error: impl std::error::Error + 'static) -> io::Error {
    let text = std::iter::successors(error.source(), |error| error.source())
        .last()
        .map_or(error.to_string(), ToString::to_string);
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let words = text.split(['<', '{']).take(1).chain(code).flat_map(str::chars);
    // `object_store` exposes the status and the URL only as text.
    let status = text.split_once("status code: ").and_then(|(_, rest)| rest.get(..3)?.parse::<u16>().ok());
    let lacks_role = error.to_string().contains(ROLE_TOKEN_PATH);
    let kind = match status {
        Some(status) => kind_of(status),
        None if !lacks_role && is_unreachable(&error) => io::ErrorKind::ResourceBusy,
        None => io::ErrorKind::Other,
    };
    io::Error::new(kind, words.filter(|letter| !letter.is_control()).take(200).collect::<String>())
}

/// Classifies an HTTP status. `ResourceBusy` means an outage, which no setting corrects.
const fn kind_of(status: u16) -> io::ErrorKind {
    match status {
        401 | 403 => io::ErrorKind::PermissionDenied,
        429 | 500 | 502..=504 => io::ErrorKind::ResourceBusy,
        _ => io::ErrorKind::Other,
    }
}

/// Returns whether a connection failed. An unknown name or an invalid certificate does not count.
fn is_unreachable(error: &(dyn std::error::Error + 'static)) -> bool {
    use io::ErrorKind::{ConnectionRefused, ConnectionReset, HostUnreachable, NetworkUnreachable, TimedOut};
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    matches!(
        kind,
        Some(ConnectionRefused | ConnectionReset | HostUnreachable | NetworkUnreachable | TimedOut)
    ) || error.downcast_ref::<reqwest::Error>().is_some_and(reqwest::Error::is_timeout)
        || error.source().is_some_and(is_unreachable)
}

/// Waits for the next part of a reply. The whole request may take minutes, because an object can be large.
async fn next_part<T>(part: impl Future<Output = T>) -> io::Result<T> {
    Ok(tokio::time::timeout(Duration::from_secs(10), part).await?)
}

fn too_large(max_bytes: usize) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it has more than {max_bytes} bytes"))
}

/// Collects a body of at most `max_bytes`.
async fn collect(body: impl Stream<Item = io::Result<Bytes>>, max_bytes: usize) -> io::Result<Bytes> {
    let (mut body, mut all) = (std::pin::pin!(body), vec![]);
    while let Some(part) = next_part(body.try_next()).await?? {
        if all.len() + part.len() > max_bytes {
            return Err(too_large(max_bytes));
        }
        all.extend_from_slice(&part);
    }
    Ok(all.into())
}

#[async_trait]
impl Objects for Store {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        match next_part(self.store.get(&self.path(name).await?)).await? {
            Ok(object) => self.content(object, max_bytes).await.map(Some),
            Err(error) if self.reports_missing(&error) => Ok(None),
            Err(error) if has_code(&error.to_string(), "InvalidObjectState") => {
                Err(io::Error::other(ColdObject))
            }
            // Without the right to list, S3 denies a missing key. Only blocks are looked for.
            Err(error @ object_store::Error::PermissionDenied { .. })
                if self.is_reader
                    && name.starts_with("blocks/")
                    && has_code(&error.to_string(), "AccessDenied") =>
            {
                Ok(None)
            }
            Err(error) => Err(cause(error)),
        }
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let (path, mut attributes) = (self.path(name).await?, Attributes::new());
        // These objects change under their names. A directory has no attributes.
        if self.root.is_none() && [HEAD, HEAD_COPY, NEWEST, PROFILE].contains(&name) {
            attributes.insert(Attribute::CacheControl, "no-cache".into());
        }
        let reply = self.store.put_opts(&path, content.into(), attributes.into()).await.map_err(cause)?;
        // While versioning is suspended, each upload replaces the version `null`.
        let is_version = |version: Option<String>| version.is_some_and(|version| version != "null");
        let has_version = is_version(reply.version);
        self.keeps_versions.store(has_version, Ordering::Relaxed);
        if has_version
            && self.serves_versions.get().is_none()
            && let Ok(Ok(object)) = next_part(self.store.get(&path)).await
        {
            self.serves_versions.get_or_init(|| is_version(object.meta.version));
        }
        Ok(())
    }

    fn keeps_versions(&self) -> bool {
        self.keeps_versions.load(Ordering::Relaxed) && self.serves_versions.get() != Some(&false)
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        match self.store.delete(&self.path(name).await?).await {
            Ok(()) => {}
            Err(error) if self.reports_missing(&error) => {}
            Err(error) => return Err(cause(error)),
        }
        if let Some((root, (folder, _))) = self.root.as_ref().zip(name.rsplit_once('/')) {
            // This succeeds for the last object of a folder.
            let _ = tokio::fs::remove_dir(root.join(folder)).await;
        }
        Ok(())
    }

    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>> {
        self.store.list(Some(&folder.into())).map_ok(|object| object.location.into()).map_err(cause).boxed()
    }
}
