//! Account addresses, in Bech32 (BIP 173).

use std::fmt;
use std::str::FromStr;

use baton_messages::types::Hash;
use ripemd::{Digest, Ripemd160};

const PREFIX: &str = "celestia";
const DIGITS: &str = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
/// Digits of 20 bytes and the checksum.
const LENGTH: usize = 38;
const GENERATOR: [u32; 5] = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3];

/// An address with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address(String);

impl Address {
    /// Derives the address of a compressed public key.
    #[must_use]
    pub fn of(public_key: &[u8]) -> Self {
        let hash = Ripemd160::digest(Hash::of(public_key).0);
        let mut digits = Vec::with_capacity(LENGTH);
        for group in hash.chunks(5) {
            let bits = group.iter().fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
            digits.extend(split(bits, 8));
        }
        let sum = checksum(digits.iter().copied().chain([0; 6])) ^ 1;
        digits.extend(split(sum.into(), 6));
        let text: String =
            digits.iter().map(|digit| char::from(DIGITS.as_bytes()[usize::from(*digit)])).collect();
        Self(format!("{PREFIX}1{text}"))
    }
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits = text.strip_prefix(PREFIX).and_then(|rest| rest.strip_prefix('1'));
        let digits = digits
            .filter(|digits| digits.len() == LENGTH)
            .ok_or("decoding bech32 failed: invalid prefix or length")?;
        let digits: Option<Vec<u8>> =
            digits.chars().map(|digit| DIGITS.find(digit)?.try_into().ok()).collect();
        let digits = digits.ok_or("decoding bech32 failed: invalid character not part of charset")?;
        if checksum(digits) != 1 {
            return Err("decoding bech32 failed: invalid checksum");
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Splits a number into digits of five bits, the highest first.
fn split(bits: u64, count: u32) -> impl Iterator<Item = u8> {
    (0..count).rev().map(move |place| ((bits >> (5 * place)) & 31) as u8)
}

fn checksum(digits: impl IntoIterator<Item = u8>) -> u32 {
    let prefix = PREFIX.bytes().map(|byte| byte >> 5).chain([0]).chain(PREFIX.bytes().map(|byte| byte & 31));
    prefix.chain(digits).fold(1_u32, |sum, digit| {
        let terms = (25..).zip(GENERATOR).filter(|(bit, _): &(u32, u32)| (sum >> bit) & 1 == 1);
        terms.fold(((sum & 0x1ff_ffff) << 5) ^ u32::from(digit), |sum, (_, term)| sum ^ term)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn one_mistyped_character_is_refused(key: Vec<u8>, place in 0..47_usize, typed: char) {
            let address = Address::of(&key);
            let mut text = address.to_string();
            assert_eq!(text.parse::<Address>().as_ref(), Ok(&address));
            text.replace_range(place..=place, &typed.to_string());
            assert_eq!(text.parse::<Address>().is_ok(), text == address.0);
        }
    }
}
