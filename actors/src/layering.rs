//! Checks the import rule of ADR 10: outside test code, an actor's module may be imported only by that
//! actor's own files.
//!
//! An actor is a top-level module that implements `Actor`. The rule also binds modules without an actor, so
//! that they cannot re-export a part of an actor. The check scans the source text and assumes rustfmt's
//! layout.
//!
//! `members` has no actor, so the rule keeps it below `raft`. Its own modules must not form a cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The production code of one file.
struct Source {
    /// The file's path below `src/`, without the extension.
    module: String,
    code: String,
}

/// Reads the modules that `parent` declares, and their submodules. `directory` is the prefix of their paths.
fn read_modules(parent: &str, directory: &str) -> Vec<Source> {
    let mut sources = vec![];
    for line in parent.lines() {
        let words: Vec<_> = line.split_whitespace().collect();
        if let [.., "mod", last] = words.as_slice()
            && let Some(name) = last.strip_suffix(';')
        {
            let module = format!("{directory}{name}");
            let code = read(&module);
            sources.extend(read_modules(&code, &format!("{module}/")));
            sources.push(Source { module, code });
        }
    }
    sources
}

fn read(module: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/{module}.rs"));
    production_code(&std::fs::read_to_string(path).expect("every module has a file of its name"))
}

/// Removes comment lines and `#[cfg(test)]` items.
fn production_code(text: &str) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut code = vec![];
    while let Some(line) = lines.next() {
        if line.trim() == "#[cfg(test)]" {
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

#[test]
fn no_module_imports_another_actor() {
    let sources = read_modules(&read("lib"), "");
    let with_actor = sources.iter().filter(|source| source.code.contains("Actor for "));
    let actors: BTreeSet<_> = with_actor.map(|source| owner(&source.module)).collect();
    assert!(!actors.contains("members"), "the Raft actor's code belongs in raft/");
    assert!(actors.contains("raft") && actors.contains("sequencer"), "the scan missed actors: {actors:?}");
    let found: Vec<_> = sources.iter().flat_map(|source| violations(source, &actors)).collect();
    assert!(found.is_empty(), "move the shared code to a module without an actor:\n{}", found.join("\n"));
}

#[test]
fn the_modules_of_members_form_no_import_cycle() {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Source { module, code } in read_modules(&read("members"), "members/") {
        let name = owner(&module["members/".len()..]);
        let siblings = "super::".repeat(module.matches('/').count());
        let trees = ["crate::members::", &siblings].into_iter().flat_map(|root| code.split(root).skip(1));
        let targets = trees.flat_map(branches).map(owner).filter(|target| *target != name);
        imports.entry(name.to_owned()).or_default().extend(targets.map(str::to_owned));
    }
    assert!(imports["admit"].contains("wire"), "the scan missed imports: {imports:?}");
    // Only modules in or above a cycle remain.
    while let Some((leaf, _)) =
        imports.iter().find(|(_, used)| used.iter().all(|it| !imports.contains_key(it)))
    {
        imports.remove(&leaf.clone());
    }
    assert!(imports.is_empty(), "these modules import each other: {imports:#?}");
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
