//! `TrustRoot` through the control API.

use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn trusting_a_root_needs_break_glass_a_reason_and_a_tie() {
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    for (role, reason, message) in [
        ("admin", "a tie", "requires break-glass"),
        ("break-glass", "", "requires a reason"),
        ("break-glass", "a tie", "in no tie"),
    ] {
        let request = site.client(role).post(format!("{}/{ADMIN}/TrustRoot", site.url(0)));
        let reply = request.json(&json!({ "reason": reason })).send().await.unwrap().text().await.unwrap();
        assert!(reply.contains(message), "{role}: {reply}");
    }
}
