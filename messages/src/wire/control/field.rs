//! The protojson form of each field type, for `#[serde(with)]`. Null is read as the default value.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Json;
use super::admin::{Members, Outcome, QueuedTransaction};
use super::evnode::{LeadershipTerm, UnsafeHead};
use crate::wire::json;

/// A type with a protojson form.
pub(super) trait Field: Default {
    type Form: Serialize + DeserializeOwned;

    fn to_form(&self) -> Self::Form;
    fn from_form(form: Self::Form) -> Self;
}

pub(super) fn serialize<T: Field, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(serializer)
}

pub(super) fn deserialize<'de, T: Field, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(T::from_form).unwrap_or_default())
}

#[derive(Serialize, Deserialize)]
pub(super) struct Unsigned(#[serde(with = "json::u64")] u64);

#[derive(Serialize, Deserialize)]
pub(super) struct Signed(#[serde(with = "serde_with::As::<serde_with::DisplayFromStr>")] i64);

#[derive(Serialize, Deserialize)]
pub(super) struct Base64(#[serde(with = "json::bytes")] Bytes);

macro_rules! fields {
    (wrapped: $($type:ty => $form:ident),*; plain: $($plain:ty),*) => {
        $(impl Field for $type {
            type Form = $form;

            fn to_form(&self) -> $form {
                $form(Clone::clone(self))
            }

            fn from_form(form: $form) -> Self {
                form.0
            }
        })*
        $(impl Field for $plain {
            type Form = Self;

            fn to_form(&self) -> Self {
                Clone::clone(self)
            }

            fn from_form(form: Self) -> Self {
                form
            }
        })*
    };
}

fields! {
    wrapped: u64 => Unsigned, i64 => Signed, Bytes => Base64;
    plain: bool, String, Json, LeadershipTerm, UnsafeHead, Members, Outcome, QueuedTransaction
}

impl<T: Field> Field for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> Self {
        form.map(T::from_form)
    }
}

impl<T: Field> Field for Vec<T> {
    type Form = Vec<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.iter().map(T::to_form).collect()
    }

    fn from_form(form: Self::Form) -> Self {
        form.into_iter().map(T::from_form).collect()
    }
}
