//! Answers requests for a running node's profile.

mod copy;

use std::sync::{Arc, OnceLock};

use baton_base::exit::ExitError;
use baton_messages::amendment::Amendments;
use baton_messages::genesis::Genesis;
use baton_messages::settings::Rules;
use baton_messages::sync::Mutex;
use baton_ports::signer::files::read_public;
use baton_storage::{Snapshots, Store};
use baton_transport::inquiry::{MAX_REPLY_BYTES, Responder};
use baton_web::rpc::ProfileSource;
use bytes::Bytes;

use self::copy::FileCopy;
use super::keys::{self, Values};
use super::{
    FileDigest, History, MAX_FILE_BYTES, Profile, Reply, ReplyWithNetwork, Request, Role, Standing,
    chain_end, chain_file, provider,
};
use crate::config::{Config, table};

type AmendmentsFile = (FileDigest, Bytes);

/// The source of a node's profile.
pub(crate) struct Publisher {
    role: Role,
    /// The standing until the node is established.
    first_standing: Standing,
    genesis: String,
    settings: Values,
    /// The reply to [`provider::REQUEST`].
    da_provider: Bytes,
    rules: Rules,
    digest: Option<FileDigest>,
    /// The engine's file as of the node's start, or the reason why it is not sent.
    file: Result<FileCopy, String>,
    /// The whole file, once an archiver has requested it. It does so with every upload.
    archived_file: OnceLock<Bytes>,
    /// The last amendments that were published, and their published form.
    amendments: Mutex<(Arc<Amendments>, Option<AmendmentsFile>)>,
    store: Store,
    snapshots: Option<Snapshots>,
}

impl Publisher {
    /// Reads the engine's file. Later edits of it are not published, as they take effect only after a restart.
    pub(crate) fn open(
        config: &Config,
        genesis: &Genesis,
        rules: Rules,
        store: &Store,
        snapshots: Option<Snapshots>,
    ) -> Result<Arc<Self>, ExitError> {
        let (mut digest, mut file) = (None, Err("the engine has no file".to_owned()));
        if let Some(kind) = chain_file(config) {
            let path = kind.path(&config.files, &config.settings);
            let bytes = read_public(&path, MAX_FILE_BYTES).map_err(ExitError::config)?;
            digest = Some(FileDigest::of(&bytes));
            file = if kind.has_secret(&bytes) {
                Err(format!("{} contains a private key, so it is not sent", kind.name()))
            } else {
                Ok(FileCopy::new(bytes, config.files.data()))
            };
        }
        let role = Role::of(config);
        let is_founder =
            role == Role::Member && config.node.catch_up.is_none() && !config.files.member_mark().exists();
        let settings = keys::values(&config.settings, role);
        Ok(Arc::new(Self {
            role,
            first_standing: if is_founder { Standing::Founder } else { Standing::New },
            genesis: genesis.to_json().map_err(ExitError::config)?,
            settings,
            da_provider: provider::digest(&config.settings).into(),
            rules,
            digest,
            file,
            archived_file: OnceLock::new(),
            amendments: Mutex::default(),
            store: store.clone(),
            snapshots,
        }))
    }

    /// Returns the handler for inquiries.
    pub(crate) fn responder(self: &Arc<Self>) -> Responder {
        let this = Arc::clone(self);
        Arc::new(move |request| this.respond(request))
    }

    /// Returns the handler for inquiries on the cluster port, which also reports the provider of the DA node.
    pub(crate) fn member_responder(self: &Arc<Self>) -> Responder {
        let this = Arc::clone(self);
        Arc::new(move |request| {
            if request == provider::REQUEST && this.role == Role::Member {
                Ok(this.da_provider.clone())
            } else {
                this.respond(request)
            }
        })
    }

    /// Returns the source of the HTTP route `/profile`.
    pub(crate) fn source(self: &Arc<Self>) -> ProfileSource {
        let this = Arc::clone(self);
        Arc::new(move || this.profile())
    }

    /// Returns the profile, the engine's file unless it has a secret, and the amendments.
    pub(crate) fn for_archive(&self) -> Result<(String, Vec<Bytes>), String> {
        let (digest, amendments) = self.amendments().unzip();
        let profile = self.profile_with(digest)?;
        if let (Ok(file), None) = (&self.file, self.archived_file.get()) {
            let bytes = file.read(0, usize::MAX)?;
            self.archived_file.get_or_init(|| bytes);
        }
        Ok((profile, self.archived_file.get().cloned().into_iter().chain(amendments).collect()))
    }

    fn amendments(&self) -> Option<AmendmentsFile> {
        let current = self.store.reader().amendments();
        let mut published = self.amendments.lock();
        if !Arc::ptr_eq(&published.0, &current) {
            let bytes = crate::amendments::published(&current);
            *published = (current, bytes.map(|bytes| (FileDigest::of(&bytes), bytes.into())));
        }
        published.1.clone()
    }

    fn respond(&self, request: &[u8]) -> Result<Bytes, String> {
        if let Ok(request) = serde_json::from_slice::<chain_end::Request>(request) {
            return chain_end::reply(&self.store.reader(), request);
        }
        match serde_json::from_slice(request).map_err(|_| "unknown request".to_owned())? {
            Request::Profile => {
                let reply = Reply {
                    profile: self.profile()?,
                    standing: self.standing(),
                    history: self.history(),
                    proposer: self.proposer()?,
                };
                let da_network = self.store.reader().da_network().ok().flatten();
                let last_moved = self.store.reader().da_move().map(|record| record.last_moved.0);
                let reply = ReplyWithNetwork { reply, da_network, last_moved };
                Ok(serde_json::to_vec(&reply).expect("a reply is valid JSON").into())
            }
            Request::File { offset } => {
                let file = self.file.as_ref().map_err(String::clone)?;
                file.read(usize::try_from(offset).unwrap_or(usize::MAX), MAX_REPLY_BYTES)
            }
            Request::Amendments { offset } => {
                let (_, bytes) = self.amendments().ok_or("the chain has no amendments")?;
                let from = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
                Ok(bytes.slice(from..bytes.len().min(from + MAX_REPLY_BYTES)))
            }
        }
    }

    fn profile(&self) -> Result<String, String> {
        self.profile_with(self.amendments().map(|(digest, _)| digest))
    }

    fn profile_with(&self, amendments: Option<FileDigest>) -> Result<String, String> {
        if !self.role.has_engine() {
            return Err(
                "a witness or light node does not know the chain's settings: use another node".to_owned()
            );
        }
        let mut settings = self.settings.clone();
        if let Some(record) = self.store.reader().settings() {
            // The record has no copy of the engine's file, so a member with other rules cannot give the right one.
            if let Some(conflict) = self.rules.conflict(&record.settings.rules) {
                return Err(format!(
                    "that member differs from its cluster ({}): use another node",
                    conflict.difference
                ));
            }
            settings = keys::with_recorded(settings, &record.settings.values);
        }
        // Without the data key and header pruning, the profile has the same hash as in earlier versions.
        settings.retain(|name, value| name != table::SIGNER_DATA_KEY_FROM.name || value != "0");
        settings.retain(|name, value| name != table::NODE_PRUNE_HEADERS.name || value != "false");
        let profile = Profile {
            genesis: self.genesis.clone(),
            settings,
            file: self.digest.clone(),
            amendments,
            proposer: self.proposer()?,
        };
        Ok(serde_json::to_string(&profile).expect("a profile is valid JSON"))
    }

    fn standing(&self) -> Standing {
        let reader = self.store.reader();
        // A full node stores a block only if its own state root before that block is right.
        let follows = reader.follow().is_some() && reader.tip().height > reader.initial_height();
        if follows || self.store.cluster().is_some() { Standing::Established } else { self.first_standing }
    }

    fn proposer(&self) -> Result<Option<String>, String> {
        let reader = self.store.reader();
        let proposer = reader.tip_proposer().map_err(|error| error.to_string())?;
        Ok((proposer != reader.genesis().proposer_address).then(|| hex::encode(proposer)))
    }

    fn history(&self) -> History {
        let reader = self.store.reader();
        History {
            tip: reader.tip().height.0,
            pruned: reader.pruned().0,
            snapshot: self.snapshots.as_ref().and_then(Snapshots::newest).map(|height| height.0),
        }
    }
}
