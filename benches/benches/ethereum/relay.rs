//! A TCP relay on loopback that delays both directions, without limiting the bandwidth.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc::sync_channel;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const READ_BYTES: usize = 64 << 10;
/// Maximum reads in flight in one direction. A full queue blocks the sender.
const MAX_QUEUED_READS: usize = 1_024;

#[derive(Default)]
struct Shared {
    is_closed: AtomicBool,
    /// The delay of each direction.
    delay_micros: AtomicU64,
    /// Number of delayed reads.
    reads: AtomicU64,
    /// Total time that these reads have spent in the relay.
    delayed_micros: AtomicU64,
}

/// Accepts connections until it is dropped. A connection ends when either side closes it.
pub struct Relay {
    pub address: String,
    shared: Arc<Shared>,
}

impl Relay {
    /// Listens at `address`, and forwards to `target`, at first without a delay.
    pub fn start(address: String, target: String) -> Self {
        let listener = TcpListener::bind(&address).expect("the port is free");
        let relay = Self { address, shared: Arc::default() };
        let shared = Arc::clone(&relay.shared);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.is_closed.load(Relaxed) {
                    return;
                }
                // The client dials again if the target does not listen yet.
                let _ = connect(client, &target, &shared);
            }
        });
        relay
    }

    /// Delays each direction of every connection by half of a round trip.
    pub fn set_round_trip_millis(&self, millis: u64) {
        self.shared.delay_micros.store(millis * 1_000 / 2, Relaxed);
    }

    /// Returns the mean round trip while there was a delay, in ms. It exceeds the requested one on a busy machine.
    pub fn round_trip_millis(&self) -> f64 {
        let reads = self.shared.reads.load(Relaxed).max(1);
        2.0 * self.shared.delayed_micros.load(Relaxed) as f64 / 1e3 / reads as f64
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Relaxed);
        // This wakes the accepting thread.
        let _ = TcpStream::connect(&self.address);
    }
}

fn connect(client: TcpStream, target: &str, shared: &Arc<Shared>) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (to_client, to_server) = (client.try_clone()?, server.try_clone()?);
    forward(client, to_server, Arc::clone(shared));
    forward(server, to_client, Arc::clone(shared));
    Ok(())
}

/// Copies one direction. Reading continues while earlier bytes wait, so delays do not add up.
fn forward(mut from: TcpStream, mut to: TcpStream, shared: Arc<Shared>) {
    let (queue, queued) = sync_channel::<(Instant, Vec<u8>)>(MAX_QUEUED_READS);
    thread::spawn(move || {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            if queue.send((Instant::now(), buffer[..count].to_vec())).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (arrival, bytes) in queued {
            let delay = Duration::from_micros(shared.delay_micros.load(Relaxed));
            if !delay.is_zero() {
                sleep(delay.saturating_sub(arrival.elapsed()));
                shared.reads.fetch_add(1, Relaxed);
                shared.delayed_micros.fetch_add(arrival.elapsed().as_micros() as u64, Relaxed);
            }
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
