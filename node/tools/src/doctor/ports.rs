//! Checks that the node can listen on its addresses.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};

use baton_runtime::app;
use baton_runtime::config::text::bindable;
use baton_runtime::config::{Config, table};
use baton_runtime::profile::Role;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use rustix::process::{FlockType, fcntl_getlk};
use tokio::net::TcpListener;

use super::finding::Finding;

const CHECK: &str = "port";

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    if is_running(config) {
        return vec![Finding::skipped(CHECK, "this home's node is running")];
    }
    // All listeners stay open until the end, so that a conflict between two settings shows too.
    let (mut listeners, mut findings) = (BTreeMap::new(), vec![]);
    for (key, address) in addresses(config) {
        // libp2p binds each family separately, but this check's `[::]` would conflict with its own `0.0.0.0`.
        listeners.remove(key);
        findings.push(match TcpListener::bind(&address).await {
            Ok(listener) => {
                listeners.insert(key, listener);
                Finding::ok(CHECK, format!("{key} {address} is free"))
            }
            Err(_) if key == table::KV_LISTEN.name && baton_runtime::run::is_intake_optional(config) => {
                Finding::ok(CHECK, format!("{key} {address} is taken, so the node will not serve POST /tx"))
            }
            Err(error) => Finding::failure(CHECK, format!("{key} {address}: {error}"), remedy(key, &error)),
        });
    }
    findings
}

/// Returns whether a process holds the lock of the store. The lock is not taken, so a start is not disturbed.
pub(super) fn is_running(config: &Config) -> bool {
    let lock = File::open(config.files.store().join("LOCK"));
    lock.is_ok_and(|file| matches!(fcntl_getlk(file, &FlockType::WriteLock.into()), Ok(Some(_))))
}

/// Returns each listen address with the name of its setting.
pub(super) fn addresses(config: &Config) -> Vec<(&'static str, String)> {
    let app = app::find(&config.settings.value(table::ENGINE_KIND)).filter(|_| Role::of(config).has_engine());
    let own = [
        (table::RAFT_RAFT_ADDR, config.raft.cluster.as_ref().map(|cluster| cluster.listen.clone())),
        (table::RPC_ADDRESS, Some(config.rpc.address.clone())),
        (table::CONTROL_ADDRESS, config.settings.non_empty(table::CONTROL_ADDRESS).map(bindable)),
        (table::KV_LISTEN, config.kv.listen.clone()),
        (table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR, config.metrics.as_ref().map(|it| it.address.clone())),
    ];
    let p2p = config.p2p.listen_address.split(',');
    let p2p = p2p.map(|entry| (table::P2P_LISTEN_ADDRESS, tcp_address(entry.trim())));
    let own = own.into_iter().chain(p2p).filter_map(|(key, address)| Some((key.name, address?)));
    own.chain(app.and_then(|app| app.listen_address(&config.settings))).collect()
}

/// Converts a multiaddress such as `/ip4/0.0.0.0/tcp/7676` to `host:port`.
fn tcp_address(multiaddress: &str) -> Option<String> {
    let parsed: Multiaddr = multiaddress.parse().ok()?;
    let mut parts = parsed.iter();
    let host: IpAddr = match parts.next()? {
        Protocol::Ip4(host) => host.into(),
        Protocol::Ip6(host) => host.into(),
        _ => return None,
    };
    let Protocol::Tcp(port) = parts.next()? else { return None };
    Some(SocketAddr::new(host, port).to_string())
}

fn remedy(key: &str, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => format!("stop the program that `ss -ltnp` shows there, or change {key}"),
        io::ErrorKind::PermissionDenied => format!("set {key} to a port from 1024 up"),
        _ => format!("set {key} to an address of this machine, or to 0.0.0.0 or [::]"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_multiaddress_becomes_a_host_and_a_port() {
        assert_eq!(tcp_address("/ip4/0.0.0.0/tcp/7676").as_deref(), Some("0.0.0.0:7676"));
        assert_eq!(tcp_address("/ip6/::1/tcp/1").as_deref(), Some("[::1]:1"));
        assert_eq!(tcp_address(""), None);
    }
}
