//! Collects a request body in pieces, so that the server's thread copies each byte once.
//!
//! A contiguous buffer would be copied whenever it grows, and large allocations cause page faults. Both would delay
//! every other connection of the thread. The thread that parses the body joins the pieces.

use bytes::Bytes;

use super::error::RpcError;
use super::memory::Reservation;

/// Minimum and maximum capacity of a piece.
const MIN_PIECE_BYTES: usize = 512;
const MAX_PIECE_BYTES: usize = 64 << 10;

/// The received part of a request body.
#[derive(Debug)]
pub(super) struct Pieces {
    /// All pieces except the last are full.
    pieces: Vec<Vec<u8>>,
    len: usize,
    reservation: Reservation,
}

impl Pieces {
    pub(super) const fn new(reservation: Reservation) -> Self {
        Self { pieces: Vec::new(), len: 0, reservation }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Appends bytes.
    ///
    /// # Errors
    ///
    /// Returns an error if the budget is exhausted.
    pub(super) fn push(&mut self, mut more: &[u8]) -> Result<(), RpcError> {
        while !more.is_empty() {
            let Some(last) = self.pieces.last_mut().filter(|last| last.len() < last.capacity()) else {
                // Later pieces double the total, so a small body stays within the account for small buffers.
                let wanted = if self.len == 0 { more.len().next_power_of_two() } else { self.len };
                let capacity = wanted.clamp(MIN_PIECE_BYTES, MAX_PIECE_BYTES);
                self.reservation.grow_to(self.len + capacity)?;
                self.pieces.push(Vec::with_capacity(capacity));
                continue;
            };
            let (fitting, rest) = more.split_at(more.len().min(last.capacity() - last.len()));
            last.extend_from_slice(fitting);
            (self.len, more) = (self.len + fitting.len(), rest);
        }
        Ok(())
    }

    /// Separates the content from its reservation, which can then cover the data that is parsed from it.
    pub(super) fn into_parts(self) -> (Vec<Bytes>, Reservation) {
        (self.pieces.into_iter().map(Bytes::from).collect(), self.reservation)
    }
}

/// Returns the pieces as one buffer. A single piece is not copied.
pub(super) fn join(pieces: Vec<Bytes>) -> Bytes {
    <[Bytes; 1]>::try_from(pieces).map_or_else(|pieces| pieces.concat().into(), |[only]| only)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Budget;

    #[test]
    fn a_body_is_whole_whatever_the_size_of_its_parts() {
        let body: Vec<u8> = (0..200_000_u32).map(|index| (index % 251) as u8).collect();
        for part_bytes in [1, 513, MAX_PIECE_BYTES, body.len()] {
            let mut pieces = Pieces::new(Budget::new(1 << 20, 1 << 20).reservation([10, 0, 0, 1].into()));
            body.chunks(part_bytes).for_each(|part| pieces.push(part).unwrap());
            assert_eq!(pieces.len(), body.len());
            let (pieces, _) = pieces.into_parts();
            assert!(pieces.len() < 16 && pieces.iter().all(|piece| piece.len() <= MAX_PIECE_BYTES));
            assert_eq!(join(pieces), body);
        }
    }

    #[test]
    fn every_piece_is_charged_to_the_budget() {
        let budget = Budget::new(1 << 20, 1 << 20);
        let [mut first, mut second] =
            [1, 2].map(|host| Pieces::new(budget.reservation([10, 0, 0, host].into())));
        first.push(&vec![0; 1 << 19]).unwrap();
        second.push(&vec![0; 1 << 19]).unwrap();
        assert_eq!(second.push(&[0]), Err(RpcError::no_memory()));
        drop(first);
        assert_eq!(second.push(&[0]), Ok(()));
    }
}
