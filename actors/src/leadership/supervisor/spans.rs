//! Records the stages of a failover as spans.

use std::time::Duration;

use baton_messages::types::Role;
use baton_ports::step;

use super::Supervisor;
use super::timeline::{Ended, Stage};

impl Supervisor {
    pub(super) fn trace_stage(&self, Ended { stage, term, cause, took }: Ended) {
        match stage {
            // The trace belongs to the new leader's term, which is known only after the election.
            Stage::Detected => {}
            Stage::Elected => {
                let detection = self.now().saturating_sub(self.timeline.last_sign() + took);
                step!("failover.detect", [Trace::Failover(term)], detection, ago_ns = took.as_nanos());
                step!("failover.elect", [Trace::Failover(term)], took);
            }
            Stage::Granted => step!("failover.grant", [Trace::Failover(term)], took),
            Stage::FirstBlock => {
                step!("failover.first_block", [Trace::Failover(term)], took);
                if let Some(whole) = self.timeline.last().filter(|_| self.plan.role() == (term, Role::Leader))
                {
                    let took = Duration::from_millis(whole.took_ms);
                    step!("failover", [Trace::Failover(term)], took, term = term.0, cause = cause.name());
                }
            }
        }
    }
}
