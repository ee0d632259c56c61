//! Tests the control API of real nodes, with `baton --remote`, an HTTP client, `curl` and `grpcurl`.

mod access;
mod backup;
mod blue_green;
mod clients;
mod cluster;
mod key_proof;
mod roster;
mod trust_root;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node};
use reqwest::{Certificate, Client, Identity};
use serde_json::Value;
use sim::process::{Members, PATIENCE, Wish, baton, free_ports};
use tempfile::TempDir;
use tokio::process::Command;

const EVNODE: &str = "evnode.admin.v1.ControlService";
const ADMIN: &str = "baton.admin.v1.AdminService";

/// The clients that every site has. Each one's name is its role.
const ROLES: [&str; 4] = ["viewer", "operator", "admin", "break-glass"];

/// Timeouts so long that only a hand-off or a killed leader changes the term.
const STEADY: [&str; 8] = [
    "--raft.heartbeat_interval",
    "100ms",
    "--raft.election_timeout_min",
    "15s",
    "--raft.election_timeout_max",
    "20s",
    "--evnode.node.block_time",
    "250ms",
];

/// Members with the control API, and the files of its clients.
struct Site {
    members: Members,
    directory: TempDir,
    authority: Pair,
    addresses: Vec<SocketAddr>,
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_secs()
}

fn valid() -> Validity {
    Validity::days(now(), 1)
}

fn show(path: &Path) -> String {
    path.display().to_string()
}

impl Site {
    /// Prepares `count` members on the loopback address, without starting them.
    async fn local(count: usize, flags: &[&str]) -> Self {
        Self::new(Wish::of(count, &[&STEADY, flags].concat()), |_| Ipv4Addr::LOCALHOST).await
    }

    async fn new(wish: Wish, host: impl Fn(usize) -> Ipv4Addr) -> Self {
        let members = Members::new(wish).await;
        let addresses = (0..members.count()).map(|number| (host(number), free_ports(1)).into()).collect();
        let (directory, authority) =
            (tempfile::tempdir().expect("a directory"), make_authority(valid()).expect("a CA"));
        let mut site = Self { members, directory, authority, addresses };
        for role in ROLES {
            site.save(role, &make_client(&site.authority, role, valid()).expect("a certificate"));
        }
        site.set_access("");
        for number in 0..site.members.count() {
            let name = site.members.name(number).to_owned();
            site.save(
                &name,
                &make_node(&site.authority, &name, &[host(number).to_string()], valid())
                    .expect("a certificate"),
            );
            let file = |file: &str| show(&site.path(&name).join(file));
            let flags = [
                format!("--control.address={}", site.addresses[number]),
                format!("--control.access={}", show(&site.path("access"))),
                format!("--control.tls.ca={}", file("ca.pem")),
                format!("--control.tls.cert={}", file("client.pem")),
                format!("--control.tls.key={}", file("client.key")),
            ];
            site.members.set_flags(number, &flags.each_ref().map(String::as_str));
        }
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes a directory for `--remote-tls`.
    fn save(&self, name: &str, pair: &Pair) {
        let directory = self.path(name);
        fs::create_dir_all(&directory).expect("a directory");
        for (file, text) in
            [("ca.pem", &self.authority.cert), ("client.pem", &pair.cert), ("client.key", &*pair.key)]
        {
            fs::write(directory.join(file), text).expect("a file");
            fs::set_permissions(directory.join(file), fs::Permissions::from_mode(0o600)).expect("a mode");
        }
    }

    /// Writes the access file: the clients in `ROLES`, followed by `more`.
    fn set_access(&self, more: &str) {
        let lines = ROLES.map(|role| format!("{role} {role}\n")).concat();
        fs::write(self.path("access"), lines + more).expect("a file");
    }

    fn url(&self, number: usize) -> String {
        format!("https://{}", self.addresses[number])
    }

    /// Returns an HTTP client with a certificate. It keeps its connections open.
    fn client(&self, name: &str) -> Client {
        let read = |file: &str| fs::read(self.path(name).join(file)).expect("a file");
        let identity =
            Identity::from_pem(&[read("client.pem"), read("client.key")].concat()).expect("an identity");
        self.anonymous().identity(identity).build().expect("a client")
    }

    fn anonymous(&self) -> reqwest::ClientBuilder {
        let authority = Certificate::from_pem(self.authority.cert.as_bytes()).expect("a certificate");
        let builder = baton_ports::http::bare();
        builder.tls_certs_only([authority]).no_proxy().timeout(PATIENCE)
    }

    /// Calls a method in Connect's JSON. Returns the response, or the error with its `code`.
    async fn call(
        &self,
        client: &Client,
        number: usize,
        (service, method): (&str, &str),
        request: Value,
    ) -> Value {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        loop {
            let post = client.post(format!("{}/{service}/{method}", self.url(number))).json(&request);
            let response: Value = post.send().await.expect("a response").json().await.expect("JSON");
            // A busy machine can delay the node's internal replies.
            if response["code"] != "unavailable" || tokio::time::Instant::now() > deadline {
                return response;
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    }

    /// Returns a member's height, however slowly the member replies.
    async fn height(&self, number: usize) -> u64 {
        self.members.complete_status(number).await["tip"]["height"].as_u64().expect("a height")
    }

    /// Runs `baton` against these members, named in the environment. Returns the exit code and the output.
    async fn remote(&self, name: &str, numbers: &[usize], words: &[&str]) -> (Option<i32>, String) {
        let urls: Vec<_> = numbers.iter().map(|number| self.url(*number)).collect();
        let mut command = Command::new(baton());
        output(
            command.args(words).env("BATON_REMOTE", urls.join(",")).env("BATON_REMOTE_TLS", self.path(name)),
        )
        .await
    }

    /// Returns a member's audit events of one kind.
    fn events(&self, number: usize, kind: &str) -> Vec<Value> {
        let text = fs::read_to_string(self.members.home(number).events()).expect("the audit events");
        let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        events.filter(|event| event["event"] == kind).collect()
    }

    async fn forced_commands(&self, number: usize) -> String {
        let (_, metrics) = self.members.answer(number, "/metrics").await.expect("metrics");
        let line =
            metrics.lines().find(|line| line.starts_with("evnode_admin_forced_total")).expect("the metric");
        line.rsplit(' ').next().expect("a value").to_owned()
    }
}

async fn output(command: &mut Command) -> (Option<i32>, String) {
    let output = tokio::time::timeout(4 * PATIENCE, command.kill_on_drop(true).output()).await;
    let output = output.expect("the command ends").expect("the program runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[track_caller]
fn expect((code, text): (Option<i32>, String), wanted: i32, part: &str) {
    assert!(
        code == Some(wanted) && text.contains(part),
        "wanted {wanted} and {part:?}, got {code:?}: {text}"
    );
}
