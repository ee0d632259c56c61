//! Log targets that differ from the path of the module that logs. Operators' log filters rely on them.

pub(super) const SUPERVISOR: &str = "baton_actors::leadership::supervisor";
pub(super) const HANDLERS: &str = "baton_actors::leadership::supervisor::handlers";
pub(super) const LEADING: &str = "baton_actors::leadership::supervisor::leading";
