//! The arguments of `baton init`, from which an app prepares its part of a home.

#[doc(hidden)]
pub mod added;
pub mod args;
pub mod ethereum;
