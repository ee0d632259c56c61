//! Runs commands on the hosts through `host.sh`, and waits for conditions.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::note;
use baton_messages::holds::{ImportView, ImportWatch};
use baton_web::admin::status::Status;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::Run;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two reports of the reason for a wait.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The exit code of `ssh` and of `host.sh` for a failed connection or login.
const UNREACHABLE: i32 = 255;

/// Runs a command, and returns its stdout. An error has the command's exit code, and the last line of its stderr.
pub(super) fn output(place: &str, command: &mut Command) -> Result<String, ExitError> {
    judge(place, &execute(command)?)
}

/// Like [`output`], but prints the other lines of a failed command's stderr.
pub(super) fn explained_output(place: &str, command: &mut Command) -> Result<String, ExitError> {
    let output = execute(command)?;
    explain(&output);
    judge(place, &output)
}

fn explain(output: &Output) {
    if !matches!(output.status.code(), Some(0 | UNREACHABLE))
        && let Some((details, _)) = String::from_utf8_lossy(&output.stderr).trim_end().rsplit_once('\n')
    {
        note(details);
    }
}

pub(super) fn execute(command: &mut Command) -> Result<Output, ExitError> {
    command.output().map_err(|error| ExitError::other(format!("cannot run {command:?}: {error}")))
}

/// Returns whether `host.sh` could not log in.
pub(super) fn is_unreachable(output: &Output) -> bool {
    output.status.code() == Some(UNREACHABLE)
}

/// Returns what [`output`] would for a command that has ended.
pub(super) fn judge(place: &str, output: &Output) -> Result<String, ExitError> {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    let codes =
        [ExitCode::Clean, ExitCode::Usage, ExitCode::Integrity, ExitCode::RetryLater, ExitCode::Config];
    let code =
        codes.into_iter().find(|code| output.status.code() == Some(*code as i32)).unwrap_or(ExitCode::Other);
    let text = match code {
        ExitCode::Clean => return Ok(stdout.into_owned()),
        // The last line of ssh is often only "Connection closed".
        _ if is_unreachable(output) => {
            let cause = stderr.split_whitespace().collect::<Vec<_>>().join(" ");
            format!(
                "cannot log in: \"{cause:.2000}\". Check the host's address and ssh_user, or add `--skip {place}` if this node is down"
            )
        }
        _ if stderr.is_empty() => format!("failed ({})", output.status),
        _ => stderr.lines().next_back().unwrap_or_default().to_owned(),
    };
    Err(ExitError::new(code, format!("{place}: {}", text.trim().trim_start_matches("baton: "))))
}

/// Turns any failure into a reason to wait. The leader refuses many commands while a member lags.
pub(super) fn later(error: ExitError) -> ExitError {
    ExitError::retry_later(error.message)
}

/// Returns the reason to wait for DA, with the leader's error, which may name an empty account.
pub(super) fn awaiting_da(blocks: &str, status: &Status) -> ExitError {
    let cause = status.da.trouble.as_ref().map(|trouble| format!(" ({trouble})")).unwrap_or_default();
    ExitError::retry_later(format!("DA has not included {blocks} yet{cause}"))
}

impl Run<'_> {
    pub(super) fn command(&self, host: &str, words: &[&str]) -> Command {
        let mut command = Command::new("sh");
        command.arg(self.files.join("host.sh")).arg(host).args(words).stdin(Stdio::null());
        command.env("HOST_PROGRAM", self.operation.common().program.clone().unwrap_or_default());
        command.env("HOST_SOCKETS", &self.sockets.path);
        let switch = |is_on: bool| if is_on { "yes" } else { "" };
        command.env("HOST_OVERWRITE", switch(self.operation.common().overwrite));
        command.env("HOST_ALLOW_FAILURES", switch(self.operation.common().allow_failures));
        command
    }

    /// Runs a verb of `host.sh`.
    pub(super) fn on(&self, host: &str, words: &[&str]) -> Result<String, ExitError> {
        output(host, &mut self.command(host, words))
    }

    /// Like [`on`](Self::on), but shows the command's warnings, and the details of its failure.
    pub(super) fn relay(&self, host: &str, words: &[&str]) -> Result<String, ExitError> {
        let output = execute(&mut self.command(host, words))?;
        explain(&output);
        let report = judge(host, &output)?;
        for warning in
            String::from_utf8_lossy(&output.stderr).lines().filter_map(|line| line.strip_prefix("warning: "))
        {
            note(&format!("  warning: {host}: {warning}"));
        }
        Ok(report)
    }

    /// Runs `baton` on a host.
    pub(super) fn baton(&self, host: &str, words: &[&str]) -> Result<String, ExitError> {
        self.on(host, &[&["baton"], words].concat())
    }

    /// Runs `baton GROUP status` on a host.
    pub(super) fn query<T: DeserializeOwned>(&self, host: &str, group: &str) -> Result<T, ExitError> {
        serde_json::from_str(&self.baton(host, &[group, "status", "--json"])?)
            .map_err(|error| ExitError::other(format!("{host}: cannot read `baton {group} status`: {error}")))
    }

    /// Returns the status of the first member that has a leader and a quorum.
    pub(super) fn status(&self) -> Result<Status, ExitError> {
        let mut failures = vec![];
        for name in self.members().map(|node| &node.host.name) {
            failures.push(match self.query::<Status>(name, "cluster") {
                // The name selects a host for later commands, so it must not come from the reply.
                Ok(status) if status.leader.is_some() && status.spare_voters.is_some() => {
                    return Ok(Status { node: name.clone(), ..status });
                }
                Ok(_) => ExitError::retry_later(format!("{name} has no leader")),
                Err(error) => error,
            });
        }
        let may_pass = failures.iter().any(|error| error.code == ExitCode::RetryLater);
        let reasons: Vec<_> = failures.into_iter().map(|error| error.message).collect();
        Err(ExitError::new(if may_pass { ExitCode::RetryLater } else { ExitCode::Other }, reasons.join("; ")))
    }

    /// Repeats an attempt while it fails with exit code 75, up to the timeout.
    pub(super) fn patiently<T>(&self, attempt: impl Fn() -> Result<T, ExitError>) -> Result<T, ExitError> {
        self.patiently_during(|| None, attempt)
    }

    /// Like [`patiently`](Self::patiently), but the default timeout counts from the last progress of a snapshot `import`.
    pub(super) fn patiently_during<T>(
        &self,
        import: impl Fn() -> Option<ImportView>,
        attempt: impl Fn() -> Result<T, ExitError>,
    ) -> Result<T, ExitError> {
        let (mut began, mut reported) = (Instant::now(), (Instant::now(), String::new()));
        let mut imports = ImportWatch::default();
        let common = self.operation.common();
        loop {
            let error = match attempt() {
                Err(error) if error.code == ExitCode::RetryLater => error,
                result => return result,
            };
            let import = import();
            if common.waits_for_imports() && import.is_some_and(|import| imports.has_advanced(&import)) {
                began = Instant::now();
            }
            if began.elapsed() >= common.timeout() {
                return Err(error);
            }
            let reason = import.map_or(error.message, |import| import.to_string());
            if reported.0.elapsed() >= REPORT_INTERVAL && reported.1 != reason {
                note(&format!("  waiting: {reason}"));
                reported = (Instant::now(), reason);
            }
            #[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
            std::thread::sleep(RETRY_INTERVAL);
        }
    }
}
