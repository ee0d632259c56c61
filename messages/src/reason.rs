//! The reasons why a member is not in order, and the one table of their effects (ADR 67).
//!
//! Every decision reads a reason's [`Kind`]. Its text is for people. Types that hold reasons as strings, such as
//! `Condition` and `Eligibility`, hold `name: text`, and [`Kind::of`] decodes the name.

use std::fmt;

use actix::Message;
use serde::Serialize;

/// One consequence of a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Effect {
    /// A leader loses its grant at once. With any other effect, it continues until a better member takes over.
    Stops,
    /// The member cannot produce blocks.
    Produces,
    /// The member's last term ended without blocks. A leader that stalls too does not hand over to it.
    Stalls,
    /// The member may fail to start as leader. A running leader is unaffected.
    TakesOver,
    /// The member cannot post to DA.
    Posts,
    /// The member failed to post in its last term, and only another term can test it.
    Unproven,
    /// The member cannot keep the block time.
    Pace,
    /// A failover cannot count on the member's vote.
    Votes,
    /// The member is not ready for clients.
    Serves,
    /// The member works, but another one should lead.
    Advisory,
}

/// Whether the next leader would inherit a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The cause is on this member, so a hand-over or a spare can cure it.
    Own,
    /// The cause concerns the chain. It moves neither leadership nor a vote.
    Shared,
}

/// The event that ends a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ends {
    /// The member catches up, or a rollout completes.
    ByItself,
    /// The part works again, which may need an operator.
    OnRecovery,
    /// An operator repairs something.
    OnRepair,
    /// A time passes without a new occurrence.
    InTime,
    /// The reason is the member's role.
    Never,
}

/// The weight with which the status and the page show a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// Everything works, but an operator should check the cause.
    Warning,
    /// A member, or the cluster, cannot do its job.
    Failure,
    /// The chain itself is damaged, even if blocks continue.
    Critical,
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Row {
    /// The name in status output and metrics, and between members.
    pub name: &'static str,
    /// The kind that is sent to a release without this row. With `None`, that release is not notified.
    pub fallback: Option<Kind>,
    /// A reason without effects is a warning.
    pub effects: &'static [Effect],
    pub scope: Scope,
    pub ends: Ends,
    /// The description in the manual.
    pub meaning: &'static str,
}

macro_rules! table {
    ($($kind:ident $name:literal $(as $fallback:ident)?, [$($effect:ident)*], $scope:ident, $ends:ident, $meaning:literal;)*) => {
        /// The type of a reason.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Kind {
            $(#[doc = $meaning] $kind,)*
        }

        impl Kind {
            /// All kinds, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// Returns this kind's row of the table.
            #[must_use]
            pub const fn row(self) -> Row {
                match self {
                    $(Self::$kind => Row {
                        name: $name,
                        fallback: table!(@fallback $($fallback)?),
                        effects: &[$(Effect::$effect),*],
                        scope: Scope::$scope,
                        ends: Ends::$ends,
                        meaning: $meaning,
                    },)*
                }
            }
        }
    };
    (@fallback) => { None };
    (@fallback $kind:ident) => { Some(Kind::$kind) };
}

// A fallback must be a kind of version 0.2.0, which are those that are their own fallback.
table! {
    Raft "raft" as Raft, [Stops Produces Votes Serves], Own, ByItself, "Raft is restarting";
    Engine "engine" as Engine, [Stops Produces Serves], Own, OnRepair, "The engine fails or does not reply";
    Execution "execution" as Execution, [Stops Produces Serves], Own, ByItself, "The engine is behind the tip";
    Disk "disk" as Disk, [Stops Produces Serves], Own, OnRepair, "The disk is full or fails";
    Storage "storage" as Storage, [Stops Produces Votes Serves], Own, OnRecovery, "A write to the disk hangs";
    Bodies "bodies" as Bodies, [Stops Produces Serves], Own, ByItself, "Old blocks are being fetched";
    Takeover "takeover" as Takeover, [Stops Produces Serves], Own, ByItself, "The last block is not confirmed";
    Signer "signer" as Signer, [Stops Produces Serves], Own, OnRepair, "The node is ending with exit code 70";
    Guard "guard" as Guard, [Produces Serves], Own, OnRecovery, "The guard refuses to sign";
    Key "key" as Key, [Produces], Own, OnRepair, "A needed key is missing, or its signer is unavailable";
    Progress "progress" as Progress, [Produces Stalls Serves], Own, OnRecovery, "A due block was not produced";
    Stalled "stalled", [Stalls], Own, InTime, "No block has followed since the member stalled as leader";
    Settings "settings" as Settings, [Advisory], Own, ByItself, "The settings differ from the cluster's";
    Rules "rules" as Rules, [Stops Produces Serves], Own, OnRecovery, "The next block's rules are not the cluster's";
    Witness "witness" as Witness, [Stops Produces], Own, Never, "The node has no engine and no key";
    Vote "vote" as Vote, [Produces Votes Serves], Own, OnRecovery, "The node was removed, or its disk was rolled back";
    Connections "connections" as Connections, [TakesOver Votes], Own, OnRepair, "The certificate has expired, or new connections reach no majority";
    Majority "majority" as Connections, [Votes], Own, OnRepair, "New connections reach a majority only with the leader";
    Da "da" as Da, [Posts], Own, OnRepair, "A follower's DA node fails, or its account cannot pay one fee, while the leader posts";
    DaNode "da_node" as Da, [Posts], Own, OnRecovery, "The member's DA node fails, lags or lacks blobs while another works";
    DaNetwork "da_network" as Da, [Posts], Own, OnRepair, "The member's DA node is on another network than the chain";
    Refused "refused" as Da, [Posts], Own, InTime, "DA took no block from the member, and none from another since";
    Unproven "unproven", [Unproven], Own, InTime, "DA took no block from the member, but took its successor's";
    Clock "clock" as Settings, [Advisory], Own, OnRecovery, "The clock is wrong";
    Slow "slow" as Settings, [Pace], Own, OnRecovery, "The disk, engine, signer or link is too slow for the block time";
    Deadline "deadline", [], Own, OnRepair, "Something expires or fills up soon";
    Files "files", [], Own, OnRepair, "The member's certificate on disk would fail the next start";
    Fork "fork", [], Shared, InTime, "The key signed two blocks of one height";
    DaLimit "da_limit", [], Shared, ByItself, "Demand exceeds the DA layer's rate, so blocks are smaller";
    HeldBack "held_back", [], Shared, OnRecovery, "The leader waits for DA or the genesis time, or its next block is overdue";
    Unknown "unknown" as Unknown, [Produces Serves], Own, OnRecovery, "A reason without a known name";
    DaRead "da_read", [], Own, OnRecovery, "The member's DA node serves no blobs";
    DaMove "da_move", [], Own, ByItself, "The member has moved to another DA network, and the chain has not yet";
    Archive "archive", [], Own, OnRecovery, "The member cannot read or write the archive, or the archive has lost blocks";
    Retention "retention", [], Own, OnRepair, "Pruning or snapshots have stood still for half an hour";
    Inbound "inbound" as Connections, [TakesOver Votes Advisory], Own, OnRecovery, "The leader, or a majority, cannot call the member";
    Outbound "outbound" as Connections, [TakesOver Serves], Own, OnRecovery, "The member cannot call a majority, although that runs";
    LeaderLink "leader_link", [Serves], Own, OnRecovery, "The member cannot call the leader";
    Link "link", [], Own, OnRecovery, "The member cannot call another running member";
}

impl Kind {
    /// Returns the name in status output and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.row().name
    }

    /// Looks a kind up by its name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Decodes the kind of a reason in the form `name: text`.
    #[must_use]
    pub fn of(reason: &str) -> Self {
        reason.split(':').next().and_then(Self::named).unwrap_or(Self::Unknown)
    }

    /// Decodes the kinds of a list of reasons.
    pub fn all_of(reasons: &[String]) -> impl Iterator<Item = Self> + Clone + '_ {
        reasons.iter().map(|reason| Self::of(reason))
    }

    /// Returns whether the table lists `effect` for this kind.
    #[must_use]
    pub const fn has(self, effect: Effect) -> bool {
        let mut effects = self.row().effects;
        while let [first, rest @ ..] = effects {
            if *first as u8 == effect as u8 {
                return true;
            }
            effects = rest;
        }
        false
    }

    /// Returns whether a member with this reason is not eligible.
    #[must_use]
    pub fn is_obstacle(self) -> bool {
        [Effect::Produces, Effect::TakesOver, Effect::Posts, Effect::Votes]
            .into_iter()
            .any(|effect| self.has(effect))
    }

    /// Returns whether an operator's hand-off to a member with this reason is refused, because the lead would
    /// move on at once. A reason that ends in time is a memory of an earlier term, which a new term clears.
    #[must_use]
    pub fn refuses_hand_off(self) -> bool {
        let Row { effects, scope, ends, .. } = self.row();
        let weighs = effects.iter().any(|effect| !matches!(effect, Effect::Votes | Effect::Serves));
        self.has(Effect::Produces) || (weighs && scope == Scope::Own && ends != Ends::InTime)
    }

    /// Returns whether this kind has no effect.
    #[must_use]
    pub const fn is_warning(self) -> bool {
        self.row().effects.is_empty()
    }

    /// Returns the weight of this kind for an operator.
    #[must_use]
    pub fn severity(self) -> Severity {
        if self == Self::Fork {
            Severity::Critical
        } else if self.is_obstacle() {
            Severity::Failure
        } else {
            Severity::Warning
        }
    }

    /// Returns whether a healthy witness has this reason, because it has no engine.
    #[must_use]
    pub const fn is_normal_for_witness(self) -> bool {
        matches!(self, Self::Witness | Self::Execution)
    }

    /// Returns whether a healthy member with [`Self::DaMove`] has this reason, because it cannot use DA yet.
    #[must_use]
    pub const fn is_normal_in_da_move(self) -> bool {
        matches!(self, Self::Da | Self::DaNode | Self::DaNetwork)
    }

    /// Creates a reason of this kind.
    #[must_use]
    pub fn because(self, text: impl Into<String>) -> Reason {
        Reason { kind: self, text: text.into() }
    }

    /// Returns the message that replaces this node's reasons of this kind. Without `texts`, they end.
    #[must_use]
    pub fn found(self, texts: impl IntoIterator<Item = String>) -> ReasonsFound {
        ReasonsFound { kind: self, texts: texts.into_iter().collect() }
    }
}

/// A reason, displayed as `name: text`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reason {
    pub kind: Kind,
    /// The cause and the remedy, for people.
    pub text: String,
}

impl Reason {
    /// Decodes the displayed form.
    #[must_use]
    pub fn decode(reason: &str) -> Self {
        let known =
            reason.split_once(':').and_then(|(name, text)| Some((Kind::named(name)?, text.trim_start())));
        let (kind, text) = known.unwrap_or((Kind::Unknown, reason));
        kind.because(text)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.kind.name(), self.text)
    }
}

/// Returns the start of the text of a [`Kind::Link`] or [`Kind::LeaderLink`]. Other members read the callee from it.
#[doc(hidden)]
#[must_use]
pub fn cut_link_prefix(callee: &str) -> String {
    format!("cannot call {callee} at ")
}

/// Returns the size of a group that can all call each other, given the name and the reasons of each member.
#[doc(hidden)]
#[must_use]
pub fn count_connected(mut members: Vec<(&str, Vec<&String>)>) -> usize {
    let names_callee = |reasons: &[&String], callee: &str| {
        reasons.iter().map(|reason| Reason::decode(reason)).any(|Reason { kind, text }| {
            matches!(kind, Kind::Link | Kind::LeaderLink) && text.starts_with(&cut_link_prefix(callee))
        })
    };
    loop {
        let count_cuts = |index: usize| {
            let (name, reasons) = &members[index];
            let is_cut = |(other, other_reasons): &&(&str, Vec<&String>)| {
                names_callee(reasons, other) || names_callee(other_reasons, name)
            };
            members.iter().filter(is_cut).count()
        };
        match (0..members.len()).map(|index| (count_cuts(index), index)).max() {
            Some((1.., worst)) => members.swap_remove(worst),
            Some((0, _)) | None => return members.len(),
        };
    }
}

/// This node's reasons of one kind have changed. Sent to the supervisor, by one sender per kind.
///
/// A repeat is harmless. The supervisor applies the kind's effects, and reports the reasons to the other members.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
#[non_exhaustive]
pub struct ReasonsFound {
    pub kind: Kind,
    /// Empty if the cause has ended.
    pub texts: Vec<String>,
}
