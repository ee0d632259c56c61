//! Accepts the ways in which people and templates write YAML: merge keys, quoted numbers, `yes`, and `1.5h`.

use std::fmt;

use baton_runtime::config::value::{parse_bool, parse_duration};
use serde::de::{Deserializer, Error, Visitor};
use serde_yaml_ng::{Mapping, Value as Yaml};

/// The keys of `chain` whose values may be long runs of hex digits.
const FREE_TEXTS: [&str; 5] = ["id", "former_namespaces", "eth_genesis", "standard_contracts", "preinstall"];

/// Number of consecutive hex digits from which a text is taken for a private key, perhaps a truncated one.
const KEY_DIGITS: usize = 48;

/// Replaces each `<<` by the entries that its map lacks. `Value::apply_merge` would reorder the hosts, and miss a merge
/// in a merged map. The parser bounds the depth.
///
/// # Errors
///
/// Returns the violated rule if a `<<` has no map.
pub(super) fn merge(yaml: &mut Yaml) -> Result<(), &'static str> {
    if let Yaml::Sequence(items) = yaml {
        return items.iter_mut().try_for_each(merge);
    }
    let Yaml::Mapping(entries) = yaml else { return Ok(()) };
    entries.values_mut().try_for_each(merge)?;
    let sources = match entries.shift_remove("<<") {
        Some(Yaml::Sequence(sources)) => sources,
        source => source.into_iter().collect(),
    };
    for source in sources {
        let Yaml::Mapping(source) = source else {
            return Err("`<<` needs a map or a list of maps, like `<<: *common`");
        };
        for (key, value) in source {
            entries.entry(key).or_insert(value);
        }
    }
    Ok(())
}

/// Converts the texts in a map that spell numbers. A key that takes text reads the same digits either way.
pub(super) fn unquote(mut yaml: Yaml) -> Yaml {
    for value in yaml.as_mapping_mut().into_iter().flat_map(Mapping::values_mut) {
        if let Some(text) = value.as_str()
            && let Ok(number) = text.parse::<u64>()
            && number.to_string() == text
        {
            *value = number.into();
        }
    }
    yaml
}

/// Reads a boolean with the spellings of a setting.
pub(super) fn switch<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    struct Switch;

    impl Visitor<'_> for Switch {
        type Value = bool;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("true or false")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<bool, E> {
            parse_bool(text).map_err(E::custom)
        }
    }

    // Only the error of a visitor gets the name of its key.
    deserializer.deserialize_str(Switch)
}

/// Returns the first key of `chain` whose value looks like a private key. Any other error would repeat that value.
pub(super) fn private_key(chain: &Yaml) -> Option<&str> {
    let has_key = |value: &Yaml| {
        let text = serde_yaml_ng::to_string(value).unwrap_or_default();
        text.split(|letter: char| !letter.is_ascii_hexdigit()).any(|digits| digits.len() >= KEY_DIGITS)
    };
    let entries = chain.as_mapping()?.iter().filter(|(_, value)| has_key(value));
    entries.filter_map(|(key, _)| key.as_str()).find(|key| !FREE_TEXTS.contains(key))
}

/// Converts a duration to a whole number with one unit, which the roster can read.
pub(super) fn roster_time(text: String) -> String {
    let is_plain = text.strip_suffix(['s', 'm', 'h']).is_some_and(|count| count.parse::<u32>().is_ok());
    match parse_duration(&text) {
        Ok(time) if !is_plain && time.subsec_nanos() == 0 => format!("{}s", time.as_secs()),
        Ok(_) | Err(_) => text,
    }
}

/// Returns a warning for each account in `chain` that has a key but no value, as an unset variable leaves it.
pub(super) fn empty_accounts(chain: &Yaml) -> impl Iterator<Item = String> {
    let effects = [
        ("proposer_admin", "no account can replace a stolen sequencer key"),
        ("parameter_admin", "no account can change the fees"),
        ("mint_admin", "no account can mint"),
        ("fee_recipient", "it counts as unset"),
        ("base_fee_sink", "it counts as unset"),
    ];
    effects.into_iter().filter(|(key, _)| chain.get(*key).is_some_and(Yaml::is_null)).map(|(key, effect)| {
        format!("chain.{key} is empty, so {effect}: remove the key or, before the launch, name an address")
    })
}
