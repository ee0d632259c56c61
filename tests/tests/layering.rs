//! Checks the direction of imports outside test code: between packages, between modules, and between actors.
//!
//! An actor's module may be imported only by that actor's own files (ADR 10). The rule also binds modules without an
//! actor, so that they cannot re-export a part of one. The checks scan the source text and assume rustfmt's layout.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Each package with those directly below it. It may depend on these, and on anything below them.
const PACKAGES: &[(&str, &[&str])] = &[
    ("messages", &[]),
    ("storage", &["messages"]),
    ("actors/ports", &["storage"]),
    ("actors", &["actors/ports"]),
    ("node/base", &["actors/ports"]),
    ("node/celestia", &["node/base"]),
    ("node/transport", &["node/base"]),
    ("node/web", &["node/base"]),
    ("node/signers", &["node/transport", "node/web"]),
    ("node/evm/crypto", &[]),
    ("node/evm/engine", &["actors/ports", "node/evm/crypto"]),
    ("node/eth-rpc", &["node/evm/engine"]),
    ("node/devtools", &["node/web", "node/celestia", "node/evm/engine"]),
    ("node/wiring", &["actors", "node/evm/engine"]),
    ("node/runtime", &["node/wiring", "node/celestia", "node/signers", "node/eth-rpc"]),
    ("node/sandbox", &["node/web", "node/eth-rpc"]),
    ("node/tools", &["node/runtime", "node/sandbox"]),
    ("node", &["node/tools", "node/devtools"]),
    ("tests", &["node/wiring", "node/transport", "node/web"]),
];

/// Peers for the tests of any package. They depend on no package of Baton.
const FIXTURES: &[&str] = &["tests/gateway", "tests/signers"];

/// The only top-level modules that import each other. Remove entries, and add none.
const CYCLES: &[(&str, &str)] = &[
    ("messages", "cluster commitment control da"),
    (
        "storage",
        "base chain checkpoint filler follow head log log_store memory queue reader replicated rocks \
         shared_queue signers staging state_machine store writer",
    ),
    ("node/web", "metrics rpc"),
    ("node/wiring", "following wiring"),
    ("node/runtime", "config engines keys place record"),
    ("tests", "app cluster engine following history node"),
];

/// The production code of one file.
struct Source {
    /// The file's path below `src/`, without the extension.
    module: String,
    code: String,
}

/// Reads the submodules of a module, at any depth. `parent` is its path with a trailing slash, or empty for the root.
fn read_modules(package: &str, parent: &str) -> Vec<Source> {
    let code_of = |module: &str| production_code(&read(&format!("{package}/src/{module}.rs")));
    let mut sources = vec![];
    for line in code_of(parent.strip_suffix('/').unwrap_or("lib")).lines() {
        let words: Vec<_> = line.split_whitespace().collect();
        if let [.., "mod", last] = words.as_slice()
            && let Some(name) = last.strip_suffix(';')
        {
            let module = format!("{parent}{name}");
            sources.extend(read_modules(package, &format!("{module}/")));
            sources.push(Source { code: code_of(&module), module });
        }
    }
    sources
}

fn read(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file);
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// Removes comment lines and `#[cfg(test)]` items.
fn production_code(text: &str) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut code = vec![];
    while let Some(line) = lines.next() {
        if ["#[cfg(test)]", "#[cfg(any(test,"].iter().any(|mark| line.trim().starts_with(mark)) {
            // Skip to the item's last line.
            let _ = lines.find(|next| indent(next) == indent(line) && next.ends_with([';', ',', '}']));
        } else {
            code.push(line);
        }
    }
    code.join("\n")
}

/// Returns the module that a path starts with.
fn owner(path: &str) -> &str {
    path.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_' && c != '*').next().unwrap_or_default()
}

/// Returns the start of each path in `a::b` or in a group such as `{a::{b, c}, d}`.
fn branches(tree: &str) -> Vec<&str> {
    let Some(group) = tree.strip_prefix('{') else { return vec![tree] };
    let (mut depth, mut paths) = (0, vec![group]);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => paths.push(&group[at + 1..]),
            _ => {}
        }
    }
    paths
}

/// Returns the first `depth` segments of each path in an import tree, separated by slashes.
fn prefixes(tree: &str, depth: usize) -> Vec<String> {
    let mut found = vec![];
    for path in branches(tree) {
        let first = owner(path);
        match path.trim_start()[first.len()..].strip_prefix("::") {
            Some(rest) if depth > 1 => {
                found.extend(prefixes(rest, depth - 1).iter().map(|rest| format!("{first}/{rest}")));
            }
            _ if first.is_empty() => {}
            _ => found.push(first.to_owned()),
        }
    }
    found
}

/// Returns the group and the module in it that a file of `actors` belongs to, such as `consensus/raft`.
fn unit(module: &str) -> String {
    module.split('/').take(2).collect::<Vec<_>>().join("/")
}

/// Lists the paths in a file that refer to another actor's module, or that could hide such a reference: a glob, a
/// whole group, or an actor's path from an earlier release.
fn violations(source: &Source, actors: &BTreeSet<String>) -> Vec<String> {
    let Source { module, code } = source;
    let depth = module.split('/').count();
    let mut targets: Vec<_> = code.split("crate::").skip(1).flat_map(|tree| prefixes(tree, 2)).collect();
    for (at, _) in code.match_indices("super::").filter(|(at, _)| !code[..*at].ends_with("super::")) {
        let tree = code[at..].trim_start_matches("super::");
        let levels = (code.len() - at - tree.len()) / "super::".len();
        if levels >= depth {
            targets.extend(prefixes(tree, 2));
        } else if levels + 1 == depth {
            targets.extend(prefixes(tree, 1).iter().map(|name| format!("{}/{name}", owner(module))));
        }
    }
    let is_forbidden = |target: &&String| match target.split_once('/') {
        None | Some((_, "*" | "self")) => true,
        Some((group, _)) if !actors.iter().any(|actor| owner(actor) == group) => true,
        Some(_) => **target != unit(module) && actors.contains(*target),
    };
    targets.iter().filter(is_forbidden).map(|target| format!("{module}.rs imports {target}")).collect()
}

/// Returns whether the layers allow `package` to depend on `other`.
fn is_above(package: &str, other: &str) -> bool {
    let (_, below) = PACKAGES.iter().find(|(name, _)| *name == package).expect("the package is listed");
    below.iter().any(|next| *next == other || is_above(next, other))
}

/// Returns the children of a module that are part of an import cycle, separated by spaces.
fn in_cycles(package: &str, parent: &str) -> String {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Source { module, code } in read_modules(package, parent) {
        let path = &module[parent.len()..];
        let roots =
            [format!("crate::{}", parent.replace('/', "::")), "super::".repeat(path.split('/').count())];
        let trees = roots.iter().flat_map(|root| code.split(root).skip(1));
        let targets = trees.flat_map(branches).map(owner).filter(|target| *target != owner(path));
        imports.entry(owner(path).to_owned()).or_default().extend(targets.map(str::to_owned));
    }
    let reaches_itself = |start: &&String| {
        let (mut reached, mut open) = (BTreeSet::new(), vec![*start]);
        while let Some(module) = open.pop() {
            open.extend(imports.get(module).into_iter().flatten().filter(|next| reached.insert(*next)));
        }
        reached.contains(start)
    };
    imports.keys().filter(reaches_itself).cloned().collect::<Vec<_>>().join(" ")
}

/// Dev-dependencies count too, because they decide what an edit rebuilds.
#[test]
fn packages_depend_only_on_lower_layers() {
    let workspace = read("Cargo.toml");
    let paths = workspace.lines().filter_map(|line| line.split_once(" = { path = \""));
    let paths: BTreeMap<_, _> =
        paths.filter_map(|(name, rest)| Some((name, rest.split_once('"')?.0))).collect();
    assert_eq!(paths.len(), PACKAGES.len() + FIXTURES.len(), "every package but the fixtures has a layer");
    for (package, _) in PACKAGES {
        for line in read(&format!("{package}/Cargo.toml")).lines().filter(|line| line.starts_with("baton")) {
            let other = paths[line.split([' ', '.']).next().unwrap_or_default()];
            assert!(
                FIXTURES.contains(&other) || is_above(package, other),
                "{package} must not depend on {other}"
            );
        }
    }
}

#[test]
fn a_sandbox_and_a_sequencer_cannot_reach_each_other() {
    // These have the signers, Raft, the DA clients, the archiver and gossip.
    for package in
        ["actors", "node/celestia", "node/signers", "node/transport", "node/wiring", "node/runtime"]
    {
        assert!(!is_above("node/sandbox", package), "a sandbox could construct a part of {package}");
        assert!(!is_above(package, "node/sandbox"), "`baton start` could reach a sandbox through {package}");
    }
    // The packages of a node provide a sandbox's powers, but do not use them.
    for package in ["actors", "node/eth-rpc", "node/evm/engine", "node/runtime", "node/web", "node/wiring"] {
        for Source { module, code } in read_modules(package, "") {
            for power in [".with_methods(", ".overwrite(", ".forked(", "ForkedStore"] {
                assert!(!code.contains(power), "{package}/src/{module}.rs uses {power}");
            }
        }
    }
}

#[test]
fn modules_form_no_new_import_cycle() {
    let found: Vec<_> = PACKAGES.iter().map(|(package, _)| (*package, in_cycles(package, ""))).collect();
    let found = found.iter().map(|(package, modules)| (*package, modules.as_str()));
    assert_eq!(found.filter(|(_, modules)| !modules.is_empty()).collect::<Vec<_>>(), CYCLES);
    for group in read_modules("actors", "").iter().filter(|source| !source.module.contains('/')) {
        assert_eq!(in_cycles("actors", &format!("{}/", group.module)), "", "in {}", group.module);
    }
    assert_eq!(in_cycles("actors", "consensus/members/"), "");
    for layer in ["rules/", "state/", "execution/", "pool/", "embedded/", "remote/"] {
        assert_eq!(in_cycles("node/evm/engine", layer), "", "in {layer}");
    }
}

#[test]
fn no_module_imports_another_actor() {
    let sources = read_modules("actors", "");
    let with_actor = sources.iter().filter(|source| source.code.contains("Actor for "));
    let actors: BTreeSet<_> = with_actor.map(|source| unit(&source.module)).collect();
    assert!(!actors.contains("consensus/members"), "the Raft actor's code belongs in raft/");
    assert!(
        actors.contains("consensus/raft") && actors.contains("production/sequencer"),
        "the scan missed actors: {actors:?}"
    );
    let found: Vec<_> = sources.iter().flat_map(|source| violations(source, &actors)).collect();
    assert!(found.is_empty(), "move the shared code to a module without an actor:\n{}", found.join("\n"));
}

#[test]
fn the_scan_finds_imports_outside_comments_and_tests() {
    let actors = ["availability/da", "production/executor", "production/reaper"].map(String::from).into();
    for (text, imported) in [
        ("// crate::availability::da::InComment", None),
        ("#[cfg(test)]\nmod tests {\n    use crate::availability::da::InTest;\n}", None),
        ("use crate::{availability::da_pace::{Shared, da}, production::executor::Own};", None),
        ("use super::reaper::OwnSubmodule;", None),
        (
            "use crate::{production::executor::Own, availability::{da_pace, da::Grouped}};",
            Some("availability/da"),
        ),
        ("use super::super::reaper::SameGroup;", Some("production/reaper")),
        ("use super::super::super::availability::da::Relative;", Some("availability/da")),
        ("use crate::availability;", Some("availability")),
        ("use crate::availability::*;", Some("availability/*")),
        ("use crate::*;", Some("*")),
        ("use crate::da::Alias;", Some("da/Alias")),
    ] {
        let source = Source { module: "production/executor/phase".to_owned(), code: production_code(text) };
        let expected = imported.map(|target| format!("production/executor/phase.rs imports {target}"));
        assert_eq!(violations(&source, &actors), Vec::from_iter(expected), "{text}");
    }
}
