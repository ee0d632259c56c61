//! A firewall drops packets at the leader's port for the other members: `failures.md`, "A link is cut".

use serde_json::Value;
use tokio::time::sleep;

use crate::endurance::RECOVERY;
use crate::hosts::{Host, Port};
use crate::year::Year;

/// Succeeds in a network namespace that has only loopback, so that no rule reaches the machine's own firewall.
const IS_PRIVATE: &str = r#"[ "$(ip -o link show up | wc -l)" = 1 ]"#;
/// The largest packet that passes a path with a wrong MTU.
const PATH_MTU_BYTES: usize = 1400;

/// The leader's own calls still get their replies.
pub async fn close_port(year: &mut Year) {
    let leader = year.leader().await;
    let verdict = if year.step.is_multiple_of(2) { "REJECT --reject-with tcp-reset" } else { "DROP" };
    outlast_rule(year, leader, &format!("-j {verdict}"), &format!("cannot call {leader}")).await;
}

/// Heartbeats still pass, and no ICMP message tells the senders to use smaller packets.
pub async fn lose_large_packets(year: &mut Year) {
    let leader = year.leader().await;
    let action = format!("-m length --length {}: -j DROP", PATH_MTU_BYTES + 1);
    outlast_rule(year, leader, &action, "check the MTU").await;
}

/// The leader must hand over. Its successor must report `reason`, and the others must serve every request.
async fn outlast_rule(year: &Year, leader: Host, action: &str, reason: &str) {
    year.wait(leader, "can-stop").await;
    let address = year.network.address(leader, Port::Raft);
    let rule = format!("INPUT -p tcp -d {} --dport {} {action}", address.ip(), address.port());
    year.disruptions.record();
    year.sh.run(&format!("{IS_PRIVATE} && iptables -A {rule}")).await;

    year.until(&format!("P16: {leader} to hand over"), async || year.leader().await != leader).await;
    let has_reason = |status: &Value| status.to_string().contains(reason);
    year.expect(year.leader().await, &format!("report `{reason}`"), has_reason).await;
    // From here on, no failed request has an excuse.
    sleep(2 * RECOVERY).await;
    year.finalize().await;
    year.sh.run(&format!("iptables -D {rule}")).await;
}
