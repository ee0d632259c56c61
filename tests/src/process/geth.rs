//! Runs geth or ev-reth as the Ethereum client that a node drives over the Engine API.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::PATIENCE;
use super::child::{Child, free_ports};

/// The JWT secret of all geth instances in tests.
const SECRET: &str = "0707070707070707070707070707070707070707070707070707070707070707";

/// The account that receives the fees of EVM chains in tests.
pub const FEES: &str = "0x00000000000000000000000000000000000000fe";

const GETH_FLAGS: &str = "--gcmode archive --syncmode full --networkid 31337 --nodiscover --maxpeers 0 \
    --miner.gaslimit 60000000 --rpc.http-body-limit 16 --http.api eth,net,web3,txpool,testing,debug --ws.api eth";

const EV_RETH_FLAGS: &str = "--disable-discovery --addr 127.0.0.1 --log.file.max-files 0 --color never \
    --http.api eth,net,web3,txpool,debug --ws.api eth,net,web3,txpool,debug --engine.cross-block-cache-size 32 \
    --engine.persistence-threshold 0 --engine.memory-block-buffer-target 0 \
    --engine.always-process-payload-attributes-on-canonical-head";

/// An instance of geth or ev-reth with its own data directory.
#[derive(Debug)]
pub struct Geth {
    program: PathBuf,
    is_ev_reth: bool,
    home: PathBuf,
    port: u16,
    child: Option<Child>,
    http: reqwest::Client,
}

impl Geth {
    /// Returns the path of geth from `BATON_GETH`. `scripts/geth.sh` builds the binary.
    #[must_use]
    pub fn program() -> Option<PathBuf> {
        std::env::var_os("BATON_GETH").map(PathBuf::from)
    }

    /// Initialises a data directory from `genesis`, which is in geth's format. Does not start geth.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn new(program: &Path, home: &Path, genesis: &str) -> Self {
        Self::of(program, false, home, genesis).await
    }

    /// Like [`Geth::new`], for ev-reth. The test must run [offline](super::Apart::offline).
    pub async fn ev_reth(program: &Path, home: &Path, genesis: &str) -> Self {
        super::namespaces::assert_offline();
        Self::of(program, true, home, genesis).await
    }

    #[must_use]
    pub const fn is_ev_reth(&self) -> bool {
        self.is_ev_reth
    }

    async fn of(program: &Path, is_ev_reth: bool, home: &Path, genesis: &str) -> Self {
        std::fs::create_dir_all(home).expect("a directory");
        std::fs::write(home.join("genesis.json"), genesis).expect("a file");
        std::fs::write(home.join("jwt.hex"), SECRET).expect("a file");
        let http = baton_ports::http::bare().no_proxy().timeout(Duration::from_secs(20)).build();
        let geth = Self {
            program: program.to_owned(),
            is_ev_reth,
            home: home.to_owned(),
            port: free_ports(2),
            child: None,
            http: http.expect("an HTTP client"),
        };
        geth.init().await;
        geth
    }

    async fn init(&self) {
        // ev-reth reads the genesis at every start.
        if self.is_ev_reth {
            return;
        }
        let genesis = self.home.join("genesis.json").display().to_string();
        let mut args = vec!["init".to_owned()];
        args.extend(self.data());
        args.push(genesis);
        let made = Child::of(&self.program, "geth init", &args, &[], &self.log()).ended(PATIENCE).await;
        assert!(made.is_some_and(|status| status.success()), "{}", self.tail());
    }

    fn data(&self) -> [String; 4] {
        let data = self.home.join("data").display().to_string();
        ["--state.scheme".to_owned(), "hash".to_owned(), "--datadir".to_owned(), data]
    }

    /// Returns the path of the log file. Every run appends to it.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.home.join("log")
    }

    /// Returns the last lines of the log.
    #[must_use]
    pub fn tail(&self) -> String {
        let log = std::fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Returns the path of the JWT secret file.
    #[must_use]
    pub fn secret(&self) -> String {
        self.home.join("jwt.hex").display().to_string()
    }

    /// Returns the URL of Ethereum's JSON-RPC.
    #[must_use]
    pub fn eth_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the URL of the Engine API.
    #[must_use]
    pub fn engine_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port + 1)
    }

    /// Starts geth and waits until it responds.
    pub async fn start(&mut self) {
        let unwind: &[&str] = if self.is_ev_reth { &["--engine.allow-unwind-canonical-header"] } else { &[] };
        self.start_with(unwind).await;
    }

    /// Like [`Geth::start`], with additional flags. ev-reth cannot roll back unless they allow it.
    pub async fn start_with(&mut self, more: &[&str]) {
        assert!(self.child.is_none(), "it runs");
        let path = |name| self.home.join(name).display().to_string();
        let (mut args, own) = if self.is_ev_reth {
            (
                vec![
                    "node".to_owned(),
                    format!("--chain={}", path("genesis.json")),
                    format!("--datadir={}", path("data")),
                ],
                EV_RETH_FLAGS,
            )
        } else {
            (self.data().to_vec(), GETH_FLAGS)
        };
        let flags = format!(
            "{own} --nat none --port 0 --ipcdisable --http --http.addr 127.0.0.1 --http.port {0} \
             --ws --ws.addr 127.0.0.1 --ws.port {0} --authrpc.addr 127.0.0.1 --authrpc.port {1} --authrpc.jwtsecret",
            self.port,
            self.port + 1
        );
        args.extend(flags.split_whitespace().map(str::to_owned));
        args.push(self.secret());
        args.extend(more.iter().map(|flag| (*flag).to_owned()));
        // An unoptimised ev-reth needs large stacks.
        let env = [("RUST_MIN_STACK", (64 << 20).to_string())];
        self.child = Some(Child::of(&self.program, "geth", &args, &env, &self.log()));
        let deadline = Instant::now() + PATIENCE;
        while self.ask("eth_chainId", json!([])).await.is_err() {
            let runs = self.child.as_mut().is_some_and(|child| child.has_ended().is_none());
            assert!(runs && Instant::now() < deadline, "geth does not answer:\n{}", self.tail());
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Kills geth with SIGKILL.
    pub async fn kill(&mut self) {
        self.child.take().expect("it runs").kill().await;
    }

    /// Sends SIGTERM and waits for geth to exit.
    pub async fn terminate(&mut self) {
        self.child.take().expect("it runs").terminate().await;
    }

    /// Resets the data directory to the genesis state. geth must be stopped.
    pub async fn empty(&self) {
        assert!(self.child.is_none(), "it runs");
        std::fs::remove_dir_all(self.home.join("data")).expect("it had data");
        self.init().await;
    }

    /// Calls a method of Ethereum's JSON-RPC.
    ///
    /// # Errors
    ///
    /// Returns the error message if the request fails or geth replies with an error.
    pub async fn ask(&self, method: &str, params: Value) -> Result<Value, String> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let answer = self.http.post(self.eth_url()).json(&request).send().await;
        let answer = answer.map_err(|error| error.to_string())?.json::<Value>().await;
        let mut answer = answer.map_err(|error| error.to_string())?;
        match answer.get_mut("result") {
            Some(result) => Ok(result.take()),
            None => Err(answer["error"]["message"].as_str().unwrap_or_default().to_owned()),
        }
    }

    /// Returns the hash of block `number`, or `None` if the block does not exist.
    pub async fn hash(&self, number: u64) -> Option<String> {
        let block = self.ask("eth_getBlockByNumber", json!([format!("{number:#x}"), false])).await.ok()?;
        block["hash"].as_str().map(str::to_owned)
    }

    /// Returns the number of the head block, or zero if geth does not respond.
    pub async fn height(&self) -> u64 {
        let number = self.ask("eth_blockNumber", json!([])).await.unwrap_or_default();
        let number = number.as_str().unwrap_or_default().trim_start_matches("0x").to_owned();
        u64::from_str_radix(&number, 16).unwrap_or_default()
    }
}
