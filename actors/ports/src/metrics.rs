//! The `metrics!` macro, which declares a struct of Prometheus metrics and registers its fields.

use std::fmt;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Metric, Registry, Unit};

/// Declares a struct of metrics, with `Clone`, `Debug`, `Default` and a `register` method.
///
/// A metric is declared as `field: Type = constructor => "name" in Unit, "help";`. The constructor and the
/// unit are optional. The help text is also the first line of the field's documentation. A field without
/// `=>` is another struct of metrics. Metrics are registered in the order of their declaration.
///
/// * `prefix "…" { … }` groups the fields with a common prefix, which may be empty.
/// * `alias field => "name", "help";` after a group exports a field a second time, with that group's prefix.
/// * `unregistered { … }` at the end holds private fields that are not metrics.
///
/// After a change, update the reference with `baton config metrics > docs/reference/metrics.md`.
///
/// ```
/// use prometheus_client::metrics::counter::Counter;
/// use prometheus_client::metrics::histogram::Histogram;
///
/// baton_ports::metrics! {
///     /// Cache metrics.
///     pub struct Metrics {
///         prefix "cache" {
///             pub hits: Counter => "hits", "Requests served from the cache";
///             pub load: Histogram = Histogram::new([0.1, 1.0]) => "load" in Seconds, "Time to load a value";
///         }
///     }
/// }
///
/// Metrics::default().register(&mut prometheus_client::registry::Registry::default());
/// ```
#[macro_export]
macro_rules! metrics {
    (@or_default) => { Default::default() };
    (@or_default $value:expr) => { $value };

    (@add $group:ident, $nested:expr) => { $nested.add_to(&mut $group) };
    (@add $group:ident, $metric:expr, $name:literal, $help:literal $(, $unit:ident)?) => {
        $group.metric(
            $name,
            $help,
            $crate::metrics!(@or_default $(Some(::prometheus_client::registry::Unit::$unit))?),
            $metric.clone(),
        )
    };

    (
        $(#[$doc:meta])*
        pub struct $metrics:ident {
            $(
                prefix $prefix:literal {
                    $(
                        $(#[$field_doc:meta])*
                        $vis:vis $field:ident: $type:ty $(= $new:expr)?
                        $(=> $name:literal $(in $unit:ident)?, $help:literal)?;
                    )*
                }
                $(alias $alias:ident => $alias_name:literal, $alias_help:literal;)?
            )*
            $(unregistered { $($(#[$other_doc:meta])* $other:ident: $other_type:ty;)* })?
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $metrics {
            $($(
                $(#[doc = concat!($help, ".")] #[doc = ""])?
                $(#[$field_doc])*
                $vis $field: $type,
            )*)*
            $($($(#[$other_doc])* $other: $other_type,)*)?
        }

        impl Default for $metrics {
            fn default() -> Self {
                Self {
                    $($($field: $crate::metrics!(@or_default $($new)?),)*)*
                    $($($other: Default::default(),)*)?
                }
            }
        }

        impl $metrics {
            /// Registers the metrics.
            #[allow(dead_code, reason = "a nested struct is registered through `add_to`")]
            pub fn register(&self, registry: &mut ::prometheus_client::registry::Registry) {
                self.add_to(&mut $crate::metrics::Registrar::for_scrapes(registry));
            }

            /// Registers the metrics through a registrar.
            pub fn add_to(&self, registrar: &mut $crate::metrics::Registrar<'_>) {
                $(
                    let mut group = registrar.prefixed($prefix);
                    $($crate::metrics!(@add group, self.$field $(, $name, $help $(, $unit)?)?);)*
                    $($crate::metrics!(@add group, self.$alias, $alias_name, $alias_help);)?
                )*
            }
        }
    };
}

/// Adds metrics to a registry, either for Prometheus scrapes or to generate the reference in
/// `docs/reference/metrics.md`.
#[derive(Debug)]
pub struct Registrar<'a> {
    registry: &'a mut Registry,
    placeholders: bool,
}

impl<'a> Registrar<'a> {
    /// Creates a registrar that adds the metrics themselves.
    pub fn for_scrapes(registry: &'a mut Registry) -> Self {
        Self { registry, placeholders: false }
    }

    /// Creates a registrar that adds only the name, type and help text of each metric.
    ///
    /// The registry then encodes every metric. A normal scrape omits labelled metrics that have no series
    /// yet.
    pub fn for_reference(registry: &'a mut Registry) -> Self {
        Self { registry, placeholders: true }
    }

    /// Returns a registrar that prepends `prefix` to each name, unless it is empty.
    pub fn prefixed(&mut self, prefix: &str) -> Registrar<'_> {
        let registry = match prefix {
            "" => &mut *self.registry,
            _ => self.registry.sub_registry_with_prefix(prefix),
        };
        Registrar { registry, placeholders: self.placeholders }
    }

    /// Adds one metric.
    pub fn metric(&mut self, name: &str, help: &str, unit: Option<Unit>, metric: impl Metric) {
        if self.placeholders {
            self.insert(name, help, unit, Placeholder(metric.metric_type()));
        } else {
            self.insert(name, help, unit, metric);
        }
    }

    fn insert(&mut self, name: &str, help: &str, unit: Option<Unit>, metric: impl Metric) {
        match unit {
            Some(unit) => self.registry.register_with_unit(name, help, unit, metric),
            None => self.registry.register(name, help, metric),
        }
    }
}

/// A metric with a type and no samples.
#[derive(Debug)]
struct Placeholder(MetricType);

impl EncodeMetric for Placeholder {
    fn encode(&self, _: MetricEncoder<'_>) -> fmt::Result {
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        self.0
    }
}
