//! A SoftHSM token in a temporary directory. Its keys come from OpenSC's `pkcs11-tool`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::{Env, env, installed, run, write_secret};

/// An initialised token.
pub struct SoftHsm {
    module: PathBuf,
    directory: TempDir,
}

impl SoftHsm {
    /// The token's label.
    pub const TOKEN: &str = "baton";
    pub const PIN: &str = "test pin 4711";

    /// Creates the token. Returns `None` without `BATON_SOFTHSM`.
    #[must_use]
    pub fn create() -> Option<Self> {
        let hsm = Self {
            module: installed("BATON_SOFTHSM")?,
            directory: tempfile::tempdir().expect("a directory"),
        };
        fs::create_dir(hsm.tokens()).expect("a directory");
        write_secret(
            &hsm.config(),
            &format!("directories.tokendir = {}\nlog.level = ERROR\n", hsm.tokens().display()),
        );
        write_secret(&hsm.pin_file(), &format!("{}\n", Self::PIN));
        let init =
            ["--init-token", "--free", "--label", Self::TOKEN, "--pin", Self::PIN, "--so-pin", "officer"];
        run(Command::new("softhsm2-util").envs(hsm.env()).args(init));
        Some(hsm)
    }

    #[must_use]
    pub fn module(&self) -> PathBuf {
        self.module.clone()
    }

    #[must_use]
    pub fn pin_file(&self) -> PathBuf {
        self.directory.path().join("pin")
    }

    /// Returns the directory that stores the token.
    #[must_use]
    pub fn tokens(&self) -> PathBuf {
        self.directory.path().join("tokens")
    }

    /// Returns the environment in which the module finds the token.
    #[must_use]
    pub fn env(&self) -> Env {
        env(&[("SOFTHSM2_CONF", &self.config().to_string_lossy())])
    }

    /// Generates an Ed25519 key pair whose id is the label's bytes, and returns the public key.
    pub fn create_key(&self, label: &str) -> [u8; 32] {
        let id = hex::encode(label);
        let output = self.tool(&[
            "--keypairgen",
            "--key-type",
            "EC:edwards25519",
            "--usage-sign",
            "--label",
            label,
            "--id",
            &id,
        ]);
        let point = output.lines().find_map(|line| line.trim().strip_prefix("EC_POINT:")).expect("a point");
        *hex::decode(point.trim()).expect("hex").last_chunk().expect("32 bytes")
    }

    /// Runs `pkcs11-tool`, logged in to the token.
    pub fn tool(&self, args: &[&str]) -> String {
        let login = ["--token-label", Self::TOKEN, "--login", "--pin", Self::PIN];
        run(Command::new("pkcs11-tool")
            .envs(self.env())
            .arg("--module")
            .arg(&self.module)
            .args(login)
            .args(args))
    }

    /// Returns whether the token's last login failed.
    #[must_use]
    pub fn has_seen_wrong_pin(&self) -> bool {
        let mut list = Command::new("pkcs11-tool");
        run(list.envs(self.env()).arg("--module").arg(&self.module).arg("--list-slots"))
            .contains("user PIN count low")
    }

    fn config(&self) -> PathBuf {
        self.directory.path().join("softhsm2.conf")
    }
}
