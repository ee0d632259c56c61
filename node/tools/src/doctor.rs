//! `baton doctor`: checks a machine and its home before the node starts.
//!
//! The checks change nothing in the home, and contact only addresses in the node's settings. Each yields a
//! `Finding`. A failed check does not end the others, so one run shows every problem.

mod archive;
#[cfg(feature = "evm")]
mod block_time;
mod clock;
#[cfg(feature = "evm")]
mod contracts;
mod disk;
mod families;
mod finding;
mod funds;
mod home;
mod loopback;
mod peers;
mod ports;
mod posting;
mod probes;
mod provider;
mod roster;
mod services;
mod signers;
mod tx_signer;
mod verdict;

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_ports::files::Split;
use baton_ports::signer::access;
use baton_runtime::config::{Config, Env, config_file};
use baton_runtime::place::{self, NodeArgs, StoppedNode};
use baton_runtime::this_thread;
use clap::Args;
use rustix::process::{Resource, getrlimit};

use self::finding::{Finding, Level, Report};

/// Limit of open files below which the store and the connections to other nodes may run out of them.
const MIN_OPEN_FILES: u64 = 1024;

/// Limit of open files below which a busy node is likely to refuse clients.
const LOW_OPEN_FILES: u64 = 3904;

/// Arguments of `doctor`.
#[derive(Clone, Debug, Args)]
pub struct DoctorArgs {
    /// Print JSON.
    #[arg(long)]
    pub json: bool,

    /// Fail on warnings too.
    #[arg(long)]
    pub strict: bool,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Runs all checks and prints their findings.
///
/// # Errors
///
/// Returns an error with exit code 78 if a check fails or, with `--strict`, warns.
pub fn run(args: &DoctorArgs) -> Result<(), ExitError> {
    access::keep_permissions();
    let root = place::home(args.node.home.as_deref())?;
    let mut findings = match load(&root, &args.node) {
        Ok((config, mut findings)) => {
            findings.extend(check_node(&config)?);
            findings
        }
        Err(failure) => vec![failure],
    };
    findings.push(clock::synchronisation());
    // The node raises its soft limit to the hard one.
    findings.push(open_files(getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX)));
    let report = Report::new(findings, if args.strict { Level::Warning } else { Level::Failure });
    print(&if args.json { report.json() } else { report.text() })?;
    if report.passed {
        Ok(())
    } else {
        Err(ExitError::config(format!("{}: correct the findings above", report.summary())))
    }
}

/// Loads the settings, and returns them with their warnings.
fn load(root: &Path, args: &NodeArgs) -> Result<(Config, Vec<Finding>), Finding> {
    // For root, the node's secrets would be another user's files, and the remedy would take them from the node.
    let is_foreign = std::fs::metadata(config_file(root)).is_ok_and(|file| file.uid() != 0);
    if is_foreign && place::home_to_write(Some(root)).is_err() {
        let found = format!("{} belongs to another user than root", root.display());
        return Err(Finding::failure("user", found, "run this command as the node's user, with `sudo -u`"));
    }
    let (config, warnings) = Config::load(root, &args.flags, &Env::of_process()).map_err(|error| {
        Finding::failure("settings", error, "correct this; the node's other checks need it")
    })?;
    let findings = warnings.iter().map(|warning| Finding::warning("settings", warning, "remove the setting"));
    Ok((config, findings.collect()))
}

fn check_node(config: &Config) -> Result<Vec<Finding>, ExitError> {
    let mut findings = home::check(config);
    findings.extend(disk::check(config));
    let genesis =
        StoppedNode { files: config.files.clone(), settings: config.settings.clone() }.genesis().ok();
    let runtime = this_thread()?;
    let (ports, peers, da, engine, provider) = runtime.block_on(async {
        // The ports are released first, because a peer's address may lead to this machine.
        let ports = ports::check(config).await;
        let peers = peers::check(config, genesis.as_ref());
        let (peers, da, engine, provider) =
            futures::join!(peers, services::da(config), services::engine(config), provider::check(config));
        (ports, peers, da, engine, provider)
    });
    let record = runtime.block_on(services::record(config));
    findings.extend(runtime.block_on(archive::check(&config.settings, genesis.as_ref())));
    findings.extend(runtime.block_on(roster::check(config)));
    findings.extend(runtime.block_on(families::check(config)));
    findings.extend(runtime.block_on(loopback::check(config)));
    #[cfg(feature = "evm")]
    findings.extend(runtime.block_on(services::forwarding(config)));
    #[cfg(feature = "evm")]
    findings.extend(runtime.block_on(contracts::check(config, genesis.as_ref())));
    let verdict = runtime.block_on(verdict::check(config));
    // Do not wait for a name lookup that has timed out.
    runtime.shutdown_background();
    findings.extend(ports.into_iter().chain(peers).chain(record).chain(engine).chain(da));
    findings.extend(provider.into_iter().chain(verdict));
    findings.extend(genesis.as_ref().and_then(clock::genesis));
    #[cfg(feature = "evm")]
    findings.extend(genesis.iter().flat_map(|genesis| block_time::check(config, genesis)));
    Ok(findings)
}

fn open_files(limit: u64) -> Finding {
    let Split { clients, sockets, .. } = Split::of(limit);
    let (check, found) = ("open files", format!("the limit is {limit}"));
    let remedy = "raise the hard limit to 65536; a service has its own, which contrib/baton.service sets with LimitNOFILE";
    if limit < MIN_OPEN_FILES {
        Finding::failure(check, format!("{found}, too low for the store and its peers"), remedy)
    } else if limit < LOW_OPEN_FILES {
        let found = format!(
            "{found}, so all clients share {clients} connections, of which at most {sockets} are web sockets"
        );
        Finding::warning(check, found, remedy)
    } else {
        Finding::ok(check, format!("{found}, of which clients share {clients}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_that_costs_connections_is_a_warning() {
        let levels = [256, 1024, 3903, 3904, u64::MAX].map(|limit| open_files(limit).level);
        assert_eq!(levels, [Level::Failure, Level::Warning, Level::Warning, Level::Ok, Level::Ok]);
    }
}
