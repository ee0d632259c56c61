//! Tests of a plan before its launch.

use std::fs;

use super::Site;

const OWNER: &str = "0x52908400098527886E0F7030069857D2E4169EE7";

/// Runs `baton cluster new` with these words, and returns its output.
fn write_plan(site: &Site, words: &str) -> String {
    let da = site.1.local_addr().unwrap();
    site.run("sh", &["-c", &format!("baton cluster new --da http://{da} -o out.yaml {words} 2>&1 || true")])
        .unwrap()
}

fn drafted() -> (Site, String) {
    let site = Site::new();
    let shown = write_plan(&site, &format!("--owner {OWNER} --ssh-user ubuntu 10.0.0.1 10.0.0.2 fd00::3"));
    assert!(shown.contains("baton cluster plan out.yaml"), "{shown}");
    let plan = fs::read_to_string(site.path("out.yaml")).unwrap();
    site.plan(&plan).unwrap();
    (site, plan)
}

#[test]
fn a_new_plan_reaches_its_hosts_by_address() {
    let (site, _) = drafted();
    assert_eq!(site.setting("out/hosts/node3/home", "engine.kind"), "evm");
    let script = "mkdir fake; echo 'echo \"$@\" >asked; exit 1' >fake/ssh; chmod +x fake/ssh
                  PATH=$PWD/fake:$PATH sh out/host.sh node2 state 2>&1; cat asked";
    assert!(site.run("sh", &["-c", script]).unwrap().contains(" ubuntu@10.0.0.2 "));
    assert!(write_plan(&site, &format!("--owner {OWNER} a b c")).contains("out.yaml exists"));
}

#[test]
fn the_commented_credentials_reach_the_hosts() {
    let site = Site::new();
    write_plan(&site, &format!("--owner {OWNER} --archive s3://bucket/chain 10.0.0.1 10.0.0.2 10.0.0.3"));
    let mut plan = fs::read_to_string(site.path("out.yaml")).unwrap();
    let keys = ["auth_token", "archive.region", "archive.access_key_id", "archive.secret_access_key"];
    for key in keys {
        plan = plan.replace(&format!("# {key}:"), &format!("{key}:"));
    }
    site.plan(&plan).unwrap();
    let settings = fs::read_to_string(site.path("out/hosts/node2/home/config/evnode.yaml")).unwrap();
    let settings: serde_json::Value = serde_yaml_ng::from_str(&settings).unwrap();
    assert_eq!(settings["da"]["auth_token"], "TOKEN");
    let archive = ["region", "access_key_id", "secret_access_key"].map(|key| &settings["archive"][key]);
    assert_eq!(archive, ["eu-west-1", "ID", "KEY"]);
}

#[test]
fn wrong_arguments_leave_no_plan() {
    let site = Site::new();
    for (words, expected) in [
        (format!("--owner {OWNER} a b"), "three to seven"),
        ("--owner 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266 a b c".to_owned(), "key is public"),
        (format!("--owner {OWNER} a b b"), "has the address of"),
        (format!("--owner {OWNER} root@a b c"), "without a user"),
        (format!("--owner {} a b c", OWNER.replacen('E', "e", 1)), "checksum"),
        (format!("--owner {OWNER} --ssh-user 'a: b' a b c"), "ssh_user"),
        ("a b c".to_owned(), "--owner"),
        (format!("--owner {} a b c", "a1".repeat(32)), "must be an address"),
        (format!("--owner {OWNER},{OWNER} a b c"), "listed twice"),
        (format!("--owner {OWNER} --threshold 2 a b c"), "from 1 to 1"),
        (format!("--owner {OWNER} --supply 0 a b c"), "or `bridge`"),
    ] {
        let shown = write_plan(&site, &words);
        assert!(shown.contains(expected) && !site.path("out.yaml").exists(), "{words}: {shown}");
        assert!(!shown.contains("a1a1"), "a private key is repeated: {shown}");
    }
}

#[test]
fn a_terminal_is_asked_for_what_a_launch_fixes() {
    let (site, other) = (Site::new(), format!("0x{}", "12".repeat(20)));
    let answers = format!("{OWNER} {other}\n3\n\nbridge\nallow\nyes\n");
    fs::write(site.path("answers"), answers).unwrap();
    let command = "baton cluster new --da http://127.0.0.1:1 10.0.0.1 10.0.0.2 10.0.0.3";
    let shown = site.run("sh", &["-c", &format!("script -qec '{command}' /dev/null <answers")]).unwrap();
    assert!(shown.contains("from 1 to 2") && shown.contains("npm pack"), "{shown}");
    let plan = fs::read_to_string(site.path("cluster.yaml")).unwrap();
    let fund = format!("fund: [\"{OWNER}=1\", \"{other}=1\"]");
    for line in
        ["safe_threshold: 2", &fund, "mint_admin: safe", "sender_list: allow", "forced_inclusion_namespace"]
    {
        assert!(plan.contains(&format!("\n  {line}")), "{line}: {plan}");
    }
}

#[test]
fn a_draft_shows_its_powers_and_who_bypasses_the_safe() {
    let (site, plan) = drafted();
    let show = |plan: &str| {
        site.write(plan);
        let shown = site.run("sh", &["-c", "baton cluster plan out.yaml --insecure-fast-kdf 2>&1"]).unwrap();
        shown.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let shown = show(&plan);
    for row in
        ["coins at the start 1000000 ", &format!("replace the sequencer key {OWNER}"), "mint coins nobody"]
    {
        assert!(shown.contains(row) && !shown.contains("without"), "{row}: {shown}");
    }
    assert!(site.operate("launch", "--dry-run").contains("who can:"));
    assert!(
        show(&plan.replace("# mint_admin", "mint_admin")).contains("1000000 coins exist without collateral")
    );
    site.refuses(&plan.replace("fund: [", "fund: [safe=5, "), &["`safe` needs chain.safe_owners"]);

    // Safe's code is not in the repository, so the genesis only names one.
    site.plan(&plan).unwrap();
    let path = site.path("out/chain/config/eth-genesis.json");
    let mut genesis: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    genesis["config"]["safe"] =
        serde_json::json!({ "address": format!("0x{}", "12".repeat(20)), "creation": "0x" });
    fs::write(&path, genesis.to_string()).unwrap();
    let shown = show(&plan);
    for power in ["change the fees", "replace the sequencer key", "spend most coins"] {
        assert!(shown.contains(&format!("warning: {OWNER} can {power} without the Safe")), "{shown}");
    }
}

#[test]
fn a_plan_changes_freely_until_it_is_installed() {
    let (site, plan) = drafted();
    let first = site.files("out/chain");
    let changed = plan
        .replace("4.5gwei", "9gwei")
        .replace("my-chain", "other")
        .replace("10.0.0.2", "10.0.0.8")
        .replace("\"fd00::3\"", "{ address: 10.0.0.3, role: witness }");
    site.plan(&changed).unwrap();
    let read = |name| fs::read_to_string(site.path("out/hosts/node2/home/config").join(name)).unwrap();
    assert!(read("eth-genesis.json").contains("9000000000") && read("genesis.json").contains("other"));
    assert!(!site.path("out/hosts/node3/home/config/signer.json").exists(), "a witness has no key");
    site.refuses(&changed.replace("9gwei", "9.5"), &["chain.min_base_fee"]);

    site.plan(&plan).unwrap();
    assert!(site.files("out/chain") == first, "the former values give the former chain");
    site.install("node1", "home", &["--new-chain"]).unwrap();
    site.refuses(&plan.replace("4.5gwei", "9gwei"), &["chain.min_base_fee", "was created with"]);
}
