//! Engine API authentication: each request carries a JWT signed with a shared secret (HS256).

use std::fmt;

use alloy_primitives::hex;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde::Serialize;

/// Lifetime of a token, in seconds. Ethereum clients also require the issue time to be within a minute of
/// their own clock.
const TOKEN_LIFETIME_SECS: u64 = 3_600;

/// The claims of a token, in Unix seconds.
#[derive(Serialize)]
struct Claims {
    iat: u64,
    exp: u64,
}

/// The JWT secret shared by the node and the Ethereum client.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Secret {
    /// Parses a JWT secret file: 32 bytes in hex, with an optional `0x` prefix and surrounding whitespace.
    ///
    /// # Errors
    ///
    /// Returns an error that describes the expected format if `text` does not match it.
    pub fn read(text: &str) -> Result<Self, &'static str> {
        let text = text.trim();
        if text.is_empty() {
            return Err(
                "it is empty; it must contain 32 bytes in hex, as `openssl rand -hex 32` writes them",
            );
        }
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| "it must contain 32 bytes in hex: 64 digits")?;
        Ok(Self(bytes))
    }

    /// Returns a token issued at `now`, in Unix seconds.
    #[must_use]
    pub(crate) fn token(&self, now: u64) -> String {
        let claims = Claims { iat: now, exp: now.saturating_add(TOKEN_LIFETIME_SECS) };
        let key = EncodingKey::from_secret(&self.0).expect("the secret is not empty");
        jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &key)
            .expect("the key suits HS256, and the claims are numbers")
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn a_secret_is_32_bytes_in_hex() {
        let text = "7365637265747365637265747365637265747365637265747365637265747365";
        let secret = Secret::read(text).unwrap();
        assert_eq!(Secret::read(&format!("  0x{text}\r\n")), Ok(secret.clone()));
        assert_eq!(format!("{secret:?}"), "Secret");
        for bad in ["", "\n", "0x", &text[2..], &format!("{text}00"), &format!("{}zz", &text[2..])] {
            assert!(Secret::read(bad).is_err(), "{bad:?}");
        }
    }

    /// The expected signature was computed with Python's `hmac`.
    #[test]
    fn a_token_is_signed_according_to_rfc_7515() {
        let secret = Secret([7; 32]);
        let token = secret.token(1_700_000_000);
        let parts: Vec<&str> = token.split('.').collect();
        let claims = URL_SAFE_NO_PAD.decode(parts[1]).unwrap();
        assert_eq!(claims, br#"{"iat":1700000000,"exp":1700003600}"#);
        assert_eq!(parts[0], "eyJ0eXAiOiJKV1QiLCJhbGciOiJIUzI1NiJ9");
        assert_eq!(parts[2], "CLb4g79-eduvHCTBh7hwkepGD89-ar3L7ktB5MXtXM8");
    }
}
