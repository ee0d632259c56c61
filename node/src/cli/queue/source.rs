//! Reads the queue page by page, from a running node or from the files of a stopped one.

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_messages::control::Options;
use baton_runtime::config::table;
use baton_runtime::place::open_options;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_storage::Store;
use baton_web::admin::client;
use baton_web::admin::protocol::{Answer, Command};
use baton_web::admin::queue::{Hex, Page, Position};

use super::page_len;
use crate::cli::members;
use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// A node's queue.
pub(super) enum Source {
    Running(RunningNodeArgs),
    /// The whole queue of a stopped node.
    Stopped(Page),
}

impl Source {
    pub(super) async fn of(args: &NodeArgs, remote: &RemoteArgs) -> Result<Self, ExitError> {
        let running = RunningNodeArgs::at(args.home.clone(), remote.clone());
        if running.client()?.is_some() {
            return Self::of_running(running).await;
        }
        let place = StoppedNode::of(args)?;
        let probe = Command::QueueList { from: Position(u64::MAX), limit: 1 };
        let answer =
            client::ask(place.files.root(), &place.files.admin_socket(), probe, Options::default()).await;
        if !matches!(answer, Err(client::Error::NotRunning { .. })) {
            return Ok(Self::Running(running));
        }
        let genesis = place.genesis()?;
        let store = Store::open_read_only(open_options(&place.files, &genesis))?;
        let accepted = store.accepted();
        store.close();
        let accepted = accepted?;
        Ok(Self::Stopped(Page {
            chain_id: genesis.chain_id,
            engine: place.settings.value(table::ENGINE_KIND),
            since: accepted.checked.0,
            txs: accepted.txs.into_iter().map(|(number, tx)| (Position(number), Hex(tx.0.into()))).collect(),
            next: None,
        }))
    }

    /// Returns the queue of one node. Positions differ between members, so all pages must come from the same.
    pub(super) async fn of_running(node: RunningNodeArgs) -> Result<Self, ExitError> {
        let Some(member) = members::choose(&node).await? else { return Ok(Self::Running(node)) };
        note(&format!("reading the queue of {}", member.url));
        Ok(Self::Running(member.node))
    }

    /// Returns the flag with which a later command reads the same queue, if this one is remote.
    pub(super) fn remote_flag(&self) -> Option<String> {
        let Self::Running(node) = self else { return None };
        node.remote.remote.as_ref().map(|url| format!(" --remote {url}"))
    }

    pub(super) async fn page(&self, from: Position, limit: usize) -> Result<Page, ExitError> {
        match self {
            Self::Running(node) => match ask(node, Command::QueueList { from, limit }).await? {
                Answer::Queue(page) => Ok(page),
                other => Err(unexpected_reply(&other)),
            },
            Self::Stopped(Page { chain_id, engine, since, txs, .. }) => {
                let rest = &txs[txs.partition_point(|(position, _)| *position < from)..];
                let (txs, later) = rest.split_at(page_len(rest.iter().take(limit).map(|(_, tx)| tx)));
                let next = later.first().map(|(position, _)| *position);
                Ok(Page {
                    chain_id: chain_id.clone(),
                    engine: engine.clone(),
                    since: *since,
                    txs: txs.to_vec(),
                    next,
                })
            }
        }
    }
}
