//! An external key service, such as a KMS, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::Header;
use baton_ports::key::{Key, KeyFailure, Signing, Urgency};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Keys, SimKey};
use crate::power::Power;

/// The client's time limit for one request.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// A fault of the key service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyFault {
    /// Each request takes this many milliseconds.
    Slow(u64),
    /// Each background request, such as a signature for DA, takes this many milliseconds.
    SlowBackground(u64),
    /// After each signature, requests are refused for this many milliseconds.
    Throttled(u64),
    /// Requests fail.
    Away,
    /// The service signs, but the request times out.
    LosesReplies,
    /// The service returns invalid signatures.
    BadSignature,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<KeyFault>,
    /// The numbers of the configured keys. `None` selects all keys of the chain.
    held: Option<Vec<usize>>,
    last_signed: Option<Instant>,
    /// Signed headers that are not checked yet, each with the public key.
    unchecked: Vec<(Header, [u8; 32])>,
}

/// One machine's access to the chain's keys. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct KeyService(Arc<Mutex<State>>);

impl KeyService {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Sets or clears the fault for new requests. Keys in memory are not affected.
    pub fn set_fault(&self, fault: Option<KeyFault>) {
        self.state().fault = fault;
    }

    /// Limits the node to the keys with these numbers, from its next start.
    pub fn hold_only(&self, numbers: &[usize]) {
        self.state().held = Some(numbers.to_vec());
    }

    /// Returns the node's keys.
    pub(crate) fn held(&self, keys: &Keys) -> Vec<SimKey> {
        match &self.state().held {
            Some(numbers) => numbers.iter().map(|number| keys.all()[*number].clone()).collect(),
            None => keys.all().to_vec(),
        }
    }

    /// Opens the node's keys for one boot.
    pub(crate) fn open(&self, keys: &Keys, power: &Power) -> Vec<Box<dyn Key>> {
        let open = |key: SimKey| -> Box<dyn Key> {
            let Some(latency_ms) = keys.plan().external_ms else { return Box::new(key) };
            let max_bytes = keys.plan().max_message_bytes;
            Box::new(ExternalKey { key, service: self.clone(), power: power.clone(), latency_ms, max_bytes })
        };
        self.held(keys).into_iter().map(open).collect()
    }

    /// Removes and returns the signed headers, including those whose signature never reached the node.
    pub(crate) fn take_signed(&self) -> Vec<(Header, [u8; 32])> {
        std::mem::take(&mut self.state().unchecked)
    }
}

struct ExternalKey {
    key: SimKey,
    service: KeyService,
    power: Power,
    latency_ms: u64,
    max_bytes: Option<usize>,
}

impl ExternalKey {
    /// Returns the service's reply to a request.
    fn serve(&self, message: &Bytes) -> Result<Bytes, KeyFailure> {
        let refused = |reason: &str| Err(KeyFailure(format!("the key service {reason}")));
        let mut state = self.service.state();
        if self.power.is_off() || state.fault == Some(KeyFault::Away) {
            return refused("is unreachable");
        }
        if self.max_bytes.is_some_and(|limit| message.len() > limit) {
            return refused("refuses a message of this size");
        }
        if let (Some(KeyFault::Throttled(ms)), Some(last)) = (state.fault, state.last_signed)
            && last.elapsed() < Duration::from_millis(ms)
        {
            return refused("throttles requests");
        }
        if state.fault == Some(KeyFault::BadSignature) {
            return self.key.sign(b"another message");
        }
        state.last_signed = Some(Instant::now());
        let header = Header::decode(message).ok().filter(|header| header.encode() == *message);
        state.unchecked.extend(header.map(|header| (header, self.public())));
        self.key.sign(message)
    }

    fn latency(&self, urgency: Urgency) -> Duration {
        match (self.service.state().fault, urgency) {
            (Some(KeyFault::Slow(ms)), _) | (Some(KeyFault::SlowBackground(ms)), Urgency::Background) => {
                Duration::from_millis(ms)
            }
            (Some(KeyFault::LosesReplies), _) => Duration::MAX,
            _ => Duration::from_millis(self.latency_ms),
        }
    }
}

impl Key for ExternalKey {
    fn public(&self) -> [u8; 32] {
        self.key.public()
    }

    fn sign(&self, _: &[u8]) -> Result<Bytes, KeyFailure> {
        panic!("L3: the signer blocks on an external key");
    }

    fn begin_sign(&self, message: Bytes, urgency: Urgency) -> Signing {
        let (reply, latency, power) = (self.serve(&message), self.latency(urgency), self.power.clone());
        let due = Instant::now() + latency.min(TIMEOUT);
        Box::pin(async move {
            tokio::time::sleep_until(due).await;
            if latency > TIMEOUT || power.is_off() {
                return Err(KeyFailure("the key service did not reply in time".to_owned()));
            }
            if matches!(urgency, Urgency::Header) {
                power.touch();
            }
            reply
        })
    }

    fn is_external(&self) -> bool {
        true
    }

    fn max_message_bytes(&self) -> Option<usize> {
        self.max_bytes
    }
}
