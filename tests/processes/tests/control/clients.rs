//! Other people's clients: `curl`, and `grpcurl` with the schemas in `messages/proto`.

use serde_json::json;

use super::*;

const SCHEMAS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../messages/proto");

/// Starts a single node, or reports a skip if `program` is not installed.
async fn site_for(test: &str, program: &str) -> Option<Site> {
    if Command::new(program).arg("--version").output().await.is_err() {
        sim::skip(test, program, "it is not installed");
        return None;
    }
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    Some(site)
}

/// Returns a client's command with the admin's certificate. Both programs have the same flags.
fn with_certificate(site: &Site, program: &str) -> Command {
    let mut command = Command::new(program);
    for (flag, file) in [("--cacert", "ca.pem"), ("--cert", "client.pem"), ("--key", "client.key")] {
        command.arg(flag).arg(site.path("admin").join(file));
    }
    command.env("NO_PROXY", "*").env("no_proxy", "*");
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_calls_the_control_api() {
    let Some(site) = site_for("curl_calls_the_control_api", "curl").await else { return };
    for (method, part) in [("Status", r#""leaderHint":"n0""#), ("StopSequencer", r#"{"stopped":true}"#)] {
        let mut curl = with_certificate(&site, "curl");
        curl.args(["-sS", "-H", "content-type: application/json", "-d", "{}"]);
        expect(output(curl.arg(format!("{}/{EVNODE}/{method}", site.url(0)))).await, 0, part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grpcurl_calls_the_control_api() {
    let Some(site) = site_for("grpcurl_calls_the_control_api", "grpcurl").await else { return };
    let call = async |service: &str, method: &str, request: Value| {
        let mut grpcurl = with_certificate(&site, "grpcurl");
        grpcurl.args([
            "-import-path",
            SCHEMAS,
            "-proto",
            "evnode/admin/v1/control.proto",
            "-proto",
            "baton/admin/v1/admin.proto",
        ]);
        output(grpcurl.args([
            "-d",
            &request.to_string(),
            &site.addresses[0].to_string(),
            &format!("{service}/{method}"),
        ]))
        .await
    };
    let (_, prepared) = call(EVNODE, "PrepareHandoff", json!({"target_id": "n0"})).await;
    let ticket = serde_json::from_str::<Value>(&prepared).expect(&prepared)["handoffTicket"].take();
    // grpcurl adds 64 to the gRPC status code.
    for (service, method, request, code, part) in [
        (EVNODE, "CompleteHandoff", json!({"handoff_ticket": ticket}), 0, r#""leaderId": "n0""#),
        (EVNODE, "CompleteHandoff", json!({"handoff_ticket": ticket}), 73, "FailedPrecondition"),
        (EVNODE, "Health", json!({}), 0, "blockHeight"),
        (EVNODE, "Status", json!({}), 0, "buildVersion"),
        (EVNODE, "StopSequencer", json!({"force": true, "reason": "x"}), 71, "PermissionDenied"),
        (EVNODE, "StopSequencer", json!({"idempotency_key": "k"}), 0, r#""stopped": true"#),
        (EVNODE, "StartSequencer", json!({"term": 999}), 73, "not 999"),
        (EVNODE, "StartSequencer", json!({}), 0, r#""activated": true"#),
        (ADMIN, "GetCluster", json!({}), 0, r#""role": "leader""#),
        (ADMIN, "Promote", json!({"names": ["n0"], "dry_run": true}), 0, "voters"),
        (ADMIN, "ImportTransactions", json!({"txs": ["YT1i"]}), 0, r#""outcome""#),
        (ADMIN, "Execute", json!({"command": {"queue_list": {"limit": 5}}}), 0, r#""chain_id": "chaos""#),
    ] {
        expect(call(service, method, request).await, code, part);
    }
    site.set_access("nonsense");
    expect(call(EVNODE, "Status", json!({})).await, 71, "PermissionDenied");
}
