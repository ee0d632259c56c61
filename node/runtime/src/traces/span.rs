//! A finished span, and OTLP's JSON encoding.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tracing::field::{Field, Visit};
use tracing::span::Attributes;

const KIND_INTERNAL: u8 = 1;
const STATUS_ERROR: u8 = 2;

/// A step that `baton_ports::step!` has recorded.
#[derive(Default)]
pub(super) struct Span {
    name: &'static str,
    trace_id: u128,
    end_ns: u128,
    took_ns: u128,
    attributes: Vec<(&'static str, Value)>,
    error: Option<String>,
}

impl Span {
    #[allow(clippy::disallowed_methods, reason = "a collector needs the machine's time")]
    pub(super) fn ending_now(fields: &Attributes<'_>) -> Self {
        let end_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let mut span = Self { name: fields.metadata().name(), end_ns, ..Self::default() };
        fields.record(&mut span);
        span
    }

    /// Encodes the span. The root's id is half of the trace's id, so that every member can name it as the parent.
    #[allow(clippy::disallowed_methods, reason = "span ids must differ between members and restarts")]
    pub(super) fn encode(self) -> Value {
        let root = format!("{:016x}", self.trace_id >> 64);
        let (id, parent) = if self.name.contains('.') {
            (format!("{:016x}", rand::random::<u64>()), root)
        } else {
            (root, String::new())
        };
        let status =
            self.error.map_or_else(|| json!({}), |error| json!({ "code": STATUS_ERROR, "message": error }));
        json!({
            "traceId": format!("{:032x}", self.trace_id),
            "spanId": id,
            "parentSpanId": parent,
            "name": self.name,
            "kind": KIND_INTERNAL,
            "startTimeUnixNano": self.end_ns.saturating_sub(self.took_ns).to_string(),
            "endTimeUnixNano": self.end_ns.to_string(),
            "attributes": attributes(self.attributes),
            "status": status,
        })
    }
}

impl Visit for Span {
    fn record_u128(&mut self, field: &Field, value: u128) {
        match field.name() {
            "trace_id" => self.trace_id = value,
            "took_ns" => self.took_ns = value,
            "ago_ns" => self.end_ns = self.end_ns.saturating_sub(value),
            _ => self.record_debug(field, &value),
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.attributes.push((field.name(), value.into()));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "error" => self.error = Some(value.to_owned()),
            name => self.attributes.push((name, value.into())),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

fn attributes<'a>(all: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    let typed = |value: Value| match value {
        Value::String(text) => json!({ "stringValue": text }),
        number if number.is_i64() => json!({ "intValue": number.to_string() }),
        other => json!({ "stringValue": other.to_string() }),
    };
    all.into_iter().map(|(key, value)| json!({ "key": key, "value": typed(value) })).collect()
}

/// Describes the node that sends spans.
pub(super) fn resource(all: &BTreeMap<String, String>) -> Value {
    let all = all.iter().map(|(key, value)| (key.as_str(), Value::from(value.as_str())));
    json!({ "attributes": attributes(all) })
}

/// Builds an `ExportTraceServiceRequest`.
pub(super) fn request(resource: &Value, spans: Vec<Span>) -> Value {
    let mut request = json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "scope": { "name": "baton" } }] }] });
    request["resourceSpans"][0]["scopeSpans"][0]["spans"] = spans.into_iter().map(Span::encode).collect();
    request
}
