//! The address of an API server and the credentials for it, from a kubeconfig or a pod's service account.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use baton_ports::dial::Dialler;
use baton_ports::http::{self, Proxy};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Client, Url};
use zeroize::Zeroizing;

use super::kubeconfig;
use crate::record::CALL_TIMEOUT;
use crate::record::credentials::{Certificates, CredentialsError, Material};

/// The directory in which Kubernetes mounts a pod's service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The source of the address and the credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::record) enum Source {
    /// A kubeconfig file, and a context to use instead of its current one.
    Kubeconfig { path: PathBuf, context: Option<String> },
    /// A directory with `token` and `ca.crt`, and the API server's URL.
    ServiceAccount { directory: PathBuf, server: Url },
}

impl Source {
    /// Returns the service account of the pod in which this process runs.
    pub(in crate::record) fn of_pod() -> Result<Self, CredentialsError> {
        let variable = |name| std::env::var(name).map_err(|_| CredentialsError::NoPod);
        let server =
            service_url(&variable("KUBERNETES_SERVICE_HOST")?, &variable("KUBERNETES_SERVICE_PORT")?);
        Ok(Self::ServiceAccount {
            directory: SERVICE_ACCOUNT.into(),
            server: server.ok_or(CredentialsError::NoPod)?,
        })
    }

    /// Checks that the files hold usable credentials.
    pub(in crate::record) fn check(&self) -> Result<(), CredentialsError> {
        self.load()?.client().map(drop)
    }

    /// Reads the files. Blocks on disk I/O.
    pub(in crate::record) fn load(&self) -> Result<Access, CredentialsError> {
        match self {
            Self::Kubeconfig { path, context } => kubeconfig::load(path, context.as_deref()),
            Self::ServiceAccount { directory, server } => service_account(directory, server),
        }
    }
}

fn service_url(host: &str, port: &str) -> Option<Url> {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    Url::parse(&format!("https://{host}:{}", port.parse::<u16>().ok()?)).ok()
}

fn service_account(directory: &Path, server: &Url) -> Result<Access, CredentialsError> {
    Ok(Access {
        server: server.clone(),
        connect_to: None,
        certificates: Some(Certificates { ca: Material::read(&directory.join("ca.crt"))?, identity: None }),
        token: Some(Material::read(&directory.join("token"))?),
    })
}

/// Everything needed to call an API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::record) struct Access {
    /// The server's URL, which may have a path. Its host is the name expected in the server's certificate.
    pub(in crate::record) server: Url,
    /// The host to connect to, if it differs from the host in `server`.
    pub(in crate::record) connect_to: Option<String>,
    /// With `None`, the system's authorities are trusted.
    pub(in crate::record) certificates: Option<Certificates>,
    /// The bearer token.
    pub(in crate::record) token: Option<Material>,
}

impl Access {
    /// Builds a client that sends the credentials to this server only: it follows no redirect, and ignores
    /// proxies in the environment.
    pub(in crate::record) fn client(&self) -> Result<Client, CredentialsError> {
        let mut headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static("application/json"))]);
        if let Some(token) = &self.token {
            headers.insert(AUTHORIZATION, bearer(token)?);
        }
        let mut builder =
            http::builder(Proxy::Never).connect_timeout(CALL_TIMEOUT).tls_info(true).default_headers(headers);
        if let Some(certificates) = &self.certificates {
            builder = builder.tls_backend_preconfigured(certificates.client_config(b"http/1.1")?);
        }
        if let Some(host) = &self.connect_to {
            builder =
                builder.dns_resolver(Arc::new(FixedHost { host: host.clone(), dialler: Dialler::default() }));
        }
        let origin = "the system's certificate store".to_owned();
        builder.build().map_err(|_| CredentialsError::Content { origin, what: "certificate authority" })
    }
}

fn bearer(token: &Material) -> Result<HeaderValue, CredentialsError> {
    let text = token.bytes.trim_ascii();
    if text.is_empty() || !text.iter().all(u8::is_ascii_graphic) {
        return Err(token.invalid("token"));
    }
    let header = Zeroizing::new([b"Bearer ", text].concat());
    let mut value = HeaderValue::from_bytes(&header).map_err(|_| token.invalid("token"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// A resolver that maps every name to the addresses of one host. It implements `tls-server-name`.
struct FixedHost {
    host: String,
    dialler: Dialler,
}

impl Resolve for FixedHost {
    fn resolve(&self, _: Name) -> Resolving {
        // reqwest replaces port 0 by the URL's port.
        let address = format!("{}:0", self.host);
        let dialler = self.dialler.clone();
        Box::pin(async move {
            let found = dialler.addresses(&address).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_finds_the_api_server_by_ipv4_or_ipv6() {
        let url = |host, port| service_url(host, port).map(String::from);
        assert_eq!(url("10.96.0.1", "443").as_deref(), Some("https://10.96.0.1/"));
        assert_eq!(url("fd00::1", "6443").as_deref(), Some("https://[fd00::1]:6443/"));
        assert_eq!((url("", "443"), url("10.96.0.1", "")), (None, None));
    }

    #[test]
    fn a_token_is_one_word_and_is_never_shown() {
        let token = |text: &str| Material { origin: "token".to_owned(), bytes: Zeroizing::new(text.into()) };
        let header = bearer(&token("s3cret\r\n")).unwrap();
        assert_eq!(header, "Bearer s3cret");
        let refused = bearer(&token("s3cret\r\nHost: other")).unwrap_err();
        assert!(!format!("{header:?} {refused} {:?}", token("s3cret")).contains("s3cret"));
        assert!(bearer(&token("\n")).is_err());
    }
}
