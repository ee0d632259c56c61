//! `baton bundle`: `collect from each node -> remove secrets -> timeline and summary -> one tar file`.
//!
//! It only reads, and needs neither a leader nor a running node. A part that is missing is named in the summary.

mod collect;
mod home;
mod node;
mod problems;
mod summary;
mod tar;
mod timeline;

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_base::secrets::Secrets;
use baton_runtime::config::Settings;
use baton_runtime::diagnostics;
use baton_runtime::place::{self, NodeArgs};
use clap::Args;

use self::node::{Collection, Node};
use crate::cli::remote::RemoteArgs;
use crate::cli::running::RunningNodeArgs;

/// Maximum number of `--rpc` and of `--log` flags.
const MAX_REPEATS: usize = 32;

#[derive(Clone, Debug, Args)]
pub(crate) struct BundleArgs {
    /// The file to create, or - for stdout [default: baton-bundle-TIME.tar].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Also collect from the RPC port of these nodes, such as full nodes.
    #[arg(long = "rpc", value_name = "URL[,URL…]", value_delimiter = ',', value_parser = collect::parse_rpc)]
    rpc_urls: Vec<String>,

    /// Add the end of a log, such as that of a node that has exited. May be repeated.
    #[arg(long = "log", value_name = "FILE")]
    log_files: Vec<PathBuf>,

    #[command(flatten)]
    node: NodeArgs,

    #[command(flatten)]
    remote: RemoteArgs,
}

pub(super) async fn run(mut args: BundleArgs, before: Option<PathBuf>) -> Result<(), ExitError> {
    args.node.home = args.node.home.or(before);
    if args.rpc_urls.len().max(args.log_files.len()) > MAX_REPEATS {
        return Err(ExitError::usage(format!("--rpc and --log each take at most {MAX_REPEATS} values")));
    }
    let time = timeline::format(now());
    let name = format!("baton-bundle-{}Z", time[..19].replace([':', '-'], ""));
    let path = args.output.clone().unwrap_or_else(|| format!("{name}.tar").into());
    let (collection, secrets) = gather(&args).await?;
    let (summary, files) = files(now(), &collection, &secrets);
    let archive = tar::pack(&name, now() / 1_000_000_000, &files);
    if path == Path::new("-") {
        print(&archive)?;
    } else {
        write(&path, &archive)?;
        print(&summary)?;
        note(&format!("wrote {} ({} KiB)", path.display(), archive.len() / 1024));
    }
    if collection.nodes.is_empty() {
        return Err(ExitError::retry_later(
            "no node answered: run `baton bundle --home DIR` on a node's machine",
        ));
    }
    Ok(())
}

async fn gather(args: &BundleArgs) -> Result<(Collection, Secrets), ExitError> {
    let running = RunningNodeArgs::at(args.node.home.clone(), args.remote.clone());
    let remote = running.client()?;
    let home = match remote {
        Some(_) => None,
        None => home::Stored::open(&place::home(args.node.home.as_deref())?, &args.node.flags),
    };
    if remote.is_none() && home.is_none() && (args.rpc_urls.is_empty() || args.node.home.is_some()) {
        return Err(ExitError::usage("found no readable home: give --home, --remote or --rpc, or use sudo"));
    }
    let secrets = match &home {
        Some(home) => diagnostics::secrets(&home.settings, Some(&home.root)),
        None => diagnostics::secrets(&Settings::defaults(), None),
    };
    let logs = args.log_files.iter().map(|path| home::log(path, &secrets)).collect::<Result<Vec<_>, _>>()?;
    let control_urls = remote.map(|remote| remote.urls().to_vec()).unwrap_or_default();
    let collector = collect::Collector::new(&secrets)?;
    let mut collection = collector.all(home.as_ref(), &running, &control_urls, &args.rpc_urls).await;
    collection.logs = logs;
    Ok((collection, secrets))
}

/// Returns the summary, and all files with their paths. The most useful come first, as the size limit drops the last.
fn files(now: u64, collection: &Collection, secrets: &Secrets) -> (String, Vec<(String, String)>) {
    let entries = timeline::merge(collection);
    let summary = timeline::printable(&secrets.remove_from(&summary::text(now, collection, &entries)));
    let timeline: String = entries.iter().map(|entry| format!("{entry}\n")).collect();
    let mut files = vec![("summary.txt".to_owned(), summary.clone()), ("timeline.txt".to_owned(), timeline)];
    // The number keeps nodes of one name apart.
    let path = |index: usize, name: &str| format!("{}-{}", index + 1, tar::safe_name(name));
    for (index, log) in collection.logs.iter().enumerate() {
        files.push((format!("logs/{}", path(index, &log.name)), log.text.clone()));
    }
    for (index, Node { name, files: parts, .. }) in collection.nodes.iter().enumerate() {
        files.extend(
            parts.iter().map(|(file, text)| (format!("nodes/{}/{file}", path(index, name)), text.clone())),
        );
    }
    (summary, files)
}

fn write(path: &Path, archive: &str) -> Result<(), ExitError> {
    let failed =
        |error: std::io::Error| format!("cannot write {}: {error}; choose another --output", path.display());
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = file.map_err(|error| ExitError::usage(failed(error)))?;
    file.write_all(archive.as_bytes()).map_err(|error| {
        // The disk may be full, and half an archive is of no use.
        let _ = std::fs::remove_file(path);
        ExitError::other(failed(error))
    })
}

/// Returns this machine's time, in nanoseconds since the Unix epoch.
#[allow(clippy::disallowed_methods, reason = "the command line is no part of the simulation")]
fn now() -> u64 {
    timeline::nanoseconds(SystemTime::now())
}
