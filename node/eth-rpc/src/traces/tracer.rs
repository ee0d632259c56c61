//! Selects a named tracer, and passes the EVM's events to it.

use alloy_primitives::Log;
use alloy_rpc_types_trace::geth::call::FlatCallConfig;
use alloy_rpc_types_trace::geth::{CallConfig, FourByteFrame, PreStateConfig, StateGasTrace};
use revm::Inspector;
use revm::context::result::ResultAndState;
use revm::context::{ContextTr, TxEnv};
use revm::inspector::JournalExt;
use revm::interpreter::{CallInputs, CallOutcome, CreateInputs, CreateOutcome, Interpreter};
use revm_inspectors::tracing::FourByteInspector;
use serde::Deserialize;
use serde_json::Value;

use super::erc7562::{self, Erc7562};
use super::frames::{Frames, Precompiles, Selection};
use super::{Position, flat, prestate};
use crate::block_gas::is_amsterdam;
use crate::budget::Json;
use crate::error::RpcError;
use crate::sandbox::Sandbox;

const MUX: &str = "muxTracer";

/// Memory per entry of `4byteTracer`, while its result is built.
const SELECTOR_BYTES: usize = 160;

/// A tracer that writes its result after the transaction has run.
#[derive(Debug)]
pub(super) enum Tracer {
    Calls(Frames),
    FlatCalls {
        frames: Frames,
        parity_errors: bool,
    },
    Erc7562(Frames, Erc7562),
    FourByte(FourByteInspector),
    Prestate(PreStateConfig),
    StateGas,
    Noop,
    /// Several tracers, by name.
    Mux(Vec<(String, Tracer)>),
}

/// Parses a tracer's configuration, which may be missing.
fn parse<'a, T: Deserialize<'a> + Default>(config: &'a Value) -> Result<T, RpcError> {
    let parsed = Option::<T>::deserialize(config);
    Ok(parsed
        .map_err(|error| RpcError::params(format!("invalid tracer config: {error}")))?
        .unwrap_or_default())
}

impl Tracer {
    /// Creates a tracer for the next transaction of `sandbox`.
    pub(super) fn new(name: &str, config: &Value, sandbox: &Sandbox<'_>) -> Result<Self, RpcError> {
        let frames = |selection| Frames::new(selection, sandbox.budget(), sandbox.logs);
        Ok(match name {
            "callTracer" => {
                let config: CallConfig = parse(config)?;
                let (only_top_call, logs) =
                    (config.only_top_call == Some(true), config.with_log == Some(true));
                Self::Calls(frames(Selection { only_top_call, logs, ..Selection::default() }))
            }
            "flatCallTracer" => {
                let config: FlatCallConfig = parse(config)?;
                let precompiles = match config.include_precompiles {
                    Some(true) => Precompiles::All,
                    Some(false) | None => Precompiles::Delegated,
                };
                let frames = frames(Selection { precompiles, ..Selection::default() });
                Self::FlatCalls { frames, parity_errors: config.convert_parity_errors == Some(true) }
            }
            "erc7562Tracer" => {
                let config: erc7562::Config = parse(config)?;
                let frames =
                    frames(Selection { logs: config.with_log == Some(true), ..Selection::default() });
                Self::Erc7562(frames, Erc7562::new(&config, sandbox.budget()))
            }
            "4byteTracer" => Self::FourByte(FourByteInspector::default()),
            "prestateTracer" => Self::Prestate(parse(config)?),
            "stateGasTracer" => Self::StateGas,
            "noopTracer" => Self::Noop,
            MUX => {
                let configs = config.as_object().filter(|configs| !configs.contains_key(MUX));
                let reason =
                    "invalid tracer config: muxTracer needs an object with the names of other tracers";
                let tracers = configs.ok_or_else(|| RpcError::params(reason))?.iter();
                let tracers =
                    tracers.map(|(name, config)| Ok((name.clone(), Self::new(name, config, sandbox)?)));
                Self::Mux(tracers.collect::<Result<_, RpcError>>()?)
            }
            _ => {
                return Err(RpcError::params(
                    "unsupported tracer: no built-in tracer has this name, and JavaScript tracers are not available",
                ));
            }
        })
    }

    /// Writes the result. The transaction's changes must not have been committed to the sandbox yet.
    pub(super) fn write(
        mut self,
        sandbox: &Sandbox<'_>,
        tx: &TxEnv,
        done: &ResultAndState,
        position: Position,
        json: &mut Json,
    ) -> Result<(), RpcError> {
        let gas = done.result.gas();
        if let Self::Calls(frames) | Self::FlatCalls { frames, .. } | Self::Erc7562(frames, _) = &mut self {
            frames.complete(tx, gas);
            frames.settle(tx.gas_limit, gas.tx_gas_used());
        }
        match self {
            Self::Calls(frames) if is_amsterdam(&sandbox.env) => frames.write(json, |index, json| {
                let split = frames.all[index].split;
                if index == 0 { split.write_outermost(gas, json) } else { split.write(json) }
            }),
            Self::Calls(frames) => frames.write(json, |_, _| {}),
            Self::FlatCalls { frames, parity_errors } => {
                flat::write(&frames.all, position, parity_errors, json)
            }
            Self::Erc7562(frames, accesses) => accesses.write(&frames, json),
            Self::FourByte(selectors) => {
                if sandbox.budget().record(selectors.inner().len() * SELECTOR_BYTES) {
                    json.value(FourByteFrame::from(&selectors));
                }
            }
            Self::Prestate(config) => {
                json.value(prestate::trace(&config, sandbox, done)?);
            }
            Self::StateGas => {
                json.value(StateGasTrace {
                    gas_used: gas.tx_gas_used(),
                    execution_gas_used: gas.block_regular_gas_used(),
                    state_gas_used: gas.block_state_gas_used(),
                    gas_refund: gas.final_refunded(),
                });
            }
            Self::Noop => {
                json.raw("{}");
            }
            Self::Mux(tracers) => {
                json.raw("{");
                for (name, tracer) in tracers {
                    tracer.write(sandbox, tx, done, position, json.key(&name))?;
                }
                json.raw("}");
            }
        }
        Ok(())
    }

    fn end_step(&mut self, interp: &mut Interpreter) {
        match self {
            Self::Erc7562(frames, accesses) => {
                if let Some(frame) = frames.current() {
                    accesses.step_end(frame, interp);
                }
            }
            Self::Mux(tracers) => tracers.iter_mut().for_each(|(_, tracer)| tracer.end_step(interp)),
            _ => {}
        }
    }

    /// Calls `event` on each inspector that this tracer consists of.
    fn each<CTX: ContextTr<Journal: JournalExt>>(&mut self, event: &mut impl FnMut(&mut dyn Inspector<CTX>)) {
        match self {
            Self::Calls(frames) | Self::FlatCalls { frames, .. } | Self::Erc7562(frames, _) => event(frames),
            Self::FourByte(selectors) => event(selectors),
            Self::Mux(tracers) => tracers.iter_mut().for_each(|(_, tracer)| tracer.each(event)),
            Self::Prestate(_) | Self::StateGas | Self::Noop => {}
        }
    }
}

impl<CTX: ContextTr<Journal: JournalExt>> Inspector<CTX> for Tracer {
    fn step(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        match self {
            Self::Calls(frames) | Self::FlatCalls { frames, .. } => frames.step(interp, context),
            Self::Erc7562(frames, accesses) => {
                frames.step(interp, context);
                if let Some(frame) = frames.current() {
                    accesses.step(frame, interp, context);
                }
            }
            Self::Mux(tracers) => tracers.iter_mut().for_each(|(_, tracer)| tracer.step(interp, context)),
            Self::FourByte(_) | Self::Prestate(_) | Self::StateGas | Self::Noop => {}
        }
    }

    fn step_end(&mut self, interp: &mut Interpreter, _: &mut CTX) {
        self.end_step(interp);
    }

    fn log(&mut self, context: &mut CTX, log: Log) {
        self.each::<CTX>(&mut |inspector| inspector.log(context, log.clone()));
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.each::<CTX>(&mut |inspector| drop(inspector.call(context, inputs)));
        None
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        self.each::<CTX>(&mut |inspector| inspector.call_end(context, inputs, outcome));
    }

    fn create(&mut self, context: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.each::<CTX>(&mut |inspector| drop(inspector.create(context, inputs)));
        None
    }

    fn create_end(&mut self, context: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        self.each::<CTX>(&mut |inspector| inspector.create_end(context, inputs, outcome));
    }
}
