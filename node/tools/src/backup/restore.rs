//! `baton backup restore`: makes the home of a restored sequencer, or of a full node, from a backup.
//!
//! The backup's vote is outdated, and the key may have signed later blocks. The new store therefore gets a new identity
//! and no log. Its node follows the chain from the backup's last block, and takes over under the rules of
//! [`crate::catch_up`]. The store is put in place last, so an unfinished home cannot start.

use std::path::{Path, PathBuf};

use baton_actors::signing::signer::guard::Guard;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::chain::Signer;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height, Member};
use baton_ports::key::Key;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::backup::{DA_ACCOUNT, MOVED};
use baton_runtime::config::template::template;
use baton_runtime::config::{Config, Env, Flags, Settings, signer};
use baton_runtime::import::read_guard;
use baton_runtime::keys::{Keyring, layout};
use baton_runtime::namespaces::signpost;
use baton_runtime::place::{absolute_paths, home_to_write, open_options};
use baton_runtime::profile::chain_file;
use baton_runtime::run::rehearsal;
use baton_runtime::run::takeover::QUEUE_FILE;
use baton_runtime::{keys, this_thread};
use baton_storage::{OpenOptions, Store};
use uuid::Uuid;

use super::manifest::{CONFIG, GUARD, Listed, Manifest, SETTINGS, SIGNER, STORE};
use super::settings::configure;
use super::verify::{Contents, difference, verify};
use super::{RestoreArgs, transfer};
use crate::init::member::mark;
use crate::recover::first_reachable;

/// The name of the file that marks a home as being restored. It has the paths that the restore writes to.
const UNFINISHED: &str = "restore-unfinished";

/// The sequencer's keys, and the newest record of what they have signed.
struct Signing {
    keys: Vec<Box<dyn Key>>,
    /// The new home, with the keys at the place that they are copied from.
    key_at: Home,
    /// The settings of the added external keys, with the flags applied.
    locations: Vec<(Hash, Settings)>,
    /// The guard and its path.
    guard: Option<(Guard, PathBuf)>,
}

pub(super) fn run(args: &RestoreArgs) -> Result<(), ExitError> {
    let root = home_to_write(args.node.home.as_deref())?;
    let (manifest, contents) = verify(&args.backup)?;
    let mut flags = args.node.flags.clone();
    absolute_paths(&mut flags)?;
    let (config, disabled) = configure(&root, flags, &Env::of_process(), &contents)?;
    check_target(&config.files)?;
    let signing = config.node.aggregator.then(|| signing(args, &config, &contents)).transpose()?;
    if signing.is_some() {
        check_others(args, &config, &contents)?;
        super::record::erase(&config, &contents.store)?;
    }
    let files = &config.files;
    mark(&root.join(UNFINISHED), &targets(files))?;
    write_files(&args.backup, &manifest, &config, signing.as_ref())?;
    let account = manifest.has(DA_ACCOUNT).then(|| args.backup.join(DA_ACCOUNT));
    super::account::restore(&root, &config.settings, args.signer_from.as_deref(), account)?;
    let height = write_store(&args.backup, &manifest, files, &contents.genesis, signing.as_ref())?;
    transfer::remove(&root.join(UNFINISHED))?;
    contents.external_state().iter().chain(&disabled).for_each(|omission| note(omission));
    // A flag may name a file that can only be put into the home now.
    if let Err(error) = rehearsal::of_home(&Config { passphrase_file: Some("-".into()), ..config.clone() }) {
        note(&format!("warning: correct this before the start: {error}"));
    }
    let home = root.display();
    note(&format!(
        "restored chain {} up to block {height}; start the node with `baton start --home {home}`",
        manifest.summary.chain_id
    ));
    if chain_file(&config).is_some() {
        note(&format!(
            "If a fork or a change of state was scheduled after {}, give it to the node with `baton chain accept` before the \
             start.",
            manifest.created
        ));
    }
    if signing.is_some() {
        note(&format!(
            "The node first fetches later blocks from DA and from p2p.peers, and produces once it has them all; `baton cluster \
             status` shows what it waits for.\nIf no full node is left as a peer, stop it when it has read DA, and run `baton import \
             --home {home} --finish --at HEIGHT --unreachable-ok` with the newest block that anyone has seen.\nFor a cluster \
             without a plan, then replace node.catchup_timeout by raft.enable, and let new members join."
        ));
        if let Some(reason) = contents.store.reader().pause() {
            note(&format!(
                "The chain was paused ({reason}). Unless later blocks show that it resumed, it waits for `baton resume`."
            ));
        }
        if manifest.summary.queued > 0 {
            note(&format!(
                "Queued transactions may have been dropped or replaced since the backup, so none of them runs. The node \
                 moves those that are in no later block to {}, for `baton queue import`.",
                root.join(QUEUE_FILE).display()
            ));
        }
    }
    print(&format!("{home}\n"))
}

/// Returns the paths that settings can move out of the home.
fn targets(files: &Home) -> String {
    format!("{}\n{}", files.store().display(), files.guard().display())
}

/// Refuses to overwrite anything but the files of an interrupted restore.
fn check_target(files: &Home) -> Result<(), ExitError> {
    let root = files.root();
    let marked = std::fs::read_to_string(root.join(UNFINISHED)).unwrap_or_default();
    let mut taken = vec![files.store()];
    if marked.strip_suffix('\n') != Some(&targets(files)) {
        taken.extend([files.signer(), files.guard()]);
        taken.extend([layout::PUBLIC_FILE, layout::ADDED].map(|name| files.signer_directory().join(name)));
        // An empty directory can be a mount point, such as the one for the data.
        let is_vacant = |path: &PathBuf| {
            path.is_dir()
                && transfer::names(path).is_ok_and(|names| names.iter().all(|name| name == "lost+found"))
        };
        // `rm -r HOME/*` leaves the `.gitignore`.
        let entries =
            transfer::names(root)?.into_iter().filter(|name| name != "lost+found" && name != ".gitignore");
        taken.extend(entries.map(|name| root.join(name)).filter(|path| !is_vacant(path)));
    }
    match taken.iter().find(|path| path.exists()) {
        Some(path) => Err(ExitError::usage(format!(
            "nothing was changed: {} exists, and a restore overwrites nothing; set --home to a new or empty directory",
            path.display()
        ))),
        None => Ok(()),
    }
}

/// Opens the key, and chooses the newer one of the backup's guard and a guard beside the key.
fn signing(args: &RestoreArgs, config: &Config, contents: &Contents) -> Result<Signing, ExitError> {
    let key_at = match &args.signer_from {
        Some(directory) => layout::with_keys_of(&config.files, directory)?,
        None if contents.has_keys() || keys::is_external(&config.settings) => {
            let directory =
                std::path::absolute(contents.files.signer_directory()).map_err(ExitError::other)?;
            config.files.clone().with_signer_path(directory)
        }
        None => {
            return Err(ExitError::usage(
                "the backup has no key: set --signer-from to a directory with signer.json",
            ));
        }
    };
    let mut ring = Keyring::of(&key_at, &config.settings)?;
    let locations = ring.apply_flags()?;
    ring.check(&contents.genesis)?;
    let keys = ring.read_passphrase().and_then(|passphrase| ring.open(passphrase.as_ref()));
    let keys = keys.map_err(|mut error| {
        if ring.external().next().is_some() {
            error.message += "; a backup has no credentials: keep them outside the new home, and name them with --signer.* flags";
        }
        error
    })?;
    let proposer = contents.next_proposer()?;
    if ring.entries().iter().all(|entry| entry.address().to_bytes() != proposer) {
        note(&format!(
            "warning: key {} of the backup's next block is missing: unless the chain has rotated since, add it with \
             `baton keys add`",
            hex::encode(proposer)
        ));
    }
    let mut guards = vec![];
    for home in [&contents.files, &key_at] {
        let guard = read_guard(home, &contents.genesis)?;
        contents.check_guard(guard.as_ref())?;
        guards.extend(guard.map(|guard| (guard, home.guard())));
    }
    let guard = guards.into_iter().max_by_key(|(guard, _)| (guard.record().height, guard.record().term));
    Ok(Signing { keys, key_at, locations, guard })
}

/// Requires that no member of the old cluster runs. A paused cluster would look like a lost one to the restored node.
fn check_others(args: &RestoreArgs, config: &Config, contents: &Contents) -> Result<(), ExitError> {
    let membership = contents.store.reader().membership();
    let members = membership.membership().nodes().map(|(_, member)| member.clone());
    let members: Vec<Member> = members.filter(|member| !member.address.is_empty()).collect();
    // The backup's `raft.dial` is not used: a proxy accepts connections even when its member is gone.
    if let Some(Member { name, address, .. }) = this_thread()?.block_on(first_reachable(config, &members)) {
        return Err(ExitError::config(format!(
            "nothing was changed: member {name} still replies at {address}. While a majority runs, let a new member join \
             instead. If only a minority is left, use `baton recover` there"
        )));
    }
    confirm(args)
}

/// Requires the operator's word that the old members never return.
pub(super) fn confirm(args: &RestoreArgs) -> Result<(), ExitError> {
    if args.others_are_gone {
        return Ok(());
    }
    note(
        "The restored node becomes the only sequencer of this chain. If the disk of a member is left, use `baton recover` there \
         instead: it may have blocks that no other node has. Otherwise make sure that no node with this key ever runs again, \
         and restore only one home.",
    );
    Err(ExitError::usage("nothing was changed: add --others-are-gone to continue"))
}

/// Copies a file of the backup, which must not have changed since it was verified.
fn copy(backup: &Path, file: &Listed, to: &Path) -> Result<(), ExitError> {
    transfer::remove(to)?;
    let copied = transfer::copy(&backup.join(&file.path), to)?;
    difference(file, &copied)
        .map_or(Ok(()), |fault| Err(ExitError::integrity(format!("the backup has changed: {fault}"))))
}

/// Resets the flags that apply only to added keys, which would cause a warning at every start.
fn without_unused_flags(given: &Settings) -> Result<Settings, ExitError> {
    let (defaults, mut settings) =
        (Settings::gather(None, &Flags::default(), &Env::default())?, given.clone());
    let unused =
        given.iter().filter(|one| signer::is_access_flag(one) && signer::is_unused(given, one.key.name));
    unused.for_each(|one| settings.put(defaults.get(one.key.name).clone()));
    Ok(settings)
}

fn write_files(
    backup: &Path,
    manifest: &Manifest,
    config: &Config,
    signing: Option<&Signing>,
) -> Result<(), ExitError> {
    let files = &config.files;
    // The settings are first, so that the key is never in a home without `node.catchup_timeout`.
    let settings = template(&without_unused_flags(&config.settings)?);
    files::write_private(&files.config(), settings.as_bytes(), Overwrite::Replace)
        .map_err(ExitError::other)?;
    crate::git::hide_from_git(files)?;
    for file in manifest.files.iter().filter(|file| file.name_in(CONFIG).is_some()) {
        match file.path.as_str() {
            SETTINGS | DA_ACCOUNT => {}
            path if signing.is_some() && (path == GUARD || file.is_key()) => {}
            MOVED => copy(backup, file, &signpost::path(files))?,
            SIGNER => copy(backup, file, &files.signer())?,
            GUARD => copy(backup, file, &files.guard())?,
            path => copy(backup, file, &files.root().join(path))?,
        }
    }
    transfer::sync_directory(&files.root().join(CONFIG))?;
    let Some(Signing { key_at, locations, guard, .. }) = signing else { return Ok(()) };
    mark(&files.restored_mark(), "Restored from a backup: this node never starts a new chain.")?;
    if let Some((_, from)) = guard {
        transfer::remove(&files.guard())?;
        transfer::copy(from, &files.guard())?;
        transfer::sync_directory(files.signer_directory())?;
    }
    // An interrupted restore may have left other files under these names.
    let names = layout::names(key_at, &config.settings)?;
    names.iter().try_for_each(|name| transfer::remove(&files.signer_directory().join(name)))?;
    keys::copy_keys(key_at, files, &config.settings)?;
    locations.iter().try_for_each(|(address, settings)| layout::write_location(files, *address, settings))
}

/// Copies and converts the store, and puts it in place. Returns the height of its last block.
fn write_store(
    backup: &Path,
    manifest: &Manifest,
    files: &Home,
    genesis: &Genesis,
    signing: Option<&Signing>,
) -> Result<Height, ExitError> {
    let path = files.store().with_extension("restoring");
    transfer::remove(&path)?;
    for (file, name) in manifest.files.iter().filter_map(|file| Some((file, file.name_in(STORE)?))) {
        copy(backup, file, &path.join(name))?;
    }
    let signed = signing.and_then(|signing| signing.guard.as_ref()?.0.guarded());
    let options = OpenOptions { path: path.clone(), ..open_options(files, genesis) };
    let store = Store::open_checkpoint(options, signed.map(|(_, hash)| hash))?;
    let height = store.reader().tip().height;
    let (signer, signatures) = match signing {
        Some(Signing { keys, .. }) => {
            let (reader, own) = (store.reader(), keys.iter().map(|key| Signer::ed25519(&key.public())));
            this_thread()?.block_on(store.remember_signers(own.collect()))?;
            let address = reader.tip_proposer()?;
            let signer = reader.signer_of(&address).unwrap_or(Signer { address, ..Signer::default() });
            (signer, crate::keys::sign_tail(files, keys, &reader)?)
        }
        None => (Signer::default(), vec![]),
    };
    this_thread()?.block_on(store.leave_cluster(Uuid::new_v4(), signer, signatures))?;
    transfer::rename(&path, &files.store())?;
    Ok(height)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_an_empty_or_unfinished_home_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().join("home"));
        assert_eq!(check_target(&home), Ok(()));
        fs::create_dir_all(home.data().join("lost+found")).unwrap();
        crate::git::hide_from_git(&home).unwrap();
        assert_eq!(check_target(&home), Ok(()));

        let keys_elsewhere = home.clone().with_signer_path("../keys");
        mark(&keys_elsewhere.guard(), "a guard").unwrap();
        assert!(check_target(&keys_elsewhere).is_err());
        mark(&home.genesis(), "{}").unwrap();
        assert!(check_target(&home).is_err());

        mark(&home.root().join(UNFINISHED), &targets(&home)).unwrap();
        assert_eq!(check_target(&home), Ok(()));
        assert!(check_target(&keys_elsewhere).is_err(), "the interrupted restore did not write that guard");
        fs::create_dir(home.store()).unwrap();
        assert!(check_target(&home).is_err());
    }
}
