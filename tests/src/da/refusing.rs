//! Makes the DA layer answer one kind of request with any error.

use baton_messages::da::DaError;

use super::Ledger;

/// The requests that fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failing {
    Submissions,
    /// Submissions whose blobs are included nevertheless (hazard D4).
    StoredSubmissions,
    Reads,
    Heads,
}

#[derive(Debug)]
pub(super) struct Refusal {
    failing: Failing,
    error: DaError,
    is_given: bool,
}

impl Ledger {
    /// Answers these requests of all nodes with `error`.
    pub(crate) fn refuse(&self, failing: Failing, error: DaError) {
        self.lock().refusal = Some(Refusal { failing, error, is_given: false });
    }

    /// Ends the refusal. Returns its error if a node has received it.
    pub(crate) fn end_refusal(&self) -> Option<DaError> {
        self.lock().refusal.take().filter(|refusal| refusal.is_given).map(|refusal| refusal.error)
    }

    pub(super) fn admit(&self, request: Failing) -> Result<(), DaError> {
        match &mut self.lock().refusal {
            Some(refusal) if refusal.failing == request => {
                refusal.is_given = true;
                Err(refusal.error.clone())
            }
            Some(_) | None => Ok(()),
        }
    }
}
