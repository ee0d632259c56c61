//! Tests of the providers through the public API, and their helpers.

#[cfg(feature = "kms")]
mod cloud;
mod gateway_tests;
mod lanes;
mod pkcs11;
mod vault;

use std::fmt::Debug;
use std::process::Command;

use baton_ports::key::{Key, Urgency};
use bytes::Bytes;
use ed25519_dalek::{Signature, VerifyingKey};
use futures::executor::block_on;

use crate::{Error, ExternalKey, Limits, Provider, Settings};

const IN_CHILD: &str = "BATON_ISOLATED_TEST";

/// Runs the current test in its own process. The developer's credentials are not in its environment.
fn isolated(test: impl FnOnce()) {
    if std::env::var_os(IN_CHILD).is_some() {
        return test();
    }
    let home = tempfile::tempdir().unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap()])
        .env_clear()
        .envs(std::env::vars().filter(|(name, _)| name.starts_with("BATON_") || name.ends_with("PATH")))
        .envs([(IN_CHILD, "1"), ("AWS_EC2_METADATA_DISABLED", "true")])
        .env("HOME", home.path())
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&output.stdout).replace("test result:", "child:");
    assert!(output.status.success() && report.contains(" 1 passed"), "{}\n{report}", output.status);
}

/// Sets variables in an [`isolated`] test. An empty value removes the variable.
#[allow(unsafe_code)]
fn set_env<T: AsRef<str>>(variables: impl IntoIterator<Item = (T, T)>) {
    assert!(std::env::var_os(IN_CHILD).is_some());
    for (name, value) in variables {
        // SAFETY: the process runs one test, and no C code reads the environment between its requests.
        unsafe {
            match value.as_ref() {
                "" => std::env::remove_var(name.as_ref()),
                value => std::env::set_var(name.as_ref(), value),
            }
        }
    }
}

/// Reports that the current test lacks its peer.
fn skip(capability: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap().rsplit("::").next().unwrap();
    signer_fixtures::skip(test, capability, "scripts/signers.sh installs it");
}

fn with_one_retry(provider: Provider) -> Settings {
    Settings { provider, limits: Limits { max_retries: 1, ..Limits::default() } }
}

/// Signs concurrently in both lanes, and verifies the signatures.
#[track_caller]
fn assert_signs(key: &ExternalKey) {
    let begin =
        |(index, urgency): (u8, _)| ([index; 300], key.begin_sign(Bytes::from(vec![index; 300]), urgency));
    let requests: Vec<_> = (0..).zip([Urgency::Header, Urgency::Background].repeat(3)).map(begin).collect();
    for (message, signing) in requests {
        let signature = Signature::from_slice(&block_on(signing).unwrap()).unwrap();
        VerifyingKey::from_bytes(&key.public()).unwrap().verify_strict(&message, &signature).unwrap();
    }
}

/// Checks an error's variant and a part of its text, and returns the text.
#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, Error>, variant: fn(String) -> Error, part: &str) -> String {
    let error = result.unwrap_err();
    let text = error.to_string();
    assert_eq!(error, variant(text.clone()));
    assert!(text.contains(part), "{text}");
    text
}

#[cfg(not(feature = "kms"))]
#[test]
fn a_build_without_the_feature_refuses_cloud_keys() {
    let settings = with_one_retry(Provider::Aws(crate::Aws::default()));
    assert_eq!(crate::open(&settings, [0; 32]).unwrap_err(), Error::NotBuilt);
}
