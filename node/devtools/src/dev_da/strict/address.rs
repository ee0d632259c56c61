//! Celestia's account addresses.

use baton_celestia::address::Address;

/// The account that pays if a submission names none.
pub(crate) const DEFAULT: &str = "celestia1pppppppppppppppppppppppppppppppp5q7ged";

pub(crate) fn check(address: &str) -> Result<(), &'static str> {
    address.parse::<Address>().map(drop)
}
