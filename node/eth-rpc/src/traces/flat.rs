//! Writes call frames in the Parity-style list of `flatCallTracer`.

use alloy_primitives::U64;
use revm::bytecode::opcode;

use super::Position;
use super::frames::Frame;
use crate::budget::Json;
use crate::faults::REVERTED;

/// Prefixes of geth's errors, with Parity's messages for them.
const PARITY_ERRORS: [(&str, &str); 11] = [
    ("contract creation code storage out of gas", "Out of gas"),
    ("out of gas", "Out of gas"),
    ("gas uint64 overflow", "Out of gas"),
    ("max code size exceeded", "Out of gas"),
    ("invalid jump destination", "Bad jump destination"),
    (REVERTED, "Reverted"),
    ("return data out of bounds", "Out of bounds"),
    ("stack limit reached", "Out of stack"),
    ("precompile failed", "Built-in failed"),
    ("invalid opcode", "Bad instruction"),
    ("stack underflow", "Stack underflow"),
];

pub(super) fn write(frames: &[Frame], position: Position, parity_errors: bool, json: &mut Json) {
    let mut path = Vec::new();
    json.raw("[");
    for frame in frames {
        if json.has_failed() {
            return;
        }
        frame.advance(&mut path);
        write_action(frame, json.element().raw("{"));
        let error = frame.error.as_deref().map(|error| {
            let known = PARITY_ERRORS.iter().find(|(prefix, _)| parity_errors && error.starts_with(prefix));
            known.map_or(error, |(_, message)| message)
        });
        json.optional("error", error).field("subtraces", frame.children).field("traceAddress", &path);
        json.field("blockHash", position.block_hash).field("blockNumber", position.block_number);
        json.field("transactionHash", position.tx_hash)
            .field("transactionPosition", position.tx_index)
            .raw("}");
    }
    json.raw("]");
}

/// Writes the type, action and result of a frame.
fn write_action(frame: &Frame, json: &mut Json) {
    let (value, kind) = (frame.value.unwrap_or_default(), frame.kind().to_lowercase());
    if frame.op == opcode::SELFDESTRUCT {
        json.field("type", "suicide").key("action").raw("{").field("address", frame.from);
        json.field("balance", value).field("refundAddress", frame.to).raw("}");
        return;
    }
    let creates = matches!(frame.op, opcode::CREATE | opcode::CREATE2);
    json.field("type", if creates { "create" } else { "call" }).key("action").raw("{");
    json.field("from", frame.from).field("gas", U64::from(frame.gas)).field("value", value);
    if creates {
        json.field("creationMethod", kind).field("init", &frame.input);
    } else {
        json.field("callType", kind).field("to", frame.to).field("input", &frame.input);
    };
    json.raw("}");
    if frame.error.as_deref().is_none_or(|error| error == REVERTED) {
        json.key("result").raw("{").field("gasUsed", U64::from(frame.gas_used));
        if creates {
            json.optional("address", frame.to).field("code", &frame.output);
        } else {
            json.field("output", &frame.output);
        };
        json.raw("}");
    }
}
