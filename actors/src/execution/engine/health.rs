//! Derives the engine's health from the results of its calls.

use std::time::Duration;

use baton_messages::engine::EngineError;

/// The engine's current problems, and the problem that was last reported.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// Set while a call is past its timeout.
    hung: Option<String>,
    /// Set if the last call returned `Unavailable`.
    unavailable: Option<String>,
    /// Set if the engine lacks a rule that the next block announces. Other calls still succeed, so only a successful
    /// execution or a rollback clears it.
    declined: Option<String>,
    /// Set if a block fails on every member. Cleared by a successful execution or a rollback.
    poison: Option<String>,
    /// Set if the engine's state is damaged. Never cleared.
    corrupt: Option<String>,
    reported: Option<String>,
}

impl Health {
    /// Records that a call has exceeded its timeout.
    pub(super) fn record_timeout(&mut self, call: &str, limit: Duration) {
        self.hung = Some(format!("the engine has not responded to {call} for {limit:?}"));
    }

    /// Returns a description of the hung call, if there is one.
    pub(super) fn hung(&self) -> Option<&str> {
        self.hung.as_deref()
    }

    /// Records that a call returned, with its error if it failed.
    pub(super) fn record_reply(&mut self, error: Option<&EngineError>) {
        self.hung = None;
        self.unavailable = None;
        match error {
            Some(error @ EngineError::Unavailable(_)) => self.unavailable = Some(error.to_string()),
            Some(error @ EngineError::Poison { .. }) => self.poison = Some(error.to_string()),
            Some(error @ EngineError::Corrupt(_)) => self.corrupt = Some(error.to_string()),
            Some(
                EngineError::NotNext { .. }
                | EngineError::OtherBlock { .. }
                | EngineError::CannotRollBack { .. },
            )
            | None => {}
        }
    }

    /// Records that the engine has declined a block with an announced rule. Returns whether it did so before, for the same
    /// reason.
    pub(super) fn record_declined(&mut self, reason: String) -> bool {
        self.declined.replace(reason.clone()) == Some(reason)
    }

    /// Records a successful execution.
    pub(super) fn executed(&mut self) {
        self.declined = None;
        self.poison = None;
    }

    /// Records a successful rollback.
    pub(super) fn rolled_back(&mut self) {
        self.declined = None;
        self.poison = None;
    }

    /// Returns the most severe problem if it differs from the last report. `Some(None)` means that the engine
    /// has recovered.
    pub(super) fn changed(&mut self) -> Option<Option<String>> {
        let reason = [&self.corrupt, &self.poison, &self.hung, &self.unavailable, &self.declined];
        let reason = reason.into_iter().flatten().next().cloned();
        if reason == self.reported {
            return None;
        }
        self.reported.clone_from(&reason);
        Some(reason)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;

    use super::*;

    #[test]
    fn a_problem_and_its_recovery_are_each_reported_once() {
        let mut health = Health::default();
        assert_eq!(health.changed(), None);
        let away = EngineError::Unavailable("refused".into());
        health.record_reply(Some(&away));
        assert_eq!(health.changed(), Some(Some(away.to_string())));
        health.record_reply(Some(&away));
        assert_eq!(health.changed(), None);
        health.record_reply(None);
        assert_eq!(health.changed(), Some(None));
    }

    #[test]
    fn a_poison_error_is_cleared_by_a_successful_execution() {
        let mut health = Health::default();
        let poison = EngineError::Poison { height: Height(3), index: Some(1), reason: "fails".into() };
        health.record_reply(Some(&poison));
        assert_eq!(health.changed(), Some(Some(poison.to_string())));
        health.record_reply(None);
        assert_eq!(health.changed(), None, "other answers do not change the block");
        health.executed();
        assert_eq!(health.changed(), Some(None));
    }

    #[test]
    fn a_corruption_error_is_never_cleared() {
        let mut health = Health::default();
        let damage = EngineError::Corrupt("a node is missing".into());
        health.record_reply(Some(&damage));
        assert_eq!(health.changed(), Some(Some(damage.to_string())));
        health.record_reply(None);
        health.executed();
        health.rolled_back();
        assert_eq!(health.changed(), None);
    }

    #[test]
    fn an_error_reply_clears_the_hung_state() {
        let mut health = Health::default();
        health.record_timeout("position", Duration::from_secs(1));
        assert!(health.changed().flatten().is_some());
        health.record_reply(Some(&EngineError::NotNext { asked: Height(3), at: Height(1) }));
        assert_eq!(health.changed(), Some(None));
    }
}
