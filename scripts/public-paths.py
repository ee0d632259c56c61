#!/usr/bin/env python3
"""Appends the imports and the patterns of structs and enums that tests/outside/paths.rs lacks for the given crates.

The arguments are the crates' rustdoc JSON files, made with --document-hidden-items. See tests/outside/README.md.
"""
import json
import re
import sys
from pathlib import Path

LIST = Path(__file__).parent.parent / "tests/outside/paths.rs"
# The planted bugs of the simulation. Every new rule adds one.
GROWING = {("baton_messages", "mutation", "Mutation")}
KEYWORDS = """abstract as async await become box break const continue do dyn else enum extern false final fn for gen if
impl in let loop macro match mod move mut override priv pub ref return static struct trait true try type typeof unsafe
unsized use virtual where while yield""".split()

listed = LIST.read_text(encoding="utf-8")
imported = {(path, name) for path, names in re.findall(r"use (\S+)::\{(.*)\};", listed) for name in names.split(", ")}
lines = []

crates = {}
for name in sys.argv[1:]:
    with open(name, encoding="utf-8") as file:
        docs = json.load(file)
    crates[docs["index"][str(docs["root"])]["name"]] = docs

by_path = {
    (tuple(entry["path"]), entry["kind"]): (docs, docs["index"][key])
    for docs in crates.values()
    for key, entry in docs["paths"].items()
    if entry["crate_id"] == 0 and key in docs["index"]
}


def resolve(docs, key):
    """Returns an item and its crate's docs. The item is None if it belongs to a dependency."""
    if str(key) in docs["index"]:
        return docs, docs["index"][str(key)]
    entry = docs["paths"].get(str(key), {"path": [], "kind": None})
    return by_path.get((tuple(entry["path"]), entry["kind"]), (docs, None))


def is_hidden(item):
    return item is not None and {"other": "#[doc(hidden)]"} in item["attrs"]


def children(docs, module, hidden):
    """Yields each export of a module: its name, whether it is hidden, its crate's docs and its item."""
    for key in module["inner"]["module"]["items"]:
        item = docs["index"][str(key)]
        use = item["inner"].get("use")
        owner, target = resolve(docs, use["id"]) if use else (docs, item)
        if use and use["is_glob"]:
            if target and "module" in target["inner"]:
                yield from children(owner, target, hidden or is_hidden(item))
        elif use or (item["name"] and item["visibility"] == "public"):
            yield (use or item)["name"], hidden or is_hidden(item) or is_hidden(target), owner, target


def pattern(path, docs, item):
    """Returns a pattern with the public fields of a struct or variant. It has `..` only if users need that too."""
    (inner,) = item["inner"].values()
    kind = inner["kind"] if isinstance(inner["kind"], dict) else {}
    named = kind.get("plain") or kind.get("struct") or {}
    keys = named.get("fields", kind.get("tuple", []))
    names = [docs["index"][str(key)]["name"] for key in keys if key is not None]
    fields = [f"r#{name}: _" if name in KEYWORDS else f"{name}: _" for name in names]
    if "non_exhaustive" in item["attrs"] or named.get("has_stripped_fields") or None in keys:
        fields.append("..")
    return f"{path} {{{', '.join(fields)}}}"


def shape(path, docs, item):
    """Returns a block that matches a struct or enum in full, or None if it has no public part."""
    (inner,) = item["inner"].values()
    if "variants" in inner:
        variants = [docs["index"][str(key)] for key in inner["variants"]]
        arms = [pattern(f"T::{variant['name']}", docs, variant) for variant in variants]
        if "non_exhaustive" in item["attrs"] or tuple(docs["paths"][str(item["id"])]["path"]) in GROWING:
            arms.append("_")
    else:
        arms = [pattern("T", docs, item)]
    if arms == ["T {..}"]:
        return None
    params = [param["kind"].get("type") for param in inner["generics"]["params"]]
    params = [param for param in params if param and not param["default"]]
    if any(param["bounds"] for param in params):
        print(f"{path} has a bounded parameter: match it in a file of its own", file=sys.stderr)
        return None
    arguments = f"<{', '.join('()' for _ in params)}>" if params else ""
    body = " | ".join(arms) + " => ()" if arms else ""
    return f"{{ use {path} as T; fn f(it: &T{arguments}) {{ match *it {{ {body} }} }} }}"


def visit(path, docs, module, hidden):
    """Collects the new imports of a module and its submodules. Yields the structs and enums that are not hidden."""
    exports = sorted(children(docs, module, hidden), key=lambda export: export[0])
    names = sorted({name for name, *_ in exports if name != "_" and (path, name) not in imported})
    if names:
        lines.append(f"{{ use {path}::{{{', '.join(names)}}}; }}")
    for name, hidden, owner, item in exports:
        inner = item["inner"] if item and item["visibility"] == "public" else {}
        # A re-exported crate is listed under its own name.
        if "module" in inner and not inner["module"]["is_crate"]:
            yield from visit(f"{path}::{name}", owner, item, hidden)
        elif ("struct" in inner or "enum" in inner) and not hidden:
            yield f"{path}::{name}", owner, item


types = {}
for name, docs in sorted(crates.items()):
    for path, owner, item in visit(name, docs, docs["index"][str(docs["root"])], False):
        types.setdefault(id(item), (path, owner, item))
lines += [block for block in (shape(*found) for found in types.values()) if block and block not in listed]
if lines:
    with LIST.open("a", encoding="utf-8") as file:
        file.write("\n#[rustfmt::skip]\n#[allow(unused)]\nconst _: () = {\n")
        file.writelines(f"    {line}\n" for line in lines)
        file.write("};\n")
