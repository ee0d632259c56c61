//! The URL of a vote record.

use std::fmt;
use std::str::FromStr;

use crate::config::cluster::is_dialled;

/// Maximum number of etcd endpoints, which is the largest recommended size of an etcd cluster.
const MAX_ENDPOINTS: usize = 7;
/// Maximum length of an etcd key, in bytes.
const MAX_KEY_BYTES: usize = 256;

/// The place where a vote record is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `kubernetes://namespace/name`
    Kubernetes(LeaseName),
    /// `etcd://host:port[,host:port…]/key`
    Etcd(EtcdKey),
}

/// The name of a Kubernetes Lease. Both parts are safe to use in a URL path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseName {
    pub namespace: String,
    pub name: String,
}

/// A key in an etcd cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdKey {
    /// The `host:port` of one or more members of the etcd cluster.
    pub endpoints: Vec<String>,
    /// The URL's path, including its leading slash.
    pub key: String,
}

/// The reason why a URL is invalid. The messages do not quote the URL, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    #[error("must be kubernetes://namespace/name or etcd://host:port/key")]
    Form,
    #[error("must not contain a user or a password")]
    Credentials,
    #[error("the namespace must be at most 63 lowercase letters, digits and hyphens")]
    Namespace,
    #[error("the name of the Lease must be at most 253 lowercase letters, digits, hyphens and dots")]
    Name,
    #[error("each endpoint must be host:port, like 10.0.0.3:2379")]
    Endpoint,
    #[error("must have at most {MAX_ENDPOINTS} endpoints")]
    Endpoints,
    #[error("the key must be at most {MAX_KEY_BYTES} letters, digits and characters of /._-:")]
    Key,
}

impl FromStr for Location {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (scheme, rest) = text.split_once("://").ok_or(LocationError::Form)?;
        if rest.contains('@') {
            return Err(LocationError::Credentials);
        }
        let parts = rest.split_once('/').filter(|(_, path)| !path.is_empty());
        match (scheme, parts) {
            ("kubernetes", Some((namespace, name))) => lease(namespace, name).map(Self::Kubernetes),
            ("etcd", Some((endpoints, path))) => etcd(endpoints, path).map(Self::Etcd),
            _ => Err(LocationError::Form),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kubernetes(LeaseName { namespace, name }) => write!(f, "kubernetes://{namespace}/{name}"),
            Self::Etcd(EtcdKey { endpoints, key }) => write!(f, "etcd://{}{key}", endpoints.join(",")),
        }
    }
}

fn lease(namespace: &str, name: &str) -> Result<LeaseName, LocationError> {
    let is_label = |label: &str| {
        let letters = label.bytes().all(|letter| matches!(letter, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        letters && !label.is_empty() && !label.starts_with('-') && !label.ends_with('-')
    };
    if namespace.len() > 63 || !is_label(namespace) {
        return Err(LocationError::Namespace);
    }
    if name.len() > 253 || !name.split('.').all(is_label) {
        return Err(LocationError::Name);
    }
    Ok(LeaseName { namespace: namespace.to_owned(), name: name.to_owned() })
}

fn etcd(endpoints: &str, path: &str) -> Result<EtcdKey, LocationError> {
    let consists_of = |text: &str, others: &str| {
        text.chars().all(|letter| letter.is_ascii_alphanumeric() || others.contains(letter))
    };
    let endpoints: Vec<String> = endpoints.split(',').map(str::to_owned).collect();
    if endpoints.len() > MAX_ENDPOINTS {
        return Err(LocationError::Endpoints);
    }
    let is_valid =
        |endpoint: &String| endpoint.len() <= 260 && is_dialled(endpoint) && consists_of(endpoint, ".-_:[]");
    if !endpoints.iter().all(is_valid) {
        return Err(LocationError::Endpoint);
    }
    if path.len() >= MAX_KEY_BYTES || !consists_of(path, "/._-:") {
        return Err(LocationError::Key);
    }
    Ok(EtcdKey { endpoints, key: format!("/{path}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_valid_url_is_displayed_as_written() {
        for url in [
            "kubernetes://baton/my-chain.v2",
            "etcd://10.0.0.3:2379/key",
            "etcd://a.example:2379,[::1]:2379/baton/My_Chain",
        ] {
            assert_eq!(url.parse::<Location>().unwrap().to_string(), url);
        }
    }

    #[test]
    fn an_invalid_url_is_refused_with_its_reason() {
        use LocationError::*;
        for (url, reason) in [
            ("true", Form),
            ("https://host:2379/key", Form),
            ("kubernetes://baton", Form),
            ("etcd://host:2379/", Form),
            ("etcd://root:secret@host:2379/key", Credentials),
            ("kubernetes:///name", Namespace),
            ("kubernetes://Baton/name", Namespace),
            ("kubernetes://baton/../secrets", Name),
            ("kubernetes://baton/name?watch=1", Name),
            ("etcd://host/key", Endpoint),
            ("etcd://host:2379,/key", Endpoint),
            ("etcd://0.0.0.0:2379/key", Endpoint),
            ("etcd://a:1,b:1,c:1,d:1,e:1,f:1,g:1,h:1/key", Endpoints),
            ("etcd://host:2379/a key", Key),
            ("etcd://host:2379/key\n", Key),
        ] {
            assert_eq!(url.parse::<Location>(), Err(reason), "{url}");
        }
    }
}
