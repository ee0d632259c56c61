//! Runs the commands in the operator guides.

use std::path::Path;
use std::process::{Command, Stdio};

use baton_web::admin::show::HEADINGS;
use sim::process::{EvNode, baton, free_ports};
use sim::skip;

#[test]
fn the_guides_commands_create_a_cluster_that_survives_failover() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let output = Command::new(root.join("scripts/check-guide.sh"))
        .env("BATON_BIN", baton())
        .env("BASE_PORT", free_ports(72).to_string())
        .stdin(Stdio::null())
        .output()
        .expect("bash is there");
    let stderr_text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr_text}");
    let shown = String::from_utf8_lossy(&output.stdout);
    assert!(
        HEADINGS.iter().all(|heading| shown.contains(heading)),
        "nobody looked at the cluster: {stderr_text}"
    );
}

#[test]
fn the_guides_commands_move_an_ev_node_chain_to_a_cluster() {
    let check = "the_guides_commands_move_an_ev_node_chain_to_a_cluster";
    if EvNode::program().is_none() {
        return skip(check, "ev-node", "BATON_EVNODE does not name ev-node's testapp");
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let output = Command::new(root.join("scripts/check-migration.sh"))
        .env("BATON_BIN", baton())
        .env("BASE_PORT", free_ports(40).to_string())
        .stdin(Stdio::null())
        .output()
        .expect("bash is there");
    let stderr_text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr_text}");
    assert!(stderr_text.contains("move the chain"), "{stderr_text}");
}

#[test]
#[ignore = "runs eight nodes for a minute or more: scripts/nightly.sh ev-node"]
fn a_chain_moves_from_ev_nodes_cluster_and_back() {
    let check = "a_chain_moves_from_ev_nodes_cluster_and_back";
    if EvNode::program().is_none() {
        return skip(check, "ev-node", "BATON_EVNODE does not name ev-node's testapp");
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    // The guide's commands wait without a limit.
    let output = Command::new("timeout")
        .arg("15m")
        .arg(root.join("scripts/check-ev-node-cluster.sh"))
        .env("BATON_BIN", baton())
        .env("BASE_PORT", free_ports(84).to_string())
        .stdin(Stdio::null())
        .output()
        .expect("timeout is there");
    let stderr_text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr_text}");
    assert!(stderr_text.contains("there and back"), "{stderr_text}");
}
