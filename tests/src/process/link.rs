//! A TCP proxy that injects network faults: cuts, one-way outages, delay and packet loss.
//!
//! The proxy needs no privileges, and does not drop real packets. To an application, a lost TCP packet looks
//! like a delay. The proxy therefore simulates a loss by holding the data for one retransmission timeout.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

/// Delay of a "lost" chunk. Equals the minimum retransmission timeout of Linux.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// Maximum number of chunks in transit per direction.
const IN_FLIGHT: usize = 256;

/// The current network conditions of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Weather {
    /// Whether open connections are closed and new ones are dropped.
    pub cut: bool,
    /// Whether data sent to the target is held back. Connections stay open.
    pub deaf: bool,
    /// Whether data sent by the target is held back. Connections stay open.
    pub mute: bool,
    /// Delay in each direction.
    pub delay: Duration,
    /// Number of chunks per thousand that are delayed by a retransmission.
    pub loss: u16,
}

/// A proxy for one target address.
#[derive(Debug)]
pub struct Link {
    address: SocketAddr,
    weather: Arc<watch::Sender<Weather>>,
    accepting: JoinHandle<()>,
}

impl Link {
    /// Starts a proxy for `target`, initially without faults.
    ///
    /// # Panics
    ///
    /// Panics if no port is free.
    pub async fn to(target: SocketAddr) -> Self {
        Self::at(Ipv4Addr::LOCALHOST, target).await
    }

    /// Like [`Self::to`], but listens on `host`.
    ///
    /// # Panics
    ///
    /// Panics if no port is free.
    pub async fn at(host: Ipv4Addr, target: SocketAddr) -> Self {
        let listener = TcpListener::bind((host, 0)).await.expect("there is a port");
        let address = listener.local_addr().expect("it is bound");
        let weather = Arc::new(watch::Sender::new(Weather::default()));
        let seen = weather.clone();
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        let Ok((stream, _)) = accepted else { continue };
                        if !seen.borrow().cut {
                            connections.spawn(connect(stream, target, seen.subscribe()));
                        }
                    }
                    Some(_) = connections.join_next() => {}
                }
            }
        });
        Self { address, weather, accepting }
    }

    /// Returns the address on which the proxy listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Changes the network conditions of both open and future connections.
    pub fn set(&self, weather: Weather) {
        self.weather.send_replace(weather);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn connect(near: TcpStream, target: SocketAddr, weather: watch::Receiver<Weather>) {
    let Ok(far) = TcpStream::connect(target).await else { return };
    for stream in [&near, &far] {
        let _ = stream.set_nodelay(true);
    }
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    let mut until_cut = weather.clone();
    let (there, back) = (weather.clone(), weather);
    tokio::select! {
        _ = until_cut.wait_for(|weather| weather.cut) => {}
        () = carry(near_read, far_write, there, |weather| weather.deaf) => {}
        () = carry(far_read, near_write, back, |weather| weather.mute) => {}
    }
}

/// Forwards one direction of a connection until it closes.
async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    weather: watch::Receiver<Weather>,
    is_silent: fn(&Weather) -> bool,
) {
    let (sender, mut chunks) = mpsc::channel::<(Instant, Vec<u8>)>(IN_FLIGHT);
    let mut now = weather.clone();
    let reading = async move {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let Ok(read) = from.read(&mut buffer).await else { return };
            let delay = weather.borrow().delay;
            if read == 0 || sender.send((Instant::now() + delay, buffer[..read].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, chunk)) = chunks.recv().await {
            sleep_until(due).await;
            let loss = now.borrow().loss;
            if rand::random::<u16>() % 1_000 < loss {
                sleep(RETRANSMISSION).await;
            }
            // TCP retransmits unacknowledged data, so the chunk arrives once the outage ends.
            if now.wait_for(|weather| !is_silent(weather)).await.is_err()
                || to.write_all(&chunk).await.is_err()
            {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn echo() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = stream.into_split();
                    let _ = tokio::io::copy(&mut read, &mut write).await;
                });
            }
        });
        address
    }

    async fn is_echoed(stream: &mut TcpStream, word: &[u8], within: Duration) -> bool {
        stream.write_all(word).await.expect("written");
        let mut received = vec![0; word.len()];
        let answer = tokio::time::timeout(within, stream.read_exact(&mut received)).await;
        answer.is_ok_and(|answer| answer.is_ok() && received == word)
    }

    #[tokio::test]
    async fn a_link_can_forward_data_hold_it_back_and_close_connections() {
        let link = Link::to(echo().await).await;
        let mut stream = TcpStream::connect(link.address()).await.expect("connected");
        assert!(is_echoed(&mut stream, b"fair", Duration::from_secs(10)).await);

        link.set(Weather { mute: true, ..Weather::default() });
        assert!(!is_echoed(&mut stream, b"mute", Duration::from_millis(100)).await);
        link.set(Weather::default());
        let mut received = [0; 4];
        stream.read_exact(&mut received).await.expect("what was held comes");
        assert_eq!(&received, b"mute");

        link.set(Weather { cut: true, ..Weather::default() });
        assert!(stream.read_exact(&mut received).await.is_err(), "the connection ended");
    }
}
