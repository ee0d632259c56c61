//! `erc7562Tracer`: the opcodes, slots and code that each call frame uses. Bundlers check user operations with it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy_primitives::{Address, B256, Bytes, U64, U256};
use revm::Database;
use revm::bytecode::opcode as op;
use revm::context::{ContextTr, JournalTr};
use revm::inspector::JournalExt;
use revm::interpreter::Interpreter;
use revm::interpreter::interpreter_types::Jumps;
use serde::{Deserialize, Serialize};

use super::frames::Frames;
use crate::budget::{Budget, Json};
use crate::faults::{failure, has_no_code};

/// Memory per map entry.
const ENTRY_BYTES: usize = 128;

/// Memory per frame that has run code: the first nodes of its maps.
const FRAME_BYTES: usize = 3_072;

/// Opcodes that are not reported by default, besides `PUSH`, `DUP` and `SWAP`.
const IGNORED: [u8; 16] = [
    op::POP,
    op::ADD,
    op::SUB,
    op::MUL,
    op::DIV,
    op::EQ,
    op::LT,
    op::GT,
    op::SLT,
    op::SGT,
    op::SHL,
    op::SHR,
    op::AND,
    op::OR,
    op::NOT,
    op::ISZERO,
];

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Config {
    ignored_opcodes: Option<Vec<U64>>,
    pub(super) with_log: Option<bool>,
}

/// The accesses of one frame.
#[derive(Debug, Default)]
struct Accesses {
    slots: Slots,
    code_reads: Vec<Address>,
    opcodes: BTreeMap<U64, u64>,
    sizes: BTreeMap<Address, CodeSize>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Slots {
    /// The first value of each slot that was read before it was written.
    reads: BTreeMap<B256, [B256; 1]>,
    writes: BTreeMap<B256, u64>,
    transient_reads: BTreeMap<B256, u64>,
    transient_writes: BTreeMap<B256, u64>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct CodeSize {
    contract_size: usize,
    opcode: u8,
}

/// Records the accesses of the frames that a [`Frames`] inspector records.
#[derive(Debug)]
pub(super) struct Erc7562 {
    budget: Rc<Budget>,
    ignored: Box<[bool; 256]>,
    /// Accesses by frame index.
    frames: BTreeMap<usize, Accesses>,
    preimages: BTreeSet<Bytes>,
    /// The last instruction and its two topmost stack items.
    last: (u8, [Option<U256>; 2]),
}

impl Erc7562 {
    pub(super) fn new(config: &Config, budget: &Rc<Budget>) -> Self {
        let mut ignored = Box::new([false; 256]);
        match &config.ignored_opcodes {
            Some(codes) => codes.iter().for_each(|code| ignored[usize::from(code.byte(0))] = true),
            None => {
                (op::PUSH0..=op::SWAP16).chain(IGNORED).for_each(|code| ignored[usize::from(code)] = true)
            }
        }
        let (frames, preimages) = Default::default();
        Self { budget: Rc::clone(budget), ignored, frames, preimages, last: (op::STOP, [None; 2]) }
    }

    /// Records the instruction that the frame with index `frame` is about to run.
    pub(super) fn step(
        &mut self,
        frame: usize,
        interp: &Interpreter,
        context: &mut impl ContextTr<Journal: JournalExt>,
    ) {
        if has_no_code(interp) {
            return;
        }
        let (code, operands) = (interp.bytecode.opcode(), [0, 1].map(|index| interp.stack.peek(index).ok()));
        let (last, [last_top, _]) = std::mem::replace(&mut self.last, (code, operands));
        let budget = &self.budget;
        let accesses = self.frames.entry(frame).or_insert_with(|| {
            budget.record(FRAME_BYTES);
            Accesses::default()
        });
        // geth does not look back from an instruction that returns.
        if !matches!(code, op::RETURN | op::REVERT) {
            // Rule OP-051 allows `EXTCODESIZE ISZERO`.
            if let Some(word) =
                last_top.filter(|_| reads_code(last) && (last, code) != (op::EXTCODESIZE, op::ISZERO))
            {
                budget.record(2 * size_of::<Address>());
                accesses.code_reads.push(Address::from_word(word.into()));
            }
            // Rule OP-012 allows `GAS` directly before a call.
            if last == op::GAS && !calls(code) {
                count(&mut accesses.opcodes, U64::from(op::GAS), budget);
            }
        }
        if code != op::GAS && !self.ignored[usize::from(code)] {
            count(&mut accesses.opcodes, U64::from(code), budget);
        }
        let slots = &mut accesses.slots;
        match (code, operands) {
            (op::SSTORE, [Some(slot), _]) => count(&mut slots.writes, slot.into(), budget),
            (op::TLOAD, [Some(slot), _]) => count(&mut slots.transient_reads, slot.into(), budget),
            (op::TSTORE, [Some(slot), _]) => count(&mut slots.transient_writes, slot.into(), budget),
            _ => {}
        }
        let target = if calls(code) { operands[1] } else { operands[0].filter(|_| reads_code(code)) };
        if let Some(address) = target.map(|word| Address::from_word(word.into())) {
            accesses.sizes.entry(address).or_insert_with(|| {
                budget.record(ENTRY_BYTES);
                // A failed read has already ended the request.
                CodeSize { contract_size: code_size(context, address).unwrap_or_default(), opcode: code }
            });
        }
    }

    /// Records the result of the instruction that has just run.
    pub(super) fn step_end(&mut self, frame: usize, interp: &mut Interpreter) {
        if !matches!(self.last.0, op::SLOAD | op::KECCAK256) || failure(interp).is_some() {
            return;
        }
        match (self.last, self.frames.get_mut(&frame)) {
            ((op::SLOAD, [Some(slot), _]), Some(Accesses { slots, .. })) => {
                let slot = B256::from(slot);
                if !slots.writes.contains_key(&slot) && !slots.reads.contains_key(&slot) {
                    self.budget.record(ENTRY_BYTES);
                    slots.reads.insert(slot, [interp.stack.peek(0).unwrap_or_default().into()]);
                }
            }
            ((op::KECCAK256, [Some(offset), Some(length)]), _) => {
                let memory = interp.memory.context_memory();
                let rest = memory.get(offset.saturating_to::<usize>()..).unwrap_or_default();
                let preimage = rest.get(..length.saturating_to::<usize>()).unwrap_or_default();
                if !self.preimages.contains(preimage) && self.budget.record(ENTRY_BYTES + preimage.len()) {
                    self.preimages.insert(Bytes::copy_from_slice(preimage));
                }
            }
            _ => {}
        }
    }

    pub(super) fn write(&self, frames: &Frames, json: &mut Json) {
        let none = Accesses::default();
        frames.write(json, |index, json| {
            let accesses = self.frames.get(&index).unwrap_or(&none);
            json.field("accessedSlots", &accesses.slots).field("extCodeAccessInfo", &accesses.code_reads);
            json.field("usedOpcodes", &accesses.opcodes).field("contractSize", &accesses.sizes);
            // geth never sets the flag on the outermost frame.
            let error = frames.all[index].error.as_ref().filter(|_| index > 0);
            json.field("outOfGas", error.is_some_and(|error| error.contains("out of gas")));
            json.optional("keccak", (index == 0 && !self.preimages.is_empty()).then_some(&self.preimages));
        });
    }
}

const fn reads_code(code: u8) -> bool {
    matches!(code, op::EXTCODEHASH | op::EXTCODESIZE | op::EXTCODECOPY)
}

const fn calls(code: u8) -> bool {
    matches!(code, op::CALL | op::CALLCODE | op::DELEGATECALL | op::STATICCALL)
}

fn count<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K, budget: &Budget) {
    *counts.entry(key).or_insert_with(|| {
        budget.record(ENTRY_BYTES);
        0
    }) += 1;
}

/// Returns the size of an account's code without warming the account.
fn code_size(context: &mut impl ContextTr<Journal: JournalExt>, address: Address) -> Option<usize> {
    let info = match context.journal_ref().evm_state().get(&address) {
        Some(account) => account.info.clone(),
        None => context.db_mut().basic(address).ok()??,
    };
    match &info.code {
        _ if info.is_empty_code_hash() => Some(0),
        Some(code) => Some(code.len()),
        None => context.db_mut().code_by_hash(info.code_hash).ok().map(|code| code.len()),
    }
}
