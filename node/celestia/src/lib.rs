//! Celestia's blob transactions: `blobs -> signed transaction -> consensus node -> DA height` (ADR 80).
//!
//! Only Baton's own packages use this one, so its items may change in any release.

#![warn(unreachable_pub)]

pub mod address;
pub mod endpoint;
pub mod fee;
pub mod funds;
pub mod key;
pub mod poster;
pub mod probe;
pub mod proto;
mod reply;
pub mod tx;
mod verdict;
