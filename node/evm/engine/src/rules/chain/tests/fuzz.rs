//! Reads randomly mutated genesis files.
//!
//! `BATON_GENESIS_FUZZ_CASES` sets the number of files, and `BATON_SEED` the seed of the first.

use alloy_consensus::TxEip1559;
use alloy_primitives::{TxKind, keccak256};
use baton_messages::types::Tx;

use super::fingerprint::EVERY_FIELD;
use super::{assert_same, halts, slips, with_account};
use crate::dev::{FIRST_KEY, Key, evnode};
use crate::rules::chain::reading::legacy;
use crate::rules::chain::{Chain, GenesisError, Reading};

/// Number of files in an ordinary test run.
const QUICK_CASES: u64 = 1_000;

/// Values at the limits of the types, and forms on which readers disagree. Separated by spaces.
const VALUES: &str = r#"0 1 -1 1.0 1e3 21000 9223372036854775807 18446744073709551615 18446744073709551616
    100000000001 null true [] {} [1,2] "" "0x" "0X1" "0x0" "0x00" "0x01" "0x0001" "0b1" "1_0" "+1" "010" "0x0x1"
    "\u0030x1" "\ud800" "é" "0xef01" "0xef0100" "0xef0100abababababababababababababababababababab" "0x5f5ffd"
    "0xffffffffffffffff" "0xffffffffffffffffffffffffffffffff" "0x0000000000000000000000000000000000000000"
    "0xffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" "0x00000961Ef480Eb55e80D19ad83579A64c007002"
    {"balance":1} {"target":0,"max":0,"baseFeeUpdateFraction":1}"#;

/// Names to insert. Separated by spaces.
const NAMES: &str = "chainId gasLimit alloc nonce timestamp extraData coinbase baseFeePerGas excessBlobGas \
    blobGasUsed slotNumber number parentHash balance code storage secretKey pragueTime osakaTime bpo2Time \
    blobSchedule prague osaka bpo1 depositContractAddress terminalTotalDifficultyPassed legacyReading evolve \
    0x01 0x0001 0x1";

/// A deterministic source of choices.
struct Choices {
    seed: u64,
    count: u64,
}

impl Choices {
    fn below(&mut self, limit: usize) -> usize {
        self.count += 1;
        let hash = keccak256([self.seed.to_be_bytes(), self.count.to_be_bytes()].concat());
        usize::from(u16::from_be_bytes([hash[0], hash[1]])) % limit
    }

    fn word(&mut self, words: &str) -> String {
        let words: Vec<&str> = words.split_whitespace().collect();
        words[self.below(words.len())].to_owned()
    }
}

/// Splits JSON without escapes into punctuation and the names and values between it.
fn tokens(text: &str) -> Vec<String> {
    let spaced = "{}:,".chars().fold(text.to_owned(), |text, mark| text.replace(mark, &format!(" {mark} ")));
    spaced.split_whitespace().map(str::to_owned).collect()
}

fn mutate(tokens: &mut Vec<String>, choices: &mut Choices) {
    let colons: Vec<usize> = (1..tokens.len() - 2).filter(|at| tokens[*at] == ":").collect();
    let colon = colons[choices.below(colons.len())];
    let (name, value) = (colon - 1, colon + 1);
    match choices.below(8) {
        0..=2 if tokens[value] != "{" => tokens[value] = choices.word(VALUES),
        3 => tokens[name] = tokens[name].to_lowercase(),
        4 => tokens[name] = format!("\"{}\"", choices.word(NAMES)),
        5 => {
            let at = choices.below(tokens.len());
            let mut characters: Vec<char> = tokens[at].chars().collect();
            let (index, new) = (choices.below(characters.len()), choices.below(128));
            characters[index] = char::from(u8::try_from(new).unwrap());
            tokens[at] = characters.into_iter().collect();
        }
        kind => {
            let new =
                if kind == 6 { tokens[name].to_uppercase() } else { format!("\"{}\"", choices.word(NAMES)) };
            tokens.insert(name, format!("{new}:{},", choices.word(VALUES)));
        }
    }
}

/// Calls every account of the genesis, and checks that the chain continues.
fn run(chain: Chain) {
    let key = Key::new(FIRST_KEY).unwrap();
    let calls = chain.genesis().alloc.keys().zip(0..).map(|(to, nonce)| {
        let (chain_id, to, max_fee_per_gas) = (chain.id(), TxKind::Call(*to), 1_000_000_000);
        let tx =
            TxEip1559 { chain_id, nonce, gas_limit: 50_000, max_fee_per_gas, to, ..TxEip1559::default() };
        Tx(key.raw(tx).0)
    });
    let calls = calls.collect();
    halts::execute(chain, calls);
}

/// Checks one file, and returns whether an empty store accepts it.
fn check(text: &str, executes: bool) -> bool {
    let (new, old) = (Reading::for_empty_store(text), legacy(text));
    if let Ok(old) = &old {
        assert_same(&Reading::for_existing_chain(text).unwrap().chain, old, text);
    }
    match new {
        Ok(Reading { chain, .. }) => {
            assert!(chain.summary().starts_with(&format!("chain id {},", chain.id())), "{text}");
            // The legacy reader accepts system contracts that fail.
            if executes && !text.contains("legacyReading") {
                run(chain);
            }
            true
        }
        // Only a syntax error may lack a field name.
        Err(GenesisError::Malformed(_)) => {
            let is_object =
                serde_json::from_str::<serde_json::Value>(text).is_ok_and(|json| json.is_object());
            assert!(!is_object || text.contains("legacyReading"), "{text}");
            false
        }
        Err(_) => false,
    }
}

/// Prints the current case if the test panics.
struct Case(u64, String);

impl Drop for Case {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("failed with BATON_SEED={}: {}", self.0, self.1);
        }
    }
}

#[test]
fn mutated_files_are_refused_or_read_as_before() {
    let variable = |name: &str| std::env::var(name).ok().map(|value| value.parse::<u64>().expect(name));
    let first = variable("BATON_SEED").unwrap_or(0);
    let cases = variable("BATON_GENESIS_FUZZ_CASES").unwrap_or(QUICK_CASES);
    let sender = format!(
        r#""alloc": {{ "{}": {{ "balance": "0xffffffffffffffff" }},"#,
        Key::new(FIRST_KEY).unwrap().address()
    );
    let contract = with_account(r#""balance": 1, "nonce": 1, "code": "0x00", "storage": {"0x01": "0x02"}"#);
    let funded = |text: &str| tokens(&text.replace(r#""alloc": {"#, &sender));
    let valid = [EVERY_FIELD, &contract, &evnode::genesis()].map(funded);
    let slips: Vec<_> = slips().iter().map(|(text, _)| funded(text)).collect();
    let mut accepted = 0;
    for seed in first..first + cases {
        let mut choices = Choices { seed, count: 0 };
        let corpus = if choices.below(4) == 0 { &slips[..] } else { &valid[..] };
        let mut tokens = corpus[choices.below(corpus.len())].clone();
        for _ in 0..=choices.below(3) {
            mutate(&mut tokens, &mut choices);
        }
        let case = Case(seed, tokens.concat());
        // Execution takes much longer than reading.
        accepted += u64::from(check(&case.1, seed.is_multiple_of(4)));
    }
    eprintln!("{accepted} of {cases} files were accepted");
    assert!(cases < QUICK_CASES || (cases / 10..cases * 9 / 10).contains(&accepted), "{accepted} of {cases}");
}
