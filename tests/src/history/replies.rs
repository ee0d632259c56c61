//! Every reply that an engine or the DA layer can give. Histories of the kind `replies` must produce each one.
//!
//! The matches are exhaustive, so a new variant of a reply does not compile until it is listed here.

use baton_actors::execution::engine::ImportProgress;
use baton_messages::da::{DaError, DaRefusal};
use baton_messages::engine::{EngineError, FilterStatus, TxResult};

use super::coverage::listed;

listed! {
    /// A variant of an engine's errors, statuses of candidates, results of transactions, or steps of an import.
    EngineReply {
        EngineUnavailable,
        NotNext,
        OtherBlock,
        Poison,
        CannotRollBack,
        Corrupt,
        Include,
        Remove,
        Postpone,
        Hold,
        Later,
        IncludeAt,
        Applied,
        Skipped,
        ImportContinues,
        Imported,
        ImportedWithoutRoot,
    }
}

impl EngineReply {
    pub(crate) const fn of_error(error: &EngineError) -> Self {
        match error {
            EngineError::Unavailable(_) => Self::EngineUnavailable,
            EngineError::NotNext { .. } => Self::NotNext,
            EngineError::OtherBlock { .. } => Self::OtherBlock,
            EngineError::Poison { .. } => Self::Poison,
            EngineError::CannotRollBack { .. } => Self::CannotRollBack,
            EngineError::Corrupt(_) => Self::Corrupt,
        }
    }

    pub(crate) const fn of_status(status: FilterStatus) -> Self {
        match status {
            FilterStatus::Ok => Self::Include,
            FilterStatus::Remove => Self::Remove,
            FilterStatus::Postpone => Self::Postpone,
            FilterStatus::Hold => Self::Hold,
            FilterStatus::Later => Self::Later,
            FilterStatus::At(_) => Self::IncludeAt,
        }
    }

    pub(crate) const fn of_result(result: &TxResult) -> Self {
        match result {
            TxResult::Applied(_) => Self::Applied,
            TxResult::Skipped(_) => Self::Skipped,
        }
    }

    pub(crate) const fn of_import(progress: &ImportProgress) -> Self {
        match progress {
            ImportProgress::More => Self::ImportContinues,
            ImportProgress::Done(Some(_)) => Self::Imported,
            ImportProgress::Done(None) => Self::ImportedWithoutRoot,
        }
    }
}

listed! {
    /// A variant of the DA layer's errors, or a known cause of a refusal.
    DaReply {
        TooBig,
        AlreadyInMempool,
        NotIncluded,
        AccountSequence,
        FromTheFuture,
        Pruned,
        DaUnavailable,
        NotSent,
        Rejected,
        StaleGrant,
        NotCalled,
        Other,
        InsufficientFee,
        InsufficientFunds,
        Unauthorized,
    }
}

impl DaReply {
    pub(crate) fn of(error: &DaError) -> Self {
        match (error, error.refusal()) {
            (_, Some(DaRefusal::InsufficientFee)) => Self::InsufficientFee,
            (_, Some(DaRefusal::InsufficientFunds)) => Self::InsufficientFunds,
            (_, Some(DaRefusal::Unauthorized)) => Self::Unauthorized,
            (DaError::TooBig(_), None) => Self::TooBig,
            (DaError::AlreadyInMempool(_), None) => Self::AlreadyInMempool,
            (DaError::NotIncluded(_), None) => Self::NotIncluded,
            (DaError::AccountSequence(_), None) => Self::AccountSequence,
            (DaError::FromTheFuture(_), None) => Self::FromTheFuture,
            (DaError::Pruned(_), None) => Self::Pruned,
            (DaError::Unavailable(_), None) => Self::DaUnavailable,
            (DaError::NotSent(_), None) => Self::NotSent,
            (DaError::Rejected(_), None) => Self::Rejected,
            (DaError::StaleGrant(_), None) => Self::StaleGrant,
            (DaError::NotCalled { .. }, None) => Self::NotCalled,
            (DaError::Other(_), None) => Self::Other,
        }
    }

    /// Returns an error of this kind.
    pub(crate) fn error(self) -> DaError {
        let text = "scripted".to_owned();
        match self {
            Self::TooBig => DaError::TooBig(text),
            Self::AlreadyInMempool => DaError::AlreadyInMempool(text),
            Self::NotIncluded => DaError::NotIncluded(text),
            Self::AccountSequence => DaError::AccountSequence(text),
            Self::FromTheFuture => DaError::FromTheFuture(text),
            Self::Pruned => DaError::Pruned(text),
            Self::DaUnavailable => DaError::Unavailable(text),
            Self::NotSent => DaError::NotSent(text),
            Self::Rejected => DaError::Rejected(text),
            Self::StaleGrant => DaError::StaleGrant(0),
            Self::NotCalled => DaError::NotCalled { code: -32601, message: text },
            Self::Other => DaError::Other(text),
            Self::InsufficientFee => DaError::Rejected("insufficient fee".to_owned()),
            Self::InsufficientFunds => DaError::Rejected("insufficient funds".to_owned()),
            Self::Unauthorized => DaError::Rejected("missing permission".to_owned()),
        }
    }
}
