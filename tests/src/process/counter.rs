//! Runs the example engine of `docs/extend/any-language.md`, which keeps a sum of numbers in memory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::child::{Child, free_ports};

/// An engine process that can be killed and restarted.
#[derive(Debug)]
pub struct Counter {
    program: PathBuf,
    log: PathBuf,
    port: u16,
    child: Option<Child>,
    http: reqwest::Client,
}

impl Counter {
    /// Starts the engine.
    ///
    /// # Panics
    ///
    /// Panics if the process cannot be started, as does `restart`.
    #[must_use]
    pub fn start(program: &Path, log: PathBuf) -> Self {
        let http = baton_ports::http::bare().no_proxy().timeout(Duration::from_secs(5)).build();
        let (program, port) = (program.to_owned(), free_ports(2));
        let mut counter = Self { program, log, port, child: None, http: http.expect("an HTTP client") };
        counter.restart();
        counter
    }

    /// Restarts the engine with an empty state.
    pub fn restart(&mut self) {
        let args = [self.port, self.port + 1].map(|port| format!("127.0.0.1:{port}"));
        self.child = Some(Child::of(&self.program, "engine", &args, &[], &self.log));
    }

    /// Returns the URL at which the node connects to the engine.
    #[must_use]
    pub fn address(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Kills the engine with SIGKILL.
    pub async fn kill(&mut self) {
        self.child.take().expect("it runs").kill().await;
    }

    /// Returns the engine's height and sum, or `None` if the engine does not respond.
    pub async fn state(&self) -> Option<(u64, u64)> {
        let answer = self.http.get(format!("http://127.0.0.1:{}", self.port + 1)).send().await.ok()?;
        let text = answer.text().await.ok()?;
        let (height, sum) = text.trim().strip_prefix("height ")?.split_once(", sum ")?;
        Some((height.parse().ok()?, sum.parse().ok()?))
    }
}
