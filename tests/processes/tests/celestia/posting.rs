//! Accounts, gas and tokens, as members and commands meet them.

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{DaNetwork, Eth, Members, free_ports};

use super::{FUNDS_UTIA, finalize, started, wish};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_da_funds_hands_over() {
    let network = DaNetwork::strict().await;
    let members = started(&network, wish(&network, 3, &["--da.request_timeout=3s"])).await;
    finalize(&members).await;
    let first = members.leader().await;
    network.empty(&network.accounts[first]).await;
    finalize(&members).await;
    assert_ne!(members.leader().await, first);

    // A drained account keeps less than one fee.
    if network.balance(&network.accounts[first]).await == 0 {
        network.fund(&network.accounts[first], 150).await;
    }
    let status = async || members.command(members.leader().await, &["cluster", "status"]).await.1;
    let drained = format!("{} cannot take over: da: cannot pay a fee", members.name(first));
    let is_named = |text: String| text.contains(&drained) && text.contains(&network.accounts[first]);
    members.until(&drained, || async { is_named(status().await) }).await;
    network.fund(&network.accounts[first], FUNDS_UTIA).await;
    let is_cured =
        |text: String| text.contains("producing") && !text.contains(&drained) && !text.contains("unproven");
    members.until("the reasons to end", || async { is_cured(status().await) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_is_split_to_fit_a_fixed_gas() {
    let network = DaNetwork::strict().await;
    // This gas pays for seven headers.
    let flags = [r#"--da.submit_options={"gas":110000}"#, "--block.max_bytes=1024"];
    let members = started(&network, wish(&network, 1, &flags)).await;
    network.empty(&network.accounts[0]).await;
    members.reach(members.height().await + 15).await;
    network.fund(&network.accounts[0], FUNDS_UTIA).await;
    finalize(&members).await;
}

/// Hazard D19.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_setting_lets_in_a_block_that_da_cannot_take() {
    let network = DaNetwork::strict().await;
    let flags = [
        r#"--da.submit_options={"gas":110000}"#,
        "--block.max_bytes=12000000",
        "--da.max_blob_bytes=16000000",
    ];
    let members = started(&network, wish(&network, 1, &flags)).await;
    finalize(&members).await;
    for (bytes, is_accepted) in [(9_000_000, false), (20_000, true)] {
        let post = sim::process::http_client().post(format!("{}/tx", members.kv_url(0)));
        let reply = post.body(format!("key={}", "v".repeat(bytes))).send().await;
        assert_eq!(reply.is_ok_and(|reply| reply.status().is_success()), is_accepted, "{bytes}");
    }
    members.until("the data on DA", || async { network.blobs().await[1].len() == 1 }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_that_is_forced_in_hex_is_mined() {
    let (network, key, eth) = (DaNetwork::strict().await, Key::of(1), Eth::new(free_ports(1)));
    let address = format!("--eth.address={}", eth.server());
    let mut wish =
        wish(&network, 1, &["--engine.kind=evm", &address, "--da.forced_inclusion_namespace=forced"]);
    let fund = format!("--fund={}=1", key.address());
    wish.genesis_flags =
        [fund.as_str(), "--eth-chain-id=7", "--forced-inclusion-epoch=20"].map(str::to_owned).into();
    let members = started(&network, wish).await;
    let tx = key.transfer(7, 0, Address::ZERO, U256::from(1), 100_000_000_000).to_string();
    let (code, output) = members.command(0, &["force", &tx]).await;
    assert_eq!(code, Some(0), "{output}");
    members.until("the transaction", || async { eth.nonce(key.address(), "latest").await == 1 }).await;
}

#[tokio::test]
async fn doctor_fails_a_member_that_cannot_post() {
    check_doctor(&DaNetwork::strict().await).await;
}

#[tokio::test]
async fn doctor_judges_posting_to_the_real_celestia() {
    if let Some(network) =
        DaNetwork::real("celestia::posting::doctor_judges_posting_to_the_real_celestia").await
    {
        check_doctor(&network).await;
    }
}

async fn check_doctor(network: &DaNetwork) {
    let members = Members::on(network, wish(network, 1, &[])).await;
    let payer = network.get("state.AccountAddress", json!([])).await;
    let payer = payer.as_str().expect("an address");
    let before = network.balance(payer).await;
    for (flags, level, text) in [
        (&[][..], "ok", "TIA"),
        (&["--da.signing_addresses", network.accounts[0].as_str()], "failure", "0 utia"),
        (&["--da.auth_token", &network.read_token], "failure", "may not post"),
        (&["--da.signing_addresses=celestia1mistyped"], "failure", "address"),
        (&[r#"--da.submit_options={"gas_price":0.001}"#], "failure", "minimum"),
        (&[r#"--da.submit_options={"gas_price":0.001}"#], "failure", "refuses the gas price"),
        (&[r#"--da.submit_options={"max_gas_price":0.001}"#], "failure", "minimum"),
        (&["--block.max_bytes=9000000", "--da.max_blob_bytes=10000000"], "failure", "8 MiB"),
    ] {
        let (code, output) = members.command(0, &[&["doctor", "--json"], flags].concat()).await;
        let report = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next();
        let report = report.and_then(Result::ok).unwrap_or_else(|| panic!("{output}"));
        let is_it = |it: &Value| {
            it["check"] == "posting" && it["level"] == level && it["found"].to_string().contains(text)
        };
        assert!(report["findings"].as_array().expect("a list").iter().any(is_it), "{flags:?}: {output}");
        assert_eq!(code, Some(if level == "ok" { 0 } else { 78 }), "{output}");
    }
    assert_eq!(network.balance(payer).await, before, "the checks are free");
}
