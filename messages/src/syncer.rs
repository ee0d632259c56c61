//! Messages from the syncer, which keeps the engine caught up with the stored chain. Outside a cluster, the follower
//! sends them.

use actix::Message;

use crate::types::{Height, StateRoot};

/// The engine has executed the stored blocks up to a height.
///
/// Sent by the syncer to the supervisor and to the sequencer. The sequencer uses it to answer clients that
/// wait for execution.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ExecutionFollowed {
    /// The last executed height.
    pub height: Height,
    /// The state root after that block.
    pub root: StateRoot,
}

/// Execution failed or recovered. Sent by the syncer to the supervisor.
///
/// On a failure the supervisor stops production. On an integrity error it also exits the process with
/// code 70.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ExecutionTrouble {
    pub height: Height,
    /// A description of the failure. `None` if execution has recovered.
    pub trouble: Option<String>,
    /// Whether this is an integrity error: a state root mismatch or a corrupt engine. Manual intervention is
    /// required (P5).
    pub integrity: bool,
}
