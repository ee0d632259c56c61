//! A key on a PKCS#11 token.
//!
//! Calls into the module block, so each runs on its own thread with its own session. A failure closes the key's
//! idle sessions. The next attempt finds the token again and logs in.

mod module;

use std::sync::Arc;

use async_trait::async_trait;
use baton_messages::sync::Mutex;
use baton_ports::key::Urgency;
use bytes::Bytes;
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use tokio::sync::Semaphore;

use self::module::{Login, failure};
use crate::backend::Backend;
use crate::{Error, Pkcs11, PublicKey};

const HEADER_SESSIONS: usize = 4;
/// Many devices sign serially, so a header can wait behind this many background requests.
const BACKGROUND_SESSIONS: usize = 2;

pub(crate) struct Client {
    key: Arc<TokenKey>,
    header: Arc<Semaphore>,
    background: Arc<Semaphore>,
}

/// The blocking part of the client.
struct TokenKey {
    settings: Pkcs11,
    id: Option<Vec<u8>>,
    idle: Mutex<Vec<OpenKey>>,
}

/// A session, and the private key's handle in it.
struct OpenKey {
    login: Login,
    private: ObjectHandle,
    public: PublicKey,
}

impl Client {
    pub(crate) fn new(settings: &Pkcs11) -> Result<Self, Error> {
        if settings.key_label.is_none() && settings.key_id.is_none() {
            return Err(Error::Settings("set `key_label` or `key_id`".into()));
        }
        if !settings.module.is_file() {
            let module = settings.module.display();
            return Err(Error::Settings(format!(
                "`module`: {module} is not a file; name the vendor's library"
            )));
        }
        let id = settings.key_id.as_ref().map(|id| hex::decode(id.trim_start_matches("0x").replace(':', "")));
        let id = id
            .transpose()
            .map_err(|_| Error::Settings("`key_id` must be bytes in hex, such as 01".into()))?;
        Ok(Self {
            key: Arc::new(TokenKey { settings: settings.clone(), id, idle: Mutex::default() }),
            header: Arc::new(Semaphore::new(HEADER_SESSIONS)),
            background: Arc::new(Semaphore::new(BACKGROUND_SESSIONS)),
        })
    }

    #[allow(clippy::disallowed_methods, reason = "the key has its own runtime, which no simulation runs")]
    async fn call<T: Send + 'static>(
        &self,
        urgency: Urgency,
        call: impl FnOnce(&TokenKey) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let sessions = if matches!(urgency, Urgency::Header) { &self.header } else { &self.background };
        let (permit, key) = (sessions.clone().acquire_owned().await, self.key.clone());
        let result = tokio::task::spawn_blocking(move || {
            // A call cannot be cancelled. It keeps its permit after the timeout, which bounds hung threads.
            let _permit = permit;
            call(&key)
        });
        result.await.map_err(|error| Error::Unavailable(error.to_string()))?
    }
}

#[async_trait]
impl Backend for Client {
    async fn public_key(&self) -> Result<PublicKey, Error> {
        self.call(Urgency::Header, |key| Ok(key.open()?.public)).await
    }

    async fn sign(&self, public: &PublicKey, message: Bytes, urgency: Urgency) -> Result<Bytes, Error> {
        let public = *public;
        self.call(urgency, move |key| key.sign(&public, &message)).await
    }
}

impl TokenKey {
    fn sign(&self, public: &PublicKey, message: &[u8]) -> Result<Bytes, Error> {
        let idle = self.idle.lock().pop();
        let key = idle.map_or_else(|| self.open(), Ok)?;
        Error::check_key(&key.public, public)?;
        let mechanism = Mechanism::Eddsa(EddsaParams::new(EddsaSignatureScheme::Pure));
        let signed = key.login.session.sign(&mechanism, key.private, message).map_err(failure);
        if signed.as_ref().is_err_and(Error::is_transient) {
            // Closing can block, so it happens outside the lock.
            let stale = std::mem::take(&mut *self.idle.lock());
            drop(stale);
        } else {
            self.idle.lock().push(key);
        }
        signed.map(Bytes::from)
    }

    fn open(&self) -> Result<OpenKey, Error> {
        let login = Login::open(&self.settings)?;
        let session = &login.session;
        let label = self.settings.key_label.clone().map(|label| Attribute::Label(label.into_bytes()));
        let selector: Vec<_> = label.into_iter().chain(self.id.clone().map(Attribute::Id)).collect();
        let private = only(&find(session, ObjectClass::PRIVATE_KEY, &selector)?, "private")?;

        let mut publics = find(session, ObjectClass::PUBLIC_KEY, &selector)?;
        for attribute in
            session.get_attributes(private, &[AttributeType::KeyType, AttributeType::Id]).map_err(failure)?
        {
            match &attribute {
                Attribute::KeyType(kind) if *kind != KeyType::EC_EDWARDS => {
                    return Err(Error::Refused(format!(
                        "the key has the type {kind}; generate an Ed25519 key pair"
                    )));
                }
                // The two halves of a pair may have different labels, but share their id.
                Attribute::Id(id) if publics.len() != 1 && !id.is_empty() => {
                    publics = find(session, ObjectClass::PUBLIC_KEY, std::slice::from_ref(&attribute))?;
                }
                _ => {}
            }
        }
        let point =
            session.get_attributes(only(&publics, "public")?, &[AttributeType::EcPoint]).map_err(failure)?;
        let public = match point.as_slice() {
            [Attribute::EcPoint(point)] => parse_point(point),
            _ => None,
        };
        let public = public.ok_or_else(|| {
            Error::Refused("the curve is not edwards25519; generate an Ed25519 key pair".into())
        })?;
        Ok(OpenKey { login, private, public })
    }
}

fn find(session: &Session, class: ObjectClass, selector: &[Attribute]) -> Result<Vec<ObjectHandle>, Error> {
    session.find_objects(&[selector, &[Attribute::Class(class)]].concat()).map_err(failure)
}

fn only(objects: &[ObjectHandle], kind: &str) -> Result<ObjectHandle, Error> {
    match objects {
        [object] => Ok(*object),
        [] => {
            Err(Error::Refused(format!("the token has no such {kind} key; check `key_label` and `key_id`")))
        }
        _ => Err(Error::Refused(format!(
            "{} {kind} keys match; set both `key_label` and `key_id`",
            objects.len()
        ))),
    }
}

/// Parses `CKA_EC_POINT`, which is either raw or wrapped in a DER octet string.
fn parse_point(point: &[u8]) -> Option<PublicKey> {
    point.try_into().ok().or_else(|| point.strip_prefix(&[0x04, 0x20])?.try_into().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raw_point_may_begin_like_a_wrapped_one() {
        let mut raw = [0x20; 32];
        raw[0] = 0x04;
        assert_eq!(parse_point(&raw), Some(raw));
        assert_eq!(parse_point(&[&raw[..2], &raw].concat()), Some(raw));
        assert_eq!(parse_point(&[0x04; 57]), None);
    }
}
