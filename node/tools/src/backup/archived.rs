//! `baton backup verify` and `restore` for an archive.
//!
//! A restore is `baton init` for a restored sequencer, with the archive's genesis files and settings. The node then
//! fetches the chain like a full node, and takes over under the rules of [`crate::catch_up`].

use std::path::Path;
use std::time::Duration;

use baton_actors::archive::{self, Archive, HEAD, HEAD_COPY, Head, PROFILE};
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_runtime::archive::{failed, open};

use super::RestoreArgs;
use super::settings::CATCHUP_TIMEOUT;
use crate::config::archive_url::ArchiveUrl;
use crate::config::settings::Source;
use crate::config::{Env, Flags, Settings, config_file, table};
use crate::exit::ExitError;
use crate::home::Home;
use crate::init::args::{FORCED_INCLUSION_EPOCH, InitArgs};
use crate::keys::layout;
use crate::logging::{note, print};
use crate::place::{NodeArgs, home_to_write};
use crate::profile::fetch::{Fetched, Session};
use crate::profile::keys::KEYS;
use crate::{genesis, init, keys, this_thread};

const GENESIS: &str = "genesis.json";
/// Number of blocks between two lines of progress.
const PROGRESS_BLOCKS: u64 = 100_000;
/// Number of faults after which a verification ends.
const MAX_FAULTS: usize = 20;
/// Number of heads that a verification tries while retention removes their objects.
const MAX_PASSES: usize = 5;
/// Maximum time for which a restore watches the archive for a running member.
const LONGEST_WATCH: Duration = Duration::from_secs(10);

/// Returns the value of `archive.url` if `place` is an archive, and not a backup.
pub(super) fn url(place: &Path) -> Option<String> {
    match place.to_str()? {
        text if text.contains("://") => Some(text.to_owned()),
        _ if [HEAD, HEAD_COPY, PROFILE].iter().any(|name| place.join(name).exists()) => {
            Some(std::fs::canonicalize(place).ok()?.to_str()?.to_owned())
        }
        _ => None,
    }
}

/// Reads head and profile.
pub(super) async fn connect(settings: &Settings) -> Result<(Archive, Head, Fetched), ExitError> {
    let rule =
        settings.value(table::ARCHIVE_URL).parse::<ArchiveUrl>().err().unwrap_or("is not for a witness");
    let archive = open(settings)?.ok_or_else(|| ExitError::usage(format!("the archive's URL {rule}")))?;
    let head = archive.head().await.map_err(failed)?;
    let profile = Session::Archive(archive.clone()).profile().await;
    let profile = profile.map_err(|error| ExitError::integrity(format!("{PROFILE}: {error}")))?;
    Ok((archive, head.of(&profile.genesis).map_err(failed)?, profile))
}

pub(super) fn restore(url: String, args: &RestoreArgs) -> Result<(), ExitError> {
    let (root, mut flags) = (home_to_write(args.node.home.as_deref())?, args.node.flags.clone());
    flags.0.insert(table::ARCHIVE_URL.name, url);
    let planned = args.signer_from.as_deref().filter(|from| is_planned(from));
    add_saved_settings(&mut flags, args, planned.is_some())?;
    let given = Settings::gather(None, &flags, &Env::of_process())?;
    let thread = this_thread()?;
    let (archive, mut head, mut profile) = thread.block_on(connect(&given))?;
    if let Some(from) = planned {
        let (home, genesis) =
            (layout::with_keys_of(&Home::new(&root), from)?, genesis::load(&from.join(GENESIS))?);
        head = distrust(head, &mut profile, genesis, &given, |address| layout::holds(&home, address))?;
    }
    // `init` would keep another home's settings, and with them could begin a second chain.
    let is_resumed = |file: Settings| {
        file.archive_url() == given.archive_url() && !file.value(table::NODE_CATCHUP_TIMEOUT).is_zero()
    };
    let file = config_file(&root);
    if (file.exists() || Home::new(&root).genesis().exists())
        && !Settings::gather(Some(&file), &Flags::default(), &Env::default()).is_ok_and(is_resumed)
    {
        return Err(ExitError::usage(format!(
            "nothing was changed: {} is another home; set --home to a new directory",
            root.display()
        )));
    }
    if args.signer_from.is_none() && !keys::is_external(&given) {
        return Err(ExitError::usage(
            "an archive has no key: set --signer-from to a directory with signer.json, or give the --signer.* flags",
        ));
    }
    if given.non_empty(table::DA_ADDRESS).is_none() {
        return Err(ExitError::usage(
            "an archive has no addresses: set --da.address, and the DA node's token",
        ));
    }
    super::restore::confirm(args)?;
    thread.block_on(check_at_rest(&archive, &head, &given))?;
    let start = thread.block_on(choose_start(&archive, head.clone(), &profile, &given, &mut flags))?;
    if planned.is_some() && start <= profile.genesis.initial_height {
        // By default the node trusts the snapshots of the genesis's key, which may be a stolen one.
        flags.0.insert(table::SNAPSHOT_JOIN_BLOCKS.name, "0".to_owned());
    }
    if given.value(table::NODE_CATCHUP_TIMEOUT).is_zero() {
        flags.0.insert(table::NODE_CATCHUP_TIMEOUT.name, CATCHUP_TIMEOUT.to_owned());
    }
    init::run(&InitArgs {
        chain_id: None,
        member: false,
        genesis: planned.map(|from| from.join(GENESIS)),
        profile_hash: planned.is_none().then_some(profile.hash),
        new_chain: false,
        signer_from: args.signer_from.clone(),
        forced_inclusion_epoch: FORCED_INCLUSION_EPOCH,
        fund: vec![],
        fund_dev_accounts: false,
        eth_chain_id: None,
        insecure_fast_kdf: false,
        ethereum: Default::default(),
        node: NodeArgs { home: Some(root), flags },
    })?;
    note(&format!(
        "The node executes the archive's blocks {start} to {}, fetches later ones from DA and p2p.peers, and then produces; \
         `baton cluster status` shows its progress. If the old cluster had a vote record, delete it.",
        head.last
    ));
    note(&format!(
        "The archive has {} revocations, which the node keeps. Check them with `baton cluster roster` once it produces.",
        head.revoked.split_whitespace().count()
    ));
    if planned.is_none() {
        note(
            "warning: the archive lacks the rest of the roster. Unless raft.roster says otherwise, any node certificate can \
             join, and self-repair is off. Once the node produces, run `baton cluster roster admission named` and, for \
             self-repair, `baton cluster roster repair-after 10m`.",
        );
    }
    if given.value(table::P2P_PEERS).is_empty() && !given.value(table::ARCHIVE_RESTORE_WITHOUT_PEERS) {
        note(
            "A full node can be ahead of the archive: start with --p2p.peers or, if none is left, with --archive.restore_without_peers.",
        );
    }
    Ok(())
}

/// Returns whether `directory` is the `config` of a host's directory in a plan.
fn is_planned(directory: &Path) -> bool {
    directory.join(GENESIS).exists() && directory.join("../../install.sh").exists()
}

/// Drops what a writer of the bucket could have made up: genesis, settings, and the snapshots of other keys.
pub(super) fn distrust(
    head: Head,
    profile: &mut Fetched,
    genesis: Genesis,
    given: &Settings,
    is_own: impl Fn(Hash) -> bool,
) -> Result<Head, ExitError> {
    let mut head = head.of(&genesis).map_err(failed)?;
    profile.genesis = genesis;
    profile.settings.clear();
    let named = keys::parse_address(&given.value(table::SNAPSHOT_TRUSTED_PROPOSER)).ok();
    head.snapshots.retain(|listed| {
        let is_trusted = keys::parse_address(&listed.proposer)
            .is_ok_and(|key| named.map_or_else(|| is_own(key), |named| named == key));
        if !is_trusted {
            note(&format!(
                "skipping the snapshot at block {}: its key would need --snapshot.trusted_proposer",
                listed.height
            ));
        }
        is_trusted
    });
    Ok(head)
}

/// Returns the first block that a restored node executes, and adds the flags that make it start there.
pub(super) async fn choose_start(
    archive: &Archive,
    mut head: Head,
    profile: &Fetched,
    given: &Settings,
    flags: &mut Flags,
) -> Result<Height, ExitError> {
    // The node trusts the snapshots of one key, so it could not fall back across a rotation by itself.
    loop {
        let mut chosen = flags.clone();
        let Some(snapshot) = choose_snapshot(&head, profile, given, &mut chosen)? else {
            return Ok(head.first);
        };
        note(&format!("checking the snapshot at block {snapshot}"));
        if Faults(0).add(archive.check_snapshot(snapshot).await)?.is_some() {
            *flags = chosen;
            return Ok(snapshot.next());
        }
        head.snapshots.retain(|listed| listed.height != snapshot);
    }
}

/// Refuses if a member uploads blocks within two rounds.
async fn check_at_rest(archive: &Archive, before: &Head, given: &Settings) -> Result<(), ExitError> {
    tokio::time::sleep((given.value(table::ARCHIVE_INTERVAL) * 2).min(LONGEST_WATCH)).await;
    match archive.head().await.map_err(failed)?.last {
        last if last > before.last => Err(ExitError::config(format!(
            "nothing was changed: a sequencer still runs, and has just uploaded block {last}. Let a new member join it instead"
        ))),
        _ => Ok(()),
    }
}

/// Adds the machine's settings from a configuration file beside the key, as a backup's restore would keep them.
fn add_saved_settings(flags: &mut Flags, args: &RestoreArgs, is_planned: bool) -> Result<(), ExitError> {
    let mut files = args.signer_from.iter().flat_map(|from| [from.join("evnode.yaml"), config_file(from)]);
    let Some(file) = files.find(|file| file.exists()) else { return Ok(()) };
    // Without a plan, the chain's settings come from the archive, and `init` takes those of the signer.
    let is_local = |name: &str| {
        (is_planned || KEYS.iter().all(|key| key.name != name))
            && table::RESTORE.iter().all(|(key, _)| *key != name)
            && !name.starts_with("signer.")
            && name != table::SNAPSHOT_TRUSTED_PROPOSER.name
    };
    for setting in Settings::gather(Some(&file), flags, &Env::of_process())?.iter() {
        if matches!(setting.source, Source::File { .. })
            && (is_planned || setting.value != setting.key.default_value())
            && is_local(setting.key.name)
        {
            flags.0.insert(setting.key.name, setting.value.to_string());
        }
    }
    note(&format!("took this machine's settings from {}", file.display()));
    Ok(())
}

/// Returns the snapshot from which a restored node starts, if any, and adds the flags that let it take that one.
fn choose_snapshot(
    head: &Head,
    profile: &Fetched,
    given: &Settings,
    flags: &mut Flags,
) -> Result<Option<Height>, ExitError> {
    let [keep, window] = [table::NODE_KEEP_BLOCKS, table::SEQUENCER_REPLAY_WINDOW].map(|key| {
        let shared = profile.settings.get(key.name).filter(|_| !given.setting(key).is_set());
        shared.and_then(|value| value.parse().ok()).unwrap_or(given.value(key))
    });
    let snapshot = match head.snapshots_below(keep).next().filter(|_| keep > 0) {
        Some(snapshot) => snapshot,
        None if head.first <= profile.genesis.initial_height => return Ok(None),
        None => {
            let needed = window.saturating_mul(2).max(1);
            let oldest = head.snapshots_below(needed).last().ok_or_else(|| {
                ExitError::config(format!(
                    "the archive begins at block {}, and has no snapshot with {needed} later blocks (twice \
                     sequencer.replay_window) and a trusted key: use a backup, or lower that setting",
                    head.first
                ))
            })?;
            let keep = head.last.0 - oldest.height.0;
            note(&format!(
                "the archive begins at block {}, so a restored node has node.keep_blocks {keep}",
                head.first
            ));
            flags.0.insert(table::NODE_KEEP_BLOCKS.name, keep.to_string());
            oldest
        }
    };
    if given.non_empty(table::SNAPSHOT_TRUSTED_PROPOSER).is_none() {
        flags.0.insert(table::SNAPSHOT_TRUSTED_PROPOSER.name, snapshot.proposer.clone());
    }
    Ok(Some(snapshot.height))
}

pub(super) fn verify(url: String) -> Result<(), ExitError> {
    let settings =
        Settings::gather(None, &Flags([(table::ARCHIVE_URL.name, url.clone())].into()), &Env::of_process())?;
    this_thread()?.block_on(async {
        let (archive, head, profile) = connect(&settings).await?;
        let mut faults = Faults(0);
        faults.add(archive.head_in(HEAD).await)?;
        if profile.hash.to_string() != head.profile {
            faults.add::<()>(Err(archive::Error::damaged(PROFILE, "the head names another hash")))?;
        }
        if let Some(digest) = &profile.file {
            let file = Session::Archive(archive.clone()).file(digest).await;
            faults.add(
                file.map_err(|error| archive::Error::Missing(format!("the engine's genesis ({error})"))),
            )?;
        }
        let head = check_contents(&archive, head, &mut faults).await?;
        if let Some((from, to)) = head.lost() {
            if has_returned(&archive, &head, from).await? {
                note(&format!(
                    "warning: the lost blocks from {from} to {to} are back, but a restore uses them only after the leader's next check"
                ));
            } else {
                faults.add::<()>(Err(archive::Error::Missing(format!("blocks from {from} to {to}"))))?;
            }
        }
        if faults.0 > 0 {
            return Err(damaged());
        }
        choose_snapshot(&head, &profile, &settings, &mut Flags::default())?;
        let Head { first, last, snapshots, .. } = head;
        print(&format!(
            "{url} is complete: chain {}, blocks {first} to {last}, and {} snapshots\n",
            profile.genesis.chain_id,
            snapshots.len()
        ))
    })
}

/// Returns whether the lost blocks, which begin at `from`, are intact and lead to the head's first block.
async fn has_returned(archive: &Archive, head: &Head, from: Height) -> Result<bool, ExitError> {
    let (mut gap, mut faults) = (head.clone(), Faults(0));
    gap.first = from;
    gap.last = head.first.min(head.last);
    gap.snapshots.clear();
    let is_read = check_pass(archive, &gap, &mut faults).await?.is_none();
    Ok(is_read && faults.0 == 0)
}

fn damaged() -> ExitError {
    ExitError::integrity(format!(
        "the archive is damaged: the leader's next check replaces what the members still have. Delete {HEAD} to \
         start one now, and to give up the rest"
    ))
}

/// The number of reported faults.
struct Faults(usize);

impl Faults {
    /// Reports a lost object. Fails at any other error.
    fn add<T>(&mut self, read: Result<T, archive::Error>) -> Result<Option<T>, ExitError> {
        match read {
            Err(error) if error.is_loss() => {
                note(&error.to_string());
                self.0 += 1;
                if self.0 < MAX_FAULTS { Ok(None) } else { Err(damaged()) }
            }
            read => read.map(Some).map_err(failed),
        }
    }
}

/// Checks snapshots and blocks, and returns the head that lists them.
async fn check_contents(archive: &Archive, mut head: Head, faults: &mut Faults) -> Result<Head, ExitError> {
    for _ in 0..MAX_PASSES {
        match check_pass(archive, &head, faults).await? {
            Some(newer) if faults.0 == 0 => head = newer,
            _ => return Ok(head),
        }
        note("the leader has removed old objects: continuing with the new head");
    }
    Err(ExitError::retry_later(
        "the leader removes objects faster than they are read: verify closer to the archive, or raise archive.snapshot_interval",
    ))
}

/// Checks every snapshot, then the signature, the data and the parent of every block, up to the first lost run.
///
/// Returns the current head if that no longer lists an unreadable object.
async fn check_pass(archive: &Archive, head: &Head, faults: &mut Faults) -> Result<Option<Head>, ExitError> {
    for listed in &head.snapshots {
        let read = archive.check_snapshot(listed.height).await;
        if read.is_err() {
            let now = archive.head().await.map_err(failed)?;
            if now.genesis == head.genesis && now.snapshots.iter().all(|kept| kept.height != listed.height) {
                return Ok(Some(now));
            }
        }
        faults.add(read)?;
    }
    let (mut height, mut parent) = (head.first, None);
    while height <= head.last {
        let read = archive.run_with(height, head).await;
        if read.is_err() {
            let now = archive.head().await.map_err(failed)?;
            if now.genesis == head.genesis && now.first > height {
                return Ok(Some(now));
            }
        }
        let Some(run) = faults.add(read)? else { break };
        while run.has(height) {
            let header = run.verified(height, parent.as_ref());
            parent = faults.add(header.ok_or_else(|| {
                archive::Error::damaged(&format!("block {height}"), "it is not part of the chain")
            }))?;
            if height.0.is_multiple_of(PROGRESS_BLOCKS) {
                note(&format!("checked the blocks up to {height} of {}", head.last));
            }
            height = height.next();
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_takes_no_genesis_setting_or_key_from_the_bucket() {
        let genesis = |name: &str| Genesis {
            chain_id: name.to_owned(),
            start_time: baton_messages::types::Timestamp(1),
            initial_height: Height(1),
            proposer_address: Hash([1; 32]).to_bytes(),
            da_start_height: baton_messages::types::DaHeight(0),
            da_epoch_forced_inclusion: 1,
        };
        let mut profile = Fetched {
            hash: Hash::default(),
            genesis: genesis("other"),
            settings: [("node.keep_blocks".to_owned(), "1".to_owned())].into(),
            ignored: vec![],
            file: None,
            standing: crate::profile::Standing::Established,
            history: Default::default(),
            proposer: None,
        };
        let mut head = Head::default();
        (head.genesis, head.snapshots) = (genesis("own").hash().to_string(), vec![Default::default(); 3]);
        head.snapshots
            .iter_mut()
            .zip(1..)
            .for_each(|(listed, key)| listed.proposer = Hash([key; 32]).to_string());
        let mut judge = |name| {
            distrust(head.clone(), &mut profile, genesis(name), &Settings::defaults(), |key| key.0[0] == 2)
        };
        assert!(judge("other").is_err());
        assert_eq!(judge("own").unwrap().snapshots, head.snapshots[1..2]);
        assert!(profile.settings.is_empty() && profile.genesis.chain_id == "own");
    }

    #[tokio::test]
    async fn only_an_object_that_is_still_listed_is_lost() {
        let directory = tempfile::tempdir().unwrap();
        let flags = Flags([("archive.url", directory.path().display().to_string())].into());
        let archive = open(&Settings::gather(None, &flags, &Env::default()).unwrap()).unwrap().unwrap();
        let head = |first: u64, snapshot: Option<u64>| {
            let (mut head, mut listed) = (Head::default(), archive::Listed::default());
            (head.format, head.first, head.last) = (archive::FORMAT, Height(first), Height(400));
            if let Some(height) = snapshot {
                listed.height = Height(height);
                head.snapshots.push(listed);
            }
            head
        };
        let (now, mut faults) = (head(256, Some(300)), Faults(0));
        archive.put(HEAD, serde_json::to_vec(&now).unwrap().into()).await.unwrap();
        for old in [head(256, Some(280)), head(1, None)] {
            assert_eq!(check_pass(&archive, &old, &mut faults).await.unwrap().as_ref(), Some(&now));
            assert_eq!(faults.0, 0);
        }
        assert_eq!(check_contents(&archive, head(1, Some(280)), &mut faults).await.unwrap(), now);
        assert_eq!(faults.0, 2, "snapshot 300 and block 256");
        assert!(!has_returned(&archive, &now, Height(1)).await.unwrap());
    }
}
