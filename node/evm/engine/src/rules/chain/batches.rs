//! The blocks that allow transactions of type `0x76`.

use super::Chain;
use super::extensions::Rule;

impl Chain {
    /// Returns whether block `number` can execute transactions of type `0x76`.
    pub(crate) fn has_batches_at(&self, number: u64) -> bool {
        let Some(extensions) = self.extensions_at(number) else { return false };
        extensions.batches.is_none_or(|switch| switch.value == (switch.from <= number))
    }

    /// Returns the changes from ev-reth's default. A chain that switches the type on later keeps the rule that its
    /// earlier blocks had.
    pub(super) fn batch_rules(&self) -> Vec<Rule> {
        let Some(extensions) = self.extensions() else { return vec![] };
        let Some(switch) = extensions.batches else { return vec![] };
        let rule = |value: &str, from: u64| Rule {
            key: "batchTransactions",
            value: value.to_owned(),
            from: from.max(1),
        };
        if !switch.value {
            vec![rule("off", switch.from)]
        } else if switch.from > extensions.from.max(1) {
            vec![rule("off", extensions.from), rule("on", switch.from)]
        } else {
            vec![]
        }
    }
}
