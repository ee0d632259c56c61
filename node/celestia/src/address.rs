//! Account addresses, in Bech32 (BIP 173).

use std::fmt;
use std::str::FromStr;

use baton_messages::types::Hash;
use bech32::primitives::decode::{CheckedHrpstring, CheckedHrpstringError};
use bech32::{Bech32, Hrp};
use ripemd::{Digest, Ripemd160};

const PREFIX: Hrp = Hrp::parse_unchecked("celestia");
const ADDRESS_BYTES: usize = 20;

/// An address with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address(String);

impl Address {
    /// Derives the address of a compressed public key.
    #[must_use]
    pub fn of(public_key: &[u8]) -> Self {
        Self::encode(&Ripemd160::digest(Hash::of(public_key).0).into())
    }

    fn encode(bytes: &[u8; ADDRESS_BYTES]) -> Self {
        Self(bech32::encode::<Bech32>(PREFIX, bytes).expect("an address is shorter than Bech32's limit"))
    }
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let checked = CheckedHrpstring::new::<Bech32>(text).map_err(|error| match error {
            CheckedHrpstringError::Checksum(_) => "decoding bech32 failed: invalid checksum",
            _ => "decoding bech32 failed: invalid character or separator",
        })?;
        let bytes: Vec<u8> = checked.byte_iter().collect();
        match bytes[..].try_into().map(Self::encode) {
            // The comparison refuses another prefix, upper case and padding.
            Ok(address) if address.0 == text => Ok(address),
            _ => Err("decoding bech32 failed: invalid prefix or length"),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lowercase_address_of_an_account_is_accepted() {
        let encode = |prefix, bytes: &[u8]| bech32::encode::<Bech32>(prefix, bytes).unwrap();
        let valid = encode(PREFIX, &[7; 20]);
        assert_eq!(valid.parse::<Address>().unwrap().to_string(), valid);
        for text in [
            valid.to_uppercase(),
            encode(PREFIX, &[7; 32]),
            encode(Hrp::parse_unchecked("cosmos"), &[7; 20]),
            bech32::encode::<bech32::Bech32m>(PREFIX, &[7; 20]).unwrap(),
        ] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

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
