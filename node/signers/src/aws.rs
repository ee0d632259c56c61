//! AWS KMS, through the operations `GetPublicKey` and `Sign`.
//!
//! The configured id or alias is resolved once. Later requests name the key's ARN, so a moved alias does not
//! affect a running node.

mod sources;

use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use baton_ports::key::Urgency;
use bytes::Bytes;
use http::{Request, StatusCode};
use reqsign_aws_v4::{RequestSigner, SharedConfig};
use reqsign_core::{Context, SignRequest};
use reqwest::Url;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use self::sources::Sources;
use crate::backend::Backend;
use crate::cloud::host::Host;
use crate::cloud::{Credentials, parse_spki};
use crate::http::{Endpoint, decode, failure, foreign, malformed, parse_url, quote, request};
use crate::input::or_env;
use crate::{Aws, Error, PublicKey};

const KEY_SPEC: &str = "ECC_NIST_EDWARDS25519";
const NO_CREDENTIALS: &str =
    "attach an IAM role, check `profile`, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";

pub(crate) struct Client {
    key_id: String,
    url: Option<Url>,
    config: SharedConfig,
    context: Context,
    credentials: Credentials<Sources>,
    regional: OnceCell<(Endpoint, RequestSigner)>,
    arn: OnceCell<String>,
}

impl Client {
    pub(crate) fn new(settings: &Aws, timeout: Duration) -> Result<Self, Error> {
        let key_id = settings.key_id.trim();
        if key_id.is_empty() {
            return Err(Error::Settings("set `key_id` to a key id, alias/NAME or an ARN".into()));
        }
        let mut config = SharedConfig::new();
        if let Some(profile) = &settings.profile {
            config = config.with_profile(profile);
        }
        let arn_region = key_id.strip_prefix("arn:").and_then(|arn| arn.split(':').nth(2));
        if let Some(region) = settings.region.as_deref().or(arn_region) {
            if arn_region.is_some_and(|other| other != region) {
                return Err(Error::Settings(format!(
                    "the key is not in {region}; correct or remove `region`"
                )));
            }
            config = config.with_region(region);
        }
        let url = or_env(settings.endpoint.as_deref(), &["AWS_ENDPOINT_URL_KMS"]);
        Ok(Self {
            key_id: key_id.to_owned(),
            url: url.map(|url| parse_url("endpoint", &url)).transpose()?,
            config,
            context: Host::default().context(),
            credentials: Credentials::new(Sources::new(settings.profile.as_deref()), NO_CREDENTIALS, timeout),
            regional: OnceCell::new(),
            arn: OnceCell::new(),
        })
    }

    /// Completes region and endpoint from the environment and the profile.
    async fn resolve_region(&self) -> Result<(Endpoint, RequestSigner), Error> {
        let profile =
            self.config.load(&self.context).await.map_err(|error| Error::Settings(error.to_string()))?;
        let is_name = |region: &&str| {
            !region.is_empty() && region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        let region = profile.region().filter(is_name);
        let region = region.ok_or_else(|| {
            Error::Settings("set `region` or AWS_REGION to a name such as eu-west-1".into())
        })?;
        let url = match (&self.url, profile.endpoint_url().filter(|url| !url.is_empty())) {
            (Some(url), _) => url.clone(),
            (None, Some(url)) => parse_url("AWS_ENDPOINT_URL", url)?,
            (None, None) => parse_url("region", &default_endpoint(region))?,
        };
        Ok((Endpoint::new(url, Vec::new())?, RequestSigner::new("kms", region)))
    }

    async fn call(&self, operation: &str, body: Value) -> Result<Value, Error> {
        let (endpoint, signer) = self.regional.get_or_try_init(|| self.resolve_region()).await?;
        let credential = self.credentials.get().await?;
        let body = body.to_string();
        let builder = Request::post(endpoint.at(""))
            .header("content-type", "application/x-amz-json-1.1")
            .header("x-amz-target", format!("TrentService.{operation}"))
            // Without this header, reqsign leaves the payload unsigned.
            .header("x-amz-content-sha256", hex::encode(digest(&SHA256, body.as_bytes())));
        let (mut parts, body) = request(builder, body)?.into_parts();
        let signed = signer.sign_request(&self.context, &mut parts, Some(&credential), None).await;
        signed.map_err(|error| Error::Refused(format!("{error}; check the credentials and the clock")))?;

        let (status, reply) = endpoint.json(Request::from_parts(parts, body)).await?;
        if status == StatusCode::OK {
            return Ok(reply);
        }
        // The code may have the form `namespace#Code:detail`.
        let code = quote(&reply["__type"], None);
        let code = code.split(':').next().and_then(|name| name.rsplit('#').next()).unwrap_or_default();
        let message =
            quote(reply.get("message").unwrap_or(&reply["Message"]), credential.session_token.as_deref());
        let cause = if message.is_empty() { code.to_owned() } else { format!("{code}: {message}") };
        Err(match code {
            "" => foreign(status),
            "ThrottlingException" => {
                Error::Throttled(format!("{cause}; raise the request quota or the block time"))
            }
            "DependencyTimeoutException"
            | "KeyUnavailableException"
            | "KMSInternalException"
            | "RequestTimeout"
            | "RequestTimeoutException" => Error::Unavailable(format!("{cause}; check the service's health")),
            "ExpiredTokenException" => {
                self.credentials.forget().await;
                Error::Unavailable(format!("{cause}; renew the credentials"))
            }
            "UnrecognizedClientException" | "InvalidSignatureException" => {
                self.credentials.forget().await;
                Error::Refused(format!("{cause}; check the credentials and the clock"))
            }
            "AccessDeniedException" => Error::Refused(format!("{cause}; allow kms:{operation} on the key")),
            "NotFoundException" | "InvalidArnException" => {
                Error::Refused(format!("{cause}; check `key_id` and `region`"))
            }
            "DisabledException" | "KMSInvalidStateException" => {
                Error::Refused(format!("{cause}; enable the key"))
            }
            "UnsupportedOperationException" | "InvalidKeyUsageException" => unsuitable(&cause),
            _ => failure(status, &cause),
        })
    }

    /// Returns the key's ARN and public key.
    async fn read_key(&self) -> Result<(String, PublicKey), Error> {
        let reply = self.call("GetPublicKey", json!({ "KeyId": self.key_id })).await?;
        let arn = reply["KeyId"].as_str().ok_or_else(|| malformed("key ARN"))?;
        if reply["KeySpec"] != KEY_SPEC {
            return Err(unsuitable(&format!("the key spec is {}", quote(&reply["KeySpec"], None))));
        }
        Ok((arn.to_owned(), parse_spki(&decode(reply["PublicKey"].as_str(), "public key")?)?))
    }
}

#[async_trait]
impl Backend for Client {
    async fn public_key(&self) -> Result<PublicKey, Error> {
        Ok(self.read_key().await?.1)
    }

    async fn sign(&self, public: &PublicKey, message: Bytes, _: Urgency) -> Result<Bytes, Error> {
        let arn = match self.arn.get() {
            Some(arn) => arn,
            // The request runs outside the cell's lock, so that a header never waits for a background request.
            None => {
                let (arn, found) = self.read_key().await?;
                Error::check_key(&found, public)?;
                self.arn.get_or_init(|| std::future::ready(arn)).await
            }
        };
        let body = json!({
            "KeyId": arn,
            "Message": BASE64_STANDARD.encode(message),
            "MessageType": "RAW",
            "SigningAlgorithm": "ED25519_SHA_512",
        });
        decode(self.call("Sign", body).await?["Signature"].as_str(), "signature").map(Bytes::from)
    }

    async fn maintain(&self) {
        self.credentials.maintain().await;
    }
}

fn unsuitable(cause: &str) -> Error {
    Error::Refused(format!("{cause}; create a key with the spec {KEY_SPEC} and the usage SIGN_VERIFY"))
}

fn default_endpoint(region: &str) -> String {
    let domain = match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    format!("https://kms.{region}.{domain}")
}
