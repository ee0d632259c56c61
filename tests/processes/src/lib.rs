//! Tests of the whole node: real processes in `tests/`, and the examples of the manual.

/// Runs the code examples of the README as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
mod readme {}

/// Runs the code examples of `docs/internals/testing.md` as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/internals/testing.md")]
mod page {}

/// Runs the code examples of `docs/extend/actors.md` as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/extend/actors.md")]
mod actors {}
