//! Runs the WebSocket's handshake and its frames through the table of gateway replies.

use gateway::{Body, Gateway, table};
use tokio::io::duplex;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::*;

const REQUEST: &str = r#"{"jsonrpc":"2.0","id":1,"method":"blob.GetAll","params":[]}"#;
const RESPONSE: &str = r#"{"jsonrpc":"2.0","id":1,"result":[]}"#;

#[tokio::test]
async fn a_gateway_reply_to_the_handshake_sends_nothing() {
    let gateway = Gateway::start();
    let url = Url::parse(&format!("ws://{}", gateway.address())).unwrap();
    for reply in table() {
        gateway.inject(reply);
        let called = Socket::new(url.clone(), None, 1 << 20).call(1, REQUEST.into()).await;
        assert!(matches!(called, Err(NoAnswer::NotSent(_))), "{reply}: {called:?}");
        let socket = Socket::new(url.clone(), None, 1 << 20);
        let subscribed = socket.subscribe(1, "blob.Subscribe", REQUEST.into()).await;
        assert!(matches!(subscribed, Err(DaError::Unavailable(_))), "{reply}");
    }
    assert_eq!(gateway.injected(), 2 * table().len());
}

/// Returns the outcome of a call to a server that sends `frames` and keeps the connection open.
async fn call_with(frames: &[&str]) -> Result<Utf8Bytes, NoAnswer> {
    let (client, server) = duplex(1 << 16);
    let client = WebSocketStream::from_raw_socket(client, Role::Client, None).await;
    let mut server = WebSocketStream::from_raw_socket(server, Role::Server, None).await;
    let (outbox, requests) = mpsc::channel(OUTBOX);
    tokio::spawn(run(client, Arc::new(Mutex::new(Instant::now())), requests));
    let serve = async {
        while !server.next().await.unwrap().unwrap().is_text() {}
        for frame in frames {
            server.send(Message::text(*frame)).await.unwrap();
        }
    };
    futures::future::join(round_trip(&outbox, 1, REQUEST.into()), serve).await.0
}

#[tokio::test(start_paused = true)]
async fn a_gateway_frame_fails_the_call_at_once() {
    let mut wrong = vec![];
    // A frame has no status.
    for reply in table().into_iter().filter(|reply| reply.status == 500) {
        let text = reply.text(REQUEST.as_bytes());
        if reply.body == Body::OtherId {
            // The response to a cancelled request looks the same.
            assert_eq!(call_with(&[&text, RESPONSE]).await, Ok(RESPONSE.into()));
            continue;
        }
        let began = Instant::now();
        let called = call_with(&[&text]).await;
        if !matches!(called, Err(NoAnswer::Lost(_))) || began.elapsed() >= IDLE_TIMEOUT {
            wrong.push(format!("{reply}: {called:?} after {:?}", began.elapsed()));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
