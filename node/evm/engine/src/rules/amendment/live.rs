//! The rules of a running node, which follow its amendments.

use std::sync::Arc;

use baton_messages::amendment::{Amendments, Source};
use baton_messages::sync::Mutex;

use crate::rules::chain::{Chain, GenesisError};

/// A genesis file's chain with the node's current amendments. Clones share their state.
#[derive(Clone)]
pub struct LiveChain {
    file: Arc<Chain>,
    amendments: Option<(Source, Arc<Mutex<Applied>>)>,
}

baton_ports::debug_with!(LiveChain {});

type Observer = Box<dyn Fn(&Chain) + Send>;

struct Applied {
    amendments: Arc<Amendments>,
    /// The chain with the last amendments that fitted the file.
    chain: Arc<Chain>,
    /// The reason why `amendments` do not fit.
    error: Option<GenesisError>,
    observer: Option<Observer>,
}

impl From<Arc<Chain>> for LiveChain {
    fn from(file: Arc<Chain>) -> Self {
        Self { file, amendments: None }
    }
}

impl LiveChain {
    /// Creates the rules of a node with this `file`.
    ///
    /// # Errors
    ///
    /// Returns an error if the present amendments do not fit the file.
    pub fn new(file: Arc<Chain>, source: Source) -> Result<Self, GenesisError> {
        let applied =
            Applied { amendments: Arc::default(), chain: Arc::clone(&file), error: None, observer: None };
        let live = Self { file, amendments: Some((source, Arc::new(Mutex::new(applied)))) };
        live.checked()?;
        Ok(live)
    }

    pub(crate) fn file(&self) -> &Arc<Chain> {
        &self.file
    }

    /// Calls `observer` now, and whenever a reader finds other amendments.
    pub fn observe(&self, observer: impl Fn(&Chain) + Send + 'static) {
        observer(&self.get());
        if let Some((_, applied)) = &self.amendments {
            applied.lock().observer = Some(Box::new(observer));
        }
    }

    /// Returns the current rules, or the former ones if the amendments do not fit the file.
    #[must_use]
    pub fn get(&self) -> Arc<Chain> {
        self.refresh().0
    }

    /// Returns the current rules, for the execution of a block.
    pub(crate) fn checked(&self) -> Result<Arc<Chain>, GenesisError> {
        let (chain, error) = self.refresh();
        error.map_or(Ok(chain), Err)
    }

    fn refresh(&self) -> (Arc<Chain>, Option<GenesisError>) {
        let Some((source, applied)) = &self.amendments else { return (Arc::clone(&self.file), None) };
        // A reader that lags may apply an older list. The next call then corrects it.
        let amendments = source();
        let mut applied = applied.lock();
        if !Arc::ptr_eq(&applied.amendments, &amendments) && applied.amendments.list != amendments.list {
            match self.file.with_amendments(&amendments) {
                Ok(chain) => {
                    if let Some(observer) = &applied.observer {
                        observer(&chain);
                    }
                    applied.chain = Arc::new(chain);
                    applied.error = None;
                }
                Err(error) => applied.error = Some(error),
            }
        }
        applied.amendments = amendments;
        (Arc::clone(&applied.chain), applied.error.clone())
    }
}
