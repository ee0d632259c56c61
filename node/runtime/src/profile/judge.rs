//! Pure rules: whether a new node's settings fit a chain, and whether the node can get the blocks that it needs.

use std::fmt;

use baton_base::engines::GRPC;

use super::keys::{Binding, KEYS, Values, effective};
use super::{History, Role};
use crate::config::{Config, table};

/// A setting whose value differs from the chain's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub key: &'static str,
    own: String,
    chain: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {:?}, but the chain has {:?}", self.key, self.own, self.chain)
    }
}

/// Returns the settings of one binding that both nodes have, and that differ.
pub fn differences(binding: Binding, role: Role, own: &Values, chain: &Values) -> Vec<Difference> {
    let engines_may_agree = may_agree(own, chain);
    let differences = KEYS.iter().filter(|key| key.binding == binding).filter_map(|key| {
        let (own, chain) = (effective(own, key.name)?, effective(chain, key.name)?);
        // A node that follows the chain may omit namespaces: it then skips DA or the check of forced inclusion.
        let is_omitted = role != Role::Member && (own.is_empty() || chain.is_empty());
        let is_equivalent = key.name == table::ENGINE_KIND.name && engines_may_agree;
        (own != chain && !is_omitted && !is_equivalent).then_some(Difference { key: key.name, own, chain })
    });
    differences.collect()
}

/// Describes the settings that keep a node from joining or following a chain.
pub fn fixed_differences(config: &Config, chain: &Values) -> Vec<String> {
    // A restored sequencer catches up as a full node, from peers that may omit namespaces.
    let role = if config.node.catch_up.is_some() { Role::Full } else { Role::of(config) };
    let mut own = super::keys::values(&config.settings, role);
    if config.da.address.is_empty() {
        own.retain(|name, _| name != table::DA_NAMESPACE.name && name != table::DA_DATA_NAMESPACE.name);
    }
    differences(Binding::Fixed, role, &own, chain).iter().map(ToString::to_string).collect()
}

/// Returns whether engines of different kinds can execute the same chain. Only their state roots show whether they do.
fn may_agree(own: &Values, chain: &Values) -> bool {
    let has = |values: &Values, name: &str, wanted: &[&str]| {
        values.get(name).is_some_and(|value| wanted.contains(&value.as_str()))
    };
    let (sides, kind) = ([own, chain], table::ENGINE_KIND.name);
    // An engine over gRPC can be any app, except the one with Baton's own tree of keys and values.
    let is_external = sides.iter().any(|side| has(side, kind, &[GRPC]))
        && !sides.iter().any(|side| has(side, table::ENGINE_KV_ROOTS.name, &["tree"]));
    is_external || sides.iter().all(|side| has(side, kind, &["evm", "engine-api"]))
}

/// The settings that determine which blocks a new node needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// A member that downloads no snapshot fetches the bodies of this many recent blocks, or of all.
    Recent(Option<u64>),
    /// A full node without DA executes every block, because this setting rules out snapshots.
    EveryBlock(&'static str),
    /// A full node without DA can begin with a snapshot.
    Snapshot,
    /// The node reads DA, needs no bodies, or is a member that begins at the cluster's floor.
    Nothing,
}

impl Needs {
    pub fn of(config: &Config) -> Self {
        let has_snapshots = crate::app::keeps_state_in_store(&config.settings.value(table::ENGINE_KIND));
        match Role::of(config) {
            Role::Member
                if config.node.catch_up.is_none()
                    && config.snapshot.join_blocks == 0
                    && config.settings.archive_url().is_none() =>
            {
                Self::Recent(config.node.keep_blocks)
            }
            Role::Full if config.da.address.is_empty() => {
                let obstacles = [
                    (!has_snapshots, table::ENGINE_KIND.name),
                    (
                        config.da.forced_namespace.is_some() && config.settings.archive_url().is_none(),
                        table::DA_FORCED_INCLUSION_NAMESPACE.name,
                    ),
                    (config.snapshot.join_blocks == 0, table::SNAPSHOT_JOIN_BLOCKS.name),
                ];
                let obstacle = obstacles.into_iter().find(|(applies, _)| *applies);
                obstacle.map_or(Self::Snapshot, |(_, key)| Self::EveryBlock(key))
            }
            Role::Member | Role::Witness | Role::Full | Role::Light => Self::Nothing,
        }
    }
}

/// The reason why a new node would wait for blocks that the other node has removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    #[error(
        "blocks up to {pruned} were removed there, but node.keep_blocks is {own} here (0: all), so this member would \
         wait for them: set node.keep_blocks to {kept}, without node.archive, or join through a member that has all blocks"
    )]
    KeepsMore { pruned: u64, own: u64, kept: u64 },
    #[error(
        "blocks up to {pruned} were removed there, and with its {key} this node takes no snapshot: set da.address, add a \
         node that has all blocks to p2p.peers, or change that setting"
    )]
    TakesNoSnapshot { pruned: u64, key: &'static str },
    #[error(
        "blocks up to {pruned} were removed there, and no snapshot replaces them: run `baton snapshot create` on a member \
         and add it to p2p.peers, or set da.address"
    )]
    OffersNoSnapshot { pruned: u64 },
}

/// Checks that a node with `history` and the settings `chain` has what a new node `needs`.
pub fn shortage(needs: Needs, history: History, chain: &Values) -> Option<Shortage> {
    let History { tip, pruned, snapshot } = history;
    if pruned == 0 {
        return None;
    }
    match needs {
        Needs::Recent(own) => {
            let stored = tip.saturating_sub(pruned);
            let configured = chain.get(table::NODE_KEEP_BLOCKS.name).and_then(|blocks| blocks.parse().ok());
            let kept = configured.filter(|blocks| *blocks > 0).unwrap_or(stored);
            let fits = own.is_some_and(|own| own <= kept.max(stored));
            (!fits).then_some(Shortage::KeepsMore { pruned, own: own.unwrap_or(0), kept })
        }
        Needs::EveryBlock(key) => Some(Shortage::TakesNoSnapshot { pruned, key }),
        Needs::Snapshot => snapshot.is_none().then_some(Shortage::OffersNoSnapshot { pruned }),
        Needs::Nothing => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> Values {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_differences_that_matter_are_reported() {
        let zero = format!("evm.fee_recipient=0x{}", "0".repeat(40));
        for (role, own, chain, wanted) in [
            (Role::Member, "engine.kind=kv engine.kv_roots=tree", "engine.kind=evm", &["engine.kind"][..]),
            (Role::Full, "engine.kind=engine-api", "engine.kind=evm", &[]),
            (Role::Full, "engine.kind=grpc", "engine.kind=kv engine.kv_roots=testapp", &[]),
            (Role::Member, "engine.kind=kv engine.kv_roots=tree", "engine.kind=grpc", &["engine.kind"]),
            (Role::Member, "da.namespace=a da.data_namespace=", "da.namespace=a da.data_namespace=a", &[]),
            (
                Role::Member,
                "da.namespace=a da.data_namespace=",
                "da.namespace=a da.data_namespace=b",
                &["da.data_namespace"],
            ),
            (
                Role::Member,
                "da.forced_inclusion_namespace=",
                "da.forced_inclusion_namespace=f",
                &["da.forced_inclusion_namespace"],
            ),
            (Role::Full, "da.forced_inclusion_namespace=", "da.forced_inclusion_namespace=f", &[]),
            (Role::Full, "da.namespace=a", "da.namespace=", &[]),
            (Role::Light, "da.namespace=a", "da.namespace=b engine.kind=evm", &["da.namespace"]),
            (Role::Member, "evm.genesis_hash=0xAB", "evm.genesis_hash=ab", &[]),
            (Role::Full, "evm.genesis_hash=0xab", "evm.genesis_hash=0xac", &["evm.genesis_hash"]),
            (Role::Member, "evm.fee_recipient=", &zero, &[]),
            (Role::Member, "node.block_time=1s", "node.block_time=2s", &[]),
        ] {
            let found = differences(Binding::Fixed, role, &values(own), &values(chain));
            assert_eq!(found.iter().map(|one| one.key).collect::<Vec<_>>(), wanted, "{own} / {chain}");
        }
    }

    #[test]
    fn a_node_that_needs_removed_blocks_is_told_why() {
        let whole = History { tip: 1_000, pruned: 0, snapshot: None };
        let pruned = History { tip: 1_000, pruned: 700, snapshot: Some(900) };
        let keeps_more = |own, kept| Some(Shortage::KeepsMore { pruned: 700, own, kept });
        for (needs, history, keeps, wanted) in [
            (Needs::Recent(None), whole, 200, None),
            (Needs::Recent(None), pruned, 200, keeps_more(0, 200)),
            (Needs::Recent(None), pruned, 0, keeps_more(0, 300)),
            (Needs::Recent(Some(300)), pruned, 200, None),
            (Needs::Recent(Some(301)), pruned, 200, keeps_more(301, 200)),
            (Needs::Recent(Some(400)), pruned, 400, None),
            (Needs::EveryBlock("k"), whole, 200, None),
            (Needs::EveryBlock("k"), pruned, 200, Some(Shortage::TakesNoSnapshot { pruned: 700, key: "k" })),
            (Needs::Snapshot, pruned, 200, None),
            (
                Needs::Snapshot,
                History { snapshot: None, ..pruned },
                0,
                Some(Shortage::OffersNoSnapshot { pruned: 700 }),
            ),
            (Needs::Nothing, pruned, 200, None),
        ] {
            let chain = values(&format!("node.keep_blocks={keeps}"));
            assert_eq!(shortage(needs, history, &chain), wanted, "{needs:?} {history:?} {keeps}");
        }
    }
}
