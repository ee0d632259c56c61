//! The virtual time that each node's engine has spent on transactions. Each history has its own thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

thread_local! {
    static WORKED: RefCell<BTreeMap<usize, Duration>> = RefCell::default();
}

#[cfg(feature = "evm")]
pub(crate) fn add(node: usize, time: Duration) {
    WORKED.with_borrow_mut(|all| *all.entry(node).or_default() += time);
}

/// Returns a node's time since the last call.
pub(crate) fn take(node: usize) -> Duration {
    WORKED.with_borrow_mut(|all| all.remove(&node)).unwrap_or_default()
}
