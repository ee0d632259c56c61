//! A Vault server with file storage, so that keys and tokens survive a restart.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{installed, random, write_secret};

/// The permissions that a node needs. Its tokens do not have Vault's default policy.
const POLICY: &str = r#"
path "transit/keys/+" { capabilities = ["read"] }
path "transit/sign/+" { capabilities = ["update"] }
path "auth/token/renew-self" { capabilities = ["update"] }
"#;

/// The directory of the tokens' leases.
const LEASES: &str = "data/sys/expire/id/auth/token/create";
/// Length of a lease's file name: `_h` and a SHA-256 HMAC in hex.
const LEASE_NAME_BYTES: usize = 66;

/// An unsealed Vault with the transit engine at the mount `transit`.
pub struct Vault {
    program: PathBuf,
    directory: TempDir,
    /// The port without TLS. The next port has TLS.
    port: u16,
    process: Option<Child>,
    root_token: String,
    unseal_key: Value,
}

impl Vault {
    /// Starts and initialises a server. Returns `None` without `BATON_VAULT`.
    #[must_use]
    pub fn start() -> Option<Self> {
        let mut vault = Self {
            program: installed("BATON_VAULT")?,
            directory: tempfile::tempdir().expect("a directory"),
            port: free_port_pair(),
            process: None,
            root_token: String::new(),
            unseal_key: Value::Null,
        };
        vault.configure();
        vault.spawn();
        let secrets = vault.write("sys/init", &json!({ "secret_shares": 1, "secret_threshold": 1 }));
        vault.root_token = secrets["root_token"].as_str().expect("a token").to_owned();
        vault.unseal_key = secrets["keys"][0].clone();
        vault.unseal();
        vault.write("sys/mounts/transit", &json!({ "type": "transit" }));
        vault.write("sys/policies/acl/baton", &json!({ "policy": POLICY }));
        write_secret(&vault.token_file(), &format!("{}\n", vault.create_token("1h")));
        Some(vault)
    }

    #[must_use]
    pub fn address(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the address that requires [`Self::ca_file`].
    #[must_use]
    pub fn tls_address(&self) -> String {
        format!("https://127.0.0.1:{}", self.port + 1)
    }

    #[must_use]
    pub fn ca_file(&self) -> PathBuf {
        self.path("tls.crt")
    }

    /// Returns a file with a node's token.
    #[must_use]
    pub fn token_file(&self) -> PathBuf {
        self.path("token")
    }

    /// Creates a periodic token with a node's permissions.
    #[must_use]
    pub fn create_token(&self, period: &str) -> String {
        let request = json!({ "policies": ["baton"], "no_default_policy": true, "period": period });
        self.write("auth/token/create", &request)["auth"]["client_token"]
            .as_str()
            .expect("a token")
            .to_owned()
    }

    /// Creates an Ed25519 key, and returns its public key.
    pub fn create_key(&self, name: &str) -> [u8; 32] {
        latest_public_key(&self.write(&format!("transit/keys/{name}"), &json!({ "type": "ed25519" })))
    }

    /// Adds a version to a key, and returns its public key.
    pub fn rotate(&self, name: &str) -> [u8; 32] {
        latest_public_key(&self.write(&format!("transit/keys/{name}/rotate"), &json!({})))
    }

    pub fn unseal(&self) {
        self.write("sys/unseal", &json!({ "key": self.unseal_key }));
    }

    /// Ends the server with `SIGKILL`.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().and_then(|()| process.wait()).expect("Vault ends");
        }
    }

    /// Kills the server if it runs, starts it on the same ports, and unseals it.
    pub fn restart(&mut self) {
        self.kill();
        self.remove_unfinished_leases();
        self.spawn();
        self.unseal();
    }

    /// Removes the temporary files that a kill during a token's renewal leaves behind.
    ///
    /// The file storage names such a file like its lease, with digits appended. Vault would load it as another lease,
    /// fail to decrypt it, and seal itself.
    fn remove_unfinished_leases(&self) {
        for entry in fs::read_dir(self.path(LEASES)).expect("the node's token has a lease") {
            let entry = entry.expect("the directory is readable");
            if entry.file_name().len() > LEASE_NAME_BYTES {
                fs::remove_file(entry.path()).expect("the file is removable");
            }
        }
    }

    /// Restarts the server with another certificate and key. Its TLS port then requires a certificate from `ca`.
    pub fn require_clients_of(&mut self, ca: &str, cert: &str, key: &str) {
        let config = fs::read(self.path("config.json")).expect("the configuration exists");
        let mut config: Value = serde_json::from_slice(&config).expect("it is JSON");
        let listener = &mut config["listener"][1]["tcp"];
        listener["tls_require_and_verify_client_cert"] = json!(true);
        listener["tls_client_ca_file"] = json!(self.ca_file());
        listener["tls_cert_file"] = json!(self.path("own.crt"));
        for (name, text) in
            [("tls.crt", ca), ("own.crt", cert), ("tls.key", key), ("config.json", &config.to_string())]
        {
            write_secret(&self.path(name), text);
        }
        self.restart();
    }

    /// Posts a request that must succeed, with the root token.
    pub fn write(&self, path: &str, body: &Value) -> Value {
        let (status, text) = self.post(path, body).expect("Vault replies");
        assert!(status < 300, "{path}: {status} {text}");
        serde_json::from_str(&text).unwrap_or_default()
    }

    fn post(&self, path: &str, body: &Value) -> reqwest::Result<(u16, String)> {
        let post = || {
            // This fails only if the process already has a provider.
            #[expect(deprecated, reason = "the node uses ring too")]
            let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
            let client = reqwest::blocking::Client::builder().no_proxy().tls_certs_only([]).build()?;
            let request = client.post(format!("{}/v1/{path}", self.address())).json(body);
            let response = request.header("x-vault-token", &self.root_token).send()?;
            Ok((response.status().as_u16(), response.text()?))
        };
        // The blocking client panics on a runtime's thread.
        std::thread::scope(|scope| scope.spawn(post).join().expect("the request does not panic"))
    }

    fn configure(&self) {
        let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        write_secret(&self.ca_file(), &tls.cert.pem());
        write_secret(&self.path("tls.key"), &tls.signing_key.serialize_pem());
        let config = json!({
            "storage": { "file": { "path": self.path("data") } },
            "listener": [
                { "tcp": { "address": format!("127.0.0.1:{}", self.port), "tls_disable": true } },
                { "tcp": {
                    "address": format!("127.0.0.1:{}", self.port + 1),
                    "tls_cert_file": self.ca_file(),
                    "tls_key_file": self.path("tls.key"),
                } },
            ],
            "api_addr": self.address(),
            "disable_clustering": true,
            "disable_mlock": true,
        });
        write_secret(&self.path("config.json"), &config.to_string());
    }

    fn spawn(&mut self) {
        let log = File::create(self.path("log")).expect("a log");
        let mut command = Command::new(&self.program);
        command.env_clear().env("HOME", self.directory.path());
        command.envs([("CHECKPOINT_DISABLE", "1"), ("AWS_EC2_METADATA_DISABLED", "true")]);
        command.args(["server", "-config"]).arg(self.path("config.json"));
        self.process = Some(
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().expect("Vault starts"),
        );
        let deadline = Instant::now() + Duration::from_secs(60);
        // Any status shows that the server is up.
        while self.post("sys/health", &Value::Null).is_err() {
            let is_running =
                self.process.as_mut().is_some_and(|process| matches!(process.try_wait(), Ok(None)));
            assert!(
                is_running && Instant::now() < deadline,
                "Vault does not start: {:?}",
                fs::read_to_string(self.path("log"))
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

impl Drop for Vault {
    fn drop(&mut self) {
        self.kill();
    }
}

fn latest_public_key(reply: &Value) -> [u8; 32] {
    let version = &reply["data"]["keys"][reply["data"]["latest_version"].to_string()];
    let public = BASE64_STANDARD.decode(version["public_key"].as_str().expect("a public key"));
    public.expect("base64").try_into().expect("32 bytes")
}

/// Picks ports between those of test nodes and the ephemeral range, so that they stay free during a restart.
fn free_port_pair() -> u16 {
    let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let mut ports = (0..1000).map(|_| 30_000 + u16::from_le_bytes(random()) % 1380 * 2);
    ports.find(|port| is_free(*port) && is_free(port + 1)).expect("two free ports")
}
