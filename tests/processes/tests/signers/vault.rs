//! Three members sign through one key in a real Vault.

use std::time::Duration;

use baton_messages::types::Hash;
use signer_fixtures::Vault;
use sim::process::{EvNode, Load, Members};

use super::{block, key_files, signer_at, start, wish};
use crate::interop::{self, From};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_survive_vaults_restart_and_a_failover() {
    let Some(mut vault) = Vault::start() else {
        return sim::skip("members_survive_vaults_restart_and_a_failover", "vault", "BATON_VAULT is not set");
    };
    let address = Hash::of(&vault.create_key("chain")).to_string();
    let flags = [
        "--signer.signer_type=vault",
        "--signer.vault.key=chain",
        &format!("--signer.vault.address={}", vault.address()),
        &format!("--signer.vault.token_file={}", vault.token_file().display()),
        "--signer.data_key_from=1",
        "--signer.max_unsigned_blocks=12",
        "--engine.kv_roots=testapp",
    ];
    let evnode = interop::evnode("ev_node_follows_members_that_sign_through_vault");
    let mut members = match evnode {
        Some(_) => Members::with_lenient_da(wish(3, &flags)).await,
        None => Members::new(wish(3, &flags)).await,
    };
    members.start_all().await;
    members.reach_everywhere(1).await;
    let load = Load::over(&members.kv_urls(), &members.oracle, 1, Duration::from_millis(200));
    let mut full_nodes: Vec<EvNode> = vec![];
    if let Some(program) = evnode {
        // Only DA carries the data key.
        for from in [From::Da, From::Peers] {
            let mut full = interop::full_node(&program, &members, from).await;
            full.start().await;
            full.until("blocks", || async { full.height().await >= 3 }).await;
            full_nodes.push(full);
        }
    }
    members.until("transactions", || async { load.acknowledged() > 0 }).await;

    let leader = members.leader().await;
    let included = members.complete_status(leader).await["da"]["included"].as_u64().expect("a height");
    vault.kill();
    let last_with_vault = members.height().await;
    let reports_outage = || async {
        let mut is_paused = false;
        for number in 0..3 {
            let status = members.status(number).await.unwrap_or_default();
            if !status["signer"]["trouble"].as_str().is_some_and(|trouble| trouble.contains(&address)) {
                return false;
            }
            is_paused |= !status["supervisor"]["pause"].is_null();
        }
        is_paused && members.height().await >= included + 12
    };
    members.until("a pause, and the failing key on every member", reports_outage).await;
    let paused = members.height().await;
    // Production pauses above the limit, and a cached status can be one block old.
    assert!(paused <= last_with_vault + 14, "{last_with_vault} to {paused}");
    vault.restart();
    members.reach(paused + 3).await;

    let leader = members.leader().await;
    members.kill(leader).await;
    let goal = members.height().await + 5;
    members.reach(goal).await;
    start(&mut members, leader, &[]).await;
    load.stop().await;
    members.drain().await;
    let url = members.rpc_url(leader);
    assert_eq!(signer_at(&url, goal).await, address);
    for mut full in full_nodes {
        interop::follows(&full, goal, async |height| block(&url, height).await).await;
        full.stop().await;
    }
    let found = members.verify().await;
    assert!((0..3).all(|number| key_files(members.home(number).root()).is_empty()));
    println!(
        "{} blocks, {} transactions; {} blocks without Vault",
        found.blocks,
        found.txs,
        paused - last_with_vault
    );
}
