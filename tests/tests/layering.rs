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
    ("node/transport", &["node/base"]),
    ("node/web", &["node/base"]),
    ("node/signers", &["node/transport", "node/web"]),
    ("node/evm/engine", &["actors/ports"]),
    ("node/eth-rpc", &["node/evm/engine"]),
    ("node/evm", &["node/eth-rpc"]),
    ("node/devtools", &["node/base", "node/evm/engine"]),
    ("node/wiring", &["actors", "node/evm/engine"]),
    ("node/runtime", &["node/wiring", "node/signers", "node/eth-rpc"]),
    ("node/tools", &["node/runtime"]),
    ("node/core", &["node/tools"]),
    ("node", &["node/core", "node/devtools"]),
    ("tests", &["node/wiring", "node/transport"]),
];

/// The only top-level modules that import each other. Remove entries, and add none.
const CYCLES: &[(&str, &str)] = &[
    ("messages", "cluster command commitment control da raft relay sequencer settings"),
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

/// Lists the paths in a file that refer to another actor's module. A glob import of the crate's root also
/// counts as a violation.
fn violations(source: &Source, actors: &BTreeSet<&str>) -> Vec<String> {
    let Source { module, code } = source;
    let mut found = vec![];
    for root in ["crate::".to_owned(), "super::".repeat(module.split('/').count())] {
        for (at, _) in code.match_indices(root.as_str()) {
            for path in branches(code[at + root.len()..].trim_start_matches("super::")) {
                let target = owner(path);
                if target == "*" || (target != owner(module) && actors.contains(target)) {
                    let import = path.trim_start().split([';', ',', '(', '\n']).next().unwrap_or_default();
                    found.push(format!("{module}.rs imports {root}{import}"));
                }
            }
        }
    }
    found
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
    assert_eq!(paths.len(), PACKAGES.len() + 1, "every package but the signer fixtures has a layer");
    for (package, _) in PACKAGES {
        for line in read(&format!("{package}/Cargo.toml")).lines().filter(|line| line.starts_with("baton")) {
            let other = paths[line.split([' ', '.']).next().unwrap_or_default()];
            assert!(
                other == "tests/signers" || is_above(package, other),
                "{package} must not depend on {other}"
            );
        }
    }
}

#[test]
fn modules_form_no_new_import_cycle() {
    let found: Vec<_> = PACKAGES.iter().map(|(package, _)| (*package, in_cycles(package, ""))).collect();
    let found = found.iter().map(|(package, modules)| (*package, modules.as_str()));
    assert_eq!(found.filter(|(_, modules)| !modules.is_empty()).collect::<Vec<_>>(), CYCLES);
    assert_eq!(in_cycles("actors", "members/"), "");
    for layer in ["rules/", "state/", "execution/", "pool/", "embedded/", "remote/"] {
        assert_eq!(in_cycles("node/evm/engine", layer), "", "in {layer}");
    }
}

#[test]
fn no_module_imports_another_actor() {
    let sources = read_modules("actors", "");
    let with_actor = sources.iter().filter(|source| source.code.contains("Actor for "));
    let actors: BTreeSet<_> = with_actor.map(|source| owner(&source.module)).collect();
    assert!(!actors.contains("members"), "the Raft actor's code belongs in raft/");
    assert!(actors.contains("raft") && actors.contains("sequencer"), "the scan missed actors: {actors:?}");
    let found: Vec<_> = sources.iter().flat_map(|source| violations(source, &actors)).collect();
    assert!(found.is_empty(), "move the shared code to a module without an actor:\n{}", found.join("\n"));
}

#[test]
fn the_scan_finds_imports_outside_comments_and_tests() {
    let text = [
        "// crate::da::InComment",
        "#[cfg(test)]",
        "mod tests {",
        "    use crate::da::InTest;",
        "}",
        "use crate::{world::{World, da}, da::Grouped, members::Own};",
        "use super::da::Sibling;",
        "use super::super::da::Relative;",
    ];
    let source = Source { module: "raft/ports".to_owned(), code: production_code(&text.join("\n")) };
    assert_eq!(
        violations(&source, &BTreeSet::from(["da", "raft"])),
        ["raft/ports.rs imports crate::da::Grouped", "raft/ports.rs imports super::super::da::Relative"]
    );
}
