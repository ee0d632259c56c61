//! Spans for export: the steps of a transaction, a block or a failover (ADR 63).
//!
//! A trace's id is derived from its subject, so members agree on ids and sampling without a message. A step is
//! recorded when it ends, as a `tracing` span that carries its duration.

use std::sync::OnceLock;

use baton_messages::types::{Hash, Height, Term};

/// The `tracing` target of exported spans.
pub const TARGET: &str = "baton_spans";

static SAMPLER: OnceLock<Sampler> = OnceLock::new();

/// The subject of a trace.
#[derive(Clone, Copy, Debug)]
pub enum Trace {
    Tx(Hash),
    Block(Height),
    /// The change of leader that began this term.
    Failover(Term),
}

struct Sampler {
    chain: String,
    rate: f64,
}

/// Starts recording a share of this process's traces. Only the first call has an effect.
pub fn enable(chain: &str, rate: f64) {
    SAMPLER.get_or_init(|| Sampler { chain: chain.to_owned(), rate });
}

/// Returns whether this process records spans.
#[inline]
#[must_use]
pub fn is_enabled() -> bool {
    SAMPLER.get().is_some()
}

impl Trace {
    /// Returns the trace's id if it is sampled. Failovers are rare, so all of them are.
    #[must_use]
    pub fn sampled_id(self) -> Option<u128> {
        let Sampler { chain, rate } = SAMPLER.get()?;
        let (digest, rate) = match self {
            Self::Tx(hash) => (hash, *rate),
            Self::Block(height) => (Hash::of(format!("{chain}/block/{}", height.0).as_bytes()), *rate),
            Self::Failover(term) => {
                (Hash::of(format!("{chain}/failover/{}", term.0).as_bytes()), rate.ceil())
            }
        };
        let id = u128::from_be_bytes(*digest.0.first_chunk()?);
        (f64::from(id as u32) < rate * 2f64.powi(32)).then_some(id)
    }
}

/// Records a step that ends now in each of several traces: `step!(name, traces, duration, fields...)`.
///
/// A name without a dot marks the trace's root. The field `ago_ns` moves the end into the past. No argument is
/// evaluated unless spans are enabled.
#[macro_export]
macro_rules! step {
    ($name:literal, $traces:expr, $took:expr $(, $($field:tt)+)?) => {
        if $crate::spans::is_enabled() {
            use $crate::spans::Trace;
            for id in IntoIterator::into_iter($traces).filter_map(Trace::sampled_id) {
                let _span = ::tracing::info_span!(
                    target: $crate::spans::TARGET,
                    parent: None,
                    $name,
                    trace_id = id,
                    took_ns = $took.as_nanos()
                    $(, $($field)+)?
                );
            }
        }
    };
}
