//! The connections to Vault. They use renewed certificate files without a restart.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use baton_messages::sync::Mutex;
use baton_web::deadlines::Deadline;
use bytes::Bytes;
use http::{Request, Response};
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Identity, Url};
use serde_json::Value;
use tracing::warn;
use zeroize::Zeroizing;

use crate::backend::connection_deadlines;
use crate::http::{Endpoint, request};
use crate::input::{self, or_env};
use crate::{Error, Vault};

/// The modification time and size of each file.
type Stamps = [Option<(SystemTime, u64)>; 3];

pub(super) struct Server {
    url: Url,
    files: Files,
    /// The stamps at the last attempt to load the files, and the last valid client.
    current: Mutex<(Stamps, Arc<Endpoint>)>,
}

struct Files {
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
}

impl Server {
    pub(super) fn new(url: Url, settings: &Vault) -> Result<Self, Error> {
        let path =
            |name: &str| or_env(None, &[&format!("VAULT_{name}"), &format!("BAO_{name}")]).map(PathBuf::from);
        let ca = settings.ca_file.clone().or_else(|| path("CACERT"));
        let files = Files { ca, cert: path("CLIENT_CERT"), key: path("CLIENT_KEY") };
        let current = Mutex::new((files.stamps(), Arc::new(files.load(&url)?)));
        Ok(Self { url, files, current })
    }

    pub(super) fn endpoint(&self) -> Arc<Endpoint> {
        let stamps = self.files.stamps();
        let mut current = self.current.lock();
        if std::mem::replace(&mut current.0, stamps) != stamps {
            match self.files.load(&self.url) {
                Ok(endpoint) => current.1 = Arc::new(endpoint),
                Err(error) => {
                    warn!(%error, "cannot use the changed certificates for Vault: keeping the old ones")
                }
            }
        }
        current.1.clone()
    }

    pub(super) async fn is_healthy(&self) -> bool {
        let Ok(reply) = health(&self.endpoint()).await else { return false };
        let report: Value = serde_json::from_slice(reply.body()).unwrap_or_default();
        reply.status().is_success() && report["initialized"] == true && report["sealed"] == false
    }

    pub(super) async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        if self.url.scheme() != "https" {
            return Ok(vec![]);
        }
        // An open connection would still show a certificate that the server has replaced.
        let reply = health(&self.files.load(&self.url)?).await?;
        let presented = reply.extensions().get().and_then(TlsInfo::peer_certificate);
        connection_deadlines(presented.as_slice(), self.files.cert.as_deref(), self.files.ca.as_deref())
    }
}

async fn health(endpoint: &Endpoint) -> Result<Response<Bytes>, Error> {
    let builder = Request::get(endpoint.at("v1/sys/health?standbyok=true&perfstandbyok=true"));
    endpoint.send(request(builder.header("x-vault-request", "true"), String::new())?).await
}

impl Files {
    fn stamps(&self) -> Stamps {
        [&self.ca, &self.cert, &self.key].map(|path| {
            let file = path.as_ref()?.metadata().ok()?;
            Some((file.modified().ok()?, file.len()))
        })
    }

    fn load(&self, url: &Url) -> Result<Endpoint, Error> {
        let roots = self.ca.as_deref().map(read_roots).transpose()?.unwrap_or_default();
        let identity = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => Some(read_identity(cert, key)?),
            (None, None) => None,
            _ => return Err(Error::Settings("set both VAULT_CLIENT_CERT and VAULT_CLIENT_KEY".into())),
        };
        Endpoint::with_identity(url.clone(), roots, identity)
    }
}

fn read_identity(cert: &Path, key: &Path) -> Result<Identity, Error> {
    let (cert, key) = (input::read("VAULT_CLIENT_CERT", cert)?, input::read("VAULT_CLIENT_KEY", key)?);
    // One file may hold both.
    let pem = if cert == key { cert } else { Zeroizing::new([cert.as_str(), key.as_str()].join("\n")) };
    Identity::from_pem(pem.as_bytes()).map_err(|_| {
        Error::Settings(
            "VAULT_CLIENT_CERT and VAULT_CLIENT_KEY must name a PEM certificate and its key".into(),
        )
    })
}

fn read_roots(path: &Path) -> Result<Vec<Certificate>, Error> {
    let roots = Certificate::from_pem_bundle(input::read("ca_file", path)?.as_bytes()).ok();
    roots
        .filter(|roots| !roots.is_empty())
        .ok_or_else(|| Error::Settings(format!("`ca_file`: {} contains no PEM certificate", path.display())))
}
