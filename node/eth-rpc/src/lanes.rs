//! Separate capacity for each class of work, shared fairly between clients.
//!
//! A lane has a fixed number of slots. Running work cannot be interrupted, so one client never gets all slots
//! of a lane. A free slot goes to the waiting client that holds the fewest, and among those to the one that
//! has waited longest. The requests of one client start in order of arrival.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::error::RpcError;

/// Maximum time that a request waits for a slot.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The slots of one class of work.
#[derive(Debug)]
pub(super) struct Lane {
    slots: usize,
    slots_per_client: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    running: usize,
    /// A counter that orders the clients' turns.
    turns: u64,
    /// The clients that hold a slot or wait for one.
    clients: HashMap<IpAddr, Share>,
}

#[derive(Debug)]
struct Share {
    running: usize,
    /// The turn at which the client arrived or last received a slot.
    turn: u64,
    waiting: VecDeque<oneshot::Sender<Slot>>,
}

/// Permission to run one piece of work, released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    lane: Arc<Lane>,
    client: IpAddr,
}

impl Lane {
    /// Creates a lane with at least two slots. A quarter of them is out of reach for any single client.
    pub(super) fn new(slots: usize) -> Arc<Self> {
        let slots = slots.max(2);
        Arc::new(Self { slots, slots_per_client: slots - slots.div_ceil(4), state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Waits for a slot.
    ///
    /// # Errors
    ///
    /// Returns an error if the client gets no slot within `MAX_WAIT`.
    pub(super) async fn enter(self: &Arc<Self>, client: IpAddr) -> Result<Slot, RpcError> {
        let (sender, mut granted) = oneshot::channel();
        {
            let mut state = self.state();
            state.turns += 1;
            let new = Share { running: 0, turn: state.turns, waiting: VecDeque::new() };
            state.clients.entry(client).or_insert(new).waiting.push_back(sender);
        }
        self.grant();
        if let Ok(slot) = granted.try_recv() {
            return Ok(slot);
        }
        match tokio::time::timeout(MAX_WAIT, granted).await {
            Ok(Ok(slot)) => Ok(slot),
            Ok(Err(_)) | Err(_) => {
                Err(RpcError::limit("too many requests of this kind are waiting, try again"))
            }
        }
    }

    /// Hands out the free slots.
    fn grant(self: &Arc<Self>) {
        while let Some((client, waiter)) = self.next_waiter() {
            // If the waiter has just left, dropping the slot passes it on. The lock must not be held here.
            drop(waiter.send(Slot { lane: Arc::clone(self), client }));
        }
    }

    /// Assigns a free slot to the waiter whose turn it is.
    fn next_waiter(&self) -> Option<(IpAddr, oneshot::Sender<Slot>)> {
        let state = &mut *self.state();
        if state.running == self.slots {
            return None;
        }
        state.clients.retain(|_, share| {
            while share.waiting.front().is_some_and(oneshot::Sender::is_closed) {
                share.waiting.pop_front();
            }
            share.running > 0 || !share.waiting.is_empty()
        });
        let (client, share) = (state.clients.iter_mut())
            .filter(|(_, share)| share.running < self.slots_per_client && !share.waiting.is_empty())
            .min_by_key(|(_, share)| (share.running, share.turn))?;
        let waiter = share.waiting.pop_front()?;
        state.running += 1;
        state.turns += 1;
        (share.running, share.turn) = (share.running + 1, state.turns);
        Some((*client, waiter))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        {
            let mut state = self.lane.state();
            state.running -= 1;
            if let Some(share) = state.clients.get_mut(&self.client) {
                share.running -= 1;
            }
        }
        self.lane.grant();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn client(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    fn take(lane: &Arc<Lane>, number: u8) -> Option<Slot> {
        lane.enter(client(number)).now_or_never().map(Result::unwrap)
    }

    #[tokio::test]
    async fn one_client_cannot_hold_all_slots() {
        let lane = Lane::new(4);
        let held: Vec<_> = (0..10).filter_map(|_| take(&lane, 1)).collect();
        assert_eq!(held.len(), 3);
        let other = take(&lane, 2);
        assert!(other.is_some() && take(&lane, 3).is_none());
        drop((held, other));
        let state = lane.state();
        assert_eq!((state.running, state.clients.len()), (0, 0));
    }

    #[tokio::test]
    async fn a_free_slot_goes_to_the_client_with_the_fewest() {
        let lane = Lane::new(4);
        let mut held: Vec<_> = [1, 1, 2, 2].map(|number| take(&lane, number).unwrap()).into();
        let mut waiting = [1, 3, 4].map(|number| Box::pin(lane.enter(client(number))));
        assert!(waiting.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        held.remove(0);
        assert!((&mut waiting[0]).now_or_never().is_none() && (&mut waiting[2]).now_or_never().is_none());
        drop((&mut waiting[1]).now_or_never().expect("it has waited longer than client 4"));
        assert!((&mut waiting[0]).now_or_never().is_none());
        drop((&mut waiting[2]).now_or_never().expect("it holds fewer slots than client 1"));
        assert!((&mut waiting[0]).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_ends_with_an_error() {
        let lane = Lane::new(2);
        let _held = take(&lane, 1);
        assert_eq!(lane.enter(client(1)).await.unwrap_err().code, -32005);
    }
}
