//! Tests of slow and dead connections. They take real time, because libp2p has its own timers.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::*;

/// Connects two swarms through a proxy that carries at most 160 KiB/s from the second. The token silences it.
async fn through_a_proxy() -> (Swarm, Swarm, CancellationToken) {
    let (mut client, mut server) = (Swarm::on("chain", 1).await, Swarm::on("chain", 2).await);
    let address: Multiaddr = server.address.parse().unwrap();
    let Some(Protocol::Tcp(port)) = address.iter().nth(1) else { panic!("no port in {address}") };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    server.address = format!("/ip4/127.0.0.1/tcp/{}", listener.local_addr().unwrap().port());
    let silence = CancellationToken::new();
    let silenced = silence.clone();
    tokio::spawn(async move {
        let (mut from_client, mut to_client) = listener.accept().await.unwrap().0.into_split();
        let (mut from_server, mut to_server) =
            TcpStream::connect(("127.0.0.1", port)).await.unwrap().into_split();
        let slowly = async {
            let mut buffer = vec![0; 8 << 10];
            while let Ok(read @ 1..) = from_server.read(&mut buffer).await {
                let _ = to_client.write_all(&buffer[..read]).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let both = futures::future::join(slowly, tokio::io::copy(&mut from_client, &mut to_server));
        silenced.run_until_cancelled(both).await;
        std::future::pending::<()>().await;
    });
    client.connect(&mut server).await;
    (client, server, silence)
}

#[tokio::test]
async fn a_slow_reply_delivers_its_first_item() {
    let (mut client, mut server, _silence) = through_a_proxy().await;
    let status = baton_messages::wire::exchange::Status::Ok;
    let item = HeaderResponse { body: vec![7; 2 << 20].into(), status };
    client.ask(1, &server.id, Service::Data, HeaderRequest::Range { from: Height(1), amount: 2 });
    server.answer(Some(vec![item; 2])).await;
    assert_eq!(client.answered().await.1.map(|items| items.len()), Ok(1));
}

#[tokio::test]
async fn both_ends_close_a_dead_connection() {
    let (mut client, mut server, silence) = through_a_proxy().await;
    client.ask(1, &server.id, Service::Headers, HeaderRequest::Head);
    server.until(|event| matches!(event, Event::Asked { .. }).then_some(())).await;
    silence.cancel();
    assert_eq!(client.answered().await.1, Err(AskFailure::Timeout));
    for swarm in [&mut client, &mut server] {
        swarm.until(|event| matches!(event, Event::Disconnected(_)).then_some(())).await;
    }
}
