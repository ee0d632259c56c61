//! The recommended settings. `baton init` writes them, and `baton config check` names those that
//! are unset.
//!
//! They are not the defaults, because an upgrade must not change the order, prices, limits, finality or availability of a running chain.

use std::fmt;
use std::time::Duration;

use crate::config::scope::SharedKey;
use crate::config::settings::Setting;
use crate::config::template::yaml;
use crate::config::{Settings, table};

/// The nodes that must agree on a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All nodes of the chain. Otherwise a failover changes the order, the price or the finality that users see.
    Chain,
    /// Each node may have its own value.
    Node,
}

/// The nodes that use a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    All,
    /// The members that post to a public DA layer.
    Payers,
    /// The nodes that run an engine with one of these values of `engine.kind`.
    WithEngine(&'static [&'static str]),
}

/// The recommended value of one setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommendation {
    pub key: &'static str,
    /// The value, in the syntax of a flag.
    pub value: &'static str,
    pub scope: Scope,
    nodes: Nodes,
    reason: &'static str,
}

/// Returns whether a DA block time is that of a development server, on which batching saves nothing. Such a server has
/// 1 s by default, and tests choose 500 ms or less. The values between are left for a faster Celestia.
pub(super) fn is_development(da_block_time: Duration) -> bool {
    da_block_time == Duration::from_secs(1) || da_block_time <= Duration::from_millis(500)
}

pub(super) const ETHEREUM: Nodes = Nodes::WithEngine(&["evm", "engine-api"]);

/// All recommendations.
pub const RECOMMENDED: &[Recommendation] = table::RECOMMENDED;

impl Recommendation {
    pub(super) const fn new(
        key: &'static str,
        value: &'static str,
        nodes: Nodes,
        reason: &'static str,
    ) -> Self {
        let scope = if is_among(key, table::SHARED) { Scope::Chain } else { Scope::Node };
        Self { key, value, scope, nodes, reason }
    }

    /// Returns whether the node uses this setting.
    #[must_use]
    pub fn applies_to(&self, settings: &Settings) -> bool {
        let has_engine = !settings.value(table::RAFT_WITNESS) && !settings.value(table::NODE_LIGHT);
        match self.nodes {
            Nodes::All => true,
            Nodes::Payers => {
                has_engine
                    && settings.value(table::NODE_AGGREGATOR)
                    && !is_development(settings.value(table::DA_BLOCK_TIME))
            }
            Nodes::WithEngine(kinds) => {
                has_engine && kinds.contains(&settings.value(table::ENGINE_KIND).as_str())
            }
        }
    }

    /// Returns whether the setting determines when blocks are posted to DA.
    #[must_use]
    pub fn is_batching(&self) -> bool {
        self.nodes == Nodes::Payers
    }

    /// Returns the line of the configuration file, without its section.
    #[must_use]
    pub fn line(&self) -> String {
        let key = table::find(self.key).expect("the name comes from the table");
        let value = key.read(self.value).expect("a recommended value is valid");
        format!("{}: {}", self.key.rsplit('.').next().unwrap_or(self.key), yaml(&value))
    }
}

impl fmt::Display for Recommendation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, reason, .. } = self;
        let section = key.split('.').next().unwrap_or(key);
        let nodes = if self.scope == Scope::Chain { " on every node of the chain" } else { "" };
        write!(f, "{key} is not set: add `{}` under `{section}:`{nodes}, so that {reason}", self.line())
    }
}

const fn is_among(name: &str, mut keys: &[SharedKey]) -> bool {
    while let [key, rest @ ..] = keys {
        // Unlike `==`, this comparison is available in constants.
        if key.name.eq_ignore_ascii_case(name) {
            return true;
        }
        keys = rest;
    }
    false
}

/// Returns whether a value taken from another node can be left unset. The default of a setting with a recommendation
/// cannot, because it records that the chain has the weaker choice.
#[must_use]
pub fn is_plain_default(setting: &Setting) -> bool {
    setting.value == setting.key.default_value() && RECOMMENDED.iter().all(|one| one.key != setting.key.name)
}

/// Returns the recommendations for this node whose setting no flag, variable or file sets.
pub fn unset(settings: &Settings) -> impl Iterator<Item = &'static Recommendation> {
    RECOMMENDED.iter().filter(|one| one.applies_to(settings) && !settings.get(one.key).is_set())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::template::template;
    use crate::config::{Env, Flags};

    fn given(flags: &[(&'static str, &str)]) -> Settings {
        let flags = Flags(flags.iter().map(|(key, value)| (*key, (*value).to_owned())).collect());
        Settings::gather(None, &flags, &Env::default()).unwrap()
    }

    const MEMBER: (&str, &str) = ("node.aggregator", "true");

    fn read(text: &str) -> Settings {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        Settings::gather(Some(file.path()), &Flags::default(), &Env::default()).unwrap()
    }

    #[test]
    fn only_ethereum_nodes_get_ethereum_recommendations() {
        let evm = ("engine.kind", "evm");
        assert_eq!(unset(&given(&[evm, MEMBER])).count(), RECOMMENDED.len());
        assert!(unset(&given(&[("engine.kind", "engine-api")])).any(|one| one.key == "eth.order"));
        for other in [&[][..], &[evm, ("raft.witness", "true")], &[evm, ("node.light", "true")]] {
            assert!(unset(&given(other)).all(|one| one.nodes == Nodes::All), "{other:?}");
        }
    }

    #[test]
    fn an_explicit_default_ends_the_recommendation() {
        let settings = given(&[("engine.kind", "evm"), ("eth.order", "arrival")]);
        assert!(unset(&read(&template(&settings))).all(|one| one.key != "eth.order"));
    }

    #[test]
    fn a_rewritten_file_leaves_recommended_settings_unset() {
        let rewritten = read(&template(&given(&[("engine.kind", "evm"), MEMBER])));
        assert_eq!(unset(&rewritten).count(), RECOMMENDED.len());
    }

    #[test]
    fn the_suggested_lines_set_the_recommended_values() {
        for one in RECOMMENDED {
            let section = one.key.split('.').next().unwrap();
            let value = read(&format!("{section}:\n  {}\n", one.line())).get(one.key).value.clone();
            assert_eq!(value, given(&[(one.key, one.value)]).get(one.key).value);
            assert_ne!(value, given(&[]).get(one.key).value, "{} is the default", one.key);
        }
    }

    #[test]
    fn order_price_and_batching_belong_to_the_chain() {
        let keys: Vec<_> =
            RECOMMENDED.iter().filter(|one| one.scope == Scope::Chain).map(|one| one.key).collect();
        assert_eq!(keys, ["da.batching_strategy", "da.batch_max_delay", "eth.order", "eth.min_tip"]);
    }
}
