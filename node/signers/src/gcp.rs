//! Google Cloud KMS, through the REST methods `getPublicKey` and `asymmetricSign`.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use baton_ports::key::Urgency;
use bytes::Bytes;
use crc::{CRC_32_ISCSI, Crc};
use http::{Method, Request, StatusCode};
use reqsign_core::{Context, Error as SignError, ProvideCredential};
use reqsign_google::{
    DefaultCredentialProvider, ServiceAccountTokenCredentialProvider, StaticCredentialProvider, Token,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::SubjectPublicKeyInfoDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use crate::backend::Backend;
use crate::cloud::{Credentials, parse_spki};
use crate::http::{Endpoint, decode, failure, foreign, malformed, parse_url, quote, request, secret_header};
use crate::input::{self, is_segment, or_env};
use crate::{Error, Gcp, PublicKey};

const ENDPOINT: &str = "https://cloudkms.googleapis.com";
const ALGORITHM: &str = "EC_SIGN_ED25519";
const COLLECTIONS: [&str; 5] = ["projects", "locations", "keyRings", "cryptoKeys", "cryptoKeyVersions"];
const NO_CREDENTIALS: &str =
    "attach a service account, or check `credentials_file` or GOOGLE_APPLICATION_CREDENTIALS";

static CRC32C: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

pub(crate) struct Client {
    name: String,
    endpoint: Endpoint,
    credentials: Credentials<TokenSource>,
    /// Whether the key version is known to have the node's public key.
    is_checked: AtomicBool,
}

impl Client {
    pub(crate) fn new(settings: &Gcp, timeout: Duration) -> Result<Self, Error> {
        let name = settings.key_name.trim();
        let segments = name.split('/');
        if segments.clone().count() != 2 * COLLECTIONS.len()
            || !segments.clone().all(is_segment)
            || !segments.step_by(2).eq(COLLECTIONS)
        {
            return Err(Error::Settings(
                "`key_name` must name a key version: projects/P/locations/L/keyRings/R/cryptoKeys/K/cryptoKeyVersions/N".into(),
            ));
        }
        let url = parse_url("endpoint", settings.endpoint.as_deref().unwrap_or(ENDPOINT))?;
        let from_env = || or_env(None, &["GOOGLE_APPLICATION_CREDENTIALS"]).map(PathBuf::from);
        let source = TokenSource { file: settings.credentials_file.clone().or_else(from_env) };
        Ok(Self {
            name: name.to_owned(),
            endpoint: Endpoint::new(url, Vec::new())?,
            credentials: Credentials::new(source, NO_CREDENTIALS, timeout),
            is_checked: AtomicBool::new(false),
        })
    }

    async fn call(&self, method: Method, suffix: &str, body: String) -> Result<Value, Error> {
        let token = self.credentials.get().await?.access_token().to_owned();
        let builder = Request::builder()
            .method(method)
            .uri(self.endpoint.at(&format!("v1/{}{suffix}", self.name)))
            .header("content-type", "application/json")
            .header("x-goog-request-params", format!("name={}", self.name))
            .header("authorization", secret_header(&format!("Bearer {token}"))?);
        let (status, reply) = self.endpoint.json(request(builder, body)?).await?;
        if status == StatusCode::OK {
            return Ok(reply);
        }
        let detail = quote(&reply["error"]["message"], Some(&token));
        let code = reply["error"]["status"].as_str().unwrap_or_default();
        Err(match code {
            "" => foreign(status),
            // The next attempt requests a new access token.
            "UNAUTHENTICATED" => {
                self.credentials.forget().await;
                Error::Unavailable(format!("{code} ({detail}); check the credentials and the clock"))
            }
            "ABORTED" => Error::Unavailable(format!("{code} ({detail})")),
            "PERMISSION_DENIED" => {
                Error::Refused(format!("{code} ({detail}); grant roles/cloudkms.signerVerifier on the key"))
            }
            "NOT_FOUND" => Error::Refused(format!("{code} ({detail}); check `key_name`")),
            "FAILED_PRECONDITION" => {
                Error::Refused(format!("{code} ({detail}); use an enabled version of a signing key"))
            }
            _ => failure(status, &detail),
        })
    }
}

#[async_trait]
impl Backend for Client {
    async fn public_key(&self) -> Result<PublicKey, Error> {
        let reply = self.call(Method::GET, "/publicKey", String::new()).await?;
        let pem = reply["pem"].as_str().ok_or_else(|| malformed("public key"))?.as_bytes();
        check_crc(pem, &reply["pemCrc32c"])?;
        if reply["algorithm"] != ALGORITHM {
            let algorithm = quote(&reply["algorithm"], None);
            return Err(Error::Refused(format!(
                "the algorithm is {algorithm}; create a key with {ALGORITHM}"
            )));
        }
        parse_spki(&SubjectPublicKeyInfoDer::from_pem_slice(pem).map_err(|_| malformed("public key"))?)
    }

    async fn sign(&self, public: &PublicKey, message: Bytes, _: Urgency) -> Result<Bytes, Error> {
        if !self.is_checked.load(Ordering::Relaxed) {
            Error::check_key(&self.public_key().await?, public)?;
            self.is_checked.store(true, Ordering::Relaxed);
        }
        let crc = CRC32C.checksum(&message).to_string();
        let body = json!({ "data": BASE64_STANDARD.encode(message), "dataCrc32c": crc });
        let reply = self.call(Method::POST, ":asymmetricSign", body.to_string()).await?;
        let signature = decode(reply["signature"].as_str(), "signature")?;
        if reply["verifiedDataCrc32c"] != true {
            return Err(Error::Unavailable(
                "the request's CRC32C did not arrive; check the network path".into(),
            ));
        }
        check_crc(&signature, &reply["signatureCrc32c"])?;
        Ok(signature.into())
    }

    async fn maintain(&self) {
        self.credentials.maintain().await;
    }
}

/// Compares a checksum, which protobuf's JSON mapping encodes as a string or a number.
fn check_crc(bytes: &[u8], crc: &Value) -> Result<(), Error> {
    if crc.as_u64().or_else(|| crc.as_str()?.parse().ok()) == Some(CRC32C.checksum(bytes).into()) {
        return Ok(());
    }
    Err(Error::Unavailable("the reply's CRC32C does not match; check the network path".into()))
}

/// Access tokens from a credentials file, or else from gcloud's file or the metadata server.
///
/// An unusable file is an error: falling back would sign under another identity.
#[derive(Debug)]
struct TokenSource {
    file: Option<PathBuf>,
}

/// The field of a service account's file that reqsign ignores.
#[derive(Deserialize)]
struct TokenEndpoint {
    token_uri: Option<String>,
}

impl ProvideCredential for TokenSource {
    type Credential = Token;

    async fn provide_credential(&self, context: &Context) -> Result<Option<Token>, SignError> {
        let (found, token_uri) = match &self.file {
            Some(path) => {
                let text = input::read("credentials_file", path)
                    .map_err(|error| SignError::config_invalid(error.to_string()))?;
                let TokenEndpoint { token_uri } = serde_json::from_str(&text).map_err(|_| {
                    SignError::config_invalid(format!("{} is not a JSON object", path.display()))
                })?;
                (StaticCredentialProvider::new(text.as_str()).provide_credential(context).await?, token_uri)
            }
            None => (DefaultCredentialProvider::new().provide_credential(context).await?, None),
        };
        let Some(found) = found else { return Ok(None) };
        let Some(account) = found.service_account().cloned() else { return Ok(found.token().cloned()) };
        let mut exchange = ServiceAccountTokenCredentialProvider::new(account);
        if let Some(token_uri) = token_uri {
            exchange = exchange.with_token_uri(token_uri)?;
        }
        Ok(exchange.provide_credential(context).await?.and_then(|credential| credential.token().cloned()))
    }
}
