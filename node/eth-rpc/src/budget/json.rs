//! A JSON writer with a size limit.

use std::io;
use std::rc::Rc;

use serde::Serialize;
use serde_json::value::RawValue;

use super::Budget;
use crate::error::RpcError;

/// Bytes between two checks of the deadline. One cheap instruction can add megabytes to a trace.
const CHECK_INTERVAL_BYTES: usize = 1 << 16;

/// The text of a large result. It is written directly, because a `serde_json::Value` takes about ten times the
/// memory of its text.
///
/// A write beyond the limit fails the budget. Later writes do nothing, and `finish` returns the error.
#[derive(Debug)]
pub(crate) struct Json {
    text: Vec<u8>,
    budget: Rc<Budget>,
}

impl Json {
    pub(crate) fn new(budget: &Rc<Budget>) -> Self {
        Self { text: Vec::new(), budget: Rc::clone(budget) }
    }

    /// Returns the number of bytes written.
    pub(crate) fn written(&self) -> usize {
        self.text.len()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.budget.has_failed()
    }

    /// Writes punctuation.
    pub(crate) fn raw(&mut self, text: &str) -> &mut Self {
        self.append(text.as_bytes());
        self
    }

    /// Writes the comma before an element or key, unless it is the first of its array or object.
    pub(crate) fn element(&mut self) -> &mut Self {
        match self.text.last() {
            None | Some(b'[' | b'{') => self,
            Some(_) => self.raw(","),
        }
    }

    /// Begins a field. `name` must not need escaping.
    pub(crate) fn key(&mut self, name: &str) -> &mut Self {
        self.element().raw("\"").raw(name).raw("\":")
    }

    pub(crate) fn value(&mut self, value: impl Serialize) -> &mut Self {
        if !self.has_failed()
            && let Err(error) = serde_json::to_writer(&mut *self, &value)
        {
            self.budget.fail(RpcError::new(-32603, error.to_string()));
        }
        self
    }

    pub(crate) fn field(&mut self, name: &str, value: impl Serialize) -> &mut Self {
        self.key(name).value(value)
    }

    /// Writes a field if it has a value.
    pub(crate) fn optional(&mut self, name: &str, value: Option<impl Serialize>) -> &mut Self {
        match value {
            Some(value) => self.field(name, value),
            None => self,
        }
    }

    /// Returns the complete text, or the error that ended the request.
    pub(crate) fn finish(self) -> Result<Box<RawValue>, RpcError> {
        self.budget.result()?;
        let internal = |error: &dyn std::fmt::Display| RpcError::new(-32603, error.to_string());
        let text = String::from_utf8(self.text).map_err(|error| internal(&error))?;
        RawValue::from_string(text).map_err(|error| internal(&error))
    }

    /// Appends `bytes` and returns whether they fit.
    fn append(&mut self, bytes: &[u8]) -> bool {
        let (needed, most) = (self.text.len() + bytes.len(), self.budget.limits.trace_bytes);
        if needed / CHECK_INTERVAL_BYTES > self.text.len() / CHECK_INTERVAL_BYTES {
            self.budget.check_time();
        }
        if self.has_failed() {
            return false;
        }
        if needed > most {
            self.budget.exceed(-32005, &format!("the result is larger than {most} bytes"), "eth.trace_bytes");
            return false;
        }
        if needed > self.text.capacity() {
            // Plain doubling could allocate twice the limit.
            self.text.reserve_exact(needed.saturating_mul(2).max(1024).min(most) - self.text.len());
        }
        self.text.extend_from_slice(bytes);
        true
    }
}

impl io::Write for Json {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.append(bytes) { Ok(bytes.len()) } else { Err(io::ErrorKind::OutOfMemory.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::budget::{Limits, Work};

    #[test]
    fn writing_a_large_result_stops_at_the_deadline() {
        let mut json =
            Json::new(&Budget::start(Limits { timeout: Duration::ZERO, ..Limits::default() }, Work::Trace));
        json.value(vec![0_u8; CHECK_INTERVAL_BYTES]);
        assert!(json.written() < CHECK_INTERVAL_BYTES);
        assert!(json.finish().unwrap_err().message.starts_with("execution timeout"));
    }
}
