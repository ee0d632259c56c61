//! Reads JSON values in the forms that geth accepts, and names the field in every error.
//!
//! Values stay unparsed until their type is known, so numbers keep all 256 bits. geth matches field names in
//! any letter case, whereas the legacy reader ignores a name in another case. [`Object::exact`] detects the
//! files in which that matters.

use std::borrow::Cow;
use std::fmt;

use alloy_primitives::{B256, FixedBytes, U256, hex};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::GenesisError;

/// Maximum number of characters of a name or value that an error quotes.
const QUOTED_CHARS: usize = 80;

/// An unparsed value and its path in the file.
pub(super) struct Field<'a> {
    path: String,
    raw: &'a RawValue,
}

impl<'a> Field<'a> {
    /// Checks the JSON syntax of a file and returns its top-level object.
    pub(super) fn root(text: &'a str) -> Result<Object<'a>, GenesisError> {
        let Entries(entries) =
            serde_json::from_str(text).map_err(|error| GenesisError::Malformed(error.to_string()))?;
        Ok(Object::new(String::new(), entries))
    }

    /// Creates a field from a value that is not part of a file's text.
    pub(super) fn at(path: &str, raw: &'a RawValue) -> Self {
        Self { path: path.to_owned(), raw }
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// Creates an error that names this field.
    pub(super) fn invalid(&self, rule: impl Into<String>) -> GenesisError {
        GenesisError::Invalid { field: self.path.clone(), rule: rule.into() }
    }

    fn expected(&self, what: &str) -> GenesisError {
        self.invalid(format!("expected {what}, found {}", quoted(self.raw.get())))
    }

    pub(super) fn is_null(&self) -> bool {
        self.raw.get() == "null"
    }

    pub(super) fn text(&self) -> Option<String> {
        serde_json::from_str(self.raw.get()).ok()
    }

    pub(super) fn object(&self) -> Result<Object<'a>, GenesisError> {
        let Entries(entries) =
            serde_json::from_str(self.raw.get()).map_err(|_| self.expected("an object"))?;
        Ok(Object::new(self.path.clone(), entries))
    }

    pub(super) fn list(&self) -> Result<Vec<Self>, GenesisError> {
        let items: Vec<&RawValue> =
            serde_json::from_str(self.raw.get()).map_err(|_| self.expected("a list"))?;
        let item = |(index, raw)| Self { path: format!("{}[{index}]", self.path), raw };
        Ok(items.into_iter().enumerate().map(item).collect())
    }

    /// Parses a value of any type.
    pub(super) fn value(&self) -> Result<serde_json::Value, GenesisError> {
        serde_json::from_str(self.raw.get()).map_err(|error| self.invalid(error.to_string()))
    }

    pub(super) fn boolean(&self) -> Result<bool, GenesisError> {
        serde_json::from_str(self.raw.get()).map_err(|_| self.expected("true or false"))
    }

    /// Reads a JSON number, or a string with a decimal or `0x` number. An empty string is zero.
    pub(super) fn number<T: TryFrom<U256>>(&self) -> Result<T, GenesisError> {
        let text = self.text().unwrap_or_else(|| self.raw.get().to_owned());
        let (digits, radix) = without_prefix(&text).map_or((&text[..], 10), |digits| (digits, 16));
        let is_number = digits.chars().all(|digit| digit.is_digit(radix));
        let number = is_number.then(|| U256::from_str_radix(digits, radix.into()).ok()).flatten();
        number.and_then(|number| T::try_from(number).ok()).ok_or_else(|| {
            let bits = 8 * size_of::<T>();
            self.expected(&format!("a whole number from 0 to 2^{bits} - 1, in decimal or 0x digits"))
        })
    }

    /// Reads a hex string of any length.
    pub(super) fn bytes(&self) -> Result<Vec<u8>, GenesisError> {
        let bytes = self.text().and_then(|text| bytes(&text));
        bytes.ok_or_else(|| self.expected("a string with an even number of hex digits"))
    }

    /// Reads a hex string of exactly `N` bytes.
    pub(super) fn fixed<const N: usize>(&self) -> Result<FixedBytes<N>, GenesisError> {
        let bytes = self.text().and_then(|text| fixed(&text));
        bytes.ok_or_else(|| self.expected(&format!("a string with {} hex digits", 2 * N)))
    }

    /// Reads a storage value.
    pub(super) fn word(&self) -> Result<B256, GenesisError> {
        let bytes = self.text().and_then(|text| short_word(&text));
        let bytes = bytes.ok_or_else(|| self.expected("a string with 0x and at most 64 hex digits"))?;
        Ok(B256::left_padding_from(&bytes))
    }
}

/// A JSON object. Reading a field removes it, so the fields that remain are unknown.
pub(super) struct Object<'a> {
    path: String,
    entries: Vec<(Cow<'a, str>, &'a RawValue)>,
}

impl<'a> Object<'a> {
    const fn new(path: String, entries: Vec<(Cow<'a, str>, &'a RawValue)>) -> Self {
        Self { path, entries }
    }

    fn path_of(&self, key: &str) -> String {
        let dot = if self.path.is_empty() { "" } else { "." };
        format!("{}{dot}{}", self.path, quoted(key))
    }

    fn field(&self, key: &str, raw: &'a RawValue) -> Field<'a> {
        Field { path: self.path_of(key), raw }
    }

    /// Returns the remaining fields with their names, in the order of the file.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, Field<'a>)> {
        self.entries.iter().map(|(key, raw)| (&**key, self.field(key, raw)))
    }

    /// Appends the paths of the fields that were not read to `ignored`.
    pub(super) fn finish(self, ignored: &mut Vec<String>) {
        ignored.extend(self.fields().map(|(_, field)| field.path));
    }

    /// Removes and returns the fields called `name`, in any letter case.
    fn take(&mut self, name: &str) -> Vec<(String, Field<'a>)> {
        let taken: Vec<_> = self.entries.extract_if(.., |(key, _)| key.eq_ignore_ascii_case(name)).collect();
        let with_path = |(key, raw): (Cow<'a, str>, &'a RawValue)| {
            let field = self.field(&key, raw);
            (key.into_owned(), field)
        };
        taken.into_iter().map(with_path).collect()
    }

    /// Removes and returns the field with exactly this name. For fields that geth does not know.
    pub(super) fn remove(&mut self, name: &str) -> Result<Option<Field<'a>>, GenesisError> {
        let taken: Vec<_> = self.entries.extract_if(.., |(key, _)| &**key == name).collect();
        match taken[..] {
            [] => Ok(None),
            [(_, raw)] => Ok(Some(self.field(name, raw))),
            [_, (_, raw), ..] => Err(self.field(name, raw).invalid("the field appears twice")),
        }
    }

    /// Checks that a field exists in any letter case.
    pub(super) fn require(&self, name: &str) -> Result<(), GenesisError> {
        if self.entries.iter().any(|(key, raw)| key.eq_ignore_ascii_case(name) && raw.get() != "null") {
            return Ok(());
        }
        let mut rule = "the field is missing".to_owned();
        if let Some(legacy) = legacy_default(name) {
            rule += &format!(". To join a chain that an earlier version of Baton began without it, {legacy}");
        }
        Err(GenesisError::Invalid { field: self.path_of(name), rule })
    }

    /// Reads a field in any letter case. For fields whose absence the legacy reader refuses or that have no
    /// effect. `null` counts as absent.
    pub(super) fn any_case<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&Field<'a>) -> Result<T, GenesisError>,
    ) -> Result<Option<T>, GenesisError> {
        match &self.take(name)[..] {
            [] => Ok(None),
            [(_, field)] => (!field.is_null()).then(|| read(field)).transpose(),
            [_, (_, second), ..] => Err(second.invalid("the field appears twice")),
        }
    }

    /// Reads a field by its exact name. `null` counts as absent, and `default` is the effect of absence.
    ///
    /// Fails if geth would use a different value, because the name also appears in another letter case.
    pub(super) fn exact<T: PartialEq>(
        &mut self,
        name: &str,
        default: Option<T>,
        mut read: impl FnMut(&Field<'a>) -> Result<T, GenesisError>,
    ) -> Result<Option<T>, GenesisError> {
        let mut read = |field: &Field<'a>| (!field.is_null()).then(|| read(field)).transpose();
        let all = self.take(name);
        let mut exact = all.iter().filter(|(key, _)| key == name).map(|(_, field)| field);
        let (exact, second) = (exact.next(), exact.next());
        if let Some(second) = second {
            return Err(second.invalid("the field appears twice"));
        }
        let value = exact.map(&mut read).transpose()?.flatten();
        // geth uses the last of several spellings.
        let Some((key, last)) = all.last().filter(|(key, _)| key != name) else { return Ok(value) };
        if read(last)?.as_ref().or(default.as_ref()) == value.as_ref().or(default.as_ref()) {
            return Ok(value);
        }
        let legacy = legacy_default(name).filter(|_| exact.is_none()).map(|edit| format!(" and {edit}"));
        Err(GenesisError::Ambiguous {
            field: last.path.clone(),
            cause: format!("geth reads it as \"{name}\", and earlier versions of Baton ignore it"),
            geth: format!("write only \"{name}\": {}", quoted(last.raw.get())),
            legacy: format!("remove \"{key}\"{}", legacy.unwrap_or_default()),
        })
    }
}

/// The entries of a JSON object in their order, including duplicates.
struct Entries<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

/// A key, which borrows from the file unless it has escapes. `alloc` may have millions.
#[derive(serde::Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Deserialize<'de> for Entries<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Entries(vec![]))
    }
}

impl<'de> Visitor<'de> for Entries<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Name(key), raw)) = map.next_entry::<Name<'de>, &'de RawValue>()? {
            self.0.push((key, raw));
        }
        Ok(self)
    }
}

/// Shortens text from the file to one line for an error message.
fn quoted(text: &str) -> String {
    let mut characters = text.chars().filter(|character| !character.is_control());
    let start: String = characters.by_ref().take(QUOTED_CHARS).collect();
    if characters.next().is_some() { start + "…" } else { start }
}

fn without_prefix(text: &str) -> Option<&str> {
    text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"))
}

/// Decodes hex digits with an optional prefix.
fn bytes(text: &str) -> Option<Vec<u8>> {
    let digits = without_prefix(text).unwrap_or(text);
    // `hex::decode` would accept a second prefix.
    without_prefix(digits).is_none().then(|| hex::decode(digits).ok()).flatten()
}

/// Decodes exactly `N` bytes of hex digits with an optional prefix.
pub(super) fn fixed<const N: usize>(text: &str) -> Option<FixedBytes<N>> {
    FixedBytes::try_from(&bytes(text)?[..]).ok()
}

/// Decodes a storage slot or value of at most 32 bytes, without padding it.
///
/// An odd number of digits requires the prefix, because the number could otherwise be decimal.
pub(super) fn short_word(text: &str) -> Option<Vec<u8>> {
    let word = match without_prefix(text) {
        Some(digits) if !digits.len().is_multiple_of(2) => bytes(&format!("0x0{digits}")),
        _ => bytes(text),
    };
    word.filter(|word| word.len() <= 32)
}

/// Returns how to write the value that the legacy reader assumes for a missing required field.
fn legacy_default(name: &str) -> Option<&'static str> {
    match name {
        "chainId" => Some("write \"chainId\": 1"),
        "alloc" => Some("write \"alloc\": {}"),
        "gasLimit" => Some("add \"legacyReading\": true to \"config\", which keeps the gas limit at 0"),
        _ => None,
    }
}
