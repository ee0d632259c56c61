//! Provides files, HTTP, commands and cryptography to `reqsign`, from the libraries that the node already has.

use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http::{Request, Response};
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Error as SignError, FileRead, HttpSend, OsEnv, Result,
};
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use ring::{digest, hmac};
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use crate::http::{Endpoint, failure};
use crate::{Error, input};

const MAX_OUTPUT_BYTES: u64 = 64 * 1024;

/// The environment of one credential lookup.
#[derive(Clone, Debug, Default)]
pub(crate) struct Host {
    first_failure: Arc<OnceLock<Error>>,
    has_reply: Arc<AtomicBool>,
}

impl Host {
    pub(crate) fn context(&self) -> Context {
        Context::new()
            .with_env(OsEnv)
            .with_crypto(Ring)
            .with_file_read(self.clone())
            .with_http_send(self.clone())
            .with_command_execute(self.clone())
    }

    /// Returns the first failed request or command. Credential chains discard the errors of their sources.
    pub(crate) fn first_failure(&self) -> Option<&Error> {
        self.first_failure.get()
    }

    /// Returns whether a server has replied with a successful status.
    pub(crate) fn has_reply(&self) -> bool {
        self.has_reply.load(Ordering::Relaxed)
    }

    fn record(&self, error: Error) -> SignError {
        let reported =
            SignError::unexpected("a credential source failed").set_retryable(error.is_transient());
        self.first_failure.get_or_init(|| error);
        reported
    }
}

impl FileRead for Host {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        let text = input::read("credentials", Path::new(path));
        text.map(|text| text.as_bytes().to_vec())
            .map_err(|error| SignError::config_invalid(error.to_string()))
    }
}

impl HttpSend for Host {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let url =
            request.uri().to_string().parse().map_err(|_| SignError::config_invalid("a URL is invalid"))?;
        let endpoint = Endpoint::new(url, Vec::new()).map_err(|error| self.record(error))?;
        let reply = endpoint.send(request).await.map_err(|error| self.record(error))?;
        if reply.status().is_success() {
            self.has_reply.store(true, Ordering::Relaxed);
        } else {
            let is_refusal = is_issuers_error(reply.body()) && !failure(reply.status(), "").is_transient();
            let kind = if is_refusal { Error::Refused } else { Error::Unavailable };
            self.record(kind(format!("{} replied {}", endpoint.origin(), reply.status())));
        }
        Ok(reply)
    }
}

/// Returns whether a body has the error format of OAuth, of Google's APIs or of AWS STS.
///
/// The errors of metadata services have no such mark, so they count as outages.
fn is_issuers_error(body: &[u8]) -> bool {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    // Unlike the phrases of gateways, OAuth's codes are in snake case.
    let is_oauth = json["error"].as_str().is_some_and(|code| code.contains('_'));
    is_oauth
        || json["error"]["status"].is_string()
        || String::from_utf8_lossy(body).contains("<ErrorResponse")
}

impl CommandExecute for Host {
    async fn command_execute<'a>(&'a self, program: &'a str, args: &'a [&'a str]) -> Result<CommandOutput> {
        let failed =
            |cause: String| self.record(Error::Refused(format!("the credential helper failed: {cause}")));
        let mut command = Command::new(program);
        // The helper's diagnostics may contain secrets.
        command
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;
        let mut stdout = Vec::new();
        if let Some(pipe) = child.stdout.take() {
            pipe.take(MAX_OUTPUT_BYTES).read_to_end(&mut stdout).await?;
        }
        match child.wait().await? {
            status if status.success() => Ok(CommandOutput { status: 0, stdout, stderr: Vec::new() }),
            status => Err(failed(status.to_string())),
        }
    }
}

#[derive(Debug)]
struct Ring;

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        to_array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        to_array(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }

    fn rsa_pkcs1v15_sha256_sign(&self, private_key_pem: &[u8], message: &[u8]) -> Result<Vec<u8>> {
        let invalid =
            || SignError::config_invalid("`private_key` is not an RSA key of at least 2048 bits in PEM");
        let key = match PrivateKeyDer::from_pem_slice(private_key_pem).map_err(|_| invalid())? {
            PrivateKeyDer::Pkcs1(key) => RsaKeyPair::from_der(key.secret_pkcs1_der()),
            key => RsaKeyPair::from_pkcs8(key.secret_der()),
        };
        let key = key.map_err(|_| invalid())?;
        let mut signature = vec![0; key.public().modulus_len()];
        key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signature).map_err(|_| invalid())?;
        Ok(signature)
    }
}

fn to_array<const N: usize>(digest: impl AsRef<[u8]>) -> Result<[u8; N]> {
    digest.as_ref().try_into().map_err(|_| SignError::unexpected("a digest has the wrong length"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issuers_error_is_known_by_its_format() {
        for (body, expected) in [
            (r#"{"error":"invalid_grant"}"#, true),
            (r#"{"error":{"code":403,"status":"PERMISSION_DENIED"}}"#, true),
            (r#"<ErrorResponse xmlns="a"><Error><Code>AccessDenied</Code></Error></ErrorResponse>"#, true),
            (r#"{"error":"Not Found"}"#, false),
            (r#"{"error":{"code":403}}"#, false),
            ("[]", false),
        ] {
            assert_eq!(is_issuers_error(body.as_bytes()), expected, "{body}");
        }
    }
}
