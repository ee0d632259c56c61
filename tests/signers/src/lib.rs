//! Test peers for external signers: a real Vault, a real SoftHSM, and strict fakes of AWS KMS and Google Cloud KMS.
//!
//! All of them use only the loopback interface and stop on drop. Methods block, also inside a runtime, and panic
//! on failure. `scripts/signers.sh` installs the programs.

#![allow(clippy::disallowed_types, reason = "only the locks of the node are checked")]
#![allow(clippy::disallowed_methods, reason = "the peers run in real time")]

mod aws;
mod fake;
mod gcp;
#[path = "../../src/skip.rs"]
mod skip;
mod softhsm;
mod vault;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

pub use aws::AwsKms;
pub use fake::{Fake, Fault};
pub use gcp::GcpKms;
pub use skip::skip;
pub use softhsm::SoftHsm;
pub use vault::Vault;

/// Environment variables for a client.
pub type Env = Vec<(String, String)>;

/// Replaces a file atomically, with mode 0600.
pub fn write_secret(path: &Path, text: &str) {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().expect("a directory")).expect("a file");
    file.write_all(text.as_bytes()).expect("the secret is written");
    file.persist(path).expect("the file is renamed");
}

/// Runs the vendors' Python clients against both fakes. Returns `None` without `BATON_KMS_CLIENTS`.
#[must_use]
pub fn run_vendor_clients(aws: &AwsKms, gcp: &GcpKms) -> Option<()> {
    let mut python = Command::new(installed("BATON_KMS_CLIENTS")?);
    python.env_clear().envs(aws.env()).envs(gcp.env());
    run(python.args([
        "-c",
        include_str!("clients.py"),
        AwsKms::ARN,
        AwsKms::ALIAS,
        &gcp.endpoint(),
        GcpKms::KEY_NAME,
    ]));
    Some(())
}

fn installed(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Runs a command that must succeed, and returns its output.
fn run(command: &mut Command) -> String {
    let program = command.get_program().display().to_string();
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {program}: {error}"));
    assert!(output.status.success(), "{program} failed: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn env(pairs: &[(&str, &str)]) -> Env {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes).expect("random bytes");
    bytes
}
