//! Backups through the control API, and the restore of a member that had it.

use baton_web::control::download::{PART_BYTES, PATH};
use serde_json::json;
use sim::process::Child;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_remote_backup_restores_to_a_home_that_starts() {
    let mut site = Site::local(1, &["--da.auth_token=t0ken"]).await;
    // White space makes the file longer than one part.
    let (home, padding) = (site.members.home(0).clone(), usize::try_from(PART_BYTES).unwrap());
    site.members.start_all().await;
    site.members.reach(2).await;
    fs::write(home.import_record(), " ".repeat(padding) + "{}").unwrap();
    let (url, [large, backup, restored]) =
        (site.url(0), ["large", "backup", "restored"].map(|name| show(&site.path(name))));
    // A plan's `env` has several URLs.
    expect(site.remote("admin", &[0, 0], &["backup", "create", &large]).await, 0, "backed up");
    assert!(
        fs::read(site.path("large/config/import.json")).unwrap() == fs::read(home.import_record()).unwrap()
    );
    fs::remove_file(home.import_record()).unwrap();

    let create = ["backup", "create", &backup, "--remote", &url, "--with-key"];
    expect(site.remote("admin", &[], &create).await, 64, "never a private key");
    expect(site.remote("operator", &[], &create[..5]).await, 64, "requires admin");
    let post = |role: &str, body: Value| site.client(role).post(format!("{url}{PATH}")).json(&body).send();
    let listing: Value = post("admin", json!("begin")).await.unwrap().json().await.unwrap();
    let read = |file: usize| json!({"read": {"id": listing["id"], "file": file, "offset": 0}});
    assert_eq!(post("operator", read(0)).await.unwrap().status(), 403);
    assert_eq!(post("admin", read(9_999)).await.unwrap().status(), 400);
    expect(site.remote("admin", &[], &create[..5]).await, 75, "another backup");
    post("admin", json!({"end": {"id": listing["id"]}})).await.unwrap();
    expect(site.remote("admin", &[], &create[..5]).await, 0, "not included: da.auth_token");
    assert!(!home.checkpoint().exists() && !site.path("backup/config/signer.json").exists());
    assert!(!fs::read_to_string(site.path("backup/config/evnode.yaml")).unwrap().contains("t0ken"));

    site.members.kill(0).await;
    let (verify, disabled) = (["backup", "verify", &backup], "turns the control API off");
    let (code, text) = site.remote("admin", &[], &verify).await;
    assert!(code == Some(0) && !text.contains(disabled), "{text}");
    fs::remove_file(site.path("access")).unwrap();
    expect(site.remote("admin", &[], &verify).await, 0, disabled);
    let keys = show(home.root());
    let restore =
        ["backup", "restore", &backup, "--home", &restored, "--signer-from", &keys, "--others-are-gone"];
    expect(site.remote("admin", &[], &restore).await, 0, disabled);
    let _node = Child::start(
        "restored",
        &["start", "--home", &restored].map(str::to_owned),
        &[],
        &site.members.log(0),
    );
    let status = ["cluster", "status", "--home", &restored];
    let runs = || async { site.remote("admin", &[], &status).await.1.contains("restoring the chain") };
    site.members.until("the restored node", runs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_remote_backup_sends_no_credential_of_an_added_key() {
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    site.members.reach(2).await;
    let key = site.members.home(0).signer_directory().join("keys").join("ab".repeat(32));
    fs::create_dir_all(&key).unwrap();
    fs::write(key.join("signer.pub"), "").unwrap();
    let locate = |user: &str| {
        let settings =
            format!("signer:\n  signer_type: vault\n  vault:\n    address: https://{user}127.0.0.1\n");
        fs::write(key.join("signer.yaml"), settings).unwrap();
    };
    let (url, backup) = (site.url(0), show(&site.path("backup")));
    locate("baton:s3cret@");
    let (code, text) = site.remote("admin", &[], &["backup", "create", &backup, "--remote", &url]).await;
    assert!(code != Some(0) && text.contains("signer.vault.address in config/keys/"), "{code:?}: {text}");
    assert!(!text.contains("s3cret") && !site.path("backup/config").exists(), "{text}");

    locate("");
    let listing =
        site.client("admin").post(format!("{url}{PATH}")).json(&json!("begin")).send().await.unwrap();
    assert!(listing.text().await.unwrap().contains("signer.yaml"), "a location without a credential is sent");
}
