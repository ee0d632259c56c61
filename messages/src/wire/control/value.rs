//! `google.protobuf.Value`, which carries any JSON document.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType};
use prost::{DecodeError, Message, Oneof};
use serde::{Deserialize, Serialize};

/// The largest integer that a protobuf number, a double, holds exactly.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;

/// A JSON document. It is encoded as itself in JSON, and as `google.protobuf.Value` in protobuf.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Json(pub serde_json::Value);

#[derive(Clone, PartialEq, Message)]
struct Value {
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5, 6")]
    kind: Option<Kind>,
}

#[derive(Clone, PartialEq, Oneof)]
enum Kind {
    #[prost(int32, tag = "1")]
    Null(i32),
    #[prost(double, tag = "2")]
    Number(f64),
    #[prost(string, tag = "3")]
    Text(String),
    #[prost(bool, tag = "4")]
    Bool(bool),
    #[prost(message, tag = "5")]
    Object(Object),
    #[prost(message, tag = "6")]
    List(List),
}

#[derive(Clone, PartialEq, Message)]
struct Object {
    #[prost(btree_map = "string, message", tag = "1")]
    fields: BTreeMap<String, Value>,
}

#[derive(Clone, PartialEq, Message)]
struct List {
    #[prost(message, repeated, tag = "1")]
    values: Vec<Value>,
}

impl From<&serde_json::Value> for Value {
    fn from(json: &serde_json::Value) -> Self {
        use serde_json::Value as J;
        let kind = match json {
            J::Null => Kind::Null(0),
            J::Bool(value) => Kind::Bool(*value),
            J::Number(number) => number.as_f64().map_or(Kind::Null(0), Kind::Number),
            J::String(text) => Kind::Text(text.clone()),
            J::Array(values) => Kind::List(List { values: values.iter().map(Self::from).collect() }),
            J::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| (name.clone(), value.into())).collect();
                Kind::Object(Object { fields })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl Value {
    fn into_json(self) -> serde_json::Value {
        match self.kind {
            None | Some(Kind::Null(_)) => serde_json::Value::Null,
            Some(Kind::Number(number)) if number.fract() == 0.0 && number.abs() <= MAX_EXACT => {
                (number as i64).into()
            }
            Some(Kind::Number(number)) => number.into(),
            Some(Kind::Text(text)) => text.into(),
            Some(Kind::Bool(value)) => value.into(),
            Some(Kind::Object(object)) => {
                object.fields.into_iter().map(|(name, value)| (name, value.into_json())).collect()
            }
            Some(Kind::List(list)) => list.values.into_iter().map(Self::into_json).collect(),
        }
    }
}

impl Message for Json {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        Value::from(&self.0).encode_raw(buffer);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut value = Value::default();
        value.merge_field(tag, wire_type, buffer, context)?;
        if value.kind.is_some() {
            self.0 = value.into_json();
        }
        Ok(())
    }

    fn encoded_len(&self) -> usize {
        Value::from(&self.0).encoded_len()
    }

    fn clear(&mut self) {
        self.0 = serde_json::Value::Null;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_document_survives_protobuf() {
        let json = Json(json!({"a": [1, -2, 0.5, "x", null, false], "b": {"c": {}}, "d": 0}));
        assert_eq!(Json::decode(&*json.encode_to_vec()).unwrap(), json);
        assert_eq!(hex::encode(Json(json!({"a": true})).encode_to_vec()), "2a090a070a016112022001");
    }
}
