//! Edits the text of a genesis file. Every other byte stays: a rewritten file would round large numbers.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

/// Returns the part of `object` that is the value of a field.
pub(crate) fn field<'a>(object: &'a str, name: &str) -> Result<Option<&'a str>, String> {
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_str(object).map_err(|error| error.to_string())?;
    Ok(fields.get(name).copied().map(RawValue::get))
}

/// Sets a field of `object`. The object and the field's `present` value are parts of `text`.
pub(crate) fn with_field(
    text: &str,
    object: &str,
    (name, present): (&str, Option<&str>),
    value: &str,
) -> String {
    let offset = |part: &str| part.as_ptr().addr() - text.as_ptr().addr();
    let mut changed = text.to_owned();
    if let Some(present) = present {
        changed.replace_range(offset(present)..offset(present) + present.len(), value);
    } else {
        let fields = object[..object.len() - 1].trim_end();
        let comma = if fields == "{" { "" } else { "," };
        changed.insert_str(offset(object) + fields.len(), &format!("{comma}\n      \"{name}\": {value}"));
    }
    changed
}
