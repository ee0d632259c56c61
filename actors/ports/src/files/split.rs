//! Divides the process's limit of open files between the node and its clients.

use baton_storage::rocks::max_open_files;

/// Descriptors for the runtimes, the store's logs, the guard, DA, signers, archives, an external engine and the
/// admin socket.
const SERVICES: usize = 176;

/// Descriptors for the cluster port: 64 pending handshakes, and six connections for each of ten members.
const MEMBERS: usize = 128;

/// Descriptors for p2p, which limits itself to 96 inbound, 64 outbound and twice 64 pending connections.
const PEERS: usize = 288;

/// Number of connections that a full port screens for health checks, and number of checks that it answers, at once.
pub const HEALTH_CHECKS_PER_PORT: usize = 8;

/// Descriptors for both stages of health checks, on the RPC port and the app's port.
const HEALTH_CHECKS: usize = 2 * 2 * HEALTH_CHECKS_PER_PORT;

/// Number of ports that take from the budget: RPC, key-value, app, metrics and control.
const PORTS: usize = 5;

/// Smallest budget. It applies even if the reserves are then incomplete, so that a node with a low limit is usable.
const MIN_CLIENTS: usize = 64;

/// Limit above which further descriptors make no difference.
const MAX_LIMIT: usize = 1 << 24;

/// The clients' part of a limit of open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Split {
    /// The budget of all clients together.
    pub clients: usize,
    /// The part of the budget that is set aside for each port, so that a flood on other ports cannot close it.
    pub guaranteed: usize,
    /// Maximum number of HTTP connections of one port.
    pub per_port: usize,
    /// Maximum number of web sockets. They live long, and must leave room for HTTP.
    pub sockets: usize,
    /// Number of active connections, and of idle ones, that are set aside for each member in `eth.forward`.
    pub per_upstream: usize,
}

impl Split {
    /// Splits a limit of open files.
    #[must_use]
    pub fn of(limit: u64) -> Self {
        let reserved = max_open_files(limit) + SERVICES + MEMBERS + PEERS + HEALTH_CHECKS;
        let limit = usize::try_from(limit).unwrap_or(MAX_LIMIT).min(MAX_LIMIT);
        let clients = limit.saturating_sub(reserved).max(MIN_CLIENTS);
        let guaranteed = (clients / 32).max(8);
        let common = clients - PORTS * guaranteed;
        Self {
            clients,
            guaranteed,
            per_port: common * 3 / 4,
            sockets: common / 2,
            per_upstream: guaranteed / 4,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_reserves_leave() {
        for (limit, clients, guaranteed, per_port, sockets, per_upstream) in [
            (0, 64, 8, 18, 12, 2),
            (256, 64, 8, 18, 12, 2),
            (1_024, 144, 8, 78, 52, 2),
            (2_048, 912, 28, 579, 386, 7),
            (4_096, 2_960, 92, 1_875, 1_250, 23),
            (65_536, 60_816, 1_900, 38_487, 25_658, 475),
        ] {
            assert_eq!(
                Split::of(limit),
                Split { clients, guaranteed, per_port, sockets, per_upstream },
                "{limit}"
            );
        }
        assert_eq!(Split::of(u64::MAX), Split::of(1 << 24));
    }

    #[test]
    fn a_higher_limit_never_shrinks_the_budget() {
        assert!((0..10_000).all(|limit| Split::of(limit).clients <= Split::of(limit + 1).clients));
    }

    #[test]
    fn no_port_takes_fewer_connections_than_in_version_0_4() {
        for limit in 1_024..10_000 {
            let before = usize::try_from((limit - 832) / 3).unwrap().min(1_024);
            assert!(Split::of(limit).per_port >= before, "{limit}");
        }
    }
}
