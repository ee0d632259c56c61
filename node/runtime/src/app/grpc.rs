//! The app for `engine.kind: grpc`: an engine in another process, written in any language.
//!
//! The engine serves ev-node's `ExecutorService`. If it can report its last executed block and roll back, it
//! also serves `baton.v1.EngineService`. Both services are defined in `messages/proto/`.

pub mod connection;
pub mod execution;
mod link;
mod position;
mod proposer;
mod record;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::engine::InitChain;
use baton_messages::genesis::Genesis;

use self::connection::{Address, Connection};
use self::execution::{Config, Remote};
use super::{App, EngineProbe, Opened, Site};
use crate::config::{Settings, table};

/// The app for `engine.kind: grpc`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GrpcEngine;

/// The name in `engine.kind`.
pub const NAME: &str = baton_base::engines::GRPC;

/// Parses the engine's address from `engine.options`.
///
/// # Errors
///
/// Returns a description of the expected format if the address is invalid.
pub fn address(settings: &Settings) -> Result<Address, String> {
    settings.value(table::ENGINE_OPTIONS).trim().parse().map_err(|rule| {
        format!(
            "must be the engine's address with engine.kind: grpc, like http://127.0.0.1:50051 or \
             unix:///run/engine.sock: {rule}"
        )
    })
}

fn config(settings: &Settings, genesis: &Genesis) -> Result<Config, ExitError> {
    // The engine actor already reports a call that exceeds `engine.call_timeout`. Wait three times as long
    // before cancelling the call, so that a slow engine can still finish a large block.
    let within = settings.value(table::ENGINE_CALL_TIMEOUT).saturating_mul(3);
    let bytes = settings.value(table::BLOCK_MAX_BYTES).max(settings.value(table::DA_MAX_BLOB_BYTES));
    Ok(Config {
        address: address(settings).map_err(|rule| ExitError::config(format!("engine.options {rule}")))?,
        within,
        block_bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
        genesis: InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id.clone(),
        },
    })
}

impl App for GrpcEngine {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check_options(&self, settings: &Settings) -> Result<(), String> {
        address(settings).map(drop)
    }

    /// The engine holds the state. The node's store only has records of the executed blocks.
    fn keeps_state_in_store(&self) -> bool {
        false
    }

    fn opens_without_effects(&self) -> bool {
        true
    }

    fn probe<'a>(&self, _: &'a Home, settings: &'a Settings) -> Option<EngineProbe<'a>> {
        let (address, within) = (address(settings).ok()?, settings.value(table::ENGINE_CALL_TIMEOUT));
        Some(Box::pin(async move {
            let connection = Connection::open(&address, within).await.map_err(|error| error.to_string())?;
            let found = link::probe(&connection).await.map_err(|error| error.to_string())?;
            Ok(format!("{address} {found}"))
        }))
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let mut engine = Remote::new(config(site.settings, site.genesis)?, Arc::clone(&site.store));
        engine.prunes_records = site.settings.value(table::NODE_PRUNE_HEADERS);
        engine.wrong_roots = site.settings.wrong_roots()?;
        if let Some(reader) = site.reader.clone() {
            engine.blocks = Box::new(move |height| reader.block(height));
        }
        Ok(Opened { agreement: NAME.to_owned(), has_pool: true, ..Opened::engine(engine) })
    }
}
