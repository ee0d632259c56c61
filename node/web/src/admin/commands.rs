//! The table of operator commands: who may run each one, on which member, and how it is audited.

use baton_messages::amendment::Request::{Accept, Withdraw};
use baton_messages::control::AccessRole::{self, Admin, Amender, BreakGlass, Operator, Viewer};

use self::Effect::{Mutation, Query, Repeatable};
use self::Route::{AnyMember, CheckedLeader, Leader, Local, Relayed};
use crate::admin::protocol::{Change, Command};
use crate::admin::queue::Hex;

/// The member that runs a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The member that receives the command.
    Local,
    /// The member that receives the command, with the same result on each.
    AnyMember,
    /// The leader. On another member, the responsible actor refuses the command.
    Leader,
    /// The leader. On another member, the admin service refuses the command.
    CheckedLeader,
    /// The leader. Another member forwards the command, even without the option `forward`.
    Relayed,
}

/// The effect of a command, which determines how it is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Changes nothing, and is audited only if the caller is not authorised.
    Query,
    /// Is audited, and runs once per idempotency key.
    Mutation,
    /// Is audited, but ignores idempotency keys: a repeat is harmless, and the result does not belong in the log.
    Repeatable,
}

/// Defines one method of [`Command`] per column.
macro_rules! commands {
    ($($name:ident $({ $($field:tt)* })? => $role:expr, $route:expr, $effect:expr, $texts:expr, $words:tt;)*) => {
        #[allow(unused_variables, clippy::useless_format, reason = "not every cell uses the command's fields")]
        impl Command {
            /// Returns the lowest role that may run the command.
            pub(super) const fn role(&self) -> AccessRole {
                match self { $(Self::$name $({ $($field)* })? => $role,)* }
            }

            pub(super) const fn route(&self) -> Route {
                match self { $(Self::$name $({ $($field)* })? => $route,)* }
            }

            pub(super) const fn effect(&self) -> Effect {
                match self { $(Self::$name $({ $($field)* })? => $effect,)* }
            }

            /// Returns the names, addresses and reasons, whose number and length are limited.
            pub(super) fn texts(&self) -> Vec<&String> {
                match self { $(Self::$name $({ $($field)* })? => Vec::from_iter($texts),)* }
            }

            /// Formats the command for the audit log, for example `promote node2 node3 (version 7)`.
            #[must_use]
            pub fn words(&self) -> String {
                match self { $(Self::$name $({ $($field)* })? => format! $words,)* }
            }
        }
    };
}

commands! {
    // command                              role        route          effect      texts     audit text
    Status                               => Viewer,     Local,         Query,      [],       ("status");
    Settings                             => Viewer,     Local,         Query,      [],       ("settings");
    History                              => Viewer,     Local,         Query,      [],       ("history");
    Keys                                 => Viewer,     Local,         Query,      [],       ("keys");
    Timing { .. }                        => Viewer,     Local,         Query,      [],       ("timing");
    CanStop                              => Viewer,     Local,         Query,      [],       ("can stop");
    LogLevel { to: None }                => Viewer,     Local,         Query,      [],       ("log level");
    LogLevel { to: Some(to) }            => Operator,   Local,         Mutation,   [to],     ("log level {to}");
    HandOff { to: None }                 => Operator,   Leader,        Mutation,   [],       ("handoff");
    HandOff { to: Some(to) }             => Operator,   Leader,        Mutation,   [to],     ("handoff to {to}");
    PrepareHandOff { to }                => Operator,   Leader,        Query,      to,       ("prepare a handoff");
    CompleteHandOff { .. }               => Operator,   CheckedLeader, Mutation,   [],       ("handoff with a ticket");
    Start { on }                         => Operator,   CheckedLeader, Mutation,   [on],     ("start on {on}");
    Pause { reason }                     => Operator,   Relayed,       Mutation,   [reason], ("pause{}", suffix(reason));
    Resume                               => Operator,   Relayed,       Mutation,   [],       ("resume");
    Stop { force: false }                => Admin,      Local,         Mutation,   [],       ("stop");
    Stop { force: true }                 => BreakGlass, Local,         Mutation,   [],       ("stop by force");
    Repost { from, to }                  => Admin,      Leader,        Mutation,   [],       ("repost {from}..{to}");
    TakeSnapshot                         => Operator,   Local,         Mutation,   [],       ("snapshot");
    Checkpoint                           => Admin,      Local,         Repeatable, [],       ("backup");
    QueueList { .. }                     => Operator,   Local,         Query,      [],       ("queue list");
    QueueImport { txs, .. }              => Admin,      AnyMember,     Repeatable, [],       ("queue import of {} transactions", txs.len());
    QueueDrop { ids, reason }            => Admin,      Leader,        Mutation,   [reason], ("queue drop {}{}", in_hex(ids), suffix(reason));
    AdoptSettings { name, force: false } => Admin,      Leader,        Mutation,   [name],   ("adopt the settings of {name}");
    AdoptSettings { name, force: true }  => BreakGlass, Leader,        Mutation,   [name],   ("adopt the settings of {name} by force");
    Finalize                             => Admin,      CheckedLeader, Mutation,   [],       ("finalize");
    // The root enters a signed header although no majority has computed it.
    TrustRoot                            => BreakGlass, Local,         Mutation,   [],       ("trust root");
    Retention                            => Viewer,     Local,         Query,      [],       ("retention");
    // Warnings name clients and their addresses, which the status hides from viewers.
    Diagnostics                          => Operator,   Local,         Query,      [],       ("diagnostics");
    // A proof has no effect without the admin's transaction.
    ProveKey { .. }                      => Viewer,     Local,         Query,      [],       ("prove a key");
    Roster { statements, reason } =>
        if statements.is_empty() { Viewer } else { Admin },
        AnyMember,
        if statements.is_empty() { Query } else { Repeatable },
        [],
        ("roster {}{}", statements.join("; "), suffix(reason));
    Amendments                           => Operator,   CheckedLeader, Query,      [],       ("amendments");
    Amend { request: Accept { text, .. }, dry_run, .. } =>
        Amender, CheckedLeader, if *dry_run { Query } else { Repeatable }, [], ("accept an amendment of {} bytes", text.len());
    Amend { request: Withdraw { hash }, dry_run, .. } =>
        Amender, CheckedLeader, if *dry_run { Query } else { Repeatable }, [hash], ("withdraw the amendment {hash}");
    // Even a dry run can make the leader dial an address of the caller's choice.
    Change { change, version, force, dry_run } =>
        if *force { BreakGlass } else { Admin },
        Leader,
        if *dry_run { Query } else { Mutation },
        change.texts(),
        ("{}{}", change.words(*version), if *force { " by force" } else { "" });
}

impl Command {
    /// Returns whether the command changes any state. Such commands are audited.
    #[must_use]
    pub const fn is_mutating(&self) -> bool {
        !matches!(self.effect(), Query)
    }

    /// Returns whether the command overrides a safety check.
    #[must_use]
    pub(crate) const fn is_forced(&self) -> bool {
        matches!(self.role(), BreakGlass)
    }

    /// Returns whether the command concerns the whole cluster, so that the leader runs it.
    #[must_use]
    pub const fn is_cluster_wide(&self) -> bool {
        !matches!(self.route(), Local | AnyMember)
    }

    /// Returns whether the command concerns only the member that receives it.
    #[must_use]
    pub const fn is_local(&self) -> bool {
        matches!(self.route(), Local)
    }

    /// Returns whether the command has its own field for a reason.
    #[must_use]
    pub const fn has_reason(&self) -> bool {
        matches!(self, Self::Pause { .. } | Self::QueueDrop { .. } | Self::Roster { .. })
    }
}

impl Change {
    fn texts(&self) -> Vec<&String> {
        match self {
            Self::Add { name, address } => vec![name, address],
            Self::Promote { names } => names.iter().collect(),
            Self::Demote { name } | Self::Remove { name } => vec![name],
            Self::Replace { old, new } => vec![old, new],
        }
    }

    fn words(&self, version: Option<u64>) -> String {
        let version = version.map(|version| format!(" (version {version})")).unwrap_or_default();
        match self {
            Self::Add { name, address } => format!("add {name}@{address}{version}"),
            Self::Promote { names } => format!("promote {}{version}", names.join(" ")),
            Self::Demote { name } => format!("demote {name}{version}"),
            Self::Remove { name } => format!("remove {name}{version}"),
            Self::Replace { old, new } => format!("replace {old} {new}{version}"),
        }
    }
}

fn suffix(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(": {reason}") }
}

fn in_hex(ids: &[Hex]) -> String {
    ids.iter().map(|id| hex::encode(&id.0)).collect::<Vec<_>>().join(" ")
}
