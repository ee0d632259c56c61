//! Three members get certificates and tokens from Vault Agents that run `contrib/vault-agent.hcl`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::sleep;

use super::*;

const AGENT: &str = include_str!("../../../../contrib/vault-agent.hcl");

struct Site {
    members: Members,
    _agents: Vec<Child>,
    vault: Vault,
    directory: TempDir,
}

/// Starts the agent of a member, and waits for its first certificate.
async fn start_agent(vault: &Vault, place: &Path, name: &str, port: u16, lifetime: u64) -> Child {
    let role = json!({ "allowed_domains": name, "allow_bare_domains": true, "key_type": "ec", "ttl": lifetime, "no_store": true });
    vault.write(&format!("pki/roles/{name}"), &role);
    let policy = format!(r#"path "pki/issue/{name}" {{ capabilities = ["update"] }}"#);
    vault.write(&format!("sys/policies/acl/{name}"), &json!({ "policy": policy }));
    let login = json!({ "role_id": name, "token_policies": ["baton", name], "token_period": lifetime });
    vault.write(&format!("auth/approle/role/{name}"), &login);
    let secret = vault.write(&format!("auth/approle/role/{name}/secret-id"), &json!({}));
    fs::create_dir(place).expect("a new directory");
    write_secret(&place.join("role-id"), name);
    write_secret(&place.join("secret-id"), secret["data"]["secret_id"].as_str().expect("a secret"));
    write_secret(&place.join("agent.hcl"), &AGENT.replace(":8100", &format!(":{port}")));
    let (shown, program) = (place.display(), std::env::var("BATON_VAULT").expect("Vault runs"));
    let line = format!(
        "-i -C {shown} HOME={shown} VAULT_ADDR={} NODE={name} NODE_IP=127.0.0.1 {program} agent -config agent.hcl",
        vault.address()
    );
    let args = Vec::from_iter(line.split(' ').map(str::to_owned));
    let (agent, began) = (Child::of(Path::new("env"), "agent", &args, &[], &place.join("log")), now());
    while !place.join("node.pem").exists() {
        assert!(now() < began + 60, "{:?}", fs::read_to_string(place.join("log")));
        sleep(Duration::from_millis(100)).await;
    }
    agent
}

/// Starts a cluster whose certificates and tokens last for `lifetime` seconds.
async fn start(vault: Vault, lifetime: u64) -> Site {
    let (directory, port) = (tempfile::tempdir().expect("a directory"), free_ports(3));
    let path = |name: &str| directory.path().join(name);
    vault.create_key("k");
    vault.write("sys/mounts/pki", &json!({ "type": "pki" }));
    vault.write("sys/auth/approle", &json!({ "type": "approle" }));
    let root =
        vault.write("pki/root/generate/internal", &json!({ "common_name": "baton", "key_type": "ec" }));
    write_secret(&path("ca.pem"), root["data"]["certificate"].as_str().expect("a certificate"));
    let mut agents = vec![];
    for (name, port) in ["n0", "n1", "n2"].into_iter().zip(port..) {
        agents.push(start_agent(&vault, &path(name), name, port, lifetime).await);
    }
    let agent = |port| format!("--signer.vault.address=http://127.0.0.1:{port}");
    let signer =
        ["--signer.signer_type=vault", "--signer.vault.key=k", "--signer.data_key_from=1", &agent(port)];
    let mut members = Members::new(wish(3, &signer)).await;
    for (number, port) in (0..3).zip(port..) {
        let own = format!("n{number}/node.pem");
        let [ca, cert, key] = [("ca", "ca.pem"), ("cert", &*own), ("key", &*own)]
            .map(|(flag, file)| format!("--raft.tls.{flag}={}", path(file).display()));
        members.set_flags(number, &[&ca, &cert, &key, &agent(port)]);
    }
    members.start_all().await;
    Site { members, _agents: agents, vault, directory }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_outlives_the_certificates_from_vault() {
    let Some(vault) = Vault::start() else {
        return sim::skip(
            "a_cluster_outlives_the_certificates_from_vault",
            "vault",
            "BATON_VAULT is not set",
        );
    };
    let mut site = start(vault, 20).await;
    let (audit, first) = (site.directory.path().join("audit"), site.members.height().await);
    site.vault.write("sys/audit/file", &json!({ "type": "file", "options": { "file_path": audit } }));
    sleep(Duration::from_secs(21)).await;
    // A request has two lines, and a block two signatures. Probes in every second would add 42.
    let signed = fs::read_to_string(audit).unwrap().matches(r#""path":"transit/sign/k""#).count() as u64 / 2;
    let blocks = site.members.height().await - first;
    println!("{signed} signatures for {blocks} blocks");
    assert!((1..2 * blocks + 25).contains(&signed));
    fail_over(&mut site.members).await;
    until_spare(&site.members, 1).await;
}

/// Returns member, kind, severity and seconds left of the alerts for credentials.
async fn alerts(port: u16) -> Vec<([String; 3], f64)> {
    let reply = sim::process::http_get(format!("http://127.0.0.1:{port}/api/v1/alerts")).await;
    let reply: Value = reply.expect("Prometheus runs").json().await.expect("JSON");
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let all = reply["data"]["alerts"].as_array().expect("a list").iter();
    let firing =
        all.filter(|alert| alert["labels"]["alertname"] == "BatonDeadline" && alert["state"] == "firing");
    let firing = firing.filter(|alert| alert["labels"]["kind"] != "space");
    let labels = |alert: &Value| ["instance", "kind", "severity"].map(|name| text(&alert["labels"][name]));
    firing.map(|alert| (labels(alert), text(&alert["value"]).parse().expect("seconds"))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes 20 minutes, and needs Vault and Prometheus"]
async fn prometheus_alerts_only_once_renewal_stops() {
    let (mut site, port) = (start(Vault::start().expect("BATON_VAULT is set"), 600).await, free_ports(1));
    let path = |name: &str| site.directory.path().join(name);
    let targets = [0, 1, 2].map(|number| site.members.rpc_url(number).replace("http://", ""));
    let config = json!({
        "global": { "scrape_interval": "5s", "evaluation_interval": "5s" },
        "rule_files": [concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/alerts.yml")],
        "scrape_configs": [{ "job_name": "baton", "static_configs": [{ "targets": targets }] }],
    });
    write_secret(&path("prometheus.yml"), &format!("{config:#}"));
    let args = [
        format!("--config.file={}", path("prometheus.yml").display()),
        format!("--storage.tsdb.path={}", path("series").display()),
        format!("--web.listen-address=127.0.0.1:{port}"),
    ];
    let _prometheus = Child::of(Path::new("prometheus"), "prometheus", &args, &[], &path("log"));
    sleep(Duration::from_secs(30)).await;
    for _ in 0..116 {
        sleep(Duration::from_secs(5)).await;
        assert_eq!(alerts(port).await, []);
    }
    fail_over(&mut site.members).await;

    let deny = r#"path "auth/token/renew-self" { capabilities = ["deny"] }"#;
    for name in ["n0", "n1", "n2"] {
        site.vault.write(&format!("sys/policies/acl/{name}"), &json!({ "policy": deny }));
        site.vault.write(
            &format!("auth/approle/role/{name}/role-id"),
            &json!({ "role_id": format!("not-{name}") }),
        );
    }
    // Three members, with a certificate and a token each, at two severities.
    let (mut seen, stopped) = (BTreeSet::new(), now());
    while seen.len() < 12 {
        assert!(now() < stopped + 600, "{seen:?}");
        for (labels, left) in alerts(port).await {
            if seen.insert(labels.clone()) {
                println!("{labels:?} with {left} s left");
                assert!(left > 20.0);
            }
        }
        sleep(Duration::from_secs(2)).await;
    }
}
