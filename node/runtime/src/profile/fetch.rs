//! Fetches a profile from another node. Nothing in a reply is trusted to be small or well-formed.

use std::fmt;
use std::sync::Arc;

use baton_actors::retention::archive::Archive;
use baton_base::exit::ExitError;
use baton_base::failpoints;
use baton_messages::chain::SignedHeader;
use baton_messages::da_network::MAX_NETWORK_ID_BYTES;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_ports::world::World;
use baton_transport::cluster::inquiry::Inquirer;
use baton_transport::inquiry::{InquiryError, MAX_REPLY_BYTES};
use baton_transport::{cluster, p2p};
use bytes::Bytes;
use serde::Deserialize;

use super::keys::{KEYS, Values};
use super::{
    FileDigest, History, MAX_FILE_BYTES, Profile, Reply, Request, Standing, archived, chain_end, provider,
};
use crate::clock::SystemClock;
use crate::config::text::quoted;
use crate::config::{BootstrapMode, Config, table, text};

/// Maximum length of a setting's value, in bytes.
const MAX_VALUE_BYTES: usize = 1024;

/// The reason why a profile or its file could not be fetched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{}", quoted(.0))]
    Inquiry(#[from] InquiryError),
    #[error("invalid reply: {}", quoted(.0))]
    Invalid(String),
}

/// The fields of a profile's reply that describe the chain's place on DA.
#[derive(Default, Deserialize)]
struct DaPlace {
    da_network: Option<String>,
    last_moved: Option<Height>,
}

fn invalid(reason: impl fmt::Display) -> Error {
    Error::Invalid(reason.to_string())
}

/// A node that can be asked for its profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The member's name, or empty if the settings have only its address.
    pub name: String,
    pub address: String,
}

/// The way in which a node reaches its sources.
#[derive(Clone, Debug)]
pub enum Route {
    /// The cluster port, with this node's certificate.
    Members(Inquirer),
    /// The peer-to-peer port.
    Peers,
    /// The peer-to-peer port, and the archive for the source with its URL.
    PeersAndArchive(String, Archive),
}

impl Route {
    /// Returns the route and sources in the settings: `raft.join` or `raft.peers` for a member, otherwise
    /// `p2p.peers` and `archive.url`.
    pub fn of(config: &Config) -> Result<(Self, Vec<Source>), ExitError> {
        let unnamed = |address: &String| Source { name: String::new(), address: address.clone() };
        let Some(cluster) = &config.raft.cluster else {
            let follows = !config.node.aggregator || config.node.catch_up.is_some();
            let peers = config.p2p.peers.iter().filter(|_| follows).map(unnamed);
            let Some(archive) = crate::archive::open(&config.settings)?.filter(|_| follows) else {
                return Ok((Self::Peers, peers.collect()));
            };
            let url = config.settings.value(table::ARCHIVE_URL);
            let sources = std::iter::once(unnamed(&url)).chain(peers).collect();
            return Ok((Self::PeersAndArchive(url, archive), sources));
        };
        let sources = match &cluster.first {
            BootstrapMode::Alone => vec![],
            BootstrapMode::Join(addresses) => addresses.iter().map(unnamed).collect(),
            BootstrapMode::Peers(peers) => {
                let others = peers.iter().filter(|peer| peer.name != config.raft.node_id);
                let source = |peer: &crate::config::Peer| Source {
                    name: peer.name.clone(),
                    address: cluster.dial.get(&peer.name).unwrap_or(&peer.address).clone(),
                };
                others.map(source).collect()
            }
        };
        let world = World::new(Arc::new(SystemClock(failpoints::clock_offset())), 0);
        let security = config.raft.tls.choose(cluster.addresses())?;
        Ok((Self::Members(Inquirer::new(&security, &config.raft.node_id, &world)?), sources))
    }

    /// Connects to `address` and fetches its profile.
    pub async fn fetch(&self, address: &str) -> Result<(Fetched, Session), Error> {
        let mut session = self.connect(address).await?;
        Ok((session.profile().await?, session))
    }

    pub async fn connect(&self, address: &str) -> Result<Session, InquiryError> {
        Ok(match self {
            Self::Members(inquirer) => Session::Member(Box::new(inquirer.connect(address).await?)),
            Self::PeersAndArchive(url, archive) if url == address => Session::Archive(archive.clone()),
            Self::Peers | Self::PeersAndArchive(..) => {
                Session::Peer(Box::new(p2p::inquiry::Session::connect(address).await?))
            }
        })
    }
}

/// A connection to a source.
#[derive(Debug)]
pub enum Session {
    Member(Box<cluster::inquiry::Session>),
    Peer(Box<p2p::inquiry::Session>),
    Archive(Archive),
}

impl Session {
    async fn request(&mut self, request: Request) -> Result<Bytes, InquiryError> {
        let request = serde_json::to_vec(&request).expect("a request is valid JSON").into();
        match self {
            Self::Member(session) => session.request(request).await,
            Self::Peer(session) => session.request(request).await,
            Self::Archive(archive) => archived::reply(archive).await,
        }
    }

    pub async fn profile(&mut self) -> Result<Fetched, Error> {
        Fetched::read(&self.request(Request::Profile).await?)
    }

    /// Requests the DA network on which the source knows the chain of `genesis` to be.
    ///
    /// # Errors
    ///
    /// Returns an error if the source does not send a valid profile.
    pub(crate) async fn da_network(&mut self, genesis: &Genesis) -> Result<Option<String>, Error> {
        Ok(self.da_place(genesis).await?.da_network.filter(|id| id.len() <= MAX_NETWORK_ID_BYTES))
    }

    /// Requests the highest block that DA may lack because the chain of `genesis` has moved.
    pub(crate) async fn last_moved(&mut self, genesis: &Genesis) -> Result<Option<Height>, Error> {
        Ok(self.da_place(genesis).await?.last_moved)
    }

    async fn da_place(&mut self, genesis: &Genesis) -> Result<DaPlace, Error> {
        let reply = self.request(Request::Profile).await?;
        let fetched = Fetched::read(&reply)?;
        let place: DaPlace = serde_json::from_slice(&reply).map_err(invalid)?;
        let knows_chain = fetched.standing == Standing::Established
            && fetched.genesis.chain_id == genesis.chain_id
            && fetched.genesis.proposer_address == genesis.proposer_address;
        Ok(if knows_chain { place } else { DaPlace::default() })
    }

    /// Requests a full node's newest header, and the one at `next`. They are not verified.
    ///
    /// # Errors
    ///
    /// Returns an error if the source does not reply, is not a full or light node, or runs an earlier version.
    pub async fn later_headers(&mut self, next: Height) -> Result<Vec<SignedHeader>, Error> {
        let Self::Peer(session) = self else { return Err(InquiryError::Unsupported.into()) };
        let request = chain_end::Request { headers_from: next.0 };
        let request = serde_json::to_vec(&request).expect("a request is valid JSON");
        chain_end::read(&session.request(request.into()).await?).ok_or_else(|| invalid("it has no headers"))
    }

    /// Requests a member's [`provider::digest`].
    ///
    /// # Errors
    ///
    /// Returns an error if the source does not reply, is not a member with a key, or runs an earlier version.
    pub async fn da_provider(&mut self) -> Result<String, Error> {
        let Self::Member(session) = self else { return Err(InquiryError::Unsupported.into()) };
        let reply = session.request(Bytes::from_static(provider::REQUEST)).await?;
        String::from_utf8(reply.to_vec()).map_err(invalid)
    }

    /// Downloads the engine's file, and checks it against its digest.
    pub async fn file(&mut self, digest: &FileDigest) -> Result<Vec<u8>, Error> {
        self.download(digest, |offset| Request::File { offset }).await
    }

    /// Downloads the chain's amendments, and checks them against their digest.
    pub async fn amendments(&mut self, digest: &FileDigest) -> Result<Vec<u8>, Error> {
        let bytes = self.download(digest, |offset| Request::Amendments { offset }).await?;
        crate::amendments::decode(&bytes).map_err(invalid)?;
        Ok(bytes)
    }

    async fn download(&mut self, digest: &FileDigest, part_at: fn(u64) -> Request) -> Result<Vec<u8>, Error> {
        if let Self::Archive(archive) = self {
            return Ok(archived::file(archive, digest).await?);
        }
        let mut file = vec![];
        while let Some(left) = digest.bytes.checked_sub(file.len() as u64).filter(|left| *left > 0) {
            let part = self.request(part_at(file.len() as u64)).await?;
            // Parts of a fixed size bound the number of requests, and so the time of the download.
            if part.len() as u64 != left.min(MAX_REPLY_BYTES as u64) {
                return Err(invalid("a part of the file has the wrong size"));
            }
            file.extend_from_slice(&part);
        }
        if FileDigest::of(&file) == *digest {
            Ok(file)
        } else {
            Err(invalid("the file does not have its hash"))
        }
    }
}

/// A validated reply.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// The profile's hash.
    pub hash: Hash,
    pub genesis: Genesis,
    /// The settings that are in `KEYS`.
    pub settings: Values,
    /// The names of the other settings, which a later version may have sent.
    pub ignored: Vec<String>,
    pub file: Option<FileDigest>,
    pub amendments: Option<FileDigest>,
    pub standing: Standing,
    pub history: History,
    /// The current proposer, if it is not that of the genesis.
    pub proposer: Option<Hash>,
    /// The proposer that the profile's hash covers, if it is not that of the genesis.
    pub hashed_proposer: Option<Hash>,
}

fn read_proposer(address: Option<&str>) -> Result<Option<Hash>, Error> {
    address.map(crate::keys::parse_address).transpose().map_err(|_| invalid("the proposer is not an address"))
}

impl Fetched {
    fn read(reply: &[u8]) -> Result<Self, Error> {
        let Reply { profile, standing, history, proposer } =
            serde_json::from_slice(reply).map_err(invalid)?;
        let proposer = read_proposer(proposer.as_deref())?;
        let hash = Hash::of(profile.as_bytes());
        let Profile { genesis, settings, file, amendments, proposer: hashed_proposer } =
            serde_json::from_str(&profile).map_err(invalid)?;
        let hashed_proposer = read_proposer(hashed_proposer.as_deref())?;
        let genesis = Genesis::from_json(&genesis).map_err(invalid)?;
        let proposer = proposer.filter(|proposer| genesis.proposer_address != proposer.0[..]);
        if genesis.chain_id.chars().any(char::is_control) {
            return Err(invalid("the chain id has a control character"));
        }
        if file.iter().chain(&amendments).any(|file| file.bytes > MAX_FILE_BYTES) {
            return Err(invalid(format!("the file has more than {MAX_FILE_BYTES} bytes")));
        }
        let (settings, ignored): (Values, Values) =
            settings.into_iter().partition(|(name, _)| KEYS.iter().any(|key| key.name == name));
        for (name, value) in &settings {
            if value.len() > MAX_VALUE_BYTES || text::hidden(value).is_some() {
                return Err(invalid(format!("{name} is too long, or has an invisible character")));
            }
            let key = table::find(name).expect("the keys of a profile come from the table");
            key.read(value).map_err(|rule| invalid(format!("{name}: {rule}")))?;
        }
        if !settings.contains_key(table::ENGINE_KIND.name) {
            return Err(invalid("engine.kind is missing"));
        }
        Ok(Self {
            hash,
            genesis,
            settings,
            ignored: ignored.into_keys().collect(),
            file,
            amendments,
            standing,
            history,
            proposer,
            hashed_proposer,
        })
    }
}
