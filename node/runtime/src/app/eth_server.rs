//! The settings and routes of the Ethereum JSON-RPC server that apply to both of its back ends.

use std::time::Duration;

use axum::Router;
use baton_base::exit::ExitError;
use baton_eth_rpc::clients::{ClientLimits, Network};
use baton_eth_rpc::{Config, Server, history};
use baton_messages::types::MemberId;
use baton_storage::Reader;
use tokio::runtime::Handle;

use super::open_pool::OpenPool;
use super::{Intake, ServerStop};
use crate::config::key::TypedKey;
use crate::config::{Settings, table};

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
    let filters_per_client = settings.value(table::ETH_CLIENT_FILTERS).try_into().unwrap_or(usize::MAX);
    let history = history::Config { filters_per_client, ..history::Config::default() };
    Ok(Config { origins, hosts, history, namespaces, clients, ..Config::default() })
}

/// The settings of the server's path for new transactions.
#[derive(Clone, Debug)]
pub(super) struct Submissions {
    client_backlog: usize,
    /// The block time, if transactions wait for a quorum. Otherwise zero.
    block_time: Duration,
    pub(super) open_pool: OpenPool,
}

impl Submissions {
    pub(super) fn of(settings: &Settings) -> Self {
        let needs_quorum = crate::config::cluster::is_wanted(settings);
        Self {
            client_backlog: usize::try_from(settings.value(table::ETH_CLIENT_BACKLOG)).unwrap_or(usize::MAX),
            block_time: if needs_quorum { settings.value(table::NODE_BLOCK_TIME) } else { Duration::ZERO },
            open_pool: OpenPool::of(settings),
        }
    }

    pub(super) fn apply(self, server: Server) -> Server {
        server
            .with_client_backlog(self.client_backlog)
            .with_block_time(self.block_time)
            .with_visibility(self.open_pool.visibility)
    }
}

/// Returns the routes of the Ethereum port. Neither `eth.hosts` nor the limits per client apply to the health
/// checks.
pub(super) fn router(server: Server, intake: &Intake, stop: &ServerStop) -> Router {
    tokio::spawn(server.track_elections(intake.status.clone()));
    tokio::spawn(server.track_stalls(intake.status.clone()));
    tokio::spawn(server.track_contact(intake.status.clone(), intake.net_info.clone()));
    let reader = intake.reader.clone();
    let server = server.sharing_filters(intake.app_calls.clone(), move || members_with_engines(&reader));
    tokio::spawn(server.maintain_filters());
    stop.ethereum.get_or_init(|| (server.clone(), Handle::current()));
    server.router().merge(intake.probes.clone())
}

fn members_with_engines(reader: &Reader) -> Vec<MemberId> {
    let stored = reader.membership();
    stored.membership().nodes().filter(|(_, member)| !member.witness).map(|(id, _)| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::{Env, Flags};

    fn read(flags: &[(&'static str, &str)]) -> Result<Config, ExitError> {
        let flags = Flags(flags.iter().map(|(name, value)| (*name, (*value).to_owned())).collect());
        config(&Settings::gather(None, &flags, &Env([].into())).unwrap())
    }

    #[test]
    fn by_default_all_is_served_with_limits_per_client() {
        let private = [
            "127.0.0.1",
            "::1",
            "10.0.0.0/8",
            "172.16.0.0/12",
            "192.168.0.0/16",
            "100.64.0.0/10",
            "fc00::/7",
        ];
        let exempt = private.iter().map(|range| range.parse().unwrap()).collect();
        let expected = Config {
            clients: ClientLimits { rate: 1000, concurrency: 256, exempt, ..ClientLimits::default() },
            history: history::Config { filters_per_client: 256, ..history::Config::default() },
            ..Config::default()
        };
        assert_eq!(format!("{:?}", read(&[]).unwrap()), format!("{expected:?}"));
    }

    #[test]
    fn invalid_settings_are_refused_by_name() {
        for (name, valid, invalid) in [
            ("eth.namespaces", "eth,txpoolExt", "eth,admin"),
            ("eth.proxies", "10.0.0.0/8,::1", "proxy.example"),
            ("eth.exempt_clients", "192.0.2.1", "192.0.2.1/33"),
            ("eth.proxy_header", "X-Real-IP", "X-Real-IP:"),
        ] {
            read(&[(name, valid)]).unwrap();
            let refusal = read(&[(name, invalid)]).unwrap_err().to_string();
            assert!(refusal.contains(name), "{refusal}");
        }
    }
}
