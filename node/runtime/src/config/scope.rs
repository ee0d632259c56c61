//! The column `scope` of the settings table: the nodes that share a setting, and the effect of a difference.
//!
//! A setting with a scope is in the chain's profile, so it must not be a secret, a path or an address.

use crate::config::Config;

/// The kind of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A member with an engine, or a single sequencer.
    Member,
    Witness,
    Full,
    Light,
}

impl Role {
    pub const fn of(config: &Config) -> Self {
        match (config.node.aggregator, config.raft.witness, config.node.light) {
            (true, true, _) => Self::Witness,
            (true, false, _) => Self::Member,
            (false, _, true) => Self::Light,
            (false, _, false) => Self::Full,
        }
    }

    pub const fn has_engine(self) -> bool {
        matches!(self, Self::Member | Self::Full)
    }
}

pub(super) const VOTERS: &[Role] = &[Role::Member, Role::Witness];
pub(super) const PRODUCERS: &[Role] = &[Role::Member];
pub(super) const EXECUTORS: &[Role] = &[Role::Member, Role::Full];
pub(super) const BLOCK_HOLDERS: &[Role] = &[Role::Member, Role::Witness, Role::Full];
pub(super) const READERS: &[Role] = &[Role::Member, Role::Full, Role::Light];

/// The effect of a value that differs from the chain's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// The node cannot run the chain, and is refused.
    Fixed,
    /// The node runs, but should have the chain's value.
    Shared,
    /// The chain's value is only a default.
    Retention,
}

/// A setting's line in the text behind the settings hash. Members of all versions must build the same text.
#[derive(Clone, Copy, Debug)]
pub(crate) enum HashLine {
    /// The value, at this position.
    Always(u8),
    /// This prefix and the value, at this position. The default has no line, as in versions without the setting.
    UnlessDefault(u8, &'static str),
}

/// A setting that the nodes of a chain share.
#[derive(Clone, Copy, Debug)]
pub struct SharedKey {
    pub name: &'static str,
    pub binding: Binding,
    /// The kinds of node that use the setting.
    roles: &'static [Role],
    /// The values of `engine.kind` that use the setting; empty: all.
    engines: &'static [&'static str],
    /// Whether the log records the value.
    pub(crate) is_recorded: bool,
    /// With a line in the hash, a member that differs is not eligible.
    pub(crate) hash_line: Option<HashLine>,
}

impl SharedKey {
    pub(super) const fn new(name: &'static str, binding: Binding, roles: &'static [Role]) -> Self {
        Self { name, binding, roles, engines: &[], is_recorded: false, hash_line: None }
    }

    pub(super) const fn with(self, engines: &'static [&'static str]) -> Self {
        Self { engines, ..self }
    }

    pub(super) const fn recorded(self) -> Self {
        Self { is_recorded: true, ..self }
    }

    pub(super) const fn hashed(self, line: HashLine) -> Self {
        Self { hash_line: Some(line), ..self }
    }

    /// Returns whether a node of this role and `engine.kind` uses the setting.
    pub fn applies_to(&self, role: Role, engine: &str) -> bool {
        self.roles.contains(&role) && (self.engines.is_empty() || self.engines.contains(&engine))
    }
}
