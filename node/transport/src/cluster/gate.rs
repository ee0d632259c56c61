//! Admission control for connections.
//!
//! The gate holds this node's identity, its TLS state and a record of each peer's latest boot (see `boots`).
//! A *storage* is a node's database, identified by its storage UUID. The gate admits only one process per
//! storage. When it admits a newer process, it closes the connections of the older one.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::transport::silence::Silence;
use baton_ports::transport::{Class, Gone, Names};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};
use uuid::Uuid;

use crate::cluster::boots::{self, Boot, BootRecords, BootStore};
use crate::cluster::connection::Liveness;
use crate::cluster::hello::{Cause, Hello, Refusal, class_number};
use crate::cluster::metrics::Metrics;
use crate::cluster::refusals::Refusals;
use crate::cluster::tls::Tls;

/// Maximum time that a handshake waits for the boot records to be saved. After this time the handshake
/// continues, so that members can connect even while this node's disk hangs.
const SAVE_TIMEOUT: Duration = Duration::from_millis(500);
/// A peer process counts as running if this node has received data from it within this time.
///
/// While a process is running, the gate refuses any second process with the same storage, even one with a
/// higher boot counter. Such a second process must be using a copied disk.
///
/// A real restart is still admitted, because the old process no longer counts as running. If the old process
/// exited, its connections are closed. If its machine failed, it has stopped sending.
const LIVENESS_WINDOW: Duration = Duration::from_secs(1);

/// Returns whether a certificate's name or fingerprint is revoked.
type IsRevoked = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// Decides which peers may connect.
pub(super) struct Gate {
    own: Hello,
    /// The cluster this node belongs to.
    pub(super) cluster: watch::Sender<Option<Uuid>>,
    /// The TLS state, or `None` for plaintext on loopback addresses.
    pub(super) tls: Option<Tls>,
    pub(super) refusals: Refusals,
    pub(super) metrics: Metrics,
    /// Cancelled to close all connections.
    pub(super) closing: CancellationToken,
    pub(super) is_revoked: OnceLock<IsRevoked>,
    lives: Arc<dyn BootStore>,
    peer_table: Mutex<PeerTable>,
    /// The lookup from storage UUID to member name.
    names: Mutex<Option<Names>>,
    /// The callback that runs when a peer closes its last connection with this node.
    gone: Mutex<Option<Gone>>,
    /// Serialises saves, so that older boot records cannot overwrite newer ones.
    saving: Arc<tokio::sync::Mutex<()>>,
}

baton_ports::debug_with!(Gate { own });

/// The latest boot and the open connections of each storage.
#[derive(Debug, Default)]
struct PeerTable {
    seen: BootRecords,
    open: BTreeMap<Uuid, Vec<Open>>,
    next: u64,
}

#[derive(Debug)]
struct Open {
    number: u64,
    run: Uuid,
    /// The names and the fingerprint of the peer's certificate.
    labels: Vec<String>,
    liveness: Arc<Liveness>,
    ended: CancellationToken,
}

impl PeerTable {
    /// Checks a peer's boot against the records and the open connections. Returns `true` if the boot is new.
    fn judge(&self, peer: &Hello) -> Result<bool, Refusal> {
        let is_new = boots::judge(&self.seen, peer)?;
        let Hello { name, storage, boot, run, .. } = peer;
        let others = self.open.get(storage).into_iter().flatten().filter(|open| open.run != *run);
        if others.into_iter().any(|open| open.liveness.idle_time() < LIVENESS_WINDOW) {
            let reason = format!(
                "{name} runs storage {storage} (start {boot}) while an earlier process on this storage is still connected: \
                 the disk was copied, or the machine was restored to an earlier state; stop this node and wipe its disk"
            );
            return Err(Refusal::new(Cause::Clone, reason));
        }
        Ok(is_new)
    }
}

/// Permission to keep a connection open. It is revoked when a newer boot of the same storage is admitted.
#[derive(Debug)]
pub(super) struct Admission {
    gate: Arc<Gate>,
    storage: Uuid,
    labels: Vec<String>,
    number: u64,
    /// Cancelled when the connection must close.
    pub(super) ended: CancellationToken,
    /// Whether the peer closed or reset the connection.
    closed_by_peer: Cell<bool>,
}

impl Admission {
    /// Returns the refusal for a revoked admission, or `None` if this node is shutting down.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        let reason = "a newer start of the same storage is known: the disk was copied or restored, or the process was replaced";
        (!self.gate.closing.is_cancelled()).then(|| {
            self.gate.revocation(&self.labels).unwrap_or_else(|| Refusal::new(Cause::OlderBoot, reason))
        })
    }

    /// Records that the peer closed or reset the connection.
    pub(super) fn closed_by_peer(&self) {
        self.closed_by_peer.set(true);
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        let mut peer_table = self.gate.peer_table();
        if let Some(open) = peer_table.open.get_mut(&self.storage) {
            open.retain(|open| open.number != self.number);
            if open.is_empty() {
                peer_table.open.remove(&self.storage);
                drop(peer_table);
                if self.closed_by_peer.get() {
                    self.gate.notify_gone(self.storage);
                }
            }
        }
    }
}

impl Gate {
    /// Creates a gate for the node described by `own`, and loads the boot records.
    pub(super) fn new(
        own: Hello,
        tls: Option<Tls>,
        lives: Arc<dyn BootStore>,
        refusals: Refusals,
        metrics: Metrics,
    ) -> io::Result<Self> {
        let peer_table = Mutex::new(PeerTable { seen: lives.load()?, ..PeerTable::default() });
        let cluster = watch::Sender::new(own.cluster);
        let closing = CancellationToken::new();
        Ok(Self {
            own,
            cluster,
            tls,
            refusals,
            metrics,
            closing,
            lives,
            peer_table,
            is_revoked: OnceLock::new(),
            names: Mutex::default(),
            gone: Mutex::default(),
            saving: Arc::default(),
        })
    }

    fn peer_table(&self) -> MutexGuard<'_, PeerTable> {
        self.peer_table.lock()
    }

    /// Returns this node's hello for `class`, with the current cluster id.
    pub(super) fn hello(&self, class: Class) -> Hello {
        Hello { cluster: *self.cluster.borrow(), class: class_number(class), ..self.own.clone() }
    }

    /// Subscribes to changes of the cluster id.
    ///
    /// `announced_cluster` is the id that this node sent in its hello. If the id has changed since then, the
    /// receiver reports a change at once.
    pub(super) fn cluster_since(&self, announced_cluster: Option<Uuid>) -> watch::Receiver<Option<Uuid>> {
        let mut cluster = self.cluster.subscribe();
        if *cluster.borrow() != announced_cluster {
            cluster.mark_changed();
        }
        cluster
    }

    /// Sets the lookup that is used to check peers' names against the membership.
    pub(super) fn know(&self, names: Option<Names>) {
        *self.names.lock() = names;
    }

    /// Sets the callback that runs when a peer closes its last connection. Such a close suggests that the
    /// peer's process has exited.
    pub(super) fn watch(&self, gone: Option<Gone>) {
        *self.gone.lock() = gone;
    }

    /// Returns the refusal for a certificate with these names and fingerprint, if it is revoked.
    pub(super) fn revocation(&self, labels: &[String]) -> Option<Refusal> {
        let is_revoked = self.is_revoked.get()?;
        let label = labels.iter().find(|label| is_revoked(label))?;
        Some(Refusal::new(Cause::Certificate, format!("certificate {label} is revoked")))
    }

    /// Closes the connections with revoked certificates.
    pub(super) fn close_revoked(&self) {
        let table = self.peer_table();
        let open: Vec<_> =
            table.open.values().flatten().map(|it| (it.labels.clone(), it.ended.clone())).collect();
        drop(table);
        open.iter()
            .filter(|(labels, _)| self.revocation(labels).is_some())
            .for_each(|(_, ended)| ended.cancel());
    }

    /// See `Transport::certificates`.
    pub(super) fn certificates(&self) -> Vec<(Uuid, String)> {
        let mut all: Vec<_> =
            self.tls.iter().flat_map(Tls::own_labels).map(|it| (self.own.storage, it)).collect();
        for (storage, open) in &self.peer_table().open {
            all.extend(open.iter().flat_map(|it| &it.labels).map(|label| (*storage, label.clone())));
        }
        all
    }

    /// See `Transport::silence`.
    pub(super) fn silence(&self, of: Uuid) -> Option<Silence> {
        let table = self.peer_table();
        let connections = table.open.get(&of)?;
        let last_byte = connections.iter().map(|open| open.liveness.last_received()).max()?;
        let last_beacon = connections.iter().filter_map(|open| open.liveness.last_beacon()).max()?;
        Silence::after(last_byte, last_beacon)
    }

    fn notify_gone(&self, storage: Uuid) {
        let gone = self.gone.lock().clone();
        if let Some(gone) = gone.filter(|_| !self.closing.is_cancelled()) {
            gone(storage);
        }
    }

    /// Checks whether the peer could be admitted, without recording its boot.
    pub(super) fn judge(&self, peer: &Hello) -> Result<(), Refusal> {
        self.compare_name(peer)?;
        self.make_room(peer.storage);
        self.peer_table().judge(peer).map(drop)
    }

    /// Makes room for a new storage if the boot records are full. Keeps only the records of members and of
    /// connected peers. Does nothing while the membership is unknown.
    fn make_room(&self, storage: Uuid) {
        let Some(names) = self.names.lock().clone() else { return };
        if names(self.own.storage).is_none() {
            return;
        }
        let mut peer_table = self.peer_table();
        if peer_table.seen.contains_key(&storage) || peer_table.seen.len() < boots::MAX_STORAGES {
            return;
        }
        let PeerTable { seen, open, .. } = &mut *peer_table;
        seen.retain(|storage, _| open.contains_key(storage) || names(*storage).is_some());
    }

    /// Refuses a peer that has a member's storage UUID but not that member's name.
    ///
    /// Such a peer may be running on a copy of the member's disk. Its boot must not be recorded as a restart
    /// of the real member.
    fn compare_name(&self, peer: &Hello) -> Result<(), Refusal> {
        let names = self.names.lock().clone();
        match names.and_then(|names| names(peer.storage)) {
            Some(known) if !known.eq_ignore_ascii_case(&peer.name) => {
                let reason = format!(
                    "{} runs storage {}, which belongs to member {known}: wipe a copied disk and add the node anew; after \
                     an exchange of disks or a new name, restore the former disk or name",
                    peer.name, peer.storage
                );
                Err(Refusal::new(Cause::Clone, reason))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Admits a peer, records its boot and closes the connections of older processes on the same storage.
    pub(super) async fn admit(
        self: &Arc<Self>,
        peer: &Hello,
        liveness: &Arc<Liveness>,
        labels: &[String],
    ) -> Result<Admission, Refusal> {
        self.compare_name(peer)?;
        self.make_room(peer.storage);
        let (admission, is_new) = self.enter(peer, liveness.clone(), labels.to_vec())?;
        if is_new {
            self.save().await;
        }
        Ok(admission)
    }

    fn enter(
        self: &Arc<Self>,
        peer: &Hello,
        liveness: Arc<Liveness>,
        labels: Vec<String>,
    ) -> Result<(Admission, bool), Refusal> {
        let mut peer_table = self.peer_table();
        let is_new = peer_table.judge(peer)?;
        if is_new {
            peer_table.seen.insert(peer.storage, Boot { boot: peer.boot, run: peer.run });
        }
        let (number, ended) = (peer_table.next, self.closing.child_token());
        peer_table.next += 1;
        let open = peer_table.open.entry(peer.storage).or_default();
        for older in open.iter().filter(|open| open.run != peer.run) {
            debug!(name = %peer.name, storage = %peer.storage, boot = peer.boot,
                "a member restarted: closing a connection of its previous process");
            older.ended.cancel();
        }
        open.push(Open { number, run: peer.run, liveness, labels: labels.clone(), ended: ended.clone() });
        let gate = Arc::clone(self);
        Ok((
            Admission {
                gate,
                storage: peer.storage,
                number,
                labels,
                ended,
                closed_by_peer: Cell::new(false),
            },
            is_new,
        ))
    }

    /// Saves the boot records. If saving fails, they remain in memory until the process exits.
    async fn save(self: &Arc<Self>) {
        let gate = Arc::clone(self);
        let saved = tokio::spawn(async move {
            let _turn = gate.saving.lock().await;
            let seen = gate.peer_table().seen.clone();
            gate.lives.save(seen).await
        });
        let failed = match tokio::time::timeout(SAVE_TIMEOUT, saved).await {
            Ok(Ok(Ok(()))) => return,
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("not saved within {SAVE_TIMEOUT:?}"),
        };
        self.metrics.unsaved_lives.inc();
        warn!(
            reason = failed,
            "cannot save config/lives.json: after a restart this node may accept an outdated copy of a member"
        );
    }
}
