//! A fake of AWS KMS with one Ed25519 key. Fields and limits follow botocore's service model.
//!
//! It also serves a container role's temporary credentials at `/credentials`.

use std::ops::Deref;

use axum::Json;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::{SignedDuration, Timestamp};
use rcgen::PublicKeyData;
use ring::{digest, hmac};
use serde_json::{Value, json};

use crate::fake::{State, header, require};
use crate::{Env, Fake, Fault, env};

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";
const TEMPORARY_ACCESS_KEY: &str = "FAKETEMPORARYKEY";

/// An error's code and message.
type Failure = (&'static str, &'static str);

/// A running fake of AWS KMS.
pub struct AwsKms(Fake);

impl AwsKms {
    /// The seed of the key.
    pub const SEED: [u8; 32] = [0xa5; 32];
    pub const REGION: &str = "eu-west-1";
    pub const KEY_ID: &str = "0ba70000-0000-4000-8000-000000000001";
    pub const ARN: &str = "arn:aws:kms:eu-west-1:000000000000:key/0ba70000-0000-4000-8000-000000000001";
    pub const ALIAS: &str = "alias/sequencer";
    pub const ALIAS_ARN: &str = "arn:aws:kms:eu-west-1:000000000000:alias/sequencer";
    pub const ACCESS_KEY: &str = "FAKEPERMANENTKEY";
    pub const SECRET_KEY: &str = "fake/secret+key";

    #[must_use]
    pub fn start() -> Self {
        Self(Fake::start(Self::SEED, serve))
    }

    /// Returns the environment that directs a client to this fake, and to no other source of credentials.
    #[must_use]
    pub fn env(&self) -> Env {
        env(&[
            ("AWS_ENDPOINT_URL_KMS", &self.endpoint()),
            ("AWS_REGION", Self::REGION),
            ("AWS_ACCESS_KEY_ID", Self::ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", Self::SECRET_KEY),
            ("AWS_CONFIG_FILE", "/dev/null"),
            ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ])
    }
}

impl Deref for AwsKms {
    type Target = Fake;

    fn deref(&self) -> &Fake {
        &self.0
    }
}

fn serve(state: &mut State, request: &Parts, body: &[u8]) -> Response {
    if request.method == "GET" && request.uri == "/credentials" {
        let credentials = json!({
            "AccessKeyId": TEMPORARY_ACCESS_KEY,
            "SecretAccessKey": AwsKms::SECRET_KEY,
            "Token": state.issue_token(),
            "Expiration": format!("{:.0}", Timestamp::now() + SignedDuration::from_hours(1)),
        });
        return Json(credentials).into_response();
    }
    let (status, reply) =
        match authenticate(state, request, body).and_then(|()| operate(state, request, body)) {
            Ok(reply) => (StatusCode::OK, reply),
            Err((code, message)) => (
                if code == "KMSInternalException" {
                    StatusCode::INTERNAL_SERVER_ERROR
                } else {
                    StatusCode::BAD_REQUEST
                },
                json!({ "__type": code, "message": message }),
            ),
        };
    (status, [("content-type", CONTENT_TYPE)], reply.to_string()).into_response()
}

/// Verifies Signature Version 4, always over the body's real hash.
fn authenticate(state: &State, request: &Parts, body: &[u8]) -> Result<(), Failure> {
    let incomplete = ("IncompleteSignatureException", "malformed authorization");
    let invalid = |message| ("InvalidSignatureException", message);
    let fields = header(request, "authorization").strip_prefix("AWS4-HMAC-SHA256 ").ok_or(incomplete)?;
    let field =
        |name: &str| fields.split(',').find_map(|field| field.trim().strip_prefix(name)).ok_or(incomplete);
    let (access_key, scope) = field("Credential=")?.split_once('/').ok_or(incomplete)?;
    match (access_key, header(request, "x-amz-security-token")) {
        (AwsKms::ACCESS_KEY, "") => {}
        (TEMPORARY_ACCESS_KEY, token) if !token.is_empty() => {
            require(
                state.tokens.iter().any(|valid| valid == token),
                ("ExpiredTokenException", "expired token"),
            )?;
        }
        _ => return Err(("UnrecognizedClientException", "unknown access key")),
    }

    let time = header(request, "x-amz-date");
    let sent: Timestamp = time.parse().map_err(|_| incomplete)?;
    require((sent.as_second() - Timestamp::now().as_second()).abs() <= 300, invalid("expired signature"))?;
    require(scope == format!("{}/{}/kms/aws4_request", &time[..8], AwsKms::REGION), invalid("wrong scope"))?;

    let signed = field("SignedHeaders=")?;
    let names: Vec<_> = signed.split(';').collect();
    let mut required =
        request.headers.keys().map(|name| name.as_str()).filter(|name| name.starts_with("x-amz-"));
    require(
        names.is_sorted() && names.contains(&"host") && required.all(|name| names.contains(&name)),
        incomplete,
    )?;
    let headers: Vec<_> = names.iter().map(|name| format!("{name}:{}\n", header(request, name))).collect();
    let sha256 = |bytes: &[u8]| hex::encode(digest::digest(&digest::SHA256, bytes));
    let canonical =
        format!("{}\n{}\n\n{}\n{signed}\n{}", request.method, request.uri, headers.concat(), sha256(body));
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", sha256(canonical.as_bytes()));
    let secret = format!("AWS4{}", AwsKms::SECRET_KEY).into_bytes();
    let signature = scope.split('/').chain([text.as_str()]).fold(secret, |key, part| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
    });
    require(field("Signature=")? == hex::encode(signature), invalid("wrong signature"))
}

fn operate(state: &mut State, request: &Parts, body: &[u8]) -> Result<Value, Failure> {
    let unknown = ("UnknownOperationException", "unknown operation");
    let malformed = ("SerializationException", "malformed body");
    require(
        request.method == "POST" && request.uri == "/" && header(request, "content-type") == CONTENT_TYPE,
        unknown,
    )?;
    require(state.fault != Fault::Throttle, ("ThrottlingException", "rate exceeded"))?;
    require(state.fault != Fault::Fail, ("KMSInternalException", "internal error"))?;
    require(state.fault != Fault::Deny, ("AccessDeniedException", "not authorized"))?;
    let body: Value = serde_json::from_slice(body).map_err(|_| malformed)?;
    let names = [AwsKms::KEY_ID, AwsKms::ARN, AwsKms::ALIAS, AwsKms::ALIAS_ARN];
    require(names.contains(&body["KeyId"].as_str().ok_or(malformed)?), ("NotFoundException", "no such key"))?;
    let (spec, algorithm) = match state.fault {
        Fault::WrongKeyType => ("ECC_NIST_P256", "ECDSA_SHA_256"),
        _ => ("ECC_NIST_EDWARDS25519", "ED25519_SHA_512"),
    };
    match header(request, "x-amz-target") {
        "TrentService.GetPublicKey" => Ok(json!({
            "KeyId": AwsKms::ARN,
            "KeySpec": spec,
            "KeyUsage": "SIGN_VERIFY",
            "PublicKey": BASE64_STANDARD.encode(state.key().subject_public_key_info()),
            "SigningAlgorithms": [algorithm],
        })),
        "TrentService.Sign" => {
            let message =
                BASE64_STANDARD.decode(body["Message"].as_str().ok_or(malformed)?).map_err(|_| malformed)?;
            require((1..=4096).contains(&message.len()), ("ValidationException", "wrong message length"))?;
            require(body["SigningAlgorithm"] == algorithm, ("InvalidKeyUsageException", "wrong algorithm"))?;
            require(
                body.get("MessageType").is_none_or(|kind| kind == "RAW"),
                ("ValidationException", "wrong message type"),
            )?;
            let signature = BASE64_STANDARD.encode(state.sign(&message).1);
            Ok(json!({ "KeyId": AwsKms::ARN, "Signature": signature, "SigningAlgorithm": algorithm }))
        }
        _ => Err(unknown),
    }
}
