//! The Ethereum genesis file of each node, in a history that adds a rule by a rolling restart.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use baton_evm_engine::Chain;
use baton_messages::settings::ClusterSettings;
use baton_messages::types::{Hash, Height};
use baton_storage::Reader;
use serde_json::{Value, json};

use super::{chain, genesis_file};
use crate::app::RuleFiles;
use crate::history::{History, SeededRng};

/// Percentage of the histories with a rollout.
const PERCENT: u64 = 35;

thread_local! {
    /// The chain's file after a rollout. `EvmChain` has no state, and each history has its own thread.
    static COMMON: RefCell<Option<Arc<Chain>>> = const { RefCell::new(None) };
}

/// Returns the file of every node that has none of its own.
pub(super) fn common() -> Arc<Chain> {
    COMMON.with_borrow(Clone::clone).unwrap_or_else(chain)
}

#[derive(Default)]
pub(super) struct Files {
    own: RefCell<BTreeMap<usize, Arc<Chain>>>,
    /// The file and the store of the member that is starting.
    pub(super) loaded: RefCell<Option<(Arc<Chain>, Reader)>>,
}

impl Files {
    pub(super) fn draw(history: &History) -> Option<Self> {
        SeededRng::new(history.seed ^ 0x0066_696c_6573).percent(PERCENT).then(Self::default)
    }

    /// Replaces the file that a member reads at its next start.
    pub(super) fn give(&self, node: usize, file: Arc<Chain>) {
        self.own.borrow_mut().insert(node, file);
    }
}

impl RuleFiles for Files {
    fn set(&self, node: Option<usize>, from: Option<Height>) {
        let (file, mut own) = (from.map_or_else(chain, with_rule), self.own.borrow_mut());
        if let Some(node) = node {
            own.insert(node, file);
        } else {
            own.clear();
            COMMON.set(Some(file));
        }
    }

    fn load(&self, node: usize, store: Reader) -> ClusterSettings {
        let file = self.own.borrow().get(&node).cloned().unwrap_or_else(common);
        let (hash, rules) = (Hash::of(file.schedule().to_string().as_bytes()), file.rules());
        self.loaded.replace(Some((file, store)));
        ClusterSettings { hash, rules, ..ClusterSettings::default() }
    }
}

fn with_rule(from: Height) -> Arc<Chain> {
    let mut file: Value = serde_json::from_str(&genesis_file()).expect("the genesis is JSON");
    let evolve = &mut file["config"]["evolve"];
    if evolve.is_null() {
        evolve["activationHeight"] = json!(from.0);
    }
    evolve["contractSizeLimit"] = json!(65_536);
    evolve["contractSizeLimitActivationHeight"] = json!(from.0);
    Arc::new(Chain::read(&file.to_string()).expect("the genesis is valid"))
}
