//! Tests the order and timing of connection attempts, and the fallback to a name's last addresses.

use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{Instant, sleep};

use super::*;

const NEVER_MS: u64 = 1_000_000;
const NAME: &str = "service.test:1";

/// A port whose queue is full, so that connection attempts get no reply.
pub(crate) struct BlackHole {
    pub(crate) address: SocketAddr,
    _sockets: (TcpListener, TcpStream),
}

impl BlackHole {
    pub(crate) async fn open() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        Self { address, _sockets: (listener, TcpStream::connect(address).await.unwrap()) }
    }
}

/// Returns a dialler that has resolved `NAME` to `last`, and whose next lookup is `lookup`.
fn dialler(
    last: &[SocketAddr],
    lookup: impl Future<Output = Result<Vec<SocketAddr>, String>> + Send + 'static,
) -> Dialler {
    let dialler = Dialler::default();
    let name = Name { last: last.to_vec(), lookup: Some(lookup.boxed().shared()) };
    dialler.names().insert(NAME.to_owned(), name);
    dialler
}

fn addresses(text: &str) -> Vec<SocketAddr> {
    text.split_whitespace().map(|address| address.parse().unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_dead_address_only_delays_the_next() {
    // Each attempt is its duration in milliseconds, and whether it succeeds.
    for (attempts, winner, elapsed_ms) in [
        (vec![(10, true), (0, true)], Some(0), 10),
        (vec![(NEVER_MS, false), (10, true)], Some(1), 260),
        (vec![(10, false), (10, true)], Some(1), 20),
        (vec![(NEVER_MS, false), (NEVER_MS, false), (10, true)], Some(2), 510),
        (vec![(900, true), (NEVER_MS, false)], Some(0), 900),
        (vec![(900, true), (10, false)], Some(0), 900),
        (vec![(900, false), (10, false)], None, 900),
        (vec![], None, 0),
    ] {
        let began = Instant::now();
        let candidates: Vec<(usize, (u64, bool))> = attempts.iter().copied().enumerate().collect();
        let won = race(candidates, |(index, (duration_ms, succeeds))| async move {
            sleep(Duration::from_millis(duration_ms)).await;
            if succeeds { Ok(index) } else { Err(io::Error::other("refused")) }
        });
        assert_eq!(won.await.ok(), winner, "{attempts:?}");
        assert_eq!(began.elapsed(), Duration::from_millis(elapsed_ms), "{attempts:?}");
    }
}

#[test]
fn families_alternate_from_the_resolvers_first_choice() {
    for (found, ordered) in [
        ("", ""),
        ("[::1]:1 [::2]:1 [::3]:1 127.0.0.1:1", "[::1]:1 127.0.0.1:1 [::2]:1 [::3]:1"),
        ("127.0.0.1:1 [::1]:1 [::2]:1", "127.0.0.1:1 [::1]:1 [::2]:1"),
    ] {
        assert_eq!(alternate_families(addresses(found)), addresses(ordered));
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_addresses_replace_only_a_slow_or_failed_lookup() {
    let old = addresses("127.0.0.1:1");
    let new = addresses("127.0.0.2:1");
    for (last, duration_ms, found, used) in [
        (old.clone(), 10, Ok(new.clone()), Some(new.clone())),
        (old.clone(), 5_000, Ok(new.clone()), Some(old.clone())),
        (old.clone(), 10, Err("down".to_owned()), Some(old.clone())),
        (vec![], 5_000, Ok(new.clone()), Some(new.clone())),
        (vec![], 10, Err("down".to_owned()), None),
    ] {
        let lookup = sleep(Duration::from_millis(duration_ms)).map(move |()| found);
        assert_eq!(dialler(&last, lookup).addresses(NAME).await.ok(), used);
    }
}

#[tokio::test]
async fn a_connection_passes_a_black_hole_and_a_rotated_address() {
    let hole = BlackHole::open().await;
    let first = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let found = vec![hole.address, first.local_addr().unwrap(), second.local_addr().unwrap()];
    let dialler = dialler(&[], std::future::ready(Ok(found.clone())));
    for expected in [found[1], found[1], found[2], found[1]] {
        let connected = timeout(Duration::from_secs(30), dialler.connect(NAME)).await;
        assert_eq!(connected.unwrap().unwrap().1, expected);
        dialler.rotate();
    }
}

#[tokio::test]
async fn a_host_is_a_name_or_an_ip_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let dialler = Dialler::default();
    for host in ["localhost", "localhost", "127.0.0.1"] {
        assert!(dialler.connect_to(host, port).await.unwrap().nodelay().unwrap());
    }
}
