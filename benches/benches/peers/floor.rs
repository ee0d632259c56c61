//! Measures the *floor*: the cost of the bare system calls on this machine, without a node.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};

use baton_benches::place;
use rustix::time::{ClockId, clock_gettime};
use tokio::io::AsyncWriteExt;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::client::Head;
use crate::load::{Load, runtime};
use crate::process;

/// Number of repetitions that are averaged.
const REPETITIONS: u32 = 300;

/// Returns the mean duration of `step`. Sleeps for `pause` before each repetition.
fn mean(pause: Duration, mut step: impl FnMut()) -> Duration {
    let timed = |_| {
        std::thread::sleep(pause);
        let since = Instant::now();
        step();
        since.elapsed()
    };
    (0..REPETITIONS).map(timed).sum::<Duration>() / REPETITIONS
}

fn append(log: &mut File, entry: &[u8]) {
    log.write_all(entry).and_then(|()| log.sync_data()).expect("the disk has room");
}

/// Starts a thread that acts as a follower, and returns a connection to it. The thread reads entries of
/// `bytes` bytes, appends each to a file and acknowledges it. It ends when the connection is closed.
fn follower(path: &Path, bytes: usize) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let leader = listener.local_addr().and_then(TcpStream::connect).expect("it listens");
    let (mut stream, _) = listener.accept().expect("the leader has connected");
    leader.set_nodelay(true).and_then(|()| stream.set_nodelay(true)).expect("both are TCP");
    let (mut log, mut entry) = (File::create(path).expect("a new file"), vec![0; bytes]);
    std::thread::spawn(move || {
        while stream.read_exact(&mut entry).is_ok() {
            append(&mut log, &entry);
            let _ = stream.write_all(&[1]);
        }
    });
    leader
}

/// Measures a commit: one append and sync per node, in parallel, plus one network round trip.
pub fn commit(nodes: u16, bytes: usize, pause: Duration) -> Duration {
    let directory = place::directory();
    let path = |node: u16| directory.path().join(node.to_string());
    let mut followers: Vec<TcpStream> = (1..nodes).map(|node| follower(&path(node), bytes)).collect();
    let (mut log, entry) = (File::create(path(0)).expect("a new file"), vec![7; bytes]);
    mean(pause, || {
        followers.iter_mut().try_for_each(|to| to.write_all(&entry)).expect("the followers run");
        append(&mut log, &entry);
        followers.iter_mut().try_for_each(|from| from.read_exact(&mut [0])).expect("the followers run");
    })
}

/// Measures the I/O of an empty block: a commit, followed by overwriting and syncing one page of the guard
/// file. Returns the elapsed time and the CPU time.
pub fn block(nodes: u16) -> (Duration, Duration) {
    let directory = place::directory();
    let before = own_cpu();
    let guard = File::create(directory.path().join("guard")).expect("a new file");
    let write =
        || guard.write_all_at(&[7; 4096], 0).and_then(|()| guard.sync_data()).expect("the disk has room");
    let time = commit(nodes, 512, Duration::ZERO) + mean(Duration::ZERO, write);
    (time, (own_cpu() - before) / REPETITIONS)
}

/// Returns this process's CPU time, at a finer resolution than `/proc` offers.
fn own_cpu() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("it is not negative")
}

/// Appends to a file and syncs it once per `slot`, until `time` has passed. Returns the start and end of each
/// iteration that took longer than two slots.
pub fn late_slots(slot: Duration, time: Duration) -> Vec<Range<SystemTime>> {
    let directory = place::directory();
    let mut log = File::create(directory.path().join("log")).expect("a new file");
    let (since, mut late) = (Instant::now(), vec![]);
    while since.elapsed() < time {
        let (began, at) = (Instant::now(), SystemTime::now());
        append(&mut log, &[7; 512]);
        std::thread::sleep(slot.saturating_sub(began.elapsed()));
        late.extend((began.elapsed() > slot * 2).then(|| at..SystemTime::now()));
    }
    late
}

/// Starts a thread that appends all queued requests with a single sync. The thread ends when the returned
/// sender is dropped.
fn group_commit(mut log: File) -> mpsc::Sender<(Vec<u8>, oneshot::Sender<Vec<u8>>)> {
    let (sender, requests) = mpsc::channel::<(Vec<u8>, oneshot::Sender<Vec<u8>>)>();
    let runtime = Handle::current();
    std::thread::spawn(move || {
        let mut bytes = vec![];
        while let Ok(first) = requests.recv() {
            let group: Vec<_> = [first].into_iter().chain(requests.try_iter()).collect();
            bytes.clear();
            group.iter().for_each(|(request, _)| bytes.extend_from_slice(request));
            append(&mut log, &bytes);
            // Send all replies from one task, so that the server's runtime is woken only once per group.
            runtime.spawn(async { group.into_iter().for_each(|(request, done)| _ = done.send(request)) });
        }
    });
    sender
}

/// Measures a server that only appends requests to a file, syncs it and replies. Returns transactions per
/// second and CPU microseconds per transaction.
pub fn intake(load: Load) -> (f64, f64) {
    const TIME: Duration = Duration::from_secs(2);
    const REPLY: &[u8] = b"HTTP/1.1 202 Accepted\r\ncontent-length: 20\r\n\r\nTransaction accepted";
    let (runtime, directory, before) = (runtime(), place::directory(), own_cpu());
    let log = File::create(directory.path().join("log")).expect("a new file");
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    runtime.spawn(async move {
        let log = group_commit(log);
        while let Ok((mut stream, _)) = listener.accept().await {
            let log = log.clone();
            tokio::spawn(async move {
                let mut request = vec![];
                while Head::read(&mut stream, &mut request).await.is_ok() {
                    let (done, is_done) = oneshot::channel();
                    log.send((request, done)).expect("the thread outlives its senders");
                    request = is_done.await.unwrap_or_default();
                    let _ = stream.write_all(REPLY).await;
                }
            });
        }
    });
    let client = runtime.spawn_blocking(move || (load.flood(&[address], TIME), process::cpu("thread-self")));
    let (accepted, client_cpu) = runtime.block_on(client).expect("the client ends");
    let cpu = (own_cpu() - before).saturating_sub(client_cpu);
    (accepted as f64 / TIME.as_secs_f64(), cpu.as_secs_f64() * 1e6 / accepted as f64)
}
