//! Tests admission under the deploy permissions.

use alloy_consensus::TxEip1559;
use alloy_primitives::TxKind;
use alloy_sol_types::SolCall;
use serde_json::json;

use super::rig::{Rig, by_tip, signed, transfer};
use crate::dev::Key;
use crate::execution::machine::deployers::IDeployPermissions::addDeployerCall;
use crate::rules::deployers::PRECOMPILE;
use crate::rules::tx::Refusal;

#[actix::test]
async fn a_creation_is_admitted_once_its_sender_is_added() {
    let [admin, deployer, listed] = [0, 1, 2].map(|number| Key::of(number).address());
    let evolve = json!({ "deployAllowlist": [listed], "deployAllowlistAdmin": admin });
    let mut rig = Rig::with_genesis(by_tip(100), |file| file["config"]["evolve"] = evolve).await;
    let creation = signed(1, TxEip1559 { gas_limit: 100_000, to: TxKind::Create, ..transfer(0, 1) });
    assert_eq!(rig.send(&creation).await, Err(Refusal::Deployer(deployer)));

    let (to, input) = (TxKind::Call(PRECOMPILE), addDeployerCall { account: deployer }.abi_encode().into());
    rig.accepted(0, TxEip1559 { gas_limit: 100_000, to, input, ..transfer(0, 1) }).await;
    rig.mine().await;
    assert_eq!(rig.send(&creation).await, Ok(()));
    rig.mine().await;
    assert!(rig.is_mined(&creation));
}
