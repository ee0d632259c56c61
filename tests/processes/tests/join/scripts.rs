//! Tests the steps of deployment scripts that were written for other releases.

use super::{FOUNDER, Homes};

/// Repeats a command on a node's home until it prints `text`.
async fn prints(homes: &Homes, node: u16, command: &str, text: &str) {
    let line = format!("{command} --home n{node}");
    homes.until(node, text, || async { homes.run(&line).await.1.contains(text) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_joins_until_the_operator_names_a_member() {
    let homes = Homes::new();
    homes.init(0, &format!("{} {}", FOUNDER.replace("--raft.roster=", ""), homes.member(0))).await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;
    homes.init(1, &homes.joiner(1)).await;
    let _learner = homes.start(1, "");
    homes.follows(1).await;
    prints(&homes, 0, "doctor", "run `baton cluster roster admission named`").await;
    prints(&homes, 1, "cluster roster admit n1", "admission named\nadmit n0=0\nadmit n1=0\n").await;
    prints(&homes, 0, "doctor", "only named members can join").await;
}
