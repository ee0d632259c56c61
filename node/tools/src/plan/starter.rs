//! `baton cluster new`: writes the plan of an Ethereum chain from its members' addresses and its owner.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::PathBuf;

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::init::ethereum::random_chain_id;
use clap::Args;

use super::file::Plan;
use crate::tls_tool::is_host_name;

/// The port of a Celestia node, and of `baton da` in the guides.
const DA_PORT: u16 = 26658;

/// Arguments of `cluster new`.
#[derive(Clone, Debug, Args)]
pub struct StarterArgs {
    /// The IP addresses or host names of three to seven Linux machines with systemd, which you reach over SSH.
    #[arg(value_name = "ADDRESS", required = true, num_args = 1.., value_delimiter = ',', value_parser = parse_host)]
    members: Vec<String>,

    /// Your wallet's address. It gets all ether and the fees, and can change the fees and replace a stolen key.
    #[arg(long, value_name = "0xADDRESS", value_parser = parse_owner)]
    owner: String,

    /// The URL of a Celestia node [default: `baton da` on this machine, for a trial].
    #[arg(long, value_name = "URL")]
    da: Option<String>,

    /// The login on the machines: root, or a user with passwordless sudo.
    #[arg(long, value_name = "USER", default_value = "root")]
    ssh_user: String,

    /// The file to create.
    #[arg(short, long, value_name = "FILE", default_value = "cluster.yaml")]
    output: PathBuf,
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    if text.parse::<IpAddr>().is_ok() || is_host_name(text) {
        Ok(text.to_owned())
    } else {
        Err("it must be an IP address or a host name, without a user or a port")
    }
}

#[cfg(feature = "evm")]
fn parse_owner(text: &str) -> Result<String, String> {
    let owner = baton_evm_engine::rules::fees::units::parse_address(text);
    // The parser's error would repeat a private key that was given by mistake.
    let owner = owner.map_err(|_| "it must be an address: 0x and 40 hex digits, with a valid checksum")?;
    if owner.is_zero() {
        Err("nobody has the key of the zero address".to_owned())
    } else if baton_evm_engine::rules::genesis::has_public_key(owner) {
        Err("it is a development account, whose key is public: name your own wallet".to_owned())
    } else {
        Ok(owner.to_string())
    }
}

#[cfg(not(feature = "evm"))]
fn parse_owner(_: &str) -> Result<String, String> {
    Err("this build lacks the feature `evm`".to_owned())
}

/// Writes the plan, and prints the next steps.
///
/// # Errors
///
/// Returns an error if the file exists, or if the plan would be invalid. No file is left then.
pub fn run(args: &StarterArgs) -> Result<(), ExitError> {
    let path = &args.output;
    if !(3..=7).contains(&args.members.len()) {
        return Err(ExitError::usage(
            "name three to seven machines: with fewer, the loss of one stops the chain. For one machine, see `baton init --help`",
        ));
    }
    if path.exists() {
        return Err(ExitError::usage(format!("{} exists: edit it, or set --output", path.display())));
    }
    let mut steps = vec![];
    let da = match &args.da {
        Some(url) => url.clone(),
        None => {
            let listen = SocketAddr::new(own_address(&args.members[0])?, DA_PORT);
            steps.push(format!(
                "baton da --listen {listen} --home da > da.log 2>&1 &    # stands in for Celestia"
            ));
            format!("http://{listen}")
        }
    };
    let text = text(args, &da, random_chain_id());
    files::write_private(path, text.as_bytes(), Overwrite::Refuse).map_err(ExitError::config)?;
    Plan::read(path).map_err(|error| {
        drop(std::fs::remove_file(path));
        ExitError::usage(format!("no file was written, because it would be invalid: {error}"))
    })?;
    steps.push(format!("baton cluster plan {}", path.display()));
    note(&format!(
        "wrote {}; you can edit it until the launch. Next:\n    {}",
        path.display(),
        steps.join("\n    ")
    ));
    Ok(())
}

/// Returns the address from which this machine reaches a host. Connecting a UDP socket sends nothing.
#[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
pub(super) fn own_address(host: &str) -> Result<IpAddr, ExitError> {
    let find = || -> std::io::Result<IpAddr> {
        let target = (host, DA_PORT).to_socket_addrs()?.next().ok_or(std::io::ErrorKind::NotFound)?;
        let socket = UdpSocket::bind(if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
        socket.connect(target)?;
        Ok(socket.local_addr()?.ip())
    };
    find().map_err(|error| {
        ExitError::usage(format!(
            "this machine has no route to {host} ({error}): correct the address, or set --da"
        ))
    })
}

fn text(args: &StarterArgs, da: &str, eth_chain_id: u64) -> String {
    // A JSON string is also one of YAML.
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let (owner, da_address, ssh_user) = (&args.owner, quoted(da), quoted(&args.ssh_user));
    let da_block_time = if args.da.is_some() {
        "block_time: 2.6s            # Celestia's"
    } else {
        "block_time: 1s              # of `baton da`; Celestia has 2.6s\n  \
         batching_strategy: immediate   # delete this line for Celestia, where it multiplies the cost"
    };
    let mut text = format!(
        r#"# The plan of an Ethereum chain. Any setting of `baton config reference` may be added.
chain:                        # permanent after the launch
  id: my-chain
  eth_chain_id: {eth_chain_id:<10}    # for wallets; no other chain may have it
  fund: ["{owner}=1000000"]   # ether at the start
  min_base_fee: 4.5gwei       # covers a transaction's DA cost if your coin is worth one TIA
  fee_recipient: "{owner}"
  parameter_admin: "{owner}"  # may change the fees and the gas limit
  proposer_admin: "{owner}"   # may replace a stolen sequencer key
engine: evm
da:                           # the data availability layer, which makes blocks final
  address: {da_address}
  namespace: my-chain-{eth_chain_id}
  {da_block_time}
node.block_time: 1s
raft.heartbeat_timeout: 2s    # safe on any network; `baton cluster timing` proposes a faster one
ssh_user: {ssh_user}
ssh_by: address               # or `name`, to reach the hosts by their names
hosts:                        # they need each other's ports 5001 and 7676; you need 7331, 7332 and 8545
"#
    );
    for (number, address) in (1..).zip(&args.members) {
        let _ = writeln!(text, "  node{number}: {}", quoted(address));
    }
    text + "\n# For production, add an archive, a balancer, operators and more hosts: docs/operate/deploy.md\n"
}
