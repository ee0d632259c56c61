//! A fake of Google Cloud KMS's REST API with one Ed25519 key version, and of the OAuth token exchange.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;

use axum::Json;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use crc::{CRC_32_ISCSI, Crc};
use ring::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use serde_json::{Map, Value, json};
use tempfile::TempDir;

use crate::fake::{State, header, require};
use crate::{Env, Fake, Fault, env, run, write_secret};

const ACCOUNT: &str = "sequencer@baton.invalid";
const SCOPES: [&str; 2] =
    ["https://www.googleapis.com/auth/cloud-platform", "https://www.googleapis.com/auth/cloudkms"];
/// Google's Python client names this audience whatever the token endpoint is.
const AUDIENCE: &str = "https://oauth2.googleapis.com/token";

/// An error's HTTP status, gRPC status and message.
type Failure = (StatusCode, &'static str, &'static str);

/// A running fake of Google Cloud KMS.
pub struct GcpKms {
    fake: Fake,
    directory: TempDir,
}

impl GcpKms {
    /// The seed of the key.
    pub const SEED: [u8; 32] = [0x6c; 32];
    pub const KEY_NAME: &str =
        "projects/test/locations/global/keyRings/baton/cryptoKeys/sequencer/cryptoKeyVersions/1";

    /// Starts the fake. `openssl` generates the service account's key.
    #[must_use]
    pub fn start() -> Self {
        let private = run(Command::new("openssl").args([
            "genpkey",
            "-algorithm",
            "RSA",
            "-pkeyopt",
            "rsa_keygen_bits:2048",
        ]));
        let public = rcgen::KeyPair::from_pem(&private).expect("an RSA key").public_key_raw().to_vec();
        let fake = Fake::start(Self::SEED, move |state, request, body| serve(state, &public, request, body));
        let account = json!({
            "type": "service_account",
            "project_id": "test",
            "private_key_id": "1",
            "private_key": private,
            "client_email": ACCOUNT,
            "token_uri": format!("{}/token", fake.endpoint()),
        });
        let kms = Self { fake, directory: tempfile::tempdir().expect("a directory") };
        write_secret(&kms.credentials_file(), &format!("{account:#}\n"));
        kms
    }

    /// Returns the service account's key file.
    #[must_use]
    pub fn credentials_file(&self) -> PathBuf {
        self.directory.path().join("account.json")
    }

    /// Returns the environment with the credentials. The client must also be given [`Fake::endpoint`].
    #[must_use]
    pub fn env(&self) -> Env {
        env(&[("GOOGLE_APPLICATION_CREDENTIALS", &self.credentials_file().to_string_lossy())])
    }
}

impl Deref for GcpKms {
    type Target = Fake;

    fn deref(&self) -> &Fake {
        &self.fake
    }
}

fn serve(state: &mut State, account_key: &[u8], request: &Parts, body: &[u8]) -> Response {
    let (status, reply) = if request.method == "POST" && request.uri == "/token" {
        match verify_grant(account_key, request, body) {
            Some(()) => (
                StatusCode::OK,
                json!({ "access_token": state.issue_token(), "expires_in": 3599, "token_type": "Bearer" }),
            ),
            None => (StatusCode::BAD_REQUEST, json!({ "error": "invalid_grant" })),
        }
    } else {
        match operate(state, request, body) {
            Ok(reply) => (StatusCode::OK, reply),
            Err((code, status, message)) => {
                (code, json!({ "error": { "code": code.as_u16(), "status": status, "message": message } }))
            }
        }
    };
    (status, Json(reply)).into_response()
}

/// Verifies a JWT bearer grant (RFC 7523).
fn verify_grant(account_key: &[u8], request: &Parts, body: &[u8]) -> Option<()> {
    let endpoint = format!("http://{}/token", header(request, "host"));
    let url = reqwest::Url::parse(&format!("{endpoint}?{}", String::from_utf8_lossy(body))).ok()?;
    let form: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
    let (signed, signature) = form.get("assertion")?.rsplit_once('.')?;
    let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, account_key);
    key.verify(signed.as_bytes(), &BASE64_URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;

    let parse = |part: &str| serde_json::from_slice::<Value>(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok();
    let (head, claims) = signed.split_once('.')?;
    let claims = parse(claims)?;
    let (issued, expires) = (claims["iat"].as_i64()?, claims["exp"].as_i64()?);
    let is_valid = header(request, "content-type") == "application/x-www-form-urlencoded"
        && form.get("grant_type")? == "urn:ietf:params:oauth:grant-type:jwt-bearer"
        && parse(head)?["alg"] == "RS256"
        && claims["iss"] == ACCOUNT
        && (claims["aud"] == AUDIENCE || claims["aud"] == endpoint)
        && claims["scope"].as_str()?.split(' ').any(|scope| SCOPES.contains(&scope))
        && (issued - 60..expires).contains(&jiff::Timestamp::now().as_second())
        && expires - issued <= 3600;
    is_valid.then_some(())
}

fn operate(state: &mut State, request: &Parts, body: &[u8]) -> Result<Value, Failure> {
    let is_known =
        state.tokens.iter().any(|token| header(request, "authorization") == format!("Bearer {token}"));
    require(is_known, (StatusCode::UNAUTHORIZED, "UNAUTHENTICATED", "invalid access token"))?;
    require(
        state.fault != Fault::Throttle,
        (StatusCode::TOO_MANY_REQUESTS, "RESOURCE_EXHAUSTED", "quota exceeded"),
    )?;
    require(state.fault != Fault::Fail, (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", "try again"))?;
    require(state.fault != Fault::Deny, (StatusCode::FORBIDDEN, "PERMISSION_DENIED", "permission denied"))?;
    match (request.method.as_str(), request.uri.path().strip_prefix(&format!("/v1/{}", GcpKms::KEY_NAME))) {
        ("GET", Some("/publicKey")) => {
            let pem = state.key().public_key_pem();
            let algorithm =
                if state.fault == Fault::WrongKeyType { "EC_SIGN_P256_SHA256" } else { "EC_SIGN_ED25519" };
            Ok(
                json!({ "name": GcpKms::KEY_NAME, "pem": pem, "pemCrc32c": crc(pem.as_bytes()), "algorithm": algorithm }),
            )
        }
        ("POST", Some(":asymmetricSign")) if header(request, "content-type") == "application/json" => {
            sign(state, body)
        }
        _ => Err((StatusCode::NOT_FOUND, "NOT_FOUND", "no such key version")),
    }
}

fn sign(state: &mut State, body: &[u8]) -> Result<Value, Failure> {
    let invalid = |message| (StatusCode::BAD_REQUEST, "INVALID_ARGUMENT", message);
    let mut body: Map<String, Value> = serde_json::from_slice(body).map_err(|_| invalid("malformed body"))?;
    let data = body.remove("data").and_then(|data| BASE64_STANDARD.decode(data.as_str()?).ok());
    let (data, sent_crc) = (data.ok_or(invalid("the algorithm requires data"))?, body.remove("dataCrc32c"));
    require(body.is_empty(), invalid("unexpected field"))?;
    require((1..=65_536).contains(&data.len()), invalid("wrong data length"))?;
    require(sent_crc.as_ref().is_none_or(|sent| *sent == crc(&data)), invalid("wrong checksum"))?;
    let (signature, delivered) = state.sign(&data);
    let mut reply = json!({ "name": GcpKms::KEY_NAME, "signature": BASE64_STANDARD.encode(delivered), "signatureCrc32c": crc(&signature) });
    // Protobuf's JSON mapping omits `false`.
    if sent_crc.is_some() {
        reply["verifiedDataCrc32c"] = true.into();
    }
    Ok(reply)
}

fn crc(bytes: &[u8]) -> String {
    Crc::<u32>::new(&CRC_32_ISCSI).checksum(bytes).to_string()
}
