//! A plan is a *draft* from its first run until its first installation. Until then, every value may change.
//!
//! A copy of a host's directory can be installed without the plan's knowledge. A draft therefore keeps its keys and its
//! start time, so that the former values give the former chain again.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_runtime::keys::layout;

use super::certificates::{self, TLS_DIRECTORY};
use super::nodes::Node;
use super::{chain, hosts};

/// The marker in the chain's directory. `host.sh` and `install.sh` remove it too. Earlier releases wrote none.
pub(super) const MARKER: &str = "draft";

pub(super) fn is_draft(out: &Path) -> bool {
    chain::root(out).join(MARKER).exists() && !chain::is_launched(out)
}

/// Makes the chain's values permanent.
pub(super) fn end(out: &Path) -> Result<(), ExitError> {
    layout::remove(&chain::root(out).join(MARKER))
}

/// Removes the files of a draft's host that belong to its former role or address.
pub(super) fn forget_former_host(node: &Node<'_>) -> Result<(), ExitError> {
    if hosts::earlier_role(node)?.is_some_and(|role| role != node.host.role) {
        layout::remove(&node.directory)
    } else if certificates::lacks_address(node) {
        layout::remove(&node.config.files.root().join(TLS_DIRECTORY))
    } else {
        Ok(())
    }
}
