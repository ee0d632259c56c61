//! Tests of a plan's Ethereum forks and rules.

use serde_json::{Value, json};

use super::*;

const FUND: &str = "fund: [0x1212121212121212121212121212121212121212]";
const OF_HOST: &str = "out/hosts/b/home/config/eth-genesis.json";

fn plan(keys: &str) -> String {
    format!("{HEAD}{HOSTS}engine: evm\n").replace("id: one", &format!("{{ id: one, {keys} }}"))
}

fn read(site: &Site, name: &str) -> Value {
    serde_json::from_slice(&fs::read(site.path(name)).unwrap()).unwrap()
}

#[test]
fn a_plan_begins_with_amsterdam_or_schedules_it() {
    let forked = plan(&format!("{FUND}, amsterdam: true"));
    let genesis = read(&Site::planned(&forked), OF_HOST);
    assert_eq!(genesis["config"]["amsterdamTime"], 0);
    assert!(genesis["alloc"]["0x000064D678505ad48F8cCb093BC65613800E8282"]["code"].is_string());

    let site = Site::planned(&plan(FUND));
    site.refuses(&forked, &["chain.amsterdam", "was created with"]);
    let mut genesis = read(&site, OF_HOST);
    assert!(genesis["config"]["amsterdamTime"].is_null());
    genesis["config"]["amsterdamTime"] = json!(4_000_000_000_u64);
    fs::write(site.path("out/chain/config/eth-genesis.json"), genesis.to_string()).unwrap();
    site.plan(&plan(FUND)).unwrap();
    assert_eq!(read(&site, OF_HOST), genesis);
}

#[test]
fn a_schedule_takes_dates_for_forks_and_heights_for_rules() {
    let site = Site::planned(&plan(FUND));
    let scheduled = |entries: &str| format!("{}schedule: {{ {entries} }}\n", plan(FUND));
    for (entries, words) in [
        ("amsterdam: 4102444800000", "not milliseconds"),
        ("amsterdam: soon", "write a day"),
        ("amsterdam: '2100-01-01T12:00'", "with its zone"),
        ("amsterdm: 2100-01-01", "neither a fork"),
        ("freeGas: 2100-01-01", "write its height"),
        ("amsterdam freeGas: 2100-01-01", "separate entries"),
        ("minBaseFee=5: 70, gasPerByte=9: 80", "has the subject of"),
    ] {
        site.refuses(&scheduled(entries), &["schedule.", words]);
    }
    site.refuses(&format!("{HEAD}{HOSTS}schedule: {{ freeGas: 9 }}"), &["schedule", "needs the engine evm"]);

    let before = site.files("out/hosts");
    site.plan(&scheduled("amsterdam: 2100-01-01T12:00Z, freeGas: 9")).unwrap();
    assert!(site.files("out/hosts") == before, "a host's file would need a restart");
    let steps = site.operate("launch", "--dry-run");
    assert!(steps.contains("schedule amsterdam --at 2100-01-01T12:00Z, freeGas --height 9"), "{steps}");
}

#[test]
fn a_plan_gives_its_hosts_the_stored_amendments() {
    let site = Site::planned(&plan(FUND));
    let start = json!({ "height": 9, "time": null });
    let amendment = json!({ "hash": "a", "start": start, "rules": {}, "text": "{}" });
    let list = json!({ "revision": 4, "amendments": [amendment], "proposal": null });
    fs::write(site.path("out/chain/config/amendments.json"), list.to_string()).unwrap();
    site.plan(&plan(FUND)).unwrap();
    assert_eq!(read(&site, "out/hosts/b/home/config/amendments.json"), list);
}

#[test]
fn a_plan_takes_a_list_of_senders() {
    let (site, admin) = (Site::new(), format!("0x{}", "12".repeat(20)));
    site.refuses(&plan(&format!("{FUND}, sender_list: deny")), &["needs chain.sender_list_admin"]);
    site.refuses(
        &plan(&format!("{FUND}, safe_owners: [{admin}], safe_threshold: 1")),
        &["in chain.preinstall"],
    );
    let keys = format!("{FUND}, sender_list: allow, sender_list_admin: {admin}, listed_senders: [{admin}]");
    let site = Site::planned(&plan(&keys));
    let evolve = &read(&site, OF_HOST)["config"]["evolve"];
    assert_eq!((&evolve["senderListMode"], &evolve["senderList"]), (&json!("allow"), &json!([admin])));
    site.refuses(&plan(&keys.replace("allow", "deny")), &["chain.sender_list", "was created with"]);
}

#[test]
fn a_plan_without_a_chain_id_draws_one_and_keeps_it() {
    let id = |site: &Site| read(site, OF_HOST)["config"]["chainId"].as_u64().unwrap();
    let site = Site::new();
    site.plan(&plan(FUND)).unwrap();
    let drawn = id(&site);
    assert_ne!(drawn, id(&Site::planned(&plan(FUND))));
    site.plan(&plan(&format!("{FUND}, gas_limit: 30000000"))).unwrap();
    assert_eq!(id(&site), drawn);

    site.plan(&plan(&format!("{FUND}, eth_chain_id: 77"))).unwrap();
    assert_eq!(id(&site), 77);
    site.plan(&plan(FUND)).unwrap();
    assert_ne!(id(&site), 77);
}

#[test]
fn a_plan_gives_a_development_account_no_role_without_its_key() {
    let keys = format!("{FUND}, proposer_admin: '0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266'");
    let refusal = ["key is public", "chain.fund_dev_accounts"];
    Site::new().refuses(&plan(&keys), &refusal);
    let trial = Site::planned(&plan(&format!("{keys}, fund_dev_accounts: yes")));

    let site = Site::new();
    fs::copy(trial.path(OF_HOST), site.path("own.json")).unwrap();
    site.refuses(&plan("eth_genesis: own.json"), &refusal);
    site.plan(&plan("eth_genesis: own.json, fund_dev_accounts: true")).unwrap();
    site.refuses(&plan("eth_genesis: own.json"), &refusal);
}

#[test]
fn a_plan_needs_the_protective_rules_stated() {
    let mut genesis = read(&Site::planned(&plan(FUND)), OF_HOST);
    let (site, own) = (Site::new(), plan("eth_genesis: own.json"));
    genesis["config"]["evolve"]["mintAdmin"] = json!(format!("0x{}", "12".repeat(20)));
    genesis["config"]["evolve"]["strictPrecompiles"] = Value::Null;
    fs::write(site.path("own.json"), genesis.to_string()).unwrap();
    site.refuses(&own, &["own.json", "strictPrecompiles"]);

    genesis["config"]["evolve"]["strictPrecompiles"] = json!(false);
    fs::write(site.path("own.json"), genesis.to_string()).unwrap();
    site.plan(&own).unwrap();
    let line = "baton chain protect --height 90 --plan out.yaml 2>&1; echo exit $?";
    let refusal = site.run("sh", &["-c", line]).unwrap();
    assert!(refusal.contains("has not been launched") && refusal.ends_with("exit 64\n"), "{refusal}");
}

#[test]
fn only_a_new_plan_gets_a_tip_that_covers_da() {
    let min_tip = |site: &Site| site.setting("out/hosts/b/home", "eth.min_tip");
    let generated = Site::planned(&plan(&format!("{FUND}, min_base_fee: 0")));
    assert_eq!(min_tip(&generated), "1");

    let (site, own) = (Site::new(), plan("eth_genesis: own.json"));
    fs::copy(generated.path(OF_HOST), site.path("own.json")).unwrap();
    for (text, expected) in [
        (own.clone(), "4500000000"),
        (format!("{own}eth.min_tip: 7\n"), "7"),
        (plan("eth_genesis: own.json, min_base_fee: 0"), "1"),
        (plan("eth_genesis: own.json, fund_dev_accounts: true"), "1"),
        (own.clone(), "4500000000"),
    ] {
        site.plan(&text).unwrap();
        assert_eq!(min_tip(&site), expected, "{text}");
    }

    // An earlier release wrote no such file.
    fs::remove_file(site.path("out/chain/min_tip")).unwrap();
    site.plan(&own).unwrap();
    assert_eq!(min_tip(&site), "1");
}

#[test]
fn a_plan_with_an_external_client_charges_and_guards_its_fees() {
    let external = |keys: &str, recipient: &str| {
        let client = format!("genesis_hash: '0x{}', jwt_secret_file: /etc/jwt.hex", "01".repeat(32));
        let engine = format!("engine: engine-api\nevm: {{ {client}, fee_recipient: '{recipient}' }}");
        plan(keys).replace("engine: evm", &engine)
    };
    let (epoch, public) = ("forced_inclusion_epoch: 120", "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266");
    Site::new().refuses(&external(epoch, public), &["key is public", "chain.fund_dev_accounts"]);
    let own = format!("0x{}", "12".repeat(20));
    for (text, expected) in [
        (external(epoch, &own), "4500000000"),
        (external("min_base_fee: 0", &own), "1"),
        (external("fund_dev_accounts: true", public), "1"),
    ] {
        assert_eq!(Site::planned(&text).setting("out/hosts/b/home", "eth.min_tip"), expected, "{text}");
    }
}

#[test]
fn an_address_with_leading_zeros_needs_no_quotes() {
    // The first is a number of 64 bits for YAML, and the second one of 128.
    let (burn, admin) =
        ("0x000000000000000000000000000000000000dEaD", format!("0x00000000{}", "12".repeat(16)));
    let site = Site::planned(&plan(&format!("{FUND}, fee_recipient: {burn}, deploy_allowlist: [{admin}]")));
    let rules = &read(&site, OF_HOST)["config"]["evolve"];
    assert_eq!([&rules["feeRecipient"], &rules["deployAllowlist"][0]], [&burn.to_lowercase(), &admin]);
}

#[test]
fn a_private_key_in_place_of_an_address_is_not_printed() {
    let (site, key) = (Site::new(), format!("0x{}", "ab".repeat(32)));
    let plans = [
        plan(&format!("{FUND}, parameter_admin: {key}")),
        plan(&format!("{FUND}, safe_owners: {key}")),
        plan(&format!("fund: [{key}=1]")),
        format!("{}evm.fee_recipient: {key}\n", plan(FUND)),
    ];
    for plan in plans {
        site.write(&plan);
        let shown =
            site.run("sh", &["-c", "! baton cluster plan out.yaml --insecure-fast-kdf 2>&1"]).unwrap();
        assert!(shown.contains("private key") && !shown.contains("abab"), "{plan}: {shown}");
    }
}
