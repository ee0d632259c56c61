//! A proxy for Celestia's gRPC port that loses the broadcast of a blob transaction, or its reply.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use sim::process::PATIENCE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The last field of an encoded `BlobTx`.
const BLOB_TX_END: &[u8] = b"\x1a\x04BLOB";
/// Time for which the server can still handle a request whose reply is lost.
const LINGER: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Request,
    Reply,
}

#[derive(Clone, Copy, Default)]
struct State {
    loss: Option<Loss>,
    has_struck: bool,
}

pub(super) struct LossyProxy {
    pub(super) address: SocketAddr,
    state: watch::Sender<State>,
    accepting: JoinHandle<()>,
}

impl LossyProxy {
    pub(super) async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound");
        let state = watch::Sender::new(State::default());
        let shared = state.clone();
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, target, shared.clone()));
            }
        });
        Self { address, state, accepting }
    }

    /// Applies the loss to every broadcast until [`Self::heal`]. Returns after the first one.
    pub(super) async fn lose(&self, loss: Loss) {
        self.state.send_replace(State { loss: Some(loss), has_struck: false });
        let mut state = self.state.subscribe();
        assert!(timeout(PATIENCE, state.wait_for(|state| state.has_struck)).await.is_ok(), "no broadcast");
    }

    pub(super) fn heal(&self) {
        self.state.send_replace(State::default());
    }
}

impl Drop for LossyProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Forwards one connection, and closes it at a loss.
async fn forward(mut client: TcpStream, target: SocketAddr, state: watch::Sender<State>) -> io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = vec![0; 1 << 16];
    let mut reply = vec![0; 1 << 16];
    loop {
        let length = tokio::select! {
            read = client.read(&mut request) => read?,
            read = server.read(&mut reply) => {
                let length = read?;
                if length == 0 {
                    return Ok(());
                }
                client.write_all(&reply[..length]).await?;
                continue;
            }
        };
        if length == 0 {
            return Ok(());
        }
        let chunk = &request[..length];
        let is_broadcast = chunk.windows(BLOB_TX_END.len()).any(|window| window == BLOB_TX_END);
        let loss = if is_broadcast { state.borrow().loss } else { None };
        if loss != Some(Loss::Request) {
            server.write_all(chunk).await?;
        }
        if loss == Some(Loss::Reply) {
            // The frame that ends the request may follow in another chunk.
            let _elapsed = timeout(LINGER, tokio::io::copy(&mut client, &mut server)).await;
        }
        if loss.is_some() {
            state.send_modify(|state| state.has_struck = true);
            // The client must not learn the outcome before a test can kill it.
            let _healed = state.subscribe().wait_for(|state| !state.has_struck).await.is_ok();
            return Ok(());
        }
    }
}
