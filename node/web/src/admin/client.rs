//! The admin socket's client, used by the CLI.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_messages::control::Options;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::admin::protocol::{Answer, Command, MAX_LINE_BYTES, Request, Response, VERSION};
use crate::admin::queue::MAX_TXS_LINE_BYTES;
use crate::admin::socket::ShortPath;
use crate::admin::{key_proof, plain};

/// Default response timeout. It exceeds all of the node's internal timeouts.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);
/// Response timeout for read-only commands, which return immediately unless the node is frozen.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum response size in bytes. It is larger than the request limit, because a status can list every
/// member with all its reasons for being ineligible.
const MAX_RESPONSE_BYTES: u64 = 16 * MAX_LINE_BYTES as u64;

/// A failure to get a response from the node.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No node is listening on the socket.
    #[error(
        "no running node found at home {}: cannot connect to {} ({source}); start the node or the sandbox, or set --home to its home \
         (in a devnet: DIRECTORY/node1); for a plan's cluster, load an operator's file `env`; a full or light node has no admin socket, see /status on its RPC port",
        home.display(), path.display()
    )]
    NotRunning {
        home: PathBuf,
        /// The socket's path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The current user has no permission to access the socket.
    #[error("only the node's user and root may use {}: run this command as that user, with sudo -u", path.display())]
    Forbidden {
        /// The socket's path.
        path: PathBuf,
    },
    /// The connection failed. The node may have executed the command.
    #[error(
        "the node did not reply ({0}), but may have carried out the command: check `baton cluster status`"
    )]
    Broken(io::Error),
    /// The node did not respond in time.
    #[error("no reply within {0:?}, but the node may carry out the command: check `baton cluster status`")]
    TimedOut(Duration),
    /// The node uses a different protocol version.
    #[error(
        "the node uses version {0} of the admin protocol, this program {VERSION}: use the same version of baton as the node"
    )]
    OtherVersion(u32),
}

/// Sends a command to a running node and returns its response.
///
/// # Errors
///
/// Returns an error if the node is unreachable, does not respond in time, or uses a different protocol
/// version.
pub async fn ask(home: &Path, path: &Path, command: Command, options: Options) -> Result<Answer, Error> {
    let short = ShortPath::to(path).map_err(|error| unreachable(home, path, error))?;
    let stream = UnixStream::connect(short.path()).await.map_err(|error| unreachable(home, path, error))?;
    let within = reply_timeout(&command);
    match timeout(within, exchange(stream, command, options)).await {
        Ok(Ok(response)) if response.v == VERSION => Ok(response.answer),
        Ok(Ok(response)) => Err(Error::OtherVersion(response.v)),
        Ok(Err(error)) => Err(Error::Broken(error)),
        Err(_) => Err(Error::TimedOut(within)),
    }
}

/// Returns how long a client waits for the response to a command.
#[must_use]
pub const fn reply_timeout(command: &Command) -> Duration {
    match command {
        Command::Status
        | Command::Settings
        | Command::Keys
        | Command::CanStop
        | Command::Retention
        | Command::Diagnostics => QUERY_TIMEOUT,
        Command::Roster { statements, .. } if statements.is_empty() => QUERY_TIMEOUT,
        Command::ProveKey { .. } => key_proof::SIGN_WITHIN.saturating_mul(2),
        _ => COMMAND_TIMEOUT,
    }
}

fn unreachable(home: &Path, path: &Path, source: io::Error) -> Error {
    match source.kind() {
        io::ErrorKind::PermissionDenied => Error::Forbidden { path: path.to_owned() },
        _ => Error::NotRunning { home: home.to_owned(), path: path.to_owned(), source },
    }
}

async fn exchange(mut stream: UnixStream, command: Command, options: Options) -> io::Result<Response> {
    let limit = match command {
        Command::QueueList { .. } | Command::Amend { .. } | Command::Amendments => MAX_TXS_LINE_BYTES as u64,
        _ => MAX_RESPONSE_BYTES,
    };
    let plain_request = plain::request(&command);
    let mut line = match &plain_request {
        Some((_, request)) => serde_json::to_vec(request)?,
        None => serde_json::to_vec(&Request { v: VERSION, command: command.clone(), options })?,
    };
    line.push(b'\n');
    stream.write_all(&line).await?;
    let mut answer = vec![];
    let mut from = BufReader::new(stream.take(limit));
    from.read_until(b'\n', &mut answer).await?;
    if answer.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if plain_request.is_some() {
        return Ok(Response { v: VERSION, answer: plain::parse_reply(&command, &answer)? });
    }
    let response: Response = serde_json::from_slice(&answer)?;
    if response.answer == Answer::Stopping {
        // Wait for the node to exit, which closes the connection. A read error also means that it has exited.
        let _ended = from.read_to_end(&mut answer).await;
    }
    Ok(response)
}
