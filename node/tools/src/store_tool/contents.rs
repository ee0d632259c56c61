//! Chooses the transactions of generated blocks, and checks their times.

use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Height, Tx};
use baton_ports::world::Clock;
use baton_runtime::app;
use baton_runtime::clock::SystemClock;
use baton_runtime::config::table;
use baton_runtime::place::StoppedNode;

use super::{GenerateArgs, tx_file};

/// A source of each block's transactions. It takes the block's number, counted from 1, and its height.
pub(super) type BlockTxs = Box<dyn FnMut(u64, Height) -> Vec<Tx>>;

pub(super) fn block_txs(args: &GenerateArgs, place: &StoppedNode) -> Result<BlockTxs, ExitError> {
    if let Some(path) = &args.txs_from {
        let mut listed = tx_file::read(path, args.blocks, place.settings.value(table::BLOCK_MAX_BYTES))
            .map_err(|error| ExitError::usage(format!("{}: {error}", path.display())))?;
        return Ok(Box::new(move |number, _| listed.remove(&number).unwrap_or_default()));
    }
    match (app::make_tx(&place.files, &place.settings, args.tx_bytes as usize)?, args.txs) {
        (Some(mut make_tx), txs) => {
            Ok(Box::new(move |_, height| (0..txs).map(|index| make_tx(height, index)).collect()))
        }
        (None, 0) => Ok(Box::new(|_, _| vec![])),
        (None, _) => {
            let kind = place.settings.value(table::ENGINE_KIND);
            Err(ExitError::usage(format!("engine.kind {kind} cannot generate transactions: use --txs 0")))
        }
    }
}

/// Checks that `--interval` gives rising times that end in the past.
pub(super) fn check_interval(args: &GenerateArgs, genesis: &Genesis) -> Result<(), ExitError> {
    let Some(interval) = args.interval else { return Ok(()) };
    if interval.is_zero() {
        return Err(ExitError::usage("--interval must be above zero"));
    }
    let intervals = u32::try_from(args.blocks.saturating_sub(1)).unwrap_or(u32::MAX);
    let last = genesis.start_time.plus(interval.saturating_mul(intervals));
    if last > SystemClock(0).now() {
        return Err(ExitError::usage(format!(
            "the last block would be in the future, at {last}: shorten --interval, or use a genesis with an \
             earlier start_time"
        )));
    }
    Ok(())
}
