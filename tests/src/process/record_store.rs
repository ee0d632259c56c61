//! Runs a real etcd or a real Kubernetes API server as the store of a vote record.
//!
//! Both are set up as `docs/operate/two-machines.md` describes. etcd requires client certificates, and grants the
//! members one key. The API server enforces RBAC, with the unchanged `contrib/kubernetes-record.yaml`.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_node};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::PATIENCE;
use super::child::{Child, free_ports};
use super::namespaces::Namespaces;

const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contrib/kubernetes-record.yaml");
/// The etcd key that the members may read and write.
const KEY: &str = "/baton/record";

/// A kind of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    Etcd,
    Kubernetes,
}

/// A running store, which is killed on drop.
#[derive(Debug)]
pub struct RecordStore {
    kind: StoreKind,
    programs: PathBuf,
    /// The network namespace of the servers. With `None`, they use the loopback address.
    apart: Option<(Arc<Namespaces>, usize)>,
    address: SocketAddr,
    /// The last server is the one that clients call.
    servers: Vec<Child>,
    directory: TempDir,
}

impl RecordStore {
    /// Returns the directory with the servers and their tools. Without one, reports `test` as skipped.
    #[must_use]
    pub fn programs(test: &str) -> Option<PathBuf> {
        let programs = std::env::var_os("BATON_RECORD_STORES").map(PathBuf::from);
        let programs = programs.filter(|directory| directory.join("etcd").is_file());
        if programs.is_none() {
            crate::skip(test, "record-stores", "BATON_RECORD_STORES is not set: scripts/record-stores.sh");
        }
        programs
    }

    /// Starts a store, and creates the members' credentials.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn start(kind: StoreKind, programs: PathBuf, apart: Option<(Arc<Namespaces>, usize)>) -> Self {
        let host = apart.as_ref().map_or(Ipv4Addr::LOCALHOST, |(_, number)| Namespaces::address(*number));
        let directory = tempfile::tempdir().expect("a temporary directory");
        let address = SocketAddr::from((host, free_ports(1)));
        let mut store = Self { kind, programs, apart, address, servers: vec![], directory };
        store.issue_certificates();
        match kind {
            StoreKind::Etcd => store.start_etcd().await,
            StoreKind::Kubernetes => store.start_kubernetes().await,
        }
        store
    }

    /// Writes `NAME.pem` and `NAME.key` for two authorities, the server, and the users `root` and `baton`.
    fn issue_certificates(&self) {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set").as_secs();
        let validity = Validity::days(now, 1);
        let save = |name: &str, pair: &Pair| {
            self.write(&format!("{name}.pem"), &pair.cert);
            self.write(&format!("{name}.key"), &pair.key);
        };
        let [authority, other] = [(); 2].map(|()| make_authority(validity).expect("an authority"));
        save("ca", &authority);
        save("other-ca", &other);
        for name in ["server", "root", "baton"] {
            let addresses = [self.address.ip().to_string()];
            save(name, &make_node(&authority, name, &addresses, validity).expect("a certificate"));
        }
    }

    fn spawn_etcd(&mut self, url: &str, more: &str) {
        let peer = format!("http://127.0.0.1:{}", free_ports(1));
        let flags = format!(
            "--data-dir=@/etcd --listen-client-urls={url} --advertise-client-urls={url} --listen-peer-urls={peer} \
             --initial-advertise-peer-urls={peer} --initial-cluster=default={peer} {more}"
        );
        self.spawn("etcd", &flags);
    }

    async fn serve_etcd(&mut self) {
        let tls =
            "--cert-file=@/server.pem --key-file=@/server.key --client-cert-auth --trusted-ca-file=@/ca.pem";
        self.spawn_etcd(&format!("https://{}", self.address), tls);
        self.until_ready("endpoint health").await;
    }

    async fn start_etcd(&mut self) {
        self.serve_etcd().await;
        for line in [
            "user add root --no-password",
            "role add root",
            "user grant-role root root",
            "role add baton",
            &format!("role grant-permission baton readwrite {KEY}"),
            "user add baton --no-password",
            "user grant-role baton baton",
            "auth enable",
        ] {
            self.admin(line).await;
        }
    }

    async fn start_kubernetes(&mut self) {
        let etcd = format!("http://127.0.0.1:{}", free_ports(1));
        self.spawn_etcd(&etcd, "");
        self.write("tokens.csv", "admin-token,admin,admin,system:masters\n");
        self.write_kubeconfig("admin.kubeconfig", &json!({ "token": "admin-token" }));
        let (host, port) = (self.address.ip(), self.address.port());
        let flags = format!(
            "--etcd-servers={etcd} --bind-address={host} --advertise-address={host} --secure-port={port} \
             --tls-cert-file=@/server.pem --tls-private-key-file=@/server.key --client-ca-file=@/ca.pem \
             --service-account-issuer=baton-test --service-account-key-file=@/server.pem \
             --service-account-signing-key-file=@/server.key --token-auth-file=@/tokens.csv \
             --authorization-mode=RBAC --endpoint-reconciler-type=none --service-cluster-ip-range=10.78.0.0/24"
        );
        self.spawn("kube-apiserver", &flags);
        self.until_ready("get --raw /readyz").await;
        self.admin("create namespace baton").await;
        self.provide_record().await;
        self.write("token", &self.admin("create token baton --duration 24h").await);
        self.write_kubeconfig("kubeconfig", &json!({ "tokenFile": "token" }));
        self.until_ready("auth can-i update lease/baton-record --as system:serviceaccount:baton:baton").await;
    }

    /// Writes a kubeconfig for this API server with the given `user`, and returns its path.
    pub fn write_kubeconfig(&self, name: &str, user: &serde_json::Value) -> PathBuf {
        let cluster =
            json!({ "server": format!("https://{}", self.address), "certificate-authority": "ca.pem" });
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test", "namespace": "baton" } }],
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "test", "user": user }],
        });
        self.write(name, &config.to_string());
        self.file(name)
    }

    /// Returns the path of a file in the store's directory.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).expect("the directory is writable");
    }

    /// Splits a command line at white space. `@` stands for the store's directory.
    fn words(&self, line: &str) -> Vec<String> {
        let directory = self.directory.path().display().to_string();
        line.split_whitespace().map(|word| word.replace('@', &directory)).collect()
    }

    fn spawn(&mut self, name: &str, flags: &str) {
        let (program, args) = (self.programs.join(name), self.words(flags));
        let (program, args) = match &self.apart {
            Some((namespaces, number)) => namespaces.inside(*number, &program, args),
            None => (program, args),
        };
        self.servers.push(Child::of(&program, name, &args, &[], &self.file("log")));
    }

    async fn try_admin(&self, line: &str) -> Result<String, String> {
        let (tool, login) = match self.kind {
            StoreKind::Etcd => (
                "etcdctl",
                format!(
                    "--endpoints=https://{} --cacert=@/ca.pem --cert=@/root.pem --key=@/root.key --command-timeout=60s",
                    self.address
                ),
            ),
            StoreKind::Kubernetes => {
                ("kubectl", "--kubeconfig=@/admin.kubeconfig --cache-dir=@/cache".to_owned())
            }
        };
        let mut command = Command::new(self.programs.join(tool));
        // Without the environment, the tool cannot find the user's own credentials or a proxy.
        command.env_clear().env("HOME", self.directory.path()).current_dir(self.directory.path());
        let output = command.args(self.words(&format!("{login} {line}"))).kill_on_drop(true).output().await;
        let output = output.unwrap_or_else(|error| panic!("{tool} does not start: {error}"));
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// Runs `etcdctl` or `kubectl` as the administrator, and returns its output.
    pub async fn admin(&self, line: &str) -> String {
        self.try_admin(line).await.unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    async fn until_ready(&mut self, line: &str) {
        let deadline = Instant::now() + PATIENCE;
        while let Err(error) = self.try_admin(line).await {
            let runs = self.servers.iter_mut().all(|server| server.has_ended().is_none());
            let log = || fs::read_to_string(self.file("log")).unwrap_or_default();
            assert!(runs && Instant::now() < deadline, "{line}: {error}\n{}", log());
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Returns the address that clients call.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the record's URL.
    #[must_use]
    pub fn url(&self) -> String {
        match self.kind {
            StoreKind::Etcd => format!("etcd://{}{KEY}", self.address),
            StoreKind::Kubernetes => "kubernetes://baton/baton-record".to_owned(),
        }
    }

    /// Returns the flags with which a member uses the record.
    #[must_use]
    pub fn flags(&self) -> Vec<String> {
        let credentials = match self.kind {
            StoreKind::Etcd => {
                "--raft.record.ca @/ca.pem --raft.record.cert @/baton.pem --raft.record.key @/baton.key"
            }
            StoreKind::Kubernetes => "--raft.record.kubeconfig @/kubeconfig",
        };
        self.words(&format!("--raft.record.url {} {credentials}", self.url()))
    }

    /// Applies the manifest, which creates an empty Lease if there is none. An etcd key needs no preparation.
    pub async fn provide_record(&self) {
        if self.kind == StoreKind::Kubernetes {
            fs::copy(Path::new(MANIFEST), self.file("manifest.yaml")).expect("the manifest is there");
            self.admin("apply --validate=false -f @/manifest.yaml").await;
        }
    }

    /// Deletes the Lease or the key.
    pub async fn delete_record(&self) {
        match self.kind {
            StoreKind::Etcd => self.admin(&format!("del {KEY}")).await,
            StoreKind::Kubernetes => self.admin("delete lease baton-record --wait=false").await,
        };
    }

    /// Copies etcd's data, as a snapshot of its volume does.
    pub async fn back_up(&self) {
        self.signal(Signal::STOP);
        let copied = Command::new("cp").args(self.words("-aT @/etcd @/etcd-backup")).status().await;
        self.signal(Signal::CONT);
        assert!(copied.is_ok_and(|status| status.success()), "etcd's data cannot be copied");
    }

    /// Kills a store of the kind `Etcd`, and starts it on the data of [`Self::back_up`].
    pub async fn restore(&mut self) {
        assert_eq!(self.kind, StoreKind::Etcd);
        self.servers.pop().expect("it was started").kill().await;
        fs::remove_dir_all(self.file("etcd")).expect("etcd has data");
        fs::rename(self.file("etcd-backup"), self.file("etcd")).expect("there is a backup");
        self.serve_etcd().await;
    }

    /// Sends a signal to the server that clients call.
    pub fn signal(&self, signal: Signal) {
        self.servers.last().expect("it was started").signal(signal);
    }
}
