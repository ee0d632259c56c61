//! A node that signs through `baton signer`, with real processes.

use std::path::Path;
use std::time::Duration;

use baton_messages::chain::{DaHeaderEnvelope, Header};
use baton_ports::key::{Key, Urgency};
use baton_ports::signer::files::{Overwrite, write_private};
use baton_signers::{Grpc, Limits, Provider, Settings};
use sim::process::{Child, PATIENCE, Site, free_ports, last_line, verify};

/// Starts a command, in which `@` stands for `root`.
fn spawn(root: &Path, command: &str) -> Child {
    let args: Vec<_> = command.split(' ').map(|word| word.replace('@', &root.to_string_lossy())).collect();
    Child::start(command, &args, &[], &root.join("log"))
}

async fn expect_exit(root: &Path, command: &str, code: i32) {
    let ended = spawn(root, command).ended(PATIENCE).await.and_then(|status| status.code());
    assert_eq!(ended, Some(code), "{command}: {}", last_line(&root.join("log")));
}

async fn serve(root: &Path, port: u16) -> Child {
    let (listen, metrics) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port + 1));
    let service =
        spawn(root, &format!("signer --home @/s --allow n1 --listen {listen} --metrics-listen {metrics}"));
    let (http, url) = (sim::process::http_client(), format!("http://{metrics}/health/ready"));
    let ready = async {
        while !http.get(&url).send().await.is_ok_and(|reply| reply.status().is_success()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(PATIENCE, ready).await.is_ok(), "{}", last_line(&root.join("log")));
    service
}

#[tokio::test]
async fn chain_and_guard_survive_a_kill_of_the_signer_service() {
    let directory = tempfile::tempdir().unwrap();
    let (root, port) = (directory.path(), free_ports(2));
    write_private(&root.join("pass"), b"a passphrase for tests\n", Overwrite::Refuse).unwrap();
    let init = "signer init --home @/s --chain_id chaos --signer.passphrase_file @/pass --insecure-fast-kdf";
    expect_exit(root, init, 0).await;
    expect_exit(root, "tls ca --out @/ca", 0).await;
    expect_exit(root, "tls node signer --address 127.0.0.1 --ca @/ca --out @/s/config/tls", 0).await;
    expect_exit(root, "tls node n1 --ca @/ca --out @/n1", 0).await;
    let service = serve(root, port).await;

    let [ca_file, cert_file, key_file] =
        ["n1/ca.pem", "n1/node.pem", "n1/node.key"].map(|name| root.join(name));
    let grpc = Grpc { address: format!("127.0.0.1:{port}"), ca_file, cert_file, key_file };
    let flags = [
        ["--node.block_time", "100ms"],
        ["--da.block_time", "300ms"],
        ["--signer.signer_type", "grpc"],
        ["--signer.grpc.address", &grpc.address],
        ["--signer.grpc.ca_file", grpc.ca_file.to_str().unwrap()],
        ["--signer.grpc.cert_file", grpc.cert_file.to_str().unwrap()],
        ["--signer.grpc.key_file", grpc.key_file.to_str().unwrap()],
    ];
    let site = Site::new(flags.as_flattened()).await;
    assert!(!site.home.signer().exists());
    let node = site.started().await;
    site.drain().await;
    let [envelopes, _] = site.on_da().await;
    let signed = DaHeaderEnvelope::decode(envelopes.last().unwrap()).unwrap().signed;

    service.kill().await;
    let height = site.height().await;
    site.until("a commit without the service", || async { site.height().await > height }).await;
    let service = serve(root, port).await;
    let settings = Settings { provider: Provider::Grpc(grpc), limits: Limits::default() };
    let key = baton_signers::open(&settings, baton_signers::public_key(&settings).unwrap()).unwrap();
    let sign = |header: &Header| key.begin_sign(header.encode().into(), Urgency::Header);
    let conflicting = Header { time: signed.header.time.next(), ..signed.header.clone() };
    assert!(sign(&conflicting).await.unwrap_err().0.contains("AlreadyExists"));
    assert_eq!(sign(&signed.header).await, Ok(signed.signature));
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let blocks = verify(&site).await.blocks;

    // Only `set-guard` replaces a lost guard, and only while the service is stopped.
    let set_guard = format!("signer set-guard --home @/s --height {blocks}");
    expect_exit(root, &format!("{set_guard} --yes"), 75).await;
    assert_eq!(service.terminate().await, Some(0));
    std::fs::remove_file(root.join("s/config/signer-service.guard")).unwrap();
    expect_exit(root, init, 78).await;
    expect_exit(root, &set_guard, 64).await;
    expect_exit(root, "signer --home @/s --listen 127.0.0.1:0", 64).await;
    expect_exit(root, "signer --home @/s --allow n1 --listen 127.0.0.1:0", 70).await;
    expect_exit(root, &format!("{set_guard} --yes"), 0).await;
    let _service = serve(root, port).await;
    assert!(sign(&conflicting).await.unwrap_err().0.contains("FailedPrecondition"));

    // A copied key needs a node's guard beside it, or a height.
    let copy = "signer init --home @/t --signer-from @/s --chain_id chaos --signer.passphrase_file @/pass";
    expect_exit(root, copy, 64).await;
    std::fs::copy(site.home.guard(), root.join("s/config/guard")).unwrap();
    expect_exit(root, copy, 0).await;
    expect_exit(root, "signer guard --home @/t", 0).await;
    let guarded = baton_runtime::keys::show_guard(&site.home).unwrap().hash.unwrap();
    assert!(last_line(&root.join("log")).ends_with(&guarded));
}

#[tokio::test]
async fn commands_refuse_the_service_of_another_chain() {
    let directory = tempfile::tempdir().unwrap();
    let (root, port) = (directory.path(), free_ports(3));
    write_private(&root.join("pass"), b"a passphrase for tests\n", Overwrite::Refuse).unwrap();
    let key = "--signer.passphrase_file @/pass --insecure-fast-kdf";
    expect_exit(root, &format!("signer init --home @/s --chain_id theirs {key}"), 0).await;
    expect_exit(root, "tls ca --out @/ca", 0).await;
    expect_exit(root, "tls node signer --address 127.0.0.1 --ca @/ca --out @/s/config/tls", 0).await;
    expect_exit(root, "tls node n1 --ca @/ca --out @/n1", 0).await;
    let _service = serve(root, port).await;
    let grpc = format!(
        "--signer.signer_type grpc --signer.grpc.address 127.0.0.1:{port} --signer.grpc.ca_file @/n1/ca.pem \
         --signer.grpc.cert_file @/n1/node.pem --signer.grpc.key_file @/n1/node.key"
    );
    let init = format!("init --da.address http://127.0.0.1:{} --da.namespace n", port + 2);
    expect_exit(root, &format!("{init} --home @/a --chain_id ours {key}"), 0).await;
    expect_exit(root, &format!("keys add --home @/a {grpc}"), 75).await;
    assert!(last_line(&root.join("log")).contains("theirs"));
    expect_exit(root, &format!("{init} --home @/b --chain_id ours {grpc}"), 75).await;

    expect_exit(root, &format!("{init} --home @/c --chain_id theirs {grpc}"), 0).await;
    let (genesis, read) =
        (root.join("c/config/genesis.json"), |path: &Path| std::fs::read_to_string(path).unwrap());
    std::fs::write(&genesis, read(&genesis).replace("theirs", "ours")).unwrap();
    expect_exit(root, "doctor --home @/c", 78).await;
    assert!(
        read(&root.join("log"))
            .lines()
            .any(|line| line.starts_with("FAIL  signer") && line.contains("theirs"))
    );
}
