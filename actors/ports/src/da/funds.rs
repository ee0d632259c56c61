//! The funds with which a member pays for its submissions, and whose they are.

use std::fmt;

use crate::da_cost::{Pricing, UTIA_PER_TIA};

/// An account or a grant that limits a member's fees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The address of the account that signs, or several with commas.
    Account(String),
    /// The address of the account that pays for the signer, and usually for the other members.
    Granter(String),
    Grant {
        granter: String,
        grantee: String,
    },
    /// An account whose address is unknown.
    Unnamed,
}

impl Source {
    /// Returns the operator's step that adds funds. It has no amount, so equal shortages have equal remedies.
    #[must_use]
    pub fn remedy(&self) -> String {
        match self {
            Self::Account(address) | Self::Granter(address) => format!("send TIA to {address}"),
            Self::Grant { grantee, .. } => format!("give {grantee} a new fee grant"),
            Self::Unnamed => "fund the account".to_owned(),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(address) => write!(f, "the DA account {address}"),
            Self::Granter(address) => write!(f, "the granter {address}"),
            Self::Grant { granter, grantee } => write!(f, "the fee grant from {granter} to {grantee}"),
            Self::Unnamed => f.write_str("the DA account"),
        }
    }
}

/// The amount that a source has left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Balance {
    pub utia: u64,
    pub source: Source,
}

impl fmt::Display for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tia = self.utia as f64 / UTIA_PER_TIA;
        if self.utia == u64::MAX {
            write!(f, "{} has no limit", self.source)
        } else if tia < 1.0 {
            write!(f, "{} has {} utia", self.source, self.utia)
        } else {
            write!(f, "{} has {tia:.2} TIA", self.source)
        }
    }
}

/// A member's funds, and the terms at which it would pay now.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Budget {
    pub utia: u64,
    pub pricing: Pricing,
}
