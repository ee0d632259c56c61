//! The types and the macro behind the method table in `methods.rs`.

use futures::future::BoxFuture;
use serde_json::value::RawValue;

use super::capacity::Cost;
use super::error::RpcError;
use super::memory::Buffer;
use super::params::Params;
use super::{Api, Server};

/// The serialised result of a request.
pub(crate) type Answer = Result<Box<RawValue>, RpcError>;

/// A row of the method table.
pub(super) struct Method {
    pub(super) name: &'static str,
    pub(super) cost: Cost,
    pub(super) handler: Handler,
}

/// A blocking function that appends a result of at most `limit` bytes to a buffer.
pub(super) type Local = fn(api: &Api, params: Params, out: &mut Buffer, limit: usize) -> Result<(), RpcError>;

/// A function that parses the parameters and returns the work that remains.
pub(super) type Shared = fn(Server, Params) -> Result<BoxFuture<'static, Answer>, RpcError>;

/// The implementation of a method.
#[derive(Clone, Copy)]
pub(super) enum Handler {
    /// The embedded EVM answers in a slot of the method's cost class. With an external Ethereum client, the
    /// request is passed to that client instead.
    Local(Local),
    /// The server answers with either back end. The handler takes the slots that it needs.
    Shared(Shared),
}

/// Serialises a result.
///
/// # Errors
///
/// Returns an error if `value` has no JSON form.
pub(crate) fn to_raw(value: &impl serde::Serialize) -> Answer {
    serde_json::value::to_raw_value(value).map_err(|error| RpcError::internal(&error))
}

/// Defines `METHODS` from rows of the form `Cost name(parameters) -> Result = kind(receiver) { body }`.
///
/// `kind` is `local` or `shared`, as in `Handler`. A parameter of an `Option` type may be missing or `null`.
macro_rules! methods {
    ($($cost:ident $name:ident($($param:ident: $type:ty),*) -> $result:ty = $kind:ident($this:pat) $body:block)*) => {
        /// All methods that the server implements.
        pub(super) static METHODS: &[$crate::table::Method] = &[$($crate::table::Method {
            name: stringify!($name),
            cost: $crate::capacity::Cost::$cost,
            handler: methods!(@$kind $cost ($($param: $type),*) $result, $this, $body),
        }),*];
    };
    (@local $cost:ident ($($param:ident: $type:ty),*) $result:ty, $this:pat, $body:block) => {
        $crate::table::Handler::Local(|api, mut _params, out, limit| {
            $(let $param: $type = _params.argument()?;)*
            let result = api.consistently(|$this| {
                let result: $result = $body;
                Ok(result)
            })?;
            out.push_json(&result, limit)
        })
    };
    (@shared $cost:ident ($($param:ident: $type:ty),*) $result:ty, $this:pat, $body:block) => {
        $crate::table::Handler::Shared(|server, mut _params| {
            $(let $param: $type = _params.argument()?;)*
            // A further parameter could be a condition for the transaction, which must not be ignored.
            if matches!($crate::capacity::Cost::$cost, $crate::capacity::Cost::Submit) {
                _params.end()?;
            }
            Ok(Box::pin(async move {
                let $this = &server;
                let result: $result = $body;
                $crate::table::to_raw(&result)
            }))
        })
    };
}

pub(super) use methods;
