//! Bounds the memory that requests and unsent answers hold, in total and per client.
//!
//! Small and large buffers are accounted separately, so that large transfers cannot crowd out ordinary
//! requests. One client gets at most half of either account, and the last quarter is kept for clients that
//! hold little.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use baton_messages::sync::Mutex;
use bytes::Bytes;
use serde::Serialize;

use super::error::RpcError;

/// Maximum size of a buffer that counts as small.
const SMALL_BYTES: usize = 64 << 10;

/// A client holds little if it has one buffer, or at most this fraction of an account.
const LITTLE_DIVISOR: usize = 128;

/// Initial capacity of a buffer.
const FIRST_BYTES: usize = 512;

/// A limit on the total size of one kind of buffer.
#[derive(Debug)]
pub(super) struct Budget(Mutex<[Account; 2]>);

#[derive(Debug)]
struct Account {
    limit: usize,
    total: usize,
    /// Bytes per client, for the clients that hold any.
    clients: HashMap<IpAddr, usize>,
}

impl Account {
    /// Returns whether `client` may hold another buffer.
    ///
    /// A client's only buffer may exceed its share, and the only buffer of all may exceed the limit. A valid
    /// block therefore stays readable, whatever its size.
    fn admits(&self, client: IpAddr, bytes: usize) -> bool {
        let holds_at_most = |share| self.clients.get(&client).is_none_or(|held| held + bytes <= share);
        let is_scarce = self.total + bytes > self.limit - self.limit / 4;
        let share = self.limit / if is_scarce { LITTLE_DIVISOR } else { 2 };
        self.total == 0 || (self.total + bytes <= self.limit && holds_at_most(share))
    }

    fn add(&mut self, client: IpAddr, bytes: usize) {
        if bytes > 0 {
            self.total += bytes;
            *self.clients.entry(client).or_default() += bytes;
        }
    }

    fn remove(&mut self, client: IpAddr, bytes: usize) {
        self.total -= bytes;
        if let Some(held) = self.clients.get_mut(&client) {
            *held -= bytes;
            if *held == 0 {
                self.clients.remove(&client);
            }
        }
    }
}

impl Budget {
    /// Creates a budget with limits for all small and for all large buffers, in bytes.
    pub(super) fn new(small: usize, large: usize) -> Arc<Self> {
        let account = |limit| Account { limit, total: 0, clients: HashMap::new() };
        Arc::new(Self(Mutex::new([account(small), account(large)])))
    }

    /// Returns an empty reservation.
    pub(super) fn reservation(self: &Arc<Self>, client: IpAddr) -> Reservation {
        Reservation { budget: Arc::clone(self), client, bytes: 0 }
    }
}

/// The share of a budget that one buffer holds, released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<Budget>,
    client: IpAddr,
    bytes: usize,
}

impl Reservation {
    /// Raises the reservation to at least `bytes`.
    ///
    /// # Errors
    ///
    /// Returns an error, and keeps the old size, if the budget or the client's share is exhausted.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<(), RpcError> {
        if bytes <= self.bytes || self.resize(bytes) { Ok(()) } else { Err(RpcError::no_memory()) }
    }

    fn resize(&mut self, bytes: usize) -> bool {
        self.resize_if(bytes, Account::admits)
    }

    fn resize_if(&mut self, bytes: usize, admits: fn(&Account, IpAddr, usize) -> bool) -> bool {
        let mut accounts = self.budget.0.lock();
        let index = |bytes: usize| usize::from(bytes > SMALL_BYTES);
        accounts[index(self.bytes)].remove(self.client, self.bytes);
        let is_granted = bytes == 0 || admits(&accounts[index(bytes)], self.client, bytes);
        if is_granted {
            self.bytes = bytes;
        }
        accounts[index(self.bytes)].add(self.client, self.bytes);
        is_granted
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// A byte buffer that reserves its memory as it grows.
#[derive(Debug)]
pub(super) struct Buffer {
    bytes: Vec<u8>,
    reservation: Reservation,
}

impl Buffer {
    pub(super) const fn new(reservation: Reservation) -> Self {
        Self { bytes: Vec::new(), reservation }
    }

    pub(super) const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Appends bytes.
    ///
    /// # Errors
    ///
    /// Returns an error if the budget is exhausted.
    pub(super) fn push(&mut self, more: &[u8]) -> Result<(), RpcError> {
        let needed = self.bytes.len() + more.len();
        if needed > self.bytes.capacity() {
            let capacity = if needed <= SMALL_BYTES {
                needed.next_power_of_two().max(FIRST_BYTES)
            } else {
                needed + needed / 4
            };
            self.reservation.grow_to(capacity)?;
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        self.bytes.extend_from_slice(more);
        Ok(())
    }

    /// Appends a few bytes, and charges them even if the budget is exhausted.
    pub(super) fn push_anyway(&mut self, more: &[u8]) {
        if self.push(more).is_err() {
            self.bytes.reserve_exact(more.len());
            self.bytes.extend_from_slice(more);
            self.reservation.resize_if(self.bytes.capacity(), |_, _, _| true);
        }
    }

    /// Appends `value` as JSON. After an error, the buffer ends with a part of the value.
    ///
    /// # Errors
    ///
    /// Returns an error as soon as the JSON exceeds `limit` bytes or the budget is exhausted.
    pub(super) fn push_json(&mut self, value: &impl Serialize, limit: usize) -> Result<(), RpcError> {
        let mut writer = Writer { buffer: self, left: limit, refusal: None };
        let written = serde_json::to_writer(&mut writer, value);
        written.map_err(|error| writer.refusal.unwrap_or_else(|| RpcError::internal(&error)))
    }

    /// Shortens the buffer, and releases the memory of a large discarded part.
    pub(super) fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
        let capacity = len + FIRST_BYTES;
        if self.bytes.capacity() > capacity + SMALL_BYTES && self.reservation.resize(capacity) {
            self.bytes.shrink_to(capacity);
        }
    }

    /// Returns the content. The reservation lasts until the last part of it is dropped.
    pub(super) fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Appends a limited number of bytes to a buffer.
struct Writer<'a> {
    buffer: &'a mut Buffer,
    left: usize,
    refusal: Option<RpcError>,
}

impl io::Write for Writer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let pushed = match self.left.checked_sub(bytes.len()) {
            Some(left) => self.buffer.push(bytes).map(|()| self.left = left),
            None => Err(RpcError::too_large()),
        };
        pushed.map(|()| bytes.len()).map_err(|refusal| {
            self.refusal = Some(refusal);
            io::ErrorKind::OutOfMemory.into()
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn take(budget: &Arc<Budget>, client: u8, bytes: usize) -> Option<Reservation> {
        let mut reservation = budget.reservation([10, 0, 0, client].into());
        reservation.grow_to(bytes).ok().map(|()| reservation)
    }

    #[test]
    fn a_client_gets_half_and_small_buffers_have_their_own() {
        let budget = Budget::new(MIB, 8 * MIB);
        let fill = |client| (0..10).filter_map(|_| take(&budget, client, MIB)).collect::<Vec<_>>();
        let held = [fill(1), fill(2), fill(3)];
        assert_eq!(held.each_ref().map(Vec::len), [4, 2, 1]);
        assert!(take(&budget, 1, SMALL_BYTES).is_some());
        drop(held);
        assert!(budget.0.lock().iter().all(|account| account.total == 0 && account.clients.is_empty()));
    }

    #[test]
    fn two_clients_cannot_fill_an_account() {
        let budget = Budget::new(32 * MIB, MIB);
        let fill = |client| std::iter::from_fn(|| take(&budget, client, SMALL_BYTES)).collect::<Vec<_>>();
        let held = [fill(1), fill(2), fill(3), fill(4)];
        assert_eq!(held.each_ref().map(Vec::len), [256, 128, 4, 4]);
    }

    #[test]
    fn a_single_buffer_may_exceed_the_limit() {
        let budget = Budget::new(MIB, 8 * MIB);
        let only = take(&budget, 1, 20 * MIB);
        assert!(only.is_some() && take(&budget, 2, MIB).is_none());
    }

    #[test]
    fn frozen_bytes_keep_their_reservation() {
        let budget = Budget::new(MIB, MIB);
        let mut buffer = Buffer::new(take(&budget, 1, 0).unwrap());
        buffer.push(&vec![0; MIB]).unwrap();
        let part = buffer.freeze().slice(..1);
        assert!(take(&budget, 2, MIB).is_none());
        drop(part);
        assert!(take(&budget, 2, MIB).is_some());
    }
}
