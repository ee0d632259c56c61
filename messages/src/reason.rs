//! The reasons why a member is not in order, and the one table of their effects (ADR 67).
//!
//! Every decision reads a reason's [`Kind`]. Its text is for people. JSON and status reports carry a reason as
//! `name: text`, which only [`Reason::decode`] reads.

use std::fmt;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::types::Member;

/// Maximum length of a reason in a status report, in its displayed form.
const MAX_REASON_BYTES: usize = 200;

/// One consequence of a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
pub enum Scope {
    /// The cause is on this member, so a hand-over or a spare can cure it.
    Own,
    /// The cause concerns the chain. It moves neither leadership nor a vote.
    Shared,
}

/// The event that ends a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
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
pub struct Row {
    /// The name in status output and metrics, and between members.
    pub name: &'static str,
    /// A reason without effects is a warning.
    pub effects: &'static [Effect],
    pub scope: Scope,
    pub ends: Ends,
    /// The description in the manual.
    pub meaning: &'static str,
}

macro_rules! table {
    ($($kind:ident $name:literal, [$($effect:ident)*], $scope:ident, $ends:ident, $meaning:literal;)*) => {
        /// The type of a reason.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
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
                        effects: &[$(Effect::$effect),*],
                        scope: Scope::$scope,
                        ends: Ends::$ends,
                        meaning: $meaning,
                    },)*
                }
            }
        }
    };
}

table! {
    Raft "raft", [Stops Produces Votes Serves], Own, ByItself, "Raft is restarting";
    Engine "engine", [Stops Produces Serves], Own, OnRepair, "The engine fails or does not reply";
    Execution "execution", [Stops Produces Serves], Own, ByItself, "The engine is behind the tip";
    Disk "disk", [Stops Produces Serves], Own, OnRepair, "The disk is full or fails";
    Storage "storage", [Stops Produces Votes Serves], Own, OnRecovery, "A write to the disk hangs";
    Bodies "bodies", [Stops Produces Serves], Own, ByItself, "Old blocks are being fetched";
    Takeover "takeover", [Stops Produces Serves], Own, ByItself, "The last block is not confirmed";
    Signer "signer", [Stops Produces Serves], Own, OnRepair, "The node is ending with exit code 70";
    Guard "guard", [Produces Serves], Own, OnRecovery, "The guard refuses to sign";
    Key "key", [Produces], Own, OnRepair, "A needed key is missing, or its signer is unavailable";
    Progress "progress", [Produces Stalls Serves], Own, OnRecovery, "A due block was not produced";
    Stalled "stalled", [Stalls], Own, InTime, "No block has followed since the member stalled as leader";
    Settings "settings", [Advisory], Own, ByItself, "The settings differ from the cluster's";
    Rules "rules", [Stops Produces Serves], Own, OnRecovery, "The next block's rules are not the cluster's";
    Witness "witness", [Stops Produces], Own, Never, "The node has no engine and no key";
    Vote "vote", [Produces Votes Serves], Own, OnRecovery, "The node was removed, or its disk was rolled back";
    Connections "connections", [TakesOver Votes], Own, OnRepair, "The certificate has expired, or new connections reach no majority";
    Majority "majority", [Votes], Own, OnRepair, "New connections reach a majority only with the leader";
    Da "da", [Posts], Own, OnRepair, "A follower's DA node fails, or its account cannot pay one fee, while the leader posts";
    DaNode "da_node", [Posts], Own, OnRecovery, "The member's DA node fails, lags or lacks blobs while another works";
    DaNetwork "da_network", [Posts], Own, OnRepair, "The member's DA node is on another network than the chain";
    Refused "refused", [Posts], Own, InTime, "DA took no block from the member, and none from another since";
    Unproven "unproven", [Unproven], Own, InTime, "DA took no block from the member, but took its successor's";
    Clock "clock", [Advisory], Own, OnRecovery, "The clock is wrong";
    Slow "slow", [Pace], Own, OnRecovery, "The disk, engine, signer or link is too slow for the block time";
    Deadline "deadline", [], Own, OnRepair, "Something expires or fills up soon";
    Files "files", [], Own, OnRepair, "The member's certificate on disk would fail the next start";
    Fork "fork", [], Shared, InTime, "The key signed two blocks of one height";
    DaLimit "da_limit", [], Shared, ByItself, "Demand exceeds the DA layer's rate, so blocks are smaller";
    HeldBack "held_back", [], Shared, OnRecovery, "The leader waits for DA or the genesis time, or its next block is overdue";
    Unknown "unknown", [Produces Serves], Own, OnRecovery, "A reason without a known name";
    DaRead "da_read", [], Own, OnRecovery, "The member's DA node serves no blobs";
    DaMove "da_move", [], Own, ByItself, "The member has moved to another DA network, and the chain has not yet";
    Archive "archive", [], Own, OnRecovery, "The member cannot read or write the archive, or the archive has lost blocks";
    Retention "retention", [], Own, OnRepair, "Pruning or snapshots have stood still for half an hour";
    Inbound "inbound", [TakesOver Votes Advisory], Own, OnRecovery, "The leader, or a majority, cannot call the member";
    Outbound "outbound", [TakesOver Serves], Own, OnRecovery, "The member cannot call a majority, although that runs";
    LeaderLink "leader_link", [Serves], Own, OnRecovery, "The member cannot call the leader, or lacks its large messages";
    Link "link", [], Own, OnRecovery, "The member cannot call another running member";
    WrongRoot "wrong_root", [Stops Produces Serves], Own, OnRepair, "The engine's state root differs from the other engines'";
    RootTie "root_tie", [Serves], Shared, OnRepair, "The engines differ on a state root, and none has a majority";
    Unchecked "unchecked", [], Shared, OnRecovery, "No other voter's engine checks the leader's state roots";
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
        } else if self.is_obstacle() || self == Self::RootTie {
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
        Reason { kind: self, text: text.into(), callee: None }
    }

    /// Returns the message that replaces this node's reasons of this kind. Without `texts`, they end.
    #[must_use]
    pub fn found(self, texts: impl IntoIterator<Item = String>) -> ReasonsFound {
        ReasonsFound { kind: self, reasons: texts.into_iter().map(|text| self.because(text)).collect() }
    }
}

/// A reason, displayed and serialized as `name: text`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Reason {
    pub kind: Kind,
    /// The cause and the remedy, for people.
    pub text: String,
    /// The member that cannot be called, in a [`Kind::Link`] or [`Kind::LeaderLink`].
    callee: Option<String>,
}

impl Reason {
    /// Creates a [`Kind::Link`] or [`Kind::LeaderLink`].
    #[must_use]
    pub fn cut_link(kind: Kind, callee: &Member, error: &str) -> Self {
        let Member { name, address, .. } = callee;
        Self { kind, text: format!("cannot call {name} at {address}: {error}"), callee: Some(name.clone()) }
    }

    /// Decodes the displayed form. Text without a known name is a [`Kind::Unknown`].
    #[must_use]
    pub fn decode(reason: &str) -> Self {
        let Some((kind, text)) = split_name(reason) else { return Kind::Unknown.because(reason) };
        let callee = match kind {
            Kind::Link | Kind::LeaderLink => {
                text.strip_prefix("cannot call ").and_then(|rest| rest.split_once(" at "))
            }
            _ => None,
        };
        Self { kind, text: text.to_owned(), callee: callee.map(|(name, _)| name.to_owned()) }
    }

    /// Fits the reason into a status report. It ends after a word, unless that would lose half of it.
    pub fn shorten(&mut self) {
        let name_bytes = self.to_string().len() - self.text.len();
        let limit = MAX_REASON_BYTES - name_bytes;
        if self.text.len() <= limit {
            return;
        }
        let kept = &self.text[..self.text.floor_char_boundary(limit - '…'.len_utf8())];
        match kept.rfind(' ').filter(|space| name_bytes + space > MAX_REASON_BYTES / 2) {
            Some(space) => self.text.replace_range(space.., " …"),
            None => self.text.truncate(self.text.floor_char_boundary(limit)),
        }
    }
}

fn split_name(reason: &str) -> Option<(Kind, &str)> {
    let (name, text) = reason.split_once(':')?;
    Some((Kind::named(name)?, text.trim_start()))
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A reason without a known name is shown as it arrived.
        if self.kind == Kind::Unknown && split_name(&self.text).is_none() {
            return out.write_str(&self.text);
        }
        write!(out, "{}: {}", self.kind.name(), self.text)
    }
}

impl From<String> for Reason {
    fn from(reason: String) -> Self {
        Self::decode(&reason)
    }
}

impl From<Reason> for String {
    fn from(reason: Reason) -> Self {
        reason.to_string()
    }
}

/// Formats reasons as one line.
#[must_use]
pub fn describe(reasons: &[Reason]) -> String {
    reasons.iter().map(Reason::to_string).collect::<Vec<_>>().join("; ")
}

/// Returns the size of a group that can all call each other, given the name and the reasons of each member.
#[must_use]
pub fn count_connected(mut members: Vec<(&str, Vec<&Reason>)>) -> usize {
    let names_callee = |reasons: &[&Reason], callee: &str| {
        reasons.iter().any(|reason| reason.callee.as_deref() == Some(callee))
    };
    loop {
        let count_cuts = |index: usize| {
            let (name, reasons) = &members[index];
            let is_cut = |(other, other_reasons): &&(&str, Vec<&Reason>)| {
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
pub struct ReasonsFound {
    pub kind: Kind,
    /// Empty if the cause has ended.
    pub reasons: Vec<Reason>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Condition;

    #[test]
    fn a_reason_keeps_its_meaning_in_json() {
        let callee = Member { name: "n2".to_owned(), address: "h2:5001".to_owned(), ..Member::default() };
        for (reason, text) in [
            (Kind::Disk.because("engine: full"), "disk: engine: full"),
            (Reason::cut_link(Kind::Link, &callee, "refused"), "link: cannot call n2 at h2:5001: refused"),
            (Kind::Unknown.because("later: a new kind"), "later: a new kind"),
            (Kind::Unknown.because("disk: full"), "unknown: disk: full"),
        ] {
            let json = serde_json::to_value(&reason).unwrap();
            assert_eq!(json, text);
            assert_eq!(serde_json::from_value::<Reason>(json).unwrap(), reason);
        }
    }

    #[test]
    fn only_a_warning_leaves_a_member_eligible() {
        for (kind, is_eligible) in [(Kind::Deadline, true), (Kind::Disk, false), (Kind::Unknown, false)] {
            let condition = Condition { reasons: vec![kind.because("a cause")], ..Condition::default() };
            assert_eq!(condition.is_eligible(), is_eligible, "{kind:?}");
        }
        assert!(Kind::Disk.has(Effect::Stops));
    }

    #[test]
    fn a_long_reason_ends_after_a_word() {
        for shift in 0..8 {
            let mut reason = Kind::Engine.because("x".repeat(shift) + &" größe".repeat(40));
            reason.shorten();
            let shown = reason.to_string();
            assert!(shown.ends_with(" größe …") && shown.len() <= MAX_REASON_BYTES, "{shown}");
        }
    }
}
