//! A chain's specification, its transactions, and the checks that need no state.

pub mod admin_call;
pub mod admission;
pub mod amendment;
pub mod chain;
pub(crate) mod checks;
pub(crate) mod deployers;
pub mod deposit;
pub mod envelope;
pub mod ev_tx;
pub mod fee_admin;
pub mod fees;
pub mod genesis;
pub mod lockouts;
pub mod pending;
pub mod proposer;
pub mod protections;
pub mod runnable;
mod safe_creation;
pub mod safe_tx;
pub mod sender_list;
pub mod senders;
pub mod state_change;
pub mod tx;
pub mod upcoming;
