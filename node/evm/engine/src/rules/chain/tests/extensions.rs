//! Tests of reading `config.evolve`.

use super::*;

fn with_evolve(keys: &str) -> String {
    with_config(&format!(r#""evolve": {{{}}},"#, keys.replace('@', ACCOUNT).replace('\'', "\"")))
}

fn rules(keys: &str) -> Vec<String> {
    Chain::read(&with_evolve(keys)).unwrap().extension_rules().iter().map(ToString::to_string).collect()
}

/// Stores and settings records hold these texts.
#[test]
fn the_texts_and_the_hash_of_the_rules_are_pinned() {
    let keys = "'activationHeight': 5, 'baseFeeSink': '@', 'baseFeeElasticityMultiplier': 10,
        'contractSizeLimit': 131072, 'contractSizeLimitActivationHeight': 9, 'deployAllowlist': ['@'],
        'mintAdmin': '@', 'strictPrecompiles': true, 'evReth05Batches': true, 'proposerControlAdmin': '@'";
    let expected = [
        "evolve=on from block 5".to_owned(),
        format!("baseFeeSink={ACCOUNT} from block 5"),
        "baseFeeParams=8/10 from block 5".to_owned(),
        "contractSizeLimit=131072 from block 9".to_owned(),
        format!("deployAllowlist=hash {} from block 5", keccak256([0xab; 20])),
        format!("mintAdmin={ACCOUNT} from block 5"),
        "strictPrecompiles=on from block 5".to_owned(),
        "evReth05Batches=on from block 5".to_owned(),
        format!("proposerControl=admin {ACCOUNT}/initial {} from block 5", B256::ZERO),
    ];
    assert_eq!(rules(keys), expected);
    let chain = Chain::read(&with_evolve(keys)).unwrap();
    let hash = |hash: B256, rule: &String| keccak256([&hash[..], rule.as_bytes()].concat());
    assert_eq!(chain.rules_at(4, 0), chain.rules_until(0));
    assert_eq!(chain.rules_at(9, 0), expected.iter().fold(chain.rules_until(0), hash));
}

#[test]
fn the_deploy_admin_begins_with_the_list_by_default() {
    let keys = "'deployAllowlistAdmin': '@', 'deployAllowlistActivationHeight': 7";
    assert_eq!(rules(keys)[1..], [format!("deployAllowlistAdmin={ACCOUNT} from block 7")]);
}

#[test]
fn the_deploy_admins_height_has_two_names() {
    let (own, ev_reths) =
        ("deployAllowlistAdminActivationHeight", "deployAllowlistPrecompileActivationHeight");
    let later_list = "'deployAllowlist': ['@'], 'deployAllowlistActivationHeight': 3";
    for (keys, from) in [
        (format!("{later_list}, '{ev_reths}': 4"), 4),
        (format!("{later_list}, '{own}': 4"), 4),
        (format!("{later_list}, '{own}': 4, '{ev_reths}': 4"), 4),
        (format!("'deployAllowlistActivationHeight': 3, '{ev_reths}': 0"), 1),
        ("'deployAllowlist': ['@']".to_owned(), 1),
        ("'activationHeight': 3".to_owned(), 3),
        (later_list.to_owned(), 3),
    ] {
        let keys = format!("'deployAllowlistAdmin': '@', {keys}");
        assert_eq!(rules(&keys).last(), Some(&format!("deployAllowlistAdmin={ACCOUNT} from block {from}")));
    }
    for keys in [format!("{later_list}, '{ev_reths}': 2"), format!("'{own}': 4, '{ev_reths}': 5")] {
        refusal(&with_evolve(&keys), &format!("config.evolve.{ev_reths}"));
    }
}

#[test]
fn values_that_switch_a_rule_off_equal_its_absence() {
    let keys = format!(
        "'mintAdmin': '{0}', 'proposerControlAdmin': '{0}', 'deployAllowlistAdmin': '{0}',
        'deployAllowlist': [], 'baseFeeSink': null, 'strictPrecompiles': false,
        'baseFeeMaxChangeDenominator': 8, 'contractSizeLimitActivationHeight': 3",
        Address::ZERO
    );
    assert_eq!(rules(&keys), ["evolve=on from block 1"]);
}

#[test]
fn the_initial_base_fee_is_that_of_block_0() {
    let [initial, usual] = [with_evolve("'initialBaseFeePerGas': 7"), with_top(r#""baseFeePerGas": 7,"#)];
    let [one, other] = [&initial, &usual].map(|text| Chain::read(text).unwrap());
    assert_eq!((one.first_base_fee(), one.fingerprint()), (7, other.fingerprint()));
    refusal(&initial.replacen('{', r#"{"baseFeePerGas": 8,"#, 1), "config.evolve.initialBaseFeePerGas");
}

#[test]
fn a_wrong_key_is_refused_by_name_on_any_store() {
    let many: Vec<String> = (1..=1025).map(|number| format!("'{number:040x}'")).collect();
    for (keys, field, reason) in [
        (
            "'mintPrecompile': {}",
            "mintPrecompile",
            "unknown key: this version of baton knows activationHeight",
        ),
        ("'mintadmin': '@'", "mintadmin", "write \"mintAdmin\""),
        ("'initialNextProposer': '@'", "initialNextProposer", "64 hex digits"),
        ("'deployAllowlistAdmin': '0x12'", "deployAllowlistAdmin", "40 hex digits"),
        (
            "'deployAllowlistActivationHeight': 9, 'deployAllowlistAdminActivationHeight': 8",
            "deployAllowlistAdminActivationHeight",
            "below deployAllowlistActivationHeight",
        ),
        ("'baseFeeSink': '0x12'", "baseFeeSink", "40 hex digits"),
        ("'contractSizeLimit': -1", "contractSizeLimit", "a whole number"),
        ("'strictPrecompiles': 1", "strictPrecompiles", "true or false"),
        ("'baseFeeMaxChangeDenominator': 0", "baseFeeMaxChangeDenominator", "above 0"),
        ("'baseFeeElasticityMultiplier': 0", "baseFeeElasticityMultiplier", "above 0"),
        ("'deployAllowlist': '@'", "deployAllowlist", "a list"),
        ("'deployAllowlist': ['@', 5]", "deployAllowlist[1]", "40 hex digits"),
        ("'deployAllowlist': ['@', '@']", "deployAllowlist", "twice"),
        (&format!("'deployAllowlist': ['{}']", Address::ZERO), "deployAllowlist", "zero address"),
        (&format!("'deployAllowlist': [{}]", many.join(",")), "deployAllowlist", "may have 1024"),
        (
            "'activationHeight': 9, 'mintPrecompileActivationHeight': 8",
            "mintPrecompileActivationHeight",
            "below",
        ),
    ] {
        let text = with_evolve(keys);
        let message = refusal(&text, &format!("config.evolve.{field}"));
        assert!(message.contains(reason), "{message}");
        assert!(Reading::for_existing_chain(&text).is_err() && Chain::read(&marked_legacy(&text)).is_err());
    }
    refusal(&with_evolve("'mintAdmin': '@', 'mintAdmin': '@'"), "config.evolve.mintAdmin");
    refusal(&with_config(r#""evolve": null,"#), "config.evolve");
}
