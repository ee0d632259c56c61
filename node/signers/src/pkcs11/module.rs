//! Loads PKCS#11 modules and logs in to their tokens.
//!
//! A module's state is global to the process, so all keys share it. It is initialised for the first session and
//! finalised after the last. A device failure closes all sessions, and thereby resets the module.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use baton_messages::sync::Mutex;
use baton_messages::types::Hash;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11 as Library};
use cryptoki::error::{Error as LibraryError, RvError};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::AuthPin;
use tracing::debug;

use crate::{Error, Pkcs11, input};

/// Loaded modules by canonical path. They are never unloaded, because they may have started threads.
static MODULES: Mutex<BTreeMap<PathBuf, Arc<Module>>> = Mutex::new(BTreeMap::new());

struct Module {
    library: Library,
    leases: Mutex<usize>,
    /// Token label and hash of each rejected PIN. Tokens lock themselves after a few wrong PINs.
    rejected: Mutex<BTreeSet<(String, Hash)>>,
}

/// Keeps a module initialised.
struct Lease(Arc<Module>);

/// A logged-in session.
pub(super) struct Login {
    // Declared first, so that it closes before the module is finalised.
    pub(super) session: Session,
    _lease: Lease,
}

impl Login {
    pub(super) fn open(settings: &Pkcs11) -> Result<Self, Error> {
        let pin = input::read_private("pin_file", &settings.pin_file)?;
        let pin = pin.trim_end_matches(['\r', '\n']);
        let module = Module::load(&settings.module)?;
        let wrong_pin = || {
            Error::Refused(
                "the token rejected the PIN; correct `pin_file` (to avoid a lock-out, this process does not send the \
                 same PIN again)".into(),
            )
        };
        // Held until the login ends, so that concurrent requests send a wrong PIN only once.
        let mut rejected = module.rejected.lock();
        let attempt = (settings.token_label.clone(), Hash::of(pin.as_bytes()));
        if rejected.contains(&attempt) {
            return Err(wrong_pin());
        }
        let lease = Lease::take(&module)?;
        let (slot, token) = module.find_token(&settings.token_label)?;
        if token.user_pin_final_try() {
            return Err(Error::Refused(
                "one more wrong PIN would lock the token; verify the PIN by logging in with the vendor's tool".into(),
            ));
        }
        let session = module.library.open_ro_session(slot).map_err(failure)?;
        match session.login(UserType::User, Some(&AuthPin::from(pin))) {
            Ok(()) | Err(LibraryError::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {
                Ok(Self { session, _lease: lease })
            }
            Err(LibraryError::Pkcs11(
                RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange,
                _,
            )) => {
                rejected.insert(attempt);
                Err(wrong_pin())
            }
            Err(error) => Err(failure(error)),
        }
    }
}

impl Module {
    fn load(path: &Path) -> Result<Arc<Self>, Error> {
        let invalid =
            |cause: String| Error::Settings(format!("`module`: cannot load {}: {cause}", path.display()));
        let path = path.canonicalize().map_err(|error| invalid(error.to_string()))?;
        let mut modules = MODULES.lock();
        if let Some(module) = modules.get(&path) {
            return Ok(module.clone());
        }
        let library = Library::new(&path).map_err(|error| invalid(error.to_string()))?;
        let module = Arc::new(Self { library, leases: Mutex::new(0), rejected: Mutex::default() });
        modules.insert(path, module.clone());
        Ok(module)
    }

    fn find_token(&self, label: &str) -> Result<(Slot, TokenInfo), Error> {
        let slots = self.library.get_slots_with_token().map_err(failure)?;
        let tokens =
            slots.into_iter().filter_map(|slot| Some((slot, self.library.get_token_info(slot).ok()?)));
        let (mut found, others): (Vec<_>, Vec<_>) = tokens
            .filter(|(_, token)| token.token_initialized())
            .partition(|(_, token)| token.label() == label);
        if found.len() > 1 {
            return Err(Error::Refused("several tokens have this label; give each its own".into()));
        }
        found.pop().ok_or_else(|| {
            let labels: Vec<_> = others.iter().take(10).map(|(_, token)| token.label()).collect();
            Error::Unavailable(format!(
                "the token is not present (found: {labels:?}); check `token_label`, the device and the module's configuration"
            ))
        })
    }
}

impl Lease {
    fn take(module: &Arc<Module>) -> Result<Self, Error> {
        let mut leases = module.leases.lock();
        if *leases == 0 {
            match module.library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
                Ok(()) | Err(LibraryError::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
                Err(error) => return Err(failure(error)),
            }
        }
        *leases += 1;
        Ok(Self(module.clone()))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut leases = self.0.leases.lock();
        *leases -= 1;
        if *leases == 0
            && let Err(error) = self.0.library.clone().finalize()
        {
            debug!(%error, "failed to finalise a PKCS#11 module");
        }
    }
}

/// Classifies a module's error. Unknown codes are transient, because vendors report outages with their own codes.
pub(super) fn failure(error: LibraryError) -> Error {
    let LibraryError::Pkcs11(code, function) = error else {
        return Error::Refused(format!("{error}; check `module`"));
    };
    let cause = format!("C_{function:?} returned {code:?}");
    let remedy = match code {
        RvError::PinLocked | RvError::PinExpired | RvError::UserPinNotInitialized => "reset the user PIN",
        RvError::MechanismInvalid | RvError::MechanismParamInvalid => "use a token that supports CKM_EDDSA",
        RvError::KeyFunctionNotPermitted => "use a key with CKA_SIGN",
        RvError::DataLenRange => "set signer.data_key_from to sign block data locally",
        _ => return Error::Unavailable(format!("{cause}; check the device and the module's configuration")),
    };
    Error::Refused(format!("{cause}; {remedy}"))
}
