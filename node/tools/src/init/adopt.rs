//! Takes the genesis files and settings of a new home from a running node of its chain.
//!
//! Everything is fetched and validated before the first file is written. A profile contains no paths: the files go
//! where the home's own settings place them.

use std::path::Path;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::note;
use baton_messages::genesis::Genesis;
use baton_messages::types::Hash;
use baton_runtime::config::text::quoted;
use baton_runtime::config::{Config, Env, Flags, Settings, table};
use baton_runtime::init::args::InitArgs;
use baton_runtime::place::put_file;
use baton_runtime::profile::fetch::{self, Fetched, Route, Session};
use baton_runtime::profile::judge::{self, Needs};
use baton_runtime::profile::keys::{self, Binding, KEYS};
use baton_runtime::profile::{FileDigest, Role, Standing, chain_file};
use baton_runtime::this_thread;
use baton_transport::inquiry::InquiryError;

use crate::chain_settings::is_plain_default;

/// The settings with which `init` was called.
#[derive(Clone, Copy, Debug)]
pub(super) enum Given<'a> {
    /// The home has a configuration file, which `init` never changes.
    File(&'a Config),
    /// The configuration file will be written from these values.
    Values { root: &'a Path, flags: &'a Flags, env: &'a Env },
}

/// A profile that fits the new home.
#[derive(Debug)]
pub(super) struct Adopted {
    address: String,
    fetched: Fetched,
    /// The values of the settings that were not given, without plain defaults.
    pub(super) flags: Flags,
    /// The engine's file, unless the home has it or needs none.
    file: Option<Vec<u8>>,
    /// The chain's amendments, unless it has none, or the node gets them from the log.
    amendments: Option<Vec<u8>>,
}

/// Fetches the profile from the first source that has a fitting one. Returns `None` if the home gets its genesis in
/// another way.
pub(super) fn fetch(given: Given<'_>, args: &InitArgs) -> Result<Option<Adopted>, ExitError> {
    if args.genesis.is_some() {
        return Ok(None);
    }
    let local = given.local()?;
    // A peer lacks the settings that only producers have, so a sequencer is restored from the archive's alone.
    let restores = local.node.catch_up.is_some() && local.settings.archive_url().is_some();
    let joins = args.member || !local.node.aggregator || restores;
    let wanted = joins && (args.profile_hash.is_some() || !local.files.genesis().exists());
    let mut failures = vec![];
    if wanted {
        super::refuse_complete(&local.files)?;
        let ((route, sources), runtime) = (Route::of(&local)?, this_thread()?);
        for source in sources.into_iter().take(if restores { 1 } else { usize::MAX }) {
            match runtime.block_on(from(&route, &source.address, given, Role::of(&local), args.profile_hash))
            {
                Ok(adopted) => return Ok(Some(adopted)),
                Err(error) => failures.push((source.address, error)),
            }
        }
    }
    if failures.is_empty() {
        return match args.profile_hash {
            None => Ok(None),
            Some(_) => Err(ExitError::usage(
                "--profile-hash needs a node to ask: add --member and --join, or --node.aggregator=false and --p2p.peers",
            )),
        };
    }
    let is_temporary = failures.iter().all(|(_, error)| error.code == ExitCode::RetryLater);
    let reasons: Vec<_> = failures.iter().map(|(address, error)| format!("{address}: {error}")).collect();
    let code = if is_temporary { ExitCode::RetryLater } else { ExitCode::Config };
    Err(ExitError::new(
        code,
        format!("cannot take the chain's genesis and settings from {}", reasons.join("; from ")),
    ))
}

async fn from(
    route: &Route,
    address: &str,
    given: Given<'_>,
    role: Role,
    pin: Option<Hash>,
) -> Result<Adopted, ExitError> {
    let (fetched, mut session) = route.fetch(address).await.map_err(failed)?;
    if let Some(pin) = pin.filter(|pin| *pin != fetched.hash) {
        return Err(ExitError::config(format!(
            "its profile has the hash {}, not {pin} (--profile-hash): compare `baton profile` there and on a node that \
             you trust",
            fetched.hash
        )));
    }
    if fetched.standing == Standing::New {
        return Err(ExitError::retry_later(
            "that node is new itself: wait until it has joined, or use another node",
        ));
    }
    let (flags, config) = given.completed(&fetched, role)?;
    let own = keys::values(&config.settings, role);
    if let Some(difference) = judge::differences(Binding::Fixed, role, &own, &fetched.settings).first() {
        let source = &config.settings.get(difference.key).source;
        return Err(ExitError::config(format!("{difference}: correct or remove the value ({source})")));
    }
    if let Some(shortage) = judge::shortage(Needs::of(&config), fetched.history, &fetched.settings) {
        return Err(ExitError::config(shortage));
    }
    // By default, a new node trusts the key of the genesis, which may be retired because it was stolen.
    if let Some(proposer) = fetched.hashed_proposer
        && role == Role::Full
        && config.snapshot.join_blocks > 0
        && config.snapshot.trusted_proposer.is_none()
    {
        return Err(ExitError::config(format!(
            "the chain has rotated its key: set snapshot.trusted_proposer to {proposer}"
        )));
    }
    let file = download(&mut session, &config, &fetched).await?;
    let follows = role == Role::Full || config.node.catch_up.is_some();
    let amendments = match fetched.amendments.as_ref().filter(|_| follows) {
        Some(digest) => Some(session.amendments(digest).await.map_err(failed)?),
        None => None,
    };
    for difference in judge::differences(Binding::Shared, role, &own, &fetched.settings) {
        note(&format!("warning: {difference}"));
    }
    Ok(Adopted { address: address.to_owned(), fetched, flags, file, amendments })
}

fn failed(error: fetch::Error) -> ExitError {
    const COPY: &str = "copy the files and set --genesis";
    match error {
        fetch::Error::Inquiry(InquiryError::Unreachable(_)) => {
            ExitError::retry_later(format!("{error} (start that node, or {COPY})"))
        }
        fetch::Error::Inquiry(InquiryError::Unsupported) => ExitError::config(format!(
            "that node runs ev-node or an earlier version, which sends neither: {COPY}"
        )),
        fetch::Error::Inquiry(InquiryError::Refused(_)) | fetch::Error::Invalid(_) => {
            ExitError::config(error)
        }
    }
}

async fn download(
    session: &mut Session,
    config: &Config,
    fetched: &Fetched,
) -> Result<Option<Vec<u8>>, ExitError> {
    let Some(kind) = chain_file(config) else { return Ok(None) };
    let (name, path) = (kind.name(), kind.path(&config.files, &config.settings));
    let Some(digest) = &fetched.file else {
        let lacks = format!("its profile lacks {name}: copy it to {}", path.display());
        return if path.exists() { Ok(None) } else { Err(ExitError::config(lacks)) };
    };
    if let Ok(there) = std::fs::read(&path) {
        let differs = format!("{} differs from {name} of that node: remove the wrong one", path.display());
        return if FileDigest::of(&there) == *digest { Ok(None) } else { Err(ExitError::config(differs)) };
    }
    let bytes = session.file(digest).await.map_err(|error| match error {
        fetch::Error::Inquiry(InquiryError::Refused(_)) => {
            ExitError::config(format!("{error}: copy it to {}, then run this command again", path.display()))
        }
        error => failed(error),
    })?;
    kind.check(&bytes).map_err(|reason| ExitError::config(format!("{name}: {}", quoted(&reason))))?;
    Ok(Some(bytes))
}

impl Given<'_> {
    /// Returns a configuration for reaching the sources. It omits the settings of a profile, because their
    /// combination can be judged only once the profile has completed them.
    fn local(self) -> Result<Config, ExitError> {
        let (root, mut flags, mut env) = match self {
            Self::File(config) => return Ok(config.clone()),
            Self::Values { root, flags, env } => (root, flags.clone(), env.clone()),
        };
        for key in KEYS.iter().filter_map(|key| table::find(key.name)) {
            flags.0.remove(key.name);
            env.0.remove(&key.env());
        }
        Ok(Config::without_file(root, &flags, &env)?.0)
    }

    /// Returns the profile's values for the settings that were not given, and the resulting configuration.
    fn completed(self, fetched: &Fetched, role: Role) -> Result<(Flags, Config), ExitError> {
        let (root, flags, env) = match self {
            Self::File(config) => return Ok((Flags::default(), config.clone())),
            Self::Values { root, flags, env } => (root, flags, env),
        };
        let given = Settings::gather(None, flags, env)?;
        let engine = &fetched.settings[table::ENGINE_KIND.name];
        let unset = KEYS.iter().filter(|key| key.applies_to(role, engine) && !given.get(key.name).is_set());
        // An archive node does not take the chain's retention limits, which would contradict it.
        let limits = [table::NODE_KEEP_BLOCKS.name, table::ETH_KEEP_STATES.name];
        let unset = unset.filter(|key| !(given.value(table::NODE_ARCHIVE) && limits.contains(&key.name)));
        // A weaker guarantee is a choice for one member, and may be only the default of that member's release.
        let guarantees =
            [table::RPC_READS.name, table::SEQUENCER_ACKNOWLEDGE.name, table::ETH_PRIVATE_POOL.name];
        let unset = unset.filter(|key| !guarantees.contains(&key.name));
        let values = unset.filter_map(|key| Some((key.name, fetched.settings.get(key.name)?.clone())));
        let mut adopted = Flags(values.collect());
        let rotated = table::SIGNER_ROTATED_ADDRESS;
        if let Some(proposer) =
            fetched.proposer.filter(|_| role == Role::Member && !given.setting(rotated).is_set())
        {
            adopted.0.insert(rotated.name, proposer.to_string());
        }
        let trusted = table::SNAPSHOT_TRUSTED_PROPOSER;
        if let Some(proposer) = fetched.hashed_proposer
            && role == Role::Full
            && !given.setting(trusted).is_set()
        {
            adopted.0.insert(trusted.name, proposer.to_string());
        }
        let with = |adopted: &Flags| Flags(flags.0.clone().into_iter().chain(adopted.0.clone()).collect());
        let (config, _) = Config::without_file(root, &with(&adopted), env)?;
        // Without its name, other settings could select another engine.
        let is_engine = |name: &str| name == table::ENGINE_KIND.name;
        adopted.0.retain(|name, _| is_engine(name) || !is_plain_default(config.settings.get(name)));
        Ok((adopted, config))
    }
}

impl Adopted {
    pub(super) fn genesis(&self) -> &Genesis {
        &self.fetched.genesis
    }

    /// Returns the current proposer, if it is not that of the genesis.
    pub(super) fn proposer(&self) -> Option<Hash> {
        self.fetched.proposer
    }

    /// Writes the files and reports what was taken. The genesis comes last, so that an interrupted `init` fetches
    /// the profile again.
    pub(super) fn write(&self, config: &Config, args: &InitArgs) -> Result<(), ExitError> {
        let Self { address, fetched, flags, file, amendments } = self;
        let from = Path::new(address);
        if let Some((kind, bytes)) = chain_file(config).zip(file.as_ref()) {
            put_file(&kind.path(&config.files, &config.settings), bytes, from)?;
        }
        if let Some(bytes) = amendments {
            put_file(&config.files.amendments(), bytes, from)?;
        }
        let genesis = fetched.genesis.to_json().map_err(ExitError::config)?;
        put_file(&config.files.genesis(), genesis.as_bytes(), from)?;
        note(&format!(
            "took the profile {} of chain {} from {address}",
            fetched.hash, fetched.genesis.chain_id
        ));
        for setting in flags.0.keys().map(|name| config.settings.get(name)) {
            note(&format!("  {}: {}", setting.key.name, setting.shown()));
        }
        if !fetched.ignored.is_empty() {
            note(&format!(
                "warning: ignored settings in the profile: {}",
                quoted(&fetched.ignored.join(", "))
            ));
        }
        if args.profile_hash.is_none() {
            note(
                "without --profile-hash, that node was trusted: `baton profile` on the chain's nodes prints their hash",
            );
        }
        Ok(())
    }
}
