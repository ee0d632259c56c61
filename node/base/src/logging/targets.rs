//! Translates the module paths in a log filter to the targets that the modules log under.

/// The crate that contains each module. An operator can write `baton::<module>` in a directive, and this
/// table gives the module's real crate.
const MODULES_BY_CRATE: [(&str, &[&str]); 5] = [
    ("baton_base", &["body", "exit", "logging"]),
    (
        "baton_core",
        &[
            "app",
            "catch_up",
            "config",
            "disk",
            "following",
            "import",
            "init",
            "keys",
            "namespaces",
            "recover",
            "run",
            "store_tool",
            "tls_tool",
            "wiring",
            "witness",
        ],
    ),
    ("baton_transport", &["cluster", "p2p"]),
    ("baton_web", &["admin", "explorer", "kv_http", "metrics", "reports", "rpc", "service", "status"]),
    ("baton_devtools", &["dev_da", "devnet", "load"]),
];

/// Targets of earlier releases, each with a target that has taken over some of its lines.
const MOVED: &[(&str, &str)] = &[
    ("baton_actors::archive", "baton_actors::retention::archive"),
    ("baton_actors::archive_source", "baton_actors::following::archive_source"),
    ("baton_actors::archiver", "baton_actors::retention::archiver"),
    ("baton_actors::barrier", "baton_actors::execution::barrier"),
    ("baton_actors::blocking", "baton_actors::support::blocking"),
    ("baton_actors::checker", "baton_actors::following::header_verifier"),
    ("baton_actors::child", "baton_actors::leadership::child"),
    ("baton_actors::da", "baton_actors::availability::da"),
    ("baton_actors::da_backlog", "baton_actors::availability::da_backlog"),
    ("baton_actors::da_clock", "baton_actors::leadership::da_clock"),
    ("baton_actors::da_cost", "baton_actors::availability::da_cost"),
    ("baton_actors::da_meter", "baton_actors::production::da_meter"),
    ("baton_actors::da_network", "baton_actors::availability::da_network"),
    ("baton_actors::da_pace", "baton_actors::availability::da_pace"),
    ("baton_actors::da_reader", "baton_actors::availability::da_reader"),
    ("baton_actors::da_retriever", "baton_actors::following::da_retriever"),
    ("baton_actors::da_submitter", "baton_actors::availability::da_submitter"),
    ("baton_actors::da_tail", "baton_actors::availability::da_tail"),
    ("baton_actors::engine", "baton_actors::execution::engine"),
    ("baton_actors::executor", "baton_actors::production::executor"),
    ("baton_actors::forced_switch", "baton_actors::production::forced_switch"),
    ("baton_actors::history", "baton_actors::retention::history"),
    ("baton_actors::history_pieces", "baton_actors::support::history_pieces"),
    ("baton_actors::inbox", "baton_actors::production::inbox"),
    ("baton_actors::journal", "baton_actors::support::journal"),
    ("baton_actors::key_tracker", "baton_actors::signing::key_tracker"),
    ("baton_actors::log_throttle", "baton_actors::support::log_throttle"),
    ("baton_actors::lookout", "baton_actors::leadership::tip_verifier"),
    ("baton_actors::members", "baton_actors::consensus::members"),
    ("baton_actors::monitor", "baton_actors::execution::slow_block_monitor"),
    ("baton_actors::notary", "baton_actors::signing::signature_tracker"),
    ("baton_actors::observer", "baton_actors::following::health_observer"),
    ("baton_actors::p2p", "baton_actors::following::p2p"),
    ("baton_actors::patience", "baton_actors::support::patience"),
    ("baton_actors::peer_sync", "baton_actors::following::peer_sync"),
    ("baton_actors::raft", "baton_actors::consensus::raft"),
    ("baton_actors::reaper", "baton_actors::production::reaper"),
    ("baton_actors::record_file", "baton_actors::support::record_file"),
    ("baton_actors::relay", "baton_actors::production::relay"),
    ("baton_actors::rules", "baton_actors::support::rules"),
    ("baton_actors::sequencer", "baton_actors::production::sequencer"),
    ("baton_actors::signer", "baton_actors::signing::signer"),
    ("baton_actors::snapshot_plan", "baton_actors::support::snapshot_plan"),
    ("baton_actors::supervisor", "baton_actors::leadership::supervisor"),
    ("baton_actors::syncer", "baton_actors::execution::syncer"),
    ("baton_actors::tally", "baton_actors::support::tally"),
    ("baton_actors::timekeeper", "baton_actors::leadership::timekeeper"),
    ("baton_actors::timer", "baton_actors::support::timer"),
    ("baton_actors::engine::kv", "baton_ports::engine::kv"),
    ("baton_actors::raft", "baton_actors::consensus::members"),
    ("baton_actors::signer::files", "baton_ports::signer::files"),
    ("baton_actors::syncer::forced", "baton_actors::execution::syncer::follow::forced"),
    ("baton_actors::syncer", "baton_actors::retention::keeper"),
    ("baton_actors::syncer::snapshots", "baton_actors::retention::import"),
    ("baton_actors::execution::syncer", "baton_actors::retention::keeper"),
    ("baton_actors::execution::syncer::snapshots", "baton_actors::retention::import"),
    ("baton_core", "baton_runtime"),
    ("baton_core", "baton_tools"),
    ("baton_core", "baton_wiring"),
    ("baton_evm", "baton_evm_engine"),
    ("baton_evm::execution", "baton_evm_engine::embedded"),
    ("baton_evm::remote::feed", "baton_eth_rpc::feed"),
    ("baton_evm::remote::gateway", "baton_eth_rpc::gateway"),
    ("baton_evm::rpc", "baton_eth_rpc"),
];

/// Rewrites `baton::<module>` to the module's crate, and repeats each directive for the modules that have moved.
pub(super) fn resolve(directives: &str) -> String {
    let given: Vec<_> =
        directives.split(',').map(|part| in_crate(part).unwrap_or_else(|| part.to_owned())).collect();
    // Of two directives with one target the later wins, so the more specific origin comes last.
    let mut origins: Vec<_> = given.iter().map(|part| split(part)).collect();
    origins.sort_by_key(|(target, _)| target.len());
    let mut all = given.clone();
    for (target, rest) in &origins {
        let moved = MOVED.iter().filter_map(|(old, new)| match below(target, old) {
            Some(path) => Some(format!("{new}{path}")),
            None => (old.starts_with(target) && !new.starts_with(target)).then(|| (*new).to_owned()),
        });
        let unnamed = moved.filter(|new| origins.iter().all(|(named, _)| named != new));
        all.extend(unnamed.map(|new| new + rest));
    }
    all.join(",")
}

fn in_crate(directive: &str) -> Option<String> {
    let path = directive.trim_start().strip_prefix("baton::")?;
    let module = path.split([':', '=', '[']).next()?;
    let (name, _) = MODULES_BY_CRATE.iter().find(|(_, modules)| modules.contains(&module))?;
    Some(format!("{name}::{path}"))
}

/// Splits a directive after its target.
fn split(directive: &str) -> (&str, &str) {
    let directive = directive.trim_start();
    directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len()))
}

/// Returns the rest of `target`, if it is `module` or one of its submodules.
fn below<'a>(target: &'a str, module: &str) -> Option<&'a str> {
    target.strip_prefix(module).filter(|path| path.is_empty() || path.starts_with("::"))
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn log_directives_map_binary_module_paths_to_their_crates() {
        let asked = "warn,baton::cluster::gate=debug,baton::dev_da[x]=info,baton=info";
        let found = "warn,baton_transport::cluster::gate=debug,baton_devtools::dev_da[x]=info,baton=info";
        assert_eq!(resolve(asked), found);
    }

    #[test]
    fn filters_of_earlier_releases_match_the_moved_modules() {
        for (filter, target, is_enabled) in [
            ("baton::run=debug", "baton_runtime::run::full", true),
            ("baton::run=debug", "baton_runtime::app", false),
            ("baton::disk=debug", "baton_wiring::disk", true),
            ("baton_core=debug", "baton_tools::signer_service", true),
            ("baton_actors=debug", "baton_ports::engine::kv", true),
            (
                "baton_actors::raft=debug,baton_actors::raft::network=info",
                "baton_actors::consensus::members::admit",
                true,
            ),
            (
                "baton_actors::raft=debug,baton_actors::raft::network=info",
                "baton_actors::consensus::raft::network",
                false,
            ),
            ("baton_actors::raft=debug", "baton_actors::consensus::raft::network", true),
            ("baton_actors::lookout=debug", "baton_actors::leadership::tip_verifier::forks", true),
            ("baton_actors::executor=debug", "baton_actors::production::reaper", false),
            ("baton_actors=debug,baton_actors::p2p=warn", "baton_actors::following::p2p", false),
            (
                "baton_actors::syncer::forced=debug",
                "baton_actors::execution::syncer::follow::forced::awaiting",
                true,
            ),
            ("baton_actors::syncer::forced=debug", "baton_actors::execution::syncer::follow::storing", false),
            (
                "baton_actors::syncer::forced=warn,baton_actors::syncer=debug",
                "baton_actors::execution::syncer::follow::forced",
                false,
            ),
            (
                "baton_actors::syncer=debug,baton_actors::syncer::follow=warn",
                "baton_actors::execution::syncer::follow::forced",
                true,
            ),
            (
                "baton_actors::execution::syncer::pruning=debug",
                "baton_actors::retention::keeper::pruning",
                true,
            ),
            ("baton_actors::syncer=debug", "baton_actors::retention::import::step", true),
            // A target is a prefix of the text, not of the path.
            ("baton_actors::da=debug", "baton_actors::following::da_retriever", true),
            (
                "baton_actors::da=debug,baton_actors::da_meter=warn",
                "baton_actors::production::da_meter",
                false,
            ),
            ("baton_evm::pool=debug", "baton_evm_engine::pool::mempool", true),
            ("baton_evm=debug", "baton_eth_rpc::forward", true),
            ("baton_evm::rpc=warn,baton_evm=debug", "baton_eth_rpc::forward", false),
            ("baton_eth_rpc=warn,baton_evm=debug", "baton_eth_rpc::forward", false),
        ] {
            let targets: Targets = resolve(filter).parse().unwrap();
            assert_eq!(targets.would_enable(target, &Level::DEBUG), is_enabled, "{filter} for {target}");
        }
    }
}
