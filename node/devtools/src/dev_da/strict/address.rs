//! Celestia's account addresses, in Bech32 (BIP 173).

/// The account that pays if a submission names none.
pub const DEFAULT: &str = "celestia1pppppppppppppppppppppppppppppppp5q7ged";

const PREFIX: &str = "celestia";
const DIGITS: &str = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
/// Digits of 20 bytes and the checksum.
const LENGTH: usize = 38;
const GENERATOR: [u32; 5] = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3];

pub fn check(address: &str) -> Result<(), &'static str> {
    let digits = address.strip_prefix(PREFIX).and_then(|rest| rest.strip_prefix('1'));
    let digits = digits
        .filter(|digits| digits.len() == LENGTH)
        .ok_or("decoding bech32 failed: invalid prefix or length")?;
    let digits: Option<Vec<u8>> = digits.chars().map(|digit| DIGITS.find(digit)?.try_into().ok()).collect();
    let digits = digits.ok_or("decoding bech32 failed: invalid character not part of charset")?;
    let prefix = PREFIX.bytes().map(|byte| byte >> 5).chain([0]).chain(PREFIX.bytes().map(|byte| byte & 31));
    let sum = prefix.chain(digits).fold(1_u32, |sum, digit| {
        let terms = (25..).zip(GENERATOR).filter(|(bit, _): &(u32, u32)| (sum >> bit) & 1 == 1);
        terms.fold(((sum & 0x1ff_ffff) << 5) ^ u32::from(digit), |sum, (_, term)| sum ^ term)
    });
    if sum == 1 { Ok(()) } else { Err("decoding bech32 failed: invalid checksum") }
}
