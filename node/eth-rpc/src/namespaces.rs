//! Selects the namespaces that the server offers. A method's namespace is its name up to the first underscore.

use std::collections::BTreeMap;

use super::capacity::Cost;
use super::error::RpcError;
use super::methods::METHODS;
use super::{Config, Server};

fn namespace(method: &str) -> &str {
    method.split_once('_').map_or(method, |(namespace, _)| namespace)
}

impl Config {
    /// Returns whether the namespace of `method` is enabled. As in geth, `rpc` always is.
    pub(super) fn serves(&self, method: &str) -> bool {
        let namespace = namespace(method);
        namespace == "rpc" || self.namespaces.iter().any(|name| name == "*" || name == namespace)
    }
}

impl Server {
    /// Handles `rpc_modules`, which lists the available namespaces with their versions.
    pub(super) async fn modules(&self) -> Result<BTreeMap<String, String>, RpcError> {
        // `evolve` and `hardhat` are left out, because only some chains have their methods.
        let own = METHODS
            .iter()
            .filter(|method| !matches!(namespace(method.name), "evolve" | "hardhat"))
            .map(|method| (namespace(method.name).to_owned(), "1.0".to_owned()));
        let mut modules: BTreeMap<String, String> = match self {
            Self::Embedded(_) => own.collect(),
            Self::External(gateway) => gateway.read(Cost::Read, "rpc_modules", [(); 0]).await?,
        };
        modules.extend(["baton", "txpool"].map(|name| (name.to_owned(), "1.0".to_owned())));
        modules.retain(|name, _| Config::NAMESPACES.contains(&name.as_str()) && self.config().serves(name));
        Ok(modules)
    }
}
