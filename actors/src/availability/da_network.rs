//! Keeps a node on the DA network that holds its chain (ADR 66).
//!
//! Every request to DA passes the [`Gate`], which makes a DA node on another network look unavailable. Posting,
//! finality, forced inclusion and the tip verifier therefore need no check of their own.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use actix::Recipient;
use async_trait::async_trait;
use baton_messages::chain::{DaHeaderEnvelope, Header, SignedHeader};
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure};
use baton_messages::da_network::{DaNetworkSeen, MAX_NETWORK_ID_BYTES, Standing};
use baton_messages::reason::{Kind, ReasonsFound};
use baton_messages::types::{DaHeight, Hash};
use baton_ports::da::DaLayer;
use baton_ports::da::signer::TxTracker;
use baton_storage::{Reader, Store, StoreError};
use futures::future::{FutureExt, LocalBoxFuture, Shared};
use tokio::time::{Instant, sleep};

use crate::availability::da_reader::DaReader;

/// The start of a development server's id. Such a server gets a new id when it loses its blocks.
const DEVELOPMENT: &str = "local-da";
/// The namespace of markers, which no node reads.
pub(crate) const MARKERS: &str = "baton-marker";
/// Time without a reply after which another DA node may have taken the address.
const MAX_SILENCE: Duration = Duration::from_secs(1);
/// Time for which a submission waits for the first record, and the interval between checks for it.
const RECORD_WITHIN: Duration = Duration::from_secs(2);
const RECORD_POLL_INTERVAL: Duration = Duration::from_millis(50);
const REPLY_WITHIN: Duration = Duration::from_secs(60);
/// A read of the last final header that shows nothing is repeated after this multiple of its duration.
const UNREADABLE_BACKOFF: u32 = 5;
/// Number of read headers that a node without a record remembers.
const MAX_READ_HEADERS: usize = 4_096;

/// Whether a network has the last final header, or `None` if that cannot be known.
type Holds = Result<Option<bool>, DaError>;
/// A network's id, and the DA height and hash of a header.
type Subject = (Option<String>, DaHeight, Hash);
/// A read of the last final header. It yields its result, and the time until which that is reused.
type Lookup = Shared<LocalBoxFuture<'static, (Holds, Instant)>>;

/// Judges the network of the layer's last head, if it has an id. `headers` is the namespace of headers.
///
/// # Errors
///
/// Returns an error if the store or the DA node fails.
pub async fn judge(
    layer: &dyn DaLayer,
    reader: &Reader,
    headers: Namespace,
) -> Result<Option<DaNetworkSeen>, DaError> {
    judge_by(layer, reader, |place, header| has_header(layer, headers, place, header)).await
}

async fn judge_by<F: Future<Output = Holds>>(
    layer: &dyn DaLayer,
    reader: &Reader,
    has_header: impl FnOnce(DaHeight, Header) -> F,
) -> Result<Option<DaNetworkSeen>, DaError> {
    let Some(id) = layer.network() else { return Ok(None) };
    if id.len() > MAX_NETWORK_ID_BYTES {
        return Err(DaError::NotSent(format!("its network's id has more than {MAX_NETWORK_ID_BYTES} bytes")));
    }
    let recorded = reader.da_network().map_err(unreadable)?;
    let holds = match &recorded {
        Some(recorded) => Some(*recorded == id),
        None => match final_header(reader).map_err(unreadable)? {
            Some((place, header)) => has_header(place, header).await.map_err(unsent)?,
            None => None,
        },
    };
    if layer.network().as_ref() != Some(&id) {
        return Err(DaError::NotSent("its network changed during the check".to_owned()));
    }
    let standing = match holds {
        Some(true) => Standing::Holds,
        None => Standing::Unknown,
        Some(false)
            if may_move(
                recorded.as_deref(),
                &id,
                reader.da_destination().map_err(unreadable)?.as_deref(),
            ) =>
        {
            Standing::Destination
        }
        Some(false) => Standing::Foreign,
    };
    Ok(Some(DaNetworkSeen { id, standing }))
}

/// Returns whether the chain may move between these networks. `allowed` is the destination of `baton da move`.
#[must_use]
pub fn may_move(from: Option<&str>, to: &str, allowed: Option<&str>) -> bool {
    allowed == Some(to) || from.into_iter().chain([to]).all(|id| id.starts_with(DEVELOPMENT))
}

/// Checks the network of the layer's last head, for a command that reads DA without a [`Gate`].
///
/// # Errors
///
/// Returns an error if the DA node fails, or if the chain is on another network.
pub async fn check(layer: &dyn DaLayer, reader: &Reader, headers: Namespace) -> Result<(), DaError> {
    let refusal = judge(layer, reader, headers).await?.and_then(|seen| refusal(&seen, reader));
    refusal.map(DaError::NotSent).map_or(Ok(()), Err)
}

fn refusal(DaNetworkSeen { id, standing }: &DaNetworkSeen, reader: &Reader) -> Option<String> {
    let remedy = match standing {
        Standing::Holds | Standing::Unknown => return None,
        Standing::Destination => "the chain moves there once the leader and most voters use that network",
        Standing::Foreign => "correct da.address, or run `baton da move` on every node to move the chain",
    };
    let chain = match reader.da_network().ok().flatten() {
        Some(recorded) => format!("the chain is on {recorded:?}"),
        None => "lacks the chain's last final header".to_owned(),
    };
    Some(format!("the DA node is on the network {id:?}, but {chain}: {remedy}"))
}

/// Returns the last final header with its recorded DA height.
fn final_header(reader: &Reader) -> Result<Option<(DaHeight, Header)>, StoreError> {
    let height = reader.da_progress().included;
    let place = reader.present_header_place(height)?;
    Ok(place.zip(reader.header(height)?))
}

async fn has_header(layer: &dyn DaLayer, headers: Namespace, place: DaHeight, header: Header) -> Holds {
    let da = DaReader::direct(layer, &[headers], REPLY_WITHIN).without_retries();
    match da.block(place).await {
        Ok(blobs) => Ok(Some(blobs.iter().any(|blob| is_header(&blob.data, &header)))),
        // The DA node may only lag, which is no reason to move the chain.
        Err(DaError::FromTheFuture(_)) => Err(DaError::NotSent(format!(
            "the DA node has not reached block {place}, which has the chain's last final header"
        ))),
        Err(DaError::Pruned(_) | DaError::NotCalled { .. } | DaError::Other(_)) => Ok(None),
        Err(DaError::Unavailable(_)) if da.lacks(place).await => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether a blob is this header, with or without an envelope.
pub(crate) fn is_header(blob: &[u8], header: &Header) -> bool {
    decode_header(blob).is_some_and(|found| found.height == header.height && found.hash() == header.hash())
}

/// Decodes a header, with or without an envelope. Verifies no signature.
pub(crate) fn decode_header(blob: &[u8]) -> Option<Header> {
    let signed = DaHeaderEnvelope::decode(blob).map(|envelope| envelope.signed);
    signed.or_else(|_| SignedHeader::decode(blob)).ok().map(|signed| signed.header)
}

fn unreadable(error: StoreError) -> DaError {
    DaError::NotSent(format!("cannot check its network: {error}"))
}

/// Keeps a failed check from looking like a gap, or like a submission with an unknown outcome.
fn unsent(error: DaError) -> DaError {
    match error {
        DaError::Unavailable(text) | DaError::NotSent(text) => DaError::NotSent(text),
        DaError::NotCalled { code, message } => DaError::Rejected(format!("{message} (code {code})")),
        DaError::Other(text) => DaError::Rejected(text),
        error => DaError::NotSent(error.to_string()),
    }
}

/// The outgoing messages of a member's gate.
#[derive(Clone, Debug)]
pub struct Links {
    pub seen: Recipient<DaNetworkSeen>,
    pub reasons: Recipient<ReasonsFound>,
}

/// A DA layer that serves only while it is on the chain's network.
pub struct Gate {
    layer: Rc<dyn DaLayer>,
    store: Store,
    headers: Namespace,
    /// `None` on a full node, which decides alone.
    member: Option<Links>,
    replied_at: Cell<Option<Instant>>,
    lookup: RefCell<Option<(Subject, Lookup)>>,
    /// The last headers that were read without a record. The one that becomes final needs no second read.
    read_headers: RefCell<VecDeque<Subject>>,
}

impl Gate {
    /// Wraps a layer. `headers` is the namespace of headers.
    #[must_use]
    pub fn around(
        layer: Rc<dyn DaLayer>,
        store: Store,
        headers: Namespace,
        member: Option<Links>,
    ) -> Rc<dyn DaLayer> {
        Rc::new(Self {
            layer,
            store,
            headers,
            member,
            replied_at: Cell::default(),
            lookup: RefCell::default(),
            read_headers: RefCell::default(),
        })
    }

    /// Reads the last final header's DA block. All requests share one read, which can outlast their timeouts.
    fn look_up(&self, place: DaHeight, header: Header) -> impl Future<Output = Holds> + use<> {
        let subject = (self.layer.network(), place, header.hash());
        let kept = self.lookup.take().filter(|(of, lookup)| {
            *of == subject && lookup.peek().is_none_or(|(_, until)| Instant::now() < *until)
        });
        let layer = self.layer.clone();
        let headers = self.headers;
        let began = Instant::now();
        // The network may have lost its blocks since, which does not make it another network.
        let was_read = self.read_headers.borrow().contains(&subject);
        let read = async move {
            let holds =
                if was_read { Ok(Some(true)) } else { has_header(&*layer, headers, place, header).await };
            let backoff = if holds == Ok(None) { UNREADABLE_BACKOFF } else { 0 };
            (holds, Instant::now() + began.elapsed() * backoff)
        };
        let lookup = kept.map_or_else(|| read.boxed_local().shared(), |(_, lookup)| lookup);
        self.lookup.replace(Some((subject, lookup.clone())));
        async move { lookup.await.0 }
    }

    /// Remembers the headers of a DA block, until the network is recorded.
    fn remember_headers(&self, place: DaHeight, blobs: &[Blob]) {
        let Some(id) = self.layer.network() else { return };
        if !matches!(self.store.reader().da_network(), Ok(None)) {
            self.read_headers.take();
            return;
        }
        let mut read_headers = self.read_headers.borrow_mut();
        let blobs = blobs.iter().filter(|blob| blob.namespace == self.headers);
        for header in blobs.filter_map(|blob| decode_header(&blob.data)) {
            if read_headers.len() == MAX_READ_HEADERS {
                read_headers.pop_front();
            }
            read_headers.push_back((Some(id.clone()), place, header.hash()));
        }
    }

    /// Fails on another network. Returns whether this member still waits for the first record.
    async fn review(&self, notifies: bool) -> Result<bool, DaError> {
        let reader = self.store.reader();
        let seen = judge_by(&*self.layer, &reader, |place, header| self.look_up(place, header)).await?;
        let Some(mut seen) = seen else { return Ok(false) };
        if self.member.is_none() && seen.standing == Standing::Destination {
            seen.standing = Standing::Holds;
        }
        if let Some(id) =
            reader.logged_da_network().or_else(|| (seen.standing == Standing::Holds).then(|| seen.id.clone()))
        {
            self.store.keep_da_network(&id).await.map_err(unreadable)?;
        }
        let refusal = refusal(&seen, &reader);
        let waits = self.member.is_some() && seen.standing == Standing::Unknown;
        if (notifies || waits)
            && let Some(member) = &self.member
        {
            let is_moved = seen.standing == Standing::Destination
                && reader.da_destination().map_err(unreadable)?.as_ref() == Some(&seen.id);
            let pending =
                is_moved.then(|| format!("waiting for the leader and most voters to move to {:?}", seen.id));
            member.reasons.do_send(Kind::DaMove.found(pending));
            member.reasons.do_send(Kind::DaNetwork.found(refusal.clone()));
            member.seen.do_send(seen);
        }
        refusal.map(DaError::NotSent).map_or(Ok(waits), Err)
    }

    /// Like `review`, but first renews the id if the DA node has been silent for this long.
    async fn admit(&self, silence: Duration) -> Result<bool, DaError> {
        let is_stale =
            self.replied_at.get().is_none_or(|at| at.elapsed() >= silence && self.layer.network().is_some());
        if is_stale {
            self.layer.head().await.map_err(unsent)?;
            self.replied_at.set(Some(Instant::now()));
        }
        self.review(is_stale).await
    }

    /// Like `admit`, but also waits for the first record.
    async fn admit_submission(&self, blobs: &[Blob]) -> Result<(), DaError> {
        let began = Instant::now();
        // The first election, and so the record, may depend on a marker.
        let is_marker = blobs.iter().all(|blob| blob.namespace == Namespace::of(MARKERS));
        while self.admit(Duration::ZERO).await? && !is_marker {
            if began.elapsed() >= RECORD_WITHIN {
                return Err(DaError::NotSent(
                    "the voters have not agreed on its network: compare their da.address".to_owned(),
                ));
            }
            sleep(RECORD_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends an admitted request. Its reply is void if the network has changed meanwhile.
    async fn pass<T, E: From<DaError>>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let before = self.layer.network();
        let reply = request.await;
        if self.layer.network() != before {
            return Err(DaError::Unavailable("its network changed during the request".to_owned()).into());
        }
        reply.inspect(|_| self.replied_at.set(Some(Instant::now())))
    }

    async fn read<T>(&self, request: impl Future<Output = Result<T, DaError>>) -> Result<T, DaError> {
        self.admit(MAX_SILENCE).await?;
        self.pass(request).await
    }
}

#[async_trait(?Send)]
impl DaLayer for Gate {
    async fn head(&self) -> Result<DaHead, DaError> {
        let head = self.layer.head().await?;
        self.replied_at.set(Some(Instant::now()));
        self.review(true).await.map(|_| head)
    }

    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.admit_submission(blobs).await?;
        self.pass(self.layer.submit(blobs)).await
    }

    fn enforces_timeout(&self) -> bool {
        self.layer.enforces_timeout()
    }

    fn tracker(&self) -> Option<&dyn TxTracker> {
        self.layer.tracker()
    }

    async fn submit_until(
        &self,
        blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        self.admit_submission(blobs).await.map_err(SubmitFailure::settled)?;
        self.pass(self.layer.submit_until(blobs, timeout_height)).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        // Headers cannot wait for the record, because the first election may depend on them. Forced transactions do,
        // until the DA actor's timeout.
        while self.admit(MAX_SILENCE).await? && namespaces.iter().any(|namespace| *namespace != self.headers)
        {
            sleep(RECORD_POLL_INTERVAL * 5).await;
        }
        let blobs = self.pass(self.layer.get_all(height, namespaces)).await?;
        self.remember_headers(height, &blobs);
        Ok(blobs)
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.read(self.layer.header(height)).await
    }

    async fn announced(&self, namespace: Namespace) -> Result<DaHead, DaError> {
        self.read(self.layer.announced(namespace)).await
    }

    fn has_mempool(&self) -> bool {
        self.layer.has_mempool()
    }

    async fn budget(&self) -> Option<baton_ports::da::funds::Budget> {
        self.layer.budget().await
    }

    fn network(&self) -> Option<String> {
        self.layer.network()
    }
}
