//! Remembers the Keccak hashes of short inputs.
//!
//! Contracts hash the same mapping keys again and again, and blooms the same addresses and topics. An entry holds its
//! whole input and depends on no state, so it is never stale. Inputs that compete for an entry are hashed again.

use std::cell::RefCell;

use alloy_primitives::{B256, keccak256};
use alloy_trie::KECCAK_EMPTY;
use revm::interpreter::instructions::system;
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Host, InstructionContext, InstructionExecResult};

/// The longest input that is remembered. That of a `CREATE2` address has 85 bytes.
const MAX_INPUT_BYTES: usize = 88;

/// The width of an entry's index. A thread's entries take 256 KiB.
const INDEX_BITS: u32 = 11;

#[derive(Clone, Copy)]
struct Entry {
    padded: [u8; MAX_INPUT_BYTES],
    len: usize,
    hash: B256,
}

const EMPTY: Entry = Entry { padded: [0; MAX_INPUT_BYTES], len: 0, hash: KECCAK_EMPTY };

thread_local! {
    static ENTRIES: RefCell<Vec<Entry>> = RefCell::new(vec![EMPTY; 1 << INDEX_BITS]);
}

/// Returns `keccak256(input)`.
pub(super) fn hash(input: &[u8]) -> B256 {
    let (mut padded, len) = ([0_u8; MAX_INPUT_BYTES], input.len());
    let Some(start) = padded.get_mut(..len) else { return keccak256(input) };
    start.copy_from_slice(input);
    ENTRIES.with_borrow_mut(|entries| {
        let entry = &mut entries[index(&padded)];
        if entry.len != len || entry.padded != padded {
            *entry = Entry { padded, len, hash: keccak256(input) };
        }
        entry.hash
    })
}

/// Chooses an entry by Fibonacci hashing.
fn index(padded: &[u8; MAX_INPUT_BYTES]) -> usize {
    let mut mixed = 0_u64;
    for word in padded.as_chunks::<8>().0 {
        mixed = (mixed.rotate_left(29) ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    (mixed >> (u64::BITS - INDEX_BITS)) as usize
}

/// Executes `KECCAK256`. Every case that fails or expands the memory is left to `revm`.
pub(super) fn instruction<H: Host + ?Sized>(
    context: InstructionContext<'_, H, EthInterpreter>,
) -> InstructionExecResult {
    let InstructionContext { interpreter, host } = context;
    if let &[.., len, offset] = interpreter.stack.data().as_slice()
        && let (Ok(len @ 1..=MAX_INPUT_BYTES), Ok(offset)) = (usize::try_from(len), usize::try_from(offset))
        && offset.saturating_add(len) <= interpreter.memory.len()
        && interpreter.gas.record_regular_cost(host.gas_params().keccak256_cost(len))
    {
        let hash = hash(&interpreter.memory.slice_len(offset, len));
        interpreter.stack.pop()?;
        return interpreter.stack.set(0, hash.into());
    }
    system::keccak256(InstructionContext { interpreter, host })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;
    use revm::interpreter::host::DummyHost;
    use revm::interpreter::{Gas, Instruction, Interpreter};
    use revm::primitives::hardfork::SpecId;

    use super::*;

    /// There are more inputs than entries, and many differ only in trailing zeros.
    #[test]
    fn a_remembered_hash_is_that_of_its_input() {
        for position in 0..100 {
            let mut input = [0_u8; 100];
            input[position] = 1;
            for len in 0..=input.len() {
                let input = &input[..len];
                assert_eq!([hash(input), hash(input)], [keccak256(input); 2], "{input:?}");
            }
        }
    }

    #[test]
    fn the_instruction_has_the_effects_of_revms() {
        let run = |instruction: Instruction<EthInterpreter, DummyHost>, stack: &[U256], gas: u64| {
            let (mut interpreter, mut host) =
                (Interpreter::<EthInterpreter>::default(), DummyHost::new(SpecId::OSAKA));
            // Three words of memory cost nine gas.
            interpreter.gas = Gas::new(9 + gas);
            interpreter.resize_memory(host.gas_params(), 0, 96).unwrap();
            interpreter.memory.set(0, &(0..96).collect::<Vec<u8>>());
            assert!(stack.iter().all(|word| interpreter.stack.push(*word)));
            let result =
                instruction.execute(InstructionContext { interpreter: &mut interpreter, host: &mut host });
            (result, interpreter.gas, interpreter.memory.len(), interpreter.stack.into_data())
        };
        let mut words = [0, 1, 8, 32, 33, 64, 88, 89, 96, u64::MAX].map(U256::from).to_vec();
        words.push(U256::from_limbs([32, 1, 0, 0]));
        let pairs =
            words.iter().flat_map(|len| words.iter().map(move |offset| vec![U256::MAX, *len, *offset]));
        for stack in pairs.chain([vec![], vec![U256::ONE]]) {
            for gas in [0, 5, 6, 11, 12, 18, 1_000] {
                let expected = run(Instruction::new(system::keccak256), &stack, gas);
                assert_eq!(run(Instruction::new(instruction), &stack, gas), expected, "{stack:?}, {gas} gas");
            }
        }
    }
}
