//! Tests the WebSocket client's liveness check, response routing, subscriptions and cancellation.

use tokio::io::{DuplexStream, duplex};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::*;

/// Both ends of an in-memory connection.
struct Connected {
    outbox: mpsc::Sender<Outgoing>,
    server: WebSocketStream<DuplexStream>,
    task: JoinHandle<()>,
}

async fn connected() -> Connected {
    let (client, server) = duplex(1 << 16);
    let client = WebSocketStream::from_raw_socket(client, Role::Client, None).await;
    let server = WebSocketStream::from_raw_socket(server, Role::Server, None).await;
    let (outbox, requests) = mpsc::channel(OUTBOX);
    let task = tokio::spawn(run(client, Arc::new(Mutex::new(Instant::now())), requests));
    Connected { outbox, server, task }
}

impl Connected {
    /// Sends a call and waits until the server has received it.
    async fn call(&mut self, id: u64) -> oneshot::Receiver<Utf8Bytes> {
        let (waiter, answer) = oneshot::channel();
        let text = format!("request {id}").into();
        let request = Outgoing::Request { id, text, waiter: Waiter::Call(waiter) };
        assert!(self.outbox.send(request).await.is_ok());
        assert_eq!(self.receive_text().await, format!("request {id}"));
        answer
    }

    async fn subscribe(&mut self, id: u64, channel: u64) -> Channel {
        let (waiter, answer) = oneshot::channel();
        let request =
            Outgoing::Request { id, text: "subscribe".into(), waiter: Waiter::Subscription(waiter) };
        assert!(self.outbox.send(request).await.is_ok());
        assert_eq!(self.receive_text().await, "subscribe");
        self.send_text(&format!(r#"{{"id":{id},"jsonrpc":"2.0","result":{channel}}}"#)).await;
        let values = answer.await.unwrap().unwrap();
        Channel { id, values, outbox: self.outbox.clone() }
    }

    async fn send_text(&mut self, text: &str) {
        self.server.send(Message::text(text)).await.unwrap();
    }

    /// Returns the next text frame from the client.
    async fn receive_text(&mut self) -> String {
        loop {
            if let Message::Text(text) = self.server.next().await.unwrap().unwrap() {
                return text.to_string();
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_pings_but_never_answers_pings_is_alive() {
    let mut connected = connected().await;
    for _ in 0..24 {
        sleep(PING_INTERVAL).await;
        // The server never reads, so it does not reply to the client's pings.
        connected.server.send(Message::Ping(bytes::Bytes::new())).await.unwrap();
    }
    assert!(!connected.task.is_finished());
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_closed_after_the_idle_timeout() {
    let mut connected = connected().await;
    let answer = connected.call(1).await;
    let started = Instant::now();
    assert!(answer.await.is_err(), "whoever waits learns that the connection ended");
    assert_eq!(started.elapsed(), IDLE_TIMEOUT);
    connected.task.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn responses_are_matched_to_their_calls_in_any_order() {
    let mut connected = connected().await;
    let first = connected.call(1).await;
    let second = connected.call(2).await;
    let third = connected.call(3).await;
    drop(second);
    for answer in
        [r#"{"id":3}"#, r#"{"id":2}"#, r#"{"id":9}"#, r#"{"jsonrpc":"2.0","id":null}"#, r#"{"id":1}"#]
    {
        connected.send_text(answer).await;
    }
    assert_eq!(first.await.unwrap(), r#"{"id":1}"#);
    assert_eq!(third.await.unwrap(), r#"{"id":3}"#);
}

#[tokio::test(start_paused = true)]
async fn a_frame_that_is_not_json_rpc_closes_the_connection() {
    let mut connected = connected().await;
    let answer = connected.call(1).await;
    connected.send_text("<html>").await;
    assert!(answer.await.is_err());
    connected.task.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_receives_only_its_own_channel_until_it_is_closed() {
    let mut connected = connected().await;
    let mut own = connected.subscribe(1, 5).await;
    let mut other = connected.subscribe(2, 6).await;
    let value =
        |channel: u64| format!(r#"{{"jsonrpc":"2.0","method":"xrpc.ch.val","params":[{channel},7]}}"#);
    for channel in [5, 6, 99] {
        connected.send_text(&value(channel)).await;
    }
    assert_eq!(own.next().await.unwrap(), value(5));
    connected.send_text(r#"{"jsonrpc":"2.0","method":"xrpc.ch.close","params":[5]}"#).await;
    assert_eq!(own.next().await, None);
    assert_eq!(other.next().await.unwrap(), value(6));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_subscription_is_cancelled_by_the_id_of_its_request() {
    let mut connected = connected().await;
    drop(connected.subscribe(41, 5).await);
    assert_eq!(connected.receive_text().await, cancellation(41));
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_call_sends_a_cancellation_for_that_call_only() {
    let mut connected = connected().await;
    let outbox = connected.outbox.clone();
    let patient = tokio::spawn(async move { round_trip(&outbox, 1, "patient".into()).await });
    assert_eq!(connected.receive_text().await, "patient");
    let outbox = connected.outbox.clone();
    let hasty =
        tokio::spawn(async move { timeout(PING_INTERVAL, round_trip(&outbox, 2, "hasty".into())).await });
    assert_eq!(connected.receive_text().await, "hasty");
    assert!(hasty.await.unwrap().is_err());
    assert_eq!(connected.receive_text().await, cancellation(2));
    connected.send_text(r#"{"id":1}"#).await;
    assert_eq!(patient.await.unwrap(), Ok(r#"{"id":1}"#.into()));
    let _answer = connected.call(3).await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_subscriber_loses_only_its_own_newest_events() {
    let mut connected = connected().await;
    let mut slow = connected.subscribe(1, 5).await;
    for value in 0..2 * EVENT_BUFFER {
        connected.send_text(&format!(r#"{{"method":"xrpc.ch.val","params":[5,{value}]}}"#)).await;
    }
    let answer = connected.call(2).await;
    connected.send_text(r#"{"id":2}"#).await;
    assert!(answer.await.is_ok());
    connected.send_text(r#"{"method":"xrpc.ch.close","params":[5]}"#).await;
    let mut received = 0;
    while slow.next().await.is_some() {
        received += 1;
    }
    assert_eq!(received, EVENT_BUFFER);
}

#[tokio::test(start_paused = true)]
async fn a_retired_connection_finishes_only_its_calls() {
    let mut connected = connected().await;
    let mut subscription = connected.subscribe(1, 5).await;
    let answer = connected.call(2).await;
    assert!(connected.outbox.send(Outgoing::Retire).await.is_ok());
    assert_eq!(subscription.next().await, None);
    connected.send_text(r#"{"id":2}"#).await;
    assert!(answer.await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn the_connection_closes_when_its_last_sender_is_dropped() {
    let Connected { outbox, server, task } = connected().await;
    drop(outbox);
    task.await.unwrap();
    drop(server);
}
