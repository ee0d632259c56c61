//! The list of everything that will expire or fill up, for the status, the page and the metric (P14).
//!
//! The node decides the urgency, because only it knows a credential's lifetime. The alert just repeats it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tracing::{info, warn};

use crate::public_status;
use crate::units::time_left;

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
/// Seconds for which a forecast must stay near before it is announced, so that a burst of load raises no alert.
const FORECAST_DELAY: i64 = HOUR / 2;
/// A forecast wavers, so its page lasts until more than this time is left.
const FORECAST_PAGE_END: i64 = 3 * DAY;

/// Ends the note of a node that runs on certificates which its files no longer hold.
pub const UNUSABLE_FILES: &str = "has unusable files, so a restart would fail: see `baton config check`";

/// The kind of thing that ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Certificate,
    Token,
    Funds,
    Space,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::Token => "token",
            Self::Funds => "funds",
            Self::Space => "space",
        }
    }
}

/// The severity of a deadline's alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    None,
    Ticket,
    Page,
}

impl Urgency {
    const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Ticket => "ticket",
            Self::Page => "page",
        }
    }
}

/// The end of a credential or resource. All times are seconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadline {
    pub kind: Kind,
    /// The setting or service to which it belongs. The RPC port shows it, so it names no person or path.
    pub subject: &'static str,
    /// The validity period. It starts at zero if the start is unknown.
    pub period: Range<i64>,
}

impl Deadline {
    #[must_use]
    pub const fn new(kind: Kind, subject: &'static str, period: Range<i64>) -> Self {
        Self { kind, subject, period }
    }

    /// Returns the deadlines of certificates with these validity periods.
    #[must_use]
    pub fn of_certificates(subject: &'static str, periods: Vec<Range<i64>>) -> Vec<Self> {
        periods.into_iter().map(|period| Self::new(Kind::Certificate, subject, period)).collect()
    }

    /// Returns the length of the validity period, in seconds.
    #[must_use]
    pub const fn lifetime(&self) -> i64 {
        self.period.end.saturating_sub(self.period.start)
    }

    /// Returns whether an operator should act.
    #[must_use]
    pub fn is_near(&self, now: i64) -> bool {
        self.urgency(now) > Urgency::None
    }

    /// Describes the deadline for an operator.
    #[must_use]
    pub(crate) fn describe(&self, now: i64) -> String {
        let (subject, kind, left) = (self.subject, self.kind.name(), self.left(now));
        let time = time_left(left.unsigned_abs());
        match (self.kind, left > 0) {
            (Kind::Certificate | Kind::Token, true) => format!("a {kind} of {subject} expires in {time}"),
            (Kind::Certificate | Kind::Token, false) => format!("a {kind} of {subject} has expired"),
            (Kind::Funds | Kind::Space, true) => format!("{subject} runs out of {kind} in {time}"),
            (Kind::Funds | Kind::Space, false) => format!("{subject} has run out of {kind}"),
        }
    }

    const fn left(&self, now: i64) -> i64 {
        self.period.end.saturating_sub(now)
    }

    /// Renewal programs act by four fifths of a lifetime, so only its last sixth shows that renewal has failed.
    fn urgency(&self, now: i64) -> Urgency {
        let notice = if self.kind == Kind::Funds { 7 * DAY } else { 14 * DAY };
        match self.left(now) {
            left if left <= (self.lifetime() / 12).min(2 * DAY) => Urgency::Page,
            left if left <= (self.lifetime() / 6).min(notice) => Urgency::Ticket,
            _ => Urgency::None,
        }
    }
}

#[derive(Debug)]
struct Entry {
    left: i64,
    urgency: Urgency,
    near_since: Option<i64>,
    text: String,
}

type Entries = BTreeMap<(Kind, &'static str), Entry>;

/// The most urgent deadline of each kind and subject. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct Deadlines(Arc<Mutex<Entries>>);

impl Deadlines {
    /// Replaces the list, logs each change of urgency, and returns the descriptions of the near deadlines.
    pub fn update(&self, mut all: Vec<Deadline>, now: i64) -> Vec<String> {
        all.sort_by_key(|one| (one.kind, one.subject, std::cmp::Reverse(one.urgency(now)), one.period.end));
        all.dedup_by_key(|one| (one.kind, one.subject));
        let mut entries = self.entries();
        let earlier = std::mem::take(&mut *entries);
        for deadline in all {
            let (key, left, text) =
                ((deadline.kind, deadline.subject), deadline.left(now), deadline.describe(now));
            let before = earlier.get(&key);
            let since = before.and_then(|entry| entry.near_since).unwrap_or(now);
            let last_urgency = before.map_or(Urgency::None, |entry| entry.urgency);
            let is_forecast = matches!(deadline.kind, Kind::Funds | Kind::Space);
            let urgency = match deadline.urgency(now) {
                _ if is_forecast && left > HOUR && now - since < FORECAST_DELAY => Urgency::None,
                Urgency::Ticket
                    if is_forecast && last_urgency == Urgency::Page && left <= FORECAST_PAGE_END =>
                {
                    Urgency::Page
                }
                urgency => urgency,
            };
            match urgency {
                _ if urgency == last_urgency => {}
                Urgency::None => info!("no action is needed any more: {text}"),
                _ => warn!(urgency = urgency.name(), "{text}: see \"Deadlines\" in docs/operate/monitor.md"),
            }
            entries.insert(
                key,
                Entry { left, urgency, near_since: deadline.is_near(now).then_some(since), text },
            );
        }
        entries
            .values()
            .filter(|entry| entry.urgency > Urgency::None)
            .map(|entry| entry.text.clone())
            .collect()
    }

    /// Returns the list for `/status`.
    pub(crate) fn public(&self) -> Vec<public_status::Deadline> {
        let entries = self.entries();
        let lines = entries.iter().map(|((kind, subject), entry)| public_status::Deadline {
            kind: kind.name().to_owned(),
            subject: subject.to_string(),
            seconds_left: entry.left,
            urgency: entry.urgency.name().to_owned(),
            text: entry.text.clone(),
        });
        lines.collect()
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }
}

impl EncodeMetric for Deadlines {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for ((kind, subject), entry) in self.entries().iter() {
            let labels = [("kind", kind.name()), ("subject", *subject), ("urgency", entry.urgency.name())];
            encoder.encode_family(&labels)?.encode_gauge(&entry.left)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

baton_ports::metrics! {
    /// The metrics of the periodic checks.
    pub struct Metrics {
        prefix "" {
            pub list: Deadlines => "deadline_seconds", "Time until something expires or fills up, by kind, subject and urgency";
            pub maintenance: Gauge => "roster_maintenance", "1 while the roster suspends repairs";
            pub unreadable: Gauge => "deadline_unreadable_sources", "Files and services whose deadlines cannot be read";
            pub votes: Family<Vec<(&'static str, String)>, Gauge> => "roster_votes", "1 for each voter, and 0 for each learner";
            pub lacks_spare: Gauge => "roster_lacks_spare", "1 while repairs are on and spares are named, but none of them is healthy";
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_800_000_000;

    fn ending(kind: Kind, left: i64, lifetime: i64) -> Deadline {
        Deadline::new(kind, "s", NOW + left - lifetime..NOW + left)
    }

    #[test]
    fn the_notice_of_a_deadline_follows_its_lifetime() {
        for (kind, lifetime, ticket, page) in [
            (Kind::Token, 600, 100, 50),
            (Kind::Certificate, 365 * DAY, 14 * DAY, 2 * DAY),
            (Kind::Funds, NOW, 7 * DAY, 2 * DAY),
        ] {
            let found = [ticket + 1, ticket, page + 1, page, -1]
                .map(|left| ending(kind, left, lifetime).urgency(NOW).name());
            assert_eq!(found, ["none", "ticket", "ticket", "page", "page"]);
        }
    }

    #[test]
    fn a_fresh_certificate_does_not_hide_its_authoritys_end() {
        let chain = vec![ending(Kind::Certificate, 500, 600), ending(Kind::Certificate, 3 * DAY, 999 * DAY)];
        assert_eq!(Deadlines::default().update(chain, NOW), ["a certificate of s expires in 3 days"]);
    }

    #[test]
    fn a_forecast_that_wavers_around_two_days_keeps_paging() {
        for kind in [Kind::Space, Kind::Funds] {
            let list = Deadlines::default();
            list.update(vec![ending(kind, 50 * HOUR, NOW)], NOW - FORECAST_DELAY);
            let found = [50, 47, 50, 45, 72, 73, 50].map(|hours| {
                list.update(vec![ending(kind, hours * HOUR, NOW)], NOW);
                list.entries()[&(kind, "s")].urgency.name()
            });
            assert_eq!(found, ["ticket", "page", "page", "page", "page", "ticket", "ticket"]);
        }
    }

    #[test]
    fn a_forecast_is_announced_if_it_lasts_or_is_imminent() {
        let list = Deadlines::default();
        for (after, left, count) in [
            (0, DAY, 0),
            (900, 99 * DAY, 0),
            (1_800, DAY, 0),
            (3_600, DAY, 1),
            (3_601, 99 * DAY, 0),
            (3_602, 60, 1),
        ] {
            assert_eq!(
                list.update(vec![ending(Kind::Space, after + left, NOW)], NOW + after).len(),
                count,
                "{after}"
            );
        }
    }
}
