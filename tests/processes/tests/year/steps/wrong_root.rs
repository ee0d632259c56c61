//! The leader's database is damaged, so that it computes a wrong state root: `wrong-root.md`.
//!
//! The others must outvote it before that root enters a header. The full nodes would exit at such a header.

use alloy_consensus::TxEip1559;
use alloy_primitives::{TxKind, hex};
use baton_base::home::Home;
use serde_json::Value;

use crate::clients::{self, FILLER, IDLER};
use crate::damaged_state::damage_balance;
use crate::hosts::Host;
use crate::year::Year;

/// Covers Amsterdam's prices of an account and a slot.
const CREATION_GAS: u64 = 1_000_000;

/// A block only reads the damaged balance. So the member can execute it again, and gets the same wrong root.
pub async fn read_damaged_balance(year: &mut Year) {
    let wrong = damage_leader(year).await;
    // `SSTORE(0, BALANCE(address))`
    let code = [&hex!("73")[..], clients::key(IDLER).address().as_slice(), &hex!("31 5f 55")].concat();
    let creation = |tx| TxEip1559 { to: TxKind::Create, input: code.into(), gas_limit: CREATION_GAS, ..tx };
    send(year, wrong, creation).await;
    let is_outvoted = |status: &Value| status["reasons"].to_string().contains("wrong_root");
    year.expect(wrong, "report its wrong root", is_outvoted).await;
    replace_disk(year, wrong).await;
}

/// A block changes the damaged balance. So its rollback reveals the damage, and the member exits.
pub async fn change_damaged_balance(year: &mut Year) {
    let wrong = damage_leader(year).await;
    year.allow_exit(wrong);
    send(year, wrong, |tx| TxEip1559 { to: TxKind::Call(clients::key(IDLER).address()), ..tx }).await;
    year.until(&format!("{wrong} to exit"), async || !year.running().contains(&wrong)).await;
    year.sh.run(&format!("tail -n 1 {wrong}.log | grep 'state is damaged'")).await;
    replace_disk(year, wrong).await;
}

async fn damage_leader(year: &mut Year) -> Host {
    let host = year.any_unreserved(&year.members());
    year.stop_safely(host).await;
    year.sh.note(&format!("# damage a balance on {host}"));
    damage_balance(&Home::new(year.sh.path(&host.to_string())), clients::key(IDLER).address());
    year.start(&[host]);
    year.until_healthy().await;
    year.hand_off(host).await;
    host
}

/// Sends a variant of a plain transfer through a member other than `wrong`.
async fn send(year: &Year, wrong: Host, variant: impl FnOnce(TxEip1559) -> TxEip1559) {
    let eth = year.network.eth(year.voters_except(wrong)[0]);
    let nonce = year.wait_for("a nonce", async || clients::nonce(&eth, FILLER, "pending").await).await;
    let tx = clients::key(FILLER).raw(variant(clients::unsigned(nonce)));
    year.disruptions.record();
    year.until("an acknowledgement", async || clients::submit(&eth, tx.clone()).await).await;
}

/// Keeps the host's name and address, so that no other node has to restart: `kubernetes.md`, "A volume is lost".
async fn replace_disk(year: &mut Year, wrong: Host) {
    year.until(&format!("P17: {wrong} to hand over"), async || year.leader().await != wrong).await;
    year.finalize().await;
    let evidence = format!("grep root_dispute {wrong}/audit-events.jsonl");
    year.until("the evidence", async || year.sh.attempt(&evidence).await.code == Some(0)).await;

    year.destroy(&[wrong]).await;
    // Over the control API, `--force` would need the role `break-glass`.
    let leader = format!("--home {}", year.leader().await);
    year.insist(&format!("baton cluster remove {wrong} --force --forward {leader}")).await;
    year.change(&format!("baton cluster roster admit {wrong} {leader}")).await;
    year.deploy(wrong).await;
    year.start(&[wrong]);
    year.wait(wrong, "history").await;
    year.change(&format!("baton cluster promote {wrong} --forward {leader}")).await;
    // The backups of the former disk are of another member.
    year.backups.retain(|backup| backup.host != wrong);
}
