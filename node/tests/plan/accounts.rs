//! The members' Celestia accounts in a plan, on its hosts, and in their backups.

use super::{HEAD, HOSTS, Site};

const SIGNER: &str = "da.tx_signer: { enabled: true, grpc_address: 'DA_NODE', grpc_auth_token: secret }\n";

fn plan() -> String {
    format!("{HEAD}{SIGNER}{HOSTS}  f: {{ address: 10.0.0.9, role: full }}\n")
}

/// Runs a script, and returns its stdout and stderr.
#[track_caller]
fn sh(site: &Site, script: &str) -> String {
    let output = site.run("sh", &["-c", &format!("umask 077; ({script}) 2>&1; echo $?")]).unwrap();
    let (output, code) = output.trim().rsplit_once('\n').unwrap_or(("", output.trim()));
    assert_eq!(code, "0", "{script}: {output}");
    output.to_owned()
}

#[track_caller]
fn address(site: &Site, home: &str) -> String {
    sh(site, &format!("baton da account show --home {home}"))
}

#[test]
fn each_member_gets_only_its_own_account() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    site.plan(&plan()).unwrap();
    let files = site.files("out/hosts");
    let accounts: Vec<_> = files.keys().filter(|name| name.contains("/keys/")).collect();
    assert_eq!(accounts, ["out/hosts/a/home/keys/celestia.json", "out/hosts/b/home/keys/celestia.json"]);
    let [first, second] = ["a", "b"].map(|host| address(&site, &format!("out/hosts/{host}/home")));
    assert_ne!(first, second);
    let tokens = ["a", "w", "f"]
        .map(|host| site.setting(&format!("out/hosts/{host}/home"), "da.tx_signer.grpc_auth_token"));
    assert_eq!(tokens, ["secret", "", ""]);
    let shown = sh(&site, "baton cluster plan out.yaml");
    assert!(shown.contains(&format!("b posts from {second}, which needs TIA")), "{shown}");
    assert!(site.files("out/hosts") == files);

    site.refuses(&format!("{}da.tx_signer.key_name: other\n", plan()), &["key_name", "sets this key itself"]);
    sh(&site, "cp out/chain/keys/a.json out/chain/keys/b.json");
    site.refuses(&plan(), &["the account of another host", &first]);
}

#[test]
fn a_successor_gets_a_new_account_and_the_old_one_stays() {
    let site = Site::planned(&plan());
    let old = address(&site, "out/hosts/b/home");
    site.write(&plan().replace("  b:", "  c:"));
    let shown = sh(&site, "baton cluster plan out.yaml --insecure-fast-kdf");
    assert!(shown.contains(&format!("revoke the fee grant of b's Celestia account {old}")), "{shown}");
    assert_ne!(address(&site, "out/hosts/c/home"), old);
    assert_eq!(address(&site, "out/chain --da.tx_signer.key_name b"), old);
}

#[test]
fn a_theft_names_the_grant_before_any_host_is_reached() {
    let site = Site::planned(&plan());
    let stolen = address(&site, "out/hosts/b/home");
    let shown = site.operate("rotate", "--stolen b --keep-key --timeout 1s");
    assert!(
        shown.contains(&format!("NOW: revoke the fee grant of b's Celestia account {stolen}")),
        "{shown}"
    );
    assert!(!shown.contains(&address(&site, "out/hosts/a/home")), "{shown}");
}

#[test]
fn a_host_keeps_its_account_through_a_new_passphrase() {
    let site = Site::planned(&plan());
    site.install("a", "a", &[]).unwrap();
    let export = "baton da account export --home a --signer.passphrase_file out/hosts/a/passphrase";
    let key = sh(&site, export);
    sh(&site, "cp -Rp out/chain old");
    // The second run finds one of the two accounts encrypted anew.
    for _ in 0..2 {
        sh(
            &site,
            "echo new >out/chain/passphrase.next && cp old/passphrase out/chain && cp old/keys/a.json out/chain/keys",
        );
        site.plan(&plan()).unwrap();
    }
    site.install("a", "a", &[]).unwrap();
    assert_eq!(sh(&site, export), key);

    sh(&site, "rm out/chain/keys/a.json");
    site.plan(&plan()).unwrap();
    let refusal = site.install("a", "a", &[]).unwrap_err();
    assert!(refusal.contains("another Celestia account"), "{refusal}");
    assert_eq!(sh(&site, export), key);
}

#[test]
fn a_restore_takes_the_account_from_the_backup_or_the_plan() {
    let site = Site::planned(&plan());
    site.install("a", "a", &[]).unwrap();
    let account = address(&site, "a");
    sh(&site, "baton backup create with --with-key --home a && baton backup verify with");
    let shown = sh(&site, "baton backup create without --home a && baton backup verify without");
    assert!(shown.contains("not included: the Celestia account"), "{shown}");
    assert!(!site.path("without/config/da-account.json").exists());

    let restore = "baton backup restore --others-are-gone --signer.passphrase_file out/chain/passphrase";
    sh(&site, &format!("{restore} with --home first"));
    sh(&site, &format!("{restore} without --home second --signer-from a/config"));
    site.install("a", "third", &["--restore", "without", "--others-are-gone"]).unwrap();
    for home in ["first", "second", "third"] {
        assert_eq!(address(&site, home), account);
        assert_eq!(site.setting(home, "da.tx_signer.enabled"), "true");
        sh(&site, &format!("baton config check --home {home}"));
    }
    let shown = sh(&site, &format!("{restore} without --home fourth --signer-from out/chain"));
    assert!(shown.contains("needs a Celestia account"), "{shown}");
}
