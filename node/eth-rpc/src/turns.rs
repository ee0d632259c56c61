//! Passes verified transactions to the pool in turns between clients (P11).
//!
//! The pool and the relay work in order of arrival, and a transaction that times out there has an unknown outcome. So
//! only a *window* of transactions is in flight, sized to what the cluster confirms promptly. The rest waits here. Free
//! room goes to the client with the fewest transactions in flight, and a client within its equal share need not wait.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// Bounds of the window, in transactions. The upper one is two batches of the relay.
const MIN_WINDOW_TXS: usize = 256;
const MAX_WINDOW_TXS: usize = 8_192;

/// Time in flight above which the window shrinks. Below it, a full window grows.
const TARGET_DELAY: Duration = Duration::from_millis(500);

/// Maximum time that a submission waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The submissions that are in flight or wait. The backlog and the memory for requests bound their number.
#[derive(Debug)]
pub(super) struct Turns(Mutex<State>);

#[derive(Debug)]
struct State {
    window: usize,
    in_flight: usize,
    /// A counter that orders the clients' turns.
    turns: u64,
    clients: HashMap<IpAddr, Share>,
}

#[derive(Debug)]
struct Share {
    in_flight: usize,
    /// The turn at which the client arrived or was last served.
    turn: u64,
    /// Each waiting submission's number of transactions and reply channel.
    waiting: VecDeque<(usize, oneshot::Sender<Turn>)>,
}

/// A submission's part of the window, released on drop.
#[derive(Debug)]
pub(super) struct Turn {
    turns: Arc<Turns>,
    client: IpAddr,
    txs: usize,
    began: Instant,
}

impl Turns {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::new(State {
            window: MIN_WINDOW_TXS,
            in_flight: 0,
            turns: 0,
            clients: HashMap::new(),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Waits until a client may submit `txs` transactions. Returns `None` after `MAX_WAIT`.
    pub(super) async fn take(self: &Arc<Self>, client: IpAddr, txs: usize) -> Option<Turn> {
        let (reply, granted) = oneshot::channel();
        {
            let mut state = self.state();
            state.turns += 1;
            let new = Share { in_flight: 0, turn: state.turns, waiting: VecDeque::new() };
            state.clients.entry(client).or_insert(new).waiting.push_back((txs, reply));
        }
        self.grant();
        timeout(MAX_WAIT, granted).await.ok()?.ok()
    }

    fn grant(self: &Arc<Self>) {
        while let Some((client, txs, waiter)) = self.next_waiter() {
            // If the waiter has just left, dropping the turn passes it on. The lock must not be held here.
            drop(waiter.send(Turn { turns: Arc::clone(self), client, txs, began: Instant::now() }));
        }
    }

    fn next_waiter(&self) -> Option<(IpAddr, usize, oneshot::Sender<Turn>)> {
        let state = &mut *self.state();
        state.clients.retain(|_, share| {
            while share.waiting.front().is_some_and(|(_, waiter)| waiter.is_closed()) {
                share.waiting.pop_front();
            }
            share.in_flight > 0 || !share.waiting.is_empty()
        });
        let (has_room, equal_share) =
            (state.in_flight < state.window, state.window.checked_div(state.clients.len())?);
        let may_start = |share: &Share| {
            share.waiting.front().is_some_and(|(txs, _)| has_room || share.in_flight + txs <= equal_share)
        };
        let (client, share) = (state.clients.iter_mut())
            .filter(|(_, share)| may_start(share))
            .min_by_key(|(_, share)| (share.in_flight, share.turn))?;
        let (txs, waiter) = share.waiting.pop_front()?;
        (state.in_flight, state.turns) = (state.in_flight + txs, state.turns + 1);
        (share.in_flight, share.turn) = (share.in_flight + txs, state.turns);
        Some((*client, txs, waiter))
    }
}

impl Turn {
    /// Ends the turn after the pool has replied, and adapts the window. One round trip at most doubles or halves it.
    pub(super) fn finish(self) {
        let mut state = self.turns.state();
        if self.began.elapsed() > TARGET_DELAY {
            state.window = state.window.saturating_sub(self.txs.div_ceil(2)).max(MIN_WINDOW_TXS);
        } else if state.in_flight >= state.window {
            state.window = (state.window + self.txs).min(MAX_WINDOW_TXS);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        {
            let mut state = self.turns.state();
            state.in_flight -= self.txs;
            if let Some(share) = state.clients.get_mut(&self.client) {
                share.in_flight -= self.txs;
            }
        }
        self.turns.grant();
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn client(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_causes_no_timeouts_and_little_delay() {
        // The leader admits 1 000 transactions per second, in order of arrival.
        let (turns, leader) = (Turns::new(), tokio::sync::Mutex::new(()));
        let submit = async |number, txs: u32| {
            let turn = turns.take(client(number), txs as usize).await.unwrap();
            let _busy = leader.lock().await;
            sleep(SECOND * txs / 1_000).await;
            assert!(turn.began.elapsed() < 2 * SECOND);
            turn.finish();
        };
        let others = async {
            for txs in [1, 1, 600, 1] {
                sleep(SECOND).await;
                timeout(2 * SECOND, submit(2, txs)).await.unwrap();
            }
        };
        tokio::join!(join_all((0..200).map(|_| submit(1, 100))), others);
        assert!(turns.state().clients.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_window_grows_for_a_fast_and_distant_leader() {
        let turns = Turns::new();
        let submit = async |_| {
            let turn = turns.take(client(1), 100).await.unwrap();
            sleep(SECOND / 5).await;
            turn.finish();
        };
        timeout(2 * SECOND, join_all((0..300).map(submit))).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_ends_and_leaves_nothing_behind() {
        let turns = Turns::new();
        let held = turns.take(client(1), MIN_WINDOW_TXS).await;
        assert!(turns.take(client(1), 1).await.is_none());
        drop(held);
        assert!(turns.state().clients.is_empty());
    }
}
