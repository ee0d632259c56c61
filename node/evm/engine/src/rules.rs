//! A chain's specification, its transactions, and the checks that need no state.

pub mod admission;
#[doc(hidden)]
pub mod amendment;
pub mod chain;
pub mod checks;
pub(crate) mod deployers;
pub mod deposit;
pub mod envelope;
pub mod ev_tx;
#[doc(hidden)]
pub mod fee_admin;
pub mod fees;
pub mod genesis;
pub(crate) mod pending;
pub mod proposer;
pub mod runnable;
#[doc(hidden)]
pub mod sender_list;
pub mod senders;
#[doc(hidden)]
pub mod state_change;
pub mod tx;
