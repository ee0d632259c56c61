//! Drives a headless Chromium over the DevTools protocol.
//!
//! The protocol runs over a pipe, so no port is opened. The browser can reach only 127.0.0.1.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use super::PATIENCE;

/// Environment variable with the path of the browser. Overrides the search in `PATH`.
pub const CHROMIUM: &str = "BATON_CHROMIUM";

/// Shell command that maps stdin and stdout to descriptors 3 and 4, which Chromium uses for the protocol.
const PIPES: &str = r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#;

/// A browser with one page.
#[derive(Debug)]
pub struct Browser {
    child: Child,
    requests: ChildStdin,
    answers: BufReader<ChildStdout>,
    session: Option<String>,
    last: u64,
    /// Script exceptions and logged errors, such as blocked or failed requests.
    pub problems: Vec<String>,
    _profile: TempDir,
}

impl Browser {
    /// Returns the path of the browser, or `None` if none is installed.
    #[must_use]
    pub fn program() -> Option<PathBuf> {
        if let Some(path) = std::env::var_os(CHROMIUM) {
            return Some(PathBuf::from(path));
        }
        let places = std::env::var_os("PATH")?;
        let names = ["chromium", "chromium-browser", "google-chrome"];
        let mut places = std::env::split_paths(&places).flat_map(|place| names.map(|name| place.join(name)));
        places.find(|path| path.is_file())
    }

    /// Starts the browser with a blank page.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn start(program: &Path) -> Self {
        let profile = tempfile::tempdir().expect("a temporary directory");
        let mut command = Command::new("sh");
        command.args(["-c", PIPES]).arg(program).arg(format!("--user-data-dir={}", profile.path().display()));
        command.args([
            "--headless",
            "--remote-debugging-pipe",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ]);
        if rustix::process::geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("a shell");
        let requests = child.stdin.take().expect("it is a pipe");
        let answers = BufReader::new(child.stdout.take().expect("it is a pipe"));
        let mut browser =
            Self { child, requests, answers, session: None, last: 0, problems: vec![], _profile: profile };
        let target = browser.call("Target.createTarget", json!({ "url": "about:blank" })).await;
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        let session = browser.call("Target.attachToTarget", attach).await;
        browser.session = session["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page", "Runtime", "Log"] {
            browser.call(&format!("{domain}.enable"), json!({})).await;
        }
        browser.size(1280, 900).await;
        browser
    }

    async fn call(&mut self, method: &str, params: Value) -> Value {
        self.last += 1;
        let mut request = json!({ "id": self.last, "method": method, "params": params });
        if let Some(session) = &self.session {
            request["sessionId"] = json!(session);
        }
        let mut bytes = request.to_string().into_bytes();
        bytes.push(0);
        self.requests.write_all(&bytes).await.expect("the browser reads");
        loop {
            let mut bytes = vec![];
            let read = timeout(PATIENCE, self.answers.read_until(0, &mut bytes)).await;
            read.expect("the browser answers").expect("the pipe works");
            assert_eq!(bytes.pop(), Some(0), "the browser has ended");
            let message: Value = serde_json::from_slice(&bytes).expect("messages are JSON");
            if message["id"] == self.last {
                assert_eq!(message["error"], Value::Null, "{method}");
                return message["result"].clone();
            }
            self.note(&message);
        }
    }

    fn note(&mut self, event: &Value) {
        let params = &event["params"];
        let problem = match event["method"].as_str() {
            Some("Runtime.exceptionThrown") => &params["exceptionDetails"],
            Some("Log.entryAdded") if params["entry"]["level"] == "error" => &params["entry"],
            _ => return,
        };
        self.problems.push(problem.to_string());
    }

    /// Sets the viewport size.
    pub async fn size(&mut self, width: u32, height: u32) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600 });
        self.call("Emulation.setDeviceMetricsOverride", size).await;
    }

    /// Navigates to `url`.
    pub async fn open(&mut self, url: &str) {
        let loaded = self.call("Page.navigate", json!({ "url": url })).await;
        assert_eq!(loaded["errorText"], Value::Null, "{url}");
    }

    /// Evaluates a JavaScript expression and returns its value. A promise is awaited.
    pub async fn evaluate(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let done = self.call("Runtime.evaluate", params).await;
        assert_eq!(done["exceptionDetails"], Value::Null, "{expression}");
        done["result"]["value"].clone()
    }

    /// Returns the role, name and `aria-live` setting of each element that a screen reader presents, in
    /// reading order.
    pub async fn read_aloud(&mut self) -> Vec<(String, String, String)> {
        let tree = self.call("Accessibility.getFullAXTree", json!({})).await;
        let nodes = tree["nodes"].as_array().expect("a tree has nodes").clone();
        let text = |value: &Value| value["value"].as_str().unwrap_or_default().to_owned();
        let live = |node: &Value| {
            let live = node["properties"].as_array().into_iter().flatten().find(|one| one["name"] == "live");
            live.map(|live| text(&live["value"])).unwrap_or_default()
        };
        // The node list is not in reading order, so walk the tree.
        let mut next: Vec<&Value> = nodes.iter().take(1).collect();
        let mut elements = vec![];
        while let Some(node) = next.pop() {
            if node["ignored"] == false {
                elements.push((text(&node["role"]), text(&node["name"]), live(node)));
            }
            let children = node["childIds"].as_array().into_iter().flatten().rev();
            next.extend(children.filter_map(|id| nodes.iter().find(|node| node["nodeId"] == *id)));
        }
        elements
    }

    /// Saves a PNG screenshot of the page.
    pub async fn screenshot(&mut self, path: &Path) {
        let shot = self.call("Page.captureScreenshot", json!({ "format": "png" })).await;
        let bytes = BASE64_STANDARD.decode(shot["data"].as_str().expect("a picture")).expect("base64");
        std::fs::write(path, bytes).expect("the picture can be written");
    }

    /// Closes the browser and waits for it to exit.
    pub async fn close(mut self) {
        self.session = None;
        self.call("Browser.close", json!({})).await;
        let _ = timeout(PATIENCE, self.child.wait()).await;
    }
}
