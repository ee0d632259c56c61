//! Logging to stderr and command output to stdout. Neither panics if the reader has closed the stream.
//!
//! A dedicated thread writes the log lines, and lines are dropped when its buffer is full. Logging therefore
//! never blocks, even if the process that reads stderr stalls. This matters on a leader. A blocked log call
//! can stop block production while the heartbeats continue, and then no follower takes over (hazard E3).

mod p2p;
mod priority;
pub mod recent;
mod targets;

use std::io::{self, Write};
use std::sync::OnceLock;

use baton_messages::sync::Mutex;
use tracing_appender::non_blocking::{ErrorCounter, NonBlockingBuilder, WorkerGuard};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::Subscriber;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::reload;

use crate::exit::ExitError;

/// Logging settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// An ev-node log level, or `tracing` filter directives.
    pub level: String,
    /// Whether to log JSON instead of text.
    pub json: bool,
    /// Additional per-module directives. May be empty.
    pub filter: String,
}

impl Default for Log {
    fn default() -> Self {
        Self { level: "info".to_owned(), json: false, filter: String::new() }
    }
}

/// Maximum number of log lines waiting to be written.
const MAX_BUFFERED_LINES: usize = 16_384;

static WRITER: Mutex<Option<WorkerGuard>> = Mutex::new(None);
static DROPPED: OnceLock<ErrorCounter> = OnceLock::new();

/// A callback that replaces the active filter.
type Reload = Box<dyn Fn(EnvFilter) -> Result<(), reload::Error> + Send + Sync>;

/// The active log filter, and the configured settings to which it can be reset.
struct Filter {
    configured: Log,
    now: Mutex<String>,
    reload: Reload,
}

static FILTER: OnceLock<Filter> = OnceLock::new();

/// Returns the number of log lines dropped because the buffer was full.
#[must_use]
pub fn dropped_lines() -> u64 {
    DROPPED.get().map_or(0, |counter| u64::try_from(counter.dropped_lines()).unwrap_or(u64::MAX))
}

/// Flushes the log, waiting at most one second. Lines logged afterwards are lost.
pub fn end() {
    drop(WRITER.lock().take());
}

/// Maps an ev-node log level to a `tracing` level.
#[must_use]
pub fn evnode_level(level: &str) -> Option<&'static str> {
    Some(match level.to_ascii_lowercase().as_str() {
        "trace" => "trace",
        "debug" => "debug",
        "info" | "" => "info",
        "warn" | "warning" => "warn",
        "error" | "fatal" | "panic" => "error",
        "disabled" | "none" | "off" => "off",
        _ => return None,
    })
}

/// Returns the filter directives for `log`. Later directives override earlier ones.
///
/// Noisy libraries get a lower verbosity than the configured level, unless `log.filter` overrides it:
///
/// - openraft reports an unreachable member forty times per second.
/// - `openraft::raft` and openraft's heartbeat tasks log errors when they outlive a clean stop. Silencing them
///   loses nothing, because Baton itself logs every other reason why Raft stops.
/// - libp2p's Kademlia warns until the node knows a peer.
/// - libp2p logs the random identity of each temporary swarm.
/// - The HTTP libraries log every message.
#[must_use]
pub(crate) fn directives(log: &Log) -> String {
    let level = evnode_level(&log.level).unwrap_or(&log.level);
    let quiet = match level {
        "info" => {
            ",openraft=error,openraft::raft=off,openraft::core::heartbeat=off,libp2p_kad=error,libp2p_swarm=warn,hyper=warn,h2=warn,tower=warn"
        }
        "warn" => ",openraft=error,openraft::raft=off,openraft::core::heartbeat=off,libp2p_kad=error",
        "debug" => ",openraft=info,hyper=info,h2=info,tower=info",
        _ => "",
    };
    let filter = if log.filter.is_empty() { String::new() } else { format!(",{}", log.filter) };
    targets::resolve(&format!("{level}{quiet}{filter}"))
}

type Logger = Box<dyn tracing::Subscriber + Send + Sync>;

/// A receiver of spans besides the log.
pub type SpanLayer = Box<dyn Layer<Logger> + Send + Sync>;

/// Parses directives. Exported spans pass at every log level, and write no log line.
fn parse(directives: &str) -> Result<EnvFilter, ParseError> {
    EnvFilter::builder().parse(format!("{directives},{}=info", baton_ports::spans::TARGET))
}

/// Starts logging to stderr, and passes spans to `layer`. Only the first call in a process has an effect.
///
/// # Errors
///
/// Returns a configuration error if the directives cannot be parsed.
pub fn start(log: &Log, layer: Option<SpanLayer>) -> Result<(), ExitError> {
    let directives = directives(log);
    let filter = parse(&directives).map_err(|error| {
        ExitError::config(format!("log.level and log.filter are not valid together: {error}"))
    })?;
    let (lines, writer) = NonBlockingBuilder::default()
        .lossy(true)
        .buffered_lines_limit(MAX_BUFFERED_LINES)
        .thread_name("log")
        .finish(io::stderr());
    let dropped = lines.error_counter();
    let destination = priority::Destination { lines, is_journal: priority::is_stderr_journal() };
    let subscriber =
        Subscriber::builder().with_env_filter(filter).with_writer(destination).log_internal_errors(false);
    let (logger, reload): (Logger, Reload) = if log.json {
        let subscriber = subscriber.json().flatten_event(true).with_filter_reloading();
        let handle = subscriber.reload_handle();
        (Box::new(subscriber.finish()), Box::new(move |filter| handle.reload(filter)))
    } else {
        use std::io::IsTerminal;
        let subscriber = subscriber.with_ansi(io::stderr().is_terminal()).with_filter_reloading();
        let handle = subscriber.reload_handle();
        (Box::new(subscriber.finish()), Box::new(move |filter| handle.reload(filter)))
    };
    let logger: Logger = Box::new(logger.with(p2p::Throttle::default()).with(recent::Recorder));
    // Setting a second global subscriber fails, and the first one stays active.
    let started = match layer {
        Some(layer) => tracing::subscriber::set_global_default(logger.with(layer)),
        None => tracing::subscriber::set_global_default(logger),
    };
    if started.is_ok() {
        *WRITER.lock() = Some(writer);
        DROPPED.get_or_init(|| dropped);
        FILTER.get_or_init(|| Filter { configured: log.clone(), now: Mutex::new(directives), reload });
    }
    Ok(())
}

/// Changes the log filter until the process exits, and returns the active directives.
///
/// `default` restores the configured filter. `None` leaves the filter unchanged.
///
/// # Errors
///
/// Returns an error if the level or directives are invalid, or logging has not been started.
pub fn change(to: Option<&str>) -> Result<String, String> {
    let filter = FILTER.get().ok_or("this process writes no log")?;
    let mut now = filter.now.lock();
    if let Some(to) = to {
        let wanted = wanted(&filter.configured, to)?;
        let parsed = parse(&wanted).map_err(|error| format!("{to:?} is not valid: {error}"))?;
        (filter.reload)(parsed).map_err(|error| error.to_string())?;
        *now = wanted;
    }
    Ok(now.clone())
}

/// Returns the directives for the level or filter that an operator requested.
fn wanted(configured: &Log, to: &str) -> Result<String, String> {
    if to == "default" {
        return Ok(directives(configured));
    }
    // Reject unknown levels, because `tracing` would treat them as module names.
    match to.split(',').find(|part| !part.contains('=') && (part.is_empty() || evnode_level(part).is_none()))
    {
        Some(part) => Err(format!(
            "{part:?} is not a level: use trace, debug, info, warn, error or off, directives like info,MODULE=LEVEL, or \
             default"
        )),
        None => Ok(directives(&Log { level: to.to_owned(), ..configured.clone() })),
    }
}

/// Writes data to stdout. A broken pipe is not an error, because the reader needs no more output.
///
/// # Errors
///
/// Returns an error if the write fails for another reason, such as a full disk.
pub fn print(text: &str) -> Result<(), ExitError> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(ExitError::other(format!("cannot write to stdout: {error}")))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Writes a line for the operator to stderr, ignoring write errors.
pub fn note(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Like [`note`], for the line that explains a failed exit. journald stores it as an error.
pub fn note_failure(text: &str) {
    let prefix = if priority::is_stderr_journal() { priority::prefix(tracing::Level::ERROR) } else { "" };
    note(&format!("{prefix}{text}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ev_node_log_levels_map_to_tracing_levels() {
        for (theirs, ours) in [("fatal", "error"), ("panic", "error"), ("disabled", "off"), ("WARN", "warn")]
        {
            assert_eq!(evnode_level(theirs), Some(ours));
        }
        assert_eq!(evnode_level("info,openraft=debug"), None);
    }

    #[test]
    fn openraft_is_less_verbose_than_the_configured_level() {
        let at = |level: &str| directives(&Log { level: level.to_owned(), ..Log::default() });
        assert!(at("info").starts_with("info,openraft=error"));
        assert!(at("warn").starts_with("warn,openraft=error"));
        assert!(at("debug").starts_with("debug,openraft=info"));
    }

    #[test]
    fn the_log_filter_changes_at_run_time_and_resets_to_the_config() {
        let configured = Log { filter: "baton::rpc=error".to_owned(), ..Log::default() };
        let debug = wanted(&configured, "debug").unwrap();
        assert!(
            debug.starts_with("debug,openraft=info") && debug.ends_with(",baton_web::rpc=error"),
            "{debug}"
        );
        assert!(
            wanted(&configured, "warn,baton_actors::consensus::raft=debug")
                .unwrap()
                .starts_with("warn,baton_actors")
        );
        assert_eq!(wanted(&configured, "default").unwrap(), directives(&configured));
        for (word, wrong) in [("verbose", "verbose"), ("", ""), ("info,", ""), ("info,loud", "loud")] {
            assert!(wanted(&configured, word).unwrap_err().starts_with(&format!("{wrong:?}")), "{word}");
        }
    }

    #[test]
    fn the_configured_filter_overrides_the_default_directives() {
        let log = Log { filter: "openraft=trace".to_owned(), ..Log::default() };
        let directives = directives(&log);
        assert!(directives.starts_with("info,") && directives.ends_with(",openraft=trace"));
        assert!(EnvFilter::builder().parse(directives).is_ok());
    }
}
