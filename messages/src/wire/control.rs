//! The messages of the control API, in protobuf (through prost) and protojson (through serde).
//!
//! The schemas are `proto/evnode/admin/v1/control.proto` and `proto/baton/admin/v1/admin.proto`. Unlike the
//! other services, these write default values and refuse unknown JSON fields: a misspelt `dryRun` must not
//! change the cluster.

mod field;
mod value;

pub use value::Json;

use crate::control::Options;

/// The messages of `baton.admin.v1.AdminService`.
pub mod admin {
    include!(concat!(env!("OUT_DIR"), "/baton.admin.v1.rs"));
}

/// The messages of `evnode.admin.v1.ControlService`.
pub mod evnode {
    include!(concat!(env!("OUT_DIR"), "/evnode.admin.v1.rs"));
}

/// A request or response without fields.
#[derive(Clone, PartialEq, prost::Message, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Nothing {}

/// Implements `options` for requests that have the fields of a command's options.
macro_rules! with_options {
    ($($request:ident),*) => {$(
        impl admin::$request {
            /// Returns the options of the command.
            #[must_use]
            pub fn options(&self) -> Options {
                let (idempotency_key, reason) = (self.idempotency_key.clone(), self.reason.clone());
                Options { term: self.term, idempotency_key, reason, ..Options::default() }
            }
        }
    )*};
}

with_options! {
    Request, HandOffRequest, StopRequest, LogLevelRequest, RepostRequest, ImportTransactionsRequest,
    DropTransactionsRequest, AdoptSettingsRequest, AddRequest, PromoteRequest, MemberRequest,
    ReplaceRequest, ExecuteRequest
}
