use std::time::Duration;

use reqsign_core::time::Timestamp;
use reqsign_core::{Context, ProvideCredential};
use reqsign_google::Token;
use serde_json::json;
use signer_fixtures::{AwsKms, Fake, Fault, GcpKms, run_vendor_clients, write_secret};
use tokio::time::{Instant, sleep};

use super::*;
use crate::cloud::Credentials;
use crate::{Aws, Gcp, open, public_key};

fn aws(key_id: &str, profile: Option<&str>) -> Settings {
    with_one_retry(Provider::Aws(Aws {
        key_id: key_id.into(),
        profile: profile.map(Into::into),
        ..Aws::default()
    }))
}

fn gcp(kms: &GcpKms, key_name: &str) -> Gcp {
    Gcp {
        key_name: key_name.into(),
        credentials_file: Some(kms.credentials_file()),
        endpoint: Some(kms.endpoint()),
    }
}

/// Checks the behaviour that both providers share.
fn assert_handles_faults(kms: &Fake, settings: &Settings, permission: &str) {
    assert_eq!(public_key(settings), Ok(kms.public()));
    assert_fails(open(settings, [7; 32]).unwrap().try_sign(b"m"), Error::Refused, "this node expects");
    assert_eq!(kms.signed(), 0);

    let key = open(settings, kms.public()).unwrap();
    let limit = key.max_message_bytes().unwrap();
    key.try_sign(&vec![1; limit]).unwrap();
    assert_fails(key.try_sign(&vec![1; limit + 1]), Error::Refused, "signer.data_key_from");
    for (fault, variant, cause, attempts) in [
        (Fault::Throttle, Error::Throttled as fn(String) -> Error, "quota", 2),
        (Fault::Fail, Error::Unavailable, "health", 2),
        (Fault::Deny, Error::Refused, permission, 1),
        (Fault::Redirect, Error::Unavailable, "not followed", 2),
        (Fault::Oversize, Error::Unavailable, "exceeds", 2),
    ] {
        let before = kms.requests();
        kms.set_fault(fault);
        assert_fails(key.try_sign(b"m"), variant, cause);
        assert_eq!(kms.requests() - before, attempts, "{fault:?}");
    }
    kms.set_fault(Fault::WrongKeyType);
    assert_fails(public_key(settings), Error::Refused, "P256");

    // A request ends even if its key is dropped.
    kms.set_fault(Fault::Delay(Duration::from_secs(60)));
    let limits = Limits { timeout: Duration::from_millis(50), max_retries: 0 };
    let signing = open(&Settings { limits, ..settings.clone() }, kms.public())
        .unwrap()
        .begin_sign("m".into(), Urgency::Header);
    assert!(block_on(signing).unwrap_err().0.contains("no reply within 50ms"));
    kms.set_fault(Fault::None);
    assert_signs(&key);
}

fn assert_reuses_a_token_until_it_expires(kms: &Fake, settings: &Settings) {
    let key = open(settings, kms.public()).unwrap();
    assert_signs(&key);
    assert_eq!(kms.issued(), 1);
    kms.expire_tokens();
    key.try_sign(b"m").unwrap();
    assert_eq!(kms.issued(), 2);
}

#[test]
fn the_vendors_clients_accept_the_fakes() {
    let (aws, gcp) = (AwsKms::start(), GcpKms::start());
    let Some(()) = run_vendor_clients(&aws, &gcp) else { return skip("kms-clients") };
    assert_eq!([aws.signed(), aws.issued(), gcp.signed(), gcp.issued()], [2, 1, 2, 1]);
}

#[test]
fn aws_signs_under_each_name_and_classifies_failures() {
    isolated(|| {
        let kms = AwsKms::start();
        set_env(kms.env());
        assert_handles_faults(&kms, &aws(AwsKms::ALIAS, None), "kms:Sign");
        assert_signs(&open(&aws(AwsKms::KEY_ID, None), kms.public()).unwrap());
        assert_fails(public_key(&aws("alias/other", None)), Error::Refused, "`key_id`");

        set_env([("AWS_REGION", "")]);
        assert_fails(public_key(&aws(AwsKms::KEY_ID, None)), Error::Settings, "`region`");
        for arn in [AwsKms::ARN, AwsKms::ALIAS_ARN] {
            assert_signs(&open(&aws(arn, None), kms.public()).unwrap());
        }
    });
}

#[test]
fn aws_credentials_come_from_profiles_helpers_and_roles() {
    isolated(|| {
        let (kms, home) = (AwsKms::start(), tempfile::tempdir().unwrap());
        let (config, output) = (home.path().join("config"), home.path().join("output"));
        let (access, secret, region) = (AwsKms::ACCESS_KEY, AwsKms::SECRET_KEY, AwsKms::REGION);
        write_secret(
            &output,
            &json!({ "Version": 1, "AccessKeyId": access, "SecretAccessKey": secret }).to_string(),
        );
        let profiles = format!(
            "\u{feff}[profile keys]\nregion = {region}\naws_access_key_id = {access}\naws_secret_access_key = {secret}\n\
             [profile helper]\nregion = {region}\ncredential_process = cat {}\n",
            output.display()
        );
        write_secret(&config, &profiles.replace('\n', "\r\n"));
        set_env(kms.env());
        set_env([
            ("AWS_CONFIG_FILE", config.to_str().unwrap()),
            ("AWS_SECRET_ACCESS_KEY", "stale"),
            ("AWS_REGION", ""),
        ]);

        let settings = aws(AwsKms::ARN, None);
        assert!(
            !assert_fails(public_key(&settings), Error::Refused, "InvalidSignatureException")
                .contains("stale")
        );
        for profile in ["keys", "helper"] {
            assert_eq!(public_key(&aws(AwsKms::ALIAS, Some(profile))), Ok(kms.public()), "{profile}");
        }
        set_env([("AWS_ACCESS_KEY_ID", "")]);
        assert_fails(public_key(&settings), Error::Settings, "found no credentials");
        set_env([(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI".to_owned(),
            format!("{}/credentials", kms.endpoint()),
        )]);
        assert_reuses_a_token_until_it_expires(&kms, &settings);
    });
}

#[test]
fn aws_keeps_to_the_configured_source_of_credentials() {
    isolated(|| {
        let (kms, home) = (AwsKms::start(), tempfile::tempdir().unwrap());
        let (config, output) = (home.path().join("config"), home.path().join("output"));
        write_secret(&config, &format!("[default]\ncredential_process = cat {}\n", output.display()));
        set_env(kms.env());
        // The container's role is next in the chain, and would work.
        let role = format!("{}/credentials", kms.endpoint());
        set_env([
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_CONFIG_FILE", config.to_str().unwrap()),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &role),
        ]);
        let settings = aws(AwsKms::ARN, None);
        let key = open(&settings, kms.public()).unwrap();
        assert_fails(key.try_sign(b"m"), Error::Refused, "helper failed");

        // These credentials end so soon that every request refreshes them.
        let (access, secret) = (AwsKms::ACCESS_KEY, AwsKms::SECRET_KEY);
        let end = format!("{:.0}", jiff::Timestamp::now() + Duration::from_secs(14));
        write_secret(
            &output,
            &json!({ "Version": 1, "AccessKeyId": access, "SecretAccessKey": secret, "Expiration": end })
                .to_string(),
        );
        key.try_sign(b"m").unwrap();
        write_secret(&config, "[default]\n");
        assert_fails(key.try_sign(b"m"), Error::Settings, "found no credentials");

        std::fs::remove_file(&output).unwrap();
        set_env([
            ("AWS_ROLE_ARN", "role"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", output.to_str().unwrap()),
            ("AWS_ENDPOINT_URL_STS", &kms.endpoint()),
        ]);
        assert_fails(public_key(&settings), Error::Refused, "AWS_ROLE_ARN");
        assert_eq!(kms.issued(), 0);
    });
}

#[test]
fn gcp_signs_with_checksums_and_classifies_failures() {
    isolated(|| {
        let kms = GcpKms::start();
        let named = |name: &str| with_one_retry(Provider::Gcp(gcp(&kms, name)));
        let settings = named(GcpKms::KEY_NAME);
        assert_handles_faults(&kms, &settings, "roles/cloudkms.signerVerifier");
        kms.set_fault(Fault::Corrupt);
        assert_fails(open(&settings, kms.public()).unwrap().try_sign(b"m"), Error::Unavailable, "CRC32C");
        assert_fails(public_key(&named(&format!("{}0", GcpKms::KEY_NAME))), Error::Refused, "`key_name`");
        let unversioned = GcpKms::KEY_NAME.trim_end_matches("/cryptoKeyVersions/1");
        assert_fails(open(&named(unversioned), kms.public()), Error::Settings, "key version");
    });
}

#[test]
fn gcp_exchanges_a_service_accounts_key_for_tokens() {
    isolated(|| {
        let kms = GcpKms::start();
        set_env(kms.env());
        let settings =
            with_one_retry(Provider::Gcp(Gcp { credentials_file: None, ..gcp(&kms, GcpKms::KEY_NAME) }));
        let file = kms.credentials_file();
        let account = std::fs::read_to_string(&file).unwrap();
        write_secret(&file, &format!("\u{feff}{}", account.replace('\n', "\r\n")));
        assert_reuses_a_token_until_it_expires(&kms, &settings);

        write_secret(&file, &account.replace("sequencer@", "deleted@"));
        assert_fails(public_key(&settings), Error::Refused, "replied 400");
        write_secret(&file, &account[..account.len() / 2]);
        assert!(!assert_fails(public_key(&settings), Error::Settings, "JSON").contains("PRIVATE"));
    });
}

/// Takes five seconds to issue a token that is due for refresh. The token is the second of its issue.
#[derive(Debug)]
struct SlowIssuer(Instant);

impl ProvideCredential for SlowIssuer {
    type Credential = Token;

    async fn provide_credential(&self, _: &Context) -> reqsign_core::Result<Option<Token>> {
        sleep(Duration::from_secs(5)).await;
        let expires_at = Some(Timestamp::now() + Duration::from_secs(170));
        Ok(Some(Token::new(self.0.elapsed().as_secs().to_string(), expires_at)))
    }
}

#[tokio::test(start_paused = true)]
async fn a_refresh_of_credentials_delays_no_request() {
    let credentials = Credentials::new(SlowIssuer(Instant::now()), "", Duration::from_secs(10));
    let requests = async {
        // The refresh runs from second 20 to 25, and the second request arrives at second 21.
        for (pause, token) in [(0, "5"), (16, "5"), (5, "25")] {
            sleep(Duration::from_secs(pause)).await;
            assert_eq!(credentials.get().await.unwrap().access_token(), token);
        }
    };
    tokio::select! {
        biased;
        () = credentials.maintain() => panic!("maintenance has ended"),
        () = requests => {}
    }
}
