//! The parts of a genesis that members compare with the record of the cluster's settings.

use baton_messages::settings::Rules;

use super::Chain;
use super::extensions::Rule;

/// Takes the place of a fork's time for an extension that begins at a later block. The height is in the name.
const BY_HEIGHT: u64 = u64::MAX;

/// Returns the name of an extension in the record. It has the value and the height, because a fork has only a time.
fn recorded_name(rule: &Rule) -> String {
    format!("eth.{rule}")
}

impl Chain {
    /// Returns the rules under `config.evolve`.
    #[must_use]
    pub(crate) fn extension_rules(&self) -> Vec<Rule> {
        let Some(extensions) = self.extensions() else { return vec![] };
        extensions
            .rules()
            .into_iter()
            .chain(self.batch_rules())
            .chain(Rule::of("provenRotations", &extensions.proven_rotations, |()| "on".to_owned()))
            .chain(Rule::of("pendingRotations", &extensions.pending_rotations, |()| "on".to_owned()))
            .chain(Rule::of("deployAllowlistAdmin", &extensions.deploy_admin, |admin| format!("{admin:#x}")))
            .chain(Rule::of("freeGas", &extensions.free_gas, |()| "on".to_owned()))
            .chain(self.announced_rules())
            .collect()
    }

    /// Describes an extension that applies to block `number` either here or under the `cluster`'s rules, but not both.
    #[must_use]
    pub(crate) fn extension_conflict(&self, cluster: &Rules, number: u64) -> Option<String> {
        // An engine of another kind records no schedule.
        if cluster.forks.is_empty() {
            return None;
        }
        let own: Vec<String> = self.extension_rules().iter().map(recorded_name).collect();
        let applies = |name: &&String| Rules::first_block_in(name).is_some_and(|from| from.0 <= number);
        let missing = cluster.forks.keys().filter(applies).find(|name| !own.contains(name));
        missing.map(|name| format!("this node lacks the cluster's rule {name}")).or_else(|| {
            let extra = own.iter().filter(applies).find(|name| !cluster.forks.contains_key(*name));
            extra.map(|name| format!("the cluster lacks this node's rule {name}"))
        })
    }

    /// Returns the recorded names of the rules that the header of block `number` must announce.
    pub(crate) fn announced_at(&self, number: u64) -> Vec<String> {
        self.announced_rules().filter(|rule| rule.from == number).map(|rule| recorded_name(&rule)).collect()
    }

    /// Returns the rules under names like `eth.osakaTime`. They cover what [`Chain::fingerprint`] and
    /// [`Chain::schedule`] hash.
    #[must_use]
    pub fn rules(&self) -> Rules {
        let deposits = self.genesis.config.deposit_contract_address.unwrap_or_default();
        let fixed = [
            ("eth.block0", self.fingerprint.to_string()),
            ("eth.chainId", self.id().to_string()),
            ("eth.depositContractAddress", format!("{deposits:#x}")),
        ];
        // Shanghai and Cancun are active in every chain. No block is older than block 0, so an earlier time
        // means that the fork is always active.
        let forks = self.forks().into_iter().skip(2).map(|(name, time)| {
            (
                format!("eth.{name}Time"),
                time.map(|time| if time <= self.genesis.timestamp { 0 } else { time }),
            )
        });
        let extensions = self.extension_rules();
        let extensions = extensions
            .iter()
            .map(|rule| (recorded_name(rule), Some(if rule.from > 1 { BY_HEIGHT } else { 0 })));
        let forks = forks.chain(extensions);
        Rules { fixed: fixed.map(|(name, value)| (name.to_owned(), value)).into(), forks: forks.collect() }
    }
}
