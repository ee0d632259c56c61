//! Reads a kubeconfig file as kubectl does. Only the selected context has to be usable.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use serde::Deserialize;
use serde_yaml_ng::Value;
use zeroize::Zeroizing;

use super::access::Access;
use crate::config::cluster::is_loopback;
use crate::record::credentials::{Certificates, CredentialsError, Identity, Material};

const USE_A_TOKEN: &str =
    "use a service account's token or a client certificate (docs/operate/two-machines.md)";

/// Fields that would change the identity or the route of a request, each with its remedy.
///
/// A credential plugin is refused because a failover would depend on another program and on its cloud login.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("exec", USE_A_TOKEN),
    ("auth-provider", USE_A_TOKEN),
    ("username", USE_A_TOKEN),
    ("as", USE_A_TOKEN),
    ("insecure-skip-tls-verify", "set certificate-authority instead"),
    ("proxy-url", "the members must reach the API server directly"),
];

/// A problem in a kubeconfig file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KubeconfigError {
    /// The parser's message is omitted, because it may quote a token.
    #[error("invalid YAML or JSON in line {0}")]
    Syntax(usize),
    #[error("there is no current-context: set raft.record.context")]
    NoContext,
    #[error("there is no {kind} named {name:?}")]
    Unknown { kind: &'static str, name: String },
    #[error("`{field}` is not supported: {remedy}")]
    Unsupported { field: &'static str, remedy: &'static str },
    #[error("`server` must be an https:// URL without a user or a query, or http:// on loopback")]
    Server,
    #[error("`tls-server-name` must be a DNS name")]
    ServerName,
    #[error("`{0}` needs `{1}`")]
    Needs(&'static str, &'static str),
}

/// kubectl writes `null` for an empty list, so every field is optional.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct File {
    current_context: Option<String>,
    contexts: Option<Vec<Entry>>,
    clusters: Option<Vec<Entry>>,
    users: Option<Vec<Entry>>,
}

/// A named context, cluster or user.
#[derive(Deserialize)]
struct Entry {
    name: String,
    #[serde(alias = "context", alias = "cluster", alias = "user")]
    fields: Option<Fields>,
}

#[derive(Clone, Default, Deserialize)]
struct Fields(BTreeMap<String, Value>);

impl Fields {
    /// Returns a field's text, unless it is empty.
    fn text(&self, field: &str) -> Option<&str> {
        self.0.get(field)?.as_str().filter(|text| !text.is_empty())
    }

    fn is_set(&self, field: &str) -> bool {
        let is_default = |value: &Value| value.is_null() || *value == false || *value == "";
        self.0.get(field).is_some_and(|value| !is_default(value))
    }

    /// Returns the contents of `FIELD-data`, or else of the file that `FIELD` names.
    fn pem(&self, field: &str, kubeconfig: &Path) -> Result<Option<Material>, CredentialsError> {
        let Some(data) = self.text(&format!("{field}-data")) else { return self.file(field, kubeconfig) };
        let origin = format!("{field}-data of {}", kubeconfig.display());
        match STANDARD.decode(Zeroizing::new(data.split_whitespace().collect::<String>())) {
            Ok(bytes) => Ok(Some(Material { origin, bytes: Zeroizing::new(bytes) })),
            Err(_) => Err(CredentialsError::Content { origin, what: "base64" }),
        }
    }

    /// Reads the file that `field` names. A relative path starts at the kubeconfig's directory.
    fn file(&self, field: &str, kubeconfig: &Path) -> Result<Option<Material>, CredentialsError> {
        let directory = kubeconfig.parent().unwrap_or(kubeconfig);
        self.text(field).map(|path| Material::read(&directory.join(path))).transpose()
    }
}

/// Reads the kubeconfig at `path` and the files that it names. `context` overrides its current context.
pub(super) fn load(path: &Path, context: Option<&str>) -> Result<Access, CredentialsError> {
    let invalid = |problem| CredentialsError::Kubeconfig { path: path.to_owned(), problem };
    let (cluster, user) = select(&Material::read(path)?.bytes, context).map_err(invalid)?;
    let (server, connect_to) = server(&cluster).map_err(invalid)?;
    let identity = match (user.pem("client-certificate", path)?, user.pem("client-key", path)?) {
        (Some(cert), Some(key)) => Some(Identity { cert, key }),
        (None, None) => None,
        (Some(_), None) => return Err(invalid(KubeconfigError::Needs("client-certificate", "client-key"))),
        (None, Some(_)) => return Err(invalid(KubeconfigError::Needs("client-key", "client-certificate"))),
    };
    let certificates = match cluster.pem("certificate-authority", path)? {
        Some(ca) => Some(Certificates { ca, identity }),
        None if identity.is_none() => None,
        None => return Err(invalid(KubeconfigError::Needs("client-certificate", "certificate-authority"))),
    };
    let embedded = user.text("token").map(|token| Material {
        origin: format!("token of {}", path.display()),
        bytes: Zeroizing::new(token.into()),
    });
    // As in client-go, the file wins, because it is the one that rotates.
    let token = user.file("tokenFile", path)?.or(embedded);
    Ok(Access { server, connect_to, certificates, token })
}

/// Returns the cluster and the user of the selected context.
fn select(text: &[u8], context: Option<&str>) -> Result<(Fields, Fields), KubeconfigError> {
    let file: File = serde_yaml_ng::from_slice(text)
        .map_err(|error| KubeconfigError::Syntax(error.location().map_or(1, |place| place.line())))?;
    let current = file.current_context.as_deref().filter(|name| !name.is_empty());
    let context = find(file.contexts, "context", context.or(current).ok_or(KubeconfigError::NoContext)?)?;
    let cluster = find(file.clusters, "cluster", context.text("cluster").unwrap_or_default())?;
    let user =
        context.text("user").map(|name| find(file.users, "user", name)).transpose()?.unwrap_or_default();
    match UNSUPPORTED.into_iter().find(|(field, _)| cluster.is_set(field) || user.is_set(field)) {
        Some((field, remedy)) => Err(KubeconfigError::Unsupported { field, remedy }),
        None => Ok((cluster, user)),
    }
}

fn find(entries: Option<Vec<Entry>>, kind: &'static str, name: &str) -> Result<Fields, KubeconfigError> {
    let entry = entries.into_iter().flatten().find(|entry| entry.name == name);
    let entry = entry.ok_or_else(|| KubeconfigError::Unknown { kind, name: name.to_owned() })?;
    Ok(entry.fields.unwrap_or_default())
}

/// Returns the server's URL, and the host to connect to if `tls-server-name` replaces the URL's host.
fn server(cluster: &Fields) -> Result<(Url, Option<String>), KubeconfigError> {
    let url = cluster.text("server").and_then(|server| Url::parse(server).ok());
    let mut url = url.ok_or(KubeconfigError::Server)?;
    let host = url.host_str().unwrap_or_default().to_owned();
    // `kubectl proxy` serves plain HTTP on loopback.
    let is_private = url.scheme() == "https" || (url.scheme() == "http" && is_loopback(&format!("{host}:0")));
    if !is_private || !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
        return Err(KubeconfigError::Server);
    }
    let Some(name) = cluster.text("tls-server-name").filter(|name| *name != host) else {
        return Ok((url, None));
    };
    // The client resolves only DNS names. With an IP address, it would connect to that address instead.
    if url.set_host(Some(name)).is_err() || url.domain().is_none() {
        return Err(KubeconfigError::ServerName);
    }
    Ok((url, Some(host)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER: &str = "server: 'https://api.example:6443'";

    /// Loads a kubeconfig whose current context has these fields. The other context needs a plugin.
    fn loaded(cluster: &str, user: &str, context: Option<&str>) -> Result<Access, CredentialsError> {
        let text = format!(
            "\u{feff}apiVersion: v1\r\ncurrent-context: main\r\npreferences: {{}}\r\n\
             contexts:\r\n- {{name: main, context: {{cluster: c, user: u, namespace: other}}}}\r\n\
             - {{name: cloud, context: {{cluster: c, user: plugin}}}}\r\n\
             clusters:\r\n- {{name: c, cluster: {{{cluster}}}}}\r\n\
             users:\r\n- {{name: plugin, user: {{exec: {{command: aws}}}}}}\r\n- {{name: u, user: {{{user}}}}}\r\n"
        );
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [("config", &*text), ("ca.pem", "authority"), ("token", "from-file\n")] {
            std::fs::write(directory.path().join(name), text).unwrap();
        }
        load(&directory.path().join("config"), context)
    }

    fn problem(cluster: &str, user: &str, context: Option<&str>) -> KubeconfigError {
        match loaded(cluster, user, context) {
            Err(CredentialsError::Kubeconfig { problem, .. }) => problem,
            other => panic!("{cluster} {user}: {other:?}"),
        }
    }

    #[test]
    fn files_are_relative_to_the_kubeconfig() {
        let cluster = format!("{SERVER}, certificate-authority: ca.pem, insecure-skip-tls-verify: false");
        let access = loaded(&cluster, "token: embedded, tokenFile: ./token", None).unwrap();
        assert_eq!(*access.certificates.unwrap().ca.bytes, b"authority");
        assert_eq!(*access.token.unwrap().bytes, b"from-file\n");
    }

    #[test]
    fn embedded_certificates_win_over_files() {
        let cluster = format!("{SERVER}, certificate-authority: absent, certificate-authority-data: Y2E=");
        let access = loaded(&cluster, "client-certificate-data: Y2Vy dA==, client-key-data: a2V5", None);
        let Certificates { ca, identity } = access.unwrap().certificates.unwrap();
        let Identity { cert, key } = identity.unwrap();
        assert_eq!([&ca.bytes[..], &cert.bytes, &key.bytes], [&b"ca"[..], b"cert", b"key"]);
    }

    #[test]
    fn a_tls_server_name_keeps_the_host_to_connect_to() {
        let access =
            loaded("server: 'https://10.0.0.9:6443/k8s', tls-server-name: kubernetes", "", None).unwrap();
        assert_eq!(access.server.as_str(), "https://kubernetes:6443/k8s");
        assert_eq!(access.connect_to.as_deref(), Some("10.0.0.9"));
    }

    #[test]
    fn an_unusable_context_is_refused_with_its_reason() {
        use KubeconfigError::*;
        let with = |more: &str| format!("{SERVER}, {more}");
        assert_eq!(problem(SERVER, "", Some("cloud")), Unsupported { field: "exec", remedy: USE_A_TOKEN });
        assert_eq!(problem(SERVER, "", Some("x")), Unknown { kind: "context", name: "x".to_owned() });
        assert!(matches!(problem(&with("insecure-skip-tls-verify: true"), "", None), Unsupported { .. }));
        assert_eq!(problem(&with("tls-server-name: 10.0.0.1"), "", None), ServerName);
        assert_eq!(problem(SERVER, "client-key-data: a2V5", None), Needs("client-key", "client-certificate"));
        for server in ["", "server: 'http://api.example'", "server: 'https://me:secret@api.example'"] {
            assert_eq!(problem(server, "token: t", None), Server, "{server}");
        }
        assert_eq!(select(b"contexts: null\ncurrent-context: ''", None).err(), Some(NoContext));
        assert_eq!(select(b"kind: Config\nusers: s3cret", None).err(), Some(Syntax(2)));
    }
}
