//! The files and services in a node's settings that have deadlines. A running node and `baton doctor` read them.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_celestia::endpoint::Target;
use baton_celestia::funds;
use baton_ports::http::{self, Proxy};
use baton_ports::world::World;
use baton_signers::Expiry;
use baton_transport::cluster::tls::{self, Files};
use baton_transport::control::client_config;
use baton_transport::validity;
use baton_web::deadlines::{Deadline, Kind};
use reqwest::Url;

use crate::config::control::Control;
use crate::config::tx_signer::poster_config;
use crate::config::{Config, table};
use crate::da_account::{self, Address};
use crate::expiry::{self, Reading, Trend};
use crate::keys::{self, Keyring};
use crate::record;

/// The file in a home with the certificates of the control API's clients. It only serves to announce their ends.
pub const OPERATORS_FILE: &str = "config/operators.pem";

const READ_TIMEOUT: Duration = Duration::from_secs(10);

fn device(path: &Path) -> Option<u64> {
    path.metadata().ok().map(|metadata| metadata.dev())
}

/// Returns a directory on the store's file system: the data directory, unless the store is linked or mounted elsewhere.
#[must_use]
pub fn store_volume(config: &Config) -> PathBuf {
    let (data, store) = (config.files.data(), config.files.store());
    if device(&store).is_some_and(|own| Some(own) != device(data)) { store } else { data.to_owned() }
}

/// Returns a directory on each file system, other than the store's, to which a node writes.
#[must_use]
pub fn other_volumes(config: &Config) -> Vec<PathBuf> {
    let files = &config.files;
    // A file may be a link to another disk.
    let resolved =
        [files.guard(), files.audit(), files.events()].map(|file| file.canonicalize().unwrap_or(file));
    let parents = resolved.iter().filter_map(|file| file.parent()).map(Path::to_owned);
    let mut seen = vec![device(&store_volume(config)), None];
    let mut directories = vec![];
    for directory in parents.chain([files.data().to_owned(), files.snapshots()]) {
        if !seen.contains(&device(&directory)) {
            seen.push(device(&directory));
            directories.push(directory);
        }
    }
    directories
}

/// A file or service with deadlines.
pub struct Source(Place);

enum Place {
    Cluster(Files, String, World),
    Control(Files),
    Operators(PathBuf),
    SignerCertificates(Expiry),
    SignerToken(Expiry),
    RecordCredentials(record::Settings),
    RecordServer(record::Settings, usize, Trend),
    DaServer(Url),
    FeeGrant { targets: Vec<Target>, signer: Address, granter: Address },
    Fixed(Deadline),
}

/// Returns the sources that the settings name. Invalid settings are left to the checks of a start.
#[must_use]
pub fn sources(config: &Config, world: &World) -> Vec<Source> {
    let (root, raft, mut places) = (config.files.root(), &config.raft, vec![]);
    let cluster = raft.tls.files().ok().flatten().filter(|_| raft.cluster.is_some());
    if let Ok(Some(Control { tls, .. })) = Control::of(&config.settings, root) {
        places.push(Place::Operators(root.join(OPERATORS_FILE)));
        places.extend((Some(&tls) != cluster.as_ref()).then_some(Place::Control(tls)));
    }
    places.extend(cluster.map(|files| Place::Cluster(files, raft.node_id.clone(), world.clone())));
    let has_keys = config.node.aggregator && !raft.witness;
    let ring = has_keys.then(|| Keyring::of(&config.files, &config.settings).ok()).flatten();
    for entry in ring.iter().flat_map(Keyring::entries) {
        if let keys::Source::Service(service) = &entry.source {
            places.extend(Expiry::of(service).map(Place::SignerCertificates));
            places.extend(Expiry::of(service).map(Place::SignerToken));
        }
    }
    places.push(Place::RecordCredentials(raft.record.clone()));
    let server = |index| Place::RecordServer(raft.record.clone(), index, Trend::default());
    places.extend((0..raft.record.servers()).map(server));
    if !raft.witness {
        let url = Url::parse(&config.da.address.replacen("wss://", "https://", 1)).ok();
        places.extend(url.filter(|url| url.scheme() == "https").map(Place::DaServer));
        let token = config.da.auth_token.as_ref().map(|token| token.reveal().as_bytes());
        places.extend(
            token.and_then(|token| expiry::of_token(table::DA_AUTH_TOKEN.name, token)).map(Place::Fixed),
        );
    }
    if has_keys {
        places.extend(fee_grant(config));
    }
    places.into_iter().map(Source).collect()
}

fn fee_grant(config: &Config) -> Option<Place> {
    let signing = poster_config(&config.settings).ok()??;
    let signer = da_account::address(&da_account::file(config.files.root(), &config.settings)).ok()?;
    Some(Place::FeeGrant { targets: signing.targets, signer, granter: signing.granter? })
}

impl Source {
    /// Returns the source's name for messages.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match &self.0 {
            Place::Cluster(..) => "raft.tls",
            Place::Control(_) => "control.tls",
            Place::Operators(_) => "operators",
            Place::SignerCertificates(_) | Place::SignerToken(_) => "signer",
            Place::RecordCredentials(_) | Place::RecordServer(..) => "record",
            Place::DaServer(_) | Place::Fixed(_) => "da",
            Place::FeeGrant { .. } => "da-grant",
        }
    }

    /// Returns whether this is one of the node's own certificates, which it reloads as soon as the files change.
    pub(crate) const fn is_reloaded(&self) -> bool {
        matches!(self.0, Place::Cluster(..) | Place::Control(_))
    }

    /// Reads the deadlines at `now`, in seconds since the Unix epoch. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// Returns an error if a service does not reply, or if the node would not load the files. The earlier deadlines
    /// then still apply.
    pub async fn read(&mut self, now: i64) -> Reading {
        tokio::time::timeout(READ_TIMEOUT, self.read_unbounded(now)).await?
    }

    async fn read_unbounded(&mut self, now: i64) -> Reading {
        let name = self.name();
        Ok(match &mut self.0 {
            Place::Cluster(files, node, world) => {
                tls::check(files, node, world)?;
                Deadline::of_certificates(name, validity::of_file(&files.cert, Some(&files.ca))?)
            }
            Place::Control(files) => {
                client_config(files)?;
                Deadline::of_certificates(name, validity::of_file(&files.cert, Some(&files.ca))?)
            }
            Place::Operators(file) => {
                if file.metadata().is_ok_and(|file| file.len() > 0) {
                    Deadline::of_certificates(name, validity::of_file(file, None)?)
                } else {
                    vec![]
                }
            }
            Place::SignerCertificates(signer) => signer.certificates().await?,
            Place::SignerToken(signer) => signer.token(now).await?,
            Place::RecordCredentials(record) => record.credential_deadlines()?,
            Place::RecordServer(record, index, room) => record.server_deadlines(*index, room, now).await?,
            Place::DaServer(url) => {
                let client = http::builder(Proxy::UnlessLocal(url)).tls_info(true).build()?;
                // The rest of the URL may hold a secret.
                expiry::of_server(name, &client.head(url.origin().ascii_serialization()).send().await?, &[])
            }
            Place::FeeGrant { targets, signer, granter } => {
                let end = funds::grant_end(targets, signer, granter).await?;
                Vec::from_iter(end.map(|end| Deadline::new(Kind::Funds, name, 0..end)))
            }
            Place::Fixed(deadline) => vec![deadline.clone()],
        })
    }
}
