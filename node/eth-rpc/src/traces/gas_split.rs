//! The two kinds of gas that `callTracer` shows from Amsterdam on (EIP-8037).

use alloy_primitives::U64;
use revm::context::result::ResultGas;

use crate::budget::Json;

/// The gas of a frame and the frames below it, by kind.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct GasSplit {
    /// The gas that the frame could use only for new state.
    reservoir: u64,
    pub(super) execution: u64,
    /// Negative if the frame has cleared more new slots than it has filled.
    pub(super) state: i64,
}

impl GasSplit {
    pub(super) const fn entered_with(reservoir: u64) -> Self {
        Self { reservoir, execution: 0, state: 0 }
    }

    /// Writes the fields of an inner frame.
    pub(super) fn write(self, json: &mut Json) {
        let sign = if self.state < 0 { "-" } else { "" };
        json.field("regularGasUsed", U64::from(self.execution));
        json.field("stateGasUsed", format!("{sign}{:#x}", self.state.unsigned_abs()));
        json.field("stateGasReservoir", U64::from(self.reservoir));
    }

    /// Writes the fields of the outermost frame, which has the gas of the whole transaction.
    pub(super) fn write_outermost(self, gas: &ResultGas, json: &mut Json) {
        json.field("regularGasUsed", U64::from(gas.block_regular_gas_used()));
        json.field("stateGasUsed", U64::from(gas.block_state_gas_used()));
        json.field("gasRefund", U64::from(gas.inner_refunded()));
        json.field("stateGasReservoir", U64::from(self.reservoir));
    }
}
