//! Plans the blocks of a simulation, filling gaps in the requested block numbers with empty blocks.

use alloy_consensus::Header;
use alloy_primitives::U256;
use alloy_rpc_types_eth::simulate::SimBlock;
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{BlockOverrides, TransactionRequest};

use crate::error::RpcError;

/// Maximum number of blocks per simulation, including empty ones.
const MAX_BLOCKS: usize = 256;

/// Maximum number of calls per block.
const MAX_CALLS_PER_BLOCK: usize = 5_000;

/// Maximum number of calls per simulation.
const MAX_CALLS: usize = 10_000;

/// Default time between blocks, in seconds.
const BLOCK_INTERVAL_SECS: u64 = 12;

/// A block to simulate.
#[derive(Clone, Debug, Default)]
pub(super) struct Planned {
    pub(super) number: u64,
    pub(super) time: u64,
    pub(super) overrides: BlockOverrides,
    pub(super) state: Option<StateOverride>,
    pub(super) calls: Vec<TransactionRequest>,
}

fn too_many(reason: impl Into<String>) -> RpcError {
    RpcError::new(-38026, reason)
}

/// Assigns numbers and timestamps to the requested blocks, starting after `base`.
///
/// # Errors
///
/// Returns an error if there are no blocks, a limit is exceeded, or numbers or timestamps do not increase.
pub(super) fn plan(blocks: Vec<SimBlock>, base: &Header) -> Result<Vec<Planned>, RpcError> {
    if blocks.is_empty() {
        return Err(RpcError::params("empty input"));
    }
    if blocks.len() > MAX_BLOCKS {
        return Err(too_many("too many blocks"));
    }
    let mut all = 0;
    for calls in blocks.iter().map(|block| block.calls.len()) {
        if calls > MAX_CALLS_PER_BLOCK {
            return Err(too_many(format!("too many calls in block: {calls} > {MAX_CALLS_PER_BLOCK}")));
        }
        all += calls;
        if all > MAX_CALLS {
            return Err(too_many(format!("too many calls: {all} > {MAX_CALLS}")));
        }
    }
    let (mut number, mut time, mut planned) = (base.number, base.timestamp, Vec::new());
    for SimBlock { block_overrides, state_overrides: state, calls } in blocks {
        let overrides = block_overrides.unwrap_or_default();
        let wanted = overrides.number.unwrap_or(U256::from(number) + U256::ONE);
        if wanted <= U256::from(number) {
            let reason = format!("block numbers must be in order: {wanted} <= {number}");
            return Err(RpcError::new(-38020, reason));
        }
        if wanted - U256::from(base.number) > U256::from(MAX_BLOCKS) {
            return Err(too_many("too many blocks"));
        }
        while U256::from(number) + U256::ONE < wanted {
            (number, time) = (number + 1, time.saturating_add(BLOCK_INTERVAL_SECS));
            planned.push(Planned { number, time, ..Planned::default() });
        }
        number += 1;
        time = match overrides.time {
            None => time.saturating_add(BLOCK_INTERVAL_SECS),
            Some(wanted) if wanted > time => wanted,
            Some(wanted) => {
                let reason = format!("block timestamps must be in order: {wanted} <= {time}");
                return Err(RpcError::new(-38021, reason));
            }
        };
        planned.push(Planned { number, time, overrides, state, calls });
    }
    Ok(planned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(number: Option<u64>, time: Option<u64>, calls: usize) -> SimBlock {
        let overrides = BlockOverrides { number: number.map(U256::from), time, ..BlockOverrides::default() };
        let calls = vec![TransactionRequest::default(); calls];
        SimBlock { block_overrides: Some(overrides), state_overrides: None, calls }
    }

    fn planned(blocks: Vec<SimBlock>) -> Result<Vec<(u64, u64, usize)>, i64> {
        let base = Header { number: 100, timestamp: 1_000, ..Header::default() };
        let blocks = plan(blocks, &base).map_err(|error| error.code)?;
        Ok(blocks.iter().map(|block| (block.number, block.time, block.calls.len())).collect())
    }

    #[test]
    fn jumps_in_numbers_are_filled_with_empty_blocks() {
        let blocks = vec![block(None, None, 1), block(Some(104), None, 2), block(None, Some(9_000), 3)];
        let all = [(101, 1_012, 1), (102, 1_024, 0), (103, 1_036, 0), (104, 1_048, 2), (105, 9_000, 3)];
        assert_eq!(planned(blocks), Ok(all.to_vec()));
    }

    #[test]
    fn unordered_blocks_and_exceeded_limits_are_rejected() {
        for (blocks, code) in [
            (vec![], -32602),
            (vec![block(Some(100), None, 0)], -38020),
            (vec![block(None, Some(1_000), 0)], -38021),
            // The gap before block 102 is filled with an empty block 101, which gets timestamp 1012. Block
            // 102 therefore needs a later timestamp.
            (vec![block(Some(102), Some(1_012), 0)], -38021),
            (vec![block(Some(357), None, 0)], -38026),
            (vec![block(None, None, 0); 257], -38026),
            (vec![block(None, None, 5_001)], -38026),
            (vec![block(None, None, 4_000); 3], -38026),
        ] {
            assert_eq!(planned(blocks), Err(code));
        }
        assert_eq!(planned(vec![block(Some(356), None, 0)]).unwrap().len(), 256);
        assert_eq!(planned(vec![block(None, None, 5_000); 2]).unwrap().len(), 2);
    }
}
