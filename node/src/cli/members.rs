//! Runs a command about one node when `--remote` lists several members, as an operator's `env` file does.
//!
//! The command then runs on every member ([`several`]), or on the best one ([`choose`]).

use baton_base::exit::ExitError;
use baton_messages::types::Role;
use baton_web::admin::protocol::{Answer, Command};
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// One of several members.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) url: String,
    /// The command's arguments, with only this member's URL.
    pub(super) node: RunningNodeArgs,
}

/// Returns the members, or `None` if the arguments name a single node.
pub(super) fn several(node: &RunningNodeArgs) -> Result<Option<Vec<Member>>, ExitError> {
    let Some(remote) = node.client()?.filter(|remote| remote.urls().len() > 1) else { return Ok(None) };
    let member = |(index, url): (usize, &String)| {
        let mut node = node.clone();
        node.remote.remote = Some(url.clone());
        // Keys are shared by the cluster, so a second member would repeat the first one's result.
        node.idempotency_key = node.idempotency_key.map(|key| format!("{key}/{index}"));
        Member { url: url.clone(), node }
    };
    Ok(Some(remote.urls().iter().enumerate().map(member).collect()))
}

/// Chooses the leader, because only its queue is complete. Without one, it chooses the first member that answers.
///
/// Returns `None` if the arguments name a single node. Fails if no member answers.
pub(super) async fn choose(node: &RunningNodeArgs) -> Result<Option<Member>, ExitError> {
    let Some(members) = several(node)? else { return Ok(None) };
    let request = |(index, member): (usize, Member)| async move {
        let answer = ask(&member.node, Command::Status).await;
        (index, member, answer)
    };
    let mut answers: FuturesUnordered<_> = members.into_iter().enumerate().map(request).collect();
    let (mut others, mut errors) = (vec![], vec![]);
    while let Some((index, member, answer)) = answers.next().await {
        match answer {
            // A leader without a quorum may have been replaced.
            Ok(Answer::Status(status))
                if status.role == Some(Role::Leader) && status.spare_voters.is_some() =>
            {
                return Ok(Some(member));
            }
            Ok(Answer::Status(_)) => others.push((index, member)),
            Ok(other) => errors.push(unexpected_reply(&other)),
            Err(error) => errors.push(error),
        }
    }
    match others.into_iter().min_by_key(|(index, _)| *index) {
        Some((_, member)) => Ok(Some(member)),
        None => fail_with(&errors).map(|()| None),
    }
}

/// Separates the members' results into the successes with their URLs, and one error for all others.
pub(super) fn split<T>(
    members: &[Member],
    results: Vec<Result<T, ExitError>>,
) -> (Vec<(&str, T)>, Result<(), ExitError>) {
    let (mut successes, mut errors) = (vec![], vec![]);
    for (Member { url, .. }, result) in members.iter().zip(results) {
        match result {
            Ok(value) => successes.push((url.as_str(), value)),
            Err(error) => errors.push(ExitError::new(error.code, named(url, &error.message))),
        }
    }
    (successes, fail_with(&errors))
}

/// Puts a member's URL before a message. That of a failed connection has it already.
pub(super) fn named(url: &str, message: &str) -> String {
    let prefix = format!("{url}: ");
    format!("{prefix}{}", message.strip_prefix(&prefix).unwrap_or(message))
}

/// Joins errors into one with the first one's exit code. Succeeds if there are none.
fn fail_with(errors: &[ExitError]) -> Result<(), ExitError> {
    let Some(first) = errors.first() else { return Ok(()) };
    let messages: Vec<_> = errors.iter().map(|error| error.message.as_str()).collect();
    Err(ExitError::new(first.code, messages.join("; ")))
}

#[cfg(test)]
mod tests {
    use baton_base::exit::ExitCode;

    use super::*;

    #[test]
    fn a_failed_member_is_named_and_hides_no_other_result() {
        let members = ["https://a:1", "https://b:1", "https://c:1"]
            .map(|url| Member { url: url.to_owned(), node: RunningNodeArgs::default() });
        let results = vec![
            Err(ExitError::retry_later("https://a:1: cannot connect")),
            Ok("debug"),
            Err(ExitError::usage("requires operator")),
        ];
        let (successes, outcome) = split(&members, results);
        assert_eq!(successes, [("https://b:1", "debug")]);
        let message = "https://a:1: cannot connect; https://c:1: requires operator";
        assert_eq!(outcome, Err(ExitError::new(ExitCode::RetryLater, message)));
    }
}
