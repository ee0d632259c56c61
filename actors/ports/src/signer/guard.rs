//! The interface of the storage that holds the double-sign guard.

use super::slot::Slots;

/// Failure to read or write the guard's storage.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct GuardIo(pub String);

/// Storage for the guard's two slots.
pub trait GuardStore: Send + 'static {
    /// Reads both slots.
    ///
    /// # Errors
    ///
    /// Returns an error if the storage cannot be read.
    fn read(&mut self) -> Result<Slots, GuardIo>;

    /// Overwrites slot 0 or 1. The write is durable only after `sync`. A crash before the sync may leave the
    /// slot partly written.
    ///
    /// # Errors
    ///
    /// Returns an error if the guard does not exist or the device fails. Nothing may be signed in that case.
    fn write(&mut self, slot: usize, bytes: &[u8]) -> Result<(), GuardIo>;

    /// Makes earlier writes durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the guard does not exist or the device fails. Nothing may be signed in that case.
    fn sync(&mut self) -> Result<(), GuardIo>;

    /// Atomically creates or replaces the guard, with these bytes in slot 0 and an empty slot 1. The new
    /// guard is durable on return.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. An existing guard is never left partly overwritten.
    fn create(&mut self, slot: &[u8]) -> Result<(), GuardIo>;

    /// Returns the guard's location, for log lines and errors.
    fn place(&self) -> String;
}
