//! Tickets for prepared hand-offs.
//!
//! A ticket is a random number in the memory of the leader that issued it. No other member can redeem it, and a
//! restart voids it.

use std::collections::VecDeque;
use std::time::Duration;

use baton_messages::types::Term;
use tokio::time::Instant;

/// Time for which a ticket is valid.
pub(crate) const TICKET_LIFETIME: Duration = Duration::from_secs(60);

/// Maximum number of open tickets. A further ticket voids the oldest.
const MAX_TICKETS: usize = 256;

/// A prepared hand-off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ticket {
    pub(super) id: Vec<u8>,
    pub(super) term: Term,
    /// The target's name.
    pub(super) to: String,
    pub(super) issued: Instant,
}

/// The reason why a ticket is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Void {
    #[error("the ticket was already used, or this leader did not issue it: prepare the hand-off again")]
    Unknown,
    #[error("the ticket is older than {TICKET_LIFETIME:?}: prepare the hand-off again")]
    Expired,
    #[error("the ticket is from term {0}, which has ended: prepare the hand-off again")]
    Term(Term),
}

/// The open tickets, oldest first.
#[derive(Debug, Default)]
pub(super) struct Tickets(VecDeque<Ticket>);

impl Tickets {
    pub(super) fn issue(&mut self, ticket: Ticket) {
        if self.0.len() >= MAX_TICKETS {
            self.0.pop_front();
        }
        self.0.push_back(ticket);
    }

    /// Returns a ticket's target, without using the ticket.
    pub(super) fn target(&self, id: &[u8]) -> Option<String> {
        self.0.iter().find(|ticket| ticket.id == id).map(|ticket| ticket.to.clone())
    }

    /// Uses a ticket, and returns its target.
    pub(super) fn redeem(&mut self, id: &[u8], term: Term, now: Instant) -> Result<String, Void> {
        let index = self.0.iter().position(|ticket| ticket.id == id);
        match index.and_then(|index| self.0.remove(index)).ok_or(Void::Unknown)? {
            ticket if ticket.term != term => Err(Void::Term(ticket.term)),
            ticket if now > ticket.issued + TICKET_LIFETIME => Err(Void::Expired),
            ticket => Ok(ticket.to),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_works_once_in_its_term_for_a_minute() {
        let issued = Instant::now();
        for (id, term, seconds, result) in [
            (1, 3, 60, Ok("b".to_owned())),
            (1, 3, 61, Err(Void::Expired)),
            (1, 4, 0, Err(Void::Term(Term(3)))),
            (2, 3, 0, Err(Void::Unknown)),
        ] {
            let mut tickets = Tickets::default();
            tickets.issue(Ticket { id: vec![1], term: Term(3), to: "b".to_owned(), issued });
            assert_eq!(tickets.redeem(&[id], Term(term), issued + Duration::from_secs(seconds)), result);
            assert_eq!(tickets.redeem(&[id], Term(3), issued), Err(Void::Unknown));
        }
    }

    #[test]
    fn the_number_of_open_tickets_is_limited() {
        let (mut tickets, issued) = (Tickets::default(), Instant::now());
        for number in 0..=MAX_TICKETS {
            tickets.issue(Ticket {
                id: number.to_be_bytes().into(),
                term: Term(1),
                to: "b".to_owned(),
                issued,
            });
        }
        assert_eq!(tickets.target(&0_usize.to_be_bytes()), None);
        assert_eq!(tickets.target(&1_usize.to_be_bytes()).as_deref(), Some("b"));
    }
}
