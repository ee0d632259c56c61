//! The definition of one setting: its name, type, default and validation rule.

use std::fmt;
use std::marker::PhantomData;

use crate::config::text;
use crate::config::value::{Kind, Rule, Value};

/// How Baton handles a key, compared with ev-node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// The key exists only in Baton.
    Own,
    /// The key has the same meaning as in ev-node.
    Same,
    /// The key has a different effect than in ev-node. The text describes the difference.
    Translated(&'static str),
    /// The key has no effect, for the given reason. A non-default value causes a warning.
    Ignored(&'static str),
    /// A key of Baton's own that stored homes still name. Its default always holds, as the text describes. Another
    /// value causes a warning.
    Retired(&'static str),
    /// Only the listed values are supported so far. Any other value is refused with the given reason.
    Unsupported(&'static [&'static str], &'static str),
}

impl Treatment {
    /// Returns the label used in the documentation.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Own => "Baton's own",
            Self::Same => "same",
            Self::Translated(_) => "translated",
            Self::Ignored(_) | Self::Retired(_) => "ignored with a warning",
            Self::Unsupported(..) => "refused as not supported yet",
        }
    }
}

/// The key of a setting whose value has the type `T`.
///
/// The only instances are the constants in [`crate::config::table`], so a misspelt key or a wrong type is a
/// compile error.
#[derive(Debug)]
pub struct TypedKey<T> {
    /// The path in the YAML file, such as `node.block_time`.
    pub name: &'static str,
    value: PhantomData<fn() -> T>,
}

impl<T> TypedKey<T> {
    pub(super) const fn new(name: &'static str) -> Self {
        Self { name, value: PhantomData }
    }
}

// Implemented by hand, because deriving `Copy` and `Clone` would require `T: Copy`.
impl<T> Copy for TypedKey<T> {}

impl<T> Clone for TypedKey<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> fmt::Display for TypedKey<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The path in the YAML file, such as `node.block_time`.
    pub name: &'static str,
    /// The type of the value, which implies its unit.
    pub kind: Kind,
    /// The default, written as in the file.
    pub default: &'static str,
    /// The constraint that a value must satisfy.
    pub rule: Rule,
    pub treatment: Treatment,
    /// The name of another, boolean key. If a name is given, `treatment` applies only while that key is
    /// `true`.
    pub when: Option<&'static str>,
    /// Whether the value is redacted in all output.
    pub secret: bool,
    /// The description in the help text and the documentation.
    pub doc: &'static str,
}

impl Key {
    const fn new(name: &'static str, kind: Kind, default: &'static str, treatment: Treatment) -> Self {
        Self { name, kind, default, rule: Rule::Any, treatment, when: None, secret: false, doc: "" }
    }

    /// Defines a key that exists only in Baton.
    pub(super) const fn own(name: &'static str, kind: Kind, default: &'static str) -> Self {
        Self::new(name, kind, default, Treatment::Own)
    }

    /// Defines a key that has the same meaning as in ev-node.
    pub(super) const fn same(name: &'static str, kind: Kind, default: &'static str) -> Self {
        Self::new(name, kind, default, Treatment::Same)
    }

    /// Defines an ev-node key that has a different effect in Baton.
    pub(super) const fn translated(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        formula: &'static str,
    ) -> Self {
        Self::new(name, kind, default, Treatment::Translated(formula))
    }

    /// Defines an ev-node key that has no effect in Baton.
    pub(super) const fn ignored(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        why: &'static str,
    ) -> Self {
        Self::new(name, kind, default, Treatment::Ignored(why))
    }

    /// Defines a key of Baton's own that has no effect.
    pub(super) const fn retired(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        why: &'static str,
    ) -> Self {
        Self::new(name, kind, default, Treatment::Retired(why)).doc("No effect: the default always holds.")
    }

    /// Defines an ev-node key for which Baton supports only some values.
    pub(super) const fn unsupported(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        accepted: &'static [&'static str],
        why: &'static str,
    ) -> Self {
        Self::new(name, kind, default, Treatment::Unsupported(accepted, why))
    }

    /// Sets the description.
    pub(super) const fn doc(mut self, doc: &'static str) -> Self {
        self.doc = doc;
        self
    }

    /// Sets the validation rule.
    pub(super) const fn rule(mut self, rule: Rule) -> Self {
        self.rule = rule;
        self
    }

    /// Applies the treatment only while the key `other` is `true`.
    pub(super) const fn when(mut self, other: TypedKey<bool>) -> Self {
        self.when = Some(other.name);
        self
    }

    /// Marks the value as secret.
    pub(super) const fn secret(mut self) -> Self {
        self.secret = true;
        self
    }

    /// Returns whether the key's value affects the node's behaviour.
    #[must_use]
    pub(crate) const fn has_effect(&self) -> bool {
        matches!(self.treatment, Treatment::Own | Treatment::Same | Treatment::Translated(_))
    }

    /// Returns whether the key belongs in generated files and in the reference, from which the chart learns its keys.
    pub(super) const fn is_listed(&self) -> bool {
        self.has_effect() || matches!(self.treatment, Treatment::Retired(_))
    }

    /// Returns whether the key also exists in ev-node.
    #[must_use]
    pub fn is_evnode(&self) -> bool {
        !matches!(self.treatment, Treatment::Own | Treatment::Retired(_))
    }

    /// Returns the name of the key's environment variable, such as `BATON_NODE_BLOCK_TIME`.
    #[must_use]
    pub fn env(&self) -> String {
        format!("BATON_{}", self.name.to_uppercase().replace('.', "_"))
    }

    /// Returns the part of the name before the first dot, or an empty string for a top-level key.
    #[must_use]
    pub fn section(&self) -> &'static str {
        self.name.split_once('.').map_or("", |(section, _)| section)
    }

    /// Parses and validates a value of this key.
    ///
    /// A value may be surrounded by white space, quotes or invisible characters. They are always stripped
    /// from an address. Any other value is first parsed as written. If that fails, the value is stripped and
    /// parsed again.
    ///
    /// # Errors
    ///
    /// Returns a description of the violated rule if the value is invalid.
    pub fn read(&self, text: &str) -> Result<Value, String> {
        let tidy = text::tidy(text);
        if self.is_address() {
            let value = self.read_as_is(tidy);
            // A list may use tabs or line breaks as separators, and those would count as invisible
            // characters. For a list, therefore, check the parsed items instead of the original text.
            let left = match &value {
                Ok(list @ Value::List(_)) => list.to_string(),
                Ok(_) | Err(_) => tidy.to_owned(),
            };
            return match text::hidden(&left) {
                Some(letter) => Err(format!("has the invisible character {}: remove it", text::name(letter))),
                None => value,
            };
        }
        self.read_as_is(text).or_else(|rule| {
            let choice = match self.rule {
                Rule::OneOf(_) => tidy.to_lowercase(),
                _ => tidy.to_owned(),
            };
            self.read_as_is(&choice).map_err(|_| rule)
        })
    }

    fn read_as_is(&self, text: &str) -> Result<Value, String> {
        let value = Value::parse(self.kind, text)?;
        if self.rule.holds(&value) { Ok(value) } else { Err(self.rule.broken()) }
    }

    /// Returns whether the key holds addresses, which never contain spaces, quotes or invisible characters.
    fn is_address(&self) -> bool {
        let rule = matches!(
            self.rule,
            Rule::Listen | Rule::ListenOrOff | Rule::Url | Rule::DaUrl | Rule::HttpUrl | Rule::MultiaddrOrOff
        );
        rule || self.kind == Kind::List
    }

    #[must_use]
    pub fn default_value(&self) -> Value {
        self.read(self.default).expect("a test reads the default of every key")
    }
}
