//! `baton backup verify` and `restore` for an archive.
//!
//! A restore is `baton init` for a restored sequencer, with the archive's genesis files and settings. The node then
//! fetches the chain like a full node, and takes over under the rules of [`crate::catch_up`].

use std::path::Path;
use std::time::Duration;

use baton_actors::retention::archive::{self, Archive, HEAD, HEAD_COPY, Head, Listed, PROFILE};
use baton_actors::support::planner::{self, History, Missing, Node, Offers, Role, Snapshot, Way};
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::amendment::Amendments;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_ports::signer::files;
use baton_runtime::archive::{failed, open};
use baton_runtime::backup::SNAPSHOT_PIN;
use baton_runtime::config::archive_url::ArchiveUrl;
use baton_runtime::config::settings::Source;
use baton_runtime::config::text::quoted;
use baton_runtime::config::{Env, Flags, Settings, config_file, table};
use baton_runtime::init::args::{FORCED_INCLUSION_EPOCH, InitArgs};
use baton_runtime::keys::layout;
use baton_runtime::place::{NodeArgs, home_to_write};
use baton_runtime::profile::fetch::{Fetched, Session};
use baton_runtime::profile::keys::KEYS;
use baton_runtime::run::restoring::can_rebuild_history;
use baton_runtime::{amendments, keys, this_thread};

use super::RestoreArgs;
use super::settings::CATCHUP_TIMEOUT;
use crate::init;

const GENESIS: &str = "genesis.json";
/// Number of blocks between two lines of progress.
const PROGRESS_BLOCKS: u64 = 100_000;
/// Number of blocks above a snapshot that its trial reads.
const TRIAL_BLOCKS: u64 = 2;
/// Number of faults after which a verification ends.
const MAX_FAULTS: usize = 20;
/// Number of heads that a verification tries while retention removes their objects.
const MAX_PASSES: usize = 5;
/// Maximum time for which a restore watches the archive for a running member.
const LONGEST_WATCH: Duration = Duration::from_secs(10);

/// Returns the value of `archive.url` if `place` is an archive, and not a backup.
pub(crate) fn url(place: &Path) -> Option<String> {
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

/// The use of a restored home.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Takeover,
    /// The home never starts, so the chain may still run.
    Drill,
}

pub(super) fn restore(url: String, args: &RestoreArgs) -> Result<(), ExitError> {
    make_home(url, args, Purpose::Takeover)
}

pub(super) fn make_home(url: String, args: &RestoreArgs, purpose: Purpose) -> Result<(), ExitError> {
    let (root, mut flags) = (home_to_write(args.node.home.as_deref())?, args.node.flags.clone());
    flags.0.insert(table::ARCHIVE_URL.name, url);
    let planned = args.signer_from.as_deref().filter(|from| is_planned(from));
    add_saved_settings(&mut flags, args, planned.is_some())?;
    if planned.is_none() {
        close_admission(&mut flags, &args.node.flags, &Env::of_process())?;
    }
    let given = Settings::gather(None, &flags, &Env::of_process())?;
    let thread = this_thread()?;
    let (archive, mut head, mut profile) = thread.block_on(connect(&given))?;
    let plan_keys = planned.map(|from| layout::with_keys_of(&Home::new(&root), from)).transpose()?;
    if let Some(from) = planned {
        head = distrust(head, &mut profile, genesis::load(&from.join(GENESIS))?)?;
        thread.block_on(restored_amendments(planned, &archive, &profile))?;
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
    if purpose == Purpose::Takeover {
        super::restore::confirm(args)?;
        thread.block_on(check_at_rest(&archive, &head, &given))?;
    }
    let is_own = |key: Hash| plan_keys.as_ref().is_none_or(|home| layout::holds(home, key));
    let (start, proven) =
        thread.block_on(choose_start(&archive, head.clone(), &profile, &given, &mut flags, is_own))?;
    // The pin must exist before the settings that trust a retired key.
    if let Some(id) = proven {
        files::create_directory(&root).map_err(ExitError::other)?;
        layout::write(&root.join(SNAPSHOT_PIN), format!("{id}\n").as_bytes())?;
    } else {
        layout::remove(&root.join(SNAPSHOT_PIN))?;
    }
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
        node: NodeArgs { home: Some(root.clone()), flags },
    })?;
    super::account::restore(&root, &given, args.signer_from.as_deref(), None)?;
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
            "The archive lacks the rest of the roster. Unless you have set raft.roster, only named nodes can join, and \
             self-repair is off. To grow a cluster, run `baton cluster roster admit NODE` for each member and, for \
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

/// Admits only named nodes, unless the command's flags or variables have a roster.
///
/// A saved file has the lost cluster's first roster, which could still admit a machine that was removed since.
fn close_admission(flags: &mut Flags, of_command: &Flags, env: &Env) -> Result<(), ExitError> {
    if !Settings::gather(None, of_command, env)?.setting(table::RAFT_ROSTER).is_set() {
        let saved = flags.0.remove(table::RAFT_ROSTER.name).unwrap_or_default();
        let is_kept = |statement: &&str| {
            !matches!(
                statement.split_whitespace().next(),
                None | Some("admission" | "admit" | "members" | "forget")
            )
        };
        let kept = saved.split([';', '\n']).map(str::trim).filter(is_kept);
        let statements: Vec<&str> = ["admission named"].into_iter().chain(kept).collect();
        flags.0.insert(table::RAFT_ROSTER.name, statements.join("; "));
    }
    Ok(())
}

/// Returns whether `directory` is the `config` of a host's directory in a plan.
fn is_planned(directory: &Path) -> bool {
    directory.join(GENESIS).exists() && directory.join("../../install.sh").exists()
}

/// Returns the amendments with which a restore starts: those in the `planned` directory, or else the archive's.
///
/// A plan that lacks one of the archive's is refused, because a writer of the bucket could have made that one up.
pub(super) async fn restored_amendments(
    planned: Option<&Path>,
    archive: &Archive,
    profile: &Fetched,
) -> Result<Amendments, ExitError> {
    let own = planned.map(|from| amendments::read(&from.join("amendments.json"))).transpose()?;
    let Some(digest) = &profile.amendments else { return Ok(own.unwrap_or_default()) };
    let bytes = Session::Archive(archive.clone()).amendments(digest).await.map_err(ExitError::integrity)?;
    let archived = amendments::decode(&bytes).map_err(ExitError::integrity)?;
    let Some(own) = own else { return Ok(archived) };
    let Some(lacking) = archived.list.iter().find(|amendment| own.get(&amendment.hash).is_none()) else {
        return Ok(own);
    };
    Err(ExitError::config(format!(
        "nothing was changed: the plan lacks the archive's amendment {} for {}. Read files/{} in the archive, copy it to \
         chain/config/amendments.json in the plan's directory, and run `baton cluster plan`. If the chain has no such \
         amendment, restore a backup instead",
        quoted(&lacking.hash),
        lacking.start,
        digest.sha256
    )))
}

/// Drops the genesis and the settings, which a writer of the bucket could have made up.
pub(super) fn distrust(head: Head, profile: &mut Fetched, genesis: Genesis) -> Result<Head, ExitError> {
    let head = head.of(&genesis).map_err(failed)?;
    profile.genesis = genesis;
    profile.settings.clear();
    Ok(head)
}

/// Returns the first block that a restored node executes, and adds the flags that make it start there.
///
/// A snapshot of another key is the last resort. It needs a proof, and its id is returned too.
pub(super) async fn choose_start(
    archive: &Archive,
    mut head: Head,
    profile: &Fetched,
    given: &Settings,
    flags: &mut Flags,
    is_own: impl Fn(Hash) -> bool,
) -> Result<(Height, Option<Hash>), ExitError> {
    let wrong_roots = given.wrong_roots()?;
    head.snapshots.retain(|listed| !wrong_roots.contains(listed.height));
    let named = given.trusted_proposer()?;
    let key_of = |listed: &Listed| keys::parse_address(&listed.proposer).ok();
    let is_trusted = |key: Hash| named.map_or_else(|| is_own(key), |named| named == key);
    let is_other = |listed: &Listed| key_of(listed).is_some_and(|key| !is_trusted(key));
    let mut others: Vec<Listed> = head.snapshots.iter().filter(|listed| is_other(listed)).cloned().collect();
    head.snapshots.retain(|listed| key_of(listed).is_some_and(is_trusted));
    let mut advice = String::new();
    // The node trusts the snapshots of one key, so it could not fall back across a rotation by itself.
    loop {
        let mut chosen = flags.clone();
        let snapshot = match choose_snapshot(&head, profile, given, &mut chosen) {
            Ok(Some(snapshot)) => snapshot,
            Ok(None) => return Ok((head.first, None)),
            Err(_) if !others.is_empty() => {
                head.snapshots = std::mem::take(&mut others);
                continue;
            }
            Err(error) => return Err(ExitError::new(error.code, format!("{error}{advice}"))),
        };
        let (height, other_key) = (snapshot.height, key_of(snapshot).filter(|key| !is_trusted(*key)));
        note(&format!("checking the snapshot at block {height}"));
        if Faults(0).add(archive.check_snapshot(height).await)?.is_some() {
            let proven = match other_key.filter(|_| named.is_none()) {
                Some(key) => Faults(0).add(prove(archive, &head, height, key, &is_own).await)?.flatten(),
                None => None,
            };
            let Some(key) = other_key.filter(|_| proven.is_none()) else {
                *flags = chosen;
                return Ok((height.next(), proven));
            };
            note(&format!("skipping the snapshot at block {height}: its key {key} is not trusted"));
            advice = format!(
                ". The snapshot at block {height} is unproven: if its key was this chain's and was never stolen, add \
                 --snapshot.trusted_proposer {key}"
            );
        }
        head.snapshots.retain(|listed| listed.height != height);
    }
}

/// Returns the id of the snapshot that `key` has signed, if a header of an own key descends from it.
async fn prove(
    archive: &Archive,
    head: &Head,
    snapshot: Height,
    key: Hash,
    is_own: impl Fn(Hash) -> bool,
) -> Result<Option<Hash>, archive::Error> {
    // The header after the snapshot commits to its state.
    let offer = archive.offer(snapshot).await?;
    let mut parent = offer.next.header;
    if parent.proposer_address != key.to_bytes() {
        return Ok(None);
    }
    while parent.height < head.last {
        let run = archive.run_with(parent.height.next(), head).await?;
        while run.has(parent.height.next()) {
            let child = run.header(parent.height.next()).map(|item| item.signed);
            let Some(child) = child.filter(|child| child.header.last_header_hash == parent.hash().to_bytes())
            else {
                return Ok(None);
            };
            let proposer = <[u8; 32]>::try_from(&child.header.proposer_address[..]).map(Hash);
            if proposer.is_ok_and(|it| it != key && is_own(it)) && child.verify_signer().is_ok() {
                note(&format!("block {} of the current key proves that snapshot", child.header.height));
                return Ok(Some(offer.manifest.id()));
            }
            parent = child.header;
        }
    }
    Ok(None)
}

/// Refuses if a member uploads blocks within two rounds, after the time for which empty blocks may wait.
async fn check_at_rest(archive: &Archive, before: &Head, given: &Settings) -> Result<(), ExitError> {
    let idle = before.idle_time();
    if !idle.is_zero() {
        note(&format!(
            "watching the archive for {idle:?}, because the sequencer of an idle chain writes it that rarely"
        ));
    }
    tokio::time::sleep(idle + (given.value(table::ARCHIVE_INTERVAL) * 2).min(LONGEST_WATCH)).await;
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
fn choose_snapshot<'a>(
    head: &'a Head,
    profile: &Fetched,
    given: &Settings,
    flags: &mut Flags,
) -> Result<Option<&'a Listed>, ExitError> {
    let [keep, window] = [table::NODE_KEEP_BLOCKS, table::SEQUENCER_REPLAY_WINDOW].map(|key| {
        let shared = profile.settings.get(key.name).filter(|_| !given.setting(key).is_set());
        shared.and_then(|value| value.parse().ok()).unwrap_or(given.value(key))
    });
    let initial = profile.genesis.initial_height;
    let kept = planner::first_of_last(if keep == 0 { u64::MAX } else { keep }, head.last, initial);
    let min_gain = given.value(table::SNAPSHOT_JOIN_BLOCKS);
    // The engine is the archive's, unless the settings name one.
    let mut engine = given.clone();
    let kind = given.setting(table::ENGINE_KIND);
    if let Some(name) = profile.settings.get(kind.key.name).filter(|_| !kind.is_set()) {
        engine.set(kind.key, name, kind.source.clone())?;
    }
    let has_snapshots = baton_runtime::app::keeps_state_in_store(&engine.value(table::ENGINE_KIND));
    let node = Node {
        role: Role::Restore { executes_from: (!can_rebuild_history(&engine)).then_some(kept) },
        executed: initial.previous(),
        goal: head.last,
        needs_from: Some(planner::first_of_last(window, head.last, initial).max(kept)),
        min_gain: (min_gain > 0 && has_snapshots).then_some(min_gain),
        history: History::Free,
        room: None,
    };
    let listed: Vec<&Listed> = head.snapshots_below(TRIAL_BLOCKS).collect();
    let mut offers = Offers::default();
    offers.add_blocks(planner::Source::Archive, head.first, head.last);
    offers
        .snapshots
        .extend(listed.iter().map(|listed| Snapshot::at(planner::Source::Archive, listed.height)));
    let snapshot = match planner::plan(&node, &offers) {
        Ok(Way::Execute) => return Ok(None),
        Ok(Way::Import(index)) => listed[index],
        Err(missing) => {
            let reason = match missing {
                Missing::Block(_) => {
                    "and lacks a part of the replay window: use a backup, or lower sequencer.replay_window"
                }
                Missing::TakesNoSnapshot(_) => {
                    "and this node takes no snapshot: use a backup, or an embedded engine with snapshot.join_blocks above 0"
                }
                Missing::Snapshot(_)
                | Missing::Untrusted(_)
                | Missing::WouldDiscard(_)
                | Missing::NoRoom { .. } => {
                    "and has no snapshot with two later blocks and a trusted key: use a backup"
                }
            };
            return Err(ExitError::config(format!("the archive begins at block {}, {reason}", head.first)));
        }
    };
    if given.non_empty(table::SNAPSHOT_TRUSTED_PROPOSER).is_none() {
        flags.0.insert(table::SNAPSHOT_TRUSTED_PROPOSER.name, snapshot.proposer.clone());
    }
    Ok(Some(snapshot))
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
        if let Some(digest) = &profile.amendments {
            let file = Session::Archive(archive.clone()).amendments(digest).await;
            faults.add(file.map_err(|error| archive::Error::Missing(format!("the amendments ({error})"))))?;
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
    use baton_messages::chain::{Header, P2pSignedHeader, SignedHeader, Signer};
    use baton_messages::codec;
    use baton_messages::snapshot::Manifest;
    use baton_messages::types::StateRoot;
    use libp2p::identity::{PublicKey, ed25519};

    use super::*;

    const RETIRED: u8 = 1;
    const CURRENT: u8 = 2;

    fn genesis(name: &str) -> Genesis {
        Genesis {
            chain_id: name.to_owned(),
            start_time: baton_messages::types::Timestamp(1),
            initial_height: Height(1),
            proposer_address: Hash([1; 32]).to_bytes(),
            da_start_height: baton_messages::types::DaHeight(0),
            da_epoch_forced_inclusion: 1,
        }
    }

    fn profile() -> Fetched {
        Fetched {
            amendments: None,
            hash: Hash::default(),
            genesis: genesis("other"),
            settings: [("node.keep_blocks".to_owned(), "1".to_owned())].into(),
            ignored: vec![],
            file: None,
            standing: baton_runtime::profile::Standing::Established,
            history: Default::default(),
            proposer: None,
            hashed_proposer: None,
        }
    }

    fn pair(key: u8) -> ed25519::Keypair {
        ed25519::SecretKey::try_from_bytes([key; 32]).unwrap().into()
    }

    fn address(key: u8) -> Hash {
        Hash::of(&pair(key).public().to_bytes())
    }

    /// Returns the headers from height 11 on, one for each key, on top of the state `root`.
    fn branch(root: u8, keys: &[u8]) -> Vec<SignedHeader> {
        let mut parent = Hash::default();
        let sign = |(height, key): (u64, &u8)| {
            let header = Header {
                height: Height(height),
                last_header_hash: parent.to_bytes(),
                app_hash: vec![root].into(),
                proposer_address: address(*key).to_bytes(),
                ..Header::default()
            };
            parent = header.hash();
            let pub_key = PublicKey::from(pair(*key).public()).encode_protobuf().into();
            let signer = Signer { address: address(*key).to_bytes(), pub_key };
            SignedHeader {
                signature: pair(*key).sign(&header.signature_payloads()[0]).into(),
                header,
                signer,
            }
        };
        (11..).zip(keys).map(sign).collect()
    }

    /// Writes a snapshot at block 10 and the `headers` after it. Returns the head.
    async fn upload(archive: &Archive, headers: &[SignedHeader]) -> Head {
        let manifest = Manifest {
            genesis: Hash::default(),
            height: Height(10),
            hash: Hash::default(),
            root: StateRoot(headers[0].header.app_hash.clone()),
            chunks: vec![],
            bytes: 0,
            records: 0,
        };
        archive.put("snapshots/10/manifest", codec::encode(&manifest).into()).await.unwrap();
        archive.put("snapshots/10/next", codec::encode(&headers[0]).into()).await.unwrap();
        let mut run = 11_u64.to_be_bytes().to_vec();
        for signed in headers {
            let header = P2pSignedHeader { signed: signed.clone(), da_height_hint: 0 }.encode();
            run.extend(u32::try_from(header.len()).unwrap().to_be_bytes());
            run.extend(header);
            run.extend(0_u32.to_be_bytes());
        }
        run.extend(Hash::of(&run).0);
        archive.put(archive::NEWEST, run.into()).await.unwrap();
        let (mut head, mut listed) = (Head::default(), Listed::default());
        (listed.height, listed.proposer) = (Height(10), address(RETIRED).to_string());
        (head.first, head.last, head.snapshots) = (Height(11), Height(13), vec![listed]);
        head
    }

    #[test]
    fn a_restore_admits_only_named_nodes_unless_told_otherwise() {
        let with = |roster: &str| Flags([("raft.roster", roster.to_owned())].into());
        for (mut flags, of_command, expected) in [
            (Flags::default(), Flags::default(), "admission named"),
            (with("admission auto"), Flags::default(), "admission named"),
            (with("members a b; revoke eve"), Flags::default(), "admission named; revoke eve"),
            (with("admission open"), with("admission open"), "admission open"),
        ] {
            close_admission(&mut flags, &of_command, &Env::default()).unwrap();
            assert_eq!(flags.0["raft.roster"], expected);
        }
    }

    #[test]
    fn a_plan_takes_no_genesis_or_setting_from_the_bucket() {
        let (mut head, mut profile) = (Head::default(), profile());
        head.genesis = genesis("own").hash().to_string();
        assert!(distrust(head.clone(), &mut profile, genesis("other")).is_err());
        distrust(head, &mut profile, genesis("own")).unwrap();
        assert!(profile.settings.is_empty() && profile.genesis.chain_id == "own");
    }

    #[tokio::test]
    async fn only_the_current_key_proves_a_retired_keys_snapshot() {
        let (bucket, home) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let flags = Flags([("archive.url", bucket.path().display().to_string())].into());
        let given = Settings::gather(None, &flags, &Env::default()).unwrap();
        let (archive, profile) = (open(&given).unwrap().unwrap(), profile());
        let start = async |headers: &[SignedHeader]| {
            let (head, mut flags) = (upload(&archive, headers).await, Flags::default());
            choose_start(&archive, head, &profile, &given, &mut flags, |key| key == address(CURRENT)).await
        };
        let genuine = branch(7, &[RETIRED, RETIRED, CURRENT]);
        let (first, id) = start(&genuine).await.unwrap();
        assert_eq!(first, Height(11));
        std::fs::write(home.path().join(SNAPSHOT_PIN), id.unwrap().to_string()).unwrap();
        let pinned = baton_runtime::archive::pinned(archive.clone(), &Home::new(home.path())).unwrap();
        assert!(pinned.offer(Height(10)).await.is_ok());

        let forged = branch(8, &[RETIRED; 3]);
        let spliced = [&forged[..2], &genuine[2..]].concat();
        let mut unsigned = branch(8, &[RETIRED, RETIRED, CURRENT]);
        unsigned[2].signature = genuine[2].signature.clone();
        for headers in [forged, spliced, unsigned] {
            let refusal = start(&headers).await.unwrap_err().to_string();
            assert!(
                refusal.ends_with(&format!("--snapshot.trusted_proposer {}", address(RETIRED))),
                "{refusal}"
            );
            assert!(archive.offer(Height(10)).await.is_ok() && pinned.offer(Height(10)).await.is_err());
        }
    }

    #[tokio::test]
    async fn only_an_object_that_is_still_listed_is_lost() {
        let directory = tempfile::tempdir().unwrap();
        let flags = Flags([("archive.url", directory.path().display().to_string())].into());
        let archive = open(&Settings::gather(None, &flags, &Env::default()).unwrap()).unwrap().unwrap();
        let head = |first: u64, snapshot: Option<u64>| {
            let (mut head, mut listed) = (Head::default(), Listed::default());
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
