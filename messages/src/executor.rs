//! Messages from the executor, the actor that builds and proposes blocks.

use actix::Message;

use crate::types::Term;

/// Block production paused or resumed. Sent by the executor to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ProductionChanged {
    /// The term of the executor's grant.
    pub term: Term,
    /// The reason for the pause. `None` while the executor is producing.
    pub pause: Option<String>,
    /// Whether a block is due.
    ///
    /// False while the executor waits for transactions (lazy mode), for the DA layer or for the genesis time.
    /// These waits apply to any leader, so a change of leader cannot end them.
    pub due: bool,
}
