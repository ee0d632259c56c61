//! The members' versions, for `baton cluster status` and the page.
//!
//! Members exchange their version with their settings. It changes only with a restart, so `/status` requests it once
//! for each boot of a member.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::{ClusterView, CompareSettings, MemberSettings, MemberView, VERSION_KEY};
use baton_messages::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout};

/// Minimum time between two surveys, and the timeout of one.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which `/status` waits for a survey. It is short, because the page reports a slow node as silent.
const WAIT: Duration = Duration::from_millis(250);

/// The versions by member name. A member whose version is unknown has no entry.
pub type Versions = BTreeMap<String, String>;

/// Extracts the versions from the members' settings.
#[must_use]
pub fn of(settings: &BTreeMap<String, MemberSettings>) -> Versions {
    settings
        .iter()
        .filter_map(|(name, settings)| Some((name.clone(), settings.get(VERSION_KEY)?.clone())))
        .collect()
}

/// Describes the versions of `members`. It names the members only if they differ.
pub(crate) fn describe<'a>(members: impl Iterator<Item = &'a str>, versions: &Versions) -> String {
    let mut groups: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for name in members {
        groups.entry(versions.get(name).map_or("unknown", String::as_str)).or_default().push(name);
    }
    let is_uniform = groups.len() == 1;
    let group = |(version, names): (&str, Vec<&str>)| {
        if is_uniform { version.to_owned() } else { format!("{version} on {}", names.join(" ")) }
    };
    groups.into_iter().map(group).collect::<Vec<_>>().join(", ")
}

/// A member's name and boot counter.
type Boot = (String, u64);

#[derive(Debug, Default)]
struct Known {
    /// The boots that have replied. An early release reports no version.
    boots: BTreeMap<Boot, Option<String>>,
    surveyed_at: Option<Instant>,
}

/// The source of the versions in `/status`. Clones share what is known. The default, for a full node, knows none.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    settings: Option<Recipient<CompareSettings>>,
    known: Arc<Mutex<Known>>,
}

impl Survey {
    /// Creates the survey of a member.
    #[must_use]
    pub fn new(settings: Recipient<CompareSettings>) -> Self {
        Self { settings: Some(settings), ..Self::default() }
    }

    /// Returns the version with which each member sent its last report.
    ///
    /// A member without a report for `silent_after_ms` causes no survey.
    pub(crate) async fn versions(&self, view: &ClusterView, silent_after_ms: u64) -> Versions {
        let all = boots(view, u64::MAX);
        let running = boots(view, silent_after_ms);
        if self.begin_if_due(&all, &running) {
            // The task continues without this request, for the next one.
            let _ = timeout(WAIT, tokio::spawn(self.clone().survey(running))).await;
        }
        let known = self.known();
        all.iter().filter_map(|boot| Some((boot.0.clone(), known.boots.get(boot)?.clone()?))).collect()
    }

    /// Forgets earlier boots, and returns whether the caller must run a survey.
    fn begin_if_due(&self, all: &[Boot], running: &[Boot]) -> bool {
        let mut known = self.known();
        known.boots.retain(|boot, _| all.contains(boot));
        let is_due = running.iter().any(|boot| !known.boots.contains_key(boot))
            && known.surveyed_at.is_none_or(|at| at.elapsed() >= SURVEY_INTERVAL);
        if is_due {
            known.surveyed_at = Some(Instant::now());
        }
        is_due
    }

    async fn survey(self, running: Vec<Boot>) {
        let Some(link) = &self.settings else { return };
        let Ok(replies) = link.send(CompareSettings).timeout(SURVEY_INTERVAL).await else { return };
        let mut known = self.known();
        for boot in running {
            if let Some(settings) = replies.get(&boot.0) {
                known.boots.insert(boot, settings.get(VERSION_KEY).cloned());
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

/// Returns the boots of the members whose last report is at most `max_age_ms` old.
fn boots(view: &ClusterView, max_age_ms: u64) -> Vec<Boot> {
    let is_recent = |line: &&MemberView| line.told_ms_ago.is_some_and(|ms| ms <= max_age_ms);
    let members = view.members.iter().filter(is_recent).filter(|line| !line.member.is_record());
    members.filter_map(|line| Some((line.member.name.clone(), line.condition.as_ref()?.boot))).collect()
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler, MessageResult};
    use tokio::task::LocalSet;
    use tokio::time::sleep;

    use super::*;
    use crate::admin::status::silent_after_ms;
    use crate::admin::status::tests::node_status;

    #[test]
    fn members_are_named_only_if_their_versions_differ() {
        let versions = Versions::from(
            [("a", "1"), ("b", "2"), ("c", "1")].map(|(name, version)| (name.to_owned(), version.to_owned())),
        );
        assert_eq!(describe(["a", "c"].into_iter(), &versions), "1");
        assert_eq!(describe(["a", "b", "c", "d"].into_iter(), &versions), "1 on a c, 2 on b, unknown on d");
    }

    /// A Raft actor that reports the number of its surveys as the version of `n2`. `n1` reports no version.
    struct Counting(u32);

    impl Actor for Counting {
        type Context = Context<Self>;
    }

    impl Handler<CompareSettings> for Counting {
        type Result = MessageResult<CompareSettings>;

        fn handle(&mut self, _: CompareSettings, _: &mut Context<Self>) -> Self::Result {
            self.0 += 1;
            let settings = MemberSettings::from([(VERSION_KEY.to_owned(), self.0.to_string())]);
            MessageResult(BTreeMap::from([
                ("n1".to_owned(), MemberSettings::new()),
                ("n2".to_owned(), settings),
            ]))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_version_is_requested_once_for_each_boot() {
        let test = async {
            let survey = Survey::new(Counting(0).start().recipient());
            let mut view = node_status().cluster.unwrap();
            let second = SURVEY_INTERVAL / 5;
            for (boot, pause, expected) in [
                (1, Duration::ZERO, Some("1")),
                (1, SURVEY_INTERVAL, Some("1")),
                (2, Duration::ZERO, Some("2")),
                // The version of an earlier boot is never shown, and restarts cause no flood of surveys.
                (3, second, None),
                (3, SURVEY_INTERVAL, Some("3")),
            ] {
                sleep(pause).await;
                view.members[1].condition.as_mut().unwrap().boot = boot;
                let versions = survey.versions(&view, silent_after_ms(&view)).await;
                assert_eq!(versions.get("n2").map(String::as_str), expected, "boot {boot}");
                assert_eq!(versions.get("n1"), None);
            }
        };
        LocalSet::new().run_until(test).await;
    }
}
