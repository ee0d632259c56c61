//! The measurements with which a member tells its own slowness from the cluster's load (ADR 67).

use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

/// A step of a block that leader and followers both take. New variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A sync of the store.
    Disk,
    /// A write of the guard.
    Guard,
    /// The longest call with which the engine builds or executes a block.
    Engine,
    /// An external key's signature of a header or a probe.
    Signer,
    /// A round trip to a quorum.
    Link,
}

impl Step {
    /// All steps, in the order of [`StepTimes`].
    pub const ALL: &'static [Self] = &[Self::Disk, Self::Guard, Self::Engine, Self::Signer, Self::Link];

    /// Returns the subject of a sentence about the step.
    #[must_use]
    pub const fn subject(self) -> &'static str {
        match self {
            Self::Disk => "a sync of the disk",
            Self::Guard => "a write to the guard's disk",
            Self::Engine => "a block in the engine",
            Self::Signer => "a request to the signer",
            Self::Link => "a round trip on the link to a quorum",
        }
    }

    /// Sends a measurement. It is dropped if the mailbox is full, because more follow.
    pub fn report(self, took: Duration, to: Option<&actix::Recipient<StepTimed>>) {
        if let Some(to) = to {
            let _ = to.try_send(StepTimed { step: self, took });
        }
    }
}

/// A step has ended. Sent by the engine, the signer and Raft to the supervisor.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StepTimed {
    pub step: Step,
    pub took: Duration,
}

/// A member's recent duration of each step, where it has measured one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepTimes(Vec<Option<Duration>>);

impl StepTimes {
    /// Collects the duration of every step.
    pub fn new(time: impl Fn(Step) -> Option<Duration>) -> Self {
        Self(Step::ALL.iter().copied().map(time).collect())
    }

    /// Returns the duration of one step.
    #[must_use]
    pub fn of(&self, step: Step) -> Option<Duration> {
        *self.0.get(step as usize)?
    }
}

/// Get this node's times. Sent by Raft to the supervisor, for another member.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "StepTimes")]
pub struct GetStepTimes {}

/// Collect the times of the other members that have an engine. Sent by the supervisor to the messenger.
///
/// The reply omits members that are unreachable, or whose release measures nothing.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "Vec<StepTimes>")]
pub struct SurveyStepTimes {}
