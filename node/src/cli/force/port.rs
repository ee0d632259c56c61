//! `baton force --listen` posts the transactions of wallets to DA.

use baton_base::exit::ExitError;
use baton_runtime::place::NodeArgs;
use clap::Args;

/// The flags of the port.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct PortArgs {
    /// Serve Ethereum's JSON-RPC here, such as 127.0.0.1:8547, and post each transaction that a wallet sends.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["txs", "file"])]
    pub listen: Option<String>,

    /// The JSON-RPC URL of a full node, which answers the wallets' reads [default: the home's `eth.address`].
    #[arg(long, value_name = "URL", requires = "listen", conflicts_with_all = ["txs", "file"])]
    upstream: Option<String>,

    /// A web page that may use the port, such as `https://app.example`; `*`: all. Wallet extensions always may.
    #[arg(long, value_name = "URL", requires = "listen", conflicts_with_all = ["txs", "file"])]
    origin: Vec<String>,

    /// The most that the port spends on DA fees in 24 hours.
    #[arg(long, value_name = "TIA", default_value = "1", value_parser = amount)]
    #[arg(requires = "listen", conflicts_with_all = ["txs", "file"])]
    budget: f64,
}

fn amount(text: &str) -> Result<f64, &'static str> {
    let amount = text.parse::<f64>().ok().filter(|amount| amount.is_finite() && *amount > 0.0);
    amount.ok_or("write a positive number, such as 0.5")
}

/// Serves wallets until SIGTERM or SIGINT.
#[cfg(feature = "evm")]
pub(in crate::cli) fn run(args: PortArgs, node: &NodeArgs) -> Result<(), ExitError> {
    use baton_ports::address::Address;
    use baton_runtime::app::forced::{Flags, serve};
    use baton_runtime::place::StoppedNode;

    use crate::cli::{ignore_hangup, run_client, stop_signal};

    let flags = Flags {
        listen: args.listen.unwrap_or_default(),
        upstream: args.upstream.as_deref().map(Address::new),
        origins: args.origin,
        budget: args.budget,
    };
    let place = StoppedNode::of(node)?;
    let namespace = super::namespace(&place.settings)?;
    ignore_hangup()?;
    baton_base::logging::start(&place.settings.log(), None)?;
    run_client(async {
        let client = super::connect(&place)?;
        let layer = client.layer();
        layer.head().await.map_err(|error| ExitError::retry_later(format!("{error}; check da.address")))?;
        if let Some((chain, destination)) = super::network_of_home(node, &place) {
            super::check_network(&layer.network().unwrap_or_default(), &chain, destination.as_deref())?;
        }
        serve(flags, (&place, super::uses_home(node)), (&client, namespace), stop_signal()?).await
    })
}

#[cfg(not(feature = "evm"))]
pub(in crate::cli) fn run(args: PortArgs, _: &NodeArgs) -> Result<(), ExitError> {
    let _ = (args.upstream, args.origin, args.budget);
    Err(ExitError::usage("--listen serves Ethereum wallets: use a build with the feature `evm`"))
}
