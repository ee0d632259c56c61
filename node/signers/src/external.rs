//! Adapts a backend to the signer actor's [`Key`]. Each key has its own runtime thread.

use std::fmt;
use std::sync::{Arc, Once, mpsc};

use baton_ports::key::{Key, KeyFailure, Signing, Urgency};
use bytes::Bytes;
use futures::FutureExt;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::Instant;

use crate::backend::Backend;
use crate::lanes::Lanes;
use crate::{Error, Provider, PublicKey, Settings, grpc, pkcs11, vault};

const SIGNATURE_BYTES: usize = 64;

/// A key in an external service. Clones share connections and capacity.
///
/// The caller must verify the signatures.
#[derive(Clone)]
pub struct ExternalKey {
    worker: Arc<Worker>,
    public: PublicKey,
}

impl ExternalKey {
    pub(crate) fn new(worker: Worker, public: PublicKey) -> Self {
        Self { worker: Arc::new(worker), public }
    }

    /// Signs like [`Key::sign`], with a typed error.
    ///
    /// # Errors
    ///
    /// Returns the error of the last attempt.
    pub(crate) fn try_sign(&self, message: &[u8]) -> Result<Bytes, Error> {
        self.worker.wait(self.request(Bytes::copy_from_slice(message), Urgency::Header))
    }

    fn request(
        &self,
        message: Bytes,
        urgency: Urgency,
    ) -> impl Future<Output = Result<Bytes, Error>> + Send + use<> {
        self.worker.maintenance.call_once(|| {
            let client = self.worker.client.clone();
            self.worker.handle.spawn(async move { client.backend.maintain().await });
        });
        let (client, public) = (self.worker.client.clone(), self.public);
        async move { client.sign(&public, message, urgency).await.map_err(|error| about(&client.provider, error)) }
    }
}

impl fmt::Debug for ExternalKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExternalKey({})", self.worker.client.provider)
    }
}

impl Key for ExternalKey {
    fn public(&self) -> PublicKey {
        self.public
    }

    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure> {
        self.try_sign(message).map_err(|error| KeyFailure(error.to_string()))
    }

    fn begin_sign(&self, message: Bytes, urgency: Urgency) -> Signing {
        // Dropping `result` cancels the request.
        let (request, result) = self.request(message, urgency).remote_handle();
        self.worker.handle.spawn(request);
        let worker = self.worker.clone();
        Box::pin(async move {
            let result = result.await;
            // The runtime must outlive the request, even if the key does not.
            drop(worker);
            result.map_err(|error| KeyFailure(error.to_string()))
        })
    }

    fn is_external(&self) -> bool {
        true
    }

    fn confirmed_at(&self) -> Option<Instant> {
        self.worker.client.backend.confirmed_at()
    }

    fn max_message_bytes(&self) -> Option<usize> {
        self.worker.client.provider.max_message_bytes()
    }
}

/// A backend and the runtime that drives it.
pub(crate) struct Worker {
    client: Arc<Client>,
    maintenance: Once,
    handle: Handle,
    _runtime: Detached,
}

impl Worker {
    pub(crate) fn start(settings: &Settings) -> Result<Self, Error> {
        let provider = settings.provider.clone();
        if settings.limits.timeout.is_zero() {
            return Err(about(&provider, Error::Settings("`timeout` must be greater than zero".into())));
        }
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("external-key").enable_all().build();
        let runtime =
            runtime.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
        let handle = runtime.handle().clone();
        let runtime = Detached(Some(runtime));
        let backend = {
            let _inside = handle.enter();
            create_backend(settings).map_err(|error| about(&provider, error))?
        };
        let client = Arc::new(Client { provider, backend, lanes: Lanes::new(settings.limits) });
        Ok(Self { client, maintenance: Once::new(), handle, _runtime: runtime })
    }

    pub(crate) fn public_key(&self) -> Result<PublicKey, Error> {
        let client = self.client.clone();
        self.wait(async move { client.lanes.run(Urgency::Header, || client.backend.public_key()).await })
            .map_err(|error| about(&self.client.provider, error))
    }

    /// Blocks until a request ends. Unlike `block_on`, this is allowed inside another runtime.
    fn wait<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let (reply, result) = mpsc::sync_channel(1);
        self.handle.spawn(request.map(move |result| reply.send(result)));
        result.recv().unwrap_or_else(|_| Err(Error::Unavailable("the key's thread has panicked".into())))
    }
}

/// A runtime whose drop does not block, so a hung PKCS#11 call cannot delay the node's stop.
struct Detached(Option<Runtime>);

impl Drop for Detached {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// The state that concurrent requests share.
struct Client {
    provider: Provider,
    backend: Box<dyn Backend>,
    lanes: Lanes,
}

impl Client {
    async fn sign(&self, public: &PublicKey, message: Bytes, urgency: Urgency) -> Result<Bytes, Error> {
        if let Some(limit) = self.provider.max_message_bytes().filter(|limit| message.len() > *limit) {
            return Err(Error::Refused(format!(
                "cannot sign {} bytes, the limit is {limit}; set signer.data_key_from to sign block data locally",
                message.len()
            )));
        }
        let signature =
            self.lanes.run(urgency, || self.backend.sign(public, message.clone(), urgency)).await?;
        match signature.len() {
            SIGNATURE_BYTES => Ok(signature),
            length => Err(Error::Refused(format!("the signature has {length} bytes; use an Ed25519 key"))),
        }
    }
}

fn about(provider: &Provider, error: Error) -> Error {
    error.about(&provider.to_string())
}

/// Validates the settings and creates the client, without contacting the service. Runs inside the key's runtime.
pub(crate) fn create_backend(settings: &Settings) -> Result<Box<dyn Backend>, Error> {
    let timeout = settings.limits.timeout;
    Ok(match &settings.provider {
        Provider::Vault(key) => Box::new(vault::Client::new(key, timeout)?),
        Provider::Pkcs11(key) => Box::new(pkcs11::Client::new(key)?),
        Provider::Grpc(key) => Box::new(grpc::Client::new(key, timeout)?),
        #[cfg(feature = "kms")]
        Provider::Aws(key) => Box::new(crate::aws::Client::new(key, timeout)?),
        #[cfg(feature = "kms")]
        Provider::Gcp(key) => Box::new(crate::gcp::Client::new(key, timeout)?),
        #[cfg(not(feature = "kms"))]
        Provider::Aws(_) | Provider::Gcp(_) => return Err(Error::NotBuilt),
    })
}
