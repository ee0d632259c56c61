//! The archiver's status, its metrics, and the limit on pruning.

use actix::Context;
use baton_messages::archive::{ArchiveView, LimitPruning};
use baton_messages::reason::Kind;

use super::Archiver;
use crate::retention::archive::Head;

impl Archiver {
    pub(super) fn view(&self) -> ArchiveView {
        let reader = &self.task.reader;
        let mut view = ArchiveView {
            height: self.head.as_ref().map(|head| head.last),
            snapshot: self.head.as_ref().and_then(|head| head.snapshots.last()).map(|listed| listed.height),
            trouble: [&self.round_error, &self.chore_error, &self.reading_error]
                .iter()
                .find_map(|error| error.message.clone()),
            lost: self.head.as_ref().and_then(Head::lost),
            ..ArchiveView::default()
        };
        let completed = self.head.as_ref().and_then(|head| head.check.completed);
        view.check_age_seconds = completed.map(|began| self.world.now().distance(began).as_secs());
        if view.height.unwrap_or_default() < reader.tip().height {
            let next = view.height.and_then(|last| reader.header(last.next()).ok().flatten());
            view.lag_seconds =
                next.map_or(self.began.elapsed(), |header| self.world.now().distance(header.time)).as_secs();
        }
        view
    }

    fn report_problems(&mut self, problems: Vec<String>) {
        if problems != self.reported {
            self.links.reasons.do_send(Kind::Archive.found(problems.clone()));
            self.reported = problems;
        }
    }

    pub(super) fn report(&mut self, _: &mut Context<Self>) {
        let view = self.view();
        self.report_problems(view.problems());
        let metrics = &self.task.setup.metrics;
        let to_gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        metrics.height.set(to_gauge(view.height.unwrap_or_default().0));
        metrics.snapshot.set(to_gauge(view.snapshot.unwrap_or_default().0));
        metrics.lag.set(to_gauge(view.lag_seconds));
        metrics.failing.set(i64::from(view.trouble.is_some()));
        let pass = self.head.as_ref().and_then(|head| head.check.pass.as_ref());
        let unchecked = pass.map_or(self.began.elapsed(), |pass| self.world.now().distance(pass.began));
        metrics.check_age.set(to_gauge(view.check_age_seconds.unwrap_or(unchecked.as_secs())));
        metrics.lost.set(to_gauge(view.lost.map_or(0, |(from, to)| to.next().0.saturating_sub(from.0))));
        let reader = &self.task.reader;
        let last_missing = reader.gaps().pop().map(|(_, last)| last);
        let released =
            self.head.as_ref().map(|head| self.release.limit(head, reader.tip().height, last_missing));
        self.links.pruning.do_send(LimitPruning(released.unwrap_or_default()));
    }
}
