//! Tests of the listener's limits and timeouts.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};

use crate::rpc::serve::{BindError, Limits, Listener, Metrics};

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: node\r\n\r\n";
const HALF_A_REQUEST: &[u8] = b"GET / HTTP/1.1\r\nx: ";

/// Serves `router` while `client` runs, then shuts down and returns the client's result.
async fn with<T, F: Future<Output = T>>(
    limits: Limits,
    router: Router,
    client: impl FnOnce(SocketAddr) -> F,
) -> T {
    let listener = Listener::bind("127.0.0.1:0", limits, Metrics::default()).await.unwrap();
    let address = listener.local_addr();
    let (stop, stopped) = oneshot::channel::<()>();
    let server = tokio::spawn(listener.serve(router, async {
        let _ = stopped.await;
    }));
    let did = client(address).await;
    drop(stop);
    server.await.unwrap();
    did
}

fn greeting() -> Router {
    Router::new().route("/", get(async || "hello"))
}

async fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.unwrap()
}

/// Reads until the server closes or resets the connection.
async fn read_all(stream: &mut TcpStream) -> String {
    let mut all = Vec::new();
    let mut chunk = [0; 1024];
    while let Ok(count) = stream.read(&mut chunk).await
        && count > 0
    {
        all.extend_from_slice(&chunk[..count]);
    }
    String::from_utf8_lossy(&all).into_owned()
}

async fn answered(address: SocketAddr) -> bool {
    match baton_ports::http::bare().build().unwrap().get(format!("http://{address}/")).send().await {
        Ok(response) => response.status() == 200 && response.text().await.is_ok_and(|text| text == "hello"),
        Err(_) => false,
    }
}

#[tokio::test]
async fn excess_connections_get_503_until_a_slot_is_free() {
    let limits = Limits { connections: 1, ..Limits::default() };
    with(limits, greeting(), async |address| {
        let first = connect(address).await;
        let refusal = read_all(&mut connect(address).await).await;
        assert!(refusal.starts_with("HTTP/1.1 503 "), "{refusal}");
        let (head, body) = refusal.split_once("\r\n\r\n").unwrap();
        assert!(head.contains(&format!("content-length: {}", body.len())) && !body.is_empty(), "{refusal}");
        drop(first);
        while !answered(address).await {}
    })
    .await;
}

#[tokio::test]
async fn a_burst_of_connections_fits_into_the_accept_queue() {
    let most = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let clients = most.trim().parse::<usize>().unwrap().min(500);
    // The test never calls `serve`, so no connection is accepted. All clients must therefore fit into the
    // accept queue.
    let listener = Listener::bind("127.0.0.1:0", Limits::default(), Metrics::default()).await.unwrap();
    let address = listener.local_addr();
    let mut waiting = vec![];
    for _ in 0..clients {
        let connected = tokio::time::timeout(Duration::from_secs(5), TcpStream::connect(address)).await;
        waiting.push(connected.expect("room to wait in").unwrap());
    }
}

#[tokio::test]
async fn a_client_that_trickles_its_header_is_cut_off() {
    let limits = Limits { first_request: Duration::from_millis(200), ..Limits::default() };
    with(limits, greeting(), async |address| {
        let (mut reader, mut writer) = connect(address).await.into_split();
        let trickle = async {
            let mut next = HALF_A_REQUEST.iter().chain(std::iter::repeat(&b'a'));
            while writer.write_all(&[*next.next().unwrap()]).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let mut end = [0; 16];
        tokio::select! {
            () = trickle => {}
            end = reader.read(&mut end) => assert!(matches!(end, Ok(0) | Err(_)), "it was answered: {end:?}"),
        }
        assert!(answered(address).await);
    })
    .await;
}

#[tokio::test]
async fn an_idle_connection_is_closed_and_a_busy_one_is_not() {
    let limits = Limits { idle: Duration::from_millis(100), ..Limits::default() };
    let slow = async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        "slow"
    };
    with(limits, Router::new().route("/", get(slow)), async |address| {
        let mut stream = connect(address).await;
        stream.write_all(REQUEST).await.unwrap();
        let response = read_all(&mut stream).await;
        assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("slow"), "{response}");
    })
    .await;
}

#[tokio::test]
async fn a_connection_serves_many_requests() {
    let limits = Limits { first_request: Duration::from_millis(300), ..Limits::default() };
    with(limits, greeting(), async |address| {
        let mut stream = connect(address).await;
        for _ in 0..10 {
            stream.write_all(REQUEST).await.unwrap();
            let mut seen = Vec::new();
            while !seen.ends_with(b"hello") {
                seen.push(stream.read_u8().await.unwrap());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn garbage_on_the_port_does_no_harm() {
    with(
        Limits { first_request: Duration::from_millis(200), ..Limits::default() },
        greeting(),
        async |address| {
            let long_header = [b"GET / HTTP/1.1\r\nx: ".as_slice(), &[b'a'; 200_000]].concat();
            let garbage: [&[u8]; 8] = [
                b"",
                b"\0\0\0\0\0\0\0\0",
                b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 a TLS client says hello",
                b"GET / HTTP/9.9\r\n\r\n",
                b"POST / HTTP/1.1\r\ncontent-length: -1\r\n\r\n",
                b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff\xff\xff\xff\xff\xff",
                b"GET /\xff\xfe HTTP/1.1\r\n\r\n",
                &long_header,
            ];
            for bytes in garbage {
                let mut stream = connect(address).await;
                let _ = stream.write_all(bytes).await;
                let answer = read_all(&mut stream).await;
                assert!(!answer.starts_with("HTTP/1.1 200"), "{bytes:?} was answered: {answer}");
                assert!(answered(address).await, "after {:?}", &bytes[..bytes.len().min(40)]);
            }
        },
    )
    .await;
}

#[tokio::test]
async fn the_error_for_a_port_in_use_names_the_address() {
    let first = Listener::bind("127.0.0.1:0", Limits::default(), Metrics::default()).await.unwrap();
    let address = first.local_addr().to_string();
    let error = Listener::bind(&address, Limits::default(), Metrics::default()).await.unwrap_err();
    assert!(matches!(&error, BindError::Taken { address: named } if *named == address), "{error}");
    assert!(error.to_string().contains(&address), "{error}");
    let error = Listener::bind("127.0.0.1", Limits::default(), Metrics::default()).await.unwrap_err();
    assert!(matches!(error, BindError::Refused { .. }), "{error}");
}

/// Sends HTTP/2 requests with a flow-control window of zero, so that the server cannot send any response
/// body.
async fn ask_and_read_nothing(address: SocketAddr, streams: u32) -> TcpStream {
    let mut stream = connect(address).await;
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    // SETTINGS frame with INITIAL_WINDOW_SIZE = 0.
    bytes.extend([0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0]);
    for number in 0..streams {
        // HEADERS frame with END_STREAM and END_HEADERS: method GET, scheme http, path /, and an authority.
        let block = [0x82, 0x86, 0x84, 0x01, 0x01, b'n'];
        bytes.extend([0, 0, 6, 1, 5]);
        bytes.extend((1 + 2 * number).to_be_bytes());
        bytes.extend(block);
    }
    stream.write_all(&bytes).await.unwrap();
    stream
}

#[tokio::test]
async fn unread_responses_are_bounded_and_do_not_block_small_ones() {
    const LARGE: usize = 1 << 20;
    let requests = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let large = {
        let requests = requests.clone();
        move || async move {
            requests.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
            vec![b'x'; LARGE]
        }
    };
    let router = Router::new().route("/", get(large)).route("/health", get(async || "hello"));
    let limits = Limits { answers: 4 * LARGE, idle: Duration::from_millis(1500), ..Limits::default() };
    with(limits, router, async |address| {
        let mut slow_clients = vec![];
        for _ in 0..6 {
            slow_clients.push(ask_and_read_nothing(address, 3).await);
        }
        while requests.load(std::sync::atomic::Ordering::SeqCst) < 18 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let health = baton_ports::http::bare()
            .build()
            .unwrap()
            .get(format!("http://{address}/health"))
            .send()
            .await
            .unwrap();
        assert_eq!(health.status(), 200, "{}", health.text().await.unwrap());
        let full = baton_ports::http::bare()
            .build()
            .unwrap()
            .get(format!("http://{address}/"))
            .send()
            .await
            .unwrap();
        assert_eq!(full.status(), 503, "large ones have an end");
        // A client that reads no responses loses its connection even if it keeps sending frames.
        let (mut reader, mut writer) = slow_clients.remove(0).into_split();
        let asking = async {
            let ping = [0, 0, 8, 6, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
            while writer.write_all(&ping).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let ended = async { while reader.read(&mut [0; 4096]).await.is_ok_and(|read| read > 0) {} };
        let ended = tokio::time::timeout(Duration::from_secs(20), async {
            tokio::select! { () = asking => {}, () = ended => {} }
        });
        assert!(ended.await.is_ok(), "it is still open");
    })
    .await;
}

#[tokio::test]
async fn shutdown_lets_an_in_flight_request_finish() {
    let (began, may_end) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let slow = {
        let (began, may_end) = (Arc::clone(&began), Arc::clone(&may_end));
        move || async move {
            began.notify_one();
            may_end.notified().await;
            "done"
        }
    };
    let listener = Listener::bind("127.0.0.1:0", Limits::default(), Metrics::default()).await.unwrap();
    let address = listener.local_addr();
    let (stop, stopped) = oneshot::channel::<()>();
    let server = tokio::spawn(listener.serve(Router::new().route("/", get(slow)), async {
        let _ = stopped.await;
    }));
    let request =
        tokio::spawn(baton_ports::http::bare().build().unwrap().get(format!("http://{address}/")).send());
    began.notified().await;
    drop(stop);
    while TcpStream::connect(address).await.is_ok() {}
    may_end.notify_one();
    assert_eq!(request.await.unwrap().unwrap().text().await.unwrap(), "done");
    server.await.unwrap();
}

#[test]
fn the_connection_limit_leaves_file_descriptors_for_the_store() {
    let of = |open_files| Limits::default().within(open_files).connections;
    assert_eq!((of(u64::MAX), of(20_000), of(4_096)), (1024, 1024, 1024));
    assert_eq!((of(1_024), of(256), of(0)), (78, 18, 18));
}

#[tokio::test]
async fn idle_clients_keep_no_health_check_from_a_full_port() {
    let limits = Limits { connections: 0, ..Limits::default() };
    let listener = Listener::bind("127.0.0.1:0", limits, Metrics::default()).await.unwrap();
    let address = listener.local_addr();
    // All connections are queued before the server starts, so that the later ones displace the health check.
    let mut streams = Vec::new();
    for number in 0..41 {
        let mut stream = connect(address).await;
        if number == 20 {
            stream.write_all(b"GET /health/live HTTP/1.1\r\nhost: node\r\n\r\n").await.unwrap();
        }
        streams.push(stream);
    }
    let router = Router::new().route("/health/live", get(async || "OK"));
    tokio::spawn(listener.with_health_checks().serve(router, std::future::pending()));
    for (number, stream) in streams.iter_mut().enumerate() {
        let (response, status) = (read_all(stream).await, if number == 20 { 200 } else { 503 });
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{number}: {response}");
        assert!(response.contains("connection: close"), "{number}: {response}");
    }
}
