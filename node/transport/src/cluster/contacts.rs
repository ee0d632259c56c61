//! Logs changes in the reachability of members. Each change is logged once per member, not once per
//! connection.

use std::collections::BTreeMap;

use baton_messages::sync::Mutex;
use tracing::{debug, info};

/// The reachability of one member.
#[derive(Clone, Copy, Debug, Default)]
struct Contact {
    /// Number of open outbound connections.
    open: usize,
    /// Whether the member was last logged as reachable or as unreachable. `None` if nothing has been logged.
    reached: Option<bool>,
}

/// The reachability of every dialled member, by name.
#[derive(Debug, Default)]
pub(super) struct Contacts(Mutex<BTreeMap<String, Contact>>);

impl Contacts {
    /// Records that a connection was opened.
    pub(super) fn opened(&self, name: &str) {
        let changed = self.change(name, |contact| {
            contact.open += 1;
            contact.reached.replace(true) != Some(true)
        });
        if changed {
            info!("connected to {name}");
        }
    }

    /// Records that a connection ended. An intentional close (`on_purpose`) does not make the member
    /// unreachable.
    pub(super) fn ended(&self, name: &str, reason: &str, on_purpose: bool) {
        let changed = self.change(name, |contact| {
            contact.open = contact.open.saturating_sub(1);
            !on_purpose && contact.open == 0 && contact.reached.replace(false) == Some(true)
        });
        if changed {
            info!("lost the connection to {name}: {reason}")
        } else {
            debug!(name, reason, "a connection ended")
        }
    }

    /// Records a failed connection attempt.
    pub(super) fn failed(&self, name: &str, reason: &str) {
        let changed =
            self.change(name, |contact| contact.open == 0 && contact.reached.replace(false) != Some(false));
        if changed { info!("cannot reach {name}: {reason}") } else { debug!(name, reason, "cannot connect") }
    }

    /// Updates a member's entry and returns whether to log the change. An empty `name` is ignored: it stands
    /// for a node that was dialled by address only and is not a member yet.
    fn change(&self, name: &str, change: impl FnOnce(&mut Contact) -> bool) -> bool {
        let mut contacts = self.0.lock();
        !name.is_empty() && change(contacts.entry(name.to_owned()).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::breakage::CLOSED;

    fn reached(contacts: &Contacts) -> Option<bool> {
        contacts.0.lock()["n2"].reached
    }

    #[test]
    fn a_member_is_unreachable_only_after_its_last_connection_ends() {
        let contacts = Contacts::default();
        contacts.failed("n2", "Connection refused");
        assert_eq!(reached(&contacts), Some(false));
        contacts.opened("n2");
        contacts.opened("n2");
        assert_eq!(reached(&contacts), Some(true));
        contacts.ended("n2", CLOSED, false);
        assert_eq!(reached(&contacts), Some(true), "another one is open");
        contacts.ended("n2", "not used", true);
        assert_eq!(reached(&contacts), Some(true), "it was not needed");
        contacts.failed("n2", "Connection refused");
        assert_eq!(reached(&contacts), Some(false));
    }
}
