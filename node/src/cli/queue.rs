//! `baton queue` lists, exports, imports and drops accepted transactions that wait for a block.

mod file;
mod source;

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::types::Tx;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_runtime::app::describe::{Ethereum, describe, is_ethereum};
use baton_runtime::config::text;
use baton_runtime::place::NodeArgs;
use baton_web::admin::protocol::{Answer, Command};
use baton_web::admin::queue::{Hex, MAX_DROP_TXS, MAX_PAGE_TXS, Outcome, PAGE_BYTES, Page, Position};
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use self::file::Saved;
use self::source::Source;
use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Arguments of `queue`.
#[derive(Clone, Debug, Args)]
pub(crate) struct QueueArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: QueueCommand,
}

/// Subcommands of `queue`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// List the queued transactions of a running or stopped node, in order of arrival.
    List(Box<ListArgs>),
    /// Write the queued transactions of a running or stopped node to a file, one per line in hex.
    Export(Box<ExportArgs>),
    /// Submit the transactions in a file to a running node, and report the outcome of each.
    Import(ImportArgs),
    /// Remove transactions from the queue. Run it on the leader, or with --forward.
    Drop(DropArgs),
}

/// Arguments of `queue list`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArgs {
    /// Maximum number of transactions.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    /// Continue at this position, which an earlier list has printed.
    #[arg(long, value_name = "POSITION", default_value_t = 0)]
    pub from: u64,
    /// List only the transactions of this Ethereum account.
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub sender: Option<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
    /// The control API of a running node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `queue export`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// The file to create; `-`: stdout.
    #[arg(value_name = "FILE", default_value = "-")]
    pub file: PathBuf,
    /// Print a summary as JSON, if there is a file.
    #[arg(long, requires = "file")]
    pub json: bool,
    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
    /// The control API of a running node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `queue import`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ImportArgs {
    /// A file with one transaction per line in hex; `-`: stdin.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Import an export that is older than the replay window. A transaction may then enter the chain twice.
    #[arg(long)]
    pub ignore_age: bool,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Arguments of `queue drop`.
#[derive(Clone, Debug, Args)]
pub(crate) struct DropArgs {
    /// Ethereum hashes, or ids as `baton queue list` prints them.
    #[arg(value_name = "HASH", required_unless_present = "sender", value_parser = hash)]
    pub hashes: Vec<String>,
    /// Drop all transactions of this Ethereum account.
    #[arg(long, value_name = "ADDRESS", value_parser = address, conflicts_with = "hashes")]
    pub sender: Option<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

/// Parses hex of a given length in bytes, and returns it in lower case without a prefix.
fn fixed_hex(written: &str, bytes: usize) -> Result<String, String> {
    let found = file::decode(text::tidy(written)).ok().filter(|found| found.len() == bytes);
    found.map(hex::encode).ok_or_else(|| format!("expected {} hex digits", 2 * bytes))
}

fn hash(written: &str) -> Result<String, String> {
    fixed_hex(written, 32)
}

fn address(written: &str) -> Result<String, String> {
    Ok(format!("0x{}", fixed_hex(written, 20)?))
}

/// A transaction as the commands print it.
#[derive(Clone, Debug, Serialize)]
struct Row {
    /// The SHA-256 hash, by which the queue knows the transaction.
    id: String,
    bytes: usize,
    #[serde(flatten)]
    ethereum: Option<Ethereum>,
}

impl Row {
    fn all<'a>(engine: &str, txs: impl Iterator<Item = &'a Hex>) -> Vec<Self> {
        let txs: Vec<Tx> = txs.map(|tx| Tx(tx.0.clone().into())).collect();
        let described = describe(engine, &txs.iter().collect::<Vec<_>>());
        let row = |(tx, ethereum): (&Tx, _)| Self { id: tx.hash().to_string(), bytes: tx.0.len(), ethereum };
        txs.iter().zip(described).map(row).collect()
    }

    fn of_page(page: &Page) -> impl Iterator<Item = (Position, Self)> {
        let rows = Self::all(&page.engine, page.txs.iter().map(|(_, tx)| tx));
        page.txs.iter().map(|(position, _)| *position).zip(rows)
    }

    fn is_from(&self, sender: &str) -> bool {
        self.ethereum.as_ref().is_some_and(|tx| tx.sender == sender)
    }

    fn line(&self) -> String {
        match &self.ethereum {
            Some(Ethereum { hash, sender, nonce }) => {
                format!("{hash}\t{sender}\tnonce {nonce}\t{} bytes", self.bytes)
            }
            None => format!("{}\t{} bytes", self.id, self.bytes),
        }
    }
}

/// The outcome for one line of a file, or for one transaction to drop.
#[derive(Clone, Debug, Serialize)]
struct Report {
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// The operator's hash, if the queue has no such transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    requested: Option<String>,
    #[serde(flatten)]
    row: Option<Row>,
    #[serde(flatten)]
    outcome: Outcome,
}

/// Runs `baton queue`. `home` is the `--home` flag before the subcommand.
///
/// # Errors
///
/// Returns an error if the queue cannot be read, or if a transaction is not imported or not dropped.
pub(crate) async fn run(mut command: QueueCommand, home: Option<PathBuf>) -> Result<(), ExitError> {
    let own = match &mut command {
        QueueCommand::List(args) => &mut args.node.home,
        QueueCommand::Export(args) => &mut args.node.home,
        QueueCommand::Import(ImportArgs { node, .. }) | QueueCommand::Drop(DropArgs { node, .. }) => {
            &mut node.home
        }
    };
    *own = own.take().or(home);
    match command {
        QueueCommand::List(args) => list(&args).await,
        QueueCommand::Export(args) => export(&args).await,
        QueueCommand::Import(args) => import(&args).await,
        QueueCommand::Drop(args) => drop_txs(&args).await,
    }
}

fn check_sender(sender: Option<&String>, page: &Page) -> Result<(), ExitError> {
    if sender.is_none() || is_ethereum(&page.engine) {
        Ok(())
    } else {
        Err(ExitError::usage(format!("--sender needs an Ethereum chain, but engine.kind is {}", page.engine)))
    }
}

async fn list(args: &ListArgs) -> Result<(), ExitError> {
    let (source, limit) = (Source::of(&args.node, &args.remote).await?, args.limit as usize);
    let (mut rows, mut next) = (vec![], Some(Position(args.from)));
    while let Some(from) = next.filter(|_| rows.len() < limit) {
        let wanted = if args.sender.is_some() { MAX_PAGE_TXS } else { MAX_PAGE_TXS.min(limit - rows.len()) };
        let page = source.page(from, wanted).await?;
        check_sender(args.sender.as_ref(), &page)?;
        rows.extend(
            Row::of_page(&page)
                .filter(|(_, row)| args.sender.as_ref().is_none_or(|sender| row.is_from(sender))),
        );
        next = rows.get(limit).map(|(position, _)| *position).or(page.next);
    }
    let rows: Vec<Row> = rows.into_iter().take(limit).map(|(_, row)| row).collect();
    if args.json {
        return print(&format!("{}\n", json!({ "txs": rows, "next": next })));
    }
    print(&rows.iter().map(|row| row.line() + "\n").collect::<String>())?;
    let remote = source.remote_flag().filter(|_| args.remote.remote.is_none()).unwrap_or_default();
    let more = next.map(|next| format!("; for more, add --from {}{remote}", next.0)).unwrap_or_default();
    note(&format!("{} transactions{more}", rows.len()));
    Ok(())
}

async fn export(args: &ExportArgs) -> Result<(), ExitError> {
    let source = Source::of(&args.node, &args.remote).await?;
    let (mut saved, mut seen, mut next) = (Saved::default(), HashSet::new(), Some(Position(0)));
    while let Some(from) = next {
        let page = source.page(from, MAX_PAGE_TXS).await?;
        // Later pages have a later bound. The first one holds for all.
        (saved.chain_id, saved.since, next) =
            (Some(page.chain_id), saved.since.or(Some(page.since)), page.next);
        // A transaction moves to a later position when the leader replicates it.
        let new = page.txs.into_iter().filter(|(_, tx)| seen.insert(baton_messages::types::Hash::of(&tx.0)));
        saved.txs.extend(new.map(|(_, tx)| (0, Ok(tx))));
    }
    if args.file == Path::new("-") {
        print(&saved.text())?;
    } else {
        files::write_private(&args.file, saved.text().as_bytes(), Overwrite::Refuse).map_err(|error| {
            match error {
                FileError::Exists { path } => {
                    ExitError::usage(format!("{} exists: name a new file", path.display()))
                }
                error => ExitError::other(error),
            }
        })?;
        if args.json {
            return print(&format!("{}\n", json!({ "exported": saved.txs.len(), "since": saved.since })));
        }
    }
    note(&format!("exported {} transactions", saved.txs.len()));
    Ok(())
}

async fn import(args: &ImportArgs) -> Result<(), ExitError> {
    let saved = Saved::read(&args.file)?;
    let Page { chain_id, engine, .. } =
        Source::Running(args.node.clone()).page(Position(u64::MAX), 1).await?;
    if let Some(other) = saved.chain_id.as_ref().filter(|other| **other != chain_id) {
        return Err(ExitError::usage(format!(
            "the file is from chain {other}, but this node has chain {chain_id}"
        )));
    }
    // A nonce keeps an Ethereum transaction from running twice, however old it is.
    let since = saved.since.filter(|_| !args.ignore_age && !is_ethereum(&engine));
    let (mut reports, mut valid) = (vec![], vec![]);
    for (line, tx) in saved.txs {
        match tx {
            Ok(tx) => valid.push((line, tx)),
            Err(reason) => {
                reports.push(Report {
                    line: Some(line),
                    requested: None,
                    row: None,
                    outcome: Outcome::Refused { reason },
                });
            }
        }
    }
    let (mut rest, mut sent) = (&valid[..], Ok(()));
    while !rest.is_empty() && sent.is_ok() {
        let batch;
        (batch, rest) = rest.split_at(page_len(rest.iter().map(|(_, tx)| tx)));
        let txs = batch.iter().map(|(_, tx)| tx);
        let command = Command::QueueImport { txs: txs.clone().cloned().collect(), since };
        sent = outcomes(&args.node, command).await.map(|outcomes| {
            let rows = batch.iter().zip(Row::all(&engine, txs)).zip(outcomes);
            reports.extend(rows.map(|(((line, _), row), outcome)| Report {
                line: Some(*line),
                requested: None,
                row: Some(row),
                outcome,
            }));
        });
    }
    reports.sort_by_key(|report| report.line);
    show(&reports, sent, args.json, |outcome| matches!(outcome, Outcome::Queued | Outcome::Committed { .. }))
}

/// Returns how many of these transactions fit into one page or request.
fn page_len<'a>(txs: impl Iterator<Item = &'a Hex>) -> usize {
    let mut bytes = 0;
    let fits = |tx: &&Hex| {
        let has_room = bytes < PAGE_BYTES;
        bytes += tx.0.len();
        has_room
    };
    txs.take(MAX_PAGE_TXS).take_while(fits).count()
}

async fn drop_txs(args: &DropArgs) -> Result<(), ExitError> {
    let source = Source::of_running(args.node.clone()).await?;
    let (mut unknown, mut found) = (args.hashes.iter().collect::<HashSet<_>>(), BTreeMap::new());
    let mut next = Some(Position(0));
    while let Some(from) = next {
        let page = source.page(from, MAX_PAGE_TXS).await?;
        check_sender(args.sender.as_ref(), &page)?;
        for (_, row) in Row::of_page(&page) {
            let by_hash = row.ethereum.as_ref().is_some_and(|tx| unknown.remove(&tx.hash[2..].to_owned()));
            if unknown.remove(&row.id)
                || by_hash
                || args.sender.as_ref().is_some_and(|sender| row.is_from(sender))
            {
                // The highest nonces come first, so that an interrupted command leaves no gap.
                found.insert(
                    (std::cmp::Reverse(row.ethereum.as_ref().map(|tx| tx.nonce)), row.id.clone()),
                    row,
                );
            }
        }
        next = page.next.filter(|_| args.sender.is_some() || !unknown.is_empty());
    }
    let (found, mut reports, mut sent) = (found.into_values().collect::<Vec<_>>(), vec![], Ok(()));
    for rows in found.chunks(MAX_DROP_TXS) {
        let ids = rows.iter().map(|row| Hex(hex::decode(&row.id).expect("an id is hex"))).collect();
        match outcomes(&args.node, Command::QueueDrop { ids, reason: args.node.reason.clone() }).await {
            Ok(outcomes) => reports.extend(rows.iter().zip(outcomes).map(|(row, outcome)| Report {
                line: None,
                requested: None,
                row: Some(row.clone()),
                outcome,
            })),
            Err(error) => {
                sent = Err(error);
                break;
            }
        }
    }
    let unknown = args.hashes.iter().filter(|hash| unknown.remove(hash));
    reports.extend(unknown.map(|hash| Report {
        line: None,
        requested: Some(hash.clone()),
        row: None,
        outcome: Outcome::Unknown,
    }));
    show(&reports, sent, args.json, |outcome| *outcome == Outcome::Dropped)
}

async fn outcomes(node: &RunningNodeArgs, command: Command) -> Result<Vec<Outcome>, ExitError> {
    match ask(node, command).await? {
        Answer::Outcomes(outcomes) => Ok(outcomes),
        other => Err(unexpected_reply(&other)),
    }
}

/// Prints the outcomes. Fails unless each is a success, with exit code 75 if repeating the command can help.
///
/// `sent` is the error that ended the command early, if any.
fn show(
    reports: &[Report],
    sent: Result<(), ExitError>,
    json: bool,
    is_success: fn(&Outcome) -> bool,
) -> Result<(), ExitError> {
    if reports.is_empty() && sent.is_err() {
        return sent;
    }
    let mut text = String::new();
    for Report { line, requested, row, outcome } in reports {
        let names = [line.map(|line| format!("line {line}")), requested.clone(), row.as_ref().map(Row::line)];
        let detail = match outcome {
            Outcome::Committed { height } => format!(" in block {height}"),
            Outcome::Refused { reason } | Outcome::Unavailable { reason } => format!(": {reason}"),
            Outcome::Queued | Outcome::Dropped | Outcome::Unknown => String::new(),
        };
        let _ = writeln!(
            text,
            "{}\t{}{detail}",
            names.into_iter().flatten().collect::<Vec<_>>().join("\t"),
            outcome.name()
        );
    }
    print(&if json { format!("{}\n", json!({ "txs": reports })) } else { text })?;
    sent?;
    let outcomes = reports.iter().map(|report| &report.outcome);
    let tally = Outcome::tally(outcomes.clone());
    if outcomes.clone().any(|outcome| matches!(outcome, Outcome::Unavailable { .. })) {
        return Err(ExitError::retry_later(format!("{tally}: repeating the command is safe")));
    }
    if !outcomes.into_iter().all(is_success) {
        return Err(ExitError::other(tally));
    }
    note(&tally);
    Ok(())
}
