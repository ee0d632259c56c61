//! Backs up a single node, damages the backup, and restores it without a peer.

use std::os::unix::fs::PermissionsExt;

use super::*;

fn mode(path: &Path) -> u32 {
    path.metadata().expect("the file exists").permissions().mode() & 0o777
}

pub(super) fn copy(from: &Path, to: &Path) {
    assert!(std::process::Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_finds_each_kind_of_damage() {
    let (site, directory) = (Site::new(&FAST).await, tempfile::tempdir().expect("a temporary directory"));
    site.generate(20, 2, 0).await;
    let (home, backup) = (site.home.root(), directory.path().join("new/backup"));
    // An interrupted backup has left its checkpoint.
    fs::create_dir(site.home.checkpoint()).expect("a directory");
    run_in(home, 0, &["backup", "create", show(&backup), "--with-key"]).await.reports("up to block 20");
    run_in(home, 64, &["backup", "create", show(&backup)]).await.reports("not empty");
    assert_eq!((mode(&backup), mode(&backup.join("config/signer.json"))), (0o700, 0o600));
    assert_eq!(fs::read_dir(directory.path().join("new")).expect("a directory").count(), 1);
    run(0, &["backup", "verify", show(&backup)]).await.reports("passphrase");

    let files = fs::read_dir(backup.join("store"))
        .expect("a directory")
        .map(|file| file.expect("a file").file_name());
    let table = files
        .map(|name| format!("store/{}", name.display()))
        .find(|name| name.ends_with(".sst"))
        .expect("a table");
    type Damage = fn(Vec<u8>) -> Option<Vec<u8>>;
    let cases: [(&str, Damage, &str); 7] = [
        (&table, |bytes| Some(bytes[..bytes.len() - 1].to_vec()), "is truncated"),
        (&table, |bytes| Some([&[!bytes[0]], &bytes[1..]].concat()), "was altered"),
        ("config/guard", |_| None, "config/guard is missing"),
        ("store/999999.log", |_| Some(vec![1]), "not in the manifest"),
        ("manifest.json", |_| None, "unfinished"),
        ("manifest.json", |bytes| Some(bytes[..200].to_vec()), "manifest is damaged"),
        // Only opening the store shows this one.
        (
            "manifest.json",
            |bytes| Some(String::from_utf8_lossy(&bytes).replace("\"height\": 20", "\"height\": 21").into()),
            "the store has",
        ),
    ];
    for (number, (name, damage, words)) in cases.into_iter().enumerate() {
        let (damaged, new_home) = (directory.path().join(number.to_string()), directory.path().join("home"));
        copy(&backup, &damaged);
        let path = damaged.join(name);
        damage(fs::read(&path).unwrap_or_default())
            .map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes))
            .expect("the copy can be changed");
        run(70, &["backup", "verify", show(&damaged)]).await.reports(words);
        run_in(&new_home, 70, &["backup", "restore", show(&damaged), "--others-are-gone"]).await;
        assert!(!new_home.exists());
    }

    // A store that is copied out of a backup by hand does not start.
    fs::remove_dir_all(site.home.store()).expect("there is a store");
    copy(&backup.join("store"), &site.home.store());
    run_in(home, 78, &["start"]).await.reports("baton backup restore");

    // A backup that fails leaves nothing behind.
    fs::remove_file(site.home.signer()).expect("there is a key");
    run_in(home, 1, &["backup", "create", show(&backup.with_file_name("second")), "--with-key"])
        .await
        .reports("signer.json");
    assert_eq!(fs::read_dir(directory.path().join("new")).expect("a directory").count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_node_signs_no_height_that_da_has() {
    let (site, directory) = (Site::new(&FAST).await, tempfile::tempdir().expect("a temporary directory"));
    let [backup, keys, home] = ["backup", "keys", "home"].map(|name| directory.path().join(name));
    let node = site.started().await;
    assert_eq!(site.post("before=1", "executed").await.0, 200);
    run_in(site.home.root(), 0, &["backup", "create", show(&backup)]).await.reports("--with-key");
    assert!(!backup.join("config/signer.json").exists() && !backup.join("config/node_key.json").exists());
    assert_eq!(site.post("after=1", "executed").await.0, 200);
    let tip = run_out(&site).await;
    node.kill().await;
    copy(&site.home.root().join("config"), &keys);

    let restore = ["backup", "restore", show(&backup), "--signer-from", show(&keys), "--others-are-gone"];
    run_in(site.home.root(), 64, &restore).await.reports("overwrites nothing");
    run_in(&home, 64, &restore[..3]).await.reports("--signer-from");
    run_in(&home, 64, &restore[..5]).await.reports("--others-are-gone");
    assert!(!home.exists());
    run_in(&home, 0, &restore).await.reports("baton import");
    assert_eq!((mode(&home), mode(&home.join("config/signer.json"))), (0o700, 0o600));
    assert!(
        run_in(&home, 0, &["keys", "guard"]).await.out.contains(&format!("height {tip},")),
        "the newer guard is kept"
    );
    let height = run_in(&home, 0, &["store", "inspect"]).await.json()["tip"]["height"].to_string();

    // Neither a setting nor a command makes the node continue from the backup's block.
    run_in(&home, 78, &["start", "--node.catchup_timeout=0s"]).await.reports("node.catchup_timeout");
    run_in(&home, 78, &["import", "--finish", "--unreachable-ok", "--at", &height]).await.reports("DA");

    let node = start(&home, &site.log());
    site.until("the blocks on DA", || site.kv_has("after")).await;
    site.until("the last block", || async { site.height().await == tip }).await;
    assert_eq!(node.terminate().await, Some(0));
    run_in(&home, 0, &["import", "--finish", "--unreachable-ok", "--at", &tip.to_string()]).await;
    let _node = start(&home, &site.log());
    site.until("new blocks", || async { site.height().await > tip }).await;
    site.drain().await;
    assert!(site.kv_has("before").await);
}
