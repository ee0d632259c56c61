//! The server side of the admin socket, which is created in the node's home with owner-only permissions.

use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::control::{Options, Principal};
use baton_messages::status::GetNodeStatus;
use futures::future::BoxFuture;
use prometheus_client::metrics::counter::Counter;
use rustix::fs::{Mode, OFlags};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::admin::answer::AdminService;
use crate::admin::call::Call;
use crate::admin::protocol::{Answer, Command, Kind, MAX_LINE_BYTES, Refusal, Request, Response, VERSION};
use crate::admin::queue::MAX_TXS_LINE_BYTES;
use crate::admin::{diagnostics, plain, restoring};

/// Maximum length of a Unix socket path, slightly below the operating system's limit.
const MAX_PATH_BYTES: usize = 100;

/// Configuration of the admin socket.
#[derive(Clone, Debug)]
pub struct Config {
    /// The socket's path.
    pub path: PathBuf,
    /// The user IDs that may send commands.
    pub users: Vec<u32>,
    /// Maximum number of concurrent connections.
    pub connections: usize,
    /// Timeout for reading a request or writing a response.
    pub line_within: Duration,
}

impl Config {
    /// Returns the default configuration, which authorises this process's user and root.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        let users = vec![rustix::process::geteuid().as_raw(), 0];
        Self { path, users, connections: 16, line_within: Duration::from_secs(10) }
    }
}

baton_ports::metrics! {
    /// Metrics of the admin socket.
    pub struct Metrics {
        prefix "admin" {
            /// Counts only the commands that change state.
            pub done: Counter => "commands", "Operator commands carried out";
            /// Counts both rejected and failed commands.
            pub refused: Counter => "refused", "Operator commands refused";
            /// A forced stop is also counted by the other members.
            pub forced: Counter => "forced", "Commands with force, on the admin socket or the control API";
            pub turned_away: Counter => "turned_away",
                "Refused connections to the admin socket: another user, or too many connections";
        }
    }
}

/// An error creating the admin socket.
#[derive(Debug, thiserror::Error)]
#[error("cannot create the admin socket {}: {source}", path.display())]
pub struct BindError {
    pub path: PathBuf,
    /// The underlying I/O error.
    pub source: io::Error,
}

/// A function that carries out commands.
pub type Handler = Arc<dyn Fn(Command) -> BoxFuture<'static, Answer> + Send + Sync>;

/// The receiver of a socket's commands.
#[derive(Clone)]
enum Service {
    Member(Arc<AdminService>),
    Restoring(Recipient<GetNodeStatus>),
    Sandbox(Handler),
}

impl Service {
    async fn answer(&self, call: Call) -> Answer {
        match self {
            Self::Member(desk) => desk.answer(call).await,
            Self::Restoring(_) if call.command == Command::Diagnostics => {
                diagnostics::report().await.map_or_else(Answer::Refused, Answer::Diagnostics)
            }
            Self::Restoring(board) => Answer::Refused(restoring::refusal(board).await),
            Self::Sandbox(handler) => handler(call.command).await,
        }
    }
}

/// A bound admin socket that is not serving requests yet.
#[derive(Debug)]
pub struct Admin {
    config: Config,
    listener: UnixListener,
    metrics: Metrics,
}

impl Admin {
    /// Binds the socket, replacing a stale socket left by an earlier process.
    ///
    /// The caller must open the store first. The store's lock guarantees that no other node is using this
    /// home, so an existing socket is always stale.
    ///
    /// # Errors
    ///
    /// Returns an error if binding fails, or if the path exists and is not a socket.
    pub fn bind(config: Config, metrics: Metrics) -> Result<Self, BindError> {
        let listener =
            bind(&config.path).map_err(|source| BindError { path: config.path.clone(), source })?;
        Ok(Self { config, listener, metrics })
    }

    /// Serves requests until `closed` completes, then removes the socket file.
    pub async fn serve(self, desk: impl Into<Arc<AdminService>>, closed: impl Future<Output = ()>) {
        self.accept(Service::Member(desk.into()), closed).await;
    }

    /// Like [`Self::serve`], for a restored sequencer that is catching up. Every reply is a refusal with its progress.
    pub async fn serve_progress(self, board: Recipient<GetNodeStatus>, closed: impl Future<Output = ()>) {
        self.accept(Service::Restoring(board), closed).await;
    }

    /// Like [`Self::serve`], for a sandbox, which has no actors.
    pub async fn serve_sandbox(self, handler: Handler, closed: impl Future<Output = ()>) {
        self.accept(Service::Sandbox(handler), closed).await;
    }

    async fn accept(self, service: Service, closed: impl Future<Output = ()>) {
        let (config, metrics) = (Arc::new(self.config), self.metrics);
        let slots = Arc::new(Semaphore::new(config.connections));
        tokio::pin!(closed);
        loop {
            let accepted = tokio::select! {
                biased;
                () = &mut closed => break,
                accepted = self.listener.accept() => accepted,
            };
            let stream = match accepted {
                Ok((stream, _)) => stream,
                Err(error) => {
                    // The likely cause is a temporary shortage of file descriptors.
                    warn!(%error, "cannot accept connections to the admin socket");
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let Ok(slot) = slots.clone().try_acquire_owned() else {
                metrics.turned_away.inc();
                let busy =
                    Answer::Refused(Refusal::new(Kind::Busy, "too many connections to the admin socket"));
                tokio::spawn(reply_and_close(stream, busy));
                continue;
            };
            let (service, config, metrics) = (service.clone(), config.clone(), metrics.clone());
            tokio::spawn(async move {
                if let Err(error) = handle_connection(stream, &service, &config, &metrics).await {
                    debug!(%error, "a connection to the admin socket ended");
                }
                drop(slot);
            });
        }
        let _gone = fs::remove_file(&config.path);
    }
}

/// Authorises the client, then serves its requests one at a time.
async fn handle_connection(
    stream: UnixStream,
    service: &Service,
    config: &Config,
    metrics: &Metrics,
) -> io::Result<()> {
    let credentials = stream.peer_cred()?;
    let uid = credentials.uid();
    let principal = Principal::Local { uid, pid: credentials.pid() };
    if !config.users.contains(&uid) {
        metrics.turned_away.inc();
        let why = format!("user {uid} is not allowed to control this node");
        if let Service::Member(desk) = service {
            desk.turned_away(principal, &why).await;
        }
        reply_and_close(stream, Answer::Refused(Refusal::new(Kind::Forbidden, why))).await;
        return Ok(());
    }
    let (reading, mut writing) = stream.into_split();
    let mut reading = BufReader::new(reading);
    loop {
        let line = match timeout(config.line_within, read_line(&mut reading)).await {
            Ok(Ok(Some(line))) => line,
            // The client disconnected or timed out. A slow client has to reconnect.
            Ok(Ok(None)) | Err(_) => return Ok(()),
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                metrics.refused.inc();
                let answer = Answer::Refused(Refusal::new(Kind::BadRequest, error));
                return write(&mut writing, answer, config.line_within).await;
            }
            Ok(Err(error)) => return Err(error),
        };
        let (form, command, options) = match parse(&line) {
            Ok(request) => request,
            Err(refusal) => {
                metrics.refused.inc();
                write(&mut writing, Answer::Refused(refusal), config.line_within).await?;
                continue;
            }
        };
        let is_mutating = command.is_mutating();
        let answer = service.answer(Call { command, options, principal: principal.clone(), via: None }).await;
        match &answer {
            Answer::Refused(_) => metrics.refused.inc(),
            Answer::LogLevel { .. } => 0,
            _ => metrics.done.inc_by(u64::from(is_mutating)),
        };
        let stops = answer == Answer::Stopping;
        let written = match form {
            Form::Versioned => write(&mut writing, answer, config.line_within).await,
            Form::Plain => {
                write_line(&mut writing, serde_json::to_vec(&plain::reply(&answer))?, config.line_within)
                    .await
            }
        };
        if stops && let Service::Member(desk) = service {
            desk.links.stop.notify_one();
            // Keep the connection open until the process exits, so that the client can detect the exit.
            std::future::pending::<()>().await;
        }
        written?;
    }
}

/// The JSON form of a request, and so of its response.
#[derive(Clone, Copy, Debug)]
enum Form {
    Versioned,
    Plain,
}

/// Parses a request line.
fn parse(line: &[u8]) -> Result<(Form, Command, Options), Refusal> {
    let value: Value = serde_json::from_slice(line).map_err(Refusal::invalid)?;
    // The version comes first, because other versions may have different commands.
    match value.get("v").and_then(Value::as_u64) {
        Some(version) if version == u64::from(VERSION) => {
            let Request { command, options, .. } = serde_json::from_value(value).map_err(Refusal::invalid)?;
            Ok((Form::Versioned, command, options))
        }
        Some(version) => Err(Refusal::new(
            Kind::BadRequest,
            format!("version {version} of the admin protocol is not supported, this node uses {VERSION}"),
        )),
        None => match plain::parse(value) {
            Some(command) => Ok((Form::Plain, command.map_err(Refusal::invalid)?, Options::default())),
            None => Err(Refusal::new(Kind::BadRequest, "the request has no protocol version \"v\"")),
        },
    }
}

/// Reads one line and strips the newline. Returns `None` at the end of the stream.
///
/// A line has at most `MAX_LINE_BYTES` bytes, except for an import or an amendment, which can be larger.
async fn read_line(from: &mut (impl AsyncBufReadExt + Unpin)) -> io::Result<Option<Vec<u8>>> {
    let (mut line, mut limit) = (vec![], MAX_LINE_BYTES);
    let mut read = from.take(limit as u64 + 1).read_until(b'\n', &mut line).await?;
    if read > limit
        && line.last() != Some(&b'\n')
        && ["\"queue_import\"", "\"amend\""]
            .iter()
            .any(|name| memchr::memmem::find(&line, name.as_bytes()).is_some())
    {
        limit = MAX_TXS_LINE_BYTES;
        read += from.take((limit + 1 - read) as u64).read_until(b'\n', &mut line).await?;
    }
    match line.last() {
        None => Ok(None),
        Some(b'\n') => {
            line.pop();
            Ok(Some(line))
        }
        Some(_) if read > limit => {
            let message = format!("the request is longer than {limit} bytes");
            Err(io::Error::new(io::ErrorKind::InvalidData, message))
        }
        Some(_) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the request is incomplete: it does not end with a line feed",
        )),
    }
}

async fn write(to: &mut (impl AsyncWriteExt + Unpin), answer: Answer, within: Duration) -> io::Result<()> {
    write_line(to, serde_json::to_vec(&Response { v: VERSION, answer })?, within).await
}

async fn write_line(
    to: &mut (impl AsyncWriteExt + Unpin),
    mut line: Vec<u8>,
    within: Duration,
) -> io::Result<()> {
    line.push(b'\n');
    timeout(within, to.write_all(&line)).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn reply_and_close(mut stream: UnixStream, answer: Answer) {
    let _ignored = write(&mut stream, answer, Duration::from_secs(1)).await;
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    match fs::symlink_metadata(path) {
        Ok(there) if there.file_type().is_socket() => fs::remove_file(path)?,
        Ok(_) => {
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the file exists and is not a socket"));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let short = ShortPath::to(path)?;
    let listener = UnixListener::bind(short.path())?;
    // A client could connect before the permissions are set. That is harmless, because it must still pass the
    // user ID check.
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// A socket path that fits the operating system's length limit.
///
/// If the original path is too long, its directory is opened, and the path is replaced with
/// `/proc/self/fd/<descriptor>/<file name>`.
#[derive(Debug)]
pub(super) struct ShortPath {
    path: PathBuf,
    _directory: Option<OwnedFd>,
}

impl ShortPath {
    pub(super) fn to(path: &Path) -> io::Result<Self> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        if path.as_os_str().len() <= MAX_PATH_BYTES {
            return Ok(Self { path: path.to_path_buf(), _directory: None });
        }
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(parent, flags, Mode::empty())?;
        let path = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name);
        Ok(Self { path, _directory: Some(directory) })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}
