//! The members whose release is too old for this one. This node neither calls them nor serves their calls.

use std::collections::BTreeMap;

use baton_messages::sync::Mutex;
use baton_messages::types::MemberId;

use super::transport::{CallError, Caller};

/// The major and minor version of the oldest release that can share a cluster with this one.
const OLDEST: (u64, u64) = (0, 6);

/// Returns whether a version such as `0.5.0` is too old.
pub(crate) fn is_outdated(version: &str) -> bool {
    let mut numbers = version.split('.').map(str::parse::<u64>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) < OLDEST,
        _ => false,
    }
}

/// Returns the operator's message about an outdated node. `version` is `None` if the node does not report it.
pub(crate) fn refusal(name: &str, version: Option<&str>) -> String {
    let (major, minor) = OLDEST;
    let release = version.unwrap_or("an older release");
    format!("{name} runs {release}: upgrade to {major}.{minor}.0 first")
}

#[derive(Debug)]
struct Refused {
    /// The boot counter of the outdated process.
    boot: u64,
    reason: String,
}

/// The refused members.
#[derive(Debug, Default)]
pub(crate) struct Outdated(Mutex<BTreeMap<MemberId, Refused>>);

impl Outdated {
    /// Refuses a member until it calls with a higher boot counter.
    pub(crate) fn refuse(&self, member: MemberId, boot: u64, reason: String) {
        self.0.lock().insert(member, Refused { boot, reason });
    }

    /// Checks an outgoing call.
    pub(crate) fn check_callee(&self, member: MemberId) -> Result<(), CallError> {
        match self.0.lock().get(&member) {
            Some(refused) => Err(CallError::Refused(refused.reason.clone())),
            None => Ok(()),
        }
    }

    /// Checks an incoming call. A restart ends the refusal, because it may be an upgrade.
    pub(crate) fn check_caller(&self, caller: &Caller) -> Result<(), String> {
        let mut members = self.0.lock();
        match members.get(&caller.id) {
            Some(refused) if caller.boot <= refused.boot => Err(refused.reason.clone()),
            Some(_) => {
                members.remove(&caller.id);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Discards the state of former members.
    pub(crate) fn retain(&self, is_member: impl Fn(MemberId) -> bool) {
        self.0.lock().retain(|member, _| is_member(*member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_number() {
        for version in ["0.1.0", "0.2.0 (80f2df9)", "0.5.9"] {
            assert!(is_outdated(version), "{version}");
        }
        for version in ["0.6.0", "0.7.0-rc.1", "0.10.0", "1.0.0"] {
            assert!(!is_outdated(version), "{version}");
        }
    }
}
