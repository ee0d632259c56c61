//! Starts the journal, which runs before the node's other actors.

use actix::{Actor, Addr, Arbiter};
use baton_actors::support::journal::Journal;

/// Capacity of the journal's mailbox. If it overflows, the journal reads the missed blocks from the store.
const JOURNAL_MAILBOX: usize = 4096;

/// Starts the journal on a dedicated thread.
pub fn start(journal: Journal) -> Addr<Journal> {
    Journal::start_in_arbiter(&Arbiter::new().handle(), move |ctx| {
        ctx.set_mailbox_capacity(JOURNAL_MAILBOX);
        journal
    })
}
