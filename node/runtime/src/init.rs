//! The arguments of `baton init`, from which an app prepares its part of a home.

pub mod args;
pub mod ethereum;
