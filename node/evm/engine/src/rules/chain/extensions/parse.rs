//! Reads `config.evolve`. ev-reth ignores unknown keys, whereas this reader refuses them: a rule that a node
//! silently lacks would fork the chain.

use alloy_eips::eip1559::BaseFeeParams;
use alloy_primitives::Address;
use serde_json::Value;

use super::{Extensions, Scheduled, changes};
use crate::rules::chain::GenesisError;
use crate::rules::chain::extensions::MAX_DEPLOYERS;
use crate::rules::chain::json::Field;
use crate::rules::fees::{FeeRules, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE, OutOfBounds};
use crate::rules::proposer::ProposerControl;
use crate::rules::sender_list::{Mode, SenderList};

/// The path of the extensions in a genesis file.
const PATH: &str = "config.evolve";

/// Reads the extensions from their parsed form.
pub(in crate::rules::chain) fn from_value(value: &Value) -> Result<Extensions, GenesisError> {
    let raw = serde_json::value::to_raw_value(value);
    let raw = raw.map_err(|error| GenesisError::Malformed(error.to_string()))?;
    read(&Field::at(PATH, &raw))
}

/// Reads the extensions from the text of a file.
pub(in crate::rules::chain) fn read(field: &Field<'_>) -> Result<Extensions, GenesisError> {
    let left = field.object()?.fields().map(|(key, field)| (key.to_owned(), field)).collect();
    let mut keys = Keys { left, known: Vec::new(), from: 0 };
    keys.from = keys.value("activationHeight", Field::number)?.unwrap_or(0);
    let params = base_fee_params(&mut keys)?;
    let fees = fee_rules(&mut keys)?;
    let control = proposer_control(&mut keys)?;
    let listed = keys.value("deployAllowlist", addresses)?.filter(|list| !list.is_empty());
    let listed_from = keys.height("deployAllowlistActivationHeight", "activationHeight", keys.from)?;
    let admin = keys.value("deployAllowlistAdmin", address)?.filter(|admin| !admin.is_zero());
    let admin_from = deploy_admin_height(&mut keys, listed.is_some(), listed_from)?;
    let deploy_admin = admin.map(|value| Scheduled { from: admin_from.unwrap_or(listed_from), value });
    let initial_base_fee = keys.value("initialBaseFeePerGas", Field::number)?;
    let base_fee_sink = keys.scheduled("baseFeeSink", "baseFeeRedirectActivationHeight", address)?;
    let base_fee_params = keys.schedule(params, "baseFeeParamsActivationHeight")?;
    let contract_size_limit =
        keys.scheduled("contractSizeLimit", "contractSizeLimitActivationHeight", Field::number)?;
    let mint_admin = keys.scheduled("mintAdmin", "mintPrecompileActivationHeight", address)?;
    let proposer_control = keys.schedule(control, "proposerControlActivationHeight")?;
    let strict_precompiles = keys.switch("strictPrecompiles", "strictPrecompilesActivationHeight")?;
    let ev_reth_05_batches = keys.switch("evReth05Batches", "evReth05BatchesActivationHeight")?;
    let fee_rules = keys.schedule(fees, "feeRulesActivationHeight")?;
    let batches = keys.scheduled("batchTransactions", "batchTransactionsActivationHeight", Field::boolean)?;
    let proven_rotations = keys.switch("provenRotations", "provenRotationsActivationHeight")?;
    let pending_rotations = keys.switch("pendingRotations", "pendingRotationsActivationHeight")?;
    let free_gas = keys.switch("freeGas", "freeGasActivationHeight")?;
    let sender_admin = keys.value("senderListAdmin", address)?.filter(|admin| !admin.is_zero());
    let sender_mode = keys.value("senderListMode", mode)?;
    let senders = keys.value("senderList", addresses)?;
    let senders_from = keys.height("senderListActivationHeight", "activationHeight", keys.from)?;
    let state_changes = keys.value("stateChanges", changes::list)?.unwrap_or_default().into();
    let from = keys.from;
    keys.finish()?;
    let sender_list = sender_list(sender_admin, sender_mode, senders)?;
    let extensions = Extensions {
        from,
        initial_base_fee,
        base_fee_sink,
        base_fee_params,
        contract_size_limit,
        deploy_allowlist: listed.map(|value| Scheduled { from: listed_from, value }),
        mint_admin: mint_admin.filter(|admin| !admin.value.is_zero()),
        proposer_control,
        strict_precompiles,
        ev_reth_05_batches,
        fee_rules,
        batches,
        proven_rotations,
        pending_rotations,
        free_gas,
        deploy_admin,
        sender_list: sender_list.map(|value| Scheduled { from: senders_from, value }),
        state_changes,
    };
    changes::check(&extensions)?;
    Ok(extensions)
}

fn mode(field: &Field<'_>) -> Result<Mode, GenesisError> {
    match field.text().as_deref() {
        Some("allow") => Ok(Mode::Allow),
        Some("deny") => Ok(Mode::Deny),
        _ => Err(field.invalid("it must be \"allow\" or \"deny\"")),
    }
}

/// Combines the keys of the list of senders. Neither the admin nor the mode has a safe default.
fn sender_list(
    admin: Option<Address>,
    mode: Option<Mode>,
    initial: Option<Vec<Address>>,
) -> Result<Option<SenderList>, GenesisError> {
    let missing = |field, rule: &str| Err(GenesisError::Refused { field, rule: rule.to_owned() });
    match (admin, mode, initial) {
        (None, None, None) => Ok(None),
        (Some(admin), Some(mode), initial) => {
            Ok(Some(SenderList { mode, admin, initial: initial.unwrap_or_default().into() }))
        }
        (None, ..) => missing("config.evolve.senderListAdmin", "a list of senders needs an admin"),
        (_, None, _) => {
            missing("config.evolve.senderListMode", "a list of senders needs \"allow\" or \"deny\"")
        }
    }
}

/// Reads the height of the deploy permissions' precompile, if the file states one.
///
/// ev-reth's releases have no such key, and begin the precompile with the list. A draft had one, and Baton another.
fn deploy_admin_height(
    keys: &mut Keys<'_>,
    has_list: bool,
    listed_from: u64,
) -> Result<Option<u64>, GenesisError> {
    const LISTED: &str = "deployAllowlistActivationHeight";
    let own = keys.stated_height("deployAllowlistAdminActivationHeight", LISTED, listed_from)?;
    // ev-reth disregards the height of an empty list.
    let (first_name, first) = if has_list { (LISTED, listed_from) } else { ("activationHeight", keys.from) };
    let ev_reths = keys.stated_height("deployAllowlistPrecompileActivationHeight", first_name, first)?;
    if own.is_some() && ev_reths.is_some() && own != ev_reths {
        let rule = "it must equal deployAllowlistAdminActivationHeight, if the file has both".to_owned();
        return Err(GenesisError::Refused {
            field: "config.evolve.deployAllowlistPrecompileActivationHeight",
            rule,
        });
    }
    Ok(ev_reths.or(own))
}

fn address(field: &Field<'_>) -> Result<Address, GenesisError> {
    field.fixed().map(Address)
}

fn base_fee_params(keys: &mut Keys<'_>) -> Result<Option<BaseFeeParams>, GenesisError> {
    let positive = |field: &Field<'_>| match field.number::<u64>()? {
        0 => Err(field.invalid("it must be above 0")),
        number => Ok(u128::from(number)),
    };
    let denominator = keys.value("baseFeeMaxChangeDenominator", positive)?;
    let elasticity = keys.value("baseFeeElasticityMultiplier", positive)?;
    let ethereum = BaseFeeParams::ethereum();
    let params = BaseFeeParams::new(
        denominator.unwrap_or(ethereum.max_change_denominator),
        elasticity.unwrap_or(ethereum.elasticity_multiplier),
    );
    Ok((params != ethereum).then_some(params))
}

/// Reads the keys of the fee rules. A zero counts as absent.
fn fee_rules(keys: &mut Keys<'_>) -> Result<Option<FeeRules>, GenesisError> {
    let at_most = |limit: u64, bound: OutOfBounds| {
        move |field: &Field<'_>| match field.number::<u64>()? {
            number if number > limit => Err(field.invalid(bound.to_string())),
            number => Ok(number),
        }
    };
    let rules = FeeRules {
        min_base_fee: keys
            .value("minBaseFee", at_most(MAX_MIN_BASE_FEE, OutOfBounds::MinBaseFee))?
            .unwrap_or(0),
        gas_per_byte: keys
            .value("gasPerByte", at_most(MAX_GAS_PER_BYTE, OutOfBounds::GasPerByte))?
            .unwrap_or(0),
        fee_recipient: keys.value("feeRecipient", address)?.filter(|account| !account.is_zero()),
        admin: keys.value("parameterAdmin", address)?.filter(|account| !account.is_zero()),
    };
    Ok((rules != FeeRules::default()).then_some(rules))
}

/// Reads the keys of the proposer precompile. As in ev-reth, it is off unless it has a non-zero admin.
fn proposer_control(keys: &mut Keys<'_>) -> Result<Option<ProposerControl>, GenesisError> {
    let admin = keys.value("proposerControlAdmin", address)?.filter(|admin| !admin.is_zero());
    let initial = keys.value("initialNextProposer", Field::fixed)?.unwrap_or_default();
    Ok(admin.map(|admin| ProposerControl { admin, initial }))
}

/// Reads the first entries of a list, and sorts them.
fn addresses(field: &Field<'_>) -> Result<Vec<Address>, GenesisError> {
    let mut list = field.list()?.iter().map(address).collect::<Result<Vec<_>, _>>()?;
    list.sort_unstable();
    if list.len() > MAX_DEPLOYERS {
        return Err(field.invalid(format!("it has {} addresses, and may have {MAX_DEPLOYERS}", list.len())));
    }
    if list.contains(&Address::ZERO) {
        return Err(field.invalid("it must not contain the zero address"));
    }
    match list.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(field.invalid(format!("it contains {} twice", pair[0]))),
        None => Ok(list),
    }
}

/// The keys of `config.evolve`. Reading a key removes it, so the keys that remain are unknown.
struct Keys<'a> {
    left: Vec<(String, Field<'a>)>,
    /// The names that have been looked up.
    known: Vec<&'static str>,
    /// The value of `activationHeight`: the default and the minimum of all other heights.
    from: u64,
}

impl<'a> Keys<'a> {
    /// Reads a key by its exact name. `null` counts as absent.
    fn value<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&Field<'a>) -> Result<T, GenesisError>,
    ) -> Result<Option<T>, GenesisError> {
        self.known.push(name);
        let taken: Vec<_> = self.left.extract_if(.., |(key, _)| key == name).collect();
        match &taken[..] {
            [] => Ok(None),
            [(_, field)] => (!field.is_null()).then(|| read(field)).transpose(),
            [_, (_, second), ..] => Err(second.invalid("the field appears twice")),
        }
    }

    /// Pairs a value with the block number under the key `height`.
    fn schedule<T>(
        &mut self,
        value: Option<T>,
        height: &'static str,
    ) -> Result<Option<Scheduled<T>>, GenesisError> {
        let from = self.height(height, "activationHeight", self.from)?;
        Ok(value.map(|value| Scheduled { from, value }))
    }

    /// Reads a block number. Its default and minimum is `first`, the value of the key `first_name`.
    fn height(&mut self, name: &'static str, first_name: &str, first: u64) -> Result<u64, GenesisError> {
        Ok(self.stated_height(name, first_name, first)?.unwrap_or(first))
    }

    /// Like [`Self::height`], without the default.
    fn stated_height(
        &mut self,
        name: &'static str,
        first_name: &str,
        first: u64,
    ) -> Result<Option<u64>, GenesisError> {
        self.value(name, |field| match field.number::<u64>()? {
            from if from < first => Err(field.invalid(format!("it must not be below {first_name}, {first}"))),
            from => Ok(from),
        })
    }

    /// Reads a key, and the key of its activation height.
    fn scheduled<T>(
        &mut self,
        name: &'static str,
        height: &'static str,
        read: impl FnOnce(&Field<'a>) -> Result<T, GenesisError>,
    ) -> Result<Option<Scheduled<T>>, GenesisError> {
        let value = self.value(name, read)?;
        self.schedule(value, height)
    }

    /// Reads a boolean key, and the key of its activation height. `false` counts as absent.
    fn switch(
        &mut self,
        name: &'static str,
        height: &'static str,
    ) -> Result<Option<Scheduled<()>>, GenesisError> {
        let is_on = self.value(name, Field::boolean)? == Some(true);
        self.schedule(is_on.then_some(()), height)
    }

    /// Refuses the first key that has not been read.
    fn finish(self) -> Result<(), GenesisError> {
        let Some((key, field)) = self.left.first() else { return Ok(()) };
        let similar = self.known.iter().find(|name| name.eq_ignore_ascii_case(key));
        Err(field.invalid(match similar {
            Some(name) => format!("unknown key: write \"{name}\""),
            None => format!("unknown key: this version of baton knows {}", self.known.join(", ")),
        }))
    }
}
