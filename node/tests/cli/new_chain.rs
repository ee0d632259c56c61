//! Tests of the values that a new Ethereum chain gets if nobody chooses them.

use baton_runtime::config::{Env, Flags, Settings, table};
use serde_json::{Value, json};

use super::*;

const OWNER: &str = "0x1212121212121212121212121212121212121212";

fn genesis_path(node: &Node) -> PathBuf {
    node.home().root().join("config/eth-genesis.json")
}

fn genesis_of(node: &Node) -> Value {
    serde_json::from_slice(&fs::read(genesis_path(node)).unwrap()).unwrap()
}

/// Runs `baton init` for an Ethereum chain, and returns its exit code and its messages.
fn init(node: &Node, flags: &str) -> (i32, String) {
    let line = format!("--engine.kind evm {flags}");
    let (code, _, message) = node.init(&line.split_whitespace().collect::<Vec<_>>());
    (code, message)
}

fn made(flags: &str) -> Node {
    let node = Node::new();
    let (code, message) = init(&node, flags);
    assert_eq!(code, 0, "{flags}: {message}");
    node
}

#[test]
fn two_chains_from_one_command_have_different_ids() {
    let flags = format!("--chain_id my-chain --fund {OWNER} --mint-admin {OWNER}");
    let [first, second] = [made(&flags), made(&flags)];
    assert_ne!(genesis_of(&first)["config"]["chainId"], genesis_of(&second)["config"]["chainId"]);

    // An interrupted command has written only this file.
    let resumed = Node::new();
    fs::create_dir_all(resumed.home().root().join("config")).unwrap();
    fs::copy(genesis_path(&first), genesis_path(&resumed)).unwrap();
    let (code, message) = init(&resumed, &flags);
    assert_eq!(code, 0, "{message}");
    assert_eq!(genesis_of(&resumed), genesis_of(&first));
}

#[test]
fn a_development_account_gets_no_role_without_its_flag() {
    // The first account of a devnet, and the last one of Hardhat.
    let (first, last) =
        ("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266", "0x8626f6940E2eb28930eFb4CeF49B2d1F2C9C1199");
    let senders = format!("--sender-list allow --sender-list-admin {OWNER} --listed-senders");
    for (flag, account) in [
        ("--fund", first),
        ("--fund", last),
        ("--fee-recipient", first),
        ("--evm.fee_recipient", first),
        ("--base-fee-sink", first),
        ("--parameter-admin", first),
        ("--proposer-admin", first),
        ("--mint-admin", first),
        ("--deploy-allowlist", first),
        ("--sender-list deny --sender-list-admin", first),
        (senders.as_str(), first),
        ("--safe-threshold 1 --safe-owners", first),
    ] {
        let node = Node::new();
        let (code, message) = init(&node, &format!("--fund {OWNER} --min-base-fee 5gwei {flag} {account}"));
        assert!(code == 64 && message.contains("key is public"), "{flag}: {code} {message}");
        assert!(!genesis_path(&node).exists(), "{flag}");
    }
    made(&format!("--fund {OWNER} --sender-list deny --sender-list-admin {OWNER} --listed-senders {first}"));

    let trial = made(&format!("--fund-dev-accounts --mint-admin {first}"));
    let own_file = format!("--eth.genesis={}", genesis_path(&trial).display());
    let (code, message) = init(&Node::new(), &own_file);
    assert!(code == 78 && message.contains("is the mint admin"), "{code} {message}");
    made(&format!("{own_file} --fund-dev-accounts"));
}

#[test]
fn only_a_new_chain_gets_the_protective_rules_in_its_own_file() {
    let first = made(&format!("--fund {OWNER}"));
    let mut own = genesis_of(&first);
    own["config"]["evolve"] = json!({ "mintAdmin": OWNER, "proposerControlAdmin": OWNER });
    fs::write(genesis_path(&first), own.to_string()).unwrap();

    let with_own_file = || {
        let node = Node::new();
        fs::create_dir_all(node.home().root().join("config")).unwrap();
        fs::write(genesis_path(&node), own.to_string()).unwrap();
        node
    };
    let founder = with_own_file();
    let (code, message) = init(&founder, "");
    assert_eq!(code, 0, "{message}");
    let protected = json!({
        "mintAdmin": OWNER, "proposerControlAdmin": OWNER,
        "strictPrecompiles": true, "pendingRotations": true, "batchTransactions": false,
    });
    assert_eq!(genesis_of(&founder)["config"]["evolve"], protected);

    let (code, message) = init(&Node::new(), &format!("--eth.genesis={}", genesis_path(&first).display()));
    assert!(code == 78 && message.contains(r#"add "strictPrecompiles": true"#), "{code} {message}");
    assert_eq!(genesis_of(&first), own, "a file outside the home stays");

    // A node of an existing chain gets that chain's rules, also if it has the original file.
    for source in [&first, &founder] {
        for follower in [Node::new(), with_own_file()] {
            let chain = format!("--genesis={}", source.home().genesis().display());
            let (code, _, message) = follower.run(&[
                "init",
                "--engine.kind=evm",
                "--node.aggregator=false",
                "--da.namespace=n",
                &chain,
            ]);
            assert_eq!(code, 0, "{message}");
            assert_eq!(genesis_of(&follower), genesis_of(source));
        }
    }
}

const DA_COVERING_TIP: u64 = 4_500_000_000;

fn min_tip(node: &Node) -> u64 {
    let settings = Settings::gather(Some(&node.home().config()), &Flags::default(), &Env::default());
    settings.unwrap().value(table::ETH_MIN_TIP)
}

/// Runs `baton init` for a chain with an external client, and returns its exit code and its messages.
fn init_external(node: &Node, flags: &str) -> (i32, String) {
    let line = format!(
        "--engine.kind engine-api --evm.genesis-hash 0x{} --evm.jwt-secret-file {} {flags}",
        "01".repeat(32),
        node.write("jwt", &"07".repeat(32)).display()
    );
    let (code, _, message) = node.init(&line.split_whitespace().collect::<Vec<_>>());
    (code, message)
}

#[test]
fn without_a_minimum_base_fee_the_tip_covers_da() {
    let file_of = |node: &Node| format!("--eth.genesis={}", genesis_path(node).display());
    let [paid, plain, free, stated] = ["", "--min-base-fee 0", "--initial-base-fee 0", ""]
        .map(|flags| made(&format!("--fund {OWNER} {flags}")));
    let mut genesis = genesis_of(&stated);
    genesis["config"]["evolve"]["minBaseFee"] = json!(0);
    fs::write(genesis_path(&stated), genesis.to_string()).unwrap();
    for generated in [&paid, &plain, &free] {
        assert_eq!(min_tip(generated), 1);
    }
    for own in [&paid, &free, &stated] {
        assert_eq!(min_tip(&made(&file_of(own))), 1);
    }
    assert_eq!(init(&Node::new(), &format!("{} --min-base-fee 0", file_of(&paid))).0, 64);

    for (flags, expected) in
        [("", DA_COVERING_TIP), ("--eth.min_tip 7", 7), ("--min-base-fee 0", 1), ("--fund-dev-accounts", 1)]
    {
        assert_eq!(min_tip(&made(&format!("{} {flags}", file_of(&plain)))), expected, "{flags}");
        let external = Node::new();
        let (code, message) = init_external(&external, flags);
        assert_eq!((code, min_tip(&external)), (0, expected), "{flags}: {message}");
    }
}

#[test]
fn a_node_of_an_existing_chain_keeps_its_minimum_tip() {
    let plain = made(&format!("--fund {OWNER} --min-base-fee 0"));
    let own_file = format!("--eth.genesis={}", genesis_path(&plain).display());
    for (first, expected) in [(&plain, 1), (&made(&own_file), DA_COVERING_TIP)] {
        let (follower, chain) = (Node::new(), format!("--genesis={}", first.home().genesis().display()));
        let role = ["init", "--engine.kind=evm", "--node.aggregator=false", "--da.namespace=n"];
        let (code, _, message) = follower.run(&[&role[..], &[own_file.as_str(), chain.as_str()]].concat());
        assert_eq!((code, min_tip(&follower)), (0, expected), "{message}");
    }
}

/// The first account of a devnet.
const PUBLIC: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";

#[test]
fn an_external_client_pays_no_development_account() {
    let (node, recipient) = (Node::new(), format!("--evm.fee-recipient {PUBLIC}"));
    let (code, message) = init_external(&node, &recipient);
    assert!(code == 78 && message.contains("key is public"), "{code} {message}");
    assert!(!node.home().config().exists(), "a repeated command would keep that recipient");
    let (code, message) = init_external(&node, &format!("{recipient} --fund-dev-accounts"));
    assert_eq!(code, 0, "{message}");
}

#[test]
fn only_a_trial_gives_a_development_account_a_later_role() {
    let [real, trial] = ["", "--fund-dev-accounts"]
        .map(|flags| made(&format!("--fund {OWNER} --mint-admin {OWNER} --parameter-admin {OWNER} {flags}")));
    for command in [
        format!("chain set --calldata --fee-recipient {PUBLIC}"),
        format!("chain set --calldata --propose-admin {PUBLIC}"),
    ] {
        let words: Vec<&str> = command.split(' ').collect();
        let before = genesis_of(&real);
        let (code, calldata, message) = real.run(&words);
        assert!(code == 64 && message.contains("key is public"), "{command}: {code} {message}");
        assert!(calldata.is_empty() && genesis_of(&real) == before, "{command}");
        let waived = [&words[..], &["--fund-dev-accounts"]].concat();
        for (code, _, message) in [trial.run(&words), real.run(&waived)] {
            assert_eq!(code, 0, "{command}: {message}");
        }
    }
}

#[test]
fn a_refused_init_does_not_shape_the_next_attempt() {
    let plain = made(&format!("--fund {OWNER} --min-base-fee 0"));
    let node = Node::new();
    let (code, message) = init(&node, "");
    assert!(code == 64 && message.contains("no account has ether"), "{code} {message}");

    let (code, message) = init(&node, &format!("--eth.genesis={}", genesis_path(&plain).display()));
    assert_eq!((code, min_tip(&node)), (0, DA_COVERING_TIP), "{message}");
}

#[test]
fn a_prepared_file_must_charge_for_da_unless_the_chain_is_free() {
    let plain = made(&format!("--fund {OWNER} --min-base-fee 0"));
    let own_file = format!("--eth.genesis={}", genesis_path(&plain).display());
    for (setting, flag, expected) in [("", "", 78), ("eth.min_tip: 7", "", 0), ("", "--min-base-fee 0", 0)] {
        let [embedded, external] = [(); 2].map(|()| {
            let node = Node::new();
            fs::create_dir_all(node.home().root().join("config")).unwrap();
            fs::write(node.home().config(), format!("node.aggregator: true\nda.namespace: ns\n{setting}"))
                .unwrap();
            node
        });
        for (code, message) in
            [init(&embedded, &format!("{own_file} {flag}")), init_external(&external, flag)]
        {
            assert_eq!((code, message.contains("set eth.min_tip")), (expected, expected != 0), "{message}");
        }
    }
}

#[test]
fn the_first_start_checks_a_genesis_that_was_copied_in_after_init() {
    let node = made(&format!("--fund {OWNER}"));
    let mut own = genesis_of(&node);
    // A start that passes the checks ends at this port.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--rpc.address={}", taken.local_addr().unwrap());
    let mut start = |evolve: Value, flags: &[&str]| {
        own["config"]["evolve"] = evolve;
        fs::write(genesis_path(&node), own.to_string()).unwrap();
        let (code, _, message) =
            node.start(&[&[&port, "--eth.address=", "--p2p.listen_address="], flags].concat());
        (code, message)
    };
    let free = json!({ "batchTransactions": false });
    for (evolve, cause) in [
        (free.clone(), "set eth.min_tip"),
        (json!({ "minBaseFee": 5, "mintAdmin": OWNER }), "strictPrecompiles"),
        (json!({ "minBaseFee": 5, "feeRecipient": PUBLIC, "batchTransactions": false }), "key is public"),
    ] {
        let (code, message) = start(evolve, &[]);
        assert!(code == 78 && message.contains(cause), "{cause}: {code} {message}");
    }
    let (code, message) = start(free, &["--eth.min_tip=1"]);
    assert!(code == 75 && message.contains("is in use"), "{code} {message}");
}
