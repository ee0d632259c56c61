//! Translates `baton::<module>` in a log filter to the crates that have this module.

/// The modules that a filter can name as `baton::<module>`.
const MODULES_BY_CRATE: [(&str, &[&str]); 7] = [
    ("baton_base", &["body", "exit", "logging"]),
    ("baton_devtools", &["dev_da", "devnet", "load"]),
    ("baton_runtime", &["app", "config", "import", "init", "keys", "namespaces", "run"]),
    ("baton_tools", &["import", "init", "keys", "recover", "store_tool", "tls_tool"]),
    ("baton_transport", &["cluster", "p2p"]),
    ("baton_web", &["admin", "explorer", "kv_http", "metrics", "reports", "rpc", "service", "status"]),
    ("baton_wiring", &["catch_up", "disk", "following", "wiring", "witness"]),
];

/// Replaces each directive for `baton::<module>` by one for each crate with that module.
pub(super) fn resolve(directives: &str) -> String {
    directives.split(',').map(resolve_directive).collect::<Vec<_>>().join(",")
}

fn resolve_directive(directive: &str) -> String {
    let Some(path) = directive.trim_start().strip_prefix("baton::") else { return directive.to_owned() };
    let module = path.split([':', '=', '[']).next().unwrap_or(path);
    let crates = MODULES_BY_CRATE.iter().filter(|(_, modules)| modules.contains(&module));
    let resolved: Vec<String> = crates.map(|(name, _)| format!("{name}::{path}")).collect();
    if resolved.is_empty() { directive.to_owned() } else { resolved.join(",") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_directives_map_binary_module_paths_to_their_crates() {
        let asked = "warn,baton::cluster::gate=debug,baton::dev_da[x]=info,baton=info,baton::cli=debug";
        let found = "warn,baton_transport::cluster::gate=debug,baton_devtools::dev_da[x]=info,baton=info,baton::cli=debug";
        assert_eq!(resolve(asked), found);
        assert_eq!(resolve("baton::keys=debug"), "baton_runtime::keys=debug,baton_tools::keys=debug");
    }
}
