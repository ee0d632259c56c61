//! Parses and prints fees and addresses for the command line.

use alloy_primitives::Address;

/// One gwei, in wei.
pub const GWEI: u64 = 1_000_000_000;

/// The minimum base fee, in wei, from which Ethereum's gas pays for DA at the prices in `docs/ethereum/fees.md`.
pub const DA_COVERING_FEE: u64 = 4 * GWEI;

/// Maximum length of a mistyped address that an error repeats.
const MAX_SHOWN_BYTES: usize = 48;

/// The units of a fee, with their decimal places. A number without a unit is in wei.
const UNITS: [(&str, usize); 4] = [("gwei", 9), ("wei", 0), ("ether", 18), ("", 0)];

/// Parses a fee such as `450000000` or `0.45gwei` into wei.
///
/// # Errors
///
/// Returns an error if the text is not a whole number of wei below 2^64.
pub fn parse_fee(text: &str) -> Result<u64, String> {
    let lowercase = text.trim().to_ascii_lowercase();
    let wei = UNITS.iter().find_map(|(unit, places)| {
        let number = lowercase.strip_suffix(unit)?.trim_end();
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let is_number =
            !whole.is_empty() && whole.chars().chain(fraction.chars()).all(|c| c.is_ascii_digit());
        let fraction =
            Some(fraction.trim_end_matches('0')).filter(|digits| is_number && digits.len() <= *places)?;
        format!("{whole}{fraction:0<width$}", width = *places).parse().ok()
    });
    wei.ok_or_else(|| {
        format!("{text:?} is not a fee: write whole wei below 2^64, or an amount like 0.45gwei")
    })
}

/// Prints a fee in gwei, without trailing zeros.
#[must_use]
pub fn format_fee(wei: u64) -> String {
    let number = format!("{}.{:09}", wei / GWEI, wei % GWEI);
    format!("{} gwei", number.trim_end_matches('0').trim_end_matches('.'))
}

/// Prints a fee in both gwei and wei, so that neither is mistaken for the other.
#[must_use]
pub fn format_exact_fee(wei: u64) -> String {
    format!("{} ({wei} wei)", format_fee(wei))
}

/// Parses an address. An address in mixed case must have a valid EIP-55 checksum.
///
/// # Errors
///
/// Returns an error if the text is not 20 bytes in hex, or its checksum is wrong.
pub fn parse_address(text: &str) -> Result<Address, String> {
    let text = text.trim();
    if text.len() > MAX_SHOWN_BYTES {
        return Err("the value is too long for an address, and is not shown because it may be a private key"
            .to_owned());
    }
    let is_mixed = |hex: &str| {
        hex.contains(|c: char| c.is_ascii_uppercase()) && hex.contains(|c: char| c.is_ascii_lowercase())
    };
    let address = if text.strip_prefix("0x").is_some_and(is_mixed) {
        Address::parse_checksummed(text, None).map_err(|error| error.to_string())
    } else {
        text.parse::<Address>().map_err(|error| error.to_string())
    };
    address.map_err(|error| format!("{text:?} is no address: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fee_is_a_whole_number_of_wei() {
        for (text, wei) in [
            ("7", 7),
            ("7wei", 7),
            ("0.45gwei", 450_000_000),
            (" 2 Gwei", 2 * GWEI),
            ("0.001ether", GWEI * 1_000_000),
        ] {
            assert_eq!(parse_fee(text), Ok(wei));
            assert_eq!(parse_fee(&format_fee(wei)), Ok(wei));
        }
        for text in
            ["", "gwei", "-1", "+1", "0.45", "0.0000000001gwei", "1e9", "1.2.3gwei", "19ether", "1 kwei"]
        {
            assert!(parse_fee(text).is_err(), "{text}");
        }
        assert_eq!([0, 10 * GWEI].map(format_fee), ["0 gwei", "10 gwei"]);
    }
}
