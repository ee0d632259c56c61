//! Reports near deadlines, a running member's verdict on whether it could take over, and a running full node's
//! readiness.
//!
//! These findings are only warnings, because `install.sh` must be able to install the repair.

use baton_messages::control::Options;
use baton_messages::reason::{Kind, Scope};
use baton_runtime::config::{Config, table};
use baton_runtime::deadlines::sources;
use baton_web::admin::client;
use baton_web::admin::protocol::{Answer, Command};
use baton_web::admin::status::{Behind, behind};
use baton_web::deadlines::Deadlines;
use baton_web::public_status::PublicStatus;
use futures::future::join_all;

use super::finding::Finding;
use super::{clock, ports};
use crate::backup::drill;

const DEADLINE: &str = "deadline";
const REASONS: &str = "see docs/reference/reasons.md";
const CUT_LINK: &str = "see \"A link is cut\" in docs/operate/failures.md";
const REMEDY: &str = "see \"Deadlines\" in docs/operate/monitor.md";

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let world = clock::world();
    let now = i64::try_from(world.now().0 / 1_000_000_000).unwrap_or(i64::MAX);
    let (mut findings, mut all, mut sources) = (vec![], vec![], sources(config, &world));
    let readings = join_all(sources.iter_mut().map(|source| source.read(now))).await;
    for (source, reading) in sources.iter().zip(readings) {
        match reading {
            Ok(found) => all.extend(found),
            Err(error) => findings.push(Finding::warning(
                DEADLINE,
                format!("unknown for {}: {error}", source.name()),
                REMEDY,
            )),
        }
    }
    let mut near = Deadlines::default().update(all, now);
    let answer =
        client::ask(config.files.root(), &config.files.admin_socket(), Command::Status, Options::default())
            .await;
    if let Ok(Answer::Status(status)) = answer {
        findings.push(match behind(&status) {
            Some(Behind::Unreachable(reason)) => Finding::warning("takeover", reason.to_string(), CUT_LINK),
            Some(reason) => Finding::warning("takeover", reason.to_string(), "see `baton cluster status`"),
            None => Finding::ok("takeover", "the running node is ready for a failover"),
        });
        let mut running = vec![];
        for line in &status.members {
            let is_own = Some(&line.id) == status.member_id.as_ref();
            for note in &line.notes {
                match note.kind {
                    kind if !is_own && kind.row().scope == Scope::Own => {}
                    // Only a running node has forecasts, and knows the credentials that it has loaded.
                    Kind::Deadline | Kind::Files => running.push(note.text.clone()),
                    Kind::Link | Kind::LeaderLink => {
                        findings.push(Finding::warning("reason", format!("{}: {note}", line.name), CUT_LINK));
                    }
                    _ => findings.push(Finding::warning("reason", format!("{}: {note}", line.name), REASONS)),
                }
            }
        }
        if !running.is_empty() {
            near = running;
        }
    }
    if !config.settings.value(table::NODE_AGGREGATOR)
        && ports::is_running(config)
        && let Ok(status) = drill::status(&config.rpc.address).await
    {
        findings.push(readiness(&status));
    }
    findings.extend(near.iter().map(|text| Finding::warning(DEADLINE, text, REMEDY)));
    findings
}

/// Judges the status of a running full or light node.
fn readiness(status: &PublicStatus) -> Finding {
    const CHECK: &str = "readiness";
    if let Some(missing) = status.retention.as_ref().and_then(|retention| retention.missing.as_ref()) {
        return Finding::warning(CHECK, "the running node cannot catch up", missing);
    }
    if status.ready {
        return Finding::ok(CHECK, "the running node is ready");
    }
    // A healthy node is not ready while it catches up.
    let found = format!("the running node is not ready: {}", status.reasons.join("; "));
    Finding::warning(CHECK, found, "see docs/operate/full-node.md")
}
