//! Decides when clock skew is reported to the operator.

use std::time::Duration;

/// Number of consecutive checks that must find skew before the alarm is raised.
const CHECKS_TO_RAISE: u32 = 3;
/// Number of checks between repeated warnings.
const CHECKS_TO_REPEAT: u32 = 60;

/// The kind and size of a clock skew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Skew {
    /// Another clock disputes this node's, or none confirms a long step of the chain's time.
    Doubted(Duration),
    /// This node's clock jumped ahead, so the node keeps its block timestamps behind its clock.
    HeldBack(Duration),
    /// Block timestamps are ahead of this node's clock.
    ChainAhead(Duration),
    /// Block timestamps are behind this node's clock.
    ChainBehind(Duration),
}

impl Skew {
    const fn by(self) -> Duration {
        match self {
            Self::Doubted(by) | Self::HeldBack(by) | Self::ChainAhead(by) | Self::ChainBehind(by) => by,
        }
    }
}

/// The message to log after a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlarmEvent {
    /// There is nothing to log.
    Nothing,
    /// The skew exceeds the limit.
    Off {
        /// The measured skew.
        off: Skew,
        /// Whether this is a new alarm rather than a repeated warning.
        first: bool,
    },
    /// The skew has ended.
    Over,
}

/// Debounces clock checks into one alarm with periodic reminders.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alarm {
    limit: Duration,
    raised: bool,
    checks: u32,
}

impl Alarm {
    /// Creates an alarm for skew greater than `limit`.
    #[must_use]
    pub(crate) const fn new(limit: Duration) -> Self {
        Self { limit, raised: false, checks: 0 }
    }

    /// Processes one check. To avoid flapping, a raised alarm ends only when the skew falls to half the
    /// limit.
    pub(crate) fn look(&mut self, off: Option<Skew>) -> AlarmEvent {
        let enough = if self.raised { self.limit / 2 } else { self.limit };
        let Some(off) = off.filter(|off| off.by() > enough) else {
            self.checks = 0;
            return if std::mem::take(&mut self.raised) { AlarmEvent::Over } else { AlarmEvent::Nothing };
        };
        self.checks += 1;
        let due = if self.raised { CHECKS_TO_REPEAT } else { CHECKS_TO_RAISE };
        if self.checks < due {
            return AlarmEvent::Nothing;
        }
        self.checks = 0;
        AlarmEvent::Off { off, first: !std::mem::replace(&mut self.raised, true) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);

    fn ahead(seconds: u64) -> Option<Skew> {
        Some(Skew::ChainAhead(Duration::from_secs(seconds)))
    }

    #[test]
    fn brief_skew_raises_no_alarm() {
        let mut alarm = Alarm::new(LIMIT);
        for _ in 0..100 {
            assert_eq!(alarm.look(ahead(6)), AlarmEvent::Nothing);
            assert_eq!(alarm.look(ahead(6)), AlarmEvent::Nothing);
            assert_eq!(alarm.look(ahead(5)), AlarmEvent::Nothing);
        }
    }

    #[test]
    fn lasting_skew_raises_one_alarm_and_a_reminder_every_60_checks() {
        let mut alarm = Alarm::new(LIMIT);
        let messages: Vec<_> = (0..2 + 60 * 2 + 1).map(|_| alarm.look(ahead(6))).collect();
        let off = Skew::ChainAhead(Duration::from_secs(6));
        assert_eq!(messages[2], AlarmEvent::Off { off, first: true });
        assert_eq!(messages[62], AlarmEvent::Off { off, first: false });
        assert_eq!(messages[122], AlarmEvent::Off { off, first: false });
        assert_eq!(messages.iter().filter(|messages| **messages != AlarmEvent::Nothing).count(), 3);
    }

    #[test]
    fn the_alarm_ends_only_when_skew_falls_to_half_the_limit() {
        let mut alarm = Alarm::new(LIMIT);
        for _ in 0..3 {
            alarm.look(ahead(6));
        }
        assert_eq!(alarm.look(ahead(4)), AlarmEvent::Nothing);
        assert_eq!(alarm.look(ahead(2)), AlarmEvent::Over);
        assert_eq!(alarm.look(None), AlarmEvent::Nothing);
    }
}
