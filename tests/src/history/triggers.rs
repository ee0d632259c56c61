//! Faults that follow an event within milliseconds.
//!
//! A fault at a random time rarely hits a node that has just voted, installed a snapshot or reopened its
//! store. A [`What::On`] deed waits for such an event, and then strikes the node on which the event occurred.

use serde::{Deserialize, Serialize};

use super::deeds::Action;
use super::drive::Driver;
use super::{DiskFault, EngineFault, EventKind, Left, What, Who};

/// A kind of event on a member that can trigger a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    Started,
    Voted,
    Elected,
    Granted,
    GrantEnded,
    Signed,
    SnapshotInstalled,
    MembershipApplied,
    StoreFailed,
    StoreReopened,
}

impl Trigger {
    fn of(event: &EventKind) -> Option<Self> {
        Some(match event {
            EventKind::Started { .. } => Self::Started,
            EventKind::Voted { .. } => Self::Voted,
            EventKind::Leads { .. } => Self::Elected,
            EventKind::Granted { .. } => Self::Granted,
            EventKind::GrantEnded { .. } => Self::GrantEnded,
            EventKind::Signed { .. } => Self::Signed,
            EventKind::Installed { .. } => Self::SnapshotInstalled,
            EventKind::MembershipApplied { .. } => Self::MembershipApplied,
            EventKind::Trouble { text: Some(_) } => Self::StoreFailed,
            EventKind::Trouble { text: None } => Self::StoreReopened,
            _ => return None,
        })
    }
}

/// The fault that strikes the member on which a [`Trigger`] occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strike {
    Crash(Left),
    /// The member is cut off from all other members.
    Isolate,
    Freeze,
    Disk(DiskFault),
    Engine(EngineFault),
    /// The member's guard cannot be written.
    Guard,
}

impl Strike {
    fn deed(self, node: Who, for_ms: u64) -> What {
        match self {
            Self::Crash(left) => What::Crash { node, left, down_ms: for_ms },
            Self::Isolate => What::Partition { away: vec![node], for_ms },
            Self::Freeze => What::Freeze { node, for_ms },
            Self::Disk(fault) => What::Disk { node, fault, for_ms },
            Self::Engine(fault) => What::Engine { node, fault, for_ms },
            Self::Guard => What::Guard { node, for_ms },
        }
    }
}

/// A fault that waits for its trigger, and strikes once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Armed {
    pub(super) trigger: Trigger,
    pub(super) after_ms: u64,
    pub(super) strike: Strike,
    pub(super) for_ms: u64,
}

/// The faults that wait for their triggers, and the number of events that have been examined so far.
#[derive(Debug, Default)]
pub(super) struct Triggers {
    pub(super) armed: Vec<Armed>,
    events_seen: usize,
}

impl Driver {
    /// Schedules the faults whose triggers have occurred since the last call.
    pub(super) fn fire_triggers(&mut self) {
        let Triggers { armed, events_seen } = &mut self.triggers;
        let events = self.cluster.notes().since(*events_seen);
        *events_seen += events.len();
        let mut fired = vec![];
        for event in events {
            let trigger = Trigger::of(&event.what);
            let waiting = armed.iter().position(|armed| Some(armed.trigger) == trigger);
            if let Some((position, node)) =
                waiting.zip(event.node.filter(|node| *node < crate::cluster::FULL))
            {
                fired.push((armed.remove(position), node));
            }
        }
        for (Armed { after_ms, strike, for_ms, .. }, node) in fired {
            self.schedule(after_ms, Action::Deed(strike.deed(Who::Node(node), for_ms)));
        }
    }
}
