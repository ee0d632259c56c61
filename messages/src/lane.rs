//! The two streams of blobs on DA.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind of a DA blob. Headers and data are posted independently, each in its own lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lane {
    /// Header envelopes.
    Header,
    /// Signed data.
    Data,
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Header => "header",
            Self::Data => "data",
        })
    }
}
