//! Tests WebSocket connections: the handshake, backpressure, and clients that stall.

use std::time::Duration;

use futures::{FutureExt, SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::Node;
use super::limits::{call_returning, request, server};
use crate::{Config, Server, socket};

/// Opens a connection through a pipe that holds 1 KiB, and returns it with the server's task.
pub(super) async fn connect(server: &Server) -> (WebSocketStream<DuplexStream>, JoinHandle<()>) {
    let (near, far) = tokio::io::duplex(1 << 10);
    let served = tokio::spawn(socket::serve(server.clone(), far));
    (WebSocketStream::from_raw_socket(near, Role::Client, None).await, served)
}

pub(super) async fn send(socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>, json: Value) {
    socket.send(Message::text(json.to_string())).await.unwrap();
}

/// Returns the next message, or the reason with which the server closed the connection.
pub(super) async fn receive(
    socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
) -> Result<Value, String> {
    loop {
        match socket.next().await.unwrap().unwrap() {
            Message::Text(text) => return Ok(serde_json::from_str(&text).unwrap()),
            Message::Close(frame) => return Err(frame.unwrap().reason.to_string()),
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_client_connects_and_receives_a_large_answer() {
    let router = server(&Node::at(0), Config::default()).router();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
    send(&mut socket, call_returning(100_000)).await;
    assert_eq!(receive(&mut socket).await.unwrap()["result"].as_str().unwrap().len(), 200_002);
    socket.close(None).await.unwrap();
    assert!(socket.next().await.unwrap().unwrap().is_close());
}

#[tokio::test]
async fn a_subscriber_that_lags_misses_nothing() {
    let mut node = Node::at(0);
    let (mut socket, _served) = connect(&server(&node, Config::default())).await;
    send(&mut socket, request("eth_subscribe", json!(["newHeads"]))).await;
    let id = receive(&mut socket).await.unwrap()["result"].clone();
    (0..30).for_each(|_| node.execute(vec![]));
    for number in 1..=30 {
        let params = &receive(&mut socket).await.unwrap()["params"];
        assert_eq!(
            (&params["subscription"], &params["result"]["number"]),
            (&id, &json!(format!("{number:#x}")))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_that_does_not_read_is_closed() {
    let server = server(&Node::at(0), Config::default());
    let (since, (mut socket, served)) = (Instant::now(), connect(&server).await);
    send(&mut socket, json!(vec![request("eth_chainId", json!([])); 100])).await;
    served.await.unwrap();
    assert_eq!(since.elapsed().as_secs(), 10);

    let (since, (_silent, served)) = (Instant::now(), connect(&server).await);
    served.await.unwrap();
    assert_eq!(since.elapsed().as_secs(), 60, "it did not answer the ping");
}

#[tokio::test(start_paused = true)]
async fn an_idle_socket_that_reads_stays_open() {
    let (mut socket, _served) = connect(&server(&Node::at(0), Config::default())).await;
    assert!(timeout(Duration::from_secs(1_000), receive(&mut socket)).await.is_err());
    send(&mut socket, request("net_listening", json!([]))).await;
    assert_eq!(receive(&mut socket).await.unwrap()["result"], true);
}

#[tokio::test(start_paused = true)]
async fn a_half_sent_message_is_closed_despite_pongs() {
    let (mut socket, served) = connect(&server(&Node::at(0), Config::default())).await;
    // A masked text frame with one byte, which announces a continuation.
    socket.get_mut().write_all(&[0x01, 0x81, 0, 0, 0, 0, b'{']).await.unwrap();
    let answer_pings = async { while let Some(Ok(_)) = socket.next().await {} };
    timeout(Duration::from_secs(61), answer_pings).await.unwrap();
    served.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn half_sent_messages_count_against_a_budget() {
    let server = server(&Node::at(0), Config::default());
    let mut others = server.capacity().socket_memory();
    others.grow_to(32 << 20).unwrap();
    let (since, (mut socket, served)) = (Instant::now(), connect(&server).await);
    assert!(socket.send(Message::text(" ".repeat(100_000))).await.is_err());
    served.await.unwrap();
    assert_eq!(since.elapsed(), Duration::ZERO);
}

#[tokio::test]
async fn an_oversized_message_is_closed_with_code_1009() {
    let config = Config { request_bytes: 10_000, ..Config::default() };
    let (mut socket, _served) = connect(&server(&Node::at(0), config)).await;
    socket.send(Message::text(" ".repeat(100_000))).await.unwrap();
    let Message::Close(Some(frame)) = socket.next().await.unwrap().unwrap() else { panic!("no close frame") };
    assert_eq!((u16::from(frame.code), frame.reason.as_str()), (1009, "the message exceeds 10000 bytes"));
}

async fn close_code(socket: &mut WebSocketStream<DuplexStream>) -> u16 {
    let Message::Close(Some(frame)) = socket.next().await.unwrap().unwrap() else { panic!("no close frame") };
    frame.code.into()
}

#[tokio::test]
async fn an_invalid_frame_is_closed_with_code_1002_or_1007() {
    let server = server(&Node::at(0), Config::default());
    for (case, frame, code) in [
        ("no mask", vec![0x81, 0x01, b'1'], 1002),
        ("a reserved bit", vec![0xc1, 0x81, 0, 0, 0, 0, b'1'], 1002),
        ("an unknown opcode", vec![0x83, 0x80, 0, 0, 0, 0], 1002),
        ("a continuation of nothing", vec![0x80, 0x80, 0, 0, 0, 0], 1002),
        ("a fragmented ping", vec![0x09, 0x80, 0, 0, 0, 0], 1002),
        ("text that is not UTF-8", vec![0x81, 0x81, 0, 0, 0, 0, 0xff], 1007),
    ] {
        let (mut socket, _served) = connect(&server).await;
        socket.get_mut().write_all(&frame).await.unwrap();
        assert_eq!(close_code(&mut socket).await, code, "{case}");
    }
}

#[tokio::test]
async fn a_stopping_node_closes_its_sockets_with_code_1001() {
    let server = server(&Node::at(0), Config::default());
    let (mut socket, _served) = connect(&server).await;
    send(&mut socket, request("eth_subscribe", json!(["newHeads"]))).await;
    assert!(receive(&mut socket).await.unwrap()["result"].is_string());
    let mut closed = Box::pin(server.close_sockets());
    assert!((&mut closed).now_or_never().is_none(), "the node waits for its sockets");
    assert_eq!(close_code(&mut socket).await, 1001);
    drop(socket);
    closed.await;
    let (mut late, _served) = connect(&server).await;
    assert_eq!(close_code(&mut late).await, 1001);
}
