//! Opens the engine of a stopped node for commands that inspect or repair it.
//!
//! These commands must work on a node that refuses to start, so they skip every check that a repair can cure.

use baton_actors::execution::engine::Execution;
use baton_base::exit::ExitError;
use baton_messages::settings::Rules;
use baton_messages::types::Height;

/// The engine of a stopped node.
pub struct StoppedEngine {
    pub engine: Box<dyn Execution>,
    /// The reason why the node cannot start with the engine's state, if a rollback cures it.
    pub fault: Option<Fault>,
    /// The rules that the node's files give the engine.
    pub rules: Rules,
}

baton_ports::debug_with!(StoppedEngine { fault });

/// Results of executed blocks that the node's files contradict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The last block with valid results, if it is known.
    pub valid_up_to: Option<Height>,
    /// A description of the problem and of the remedy.
    pub reason: String,
}

impl StoppedEngine {
    /// Returns the height to which `baton rollback` moves an engine at `from`.
    ///
    /// # Errors
    ///
    /// Returns an error if the engine is below `wanted`, or if the rollback would keep invalid results.
    pub fn rollback_target(&self, from: Height, wanted: Option<Height>) -> Result<Height, ExitError> {
        target(self.fault.as_ref(), from, wanted)
    }
}

fn target(fault: Option<&Fault>, from: Height, wanted: Option<Height>) -> Result<Height, ExitError> {
    let valid_up_to = fault.and_then(|fault| fault.valid_up_to);
    let target = wanted.or(valid_up_to).unwrap_or_else(|| from.previous());
    if target > from {
        return Err(ExitError::other(format!(
            "the engine is at height {from}, so it cannot roll back to {target}: `baton start` executes missing blocks"
        )));
    }
    let cures = valid_up_to.map_or(wanted.is_some() && target < from, |valid| target <= valid);
    match fault {
        Some(fault) if !cures => Err(ExitError::usage(format!("nothing was changed: {}", fault.reason))),
        Some(_) | None => Ok(target),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_never_keeps_invalid_results() {
        let fault =
            |valid: Option<u64>| Some(Fault { valid_up_to: valid.map(Height), reason: String::new() });
        for (fault, wanted, expected) in [
            (None, None, Some(8)),
            (None, Some(9), Some(9)),
            (None, Some(10), None),
            (fault(Some(5)), None, Some(5)),
            (fault(Some(5)), Some(2), Some(2)),
            (fault(Some(5)), Some(6), None),
            (fault(None), None, None),
            (fault(None), Some(9), None),
            (fault(None), Some(6), Some(6)),
        ] {
            let found = target(fault.as_ref(), Height(9), wanted.map(Height)).ok();
            assert_eq!(found, expected.map(Height), "{fault:?}, {wanted:?}");
        }
    }
}
