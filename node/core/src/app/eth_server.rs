//! The settings of the Ethereum JSON-RPC server that apply to both of its back ends.

use baton_evm::rpc::Config;
use baton_evm::rpc::clients::{ClientLimits, Network};

use crate::config::key::TypedKey;
use crate::config::{Settings, table};
use crate::exit::ExitError;

/// Builds the server's configuration.
///
/// # Errors
///
/// Returns an error if a setting is invalid.
pub(super) fn config(settings: &Settings) -> Result<Config, ExitError> {
    let namespaces = settings.value(table::ETH_NAMESPACES);
    let is_known = |name: &str| name == "*" || Config::NAMESPACES.contains(&name);
    if let Some(unknown) = namespaces.iter().find(|name| !is_known(name)) {
        let (key, known) = (table::ETH_NAMESPACES, Config::NAMESPACES.join(", "));
        return Err(ExitError::config(format!("{key}: unknown namespace {unknown}: choose from {known}")));
    }
    let networks = |key: TypedKey<Vec<String>>| {
        let parsed: Result<Vec<Network>, _> = settings.value(key).iter().map(|text| text.parse()).collect();
        parsed.map_err(|rule| ExitError::config(format!("{key}: {rule}")))
    };
    let key = table::ETH_PROXY_HEADER;
    let clients = ClientLimits {
        rate: settings.value(table::ETH_CLIENT_RATE),
        concurrency: usize::try_from(settings.value(table::ETH_CLIENT_CONCURRENCY)).unwrap_or(usize::MAX),
        exempt: networks(table::ETH_EXEMPT_CLIENTS)?,
        proxies: networks(table::ETH_PROXIES)?,
        proxy_header: (settings.value(key).parse())
            .map_err(|_| ExitError::config(format!("{key}: must be the name of an HTTP header")))?,
    };
    let (origins, hosts) = (settings.value(table::ETH_ORIGINS), settings.value(table::ETH_HOSTS));
    Ok(Config { origins, hosts, namespaces, clients, ..Config::default() })
}
