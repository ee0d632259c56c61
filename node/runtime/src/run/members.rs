//! Builds the transport to the other members from the settings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_actors::consensus::raft::transport::silence::Silence;
use baton_actors::consensus::raft::transport::{
    CallError, Caller, Class, Gone, Names, NoTransport, Serve, Transport,
};
use baton_actors::consensus::raft::{self, Bootstrap};
use baton_base::exit::ExitError;
use baton_messages::cluster::HandshakeRefused;
use baton_messages::genesis::Genesis;
use baton_messages::sync::Mutex;
use baton_messages::types::{Member, MemberId};
use baton_ports::world::World;
use baton_storage::Store;
use baton_transport::cluster::{self, Audit, FileBootStore, Refused};
use baton_transport::inquiry::Responder;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::runtime::{Builder, Handle};
use tracing::{info, warn};
use uuid::Uuid;

use crate::config::{BootstrapMode, Config};

/// Returns this node's entry for the Raft membership.
pub(super) fn own(config: &Config, store: &Store) -> Member {
    Member {
        name: config.raft.node_id.clone(),
        address: config.raft.cluster.as_ref().map(|cluster| cluster.advertise.clone()).unwrap_or_default(),
        storage: store.identity().storage,
        witness: config.raft.witness,
    }
}

/// Returns how this node forms or joins a cluster if it belongs to none.
pub(super) fn bootstrap(config: &Config) -> Bootstrap {
    match config.raft.cluster.as_ref().map(|cluster| &cluster.first) {
        None | Some(BootstrapMode::Alone) => Bootstrap::Sole,
        Some(BootstrapMode::Join(addresses)) => Bootstrap::Join(addresses.clone()),
        Some(BootstrapMode::Peers(peers)) => {
            let peer = |peer: &crate::config::Peer| raft::Peer {
                name: peer.name.clone(),
                address: peer.address.clone(),
            };
            Bootstrap::Peers(peers.iter().map(peer).collect())
        }
    }
}

/// Starts listening for other members and returns the transport. Without a cluster address, returns a stub
/// that reaches no member.
///
/// # Errors
///
/// Returns an error if the address is in use or the certificates are invalid.
pub(super) async fn listen(
    config: &Config,
    genesis: &Genesis,
    store: &Store,
    world: &World,
    metrics: cluster::Metrics,
    journal: Recipient<HandshakeRefused>,
    responder: Responder,
) -> Result<Arc<dyn Transport>, ExitError> {
    let Some(settings) = &config.raft.cluster else { return Ok(Arc::new(NoTransport)) };
    let identity = store.identity();
    let transport_config = cluster::Config {
        identity: cluster::Identity {
            chain_id: genesis.chain_id.clone(),
            genesis: genesis.hash(),
            cluster: store.cluster(),
            name: config.raft.node_id.clone(),
            storage: identity.storage,
            boot: identity.boot,
        },
        listen: settings.listen.clone(),
        security: config.raft.tls.choose(settings.addresses())?,
        limits: cluster::Limits::default(),
    };
    let audit: Audit = Arc::new(move |refused| record_refusal(&journal, refused));
    let reader = store.reader();
    let parts = cluster::Parts {
        world: world.clone(),
        lives: Arc::new(FileBootStore::new(config.files.lives())),
        // The transport identifies a peer by its storage UUID, but a node with a copied disk has the same
        // UUID as the original member. The transport therefore also checks the peer's name. Until Raft runs,
        // the expected name comes from the store.
        names: Some(Arc::new(move |storage| {
            let member = reader.member(MemberId::of(storage));
            member.filter(|member| !member.address.is_empty()).map(|member| member.name)
        })),
        audit: Some(audit),
        metrics,
    };
    let transport = cluster::Cluster::listen(transport_config, cluster::Tcp::default(), parts).await?;
    let reader = store.reader();
    let own = MemberId::of(identity.storage);
    // A new member replays revocations that a later entry has undone, so it waits for the entry that added it.
    transport.refuse_revoked(move |label| {
        reader
            .roster()
            .is_some_and(|it| it.revokes(label) && (it.revision == 0 || reader.member(own).is_some()))
    });
    transport.answer_inquiries(responder);
    transport.send_beacons_on(beacon_thread()?);
    info!(address = %transport.local_address(), advertised = settings.advertise, "listening for cluster members");
    let peers: BTreeMap<String, String> = match &settings.first {
        BootstrapMode::Peers(peers) => {
            peers.iter().map(|peer| (peer.name.clone(), peer.address.clone())).collect()
        }
        BootstrapMode::Alone | BootstrapMode::Join(_) => BTreeMap::new(),
    };
    if settings.dial.is_empty() && peers.is_empty() {
        return Ok(transport);
    }
    Ok(Arc::new(Redialled {
        transport,
        dial: settings.dial.clone(),
        peers,
        preferences: AddressPreferences::default(),
    }))
}

/// Starts the thread for beacons, which runs until the process exits.
///
/// Raft's threads can wait for the disk or behind other tasks. This one has no other work, so the scheduler also runs it
/// promptly on busy cores.
fn beacon_thread() -> Result<Handle, ExitError> {
    let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("beacons").enable_all().build();
    Ok(std::mem::ManuallyDrop::new(runtime.map_err(ExitError::retry_later)?).handle().clone())
}

/// The order in which to try a member's two addresses: one from the Raft membership, and one from
/// `raft.peers`.
#[derive(Clone, Copy, Debug, Default)]
struct AddressPreference {
    /// Whether the address from the settings is tried before the address from the membership.
    by_settings: bool,
    /// Number of consecutive timeouts of urgent calls, such as heartbeats and votes, at the preferred
    /// address.
    timeouts: u32,
    /// Whether the member has replied at the preferred address.
    answered: bool,
}

/// Number of timeouts at a member's preferred address after which its other address becomes the preferred
/// one.
///
/// Connecting to a vanished machine often hangs instead of failing. An urgent call then times out before it
/// can try the other address. So the order must change, or else no leader can be elected.
const TIMEOUTS_BEFORE_SWITCH: u32 = 2;
/// The limit that applies instead of `TIMEOUTS_BEFORE_SWITCH` once the member has replied at the preferred
/// address. It is higher, because such a member is probably just stalled and still has the same address.
const TIMEOUTS_BEFORE_SWITCH_IF_ANSWERED: u32 = 40;

/// The address preference for each member, by name. Clones share the same map.
#[derive(Clone, Debug, Default)]
struct AddressPreferences(Arc<Mutex<BTreeMap<String, AddressPreference>>>);

impl AddressPreferences {
    fn with<T>(&self, name: &str, update: impl FnOnce(&mut AddressPreference) -> T) -> T {
        let mut preferences = self.0.lock();
        update(preferences.entry(name.to_owned()).or_default())
    }

    fn answered(&self, name: &str, by_settings: bool) {
        self.with(name, |preference| {
            *preference = AddressPreference { by_settings, timeouts: 0, answered: true }
        });
    }

    fn timed_out(&self, name: &str, by_settings: bool) {
        self.with(name, |preference| {
            // Count only timeouts at the currently preferred address. Calls that began before a switch could
            // otherwise switch the preference back.
            if preference.by_settings == by_settings {
                preference.timeouts += 1;
                if preference.timeouts
                    >= if preference.answered {
                        TIMEOUTS_BEFORE_SWITCH_IF_ANSWERED
                    } else {
                        TIMEOUTS_BEFORE_SWITCH
                    }
                {
                    *preference =
                        AddressPreference { by_settings: !by_settings, ..AddressPreference::default() };
                }
            }
        });
    }
}

/// A transport that can dial a member at an address from this node's settings, instead of its address in the
/// Raft membership.
///
/// An address in `raft.dial` is always used. An address in `raft.peers` is a fallback for a member that is
/// not reachable at its membership address. The fallback is needed when all members change their addresses at
/// once. Updating the membership needs a quorum, and only the fallback addresses can then provide one.
struct Redialled {
    transport: Arc<dyn Transport>,
    dial: BTreeMap<String, String>,
    /// Member addresses from `raft.peers`, by name. Before a membership exists, some members are known only
    /// by this address.
    peers: BTreeMap<String, String>,
    preferences: AddressPreferences,
}

impl Transport for Redialled {
    fn call(
        &self,
        mut to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let by_address =
            || self.peers.iter().find(|(_, address)| **address == to.address).map(|(name, _)| name);
        let name = if to.name.is_empty() { by_address() } else { Some(&to.name) };
        if let Some(address) = name.and_then(|name| self.dial.get(name)) {
            to.address.clone_from(address);
            return self.transport.call(to, class, request, within);
        }
        let elsewhere = self.peers.get(&to.name).filter(|address| **address != to.address).cloned();
        let Some(address) = elsewhere else { return self.transport.call(to, class, request, within) };
        let (transport, preferences, name) =
            (self.transport.clone(), self.preferences.clone(), to.name.clone());
        let by_settings = preferences.with(&name, |preference| preference.by_settings);
        let there = Member { address, ..to.clone() };
        let (first, second) = if by_settings { (there, to) } else { (to, there) };
        let called = transport.call(first, class, request.clone(), within);
        Box::pin(async move {
            let called = called.await;
            let again = match &called {
                Err(CallError::Unreachable(_)) => true,
                // The refusal may come from a different node that now has this address, so try the other
                // address. Do not retry if the refusal reports that this node's own disk was copied or rolled
                // back.
                Err(CallError::Refused(_)) => true,
                Err(CallError::TimedOut(_)) if class == Class::Urgent => {
                    preferences.timed_out(&name, by_settings);
                    false
                }
                Ok(_) => {
                    preferences.answered(&name, by_settings);
                    false
                }
                Err(_) => false,
            };
            if !again {
                return called;
            }
            match transport.call(second, class, request, within).await {
                // If the second address is unreachable, report the refusal from the first address, which is
                // more informative.
                Err(CallError::Unreachable(_)) if matches!(called, Err(CallError::Refused(_))) => called,
                Ok(answer) => {
                    preferences.answered(&name, !by_settings);
                    Ok(answer)
                }
                answer => answer,
            }
        })
    }

    fn serve(&self, serve: Option<Serve>) {
        self.transport.serve(serve);
    }

    fn know(&self, names: Option<Names>) {
        self.transport.know(names);
    }

    fn send_beacons(&self, mut to: Vec<Member>, limit: Duration) {
        for member in &mut to {
            let by_settings = self.preferences.with(&member.name, |preference| preference.by_settings);
            let preferred = if by_settings { self.peers.get(&member.name) } else { None };
            if let Some(address) = self.dial.get(&member.name).or(preferred) {
                member.address.clone_from(address);
            }
        }
        self.transport.send_beacons(to, limit);
    }

    fn silence(&self, of: Uuid) -> Option<Silence> {
        self.transport.silence(of)
    }

    fn watch(&self, gone: Option<Gone>) {
        self.transport.watch(gone);
    }

    fn certificates(&self) -> Vec<(Uuid, String)> {
        self.transport.certificates()
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.transport.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.transport.limit(class)
    }
}

fn record_refusal(journal: &Recipient<HandshakeRefused>, refused: Refused) {
    let Refused { by, cause, reason, address, name, .. } = refused;
    let line = HandshakeRefused {
        address,
        name: name.unwrap_or_default(),
        cause: cause.name().to_owned(),
        reason: format!("by {}: {reason}", by.name()),
    };
    if journal.try_send(line).is_err() {
        warn!(
            cause = cause.name(),
            "cannot record a refused connection in the audit events: the journal lags"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake transport that returns a fixed error for each listed address, and succeeds for all others.
    struct Answers(BTreeMap<&'static str, CallError>);

    impl Transport for Answers {
        fn call(
            &self,
            to: Member,
            _: Class,
            _: Bytes,
            _: Duration,
        ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
            let caller = Caller {
                id: MemberId(1),
                name: to.address.clone(),
                storage: Uuid::nil(),
                boot: 1,
                cluster: None,
            };
            let answer = self.0.get(&*to.address).cloned().map_or(Ok((caller, Bytes::new())), Err);
            Box::pin(std::future::ready(answer))
        }

        fn serve(&self, _: Option<Serve>) {}

        fn belongs_to(&self, _: Uuid) {}

        fn limit(&self, _: Class) -> usize {
            0
        }
    }

    /// After all machines restart, another member or service may be listening at a member's old address.
    #[tokio::test]
    async fn a_member_at_a_reused_address_is_called_at_the_configured_one() {
        let refused = || CallError::Refused("n3 answers".to_owned());
        let away = || CallError::Unreachable("nobody".to_owned());
        let outlived = || CallError::Outlived("another life".to_owned());
        for (old, new, wanted) in [
            (Some(away()), None, Ok("new")),
            (Some(refused()), None, Ok("new")),
            (Some(refused()), Some(away()), Err(refused())),
            (Some(away()), Some(refused()), Err(refused())),
            (Some(outlived()), None, Err(outlived())),
            (None, None, Ok("old")),
        ] {
            let answers = [("old", old), ("new", new)];
            let answers = answers.into_iter().filter_map(|(address, error)| Some((address, error?)));
            let transport = Redialled {
                transport: Arc::new(Answers(answers.collect())),
                dial: BTreeMap::new(),
                peers: BTreeMap::from([("n2".to_owned(), "new".to_owned())]),
                preferences: AddressPreferences::default(),
            };
            let to = Member { name: "n2".to_owned(), address: "old".to_owned(), ..Member::default() };
            let answer = transport.call(to, Class::Urgent, Bytes::new(), Duration::from_secs(1)).await;
            assert_eq!(answer.map(|(caller, _)| caller.name), wanted.map(str::to_owned));
        }
    }

    /// A call that times out while connecting leaves no time to try the other address. Later calls must
    /// therefore start with that other address.
    #[tokio::test]
    async fn after_timeouts_a_member_is_called_at_its_configured_address() {
        let timeout = || CallError::TimedOut(Duration::from_millis(50));
        let transport = Redialled {
            transport: Arc::new(Answers(BTreeMap::from([("old", timeout())]))),
            dial: BTreeMap::new(),
            peers: BTreeMap::from([("n2".to_owned(), "new".to_owned())]),
            preferences: AddressPreferences::default(),
        };
        let to = Member { name: "n2".to_owned(), address: "old".to_owned(), ..Member::default() };
        let mut answers = vec![];
        for class in [Class::Append, Class::Urgent, Class::Urgent, Class::Urgent, Class::Append] {
            let answer = transport.call(to.clone(), class, Bytes::new(), Duration::from_secs(1)).await;
            answers.push(answer.map(|(caller, _)| caller.name));
        }
        let new = || Ok("new".to_owned());
        assert_eq!(answers, [Err(timeout()), Err(timeout()), Err(timeout()), new(), new()]);
    }

    #[test]
    fn an_address_that_has_answered_is_kept_through_more_timeouts() {
        let preferences = AddressPreferences::default();
        preferences.answered("n2", false);
        (1..TIMEOUTS_BEFORE_SWITCH_IF_ANSWERED).for_each(|_| preferences.timed_out("n2", false));
        assert!(!preferences.with("n2", |preference| preference.by_settings));
        preferences.timed_out("n2", false);
        assert!(
            preferences.with("n2", |preference| preference.by_settings),
            "it may have moved all the same"
        );
    }
}
