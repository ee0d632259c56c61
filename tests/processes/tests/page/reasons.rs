//! Shows every row of the table of reasons on the page.
//!
//! Real faults would take minutes each. The node's own functions therefore build each status, which then replaces the
//! cluster in the last reply of a running node.

use baton_messages::archive::ArchiveView;
use baton_messages::cluster::{ClusterView, Condition, MemberView};
use baton_messages::reason::Kind;
use baton_messages::status::NodeStatus;
use baton_messages::types::{Height, Member, MemberId};
use baton_web::admin::{problems, status};
use serde_json::{Value, json};
use sim::process::Browser;

/// Renders a changed status, and reads the page before the next reply replaces it.
const SHOW: &str = r"(changes) => {
    const real = known.status;
    known.status = { ...real, tip: { ...real.tip, time: real.now }, da: { ...real.da, trouble: null, backlog: 0 }, ...changes };
    known.failures = 0;
    node.at = moment();
    render();
    const cells = $('members').rows[1].cells;
    const visible = (id) => ($(id).hidden ? null : $(id).innerText);
    const shown = {
        level: $('state').className, sentence: $('state').querySelector('h1').textContent,
        version: cells[5].textContent, condition: cells[6].textContent, state: cells[6].className,
        problems: visible('problems'), archive: visible('archive'), funds: $('da-funds').textContent,
    };
    known.status = real;
    return shown;
}";

/// Returns five voters, so that the loss of one leaves a spare. `n2` has the reason.
fn cluster(reason: Option<String>) -> NodeStatus {
    let member = |id: u64| MemberView {
        id: MemberId(id),
        member: Member { name: format!("n{id}"), ..Member::default() },
        voter: true,
        condition: Some(Condition {
            reasons: reason.iter().filter(|_| id == 2).cloned().map(Into::into).collect(),
            ..Condition::default()
        }),
        told_ms_ago: Some(10),
        matched: None,
    };
    let view = ClusterView {
        members: (1..=5).map(member).collect(),
        silent_after_ms: 1_000,
        ..ClusterView::default()
    };
    NodeStatus { cluster: Some(view), ..NodeStatus::default() }
}

async fn show(browser: &mut Browser, node: &NodeStatus, spending: Value) -> Value {
    let status = status::status("n1", node);
    let problems = problems::all(&status, 1_000);
    let changes = json!({ "cluster": status, "problems": problems, "versions": { "n2": "1.2.3" }, "spending": spending });
    browser.evaluate(&format!("({SHOW})({changes})")).await
}

fn contains(shown: &Value, part: &str, text: &str) -> bool {
    shown[part].as_str().is_some_and(|part| part.contains(text))
}

/// Checks an open overview.
pub(super) async fn every_reason_has_its_colour(browser: &mut Browser) {
    let healthy = show(browser, &cluster(None), Value::Null).await;
    assert_eq!([&healthy["level"], &healthy["state"], &healthy["version"]], ["good", "done", "1.2.3"]);
    assert!(healthy["problems"].is_null() && healthy["archive"].is_null(), "{healthy}");

    for &kind in Kind::ALL {
        let reason = kind.because("<b>the cause</b>").to_string();
        let shown = show(browser, &cluster(Some(reason.clone())), Value::Null).await;
        let expected = match kind {
            Kind::Fork => ["bad", "failed"],
            Kind::RootTie => ["warn", "failed"],
            _ if kind.is_obstacle() => ["warn", "failed"],
            _ => ["warn", "warns"],
        };
        assert_eq!([&shown["level"], &shown["state"]], expected, "{shown}");
        assert_eq!(shown["condition"], reason);
        for part in ["sentence", "problems"] {
            assert!(contains(&shown, part, "n2") && contains(&shown, part, "<b>the cause</b>"), "{shown}");
        }
    }

    let mut silent = cluster(None);
    silent.cluster.as_mut().expect("it has a view").members[1].told_ms_ago = Some(60_000);
    let shown = show(browser, &silent, Value::Null).await;
    assert!(shown["level"] == "warn" && contains(&shown, "sentence", "n2 does not answer"), "{shown}");
    assert!(
        contains(&shown, "problems", "systemctl start") && !contains(&shown, "problems", ".md"),
        "{shown}"
    );

    let late = "(() => { known.failures = 1; node.at = moment(); node.at.wall -= 2500; return isOld(); })()";
    assert_eq!(browser.evaluate(late).await, false, "one failed or late reply is no outage");
}

/// Checks an open overview.
pub(super) async fn the_archive_and_the_funds_are_readable(browser: &mut Browser) {
    let archive = ArchiveView {
        height: Some(Height(777)),
        lag_seconds: 61,
        trouble: Some("the bucket is away".to_owned()),
        ..ArchiveView::default()
    };
    let node =
        NodeStatus { archive: Some(archive), ..cluster(Some("archive: the bucket is away".to_owned())) };
    for (days_left, funds) in [
        (0.000_124, "5 TIA, 10 s left"),
        (12.3, "5 TIA, 12 days left"),
        (167_435.0, "5 TIA, over a year left"),
    ] {
        let spending = json!({ "balance_tia": 5, "days_left": days_left, "cost_tia_per_day": null, "fees_per_day": null });
        let shown = show(browser, &node, spending).await;
        assert_eq!([&shown["level"], &shown["funds"]], ["warn", funds]);
        for text in ["the bucket is away", "777", "61 s"] {
            assert!(contains(&shown, "archive", text), "{shown}");
        }
    }
}
