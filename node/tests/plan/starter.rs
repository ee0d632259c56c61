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
fn wrong_arguments_leave_no_plan() {
    let site = Site::new();
    for (words, expected) in [
        (format!("--owner {OWNER} a b"), "three to seven"),
        ("--owner 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266 a b c".to_owned(), "key is public"),
        (format!("--owner {OWNER} a b b"), "has the address of"),
        (format!("--owner {OWNER} root@a b c"), "without a user"),
        (format!("--owner {} a b c", OWNER.replacen('E', "e", 1)), "checksum"),
        (format!("--owner {OWNER} --ssh-user 'a: b' a b c"), "ssh_user"),
    ] {
        let shown = write_plan(&site, &words);
        assert!(shown.contains(expected) && !site.path("out.yaml").exists(), "{words}: {shown}");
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
