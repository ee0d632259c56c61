//! The part of the output that all hosts share: genesis files, sequencer key and passphrase.
//!
//! The directory gets its name once it is complete. After that it is only checked against the plan, unless that is a
//! [draft](super::draft).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::backup::failed;
use baton_runtime::config::template::partial_template;
use baton_runtime::config::{Config, Env, Flags, Settings, Source, rules, signer, table};
use baton_runtime::init::args::{FORCED_INCLUSION_EPOCH, InitArgs};
use baton_runtime::keys::{Keyring, layout};
use baton_runtime::place::NodeArgs;
use baton_runtime::profile::keys::{Binding, KEYS, Values, effective, values};
use baton_runtime::profile::{self, MAX_FILE_BYTES, chain_file};
use baton_runtime::{app, keys};
use zeroize::Zeroizing;

use super::file::{Plan, Role};
use super::hosts::GENERATED;
use super::nodes::Node;
use super::secrets::{self, PASSPHRASE};
use super::{Change, accounts, draft, names_in, update};
use crate::init::{provide_genesis, provide_key};
use crate::new_chain;

const DIRECTORY: &str = "chain";
const UNFINISHED: &str = "chain.unfinished";
/// The file with the values that never change, except for the namespaces in a move.
const FIXED: &str = "fixed.json";
/// The file with the members' highest `node.keep_blocks`, which a restore of version 0.3.0 may have written.
pub(super) const KEEP_BLOCKS: &str = "keep_blocks";
/// The file with the chain's default for `eth.min_tip`, or empty for the built-in one. Earlier releases wrote none.
pub(super) const MIN_TIP: &str = "min_tip";
/// The file that the first complete operation writes.
pub(super) const LAUNCHED: &str = "launched";
/// The file with the `node.trusted_block` of the last theft or restore.
pub(super) const TRUSTED_BLOCK: &str = "trusted_block";

const NAMESPACES: [&str; 3] =
    [table::DA_NAMESPACE.name, table::DA_DATA_NAMESPACE.name, table::DA_FORCED_INCLUSION_NAMESPACE.name];

/// Maximum size of the small files, in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// The contents of the chain's files.
pub(super) struct ChainFiles {
    /// `New` if this run created the chain.
    pub(super) change: Change,
    /// Whether this run gave the chain other DA namespaces.
    pub(super) has_moved: bool,
    pub(super) genesis: Vec<u8>,
    /// The engine's own genesis, if it has one.
    pub(super) engine_file: Option<Vec<u8>>,
    /// The amendments that `baton chain accept --plan` has stored, if any.
    pub(super) amendments: Option<Vec<u8>>,
    pub(super) key: KeyFiles,
}

/// The files that give a member the sequencer's keys.
pub(super) struct KeyFiles {
    /// Each file with its path below the directory of keys.
    pub(super) files: BTreeMap<String, Zeroizing<Vec<u8>>>,
    /// The passphrase, unless all keys are external and no member has a Celestia account.
    pub(super) passphrase: Option<Zeroizing<Vec<u8>>>,
    /// The keys and passphrases that `install.sh` may take from a host: see [`secrets::WITHDRAWN`].
    pub(super) withdrawn: String,
}

/// Creates the chain in the first run, and otherwise checks that the plan still describes it.
pub(super) fn provide(
    plan: &Plan,
    nodes: &[Node<'_>],
    out: &Path,
    insecure_fast_kdf: bool,
) -> Result<ChainFiles, ExitError> {
    let member =
        &nodes.iter().find(|node| node.host.role == Role::Member).expect("a plan has members").config;
    let (root, fixed) = (out.join(DIRECTORY), fixed_values(plan, member));
    let change = if root.exists() { Change::Unchanged } else { Change::New };
    if (change == Change::New || draft::is_draft(out)) && !plan.chain.fund_dev_accounts {
        new_chain::check_fee_recipient(member, "chain.fund_dev_accounts")?;
    }
    if change == Change::New {
        let unfinished = begin(out)?;
        let created = create(plan, &at(&unfinished, member)?, &fixed, insecure_fast_kdf);
        let renamed =
            created.and_then(|()| std::fs::rename(&unfinished, &root).map_err(failed("create", &root)));
        // The next run also removes the directory, so a failure here can be ignored.
        renamed.inspect_err(|_| drop(std::fs::remove_dir_all(&unfinished)))?;
    }
    let lost = |error: files::FileError| {
        ExitError::config(format!(
            "{error}; the chain's files are never created again: restore {}",
            root.display()
        ))
    };
    let recorded = files::read_public(&root.join(FIXED), MAX_BYTES).map_err(lost)?;
    let mut recorded: Values = serde_json::from_slice(&recorded)
        .map_err(|error| ExitError::config(format!("{}: {error}", root.join(FIXED).display())))?;
    let has_moved = follow_move(&mut recorded, &fixed, &plan.chain.former_namespaces);
    let is_draft = draft::is_draft(out);
    if is_draft && recorded != fixed {
        redraft(plan, member, out, &recorded, &fixed)?;
        recorded.clone_from(&fixed);
    }
    // Chains of earlier versions, and those from a genesis file, got none of these from the plan.
    for (key, _) in plan.chain.options().into_iter().filter(|_| !is_draft) {
        recorded.entry(key.to_owned()).or_default();
    }
    if let Some((key, was, now)) = difference(&recorded, &fixed) {
        let anew = if is_launched(out) {
            String::new()
        } else {
            // A chain that was launched by hand has no such record, and the directory has its key.
            format!(
                ". Before the launch, you can also rename {} and run the plan again. On each installed host, then \
                 stop the node, and move /var/lib/baton and /etc/baton.passphrase away",
                out.display()
            )
        };
        if NAMESPACES.contains(&key) {
            return Err(ExitError::config(format!(
                "{key} is {now:?}, but the chain in {} uses {was:?}: restore the value, or add {was:?} to \
                 chain.former_namespaces and run `upgrade.sh --move`{anew}",
                root.display()
            )));
        }
        let live = if ["chain.min_base_fee", "chain.gas_limit", "chain.fee_recipient"].contains(&key) {
            " (`baton chain set` changes it on the running chain)"
        } else if key == "chain.amsterdam" {
            " (`schedule: { amsterdam: DATE }` adds it to the running chain)"
        } else {
            ""
        };
        return Err(ExitError::config(format!(
            "{key} is {now:?}, but the chain in {} was created with {was:?}: restore the value{live}, or set --out to \
             a new directory for another chain{anew}",
            root.display()
        )));
    }
    let home = Home::new(&root);
    let genesis = files::read_public(&home.genesis(), MAX_BYTES).map_err(lost)?;
    let settings = at(&root, member)?.settings;
    let kdf = if insecure_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE };
    secrets::complete_change(&home, &settings, kdf)?;
    let mut key = key_files(&home, &settings, lost)?;
    let engine_file = engine_file(plan, member, &home, is_draft)?;
    if is_draft && root.join(MIN_TIP).exists() {
        let own_genesis = engine_file.as_deref().filter(|_| plan.chain.eth_genesis.is_some());
        let tip = new_chain::min_tip(member, &init_args(plan, &home, insecure_fast_kdf), own_genesis);
        update(&root.join(MIN_TIP), tip.map(|tip| format!("{tip}\n")).unwrap_or_default().as_bytes())?;
    }
    if nodes.iter().any(accounts::signs) {
        accounts::provide_passphrase(&root)?;
        key.passphrase = Some(files::read_private(&root.join(PASSPHRASE), MAX_BYTES).map_err(lost)?);
        accounts::provide(&root, nodes, kdf)?;
    }
    // With these settings, `baton keys add` and `retire` work on the directory.
    let signer = partial_template(&member.settings, |one| one.key.section() == "signer");
    update(&home.config(), format!("{GENERATED}{signer}").as_bytes())?;
    if has_moved {
        record_fixed(&root, &recorded)?;
    }
    let amendments = baton_runtime::amendments::read(&home.amendments())?;
    let amendments = (amendments.revision > 0).then(|| baton_runtime::amendments::encode(&amendments));
    Ok(ChainFiles { change, has_moved, genesis, engine_file, amendments, key })
}

pub(super) fn root(out: &Path) -> PathBuf {
    out.join(DIRECTORY)
}

/// Returns whether one of the plan's scripts has seen the chain run.
pub(super) fn is_launched(out: &Path) -> bool {
    root(out).join(LAUNCHED).exists()
}

/// Returns whether an earlier run has created the chain.
pub(super) fn exists(out: &Path) -> bool {
    out.join(DIRECTORY).exists()
}

/// Reads the chain's keys, including those that were added for a rotation.
fn key_files(
    home: &Home,
    settings: &Settings,
    lost: impl Fn(files::FileError) -> ExitError,
) -> Result<KeyFiles, ExitError> {
    let read = |path: PathBuf| files::read_private(&path, MAX_BYTES).map_err(&lost);
    layout::key_files(home, settings).into_iter().try_for_each(|path| read(path).map(drop))?;
    let ring = Keyring::of(home, settings)?;
    ring.check(&genesis::load(&home.genesis())?)?;
    let rotated = keys::parse_address(&settings.value(table::SIGNER_ROTATED_ADDRESS)).ok();
    if let Some(address) = rotated.filter(|address| ring.get(*address).is_none()) {
        return Err(ExitError::config(format!(
            "signer.rotated_address is {address}, but the plan lacks that key: run `baton keys add --home {}`",
            home.root().display()
        )));
    }
    ring.leftovers().iter().for_each(|leftover| note(&format!("warning: {leftover}")));
    ring.remember()?;
    let mut files = BTreeMap::new();
    for name in layout::names(home, settings)? {
        let bytes = files::read_public(&home.signer_directory().join(&name), MAX_BYTES).map_err(&lost)?;
        files.insert(name, Zeroizing::new(bytes));
    }
    if files.contains_key(layout::KEY_FILE) {
        files.remove(layout::PUBLIC_FILE);
    } else if !files.contains_key(layout::PUBLIC_FILE) {
        return Err(ExitError::retry_later("the signer has not sent its public key"));
    }
    let passphrase = ring.needs_passphrase().then(|| read(home.root().join(PASSPHRASE))).transpose()?;
    secrets::check_passphrase(home.root(), &ring)?;
    // A retired key may have been added again, for `baton da repost`.
    let is_held =
        |line: &String| ring.entries().iter().any(|entry| *line == format!("key {}", entry.address()));
    let withdrawn = secrets::list(home.root(), secrets::WITHDRAWN)?.into_iter().filter(|line| !is_held(line));
    Ok(KeyFiles { files, passphrase, withdrawn: withdrawn.map(|line| line + "\n").collect() })
}

/// Returns an empty place for a new chain. Any other file in `out` may belong to a chain whose key was removed.
fn begin(out: &Path) -> Result<PathBuf, ExitError> {
    let harmless = [UNFINISHED, "lost+found", ".gitignore"];
    if let Some(name) = names_in(out).iter().find(|name| !harmless.contains(&name.as_str())) {
        return Err(ExitError::config(format!(
            "{} has {name}, but no directory {DIRECTORY} with the key: restore it, or set --out to an empty directory \
             for a new chain",
            out.display()
        )));
    }
    let unfinished = out.join(UNFINISHED);
    if unfinished.exists() {
        std::fs::remove_dir_all(&unfinished).map_err(failed("remove", &unfinished))?;
    }
    Ok(unfinished)
}

/// Returns a member's configuration for the home `root`, with the DA token and the signer's credentials of the
/// environment.
pub(super) fn at(root: &Path, member: &Config) -> Result<Config, ExitError> {
    let mut settings = member.settings.clone();
    let token = settings.setting(table::DA_AUTH_TOKEN);
    let (key, variable) = (token.key, token.key.env());
    if let Some(text) = Env::of_process().0.get(&variable).filter(|_| !token.is_set()) {
        settings.set(key, text, Source::Env(variable))?;
    }
    // This machine may have its credentials at other paths than the hosts.
    let env = Env::of_process();
    for key in table::KEYS.iter().filter(|key| signer::is_path(key.name)) {
        if let Some(text) = env.0.get(&key.env()) {
            settings.set(key, text, Source::Env(key.env()))?;
        }
    }
    Ok(Config { passphrase_file: Some(root.join(PASSPHRASE)), ..rules::build(root, settings)?.0 })
}

fn init_args(plan: &Plan, home: &Home, insecure_fast_kdf: bool) -> InitArgs {
    let chain = &plan.chain;
    InitArgs {
        chain_id: Some(chain.id.clone()),
        member: false,
        genesis: None,
        profile_hash: None,
        new_chain: false,
        signer_from: None,
        forced_inclusion_epoch: epoch(plan),
        fund: chain.fund.clone(),
        fund_dev_accounts: chain.fund_dev_accounts,
        eth_chain_id: chain.eth_chain_id,
        insecure_fast_kdf,
        ethereum: chain.flags(),
        node: NodeArgs { home: Some(home.root().to_owned()), flags: Flags::default() },
    }
}

/// Creates the engine's own genesis, if it has one.
fn create_engine_file(plan: &Plan, config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    let (home, settings) = (&config.files, &config.settings);
    let Some((kind, app)) = chain_file(config).zip(app::find(&settings.value(table::ENGINE_KIND))) else {
        return Ok(());
    };
    if let Some(own) = &plan.chain.eth_genesis {
        let bytes = read_checked(kind, own)?;
        check_own_file(plan, kind, own, &bytes)?;
        update(&kind.path(home, settings), &bytes)?;
    }
    let created = app.init(home, settings, args);
    created.map_err(|error| ExitError::config(plan.chain.with_keys(error.message)))
}

/// Runs the steps of `baton init` that create a chain, without those that create a guard and a store.
fn create(plan: &Plan, config: &Config, fixed: &Values, insecure_fast_kdf: bool) -> Result<(), ExitError> {
    let home = &config.files;
    let args = init_args(plan, home, insecure_fast_kdf);
    create_engine_file(plan, config, &args)?;
    if !keys::is_external(&config.settings) {
        secrets::create_passphrase(&home.root().join(PASSPHRASE))?;
    }
    provide_genesis(config, &args, &provide_key(config, insecure_fast_kdf)?)?;
    // Without this marker, `baton init` refuses to start a second chain in this directory.
    std::fs::remove_dir_all(home.data()).map_err(failed("remove", home.data()))?;
    update(&home.root().join(draft::MARKER), b"")?;
    update(&home.root().join(MIN_TIP), b"")?;
    record_fixed(home.root(), fixed)
}

/// Gives a draft's genesis files the plan's values.
fn redraft(
    plan: &Plan,
    member: &Config,
    out: &Path,
    recorded: &Values,
    fixed: &Values,
) -> Result<(), ExitError> {
    let (home, scratch) = (Home::new(root(out)), at(&out.join(UNFINISHED), member)?);
    layout::remove(scratch.files.root())?;
    let mut args = init_args(plan, &scratch.files, false);
    // A random id stays, so that the former values give the former chain again.
    if args.eth_chain_id.is_none() && recorded.get("chain.eth_chain_id").is_some_and(String::is_empty) {
        args.eth_chain_id = eth_chain_id(&home);
    }
    let created = create_engine_file(plan, &scratch, &args);
    let read =
        |kind: &dyn profile::ChainFile| read_checked(kind, &kind.path(&scratch.files, &scratch.settings));
    let engine_file = created.and_then(|()| chain_file(member).map(read).transpose());
    layout::remove(scratch.files.root())?;
    let engine_file = engine_file?;
    // After an interruption, the next run finds a difference, and repeats these steps.
    record_fixed(home.root(), &Values::new())?;
    if let Some((kind, bytes)) = chain_file(member).zip(engine_file) {
        update(&kind.path(&home, &member.settings), &bytes)?;
    }
    let mut changed = genesis::load(&home.genesis())?;
    changed.chain_id.clone_from(&plan.chain.id);
    changed.da_epoch_forced_inclusion = epoch(plan);
    genesis::write(&home.genesis(), &changed, Overwrite::Replace)?;
    note(
        "changed the chain, which is not launched yet. If you have launched it by hand, restore the former values",
    );
    record_fixed(home.root(), fixed)
}

/// Returns the id in a generated Ethereum genesis, if the chain has one.
fn eth_chain_id(home: &Home) -> Option<u64> {
    let bytes = files::read_public(&home.root().join("config/eth-genesis.json"), MAX_FILE_BYTES).ok()?;
    serde_json::from_slice::<serde_json::Value>(&bytes).ok()?["config"]["chainId"].as_u64()
}

fn record_fixed(root: &Path, fixed: &Values) -> Result<(), ExitError> {
    let fixed = serde_json::to_vec_pretty(fixed).map_err(ExitError::other)?;
    update(&root.join(FIXED), &fixed).map(drop)
}

/// Replaces each recorded namespace that is among the `former` ones by the plan's. Returns whether one has changed.
fn follow_move(recorded: &mut Values, planned: &Values, former: &[String]) -> bool {
    let mut has_moved = false;
    for key in NAMESPACES {
        let Some((was, now)) = recorded.get_mut(key).zip(planned.get(key)) else { continue };
        if was != now && former.contains(was) {
            was.clone_from(now);
            has_moved = true;
        }
    }
    has_moved
}

/// Reads the engine's genesis. The plan's own file replaces the chain's if the two differ in future forks only.
fn engine_file(
    plan: &Plan,
    member: &Config,
    home: &Home,
    is_draft: bool,
) -> Result<Option<Vec<u8>>, ExitError> {
    let Some(kind) = chain_file(member) else { return Ok(None) };
    let path = kind.path(home, &member.settings);
    let current = read_checked(kind, &path)?;
    let Some(own) = &plan.chain.eth_genesis else { return Ok(Some(current)) };
    let bytes = read_checked(kind, own)?;
    if is_draft {
        check_own_file(plan, kind, own, &bytes)?;
    } else if let Some(difference) = kind.difference(&bytes, &current) {
        return Err(ExitError::config(format!("chain.eth_genesis {} {difference}", own.display())));
    }
    update(&path, &bytes)?;
    Ok(Some(bytes))
}

/// Checks that a new chain can begin with the plan's own genesis.
fn check_own_file(
    plan: &Plan,
    kind: &dyn profile::ChainFile,
    path: &Path,
    bytes: &[u8],
) -> Result<(), ExitError> {
    let refuse = |reason| ExitError::config(format!("{}: {}", path.display(), plan.chain.with_keys(reason)));
    kind.check_new_chain(bytes).map_err(refuse)?;
    if !plan.chain.fund_dev_accounts {
        kind.check_accounts(bytes).map_err(refuse)?;
    }
    Ok(())
}

fn read_checked(kind: &dyn profile::ChainFile, path: &Path) -> Result<Vec<u8>, ExitError> {
    let bytes = files::read_public(path, MAX_FILE_BYTES).map_err(ExitError::config)?;
    kind.check(&bytes).map_err(|reason| ExitError::config(format!("{}: {reason}", path.display())))?;
    Ok(bytes)
}

fn epoch(plan: &Plan) -> u64 {
    plan.chain.forced_inclusion_epoch.map_or(FORCED_INCLUSION_EPOCH, Into::into)
}

/// Returns the values of the plan that [`FIXED`] records.
fn fixed_values(plan: &Plan, member: &Config) -> Values {
    let chain = &plan.chain;
    let mut fixed = BTreeMap::from([
        ("chain.id", chain.id.clone()),
        ("chain.forced_inclusion_epoch", epoch(plan).to_string()),
    ]);
    if chain.eth_genesis.is_none() {
        fixed.insert("chain.eth_chain_id", chain.eth_chain_id.map(|id| id.to_string()).unwrap_or_default());
        // A key of its own would be a difference in each draft of an earlier release.
        let development = chain.fund_dev_accounts.then(|| "chain.fund_dev_accounts".to_owned());
        let funds: Vec<_> = chain.fund.iter().cloned().chain(development).collect();
        fixed.insert("chain.fund", funds.join(","));
        fixed.extend(chain.options().into_iter().map(|(key, value)| (key, value.unwrap_or_default())));
    }
    let used = values(&member.settings, profile::Role::Member);
    let keys = KEYS.iter().filter(|key| key.binding == Binding::Fixed);
    fixed.extend(keys.filter_map(|key| Some((key.name, effective(&used, key.name)?))));
    fixed.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Returns a key whose value has changed, with the recorded and the current value.
fn difference<'a>(recorded: &'a Values, now: &'a Values) -> Option<(&'a str, &'a str, &'a str)> {
    let both =
        now.iter().filter_map(|(key, now)| Some((key.as_str(), recorded.get(key)?.as_str(), now.as_str())));
    // In reverse order, `da.namespace` precedes `da.data_namespace`, which inherits its value.
    both.rev().find(|(_, was, now)| was != now)
}
