//! `baton cluster new`: writes the plan of an Ethereum chain from its machines' addresses and its owners' choices.

mod choices;
mod text;

use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::PathBuf;

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::init::ethereum::random_chain_id;
use clap::Args;

use self::choices::{ChainArgs, Choices};
use super::file::Plan;
use crate::tls_tool::is_host_name;

/// The port of a Celestia node, and of `baton da` in the guides.
const DA_PORT: u16 = 26658;

/// The heading of the flags for a production cluster in `--help`.
const PRODUCTION: &str = "Production";

/// Arguments of `cluster new`.
#[derive(Clone, Debug, Args)]
pub struct StarterArgs {
    /// The IP addresses or host names of three to seven Linux machines with systemd, which you reach over SSH.
    #[arg(value_name = "ADDRESS", required = true, num_args = 1.., value_delimiter = ',', value_parser = parse_host)]
    members: Vec<String>,

    /// The URL of a Celestia node [default: `baton da` on this machine, for a trial].
    #[arg(long, value_name = "URL")]
    da: Option<String>,

    /// The login on the machines: root, or a user with passwordless sudo.
    #[arg(long, value_name = "USER", default_value = "root")]
    ssh_user: String,

    /// The file to create.
    #[arg(short, long, value_name = "FILE", default_value = "cluster.yaml")]
    output: PathBuf,

    #[command(flatten)]
    chain: ChainArgs,

    /// A machine that replaces a failed member by itself.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_host, help_heading = PRODUCTION)]
    spare: Vec<String>,

    /// A full node, which serves traces and takes forced transactions.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_host, help_heading = PRODUCTION)]
    full: Vec<String>,

    /// The bucket from which a lost cluster is restored, such as s3://my-bucket/my-chain.
    #[arg(long, value_name = "URL", help_heading = PRODUCTION)]
    archive: Option<String>,

    /// A machine that gets HAProxy, for one public URL. The first also gets Prometheus.
    #[arg(long, value_name = "IP", value_delimiter = ',', help_heading = PRODUCTION)]
    balancer: Vec<IpAddr>,

    /// A PEM file with that URL's certificates and private key.
    #[arg(long, value_name = "FILE", requires = "balancer", help_heading = PRODUCTION)]
    certificate: Option<PathBuf>,

    /// The webhook to which Alertmanager sends the alerts.
    #[arg(long, value_name = "URL", requires = "balancer", help_heading = PRODUCTION)]
    alerts: Option<String>,

    /// A person who gets a certificate for commands, with the role admin.
    #[arg(long, value_name = "NAME", value_delimiter = ',', default_value = "admin", help_heading = PRODUCTION)]
    operator: Vec<String>,
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    if text.parse::<IpAddr>().is_ok() || is_host_name(text) {
        Ok(text.to_owned())
    } else {
        Err("it must be an IP address or a host name, without a user or a port")
    }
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
    // A trial needs no decisions.
    let choices = Choices::gather(&args.chain, args.da.is_some())?;
    let mut steps = vec![];
    if choices.has_safe() {
        steps.push(
            "npm pack --loglevel error @safe-global/safe-contracts@1.4.1    # beside the plan".to_owned(),
        );
    }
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
    let text = text::plan(args, &choices, &da, random_chain_id());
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
