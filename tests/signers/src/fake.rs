//! The HTTP server, key and fault injection of a fake KMS.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Redirect, Response};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, SigningKey};
use tokio::sync::oneshot;

/// The PKCS#8 encoding of an Ed25519 key, up to the seed (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A misbehaviour that lasts until another is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    /// The quota is exhausted.
    Throttle,
    /// The service has an internal error.
    Fail,
    /// The caller lacks the permission.
    Deny,
    /// Every reply is late.
    Delay(Duration),
    /// One bit of each signature flips in transit.
    Corrupt,
    /// The key is a P-256 key.
    WrongKeyType,
    /// Every request is redirected to another path of this server.
    Redirect,
    /// Every reply has 2 MiB.
    Oversize,
}

pub(crate) struct State {
    pub(crate) fault: Fault,
    /// The temporary tokens that are valid.
    pub(crate) tokens: Vec<String>,
    key: KeyPair,
    p256: KeyPair,
    requests: usize,
    signed: usize,
    issued: usize,
}

impl State {
    pub(crate) fn key(&self) -> &KeyPair {
        if self.fault == Fault::WrongKeyType { &self.p256 } else { &self.key }
    }

    /// Returns the signature as computed and as delivered.
    pub(crate) fn sign(&mut self, message: &[u8]) -> (Vec<u8>, Vec<u8>) {
        self.signed += 1;
        let signature = self.key.sign(message).expect("a signature");
        let mut delivered = signature.clone();
        delivered[0] ^= u8::from(self.fault == Fault::Corrupt);
        (signature, delivered)
    }

    pub(crate) fn issue_token(&mut self) -> String {
        let token = hex::encode(crate::random::<16>());
        self.issued += 1;
        self.tokens.push(token.clone());
        token
    }
}

/// The controls of a running fake.
pub struct Fake {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    _stop: oneshot::Sender<()>,
}

impl Fake {
    pub(crate) fn start(
        seed: [u8; 32],
        serve: impl Fn(&mut State, &Parts, &[u8]) -> Response + Clone + Send + Sync + 'static,
    ) -> Self {
        let state = Arc::new(Mutex::new(State {
            fault: Fault::None,
            tokens: Vec::new(),
            key: KeyPair::try_from([PKCS8_PREFIX, &seed].concat()).expect("a key"),
            p256: KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"),
            requests: 0,
            signed: 0,
            issued: 0,
        }));
        let shared = state.clone();
        let router = Router::new().fallback(move |request: Parts, body: Bytes| async move {
            // Lets a client in another process exhaust the quota.
            if request.uri.path() == "/fake/throttle" {
                lock(&shared).fault = Fault::Throttle;
                return ().into_response();
            }
            lock(&shared).requests += 1;
            let fault = lock(&shared).fault;
            match fault {
                Fault::Delay(delay) => tokio::time::sleep(delay).await,
                Fault::Redirect => return Redirect::temporary("/elsewhere").into_response(),
                Fault::Oversize => return vec![b' '; 2 << 20].into_response(),
                _ => {}
            }
            serve(&mut lock(&shared), &request, &body)
        });
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a non-blocking socket");
        let address = listener.local_addr().expect("an address");
        let (stop, stopped) = oneshot::channel();
        std::thread::spawn(move || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.spawn(
                async move { axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await },
            );
            runtime.block_on(stopped)
        });
        Self { address, state, _stop: stop }
    }

    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        lock(&self.state).key.public_key_raw().try_into().expect("32 bytes")
    }

    pub fn set_fault(&self, fault: Fault) {
        lock(&self.state).fault = fault;
    }

    /// Invalidates all temporary tokens.
    pub fn expire_tokens(&self) {
        lock(&self.state).tokens.clear();
    }

    /// Returns the number of received requests.
    #[must_use]
    pub fn requests(&self) -> usize {
        lock(&self.state).requests
    }

    /// Returns the number of signatures.
    #[must_use]
    pub fn signed(&self) -> usize {
        lock(&self.state).signed
    }

    /// Returns the number of issued temporary tokens.
    #[must_use]
    pub fn issued(&self) -> usize {
        lock(&self.state).issued
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("the fake has not panicked")
}

/// Returns a header's value, or the empty string.
pub(crate) fn header<'a>(request: &'a Parts, name: &str) -> &'a str {
    request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

pub(crate) fn require<E>(condition: bool, error: E) -> Result<(), E> {
    if condition { Ok(()) } else { Err(error) }
}
