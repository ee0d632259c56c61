//! Tests `baton backup`, `baton queue` and the queues in `baton recover`, with real processes.

mod agreement;
mod archive;
mod bucket;
mod ethereum;
mod files;
mod moved;
mod pruned;
mod queue;
mod sources;
mod takeover;
mod verdicts;

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Child, Members, PATIENCE, Site, Wish, baton};

/// Flags for short blocks, and for a short wait before a restored sequencer takes over.
const FAST: [&str; 3] =
    ["--node.block_time=100ms", "--da.block_time=500ms", "--da.batching_strategy=immediate"];

fn three_members(flags: &[&str]) -> Wish {
    Wish::of(3, &[&CALM_FLAGS[..], &FAST, flags].concat())
}

/// The output of a command.
#[derive(Debug)]
struct Ran {
    out: String,
    err: String,
}

impl Ran {
    fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    #[track_caller]
    fn reports(&self, words: &str) -> &Self {
        assert!(self.err.contains(words), "{words}: {self:?}");
        self
    }
}

/// Runs a command, and checks its exit code.
async fn run(code: i32, words: &[&str]) -> Ran {
    let output = tokio::process::Command::new(baton()).args(words).kill_on_drop(true).output();
    let output =
        tokio::time::timeout(PATIENCE, output).await.expect("commands end").expect("the program runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let ran = Ran { out: text(&output.stdout), err: text(&output.stderr) };
    assert_eq!(output.status.code(), Some(code), "{words:?}: {ran:?}");
    ran
}

/// Like `run`, for a home.
async fn run_in(home: &Path, code: i32, words: &[&str]) -> Ran {
    run(code, &[words, &["--home", show(home)]].concat()).await
}

/// Starts a node with the settings in its home alone.
fn start(home: &Path, log: &Path) -> Child {
    Child::start("restored", &["start", "--home", show(home)].map(str::to_owned), &[], log)
}

/// Pauses the node, and returns its last height once DA has it.
async fn run_out(site: &Site) -> u64 {
    let pause = ["pause", "--home", show(site.home.root())];
    let is_paused = || async {
        tokio::process::Command::new(baton()).args(pause).output().await.is_ok_and(|ran| ran.status.success())
    };
    site.until("a pause", is_paused).await;
    let is_on_da = || async {
        site.status().await.is_some_and(|status| status["da"]["included"] == status["tip"]["height"])
    };
    site.until("every block on DA", is_on_da).await;
    site.height().await
}

fn show(path: &Path) -> &str {
    path.to_str().expect("temporary paths are UTF-8")
}
