//! The slowest known call of each precompile, and the time per gas that these take on this machine.

use std::time::Duration;

use alloy_primitives::{B256, U256, hex};
use baton_messages::types::Hash;
use revm::precompile::u64_to_address;
use revm::primitives::hardfork::SpecId;
use tokio::time::Instant;

use super::Key;
use crate::execution::machine::precompiles::ethereum;
use crate::rules::chain::Chain;

/// The gas of one turn of a loop around a call.
const LOOP_GAS: u64 = 125;

/// Number of measurements of a call. The fastest counts, because other processes only add time.
const MEASUREMENTS: usize = 3;

/// The generators of the curves.
const BN254_G2: [u8; 128] = hex!(
    "198e9393920d483a7260bfb731fb5d25f1aa493335a9e71297e485b7aef312c2"
    "1800deef121f1e76426a00665e5c4479674322d4f75edadd46debd5cd992f6ed"
    "090689d0585ff075ec9e99ad690c3395bc4b313370b38ef355acdadcd122975b"
    "12c85ea5db8c6deb4aab71808dcb408fe3d1e7690c43d37b4ce6cc0166fa7daa"
);
const BLS_G1: [u8; 48] = hex!(
    "97f1d3a73197d7942695638c4fa9ac0fc3688c4f9774b905" "a14e3a3f171bac586c55e83ff97a1aeffb3af00adb22c6bb"
);
const P256: [u8; 64] = hex!(
    "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296"
    "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5"
);

/// A call of a precompile.
#[derive(Clone, Debug)]
pub struct Call {
    pub name: &'static str,
    pub address: u16,
    pub input: Vec<u8>,
    /// The gas to pass on.
    pub gas: u32,
}

fn words<const N: usize>(numbers: [usize; N]) -> Vec<u8> {
    numbers.map(|number| U256::from(number).to_be_bytes::<32>()).concat()
}

fn output(address: u64, input: &[u8]) -> Vec<u8> {
    let precompile = ethereum(SpecId::OSAKA).get(&u64_to_address(address)).expect("Osaka has it");
    precompile.execute(input, u64::MAX, 0).expect("the input is valid").bytes.to_vec()
}

/// Returns the calls for all of Osaka's precompiles.
#[must_use]
pub fn calls() -> Vec<Call> {
    let call = |name, address, parts: &[&[u8]]| Call { name, address, input: parts.concat(), gas: 1_000_000 };
    // An even modulus needs two exponentiations.
    let modexp = |size: usize, exponent: usize| {
        let ones = vec![0xff; size - 1];
        let sizes = words([size, exponent, size]);
        call("MODEXP", 5, &[&sizes, &ones, &[0xfd], &vec![0xff; exponent], &ones, &[0xfe]])
    };
    let (scalar, signature) = ([0x2b; 32], Key::of(0).sign_hash(B256::repeat_byte(0x2b)).as_bytes());
    let bn254 = output(7, &[&words([1, 2])[..], &scalar].concat());
    let g1 = [3, 4].map(|seed| output(0x10, &words([0, seed])));
    let g2 = [3, 4].map(|seed| output(0x11, &words([0, seed, 0, 5])));
    // The proof is wrong, which shows only after all the work, and uses up the call's gas.
    let proof: [&[u8]; 6] = [&[1], &Hash::of(&BLS_G1).0[1..], &scalar, &scalar, &BLS_G1, &BLS_G1];
    vec![
        call("ECRECOVER", 1, &[&scalar, &words([signature[64].into()]), &signature[..64]]),
        call("SHA-256", 2, &[&[1; 1024]]),
        call("RIPEMD-160", 3, &[&[1; 1024]]),
        call("IDENTITY", 4, &[&[1; 32]]),
        modexp(8, 1024),
        modexp(32, 32),
        call("BN254 addition", 6, &[&words([1, 2]), &bn254]),
        call("BN254 multiplication", 7, &[&bn254, &scalar]),
        call("BN254 pairing", 8, &[&bn254, &BN254_G2]),
        call("BLAKE2", 9, &[&[0, 0, 0x40, 0], &[1; 209]]),
        Call { gas: 50_000, ..call("KZG", 0x0a, &proof) },
        call("BLS G1 addition", 0x0b, &[&g1[0], &g1[1]]),
        call("BLS G1 multiplication", 0x0c, &[&g1[0], &scalar, &g1[1], &scalar]),
        call("BLS G2 addition", 0x0d, &[&g2[0], &g2[1]]),
        call("BLS G2 multiplication", 0x0e, &[&g2[0], &scalar, &g2[1], &scalar]),
        call("BLS pairing", 0x0f, &[&g1[0], &g2[0]]),
        call("BLS G1 mapping", 0x10, &[&words([0, 3])]),
        call("BLS G2 mapping", 0x11, &[&words([0, 3, 0, 5])]),
        call("P-256", 0x100, &[&scalar, &scalar, &[0x35; 32], &P256]),
    ]
}

/// The slowest work that a chain allows.
#[derive(Clone, Copy, Debug)]
pub struct Slowest {
    /// The name of the precompile.
    pub name: &'static str,
    /// The genesis' gas limit of a block, and of a transaction.
    pub block_gas: u64,
    pub tx_gas: u64,
    seconds_per_gas: f64,
}

impl Slowest {
    /// Measures all calls under the forks that are active at `time`, in seconds since the Unix epoch.
    #[must_use]
    pub fn measure(chain: &Chain, time: u64) -> Self {
        let first = chain.first_header(B256::ZERO);
        let active = ethereum(chain.next(&first, time).cfg_env.spec);
        let rate = |call: &Call| {
            let (precompile, began) = (active.get(&u64_to_address(call.address.into()))?, Instant::now());
            let output = precompile.execute(&call.input, call.gas.into(), 0).ok()?;
            let gas = if output.is_success() { output.gas_used } else { call.gas.into() };
            Some(began.elapsed().as_secs_f64() / (gas + LOOP_GAS) as f64)
        };
        let fastest =
            |call: Call| Some(((0..MEASUREMENTS).filter_map(|_| rate(&call)).reduce(f64::min)?, call.name));
        let (seconds_per_gas, name) =
            calls().into_iter().filter_map(fastest).max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or_default();
        let block_gas = chain.next_gas_limit(&first);
        // In Amsterdam, a gas limit may exceed the cap. The excess pays only for new state.
        let tx_gas = revm::context::Cfg::tx_gas_limit_cap(&chain.next(&first, time).cfg_env).min(block_gas);
        Self { name, block_gas, tx_gas, seconds_per_gas }
    }

    /// Returns the time for this much gas.
    #[must_use]
    pub fn time(&self, gas: u64) -> Duration {
        Duration::try_from_secs_f64(self.seconds_per_gas * gas as f64).unwrap_or(Duration::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn osakas_cap_still_bounds_the_time_in_amsterdam() {
        let mut file = crate::fixtures::extensions::extended_genesis(serde_json::Value::Null);
        crate::rules::genesis::add_amsterdam(&mut file, 0);
        assert_eq!(Slowest::measure(&Chain::read(&file.to_string()).unwrap(), 0).tx_gas, 1 << 24);
    }

    #[test]
    fn every_precompile_has_a_call_that_does_all_its_work() {
        let calls = calls();
        for address in ethereum(SpecId::OSAKA).addresses() {
            assert!(calls.iter().any(|call| u64_to_address(call.address.into()) == *address), "{address}");
        }
        for Call { name, address, input, gas } in calls {
            let precompile = ethereum(SpecId::OSAKA).get(&u64_to_address(address.into())).unwrap();
            let status = format!("{:?}", precompile.execute(&input, gas.into(), 0).unwrap().status);
            assert_eq!(
                status,
                if name == "KZG" { "Halt(BlobVerifyKzgProofFailed)" } else { "Success" },
                "{name}"
            );
        }
    }
}
