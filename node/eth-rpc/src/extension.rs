//! Methods of another package, which take precedence over the server's own. A node has none.

use std::sync::Arc;

use futures::future::BoxFuture;
use serde_json::Value;
use serde_json::value::RawValue;

use super::error::RpcError;
use super::params::Params;
use super::table::{Answer, to_raw};
use super::{Api, Server};

/// A set of methods.
pub trait Extension: Send + Sync {
    /// Returns whether the extension answers this method.
    fn serves(&self, method: &str) -> bool;

    /// Handles a request, which may change the chain, its state or the pool.
    fn call<'a>(&'a self, method: &'a str, params: Params) -> BoxFuture<'a, Result<Value, RpcError>>;
}

impl Api {
    /// Adds an extension's methods.
    #[must_use]
    pub fn with_methods(self, extension: Arc<dyn Extension>) -> Self {
        Self { extension: Some(extension), ..self }
    }

    /// Discards the cached pending block, after a change of the state or the rules that made no block.
    pub fn forget_pending_block(&self) {
        self.next_block.clear();
    }
}

impl Server {
    pub(super) fn extension_for(&self, method: &str) -> Option<&dyn Extension> {
        let Self::Embedded(api) = self else { return None };
        api.extension.as_deref().filter(|extension| extension.serves(method))
    }
}

pub(super) async fn call(extension: &dyn Extension, method: &str, params: Option<&RawValue>) -> Answer {
    to_raw(&extension.call(method, Params::parse(params)?).await?)
}
