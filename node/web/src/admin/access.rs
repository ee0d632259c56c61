//! Checks a caller's role against the role that a command requires.

use baton_messages::control::{AccessRole, Options, Principal};

use crate::admin::protocol::{Command, Kind, Refusal};

/// Returns the lowest role that may run a command with these options.
#[must_use]
pub(crate) const fn required_role(command: &Command, options: &Options) -> AccessRole {
    match command.role() {
        // No other role includes this one.
        AccessRole::Amender => AccessRole::Amender,
        _ if options.force => AccessRole::BreakGlass,
        role => role,
    }
}

/// Checks that a principal may run a command.
///
/// # Errors
///
/// Returns a refusal if the role is too low, or if a remote caller uses break-glass without a reason.
pub(crate) fn authorise(principal: &Principal, command: &Command, options: &Options) -> Result<(), Refusal> {
    let (has, needs) = (principal.role(), required_role(command, options));
    if !principal.has(needs) {
        let message =
            format!("{principal} has the role {}, but this command requires {}", has.name(), needs.name());
        return Err(Refusal::new(Kind::Forbidden, message));
    }
    if needs == AccessRole::BreakGlass && principal.is_remote() && options.reason.trim().is_empty() {
        return Err(Refusal::new(
            Kind::BadRequest,
            "this use of the role break-glass requires a reason: add --reason, or the field `reason`",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::protocol::Change;

    fn remove(force: bool, dry_run: bool) -> Command {
        Command::Change { change: Change::Remove { name: "b".to_owned() }, version: None, force, dry_run }
    }

    fn roster(statements: &[&str]) -> Command {
        Command::Roster {
            statements: statements.iter().map(ToString::to_string).collect(),
            reason: String::new(),
        }
    }

    #[test]
    fn each_command_requires_its_role() {
        use AccessRole::{Admin, BreakGlass, Operator, Viewer};
        for (command, role) in [
            (Command::Status, Viewer),
            (Command::CanStop, Viewer),
            (Command::Keys, Viewer),
            (Command::LogLevel { to: None }, Viewer),
            (Command::LogLevel { to: Some("debug".to_owned()) }, Operator),
            (Command::PrepareHandOff { to: None }, Operator),
            (Command::Retention, Viewer),
            (roster(&[]), Viewer),
            (roster(&["revoke a"]), Admin),
            (Command::Diagnostics, Operator),
            (Command::Resume, Operator),
            (Command::QueueList { from: Default::default(), limit: 1 }, Operator),
            (Command::Checkpoint, Admin),
            (Command::Stop { force: false }, Admin),
            (remove(false, true), Admin),
            (remove(false, false), Admin),
            (remove(true, false), BreakGlass),
            (Command::Stop { force: true }, BreakGlass),
            (Command::AdoptSettings { name: "b".to_owned(), force: true }, BreakGlass),
        ] {
            assert_eq!(required_role(&command, &Options::default()), role, "{command:?}");
        }
        assert_eq!(
            required_role(&Command::Resume, &Options { force: true, ..Options::default() }),
            BreakGlass
        );
    }

    #[test]
    fn no_other_role_amends_the_chain() {
        let request = baton_messages::amendment::Request::Withdraw { hash: String::new() };
        let amend = Command::Amend { request, dry_run: false, is_sole_amender: true };
        for (role, force) in AccessRole::ALL.into_iter().flat_map(|role| [(role, false), (role, true)]) {
            let (certificate, fingerprint, address) = Default::default();
            let caller = Principal::Remote { certificate, fingerprint, role, address };
            let options = Options { force, reason: "fire".to_owned(), ..Options::default() };
            assert_eq!(authorise(&caller, &amend, &options).is_ok(), role == AccessRole::Amender, "{role:?}");
        }
    }

    #[test]
    fn only_a_remote_caller_needs_a_reason_for_force() {
        let remote = |role| {
            let (certificate, fingerprint, address) = Default::default();
            Principal::Remote { certificate, fingerprint, role, address }
        };
        for (principal, reason, refusal) in [
            (Principal::Local { uid: 1, pid: None }, "", None),
            (remote(AccessRole::Admin), "fire", Some(Kind::Forbidden)),
            (remote(AccessRole::BreakGlass), " ", Some(Kind::BadRequest)),
            (remote(AccessRole::BreakGlass), "fire", None),
        ] {
            let options = Options { reason: reason.to_owned(), ..Options::default() };
            let checked = authorise(&principal, &remove(true, false), &options);
            assert_eq!(checked.err().map(|refusal| refusal.kind), refusal, "{principal:?}");
        }
    }
}
