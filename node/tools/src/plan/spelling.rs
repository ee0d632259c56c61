//! Accepts the ways in which people and templates write YAML: merge keys, quoted numbers, `yes`, and `1.5h`.

use baton_runtime::config::value::parse_duration;
use serde_yaml_ng::{Mapping, Value as Yaml};

/// The keys of `chain` and of a host that take a boolean.
const SWITCHES: [&str; 3] = ["spare", "batch_transactions", "fund_dev_accounts"];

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

/// Converts the texts in a map that spell numbers or booleans. A key that takes text reads the same digits either way.
pub(super) fn unquote(mut yaml: Yaml) -> Yaml {
    for (key, value) in yaml.as_mapping_mut().into_iter().flat_map(Mapping::iter_mut) {
        let Some(text) = value.as_str().map(str::to_lowercase) else { continue };
        if key.as_str().is_some_and(|key| SWITCHES.contains(&key)) {
            match text.as_str() {
                "true" | "yes" | "on" => *value = true.into(),
                "false" | "no" | "off" => *value = false.into(),
                _ => {}
            }
        } else if let Ok(number) = text.parse::<u64>()
            && number.to_string() == text
        {
            *value = number.into();
        }
    }
    yaml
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
