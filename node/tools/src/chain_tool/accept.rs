//! `baton chain accept`, `withdraw` and `protect`: sends the request to the cluster's leader, or edits a full node's file.

use std::io::Read;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::rules::chain::Draft;
use baton_messages::amendment::{Request, Start};
use baton_messages::text::decode;
use baton_ports::signer::files;
use baton_runtime::amendments::{self, MAX_FILE_BYTES};
use baton_web::admin::amendments::{Outcome, Report};
use baton_web::admin::protocol::{Answer, Command};

use super::follower::Follower;
use super::{AcceptArgs, AmendArgs, ChainArgs, Sender};
use crate::plan::PlanArgs;
use crate::plan::amendment::PlannedChain;

/// Accepts the amendment in a file. A full node also takes a file with the chain's whole list.
pub(super) fn run(chain: &ChainArgs, args: &AcceptArgs, send: Sender) -> Result<(), ExitError> {
    let text = read(&args.file, args.reads_stdin())?;
    if let Ok(list) = amendments::decode(text.as_bytes()) {
        let follower = Follower::of(chain, &args.amend)?;
        let follower =
            follower.ok_or_else(|| ExitError::usage("only a full node takes a whole list of amendments"))?;
        return follower.replace_all(&list, args.amend.dry_run);
    }
    Draft::read(&text, 1).map_err(|error| ExitError::usage(format!("{}: {error}", args.file.display())))?;
    let (height, allow_public_keys) = (args.height, args.fund_dev_accounts);
    request(
        chain,
        &args.amend,
        Request::Accept { text, height, replace: args.amend.replace, allow_public_keys },
        send,
    )
}

/// Accepts the amendment in `text`.
pub(super) fn submit(
    chain: &ChainArgs,
    options: &AmendArgs,
    text: &str,
    send: Sender,
) -> Result<(), ExitError> {
    request(chain, options, accepting(text, options), send)
}

/// Fails if the cluster would refuse the amendment in `text`. Changes and prints nothing.
pub(super) fn check(
    chain: &ChainArgs,
    options: &AmendArgs,
    text: &str,
    send: Sender,
) -> Result<(), ExitError> {
    let command = Command::Amend { request: accepting(text, options), dry_run: true, is_sole_amender: false };
    send(chain.home.as_deref(), options, command).map(drop)
}

fn accepting(text: &str, options: &AmendArgs) -> Request {
    Request::Accept {
        text: text.to_owned(),
        height: None,
        replace: options.replace,
        allow_public_keys: false,
    }
}

/// Returns the height of the change of state in a file, and the hash that its block announces. `next` is the default
/// height.
///
/// # Errors
///
/// Returns an error if the file is unreadable, or has no valid change of state.
pub fn identify(file: &Path, next: u64) -> Result<(u64, String), ExitError> {
    let refuse = |why: &dyn std::fmt::Display| ExitError::usage(format!("{}: {why}", file.display()));
    let draft = Draft::read(&read(file, false)?, next).map_err(|error| refuse(&error))?;
    let change = draft.change().ok_or_else(|| refuse(&"it has no change of state"))?;
    Ok((change.height(), change.hash().to_string()))
}

fn read(file: &Path, is_stdin: bool) -> Result<String, ExitError> {
    let refuse = |why: &dyn std::fmt::Display| ExitError::usage(format!("{}: {why}", file.display()));
    let mut bytes = vec![];
    if is_stdin {
        std::io::stdin().take(MAX_FILE_BYTES).read_to_end(&mut bytes).map_err(|error| refuse(&error))?;
    } else {
        bytes = files::read_public(file, MAX_FILE_BYTES).map_err(ExitError::usage)?;
    }
    Ok(decode(&bytes).map_err(|error| refuse(&error))?.into_owned())
}

/// Carries out a request on the node that the arguments name, and then on a plan's full nodes.
pub(super) fn request(
    chain: &ChainArgs,
    options: &AmendArgs,
    request: Request,
    send: Sender,
) -> Result<(), ExitError> {
    if let Some(follower) = Follower::of(chain, options)? {
        return follower.apply(&request, options.dry_run);
    }
    let plan = read_plan(chain, options)?;
    let send = |command| send(chain.home.as_deref(), options, command);
    let report = match send(Command::Amend { request, dry_run: options.dry_run, is_sole_amender: false })? {
        Answer::Amended(report) => *report,
        other => return Err(unexpected(&other)),
    };
    show(&report, options.dry_run)?;
    if options.dry_run || report.outcome == Outcome::Proposed {
        return Ok(());
    }
    if let Some(plan) = plan {
        match send(Command::Amendments)? {
            Answer::Amendments(list) => plan.distribute(&list)?,
            other => return Err(unexpected(&other)),
        }
    }
    if chain.home.as_deref().is_some_and(crate::fork::is_sandbox) {
        note("only the sandbox has this; the real chain is unchanged");
    } else if report.outcome == Outcome::Recorded {
        let others = if options.plan.is_some() { "full nodes outside the plan" } else { "full nodes" };
        let height = report.start.height.map(|height| format!(", with the height {}", height.0));
        note(&format!("next: the operators of {others} run this command too{}", height.unwrap_or_default()));
    }
    Ok(())
}

/// Prints the leader's list of amendments.
pub(super) fn list(chain: &ChainArgs, options: &AmendArgs, send: Sender) -> Result<(), ExitError> {
    match send(chain.home.as_deref(), options, Command::Amendments)? {
        Answer::Amendments(list) => {
            print(&format!("{}\n", String::from_utf8_lossy(&amendments::encode(&list))))
        }
        other => Err(unexpected(&other)),
    }
}

fn unexpected(answer: &Answer) -> ExitError {
    ExitError::other(format!("the node sent an unexpected reply: {}", answer.words()))
}

/// Returns the plan that `--plan` names.
pub(super) fn read_plan(chain: &ChainArgs, options: &AmendArgs) -> Result<Option<PlannedChain>, ExitError> {
    let Some(file) = options.plan.clone() else { return Ok(None) };
    let plan = PlannedChain::read(PlanArgs { file, out: options.out.clone(), insecure_fast_kdf: false })?;
    if chain.home.is_none() && !options.is_remote(None) {
        return Err(ExitError::usage(
            "the cluster's address is missing: load the file `env` of an operator with the role amender",
        ));
    }
    Ok(Some(plan))
}

/// Prints an amendment and what became of it.
pub(super) fn show(report: &Report, dry_run: bool) -> Result<(), ExitError> {
    let Report { hash, start, effects, withdrawn, outcome } = report;
    let mut lines = vec![];
    if *start != Start::default() {
        lines.push(format!("from {start}:"));
        lines.extend(effects.iter().map(|effect| format!("  {effect}")));
        lines.push(format!("hash {hash}"));
    }
    lines.extend(withdrawn.iter().filter(|other| *other != hash).map(|other| format!("replaces {other}")));
    let result = match outcome {
        Outcome::Known => "the chain has this already",
        _ if dry_run => "dry run: nothing was changed",
        Outcome::Proposed => "not accepted yet: a second amender must run the same command",
        Outcome::Recorded if withdrawn.contains(hash) => "withdrawn",
        Outcome::Recorded => "accepted",
    };
    lines.push(result.to_owned());
    print(&(lines.join("\n") + "\n"))
}
