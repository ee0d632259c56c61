//! A transport that resolves `/dns`, `/dns4` and `/dns6` as all other connections do, and races the addresses.
//!
//! libp2p's own resolver reads `/etc/hosts` only at the start, and tries one address at a time. It remains below this
//! transport, for `/dnsaddr` and for names that the system does not resolve.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::dial;
use futures::FutureExt;
use futures::future::BoxFuture;
use libp2p::Multiaddr;
use libp2p::core::Transport;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent};
use libp2p::multiaddr::Protocol;
use tokio::sync::Semaphore;

/// Maximum number of concurrent lookups. Each blocks a thread, and any peer can announce a name.
const MAX_LOOKUPS: usize = 16;
/// Maximum number of addresses tried for one name.
const MAX_ADDRESSES: usize = 16;

/// Resolves names for an inner transport whose connections have the type `C`.
pub(super) struct SystemNames<C> {
    inner: Arc<Mutex<Boxed<C>>>,
    lookups: Arc<Semaphore>,
}

impl<C> SystemNames<C> {
    pub(super) fn new(inner: Boxed<C>) -> Self {
        Self { inner: Arc::new(Mutex::new(inner)), lookups: Arc::new(Semaphore::new(MAX_LOOKUPS)) }
    }
}

impl<C: Send + 'static> Transport for SystemNames<C> {
    type Output = C;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<C>>;
    type Dial = BoxFuture<'static, io::Result<C>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        lock(&self.inner).listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        lock(&self.inner).remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let Some(name) = name_of(&address) else { return lock(&self.inner).dial(address, options) };
        let inner = self.inner.clone();
        let lookups = self.lookups.clone();
        let connecting = async move {
            let found = look_up(name, lookups).await;
            dial::race(candidates(&address, &found), move |candidate| attempt(&inner, candidate, options))
                .await
        };
        Ok(connecting.boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Transport::poll(Pin::new(&mut *lock(&self.inner)), context)
    }
}

fn attempt<C: Send + 'static>(
    inner: &Mutex<Boxed<C>>,
    address: Multiaddr,
    options: DialOpts,
) -> BoxFuture<'static, io::Result<C>> {
    let error = match lock(inner).dial(address, options) {
        Ok(connecting) => return connecting,
        Err(TransportError::Other(error)) => error,
        Err(unsupported @ TransportError::MultiaddrNotSupported(_)) => io::Error::other(unsupported),
    };
    std::future::ready(Err(error)).boxed()
}

fn name_of(address: &Multiaddr) -> Option<String> {
    match address.iter().next()? {
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => Some(name.into_owned()),
        _ => None,
    }
}

/// Returns a name's addresses, or none if the lookup fails or too many are running.
async fn look_up(name: String, lookups: Arc<Semaphore>) -> Vec<IpAddr> {
    let Ok(permit) = lookups.try_acquire_owned() else { return vec![] };
    // A lookup cannot be cancelled, so its task keeps the permit beyond a cancelled dial.
    let task = tokio::spawn(async move {
        let found = dial::look_up(&format!("{name}:0")).await;
        drop(permit);
        found
    });
    let Ok(Ok(found)) = task.await else { return vec![] };
    found.iter().map(|address| address.ip()).collect()
}

/// Replaces the name at the start of `address` by each IP address of its family. Without one, the name stays.
fn candidates(address: &Multiaddr, found: &[IpAddr]) -> Vec<Multiaddr> {
    let fits = |ip: &IpAddr| match address.iter().next() {
        Some(Protocol::Dns4(_)) => ip.is_ipv4(),
        Some(Protocol::Dns6(_)) => ip.is_ipv6(),
        _ => true,
    };
    let fitting = found.iter().copied().filter(fits).take(MAX_ADDRESSES);
    let resolved: Vec<Multiaddr> = fitting.filter_map(|ip| address.replace(0, |_| Some(ip.into()))).collect();
    if resolved.is_empty() { vec![address.clone()] } else { resolved }
}

fn lock<C>(inner: &Mutex<Boxed<C>>) -> MutexGuard<'_, Boxed<C>> {
    inner.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_becomes_the_addresses_of_its_family() {
        let both: [IpAddr; 2] = ["::1".parse().unwrap(), "127.0.0.1".parse().unwrap()];
        for (address, found, expected) in [
            ("/dns/a/tcp/1", &both[..], "/ip6/::1/tcp/1 /ip4/127.0.0.1/tcp/1"),
            ("/dns4/a/tcp/1", &both[..], "/ip4/127.0.0.1/tcp/1"),
            ("/dns6/a/tcp/1", &both[..], "/ip6/::1/tcp/1"),
            ("/dns4/a/tcp/1", &both[..1], "/dns4/a/tcp/1"),
            ("/dns/a/tcp/1", &both[..0], "/dns/a/tcp/1"),
        ] {
            let address: Multiaddr = address.parse().unwrap();
            assert_eq!(name_of(&address).as_deref(), Some("a"));
            let texts: Vec<String> = candidates(&address, found).iter().map(ToString::to_string).collect();
            assert_eq!(texts.join(" "), expected);
        }
        for address in ["/dnsaddr/a", "/ip4/127.0.0.1/tcp/1"] {
            assert_eq!(name_of(&address.parse().unwrap()), None);
        }
    }

    #[tokio::test]
    async fn lookups_beyond_the_limit_do_not_start() {
        let lookups = Arc::new(Semaphore::new(1));
        assert!(!look_up("localhost".to_owned(), lookups.clone()).await.is_empty());
        let _running = lookups.try_acquire().unwrap();
        assert!(look_up("localhost".to_owned(), lookups.clone()).await.is_empty());
    }
}
