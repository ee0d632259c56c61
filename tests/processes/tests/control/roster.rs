//! Tests revocations in the log.

use std::net::Ipv4Addr;

use sim::process::Wish;

use super::{STEADY, Site, expect};

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_holds_on_every_member_and_ends_connections() {
    // With shorter blocks, a busy machine could move the lead to `n2`, which could then not be revoked.
    let flags = [&STEADY[..6], &["--node.block_time=500ms"][..]].concat();
    let mut site = Site::new(Wish { tls: true, ..Wish::of(3, &flags) }, |_| Ipv4Addr::LOCALHOST).await;
    (0..3).for_each(|number| site.members.start(number, &[]));
    let (site, members) = (&site, &site.members);
    let status = async |name, number| site.remote(name, &[number], &["cluster", "status"]).await;
    let roster =
        async |name, words: &[&str]| site.remote(name, &[1], &[&["cluster", "roster"], words].concat()).await;
    members.until("a roster", || async { roster("admin", &["admission", "named"]).await.0 == Some(0) }).await;
    expect(roster("operator", &["revoke", "admin"]).await, 64, "requires admin");
    expect(roster("admin", &["revoke", "n0", "n1", "n2"]).await, 64, "the leader uses");

    expect(roster("admin", &["maintenance", "on"]).await, 0, "maintenance on");
    members.until("the note", || async { status("viewer", 1).await.1.contains("in maintenance") }).await;
    let revoked = roster("admin", &["revoke", "operator", "opertor"]).await;
    assert!(
        revoked.1.contains("warning: opertor") && !revoked.1.contains("warning: operator"),
        "{revoked:?}"
    );
    expect(revoked, 0, "revoke operator");
    for number in 0..3 {
        members.until("a refusal", || async { status("operator", number).await.1.contains("revoked") }).await;
    }

    let counted = async || {
        let (_, metrics) = members.answer(0, "/metrics").await.expect("metrics");
        metrics
            .lines()
            .find(|line| line.starts_with("evnode_admin_commands_total"))
            .expect("the metric")
            .to_owned()
    };
    for (words, count) in
        [(&["cluster", "roster"][..], " 0"), (&["cluster", "roster", "maintenance", "on"], " 1")]
    {
        expect(members.command(0, words).await, 0, "maintenance on");
        assert!(counted().await.ends_with(count), "{words:?}");
    }

    let fingerprint = "ab".repeat(32);
    site.set_access(&format!("revoked {fingerprint}\n"));
    members.until("the file's line", || async { roster("viewer", &[]).await.1.contains(&fingerprint) }).await;

    expect(roster("admin", &["revoke", "n2"]).await, 0, "revoke n2");
    let is_refused =
        || site.events(0, "handshake_refused").iter().any(|it| it.to_string().contains("n2 is revoked"));
    members.until("closed connections", || async { is_refused() }).await;
    members.until("a lag", || async { site.height(0).await > site.height(2).await + 5 }).await;
    for (number, text) in [(0, "revokes its name"), (2, "n2 is revoked")] {
        members.until(text, || async { status("viewer", number).await.1.contains(text) }).await;
    }
    expect(roster("admin", &["reinstate", "n2"]).await, 0, "admit n2");
    let height = site.height(0).await;
    members.until("its return", || async { site.height(2).await > height }).await;

    site.set_access("admin alice // was viewer\n");
    expect(roster("viewer", &["revoke", "admin"]).await, 64, "requires admin");
    site.set_access("admin alice, bob\n");
    expect(status("admin", 0).await, 64, "invalid");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_sends_clients_on_and_only_stops() {
    let mut site = Site::local(3, &[]).await;
    (0..3).for_each(|number| site.members.start(number, &[]));
    let (site, members) = (&site, &site.members);
    let all = async |name, words: &[&str]| site.remote(name, &[2, 0, 1], words).await;
    members.until("blocks", || async { site.height(2).await > 2 }).await;
    let remove = async || {
        all("admin", &["handoff", "--to", "n0"]).await;
        let (_, text) = members.command(0, &["cluster", "remove", "n2", "--force"]).await;
        // An earlier attempt may have succeeded without a confirmation.
        text.contains("n2 is removed") || text.contains("n2 is not a member")
    };
    members.until("the removal", || async { remove().await }).await;
    let local = async || members.command(2, &["cluster", "status"]).await.1;
    let ready = async || members.answer(2, "/health/ready").await.map(|it| it.1).unwrap_or_default();
    members.until("its notice", || async { ready().await.contains("was removed") }).await;
    for text in [local().await, ready().await] {
        assert!(text.contains("was removed") && !text.contains("no quorum"), "{text}");
    }

    expect(all("admin", &["cluster", "roster", "revoke", "operator"]).await, 0, "revoke operator");
    members
        .until("the status", || async { all("viewer", &["cluster", "status"]).await.1.contains("producing") })
        .await;
    members
        .until("a refusal", || async { all("operator", &["cluster", "status"]).await.0 == Some(64) })
        .await;
    for words in [&["cluster", "roster"][..], &["log-level", "debug"], &["net-info"]] {
        // A node serves a request if its own status times out.
        let is_refused = || async {
            let (code, text) = site.remote("operator", &[2], words).await;
            code == Some(75) && text.contains("was removed")
        };
        members.until("a refusal by the removed member", is_refused).await;
    }
    expect(site.remote("admin", &[2], &["stop"]).await, 0, "stopping");
}
