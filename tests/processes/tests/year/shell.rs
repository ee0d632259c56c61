//! The operator's shell: runs command lines in the year's directory, and records them.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use sim::process::{Child, PATIENCE};
use tokio::process::Command;
use tokio::time::timeout;

use crate::patience;

/// The file with the commands.
pub const COMMANDS: &str = "commands.log";
/// The file with the commands and their output.
const TRANSCRIPT: &str = "transcript.log";

/// The contents of files, by path.
pub type Files = BTreeMap<PathBuf, Vec<u8>>;

pub struct Shell {
    root: PathBuf,
    began: Instant,
}

pub struct Output {
    /// The exit code, or `None` if the command was killed.
    pub code: Option<i32>,
    pub stdout: String,
    /// Both streams.
    pub text: String,
}

impl Shell {
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), began: Instant::now() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    pub fn has(&self, name: &str) -> bool {
        self.path(name).exists()
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub fn write(&self, name: &str, text: &str) {
        self.note(&format!("# write {name}"));
        signer_fixtures::write_secret(&self.path(name), text);
    }

    fn append(&self, name: &str, text: &str) {
        let file = OpenOptions::new().append(true).create(true).open(self.path(name));
        file.and_then(|mut file| file.write_all(text.as_bytes())).expect("the directory is writable");
    }

    pub fn note(&self, line: &str) {
        let line = format!("{:6.1} {line}\n", self.began.elapsed().as_secs_f32());
        self.append(COMMANDS, &line);
        self.append(TRANSCRIPT, &line);
    }

    /// Returns the arguments of `env` that run `line` without the user's settings and credentials.
    fn arguments(&self, line: &str) -> [String; 10] {
        let root = self.root.display().to_string();
        let path = format!("PATH={root}/bin:{}", std::env::var("PATH").unwrap_or_default());
        // Each HTTP client would parse all of the system's root certificates.
        let no_roots = "SSL_CERT_FILE=/dev/null";
        ["-i", "-C", &root, &path, &format!("HOME={root}"), no_roots, "RUST_BACKTRACE=1", "sh", "-c", line]
            .map(str::to_owned)
    }

    /// Starts a server, with its output in `NAME.log`.
    pub fn spawn(&self, name: &str, line: &str) -> Child {
        self.note(&format!("{line} &"));
        let (arguments, log) = (self.arguments(&format!("exec {line}")), self.path(&format!("{name}.log")));
        Child::of(Path::new("env"), name, &arguments, &[], &log)
    }

    /// Runs a command, and kills it with its children after `limit`.
    pub async fn run_for(&self, line: &str, limit: Duration) -> Output {
        self.note(line);
        let mut command = Command::new("env");
        command.args(self.arguments(line)).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.process_group(0).kill_on_drop(true).spawn().expect("a shell starts");
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("a process ID");
        let mut ended = std::pin::pin!(child.wait_with_output());
        let output = match timeout(limit, &mut ended).await {
            Ok(output) => output,
            Err(_) => {
                // The command may have just ended.
                let _ = kill_process_group(group, Signal::KILL);
                ended.await
            }
        };
        let output = output.expect("the output is readable");
        let stdout = String::from_utf8_lossy(&output.stdout);
        let text = format!("{stdout}{}", String::from_utf8_lossy(&output.stderr));
        self.append(TRANSCRIPT, &text);
        if !output.status.success() {
            self.note(&format!("# {}", output.status));
        }
        Output { code: output.status.code(), stdout: stdout.trim().to_owned(), text }
    }

    pub async fn attempt(&self, line: &str) -> Output {
        self.run_for(line, PATIENCE.max(patience())).await
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub async fn run(&self, line: &str) -> String {
        let Output { code, stdout, text } = self.attempt(line).await;
        assert!(code == Some(0), "`{line}` ended with {code:?}: {text}");
        stdout
    }

    /// Runs a command that must be refused, and must change no settings or keys.
    pub async fn refused(&self, line: &str) {
        let before = self.settings_and_keys();
        let Output { code, text, .. } = self.attempt(line).await;
        assert!(
            matches!(code, Some(64 | 75 | 78)),
            "`{line}` was not refused, but ended with {code:?}: {text}"
        );
        self.check_unchanged(line, &before);
    }

    /// Returns the files of the plan and of each home's `config`, except those that a running node writes.
    pub fn settings_and_keys(&self) -> Files {
        let entries = |directory: &Path| -> Vec<PathBuf> {
            fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
        };
        let mut paths: Vec<_> = entries(&self.root).iter().map(|home| home.join("config")).collect();
        paths.push(self.path("cluster"));
        let mut files = Files::new();
        while let Some(path) = paths.pop() {
            paths.extend(entries(&path));
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if !name.contains("guard")
                && !name.contains("lives")
                && let Ok(bytes) = fs::read(&path)
            {
                files.insert(path, bytes);
            }
        }
        files
    }

    /// Panics if a refused command has changed the files from `before`.
    pub fn check_unchanged(&self, line: &str, before: &Files) {
        let after = self.settings_and_keys();
        let changed = before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
        assert!(changed.is_none(), "`{line}` was refused, but has changed {changed:?}");
    }
}
