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
    ("baton_actors::engine::kv", "baton_ports::engine::kv"),
    ("baton_actors::raft", "baton_actors::members"),
    ("baton_actors::signer::files", "baton_ports::signer::files"),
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
                "baton_actors::members::admit",
                true,
            ),
            (
                "baton_actors::raft=debug,baton_actors::raft::network=info",
                "baton_actors::raft::network",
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
