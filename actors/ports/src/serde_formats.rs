//! Field formats for `#[serde(with)]`, used by the journal and by the signer's audit log.

/// A hash as a hex string.
pub mod hex_hash {
    use baton_messages::types::Hash;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(hash: &Hash, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(hash)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Hash, D::Error> {
        let mut hash = [0; 32];
        let text = String::deserialize(deserializer)?;
        hex::decode_to_slice(text, &mut hash).map_err(D::Error::custom)?;
        Ok(Hash(hash))
    }
}

/// A timestamp in RFC 3339 format.
pub mod rfc3339 {
    use baton_messages::types::Timestamp;
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error, ser};

    pub fn serialize<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
        let time = jiff::Timestamp::from_nanosecond(time.0.into()).map_err(ser::Error::custom)?;
        time.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        let time = jiff::Timestamp::deserialize(deserializer)?;
        u64::try_from(time.as_nanosecond()).map(Timestamp).map_err(D::Error::custom)
    }
}
