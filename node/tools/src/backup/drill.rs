//! `baton backup drill`: rehearses a restore from the archive beside a running node.
//!
//! Choose the start as a restore does -> run a full node in a scratch directory -> compare its header with the live one.
//!
//! That node has no key, DA address or peer, so it cannot sign or post, and the archive is its only source. It stores a
//! header only if its own state root equals the one in it.

#[cfg(feature = "evm")]
mod copy;

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use baton_actors::support::progress::Progress;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::amendment::Amendments;
use baton_messages::holds::ImportWatch;
use baton_messages::types::{Hash, Height};
use baton_ports::signer::files;
use baton_runtime::backup::{DRILL_MARK, failed};
use baton_runtime::config::template::template;
use baton_runtime::config::value::reachable;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::keys::layout::write;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::profile::keys::KEYS;
use baton_runtime::{amendments, app, this_thread};
use baton_web::public_status::PublicStatus;
use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use serde_with::base64::Base64;
use serde_with::{DisplayFromStr, serde_as};
use tokio::time::{Instant, sleep};

#[cfg(feature = "evm")]
pub(crate) use self::copy::copy;
use super::{archived, transfer, trial};

/// The file with the seconds that the drill has run. It also marks the directory as a drill's.
const SECONDS: &str = "drill.seconds";
const LOG: &str = "drill.log";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Age up to which an interrupted drill continues. The archive may lose objects that an older one has read.
const RESUME_WITHIN: Duration = Duration::from_secs(3_600);
/// Chain time that the archive may lack, beyond the interval of its uploads.
const MAX_LAG: Duration = Duration::from_secs(600);
/// The drill leaves this multiple of `disk.min_free` to the live node.
const ROOM_FACTOR: u64 = 8;

/// Arguments of `backup drill`.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    /// A new directory for the restored chain. It is removed afterwards.
    #[arg(value_name = "SCRATCH")]
    scratch: PathBuf,

    /// Fail after this time without a new block, or without progress in the import of a snapshot.
    #[arg(long, value_name = "D", default_value = "10m", value_parser = baton_runtime::config::value::parse_duration)]
    timeout: Duration,

    /// Take the settings and genesis files from this home of a plan. For `drill.sh`.
    #[arg(long, value_name = "DIR", hide = true)]
    planned: Option<PathBuf>,

    /// Only make the home of a restore from this archive, and remove it. For `drill.sh`.
    #[arg(long, value_name = "URL", hide = true, requires = "planned")]
    restore: Option<String>,

    #[command(flatten)]
    node: NodeArgs,
}

/// The fields of a header that commit to the chain and the state before it.
#[serde_as]
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Header {
    #[serde_as(as = "DisplayFromStr")]
    height: u64,
    #[serde_as(as = "DisplayFromStr")]
    time: u64,
    #[serde_as(as = "Base64")]
    last_header_hash: Vec<u8>,
    data_hash: String,
    #[serde_as(as = "Base64")]
    app_hash: Vec<u8>,
    #[serde_as(as = "Base64")]
    proposer_address: Vec<u8>,
}

/// Runs a drill. `home` is the `--home` flag before the subcommand.
///
/// # Errors
///
/// Returns an error with exit code 70 if the archive does not give the live chain.
pub(super) fn run(args: DrillArgs, home: Option<PathBuf>) -> Result<(), ExitError> {
    if let Some((url, planned)) = args.restore.as_ref().zip(args.planned.as_ref()) {
        return trial::restore(url, planned, &args.scratch, &args.node.flags);
    }
    let live = StoppedNode::of(&NodeArgs { home: args.node.home.clone().or(home), flags: Flags::default() })?;
    check_engine(&live.settings, &args.node.flags)?;
    let rpc = reachable(&live.settings.value(table::RPC_ADDRESS));
    let source = match &args.planned {
        Some(home) => StoppedNode::of(&NodeArgs { home: Some(home.clone()), flags: Flags::default() })?,
        None => live,
    };
    let (flags, scratch) = (isolated(&source.settings, &args.node.flags)?, &args.scratch);
    if !scratch.join(SECONDS).exists() && !transfer::names(scratch)?.is_empty() {
        return Err(ExitError::usage(format!("{} is not empty: name a new directory", scratch.display())));
    }
    files::create_directory(scratch).map_err(ExitError::other)?;
    let lock = File::open(scratch).map_err(failed("open", scratch))?;
    lock.try_lock()
        .map_err(|_| ExitError::retry_later(format!("another drill uses {}", scratch.display())))?;
    let verdict = this_thread()?.block_on(rehearse(&args, &source, &rpc, flags));
    transfer::remove(&scratch.join("home"))?;
    print(&verdict?)?;
    transfer::remove(scratch)
}

/// Refuses to drive the external engine of the `live` node.
fn check_engine(live: &Settings, given: &Flags) -> Result<(), ExitError> {
    let own: &[_] = match live.value(table::ENGINE_KIND).as_str() {
        "engine-api" => &[table::EVM_ETH_URL, table::EVM_ENGINE_URL],
        _ => &[table::ENGINE_OPTIONS],
    };
    for (key, used) in own.iter().filter_map(|key| Some((key, live.non_empty(*key)?))) {
        if given.0.get(key.name).is_none_or(|value| *value == used && used.contains("://")) {
            return Err(ExitError::usage(format!("a drill needs an empty engine of its own: set --{key}")));
        }
    }
    Ok(())
}

/// Returns the settings of a drill's node.
fn isolated(live: &Settings, given: &Flags) -> Result<Flags, ExitError> {
    check_engine(live, given)?;
    let flags = keyless(live, given);
    if flags.0.contains_key(table::ARCHIVE_URL.name) {
        Ok(flags)
    } else {
        Err(ExitError::config("a drill needs archive.url; for a backup, use `baton backup verify`"))
    }
}

/// Returns the settings of a full node that shares only the archive with the `live` node.
fn keyless(live: &Settings, given: &Flags) -> Flags {
    let is_kept = |name: &str| {
        let is_shared = KEYS.iter().any(|key| key.name == name) && !name.starts_with("signer.");
        is_shared
            || name.starts_with("archive.")
            || [table::SNAPSHOT_JOIN_BLOCKS.name, table::NODE_WRONG_ROOTS.name].contains(&name)
    };
    let kept = live.iter().filter(|one| one.is_set() && is_kept(one.key.name));
    let mut flags = Flags(kept.map(|one| (one.key.name, one.value.to_string())).collect());
    let room = live.value(table::DISK_MIN_FREE).saturating_mul(ROOM_FACTOR);
    flags.0.insert(table::DISK_MIN_FREE.name, room.to_string());
    flags.0.extend(given.0.clone());
    flags.0.retain(|name, _| table::RESTORE.iter().all(|(reset, _)| reset != name));
    for key in [table::DA_ADDRESS, table::P2P_LISTEN_ADDRESS, table::KV_LISTEN, table::ETH_ADDRESS] {
        flags.0.insert(key.name, String::new());
    }
    flags.0.insert(table::NODE_AGGREGATOR.name, "false".to_owned());
    flags
}

/// Restores with the files of `source`, and compares the result with the node at `rpc`.
async fn rehearse(
    args: &DrillArgs,
    source: &StoppedNode,
    rpc: &str,
    mut flags: Flags,
) -> Result<String, ExitError> {
    let watch = Stopwatch::resume(&args.scratch)?;
    let given = Settings::gather(None, &flags, &Env::default())?;
    let (archive, head, mut profile) = archived::connect(&given).await?;
    if let Some(lost) = head.lost() {
        note(&loss_warning(lost));
    }
    let newest = header(rpc, 0).await?;
    check_branch(&source.settings, rpc, newest.height).await?;
    let mut expected = header(rpc, head.last.0.min(newest.height)).await?;
    let lag = Duration::from_nanos(newest.time.saturating_sub(expected.time));
    let interval = given.value(table::ARCHIVE_INTERVAL).max(given.value(table::ARCHIVE_IDLE_INTERVAL));
    if lag > MAX_LAG + interval && newest.height > expected.height + 1 {
        return Err(ExitError::integrity(format!(
            "the archive ends at block {}, and the chain at {}: see `baton cluster status`",
            head.last, newest.height
        )));
    }
    let head = archived::distrust(head, &mut profile, source.genesis()?)?;
    let planned = args.planned.as_ref().map(|home| home.join("config"));
    let amendments = archived::restored_amendments(planned.as_deref(), &archive, &profile).await?;
    let (mut last, is_own) = (head.last, |key: Hash| newest.proposer_address == key.0);
    // The comparison with the live header detects a replaced snapshot, so a drill needs no pin.
    let (first, _) = archived::choose_start(&archive, head, &profile, &given, &mut flags, is_own).await?;
    if first <= profile.genesis.initial_height {
        flags.0.insert(table::SNAPSHOT_JOIN_BLOCKS.name, "0".to_owned());
    }
    note(&format!("executing the archive's blocks {first} to {last}"));
    let mut node = ScratchNode::start(&args.scratch, Files::Of(source, &amendments), flags)?;
    node.reach(last, &watch, args.timeout).await?;
    if find_header(&node.rpc, expected.height).await?.is_none() {
        // The archive has got a later snapshot meanwhile, and the node has skipped that block with it.
        last = archive.head().await.map_err(baton_runtime::archive::failed)?.last;
        expected = header(rpc, last.0.min(header(rpc, 0).await?.height)).await?;
        node.reach(last, &watch, args.timeout).await?;
    }
    let (height, root) = (expected.height, hex::encode(&expected.app_hash));
    if header(&node.rpc, height).await? != expected {
        return Err(ExitError::integrity(format!("the archive's block {height} is not the live chain's")));
    }
    Ok(format!(
        "restored the chain up to block {last} in {} s; the state root after block {} is the live chain's: {root:.64}\n",
        watch.save()?,
        height.saturating_sub(1)
    ))
}

/// Refuses a `node.trusted_block` that is not in the live chain, unless the node has pruned its child.
async fn check_branch(settings: &Settings, rpc: &str, tip: u64) -> Result<(), ExitError> {
    let Some((Height(height), hash)) = settings.trusted_block()? else { return Ok(()) };
    if height > tip
        || find_header(rpc, height + 1).await?.is_some_and(|child| child.last_header_hash != hash.0)
    {
        return Err(ExitError::config(format!(
            "node.trusted_block {height}:{hash} is not in the live chain: correct it"
        )));
    }
    Ok(())
}

fn loss_warning((from, to): (Height, Height)) -> String {
    format!(
        "warning: the archive has lost blocks from {from} to {to}, so the drill covers only later ones: run `baton backup verify`"
    )
}

/// Returns the JSON of a reply, whatever its status. The callers require fields that only a node sends.
async fn request(rpc: &str, path: &str, body: Option<Value>) -> reqwest::Result<Value> {
    let client = baton_ports::http::trusting(baton_ports::http::Proxy::Never, vec![]).build()?;
    let url = format!("http://{rpc}/{path}");
    let request = body.map_or_else(|| client.get(&url), |body| client.post(&url).json(&body));
    request.timeout(REQUEST_TIMEOUT).send().await?.json().await
}

/// Returns a node's `/status`.
pub(crate) async fn status(rpc: &str) -> Result<PublicStatus, ExitError> {
    let reply = request(rpc, "status", None).await.map_err(ExitError::retry_later)?;
    PublicStatus::read(&reply).map_err(|error| {
        ExitError::retry_later(format!("the reply of {rpc} is not a node's status: {error}"))
    })
}

/// Returns a node's header at `height`, or its newest for zero.
async fn header(rpc: &str, height: u64) -> Result<Header, ExitError> {
    find_header(rpc, height).await?.ok_or_else(|| {
        ExitError::retry_later(format!("cannot read a block from the node at {rpc}: it lacks block {height}"))
    })
}

/// Like [`header`], but returns `None` if the node itself reports that it lacks the block.
async fn find_header(rpc: &str, height: u64) -> Result<Option<Header>, ExitError> {
    let unreadable = |cause: String| {
        ExitError::retry_later(format!("cannot read a block from the node at {rpc}: {cause}"))
    };
    let body = json!({ "height": height.to_string() });
    let reply = request(rpc, "evnode.v1.StoreService/GetBlock", Some(body)).await;
    let reply = reply.map_err(|error| unreadable(error.to_string()))?;
    // As in ev-node, a missing block has this code.
    if reply["code"] == "internal" {
        return Ok(None);
    }
    let header = Header::deserialize(&reply["block"]["header"]["header"]);
    header.map(Some).map_err(|_| unreadable("the reply has no header".to_owned()))
}

/// The running time of a drill, across interruptions.
struct Stopwatch {
    path: PathBuf,
    earlier_seconds: u64,
    began: Instant,
}

impl Stopwatch {
    /// Continues a recent drill, or removes the remains of an older one.
    fn resume(scratch: &Path) -> Result<Self, ExitError> {
        let (path, home) = (scratch.join(SECONDS), scratch.join("home"));
        let age = path.metadata().and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        let saved = fs::read_to_string(&path).ok().and_then(|text| text.parse::<u64>().ok());
        let saved =
            saved.filter(|_| home.join(DRILL_MARK).exists() && age.is_some_and(|age| age < RESUME_WITHIN));
        match saved {
            Some(seconds) => note(&format!("continuing a drill that has run for {seconds} s")),
            None => transfer::remove(&home)?,
        }
        let watch = Self { path, earlier_seconds: saved.unwrap_or(0), began: Instant::now() };
        watch.save().map(|_| watch)
    }

    fn save(&self) -> Result<u64, ExitError> {
        let seconds = self.earlier_seconds + self.began.elapsed().as_secs();
        fs::write(&self.path, seconds.to_string()).map_err(failed("write", &self.path))?;
        Ok(seconds)
    }
}

/// The source of a scratch node's genesis files.
enum Files<'a> {
    Of(&'a StoppedNode, &'a Amendments),
    /// The profile with this hash, from the node's archive or peers.
    #[cfg_attr(not(feature = "evm"), allow(dead_code, reason = "only a sandbox uses it"))]
    Profile(Hash),
}

/// The process that restores the chain. It ends with this one.
struct ScratchNode {
    child: Child,
    rpc: String,
    log: PathBuf,
}

impl ScratchNode {
    fn start(scratch: &Path, files: Files<'_>, mut flags: Flags) -> Result<Self, ExitError> {
        let (home, log) = (Home::new(scratch.join("home")), scratch.join(LOG));
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|port| port.local_addr());
        let rpc = port.map_err(ExitError::other)?.to_string();
        flags.0.insert(table::RPC_ADDRESS.name, rpc.clone());
        let secret = flags.0.remove(table::ARCHIVE_SECRET_ACCESS_KEY.name).unwrap_or_default();
        let settings = Settings::gather(None, &flags, &Env::default())?;
        let mut init = vec!["init".to_owned()];
        match files {
            Files::Of(live, amendments) => {
                write(&home.config(), template(&settings).as_bytes())?;
                write(&home.amendments(), &amendments::encode(amendments))?;
                let engine = app::find(&settings.value(table::ENGINE_KIND)).and_then(app::App::chain_file);
                let engine =
                    engine.map(|file| (file.path(&live.files, &live.settings), file.path(&home, &settings)));
                for (from, to) in engine.into_iter().chain([(live.files.genesis(), home.genesis())]) {
                    fs::copy(&from, to).map_err(failed("copy", &from))?;
                }
            }
            Files::Profile(hash) => {
                init.push(format!("--profile-hash={hash}"));
                init.extend(flags.0.iter().map(|(name, value)| format!("--{name}={value}")));
            }
        }
        let spawn = |words: &[String]| {
            let (mut command, output) = (Command::new(std::env::current_exe()?), File::create(&log)?);
            // The variables may name the live node's store, DA node or key.
            for name in Env::of_process().0.keys() {
                command.env_remove(name);
            }
            command.env(settings.setting(table::ARCHIVE_SECRET_ACCESS_KEY).key.env(), &secret);
            command.env("BATON_DIE_WITH_PARENT", std::process::id().to_string());
            command.args(words).arg("--home").arg(home.root());
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).spawn()
        };
        if !home.root().join(DRILL_MARK).exists() {
            if !spawn(&init).and_then(|mut init| init.wait()).map_err(ExitError::other)?.success() {
                return Err(ExitError::config(failure("cannot make the scratch home", &log)));
            }
            // With the mark, the node acts as a restored sequencer, which takes no snapshot from a peer.
            if settings.archive_url().is_some() {
                write(&home.root().join(DRILL_MARK), b"")?;
            }
        }
        Ok(Self { child: spawn(&["start".to_owned()]).map_err(ExitError::other)?, rpc, log })
    }

    async fn reach(&mut self, goal: Height, watch: &Stopwatch, patience: Duration) -> Result<(), ExitError> {
        let (mut executed, mut advanced, mut reported) = (0, Instant::now(), Instant::now());
        let mut progress = Progress::begin(Height(0));
        let mut imports = ImportWatch::default();
        while executed < goal.0 {
            sleep(POLL_INTERVAL).await;
            watch.save()?;
            let status = status(&self.rpc).await.unwrap_or_default();
            if let Some(now) = status.follow.and_then(|follow| follow.executed).filter(|now| *now > executed)
            {
                (executed, advanced) = (now, Instant::now());
            }
            let import = status.retention.and_then(|retention| retention.import);
            if import.is_some_and(|import| imports.has_advanced(&import)) {
                advanced = Instant::now();
            }
            if advanced.elapsed() > patience || !matches!(self.child.try_wait(), Ok(None)) {
                return Err(ExitError::integrity(failure(
                    &format!("the restore stops at block {executed} of {goal}"),
                    &self.log,
                )));
            }
            if reported.elapsed() > REPORT_INTERVAL {
                let left = progress.seconds_left(Height(executed), goal.0.saturating_sub(executed));
                let left = left.map(|seconds| format!(", about {seconds} s left")).unwrap_or_default();
                match import {
                    Some(import) => note(&import.to_string()),
                    None => note(&format!("executed block {executed} of {goal}{left}")),
                }
                // Only the last interval counts, because a snapshot skips blocks.
                progress = Progress::begin(Height(executed));
                reported = Instant::now();
            }
        }
        Ok(())
    }
}

impl Drop for ScratchNode {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn failure(what: &str, log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    format!("{what}; {} ends with: {}", log.display(), text.lines().next_back().unwrap_or_default())
}

#[cfg(test)]
mod gateway_tests;

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(text: &'static str) -> Flags {
        Flags(
            text.split(' ')
                .filter_map(|it| it.split_once('='))
                .map(|(key, value)| (key, value.to_owned()))
                .collect(),
        )
    }

    fn settings(flags: &Flags) -> Settings {
        Settings::gather(None, flags, &Env::default()).unwrap()
    }

    #[test]
    fn no_setting_lets_a_drill_sign_post_or_share_a_store() {
        let given = flags("archive.url=/a node.aggregator=true da.address=http://da db_path=/live");
        let drill = settings(&isolated(&settings(&given), &given).unwrap());
        assert!(!drill.value(table::NODE_AGGREGATOR) && !drill.setting(table::DB_PATH).is_set());
        assert_eq!([table::DA_ADDRESS, table::P2P_LISTEN_ADDRESS].map(|key| drill.value(key)), ["", ""]);
    }

    #[test]
    fn a_drill_names_the_lost_blocks() {
        assert!(loss_warning((Height(8), Height(15))).contains("lost blocks from 8 to 15"));
    }

    #[test]
    fn a_drill_never_drives_the_live_engine() {
        let live = settings(&flags("archive.url=/a engine.kind=grpc engine.options=http://a:1"));
        let given = ["", "engine.options=http://a:1", "engine.options=http://a:2"];
        assert_eq!(given.map(|text| isolated(&live, &flags(text)).is_ok()), [false, false, true]);
    }
}
