//! Certificates, roles, the audit log and the rate limit.

use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_a_valid_listed_client_certificate_has_access() {
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    let (other, yesterday) =
        (make_authority(valid()).unwrap(), Validity { from: now() - 200_000, to: now() - 100_000 });
    site.save("foreign", &make_client(&other, "admin", valid()).unwrap());
    site.save("expired", &make_client(&site.authority, "admin", yesterday).unwrap());
    site.save("unlisted", &make_client(&site.authority, "unlisted", valid()).unwrap());
    site.set_access("break-glass n0\n");
    for (name, cause) in [
        ("foreign", "UnknownCA"),
        ("expired", "CertificateExpired"),
        ("unlisted", "no role"),
        ("n0", "member"),
    ] {
        expect(site.remote(name, &[0], &["pause"]).await, 64, cause);
    }
    assert!(site.anonymous().build().unwrap().get(site.url(0) + "/status").send().await.is_err());
    let old_tls = site.anonymous().max_tls_version(reqwest::tls::Version::TLS_1_2).build().unwrap();
    assert!(old_tls.get(site.url(0)).send().await.unwrap_err().is_connect());
    assert_eq!(site.events(0, "command"), [] as [Value; 0]);

    // Each change of the file applies to a connection that is already open.
    fs::write(site.path("ca.pem"), &site.authority.cert).unwrap();
    fs::write(site.path("ca.key"), &*site.authority.key).unwrap();
    fs::set_permissions(site.path("ca.key"), fs::Permissions::from_mode(0o600)).unwrap();
    let (ca, out) = (show(site.directory.path()), show(&site.path("alice")));
    let (_, created) =
        output(Command::new(baton()).args(["tls", "client", "alice", "--ca", &ca, "--out", &out])).await;
    let fingerprint = created.lines().find_map(|line| line.strip_prefix("fingerprint ")).expect(&created);
    let (alice, denied) = (site.client("alice"), json!("permission_denied"));
    for (lines, code) in [
        ("viewer alice\n".to_owned(), &Value::Null),
        (String::new(), &denied),
        (format!("viewer alice\nrevoked {fingerprint}\n"), &denied),
        ("viewer alice\nnonsense\n".to_owned(), &denied),
        ("viewer alice\r\n".to_owned(), &Value::Null),
    ] {
        site.set_access(&lines);
        assert_eq!(&site.call(&alice, 0, (EVNODE, "Status"), json!({})).await["code"], code, "{lines}");
    }
    let (_, public) = site.members.answer(0, "/status").await.unwrap();
    assert!(!public.contains("alice"), "{public}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_needs_its_role_and_force_needs_a_reason() {
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    for words in [
        &["cluster", "status"][..],
        &["keys", "status"],
        &["log-level"],
        &["net-info"],
        &["profile"],
        &["cluster", "wait", "--caught-up"],
    ] {
        expect(site.remote("viewer", &[0], words).await, 0, "");
    }
    expect(site.remote("viewer", &[0], &["pause"]).await, 64, "requires operator");
    expect(site.remote("operator", &[0], &["queue", "list"]).await, 0, "0 transactions");
    expect(site.remote("operator", &[0], &["stop"]).await, 64, "requires admin");
    expect(
        site.remote("admin", &[0], &["stop", "--force", "--reason", "fire"]).await,
        64,
        "requires break-glass",
    );
    expect(site.remote("break-glass", &[0], &["stop", "--force"]).await, 64, "requires a reason");
    expect(site.remote("admin", &[0, 0], &["stop"]).await, 64, "exactly one URL");
    let misspelt =
        site.call(&site.client("admin"), 0, (ADMIN, "Remove"), json!({"name": "n0", "dryrun": true})).await;
    assert_eq!(misspelt["code"], "invalid_argument", "{misspelt}");
    assert_eq!(site.forced_commands(0).await, "0");

    let forced = json!({"force": true, "reason": "fire\nnow", "requester": "bob", "term": "999"});
    let stopped = site.call(&site.client("break-glass"), 0, (EVNODE, "StopSequencer"), forced).await;
    assert_eq!(stopped, json!({"stopped": true}));
    assert_eq!(site.forced_commands(0).await, "1");
    let events = site.events(0, "command");
    let (first, last) = (&events[0], &events[events.len() - 1]);
    assert_eq!((&first["certificate"], &first["command"]), (&json!("viewer"), &json!("pause")));
    assert_eq!(
        [&last["certificate"], &last["requester"], &last["outcome"]],
        ["break-glass", "bob", "paused"]
    );
    assert_eq!(last["command"], "pause: fire\nnow (term 999) by force");

    expect(site.remote("break-glass", &[0], &["stop", "--force", "--reason", "fire"]).await, 0, "stopping");
    assert_eq!(site.members.ended(0, PATIENCE).await, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rate_limit_is_per_certificate_and_spares_reads() {
    let mut site = Site::local(1, &["--control.rate_limit=1"]).await;
    site.members.start_all().await;
    let (operator, resume) = (site.client("operator"), (ADMIN, "Resume"));
    // The bucket refills by one token a minute, so only a stall that long admits another call.
    let is_limited =
        || async { site.call(&operator, 0, resume, json!({})).await["code"] == "resource_exhausted" };
    site.members.until("the rate limit", is_limited).await;
    assert!(site.call(&operator, 0, (EVNODE, "Health"), json!({})).await["healthy"].is_boolean());
    assert_eq!(site.call(&site.client("admin"), 0, resume, json!({})).await, json!({}));
}
