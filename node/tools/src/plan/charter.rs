//! Describes what a launch fixes, and who holds each power. It reads the genesis, because keys of a plan have defaults.

use std::fmt::Write;

use baton_messages::control::AccessRole;
use baton_messages::text::decode;
use baton_runtime::config::table;
use serde_json::Value;

use super::file::Plan;

/// Each admin's key in `config.evolve` and in a plan, and its power.
const ADMINS: [(&str, &str, &str); 4] = [
    ("parameterAdmin", "parameter_admin", "change the fees"),
    ("proposerControlAdmin", "proposer_admin", "replace the sequencer key"),
    ("senderListAdmin", "sender_list_admin", "edit the list of senders"),
    ("mintAdmin", "mint_admin", "mint coins"),
];

/// The most coins that count as money for gas, instead of a supply.
const GAS_COINS: f64 = 100.0;
/// Number of the richest accounts that are shown.
const SHOWN_HOLDERS: usize = 5;

pub(super) struct Charter<'a> {
    plan: &'a Plan,
    /// The Ethereum genesis, or null.
    genesis: Value,
    /// The accounts with their coins, the richest first.
    holders: Vec<(String, f64)>,
}

impl<'a> Charter<'a> {
    pub(super) fn new(plan: &'a Plan, engine_file: Option<&[u8]>) -> Self {
        let text = engine_file.and_then(|bytes| decode(bytes).ok());
        let genesis: Value = text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
        let accounts = genesis["alloc"].as_object().into_iter().flatten();
        let mut holders: Vec<_> =
            accounts.map(|(address, account)| (address.clone(), coins(&account["balance"]))).collect();
        holders.retain(|(_, coins)| *coins > 0.0);
        holders.sort_by(|one, other| other.1.total_cmp(&one.1));
        Self { plan, genesis, holders }
    }

    fn rule(&self, key: &str) -> Option<&str> {
        self.genesis["config"]["evolve"][key].as_str()
    }

    fn safe(&self) -> Option<&str> {
        self.genesis["config"]["safe"]["address"].as_str()
    }

    fn is_safe(&self, account: &str) -> bool {
        self.safe().is_some_and(|safe| safe.eq_ignore_ascii_case(account))
    }

    fn name(&self, account: &str) -> String {
        if self.is_safe(account) { "the Safe".to_owned() } else { checksummed(account) }
    }

    fn supply(&self) -> f64 {
        self.holders.iter().fold(0.0, |sum, (_, coins)| sum + coins)
    }

    pub(super) fn text(&self) -> String {
        let (chain, settings) = (&self.plan.chain, &self.plan.settings);
        let forced = settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE);
        let mut fixed = vec![
            ("name".to_owned(), chain.id.clone()),
            ("DA namespace".to_owned(), settings.value(table::DA_NAMESPACE)),
            (
                "forced inclusion".to_owned(),
                forced.map_or_else(|| "off".to_owned(), |name| format!("on, in {name}")),
            ),
        ];
        if self.genesis.is_null() {
            return section("the launch fixes", &fixed);
        }
        let senders = match self.rule("senderListMode") {
            Some("allow") => "only listed accounts",
            Some(_) => "all but listed accounts",
            None => "anyone, so no attacker can be barred",
        };
        fixed.push(("chain id for wallets".to_owned(), self.genesis["config"]["chainId"].to_string()));
        fixed.push(("senders".to_owned(), senders.to_owned()));
        fixed.push(("coins at the start".to_owned(), amount(self.supply())));
        if let Some(safe) = self.safe() {
            let owners = chain.safe_owners.join(", ");
            let quorum = chain.safe_threshold.map(|threshold| format!(", with {threshold} of {owners}"));
            fixed.push((
                "the Safe".to_owned(),
                format!("{}{}", checksummed(safe), quorum.unwrap_or_default()),
            ));
        }
        format!("{}\n{}", section("the launch fixes", &fixed), section("who can", &self.powers()))
    }

    fn powers(&self) -> Vec<(String, String)> {
        let holder = |key| self.rule(key).map_or_else(|| "nobody".to_owned(), |account| self.name(account));
        let mut powers = ADMINS.map(|(key, _, power)| (power.to_owned(), holder(key))).to_vec();
        let recipient = self.rule("feeRecipient").or_else(|| self.rule("baseFeeSink"));
        powers.extend(recipient.map(|account| ("spend the fees".to_owned(), self.name(account))));
        for (account, coins) in self.holders.iter().take(SHOWN_HOLDERS).filter(|(_, coins)| *coins >= 1.0) {
            powers.push((format!("spend {} of the coins", amount(*coins)), self.name(account)));
        }
        let amenders = self.plan.operators.roles.iter().filter(|(_, role)| **role == AccessRole::Amender);
        let amenders: String = amenders.flat_map(|(name, _)| [", the amender ", name.as_str()]).collect();
        powers.push((
            "change any account".to_owned(),
            format!("root on a member, any holder of the plan's directory{amenders}"),
        ));
        powers
    }

    /// Returns the powers that bypass the Safe, and the coins that endanger a bridge.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = vec![];
        let bypasses = |account: &str| self.safe().is_some() && !self.is_safe(account);
        for (rule, key, power) in ADMINS {
            if let Some(account) = self.rule(rule).filter(|account| bypasses(account)) {
                warnings.push(format!(
                    "{} can {power} without the Safe: set `chain.{key}: safe`",
                    self.name(account)
                ));
            }
        }
        let supply = self.supply();
        if supply > GAS_COINS && self.rule("mintAdmin").is_some() {
            warnings.push(format!(
                "{} coins exist without collateral, and can withdraw that of a bridge: fund only the gas for its setup",
                amount(supply)
            ));
        } else if let Some((account, coins)) = self.holders.first()
            && bypasses(account)
            && *coins > GAS_COINS.max(supply / 2.0)
        {
            warnings.push(format!(
                "{} can spend most coins without the Safe: write `safe={}` in chain.fund",
                self.name(account),
                amount(*coins)
            ));
        }
        warnings
    }
}

/// Returns an address as wallets show it.
fn checksummed(account: &str) -> String {
    #[cfg(feature = "evm")]
    if let Ok(address) = account.parse::<alloy_primitives::Address>() {
        return address.to_string();
    }
    account.to_owned()
}

fn section(heading: &str, rows: &[(String, String)]) -> String {
    let mut text = format!("{heading}:");
    for (name, value) in rows {
        let _ = write!(text, "\n  {name:<27} {value}");
    }
    text
}

/// Converts a balance in wei, which may exceed 128 bits, to an approximate number of coins.
fn coins(balance: &Value) -> f64 {
    let text = balance.as_str().map_or_else(|| balance.to_string(), str::to_owned);
    let wei = match text.strip_prefix("0x") {
        Some(hex) => hex
            .chars()
            .filter_map(|digit| digit.to_digit(16))
            .fold(0.0, |sum, digit| sum * 16.0 + f64::from(digit)),
        None => text.parse().unwrap_or(0.0),
    };
    wei / 1e18
}

fn amount(coins: f64) -> String {
    format!("{coins:.2}").trim_end_matches('0').trim_end_matches('.').to_owned()
}
