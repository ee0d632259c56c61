//! Requires that every command of the binary has a step, or a stated reason to have none.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use sim::process::baton;

use self::Coverage::{Harness, NoChange, Reason, Step};
use crate::shell::Shell;
use crate::steps;

enum Coverage {
    /// This step runs the commands.
    Step(&'static str),
    /// The installation, a feature or the checks run them.
    Harness,
    /// They change no node.
    NoChange,
    /// They change a node, and have no step for this reason.
    Reason(&'static str),
}

/// The commands, separated by commas.
const COMMANDS: &[(Coverage, &str)] = &[
    (Harness, "init, start, handoff, force, chain set, cluster plan, da account create, backup drill"),
    (Harness, "tls ca, tls node, tls client"),
    (Step("pause"), "pause, resume"),
    (Step("finalize"), "cluster finalize"),
    (Step("replace-machine"), "cluster replace, cluster roster"),
    (Step("self-repair"), "cluster remove"),
    (Step("recover"), "recover, cluster promote"),
    (Step("rotate-key"), "keys add, keys rotate, keys retire"),
    (Step("move-network"), "da move"),
    (Step("change-state"), "chain accept, chain withdraw"),
    (Step("amsterdam"), "chain schedule"),
    (Step("repost"), "da repost"),
    (Step("back-up"), "backup create"),
    (Step("restore"), "backup restore"),
    (Step("start-from-snapshot"), "snapshot create, snapshot restore"),
    (NoChange, "cluster new"),
    (NoChange, "bundle, chain senders show, chain amendments, replay"),
    (NoChange, "doctor, net-info, profile, version, completions, devnet, load, chain show, store inspect"),
    (
        NoChange,
        "cluster status, cluster wait, cluster timing, snapshot list, backup verify, queue list, queue export",
    ),
    (NoChange, "keys show, keys list, keys status, keys prove, keys export, keys guard, signer guard"),
    (
        NoChange,
        "config show, config check, config reference, config metrics, da account show, da account export",
    ),
    (
        Reason(
            "they need SSH and systemd, as in tests/hosts; the steps run the commands that they run on a host",
        ),
        "cluster run launch, cluster run upgrade, cluster run replace, cluster run rotate, cluster run restore, \
         cluster run drill",
    ),
    (
        Reason("they bar senders, for which the clients' record has no model"),
        "chain senders add, chain senders remove",
    ),
    (Reason("it needs Safe's contracts, which scripts/safe.sh fetches"), "chain execute"),
    (Reason("a chain from `init` lacks no protective rule"), "chain protect"),
    (Reason("they begin a chain, and a year begins with `init`"), "import, store generate"),
    (Reason("it is the signal of every restart, after the check of `cluster wait --can-stop`"), "stop"),
    (Reason("its effect ends with the process"), "log-level"),
    (
        Reason("a node that joins adds itself, and `cluster replace` takes the vote"),
        "cluster add, cluster demote",
    ),
    (
        Reason("they repair a missed fork or differing rules, which need the staging of evm_forks.rs"),
        "rollback, cluster adopt-settings",
    ),
    (
        Reason("they give up signed blocks, which the checks forbid"),
        "keys guard-from-committed, signer set-guard",
    ),
    (Reason("it needs a tie of two engines, which evm_root_tie.rs stages"), "cluster trust-root"),
    (Reason("it removes a store, and the steps remove whole homes"), "unsafe-clean"),
    (
        Reason("they store a given key where the steps store a generated one"),
        "keys import, da account import",
    ),
    (Reason("it makes the home of the signer service, which no deployment of a year has"), "signer init"),
    (
        Reason("the clients' record has no model of transactions that an operator drops or submits"),
        "queue import, queue drop",
    ),
];

/// Returns the commands without subcommands, from the binary's completions for Elvish.
fn leaves(completions: &str) -> BTreeSet<String> {
    let paths =
        completions.lines().filter_map(|line| line.trim().strip_prefix("&'baton;")?.split('\'').next());
    let paths: Vec<_> = paths.filter(|path| path.split(';').all(|word| word != "help")).collect();
    let is_group = |path: &str| paths.iter().any(|other| other.starts_with(&format!("{path};")));
    paths.iter().filter(|path| !is_group(path)).map(|path| path.replace(';', " ")).collect()
}

/// Returns the text of the year's other files.
fn sources() -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/year");
    let directories =
        [root.join("steps"), root].map(|directory| fs::read_dir(directory).expect("the sources"));
    let files = directories.into_iter().flatten().flatten().filter(|file| file.file_name() != "commands.rs");
    files.filter_map(|file| fs::read_to_string(file.path()).ok()).collect()
}

#[tokio::test]
async fn every_command_has_a_step_or_a_reason() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let program = baton().canonicalize().expect("the program exists");
    let completions =
        Shell::new(directory.path()).run(&format!("'{}' completions elvish", program.display())).await;
    let (mut unlisted, sources) = (leaves(&completions), sources());
    for (coverage, commands) in COMMANDS {
        for command in commands.split(", ") {
            assert!(unlisted.remove(command), "`baton {command}` does not exist, or is listed twice");
            let is_run = sources.contains(&format!("baton {command} "));
            match coverage {
                Step(name) => {
                    assert!(is_run && steps::ALL.iter().any(|step| step.name == *name), "{command}")
                }
                Harness => assert!(is_run, "no year runs `baton {command}`"),
                Reason(reason) => assert!(!is_run, "a year runs `baton {command}`, although {reason}"),
                NoChange => {}
            }
        }
    }
    assert!(unlisted.is_empty(), "give these commands a step, or a row with the reason: {unlisted:?}");
}
