//! Reads a home and log files. It opens no store and takes no lock, so the node may run, or start meanwhile.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use baton_actors::support::record_file::numbered;
use baton_base::exit::ExitError;
use baton_base::secrets::Secrets;
use baton_runtime::config::{Config, Env, Flags, Settings, config_file};
use baton_runtime::diagnostics;
use baton_runtime::keys;
use serde_json::Value;

use super::node::{Log, Node, remove_secrets};
use super::tar::MAX_FILE_BYTES;

/// The length that is searched at the end of a file of events. Most of its lines are blocks.
const EVENTS_SEARCH_BYTES: u64 = 32 << 20;
const MAX_EVENTS: usize = 500;

/// A home with its settings.
#[derive(Debug)]
pub(super) struct Stored {
    pub(super) root: PathBuf,
    /// The defaults, if the file is invalid.
    pub(super) settings: Settings,
    is_readable: bool,
    /// The reason why a start would refuse the settings.
    error: Option<String>,
}

impl Stored {
    /// Returns `None` if `root` has no directory `config`. Invalid settings are a finding, and no error.
    pub(super) fn open(root: &Path, flags: &Flags) -> Option<Self> {
        let (file, env) = (config_file(root), Env::of_process());
        if !file.parent()?.is_dir() {
            return None;
        }
        let gathered = Settings::gather(Some(&file), flags, &env).ok();
        Some(Self {
            root: root.to_owned(),
            is_readable: gathered.is_some(),
            settings: gathered
                .map_or_else(Settings::defaults, |settings| settings.with_inferred_engine(root)),
            error: Config::load(root, flags, &env).err().map(|error| error.to_string()),
        })
    }

    /// Returns whether [`Self::settings`] are those of the home.
    pub(super) const fn has_settings(&self) -> bool {
        self.is_readable
    }

    /// Adds the home's files to what the running node has reported.
    pub(super) fn add_to(&self, node: &mut Node, secrets: &Secrets) {
        let files = self.settings.files(&self.root);
        if let Some(error) = &self.error {
            node.findings
                .push(secrets.remove_from(&format!("the settings are invalid in this shell: {error}")));
        }
        if self.is_readable && !node.files.contains_key("settings.txt") {
            let origin = "# From the home and this shell. The service may have other flags and variables.\n";
            node.add_text(
                "settings.txt",
                &(origin.to_owned() + &diagnostics::listing(&self.settings)),
                secrets,
            );
        }
        let guard = keys::show_guard(&files)
            .map_or_else(|error| format!("guard: {error}"), |guard| guard.to_string());
        let free = match rustix::fs::statvfs(files.store()) {
            Ok(disk) => format!("{} MiB", disk.f_bavail.saturating_mul(disk.f_frsize) >> 20),
            Err(error) => format!("unknown: {error}"),
        };
        node.add_text("home.txt", &format!("free disk: {free}\n{guard}\n"), secrets);

        // A rotation may just have emptied the current file.
        let mut text = tail(&numbered(&files.events(), 1), EVENTS_SEARCH_BYTES).unwrap_or_default();
        match tail(&files.events(), EVENTS_SEARCH_BYTES) {
            Ok(current) => text += &current,
            Err(error) => node.add_gap("the file of events", error, secrets),
        }
        let mut events = latest_events(&text);
        events.iter_mut().for_each(|event| remove_secrets(event, secrets));
        node.files.insert("events.jsonl", events.iter().map(|event| format!("{event}\n")).collect());
        node.events.append(&mut events);
    }
}

/// Returns the latest events, the oldest first. Of the blocks it keeps the last. It skips torn lines.
fn latest_events(text: &str) -> Vec<Value> {
    let mut has_block = false;
    let is_wanted =
        |line: &&str| !line.contains(r#""event":"block""#) || !std::mem::replace(&mut has_block, true);
    let parsed =
        text.lines().rev().filter(is_wanted).filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut events: Vec<_> = parsed.take(MAX_EVENTS).collect();
    events.reverse();
    events
}

/// Reads the end of a log. Fails if it is no readable file.
pub(super) fn log(path: &Path, secrets: &Secrets) -> Result<Log, ExitError> {
    // Half of the limit, because the marks of removed secrets may lengthen the text.
    let text = tail(path, MAX_FILE_BYTES as u64 / 2)
        .map_err(|error| ExitError::usage(format!("--log: cannot read {}: {error}", path.display())))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok(Log { name: secrets.remove_from(&name), text: secrets.remove_from(&text) })
}

/// Reads the lines that begin within the last `limit` bytes of a file.
fn tail(path: &Path, limit: u64) -> io::Result<String> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let (mut file, mut bytes) = (File::open(path)?, vec![]);
    let start = file.seek(SeekFrom::Start(metadata.len().saturating_sub(limit)))?;
    file.take(limit).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    // A partial line may begin within a secret, which would not be recognised.
    Ok(if start == 0 {
        text.into_owned()
    } else {
        text.split_once('\n').map_or("", |(_, rest)| rest).to_owned()
    })
}
