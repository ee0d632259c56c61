//! Initialises and starts a node of testapp, ev-node's example application.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::process::{Process, run};

pub struct EvNode {
    pub home: PathBuf,
    pub port: u16,
}

impl EvNode {
    fn name(&self) -> String {
        self.home.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    pub fn address(&self, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port + offset)
    }

    fn log(&self) -> PathBuf {
        self.home.with_extension("log")
    }

    /// Creates the node's home directory, and copies the genesis and the key from the first node.
    pub fn init(&self, program: &Path, passphrase: &str, first: &Self) {
        let home = self.home.display().to_string();
        let mut args = vec!["init", "--home", &home, "--chain_id", "bench", "--evnode.node.aggregator"];
        args.extend(["--evnode.signer.passphrase_file", passphrase]);
        run(program, &self.log(), &args);
        if self.home != first.home {
            for file in ["config/genesis.json", "config/signer.json"] {
                fs::copy(first.home.join(file), self.home.join(file)).expect("the first home has it");
            }
        }
    }

    pub fn start(
        &self,
        program: &Path,
        passphrase: &str,
        da: &str,
        block_time: &str,
        all: &[Self],
    ) -> Process {
        let (home, da, name) = (self.home.display().to_string(), format!("http://{da}"), self.name());
        let [intake, rpc, raft] = [1, 2, 3].map(|offset| self.address(offset));
        let peer = format!("/ip4/127.0.0.1/tcp/{}", self.port + 4);
        let (keys, raft_home) = (format!("{home}/config"), format!("{home}/raft"));
        let mut args = vec!["start", "--home", &home, "--kv-endpoint", &intake, "--evnode.node.aggregator"];
        args.extend(["--evnode.signer.passphrase_file", passphrase, "--evnode.signer.signer_path", &keys]);
        args.extend(["--evnode.da.address", &da, "--evnode.da.namespace", "bench"]);
        args.extend(["--evnode.da.block_time", "1s", "--evnode.node.block_time", block_time]);
        args.extend(["--evnode.rpc.address", &rpc, "--evnode.p2p.listen_address", &peer]);
        args.extend(["--evnode.log.level", "warn"]);
        let others = all.iter().filter(|other| other.port != self.port);
        let others: Vec<String> =
            others.map(|other| format!("{}@{}", other.name(), other.address(3))).collect();
        let others = others.join(",");
        if all.len() > 1 {
            args.extend(["--evnode.raft.enable=true", "--evnode.raft.node_id", &name]);
            args.extend(["--evnode.raft.raft_addr", &raft, "--evnode.raft.raft_dir", &raft_home]);
            args.extend(["--evnode.raft.bootstrap=true", "--evnode.raft.peers", &others]);
        }
        Process::start(program, &self.log(), Stdio::null(), &args)
    }
}
