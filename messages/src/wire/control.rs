//! The messages of the control API, in protobuf (through prost) and protojson (through serde).
//!
//! The schemas are `proto/evnode/admin/v1/control.proto` and `proto/baton/admin/v1/admin.proto`. Unlike the
//! other services, these write default values and refuse unknown JSON fields: a misspelt `dryRun` must not
//! change the cluster.

mod field;
mod value;

pub use value::Json;

/// Declares messages. A field is `name: Type = [prost's attributes]`.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty = [$($prost:tt)*],)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, prost::Message, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields, rename_all = "camelCase")]
        pub struct $name {
            $(
                #[prost($($prost)*)]
                #[serde(with = "crate::wire::control::field")]
                pub $field: $type,
            )*
        }
    )*};
}

/// Declares requests that also have the fields of a command's options.
macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty = [$($prost:tt)*],)* })*) => {$(
        messages! {
            $(#[$doc])*
            $name {
                $($field: $type = [$($prost)*],)*
                term: Option<u64> = [uint64, optional, tag = "100"],
                idempotency_key: String = [string, tag = "101"],
                reason: String = [string, tag = "102"],
            }
        }

        impl $name {
            /// Returns the options of the command.
            #[must_use]
            pub fn options(&self) -> crate::control::Options {
                let (idempotency_key, reason) = (self.idempotency_key.clone(), self.reason.clone());
                crate::control::Options { term: self.term, idempotency_key, reason, ..Default::default() }
            }
        }
    )*};
}

pub mod admin;
pub mod evnode;

messages! {
    /// A request or response without fields.
    Nothing {}
}
