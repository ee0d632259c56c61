//! `baton.admin.v1.AdminService`: one method per command of the admin socket.

use baton_messages::cluster::MemberNames;
use baton_messages::control::Options;
use baton_messages::wire::control::admin::{self as wire, ChangeResponse, Document, Members};
use baton_messages::wire::control::{Json, Nothing};
use bytes::Bytes;
use connectrpc::ConnectError;
use serde::Serialize;

use super::dispatch::{Exchange, Method, Reply, bad_request, non_empty, unexpected};
use crate::admin::protocol::{Answer, Change, Command};
use crate::admin::queue::{Hex, Outcome, Position};

/// Size of a page of the queue if the request names none.
const DEFAULT_PAGE_TXS: usize = 100;

/// Defines [`METHODS`]. A row maps a query without arguments or a request to its command, or names a function.
macro_rules! methods {
    (@run $exchange:ident () $command:expr) => {{
        let Nothing {} = $exchange.request()?;
        respond(&$exchange, $command, Options::default()).await
    }};
    (@run $exchange:ident (..) $function:expr) => { $function($exchange).await };
    (@run $exchange:ident ($request:ident: $type:ident) $command:expr) => {{
        let $request: wire::$type = $exchange.request()?;
        let options = $request.options();
        respond(&$exchange, $command, options).await
    }};
    ($($name:ident $request:tt => $target:expr;)*) => {
        pub(super) const METHODS: &[Method] = &[$(
            (stringify!($name), |exchange| Box::pin(async move { methods!(@run exchange $request $target) })),
        )*];
    };
}

/// Builds a membership change from the options in its request.
macro_rules! change {
    ($request:ident, $change:expr) => {
        Command::Change {
            change: $change,
            version: $request.version,
            force: $request.force,
            dry_run: $request.dry_run,
        }
    };
}

methods! {
    GetCluster() => Command::Status;
    GetSettings() => Command::Settings;
    GetHistory() => Command::History;
    GetKeys() => Command::Keys;
    CanStop() => Command::CanStop;
    Stop(request: StopRequest) => Command::Stop { force: request.force };
    LogLevel(request: LogLevelRequest) => Command::LogLevel { to: non_empty(request.to) };
    HandOff(request: HandOffRequest) => Command::HandOff { to: non_empty(request.to) };
    Pause(request: Request) => Command::Pause { reason: request.reason };
    Resume(request: Request) => Command::Resume;
    Repost(request: RepostRequest) => Command::Repost { from: request.from, to: request.to };
    TakeSnapshot(request: Request) => Command::TakeSnapshot;
    WriteCheckpoint(request: Request) => Command::Checkpoint;
    ListQueue(..) => list_queue;
    ImportTransactions(request: ImportTransactionsRequest) =>
        Command::QueueImport { txs: hex_list(request.txs), since: request.since };
    DropTransactions(request: DropTransactionsRequest) =>
        Command::QueueDrop { ids: hex_list(request.ids), reason: request.reason };
    AdoptSettings(request: AdoptSettingsRequest) => Command::AdoptSettings { name: request.name, force: request.force };
    Finalize(request: Request) => Command::Finalize;
    TrustRoot(request: Request) => Command::TrustRoot;
    Add(request: AddRequest) => change!(request, Change::Add { name: request.name, address: request.address });
    Promote(request: PromoteRequest) => change!(request, Change::Promote { names: request.names });
    Demote(request: MemberRequest) => change!(request, Change::Demote { name: request.name });
    Remove(request: MemberRequest) => change!(request, Change::Remove { name: request.name });
    Replace(request: ReplaceRequest) => change!(request, Change::Replace { old: request.old, new: request.new });
    Execute(..) => execute;
}

async fn list_queue(exchange: Exchange) -> Reply {
    let wire::ListQueueRequest { from, limit } = exchange.request()?;
    let limit = if limit == 0 { DEFAULT_PAGE_TXS } else { usize::try_from(limit).unwrap_or(usize::MAX) };
    respond(&exchange, Command::QueueList { from: Position(from), limit }, Options::default()).await
}

async fn execute(exchange: Exchange) -> Reply {
    let request: wire::ExecuteRequest = exchange.request()?;
    let options = request.options();
    let Json(command) = request.command.ok_or_else(|| bad_request("command is missing"))?;
    let command =
        serde_json::from_value(command).map_err(|error| bad_request(format!("invalid command: {error}")))?;
    let answer = exchange.run(command, options).await?;
    exchange.reply(&wire::ExecuteResponse { answer: Some(json(&answer)?) })
}

/// Runs a command, and encodes its answer as the response type of the command's method.
async fn respond(exchange: &Exchange, command: Command, options: Options) -> Reply {
    let document = |document| exchange.reply(&Document { document: Some(document) });
    match exchange.run(command, options).await? {
        Answer::Status(status) => document(json(&status)?),
        Answer::Settings(settings) => document(json(&settings)?),
        Answer::History(histories) => document(json(&histories)?),
        Answer::Keys(keys) => document(json(&keys)?),
        Answer::CanStop
        | Answer::Stopping
        | Answer::Paused
        | Answer::Resumed
        | Answer::Finalized
        | Answer::Checkpoint { .. } => exchange.reply(&Nothing {}),
        Answer::LogLevel { now } => exchange.reply(&wire::LogLevelResponse { now }),
        Answer::HandedOff { to, term } => exchange.reply(&wire::HandOffResponse { to, term }),
        Answer::Reposting { from, to } => exchange.reply(&wire::RepostResponse { from, to }),
        Answer::SnapshotBegun { height } => exchange.reply(&wire::TakeSnapshotResponse { height }),
        Answer::SettingsAdopted { revision } => exchange.reply(&wire::AdoptSettingsResponse { revision }),
        Answer::RootTrusted { height, root } => exchange.reply(&wire::TrustRootResponse { height, root }),
        Answer::Changed { version } => exchange.reply(&ChangeResponse { version, before: None, after: None }),
        Answer::WouldChange(planned) => {
            let members = |MemberNames { voters, learners }| Some(Members { voters, learners });
            let (before, after) = (members(planned.before), members(planned.after));
            exchange.reply(&ChangeResponse { version: planned.version.0, before, after })
        }
        Answer::Queue(page) => {
            let queued =
                |(Position(position), Hex(tx))| wire::QueuedTransaction { position, tx: Bytes::from(tx) };
            let (txs, next) = (page.txs.into_iter().map(queued).collect(), page.next.map(|next| next.0));
            exchange.reply(&wire::ListQueueResponse {
                chain_id: page.chain_id,
                engine: page.engine,
                since: page.since,
                txs,
                next,
            })
        }
        Answer::Outcomes(outcomes) => {
            exchange.reply(&wire::Outcomes { outcomes: outcomes.into_iter().map(outcome).collect() })
        }
        other => Err(unexpected(&other)),
    }
}

fn outcome(outcome: Outcome) -> wire::Outcome {
    let plain = wire::Outcome { outcome: outcome.name().to_owned(), ..wire::Outcome::default() };
    match outcome {
        Outcome::Committed { height } => wire::Outcome { height, ..plain },
        Outcome::Refused { reason } | Outcome::Unavailable { reason } => wire::Outcome { reason, ..plain },
        Outcome::Queued | Outcome::Dropped | Outcome::Unknown => plain,
    }
}

fn hex_list(list: Vec<Bytes>) -> Vec<Hex> {
    list.into_iter().map(|bytes| Hex(bytes.into())).collect()
}

fn json(value: &impl Serialize) -> Result<Json, ConnectError> {
    serde_json::to_value(value).map(Json).map_err(|error| ConnectError::internal(error.to_string()))
}
