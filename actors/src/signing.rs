//! Signs committed blocks, and never two for one height.
//!
//! - [`signer`]: owns the keys and the *guard*, a file with the last header that may be signed.
//! - [`signature_tracker`]: advances a follower's guard to the signatures in the log.
//! - [`key_tracker`]: follows the rotations of the proposer's key.
//!
//! **Receives** `SignHeader` and `CheckGuard` from the executor, and `SignEnvelope` and `SignData` from the DA
//! submitter. Signatures are the **replies** to these messages.
//!
//! **Promise.** The key signs a header only after its block is committed and the guard is on disk (P2).

pub mod key_tracker;
pub mod signature_tracker;
pub mod signer;
