//! `baton cluster plan`: turns one description of a cluster into the files of all its hosts.
//!
//! Read and validate -> create or check the chain -> issue missing keys and certificates -> write the derived files.
//!
//! ```text
//! chain/           genesis files, sequencer key and passphrase, or an external public key; created once
//! chain/keys/      the members' Celestia accounts, with da.tx_signer.enabled
//! ca/              the certificate authority; created once
//! hosts/NAME/      home, systemd unit and install.sh
//! operators/NAME/  a client certificate for the control API
//! roster           the statements for `baton cluster roster --file`
//! stored-plan.*    copies of the plan and of the files that it names
//! haproxy.cfg, prometheus.yml, alerts.yml, alertmanager.yml
//! launch.sh, …     the commands of [`operations`], host.sh, and renew.sh
//! ```
//!
//! The homes have no guard and no store. `install.sh` creates both on the host, so copying a directory again can
//! never roll a member back (`docs/adr/0038-cluster-plan.md`).

mod accounts;
#[cfg(feature = "evm")]
pub(crate) mod amendment;
mod certificates;
mod chain;
mod charter;
mod draft;
mod file;
mod forced;
mod genesis;
mod hosts;
mod listen;
mod monitor;
mod nodes;
pub mod operations;
mod operators;
#[cfg(feature = "evm")]
pub(crate) mod origin;
mod revisions;
pub(crate) mod schedule;
mod secrets;
mod services;
mod spelling;
pub mod starter;
mod stored;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::celestia::price_warning;
use baton_runtime::keys;
use baton_transport::p2p;
use clap::Args;

use self::chain::ChainFiles;
use self::file::Plan;
use self::nodes::PeerIds;

/// Arguments of `cluster plan`.
#[derive(Clone, Debug, Args)]
pub struct PlanArgs {
    /// The description of the cluster, in YAML. `baton cluster new` writes one.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,

    /// The directory to write. It holds the chain's key, so use the same one in every run [default: FILE without its
    /// extension].
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,

    /// Use a fast, insecure key derivation for `signer.json`. For tests only.
    #[arg(long, hide = true)]
    pub insecure_fast_kdf: bool,
}

/// Writes or updates the directory of a plan.
///
/// # Errors
///
/// Returns an error if the plan is invalid, contradicts an earlier run, or a file cannot be written. Nothing is
/// written in the first two cases.
pub fn run(args: &PlanArgs) -> Result<(), ExitError> {
    let report = write(args)?;
    print(&report.summary)?;
    report.charter.iter().for_each(|charter| note(charter));
    report.warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    report.advice.iter().for_each(|advice| note(advice));
    Ok(())
}

/// The result of writing a plan.
struct Report {
    warnings: Vec<String>,
    /// One line per directory or file.
    summary: String,
    /// The values that a launch will fix, and the holders of each power. Only a draft has this text.
    charter: Option<String>,
    /// The operator's next steps.
    advice: Vec<String>,
}

/// Reads a plan without its stolen hosts and operators. Also returns its directory.
fn read(args: &PlanArgs) -> Result<(Plan, PathBuf), ExitError> {
    let (mut plan, out) = (Plan::read(&args.file)?, output_directory(args)?);
    plan.exclude(secrets::list(&chain::root(&out), secrets::STOLEN)?)?;
    Ok((plan, out))
}

fn write(args: &PlanArgs) -> Result<Report, ExitError> {
    let (plan, out) = read(args)?;
    let (mut warnings, mut advice) = (plan.warnings.clone(), vec![]);
    for misread in &plan.misread {
        if !chain::exists(&out) {
            return Err(ExitError::config(misread));
        }
        warnings.push(misread.to_string());
    }
    let nodes = nodes::configure(&plan, &out, &PeerIds::new())?;
    let created: Vec<_> = out.ancestors().take_while(|directory| !directory.exists()).collect();
    files::create_directory(&out).map_err(ExitError::other)?;
    let _lock = lock(&out)?;
    let is_draft = draft::is_draft(&out);
    if is_draft {
        nodes.iter().try_for_each(draft::forget_former_host)?;
    }
    nodes.iter().try_for_each(hosts::check_role)?;
    warnings.extend(hosts::check_batching(&nodes)?);
    warnings.extend(accounts::provider_warning(&nodes));
    warnings.extend(services::balancer_warnings(&plan, &nodes));
    warnings.extend(plan.monitor.warning());
    if chain::exists(&out) {
        warnings.extend(services::history_warnings(&nodes));
    }
    let prices: BTreeSet<_> = nodes.iter().filter_map(|node| price_warning(&node.config.settings)).collect();
    warnings.extend(prices);
    certificates::check(&out, &nodes, &plan.operators)?;
    // The engine validates its genesis only now. `remove_dir` keeps a directory that has contents.
    let chain = chain::provide(&plan, &nodes, &out, args.insecure_fast_kdf)
        .inspect_err(|_| drop(created.iter().try_for_each(std::fs::remove_dir)))?;
    // Only now, because a new chain needs an empty directory, and a refused plan leaves no file.
    update(&out.join(".gitignore"), b"*\n")?;
    nodes.iter().try_for_each(revisions::mark_untracked)?;
    let renewed = certificates::missing(&nodes);
    certificates::provide(&out, &nodes, &plan.operators)?;
    plan.operators.write_environments(&out, &nodes)?;
    let mut peer_ids = PeerIds::new();
    for node in &nodes {
        peer_ids.insert(&node.host.name, p2p::peer_id(&keys::node_key(&node.config.files)?).to_string());
    }
    let nodes = nodes::configure(&plan, &out, &peer_ids)?;
    let kdf = if args.insecure_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE };
    let mut summary = String::new();
    for node in &nodes {
        warnings.extend(node.warnings.iter().map(|warning| format!("{}: {warning}", node.host.name)));
        let change = hosts::write(node, &chain, &plan.operators.access_file())?;
        let change = change.max(accounts::install(&chain::root(&out), node)?);
        let change = change.max(forced::write(&plan, &chain::root(&out), node, kdf)?);
        let change = change.max(certificates::list_operators(&out, node, &plan.operators)?);
        let change = change.max(certificates::withdraw_authorities(&out, node)?);
        let change = if renewed.contains(&node.host.name) { change.max(Change::Changed) } else { change };
        revisions::record(&node.directory)?;
        let _ = writeln!(
            summary,
            "{change:<9}  {}  {}  {}",
            node.directory.display(),
            node.host.role,
            node.host.address
        );
    }
    let services = services::files(&plan, &nodes, &out);
    for (name, text) in services.into_iter().chain(operations::scripts()) {
        let path = out.join(name);
        let _ = writeln!(summary, "{:<9}  {}", update(&path, text.as_bytes())?, path.display());
    }
    stored::write(&plan, &args.file, &out)?;
    let (roster, statements) = (out.join("roster"), plan.roster().join("\n"));
    if update(&roster, format!("{}{statements}\n", hosts::GENERATED).as_bytes())? != Change::Unchanged
        && chain.change != Change::New
        && !is_draft
    {
        advice.push(format!(
            "to put the plan's roster into force, run `baton cluster roster --file {}`",
            roster.display()
        ));
    }
    for name in hosts::unlisted(&out, &nodes).into_iter().filter(|_| !is_draft) {
        let script = script(args, &out, "replace");
        advice.push(format!(
            "{name} is no longer in the plan: take it out of the cluster with `{script} {name}`"
        ));
        advice.extend(
            accounts::withdrawals(&chain::root(&out), [&name])
                .iter()
                .map(|step| format!("after that, {step}")),
        );
    }
    advice.extend(accounts::funding(&chain::root(&out), &nodes)?);
    advice.extend(forced::funding(&plan, &chain::root(&out), &nodes)?);
    advice.push(next_steps(args, &out, &chain));
    let mut charter = None;
    if draft::is_draft(&out) {
        let planned = charter::Charter::new(&plan, chain.engine_file.as_deref());
        warnings.extend(planned.warnings());
        charter = Some(planned.text());
    }
    Ok(Report { warnings, summary, charter, advice })
}

/// Returns the command line of one of the plan's scripts.
fn script(args: &PlanArgs, out: &Path, name: &str) -> String {
    format!("sh {}/{name}.sh {}", out.display(), args.file.display())
}

fn output_directory(args: &PlanArgs) -> Result<PathBuf, ExitError> {
    match &args.out {
        Some(out) if out.as_os_str().is_empty() => Err(ExitError::usage("--out is empty")),
        Some(out) => Ok(out.clone()),
        None if args.file.ends_with(stored::PLAN) => Ok(Path::new(".").join(args.file.with_file_name(""))),
        None if args.file.extension().is_some() => Ok(args.file.with_extension("")),
        None => Err(ExitError::usage(format!("{} has no extension: set --out", args.file.display()))),
    }
}

/// Excludes other runs on the same directory until the result is dropped.
fn lock(out: &Path) -> Result<File, ExitError> {
    let failed = |error| ExitError::other(format!("cannot lock {}: {error}", out.display()));
    let directory = File::open(out).map_err(failed)?;
    match directory.try_lock() {
        Ok(()) => Ok(directory),
        Err(TryLockError::WouldBlock) => {
            Err(ExitError::retry_later(format!("another `baton cluster plan` is writing {}", out.display())))
        }
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

fn next_steps(args: &PlanArgs, out: &Path, chain: &ChainFiles) -> String {
    let [launch, upgrade, replace] = ["launch", "upgrade", "replace"].map(|name| script(args, out, name));
    let has_key_file = chain.key.files.contains_key(keys::layout::KEY_FILE);
    let secrets = match chain.key.passphrase {
        Some(_) if has_key_file => "the chain's key and its passphrase",
        Some(_) => "the members' Celestia accounts and the cluster's certificate authority",
        None => "the cluster's certificate authority",
    };
    match chain.change {
        Change::New => {
            format!(
                "{} holds {secrets}: keep it secret, and keep a copy. It has the plan too, as {}\nnext: {launch}",
                out.display(),
                stored::PLAN
            )
        }
        Change::Changed | Change::Unchanged if chain.has_moved => format!("next: {upgrade} --move"),
        Change::Changed | Change::Unchanged if draft::is_draft(out) => format!("next: {launch}"),
        // A chain that was launched by hand has no record of that.
        Change::Changed | Change::Unchanged if !chain::is_launched(out) => {
            format!(
                "next: `{launch}`. If the chain runs already: `{upgrade}` for changed hosts, `{replace}` for new ones"
            )
        }
        Change::Changed | Change::Unchanged => {
            format!("next: `{upgrade}` for changed hosts, `{replace}` for new ones")
        }
    }
}

/// The effect of a run on a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Unchanged,
    Changed,
    New,
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Unchanged => "unchanged",
            Self::Changed => "changed",
            Self::New => "new",
        })
    }
}

/// Writes a file that only its owner can read, unless it already has these bytes.
fn update(path: &Path, bytes: &[u8]) -> Result<Change, ExitError> {
    let change = match std::fs::read(path) {
        Ok(there) if there == bytes => return Ok(Change::Unchanged),
        Ok(_) => Change::Changed,
        Err(_) => Change::New,
    };
    files::write_private(path, bytes, Overwrite::Replace).map_err(ExitError::other)?;
    Ok(change)
}

/// Returns the names in a directory, sorted. A directory that cannot be read has none.
fn names_in(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}
