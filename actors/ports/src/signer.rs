//! The files of a signer: secrets, and the storage of the double-sign guard.

pub mod access;
pub mod files;
pub mod guard;
mod guard_file;
pub mod slot;

pub use guard_file::FileGuard;
