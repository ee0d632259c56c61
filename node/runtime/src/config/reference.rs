//! Generates `docs/reference/config.md`, the settings reference, from the table of keys.

use std::fmt::Write;

use crate::config::key::{Key, Treatment};
use crate::config::old::{Now, OLD};
use crate::config::table::KEYS;
use crate::config::value::{Kind, Rule};

const HEAD: &str = "# Settings

<!-- Made by `baton config reference`; a test fails when it is stale. -->

`baton` reads ev-node's file, `<home>/config/evnode.yaml`. Each setting comes from the first of these sources that sets it:

1. a flag: `--node.block_time 500ms`, also as `--evnode.node.block_time` or `--rollkit.node.block_time`;
2. an environment variable: `BATON_NODE_BLOCK_TIME=500ms`;
3. the file;
4. the default.

A generated file holds the values that were chosen or differ from the default. To change another setting, add it under its section; a section may appear only once.

An unknown key or an invalid value ends the program with exit code 78 before anything is opened, even if another source overrides the value. An unknown flag exits with 64. The last line on stderr
names the key, the value, its source and the violated rule. `baton config check` [rehearses a start](doctor.md#the-rehearsed-start); `baton config show` prints all values and
sources, without secrets. An unknown section with `enabled: false`, as a newer ev-node may write it, causes only a warning. So does, in `baton import`, an unknown key with an empty or zero value.

* Durations are written as in Go (`1h30m`, `1.5s`), sizes in bytes or with a unit (`64MiB`), lists as in YAML or with commas, and JSON as text or as a YAML map. A `bool` flag without a value means `true`.
* To listen on all interfaces, write `:PORT` or `0.0.0.0:PORT` for IPv4 only, and `[::]:PORT` for IPv6 and IPv4. The latter also works on a machine without IPv6.
* Keys in the file may have any letter case. Quotes and white space around a value are removed, but `raft.node_id` and the DA namespaces are taken from the file verbatim. Invisible characters in addresses and names are refused.
* Paths are relative to the home, but `signer.passphrase_file` and `signer.kms.gcp.credentials_file` are relative to the working directory. `~/` is expanded. `evm` flags may have hyphens, as in ev-node: `--evm.eth-url`.

## The engine

ev-node has one program per engine, so its scripts do not set `engine.kind`. Without that setting, a new chain gets the first engine that applies:

| engine | condition |
| --- | --- |
| `engine-api` | `evm.jwt_secret_file`, `evm.genesis_hash`, `evm.engine_url` or `evm.eth_url` differs from its default |
| `evm` | `eth.genesis` is set, or `config/eth-genesis.json` exists |
| `kv` | otherwise |

`baton init` writes the result. `baton start` only logs it, so other commands need the same flags or the setting. Each setting of another engine causes a warning.

Nothing is inferred where the chain's engine is known: from the home's store, from a plan, from the node or archive that supplies the genesis, or from the home of `--genesis`.

## All settings
";

/// The sections of the configuration file that each table on the page covers. The empty name selects the
/// top-level keys.
const TABLES: [&[&str]; 7] = [
    &["", "node"],
    &["da", "archive"],
    &["p2p", "rpc", "kv"],
    &["engine", "eth", "evm"],
    &["queue", "sequencer", "block", "disk", "snapshot", "audit"],
    &["instrumentation", "log", "signer"],
    &["raft", "control"],
];

const TREATMENTS: &str = "
## Keys of ev-node that differ

Keys that are not listed here work as in ev-node. If a key has no effect, any value but its default causes a warning. Unsupported values are refused.

| key | here |
| --- | --- |
";

const OLDER: &str = "
## Keys of ev-node's older releases

ev-node's releases of 2025 wrote these keys into `evnode.yaml`. Baton accepts them only in that file. If the file has both the old and the new name, the new name wins. Ignored keys cause a warning.

| key | now |
| --- | --- |
";

const RULES: &str = "
## Rules between settings

- `node.lazy_block_interval` > `node.block_time`, in lazy mode.
- `node.block_time` >= `1s` with `engine.kind: engine-api` and `evm.dialect: testing`.
- `node.archive` excludes `node.light` and `raft.witness`. With it, `node.keep_blocks`, `eth.keep_states` and `snapshot.join_blocks` are 0 or have their defaults.
- `node.keep_blocks` >= 2 x `sequencer.replay_window`, or 0.
- `node.catchup_timeout` excludes `raft.enable` and a passphrase from stdin.
- `node.catchup_timeout`, `raft.enable` and `raft.witness` need `node.aggregator`. `node.light` excludes `node.aggregator`.
- `block.max_bytes` + 64 KiB <= `da.max_blob_bytes`: a block must fit into a blob. Members accept blocks up to 48 MiB, whatever their settings.
- `da.batch_min_items` <= half of `node.max_pending_headers_and_data`, unless `da.batching_strategy` is `immediate`.
- `da.forced_inclusion_namespace` differs from `da.namespace` and `da.data_namespace`.
- `da.tx_signer.enabled` needs `da.tx_signer.grpc_address`. It excludes `da.signing_addresses`, and `key_name` and `signer_address` in `da.submit_options`.
- All listen addresses in use differ.
- `raft.heartbeat_interval` < `raft.election_timeout_min` < `raft.election_timeout_max`.
- `raft.election_timeout_max` > 3 x `raft.heartbeat_interval`.
- `raft.peers` and `raft.join` exclude each other; each needs `raft.raft_addr` and `raft.node_id`. `raft.witness` needs `raft.peers` or `raft.join`.
- Names and addresses in `raft.peers` are unique; this node's entry has its advertised address.
- Advertised addresses have a port and no wildcard.
- `raft.tls.ca`, `raft.tls.cert` and `raft.tls.key` are set together, and exclude `raft.tls.insecure_loopback`.
- `raft.record.url` needs a cluster member with `raft.raft_addr`, and excludes `raft.witness`. `raft.record.context` needs `raft.record.kubeconfig`.
- `raft.record.cert` and `raft.record.key` are set together, and need `raft.record.ca`.
- A [signer](../operate/signers.md) that cannot sign the largest block needs `signer.data_key_from`.
- `baton start` needs `da.address`, `da.namespace` and, with a key file, `signer.passphrase_file`. A witness needs none of them. A full or light node needs either `da.address`
  and `da.namespace`, or `p2p.peers`.

[Raft's times for a network](../operate/timing.md)
";

/// Renders the reference page as Markdown.
#[must_use]
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    for sections in TABLES {
        let title = sections.iter().copied().filter(|section| !section.is_empty()).collect::<Vec<_>>();
        let _ = writeln!(page, "\n### {}\n\n| key | value | default | effect |", title.join(", "));
        page.push_str("| --- | --- | --- | --- |\n");
        // ev-node's keys without effect appear only in the table of differences from ev-node.
        let keys = KEYS.iter().filter(|key| sections.contains(&key.section()) && key.is_listed());
        keys.for_each(|key| row(&mut page, key));
    }
    page.push_str(TREATMENTS);
    let mut differ: Vec<(Vec<&str>, String)> = vec![];
    for key in KEYS.iter().filter(|key| key.is_evnode()) {
        let detail = match key.treatment {
            Treatment::Own | Treatment::Same | Treatment::Retired(_) => continue,
            Treatment::Translated(why) => why.to_owned(),
            Treatment::Ignored(why) => format!("no effect: {why}"),
            Treatment::Unsupported(accepted, why) => {
                let accepted: Vec<_> = accepted.iter().map(|value| code(value)).collect();
                format!("only {}: {why}", accepted.join(", "))
            }
        };
        match differ.last_mut() {
            Some((keys, same)) if *same == detail => keys.push(key.name),
            _ => differ.push((vec![key.name], detail)),
        }
    }
    for (keys, detail) in differ {
        let _ = writeln!(page, "| `{}` | {detail} |", keys.join("`, `"));
    }
    page.push_str(OLDER);
    for old in OLD {
        let now = match old.now {
            Now::Called(name) => format!("`{name}`"),
            Now::Gone(why) => format!("ignored: {why}"),
        };
        let _ = writeln!(page, "| `{}` | {now} |", old.name);
    }
    page.push_str(RULES);
    page
}

fn row(page: &mut String, key: &Key) {
    let (kind, rule) = (key.kind.unit(), key.rule.text());
    let value = match (key.kind, key.rule) {
        // The chart refuses a plain value for each key with this word.
        _ if key.secret => "secret".to_owned(),
        // For `OneOf`, the key's description already lists the choices.
        (_, Rule::Any | Rule::OneOf(_)) => kind.to_owned(),
        (Kind::Text, _) => rule,
        _ => format!("{kind}, {rule}"),
    };
    let _ = writeln!(page, "| `{}` | {value} | {} | {} |", key.name, code(key.default), key.doc);
}

fn code(value: &str) -> String {
    if value.is_empty() { "empty".to_owned() } else { format!("`{value}`") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_every_key_that_has_an_effect() {
        let tables = page();
        for key in KEYS.iter().filter(|key| key.has_effect()) {
            assert!(tables.contains(&format!("\n| `{}` | ", key.name)), "{}", key.name);
        }
    }

    #[test]
    fn the_page_in_the_repository_is_this_one() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/config.md");
        let stored = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == page(),
            "docs/reference/config.md is stale: run `baton config reference > docs/reference/config.md`"
        );
    }
}
